//! The subscriptions to one database at this node.
//!
//! Invariants: their memory is bounded, and so is the time for which their patterns can hold up one message. Each
//! database has these budgets for itself, so the users of one cannot use up those of another. A command that would
//! exceed one subscribes to nothing.
//! Not here: what one connection has subscribed to (`subscriber`).

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use driftkv_core::redis::{Frame, Pattern};
use driftkv_proto::v1::{BroadcastAnswer, Census, ChannelMessage, SubscriptionKind as Kind};
use tokio::time::Instant;

use super::mailbox::Mailbox;
use super::{MESSAGE_BYTES_MAX, lock, name_size};
use crate::metrics::pubsub::{Closure, PubSubMetrics};

/// The memory of all subscriptions, and what one takes besides its name.
const BYTES_MAX: usize = 128 << 20;
const SUBSCRIPTION_BYTES: usize = 400;
/// What one byte of a pattern can take when it is compiled.
const PATTERN_BYTE_BYTES: usize = 48;
/// The [`weight`] of all distinct patterns.
const WEIGHT_MAX: usize = 1 << 16;
/// How many steps the pattern of `PUBSUB CHANNELS` may take.
const LISTING_STEPS_MAX: usize = 1 << 27;

/// The subscriptions to the channels of one bucket.
pub(super) struct Registry {
    pub(super) bucket: String,
    metrics: PubSubMetrics,
    state: Mutex<State>,
}

/// One value for each kind of subscription.
#[derive(Default)]
pub(super) struct ByKind<T> {
    pub(super) channels: T,
    pub(super) patterns: T,
    pub(super) shards: T,
}

#[derive(Default)]
struct State {
    topics: ByKind<HashMap<Bytes, Topic>>,
    subscribers: HashMap<u64, Member>,
    bytes: usize,
    weight: usize,
}

/// A channel or a pattern, with the mailboxes of its subscribers by the ids of their connections.
struct Topic {
    pattern: Option<Pattern>,
    mailboxes: BTreeMap<u64, Arc<Mailbox>>,
}

/// A connection that has subscriptions.
struct Member {
    mailbox: Arc<Mailbox>,
    since: Instant,
    subscription_count: usize,
}

impl Registry {
    pub(super) fn new(bucket: String, metrics: PubSubMetrics) -> Registry {
        Registry { bucket, metrics, state: Mutex::default() }
    }

    /// Subscribes the connection `id` to `names`, none of which it has yet. Errors: a budget is used up.
    pub(super) fn add(
        &self,
        id: u64,
        mailbox: &Arc<Mailbox>,
        kind: Kind,
        names: &BTreeSet<&Bytes>,
    ) -> Result<(), Frame> {
        let State { topics, subscribers, bytes, weight: weights } = &mut *lock(&self.state);
        let topics = topics.get_mut(kind);
        let more_bytes: usize = names.iter().map(|name| cost(kind, name)).sum();
        let new_patterns = names.iter().filter(|name| kind == Kind::Pattern && !topics.contains_key(**name));
        let more_weight: usize = new_patterns.map(|name| weight(name)).sum();
        if *bytes + more_bytes > BYTES_MAX {
            return Err(Frame::error(format_args!(
                "the subscriptions to this database are beyond the limit of driftkv, which is {} MiB at a node",
                BYTES_MAX >> 20
            )));
        }
        if *weights + more_weight > WEIGHT_MAX {
            return Err(Frame::error(
                "the patterns of this database are beyond the limit of driftkv at this node; subscribe to channels, \
                 or to patterns that end with their only star",
            ));
        }
        (*bytes, *weights) = (*bytes + more_bytes, *weights + more_weight);
        for &name in names {
            let pattern = || (kind == Kind::Pattern).then(|| Pattern::new(name).ok()).flatten();
            let topic =
                topics.entry(name.clone()).or_insert_with(|| Topic { pattern: pattern(), mailboxes: [].into() });
            topic.mailboxes.insert(id, Arc::clone(mailbox));
            let member = subscribers.entry(id).or_insert_with(|| {
                self.metrics.subscribers.inc();
                mailbox.set_subscribed(true);
                Member { mailbox: Arc::clone(mailbox), since: Instant::now(), subscription_count: 0 }
            });
            member.subscription_count += 1;
        }
        self.metrics.subscriptions.inc_by(names.len() as i64);
        Ok(())
    }

    /// Ends one subscription. No message for it enters the mailbox afterwards.
    pub(super) fn remove(&self, id: u64, kind: Kind, name: &Bytes) {
        let State { topics, subscribers, bytes, weight: weights } = &mut *lock(&self.state);
        let topics = topics.get_mut(kind);
        let Some((topic, member)) = topics.get_mut(name).zip(subscribers.get_mut(&id)) else { return };
        if topic.mailboxes.remove(&id).is_none() {
            return;
        }
        *bytes -= cost(kind, name);
        self.metrics.subscriptions.dec();
        if topic.mailboxes.is_empty() {
            topics.remove(name);
            *weights -= if kind == Kind::Pattern { weight(name) } else { 0 };
        }
        // Each message walks through the table of patterns, and that takes as long as the table is large.
        if topics.capacity() > 8 * topics.len().max(8) {
            topics.shrink_to_fit();
        }
        member.subscription_count -= 1;
        if member.subscription_count == 0 {
            member.mailbox.set_subscribed(false);
            subscribers.remove(&id);
            self.metrics.subscribers.dec();
        }
    }

    /// Queues a message for each subscription that fits, and returns their number.
    pub(super) fn deliver(&self, message: &ChannelMessage) -> u64 {
        let (state, mut shared, mut count) = (lock(&self.state), None, 0);
        let channels = state.topics.get(if message.is_sharded { Kind::Shard } else { Kind::Channel });
        // In Valkey, not even a star matches the empty name.
        let fits = |text: &Bytes, topic: &Topic| {
            text.is_empty() == message.channel.is_empty()
                && topic.pattern.as_ref().is_some_and(|pattern| pattern.matches(&message.channel))
        };
        let patterns = state.topics.patterns.iter().filter(|(text, topic)| !message.is_sharded && fits(text, topic));
        let named = channels.get(&message.channel).map(|topic| (None, topic));
        for (pattern, topic) in named.into_iter().chain(patterns.map(|(name, topic)| (Some(name), topic))) {
            let shared = shared.get_or_insert_with(|| Arc::new(copy(message)));
            count += topic.mailboxes.values().filter(|mailbox| mailbox.push(shared, pattern)).count() as u64;
        }
        self.metrics.delivered.inc_by(count);
        count
    }

    /// Closes the connections that were subscribed when a message was lost, and returns their number.
    pub(super) fn close_subscribed_by(&self, lost_at: Instant) -> usize {
        let state = lock(&self.state);
        state
            .subscribers
            .values()
            .filter(|member| member.since <= lost_at && member.mailbox.close(Closure::Gap))
            .count()
    }

    /// This node's part of the reply to `PUBSUB`.
    pub(super) fn count(&self, census: &Census) -> BroadcastAnswer {
        let state = lock(&self.state);
        let topics = state.topics.get(census.kind());
        let Some(pattern) = &census.pattern else {
            let count = |name| topics.get(name).map_or(0, |topic: &Topic| topic.mailboxes.len() as u64);
            return BroadcastAnswer { counts: census.names.iter().map(count).collect(), ..BroadcastAnswer::default() };
        };
        match list(topics, pattern) {
            Some(names) => BroadcastAnswer { names, ..BroadcastAnswer::default() },
            None => BroadcastAnswer { is_beyond_limit: true, ..BroadcastAnswer::default() },
        }
    }

    /// How many distinct names of this kind have subscribers.
    pub(super) fn topic_count(&self, kind: Kind) -> usize {
        lock(&self.state).topics.get(kind).len()
    }
}

impl<T> ByKind<T> {
    pub(super) fn get(&self, kind: Kind) -> &T {
        match kind {
            Kind::Channel => &self.channels,
            Kind::Pattern => &self.patterns,
            Kind::Shard => &self.shards,
        }
    }

    pub(super) fn get_mut(&mut self, kind: Kind) -> &mut T {
        match kind {
            Kind::Channel => &mut self.channels,
            Kind::Pattern => &mut self.patterns,
            Kind::Shard => &mut self.shards,
        }
    }
}

/// The names that fit `pattern`, unless they are too large or matching could take too long.
fn list(topics: &HashMap<Bytes, Topic>, pattern: &[u8]) -> Option<Vec<Bytes>> {
    let steps = topics.keys().map(Bytes::len).sum::<usize>().saturating_mul(tail_bytes(pattern));
    let pattern = Pattern::new(pattern).ok().filter(|_| steps <= LISTING_STEPS_MAX)?;
    let names: Vec<Bytes> = topics.keys().filter(|name| pattern.matches(name)).cloned().collect();
    (names.iter().map(name_size).sum::<usize>() <= MESSAGE_BYTES_MAX).then_some(names)
}

/// The memory of one subscription.
fn cost(kind: Kind, name: &[u8]) -> usize {
    SUBSCRIPTION_BYTES + name.len() * if kind == Kind::Pattern { PATTERN_BYTE_BYTES } else { 1 }
}

/// A bound for the steps that a pattern takes for each byte of a channel's name.
fn weight(pattern: &[u8]) -> usize {
    4 + tail_bytes(pattern)
}

/// Matching repeats only the part of a pattern from its first star on.
fn tail_bytes(pattern: &[u8]) -> usize {
    pattern.iter().skip_while(|byte| **byte != b'*').count()
}

/// A message that shared the buffer of its frame would keep all of that alive.
fn copy(message: &ChannelMessage) -> ChannelMessage {
    let [channel, payload] = [&message.channel, &message.payload].map(|bytes| Bytes::copy_from_slice(bytes));
    ChannelMessage { channel, payload, is_sharded: message.is_sharded }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::time::Duration;

    use tokio::sync::mpsc;

    use super::*;
    use crate::fairness::Clients;
    use crate::security::Remote;

    fn registry() -> Registry {
        Registry::new("b".to_owned(), PubSubMetrics::default())
    }

    /// The mailbox, and where its connection is cut.
    fn subscribe(
        registry: &Registry,
        id: u64,
        kind: Kind,
        names: &[Bytes],
    ) -> Option<(Arc<Mailbox>, mpsc::Receiver<()>)> {
        let (remote, (cut, is_cut)) = (Remote::new(([127, 0, 0, 1], 1).into(), false), mpsc::channel(1));
        let mailbox = Arc::new(Mailbox::new(Clients::default().open(Arc::new(remote), cut), registry.metrics.clone()));
        registry.add(id, &mailbox, kind, &names.iter().collect()).ok().map(|()| (mailbox, is_cut))
    }

    fn message(bytes: usize) -> ChannelMessage {
        ChannelMessage { channel: "news".into(), payload: vec![0; bytes].into(), is_sharded: false }
    }

    #[test]
    fn a_subscriber_that_reads_nothing_is_cut_and_the_others_go_on() {
        let registry = registry();
        let (stalled, mut is_cut) = subscribe(&registry, 1, Kind::Channel, &["news".into()]).unwrap();
        let (reader, _) = subscribe(&registry, 2, Kind::Pattern, &["n*".into()]).unwrap();
        let counts = (0..40).map(|_| (registry.deliver(&message(1 << 20)), reader.take().len()));
        assert_eq!(Vec::from_iter(counts), [vec![(2, 1); 31], vec![(1, 1); 9]].concat());
        assert!(is_cut.try_recv().is_ok() && stalled.take().is_empty());
        assert_eq!(registry.metrics.closed(Closure::Slow).get(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_gap_spares_anyone_who_has_subscribed_after_the_loss() {
        let (registry, lost_at) = (registry(), Instant::now());
        let (early, _) = subscribe(&registry, 1, Kind::Channel, &["news".into()]).unwrap();
        tokio::time::advance(Duration::from_millis(1)).await;
        let (late, _) = subscribe(&registry, 2, Kind::Channel, &["news".into()]).unwrap();
        assert_eq!([(); 2].map(|()| registry.close_subscribed_by(lost_at)), [1, 0]);
        assert_eq!((registry.deliver(&message(1)), early.take().len(), late.take().len()), (1, 0, 1));
    }

    #[test]
    fn a_command_beyond_a_budget_subscribes_to_nothing_and_removing_gives_all_back() {
        let registry = registry();
        let patterns = Vec::from_iter((0..66).map(|number| Bytes::from(format!("*{number:0999}"))));
        let (fitting, _) = patterns.split_at(65);
        assert!(subscribe(&registry, 1, Kind::Pattern, &patterns).is_none());
        assert_eq!(registry.topic_count(Kind::Pattern), 0);
        for id in [1, 2] {
            subscribe(&registry, id, Kind::Pattern, fitting).unwrap();
        }
        let channels = Vec::from_iter((0..100_000).map(|number| Bytes::from(format!("{number:01000}"))));
        assert!(subscribe(&registry, 3, Kind::Channel, &channels).is_none());
        for id in [1, 2] {
            patterns.iter().for_each(|name| registry.remove(id, Kind::Pattern, name));
        }
        let state = lock(&registry.state);
        assert_eq!((state.bytes, state.weight, state.subscribers.len(), state.topics.patterns.len()), (0, 0, 0, 0));
        assert_eq!((registry.metrics.subscribers.get(), registry.metrics.subscriptions.get()), (0, 0));
    }
}
