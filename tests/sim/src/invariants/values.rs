//! The oracle for maps and for last write wins, in clusters without a leader.
//! Source: docs/values.md, which states the promises.
//!
//! It knows nothing of per-actor counts, baselines or settling. It records which attempts of which writes a state
//! has merged (`story`), and compares what a read of that state shows with what these allow (`shown`). It does so
//! for every state that a node stores, for every read, and at the end. New attempts are checked in `attempts`.

use std::collections::BTreeMap;

use driftkv_core::causality::{Part, State};
use driftkv_core::effect::{Achieved, Event, Failure, Intent, Put, Reply, Request};
use driftkv_core::id::Key;
use driftkv_core::map;
use driftkv_core::message::{Message, Purpose};
use driftkv_core::store::Space;
use driftkv_core::time::Time;

use super::Invariant;
use crate::facts::{Facts, state_of};
use crate::trace;
use crate::world::buckets::Terms;
use crate::world::clusters::context_in;
use crate::world::disk::Write;
use crate::world::{PARTITIONS, incarnation};

mod attempts;
mod counts;
mod shown;
mod story;
pub use counts::ValueCounts;
use shown::{Shown, View};
pub use story::{ADDS_MAX, Act, NAMES, SENDS_MAX, WRITES_MAX, acts_of, amount};
use story::{Attempts, Story};

/// An invariant that is broken, and how.
pub type Broken = (Invariant, String);

/// A request that waits for its answer.
#[derive(Debug)]
struct Asked {
    key: Key,
    /// The write that it sends, if it is no read.
    write: Option<usize>,
    /// The clock of its node, and the number of replicas that it reads.
    clock: Time,
    r: u32,
    /// Whether it reads in order to replace what it finds.
    replaces: bool,
    /// The writes that had been acknowledged before, each with its number of primaries.
    before: Vec<(usize, u32)>,
}

/// For each key at one moment, how many attempts it had, and the primaries of each acknowledged write.
pub type Progress = BTreeMap<Key, (usize, Vec<Option<u32>>)>;

/// Everything that is known of the keys of a run.
#[derive(Debug)]
pub struct Values {
    /// How often the interesting things have happened.
    pub counts: ValueCounts,
    reap_after_ms: u64,
    stories: BTreeMap<Key, Story>,
    asked: BTreeMap<u64, Asked>,
}

impl Values {
    /// Nothing was sent yet.
    pub fn new(reap_after_ms: u64) -> Values {
        Values { counts: ValueCounts::default(), reap_after_ms, stories: BTreeMap::new(), asked: BTreeMap::new() }
    }

    /// A client sends a request to `node`, whose settings lead to these terms.
    pub fn asked(&mut self, node: usize, token: u64, request: &Request, terms: Terms, facts: &Facts) {
        let (key, put): (&Key, Option<&Put>) = match request {
            Request::Get(get) => (&get.key, None),
            Request::Put(put) => (&put.key, Some(put)),
        };
        let story = self.stories.entry(key.clone()).or_insert_with(|| Story::new(key.is_map()));
        let before = story.writes.iter().enumerate().filter_map(|(at, write)| Some((at, write.primaries?))).collect();
        let write = put.map(|put| story.sent(put, terms, facts));
        let replaces = put.is_some_and(|put| terms.is_timed || put.write.intent() != Some(Intent::WithContext));
        let clock = facts.clocks[node];
        self.asked.insert(token, Asked { key: key.clone(), write, clock, r: terms.r, replaces, before });
    }

    /// How far the keys have come.
    pub fn progress(&self) -> Progress {
        let of = |story: &Story| (story.attempts.len(), story.writes.iter().map(|write| write.primaries).collect());
        self.stories.iter().map(|(key, story)| (key.clone(), of(story))).collect()
    }

    /// The cluster is restored from a backup whose hold began at `progress`. What came later is like a failed write.
    pub fn restores(&mut self, progress: &Progress) {
        for (key, story) in &mut self.stories {
            let (attempts, primaries) = progress.get(key).cloned().unwrap_or_default();
            story.attempts[attempts..].iter_mut().for_each(|attempt| attempt.is_after_hold = true);
            story
                .writes
                .iter_mut()
                .enumerate()
                .for_each(|(at, it)| it.primaries = primaries.get(at).copied().flatten());
        }
    }

    /// A new node has this record from a backup.
    pub fn copied(&mut self, node: usize, write: &Write) {
        if let Some((key, state)) = state_of(write.space, &write.key, write.new.as_ref())
            && let Some(story) = self.stories.get_mut(&key)
        {
            story.held[node] |= story.seen_by(&state.context());
        }
    }

    /// A node reports an event.
    pub fn observes(&mut self, event: Event) {
        match event {
            Event::ProvisionalAdded => self.counts.provisionals += 1,
            Event::ProvisionalsSettled(count) => self.counts.settled += count as usize,
            Event::RetryRecognised => self.counts.recognised += 1,
            Event::MapCompacted => self.counts.combined += 1,
            _ => {}
        }
    }

    /// A message leaves a node. A fallback without space for its own hint shows its attempt only here.
    pub fn sends(&mut self, message: &Message, facts: &Facts) -> Option<Broken> {
        let Message::Replicate(copy) = message else { return None };
        let story = self.stories.get_mut(&copy.key).filter(|_| copy.purpose == Purpose::Put)?;
        let state = State::decode(copy.state.clone()).expect("a node sends whole states");
        let broken = story.learn(&state, None, self.reap_after_ms, facts, &mut self.counts);
        broken.map(|broken| located(broken, "a message", &copy.key, &state))
    }

    /// A node has committed this write.
    pub fn wrote(&mut self, node: usize, write: &Write, facts: &Facts) -> Option<Broken> {
        let old = state_of(write.space, &write.key, write.old.as_ref().filter(|_| write.space == Space::Data));
        let new = state_of(write.space, &write.key, write.new.as_ref());
        let key = new.as_ref().or(old.as_ref())?.0.clone();
        let (old, new) = (old.map(|(_, old)| old).unwrap_or_default(), new.map(|(_, new)| new).unwrap_or_default());
        let (story, clock) = (self.stories.get_mut(&key)?, facts.clocks[node]);
        let place = || format!("n{node}");
        if new.is_empty() {
            let row = facts.layout_of(node)?.row(key.partition(PARTITIONS));
            row.iter().find(|slot| slot.reader() == Some(incarnation(node)))?;
            let seen = story.expire(&old);
            let broken = story.check(&Shown::default(), View::of(seen, clock, facts));
            return broken.map(|broken| located(broken, &format!("n{node} reaps all"), &key, &old));
        }
        story.bequeath(&old, &new);
        if let Some(broken) = story.learn(&new, Some(clock), self.reap_after_ms, facts, &mut self.counts) {
            return Some(located(broken, &place(), &key, &new));
        }
        let seen = story.seen_by(&new.context());
        story.held[node] |= seen;
        self.counts.baselines_in_use += usize::from(uses_baseline(&new));
        if !key.is_map() || !is_heard(node, facts) {
            return None;
        }
        let broken = check_state(story, &new, View::of(seen, clock, facts));
        broken.map(|broken| located(broken, &place(), &key, &new))
    }

    /// A client receives an answer from `node`.
    pub fn replies(
        &mut self,
        node: usize,
        token: u64,
        reply: &Result<Reply, Failure>,
        facts: &Facts,
    ) -> Option<Broken> {
        let asked = self.asked.remove(&token)?;
        let story = self.stories.get_mut(&asked.key)?;
        let broken = match (asked.write, reply) {
            (Some(_), Err(Failure::RequestIdReused)) => {
                Some((Invariant::RetriesAreRecognised, "a retry is taken for another write".to_owned()))
            }
            (_, Err(_)) => None,
            (Some(write), Ok(reply)) => {
                self.counts.acknowledged += usize::from(story.writes[write].primaries.is_none());
                let owed = owed(&asked, if reply.achieved().is_strict { asked.r } else { 0 }, facts);
                let broken = story.acknowledged(write, reply.achieved(), &owed);
                let is_owed = asked.replaces && owed.contains(&write);
                let repeated = check_recognised(story, write, reply, facts).filter(|_| is_owed);
                let wrong = repeated.or_else(|| check_update(story, write, reply, facts));
                broken.or(wrong.filter(|_| is_heard(node, facts)))
            }
            (None, Ok(_)) if !is_heard(node, facts) => None,
            (None, Ok(reply)) => {
                self.counts.reads += 1;
                check_read(story, &asked, reply, facts, &mut self.counts)
            }
        };
        broken.map(|(invariant, what)| (invariant, format!("n{node} answers client {token}: {what}")))
    }

    /// All readers hold `state`, and nothing is under way.
    pub fn ended(&mut self, key: &Key, state: &State, facts: &Facts) -> Option<Broken> {
        let story = self.stories.get_mut(key)?;
        let seen = story.seen_by(&state.context());
        let view = View { is_final: true, ..View::of(seen, Time(0), facts) };
        let broken = story.missing(seen).or_else(|| {
            let view = View { slow_ms: view.fast_ms, ..view };
            key.is_map().then(|| check_state(story, state, view)).flatten()
        });
        story.count_repeated(seen, &Shown::of_map(&map::entries(state, view.fast_ms)), &mut self.counts);
        broken.map(|broken| located(broken, "the end", key, state))
    }
}

/// Checks what a read of this state shows now, and what it would show when everything has expired that can.
fn check_state(story: &mut Story, state: &State, view: View<'_>) -> Option<Broken> {
    let late = View { slow_ms: u64::MAX - 1, fast_ms: u64::MAX - 1, ..view };
    let times = [Some(view), story.has_expiry().then_some(late)];
    times.into_iter().flatten().find_map(|view| story.check(&Shown::of_map(&map::entries(state, view.slow_ms)), view))
}

/// The context of a plain read says exactly what it has merged. Of the read of a map, only the bounds are known.
fn check_read(
    story: &mut Story,
    asked: &Asked,
    reply: &Reply,
    facts: &Facts,
    counts: &mut ValueCounts,
) -> Option<Broken> {
    let Achieved { primaries, .. } = *reply.achieved();
    let owed = owed(asked, primaries, facts);
    match reply {
        Reply::Get { siblings, context, .. } => {
            let context = context_in(context, &asked.key).expect("a token of this key");
            let seen = story.seen_by(&context);
            counts.contested += usize::from(story.is_contested(seen));
            let shown = Shown::of_values(siblings);
            story.lacks(seen, &owed).or_else(|| story.check(&shown, View::of(seen, asked.clock, facts)))
        }
        Reply::Map { entries, .. } => {
            let least = owed.iter().fold(0, |least, write| least | story.common_to(*write));
            let view = View { least, owed: &owed, ..View::of(Attempts::MAX, asked.clock, facts) };
            story.check(&Shown::of_map(entries), view)
        }
        Reply::Put { .. } | Reply::Redis { .. } => {
            Some((Invariant::ChangesStay, "a read is answered like a put".to_owned()))
        }
    }
}

/// Any attempt whose read overlaps an acknowledged one finds that. No run lasts as long as dedup
/// records do, so only the removal of the whole record and damage let a node forget.
fn check_recognised(story: &Story, write: usize, reply: &Reply, facts: &Facts) -> Option<Broken> {
    let (Reply::Map { was_applied, .. } | Reply::Put { was_applied, .. }) = reply else { return None };
    let written = &story.writes[write];
    let ids = [written.request, written.request.inverted()];
    let is_forgotten =
        written.attempts & story.after_expiry != 0 || facts.unrecorded.iter().any(|(_, id)| ids.contains(id));
    (!was_applied && !is_forgotten)
        .then(|| (Invariant::RetriesAreRecognised, format!("write {} is carried out again", written.number())))
}

/// The counts in the answer to an update are those of a read that has merged it.
fn check_update(story: &Story, write: usize, reply: &Reply, facts: &Facts) -> Option<Broken> {
    let (Reply::Map { entries, .. }, written) = (reply, &story.writes[write]) else { return None };
    let view = View { least: story.common_to(write), owed: &[write], ..View::of(Attempts::MAX, Time(0), facts) };
    let mut names = (0..NAMES.len()).filter(|name| written.digit(*name).is_some());
    names.find_map(|name| story.check_count(name, &Shown::of_map(entries), view))
}

/// The writes that a read of so many primaries must find. A lost disk may have been the one that both share.
fn owed(asked: &Asked, read: u32, facts: &Facts) -> Vec<usize> {
    let has_all_disks = facts.lost.is_none() && facts.also_lost.is_empty();
    let overlaps = |written: u32| has_all_disks && written + read > facts.config.replication_factor;
    asked.before.iter().filter(|(_, written)| overlaps(*written)).map(|(write, _)| *write).collect()
}

/// A node that is no member any more takes no part in reaping, and may hold anything.
pub(super) fn is_heard(node: usize, facts: &Facts) -> bool {
    facts.layout.member(incarnation(node)).is_some() && !facts.is_lost(node)
}

/// Whether a remove has seen a part of a per-actor count that has gone on since.
fn uses_baseline(state: &State) -> bool {
    let parts = || state.dots().filter_map(|(_, payload)| Some(&payload.item()?.part));
    parts().any(|part| {
        let Part::Baseline(seen) = part else { return false };
        parts().any(|part| matches!(part, Part::ActorCount(sum) if sum.start == seen.start && sum.upto > seen.upto))
    })
}

pub(super) fn located((invariant, what): Broken, place: &str, key: &Key, state: &State) -> Broken {
    (invariant, format!("{what} ({place}, {:?}: {})", key.key(), trace::state(state)))
}
