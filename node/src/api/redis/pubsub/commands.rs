//! The commands of pub/sub, and what a subscribed connection may do.
//!
//! Subscribing and `PUBSUB` need the right to read the bucket of the selected database, and publishing needs the
//! right to write it.
//! Invariants: no message is written to a connection whose user has lost its right. In a block, these commands run in
//! their order after all writes are acknowledged, so that a client which a message wakes reads the new values.

use bytes::Bytes;
use driftkv_core::redis::{Frame, Pattern};
use driftkv_proto::security::Right;
use driftkv_proto::v1::{Census, ChannelMessage, SubscriptionKind as Kind};

use super::mailbox::Delivery;
use super::registry::Registry;
use super::{FRAME_BYTES, MESSAGE_BYTES_MAX, check_channel, check_message, name_size, size};
use crate::api::redis::ServerCommand;
use crate::api::redis::session::{Session, is_one_of};
use crate::api::redis::store::Fault;
use crate::api::redis::writer::Protocol;
use crate::metrics::pubsub::Closure;

const SUBSCRIPTIONS: [&str; 3] = ["SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE"];
const UNSUBSCRIPTIONS: [&str; 3] = ["UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE"];
const PUBLICATIONS: [&str; 2] = ["PUBLISH", "SPUBLISH"];

/// Adjacent messages of a connection. They leave together, because a round trip for each would limit its rate.
#[derive(Default)]
pub(in crate::api::redis) struct Pipeline {
    messages: Vec<ChannelMessage>,
    bytes: usize,
}

impl Pipeline {
    pub(in crate::api::redis) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    pub(in crate::api::redis) fn is_full(&self) -> bool {
        self.bytes >= FRAME_BYTES
    }

    pub(in crate::api::redis) fn add(&mut self, message: ChannelMessage) {
        self.bytes += size(&message);
        self.messages.push(message);
    }

    /// Publishes the messages and empties the pipeline. Returns their replies.
    pub(in crate::api::redis) async fn run(&mut self, session: &Session) -> Vec<Frame> {
        let messages = std::mem::take(self).messages;
        match session.selected() {
            Ok(database) => {
                session.api.pubsub.publish(&database.bucket, messages).await.into_iter().map(count).collect()
            }
            Err(error) => vec![error; messages.len()],
        }
    }
}

impl Session {
    /// Whether the connection takes only the commands of a subscriber. In RESP2, replies look like messages.
    pub(in crate::api::redis) fn only_listens(&self) -> bool {
        self.protocol == Protocol::Resp2 && self.subscriber.is_subscribed()
    }

    /// Refuses the command `name` if the connection only listens.
    pub(in crate::api::redis) fn check_listening(&self, name: &str) -> Result<(), Frame> {
        if !self.only_listens() || name.ends_with("SUBSCRIBE") || matches!(name, "PING" | "QUIT" | "RESET") {
            return Ok(());
        }
        Err(Frame::error(format_args!(
            "Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this \
             context",
            name.to_lowercase()
        )))
    }

    /// Checks the rights and the limits if `name` is a command of pub/sub. `words` follow it, and fit its arity.
    pub(in crate::api::redis) fn check_pubsub(&self, name: &str, words: &[Bytes]) -> Result<(), Frame> {
        match (name, words) {
            ("PUBLISH" | "SPUBLISH", [channel, payload]) => {
                check_message(channel, payload).map_err(Frame::error)?;
                self.demand(Right::Write)
            }
            ("SUBSCRIBE" | "SSUBSCRIBE" | "PSUBSCRIBE", _) => {
                words.iter().try_for_each(|word| match kind_of(name) {
                    Kind::Pattern => Pattern::new(word).map(drop),
                    Kind::Channel | Kind::Shard => check_channel(word).map_err(Frame::error),
                })?;
                self.subscriber.check_database(&self.selected()?.bucket)?;
                self.demand(Right::Read)
            }
            ("PUBSUB", _) if words.iter().map(name_size).sum::<usize>() > MESSAGE_BYTES_MAX => Err(too_many_channels()),
            ("PUBSUB", _) => self.demand(Right::Read),
            _ => Ok(()),
        }
    }

    /// The message of a command that can join a [`Pipeline`].
    ///
    /// Errors: its refusal, which can wait for the commands before it.
    pub(in crate::api::redis) fn plan_message(&mut self, words: &[Bytes]) -> Option<Result<ChannelMessage, Frame>> {
        let [name, rest @ ..] = words else { return None };
        let [channel, payload] = rest else { return None };
        // A subscriber gets each of its own messages right after the reply.
        let is_plain = self.block.is_none() && self.pass.is_some() && !self.subscriber.is_subscribed();
        if !is_plain || !is_one_of(words, &PUBLICATIONS) {
            return None;
        }
        let checked = self.admit().and_then(|()| self.check_pubsub("PUBLISH", rest));
        Some(checked.map(|()| message(name, channel, payload)))
    }

    /// Runs a checked command of pub/sub. The replies after its first are left in `further_replies`.
    pub(in crate::api::redis) async fn run_pubsub(&mut self, name: &str, words: &[Bytes]) -> Result<Frame, Frame> {
        let pubsub = &self.api.pubsub;
        let replies = match (name, words) {
            ("PUBSUB", [subcommand, words @ ..]) => vec![self.inspect(&subcommand.to_ascii_uppercase(), words).await?],
            ("PUBLISH" | "SPUBLISH", [channel, payload]) => {
                let messages = vec![message(name.as_bytes(), channel, payload)];
                pubsub.publish(&self.selected()?.bucket, messages).await.into_iter().map(count).collect()
            }
            _ if SUBSCRIPTIONS.contains(&name) => {
                let registry = pubsub.registries.get(&self.selected()?.bucket).ok_or_else(|| self.no_database())?;
                pubsub.await_first_streams().await;
                self.subscriber.subscribe(registry, kind_of(name), words)?
            }
            _ => self.subscriber.unsubscribe(kind_of(name), words),
        };
        let mut replies = replies.into_iter();
        let first = replies.next().ok_or_else(|| Frame::wrong_arity(name));
        self.further_replies.extend(replies);
        first
    }

    /// `PUBSUB`, which asks all members.
    async fn inspect(&self, subcommand: &[u8], words: &[Bytes]) -> Result<Frame, Frame> {
        let kind = if subcommand.starts_with(b"SHARD") { Kind::Shard } else { Kind::Channel };
        let all = || Bytes::from_static(b"*");
        let (kind, pattern, names) = match (subcommand, words) {
            (b"NUMSUB" | b"SHARDNUMSUB", _) => (kind, None, words.to_vec()),
            (b"NUMPAT", _) => (Kind::Pattern, Some(all()), Vec::new()),
            (_, []) => (kind, Some(all()), Vec::new()),
            (_, [pattern]) => (kind, Some(Pattern::new(pattern).map(|_| pattern.clone())?), Vec::new()),
            _ => return Err(Frame::wrong_arity("PUBSUB")),
        };
        let (bucket, is_listing) = (self.selected()?.bucket.clone(), pattern.is_some());
        let found = self.api.pubsub.take_census(Census { bucket, kind: kind.into(), pattern, names }).await;
        if found.is_beyond_limit {
            return Err(too_many_channels());
        }
        Ok(match kind {
            Kind::Pattern => Frame::count(found.names.len()),
            _ if is_listing => {
                // In Valkey, not even a star matches the empty name.
                let is_shown = |name: &Bytes| !name.is_empty() || words.first().is_none_or(Bytes::is_empty);
                Frame::Array(found.names.into_iter().filter(is_shown).map(Frame::Bulk).collect())
            }
            _ => {
                let pairs = words.iter().zip(found.counts);
                Frame::Array(pairs.flat_map(|(name, sum)| [Frame::Bulk(name.clone()), count(sum)]).collect())
            }
        })
    }

    /// Runs the commands of a block that have waited for its writes, each with its place among the `replies`.
    ///
    /// As in Valkey, a command with several replies pushes the later ones of the block out of its array.
    pub(in crate::api::redis) async fn finish_block(
        &mut self,
        replies: Vec<Frame>,
        waiting: Vec<(usize, Vec<Bytes>)>,
    ) -> Frame {
        let (length, mut all) = (replies.len(), Vec::with_capacity(replies.len()));
        let mut waiting = waiting.into_iter().peekable();
        for (place, reply) in replies.into_iter().enumerate() {
            let words = waiting.next_if(|(at, _)| *at == place).map(|(_, words)| words).unwrap_or_default();
            all.push(match words.split_first().and_then(|(name, rest)| Some((ServerCommand::find(name)?, rest))) {
                Some((command, rest)) => {
                    self.run_server_command(command.name, rest).await.unwrap_or_else(|error| error)
                }
                None => reply,
            });
            all.append(&mut self.further_replies);
        }
        self.further_replies = all.split_off(length);
        Frame::Array(all)
    }

    /// Completes when a message may have arrived, or the rights of a subscriber may have changed.
    pub(in crate::api::redis) async fn await_messages(&self) {
        let arrival = self.subscriber.mailbox.arrival();
        match self.pass.as_ref().filter(|_| self.subscriber.is_subscribed()).and_then(|pass| pass.change()) {
            Some(rules_change) => tokio::select! {
                () = arrival => {}
                () = rules_change => {}
            },
            None => arrival.await,
        }
    }

    /// Takes the messages that wait, if there are any and the user may still read them.
    pub(in crate::api::redis) fn take_permitted_messages(&self) -> Option<Vec<Delivery>> {
        self.pass.clone()?.permit_channels(Right::Read, &self.subscriber.registry.as_ref()?.bucket).ok()?;
        Some(self.subscriber.mailbox.take()).filter(|messages| !messages.is_empty())
    }

    /// Takes the messages that wait. If the user may not read them any more, there are none and the connection ends.
    pub(in crate::api::redis) fn take_messages(&mut self) -> Vec<Delivery> {
        let Some(registry) = &self.subscriber.registry else { return Vec::new() };
        let messages = self.subscriber.mailbox.take();
        let is_concerned = self.subscriber.is_subscribed() || !messages.is_empty();
        if !is_concerned
            || self.pass.as_mut().is_some_and(|pass| pass.permit_channels(Right::Read, &registry.bucket).is_ok())
        {
            return messages;
        }
        self.subscriber.mailbox.close(Closure::Revoked);
        self.subscriber.clear();
        self.has_quit = true;
        Vec::new()
    }

    /// The fields of `INFO stats`. They count this node's subscriptions to the databases that the user may read.
    pub(in crate::api::redis) fn pubsub_fields(&self) -> String {
        let may_read = |registry: &&Registry| self.pass.as_ref().is_some_and(|pass| pass.may_read(&registry.bucket));
        let readable = || self.api.pubsub.registries.values().map(|registry| &**registry).filter(may_read);
        let [channels, patterns, shards] = [Kind::Channel, Kind::Pattern, Kind::Shard]
            .map(|kind| readable().map(|registry| registry.topic_count(kind)).sum::<usize>());
        format!(
            "pubsub_channels:{channels} pubsub_patterns:{patterns} pubsubshard_channels:{shards} \
             client_output_buffer_limit_disconnections:{}",
            self.api.pubsub.metrics.closed(Closure::Slow).get()
        )
    }

    fn demand(&self, right: Right) -> Result<(), Frame> {
        let store = self.store()?;
        store.pass.clone().permit_channels(right, &store.database.bucket).map_err(|refusal| Fault::from(refusal).into())
    }
}

/// Whether the messages that wait must be written before the reply to this command. A client reads none after it.
pub(in crate::api::redis) fn is_unsubscription(words: &[Bytes]) -> bool {
    is_one_of(words, &UNSUBSCRIPTIONS)
}

/// Whether this command of a block waits for its writes. The reply to `PING` depends on the subscriptions.
pub(in crate::api::redis) fn runs_after_writes(words: &[Bytes]) -> bool {
    [&SUBSCRIPTIONS[..], &UNSUBSCRIPTIONS, &PUBLICATIONS, &["PUBSUB", "PING"]]
        .iter()
        .any(|names| is_one_of(words, names))
}

fn kind_of(command: &str) -> Kind {
    match command {
        "PSUBSCRIBE" | "PUNSUBSCRIBE" => Kind::Pattern,
        "SSUBSCRIBE" | "SUNSUBSCRIBE" => Kind::Shard,
        _ => Kind::Channel,
    }
}

fn message(command: &[u8], channel: &Bytes, payload: &Bytes) -> ChannelMessage {
    let is_sharded = command.eq_ignore_ascii_case(b"SPUBLISH");
    ChannelMessage { channel: channel.clone(), payload: payload.clone(), is_sharded }
}

fn count(count: u64) -> Frame {
    Frame::Integer(count.cast_signed())
}

fn too_many_channels() -> Frame {
    Frame::error("these channels are beyond the limit of driftkv for PUBSUB; ask for fewer, or with a simpler pattern")
}
