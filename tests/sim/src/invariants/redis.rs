//! The oracle for Redis keys in clusters without a leader. Source: docs/design.md, Redis keys.
//!
//! It knows nothing of per-actor counts, baselines or compaction. It runs each transaction again on a plain `model`,
//! records what that adds and removes (`story`), and compares what reads show with that (`shown`). It does so for every
//! state that a node stores, and for every answer.

use std::collections::{BTreeMap, BTreeSet};

use driftkv_core::causality::State;
use driftkv_core::effect::{Achieved, Failure, Reply, Request};
use driftkv_core::id::{Key, RequestId};
use driftkv_core::layout::Layout;
use driftkv_core::redis::{self, Frame, Outcome, Step, Transaction};
use driftkv_core::store::Space;

use super::Invariant;
use super::values::{Broken, is_heard, located};
use crate::facts::{Facts, state_of};
use crate::world::buckets::Terms;
use crate::world::disk::Write;
use crate::world::{MACHINES_MAX, PARTITIONS, incarnation, index, is_node};

pub mod laws;
pub mod model;
mod shown;
mod story;
use model::Model;
use shown::View;
use story::{Story, Writes, Written};

/// By this time, everything has expired that ever does.
pub const LATE_MS: u64 = u64::MAX - 1;

/// How often the things happened that make Redis keys hard. They show that the runs are not idle.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RedisCounts {
    /// Transactions that were acknowledged.
    pub acknowledged: usize,
    /// Those of them that changed nothing.
    pub unchanged: usize,
    /// Reads that were judged.
    pub reads: usize,
    /// Stored states that showed several generations.
    pub mixed: usize,
    /// States that compaction has given a combined count or a checkpoint.
    pub compacted: usize,
    /// Operations whose histories had to be linearizable under a leader, and in a rollout without one.
    pub ordered: [usize; 2],
}

impl RedisCounts {
    /// Adds the numbers of another run.
    pub fn add(&mut self, other: RedisCounts) {
        self.acknowledged += other.acknowledged;
        self.unchanged += other.unchanged;
        self.reads += other.reads;
        self.mixed += other.mixed;
        self.compacted += other.compacted;
        self.ordered.iter_mut().zip(other.ordered).for_each(|(sum, more)| *sum += more);
    }
}

impl std::fmt::Display for RedisCounts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let RedisCounts { acknowledged, unchanged, reads, mixed, compacted, ordered: [led, calm] } = self;
        writeln!(f, "{acknowledged} transactions acknowledged, {unchanged} of them changed nothing; {reads} reads")?;
        writeln!(f, "{mixed} states showed several generations; {compacted} were compacted")?;
        write!(f, "{led} operations under a leader and {calm} in rollouts were linearizable")
    }
}

/// A request that waits for its answer.
#[derive(Debug)]
struct Asked {
    key: Key,
    /// `None` for a read.
    request: Option<RequestId>,
    terms: Terms,
    /// How many writes had been acknowledged before, and what each node held.
    acknowledged_count: usize,
    held: [Writes; MACHINES_MAX],
}

/// Everything that is known of the Redis keys of a run.
#[derive(Debug, Default)]
pub struct RedisKeys {
    /// How often the interesting things have happened.
    pub counts: RedisCounts,
    stories: BTreeMap<Key, Story>,
    asked: BTreeMap<u64, Asked>,
    sent: BTreeMap<RequestId, Vec<Step>>,
    written: BTreeMap<RequestId, Written>,
    /// The hashes of the states that were judged, each with what it had merged.
    judged: BTreeSet<(u64, Writes)>,
}

impl RedisKeys {
    /// A client sends a request to a node whose settings lead to these terms.
    pub fn asked(&mut self, token: u64, request: &Request, terms: Terms) {
        let (key, request) = match request {
            Request::Get(get) => (get.key.clone(), None),
            Request::Put(put) => {
                let transaction = Transaction::decode(put.write.bytes().cloned().unwrap_or_default());
                let steps = transaction.expect("clients send whole transactions").steps;
                self.sent.insert(put.request, steps.into_iter().map(model::without_script).collect());
                (put.key.clone(), Some(put.request))
            }
        };
        let story = self.stories.entry(key.clone()).or_default();
        let (acknowledged_count, held) = (story.acknowledged.len(), story.held);
        self.asked.insert(token, Asked { key, request, terms, acknowledged_count, held });
    }

    /// A node has committed this write, under this layout.
    pub fn wrote(&mut self, node: usize, write: &Write, layout: Option<&Layout>, facts: &Facts) -> Option<Broken> {
        let old = state_of(write.space, &write.key, write.old.as_ref().filter(|_| write.space == Space::Data));
        let new = state_of(write.space, &write.key, write.new.as_ref());
        let key = new.as_ref().or(old.as_ref())?.0.clone();
        let [old, new] = [old, new].map(|record| record.map(|(_, state)| state).unwrap_or_default());
        let row = layout.map(|layout| layout.row(key.partition(PARTITIONS))).unwrap_or_default();
        let is_owner = row.iter().any(|slot| slot.reader() == Some(incarnation(node)));
        let (story, wall_ms) = (self.stories.get_mut(&key)?, facts.clocks[node].0);
        if new.is_empty() {
            let seen = is_owner.then(|| story.seen_by(&old))?;
            story.reaped |= seen;
            let broken = View::exact(story, seen, wall_ms).check(None).err()?;
            return Some(located(broken, &format!("n{node} reaps all"), &key, &old));
        }
        let learned = self.learn(&key, (&old, &new), is_owner, wall_ms);
        let judged =
            learned.and_then(|()| if is_heard(node, facts) { self.judge(&key, &new, wall_ms) } else { Ok(()) });
        judged.err().map(|broken| located(broken, &format!("n{node}"), &key, &new))
    }

    /// Finds the transaction or the compaction that has made `new` from `old`, if any has.
    fn learn(&mut self, key: &Key, (old, new): (&State, &State), is_owner: bool, wall_ms: u64) -> Result<(), Broken> {
        let story = self.stories.entry(key.clone()).or_default();
        story.bequeath(old, new);
        let minted = story.learn(new)?;
        let Some((dot, payload)) = minted.last() else { return Ok(()) };
        if !is_node(dot.actor.incarnation) {
            self.counts.compacted += 1;
            story.compacted(old, *dot);
            return Ok(());
        }
        let steps = self.sent.get(&payload.request).filter(|_| !self.written.contains_key(&payload.request));
        let steps =
            steps.ok_or_else(|| (Invariant::CountedOnce, "a write runs more often than it was sent".to_owned()))?;
        self.written.insert(payload.request, story.ran(steps, (old, new), &minted, wall_ms)?);
        require(is_owner, Invariant::OwnersAnswer, || "a node that is no owner runs a transaction".to_owned())
    }

    /// Checks what a read of `state` shows now, and what it shows in the end.
    fn judge(&mut self, key: &Key, state: &State, wall_ms: u64) -> Result<(), Broken> {
        let story = &self.stories[key];
        let seen = story.seen_by(state);
        if !self.judged.insert((state.hash(), seen)) {
            return Ok(());
        }
        let check =
            |wall_ms| View::exact(story, seen, wall_ms).check(redis::read(state, false, wall_ms).value.as_ref());
        let generations: BTreeSet<usize> = check(wall_ms)?.into_iter().map(|at| story.items[at].generation).collect();
        self.counts.mixed += usize::from(generations.len() > 1);
        check(LATE_MS)?;
        laws::check(state)
    }

    /// This write of a node now survives every crash.
    pub fn synced(&mut self, node: usize, write: &Write) {
        let new = state_of(write.space, &write.key, write.new.as_ref());
        let key = new.as_ref().map(|(key, _)| key.clone());
        let key = key.or_else(|| (write.space == Space::Data).then(|| Key::from_storage_key(&write.key))?);
        let Some(story) = key.and_then(|key| self.stories.get_mut(&key)) else { return };
        let seen = new.map_or(0, |(_, state)| story.seen_by(&state));
        story.ever_held[node] |= seen;
        if write.space == Space::Data {
            story.held[node] = seen;
        }
    }

    /// A client receives an answer from `node`.
    pub fn replies(
        &mut self,
        node: usize,
        token: u64,
        reply: &Result<Reply, Failure>,
        facts: &Facts,
    ) -> Option<Broken> {
        let (asked, Ok(Reply::Redis { outcome, achieved, .. })) = (self.asked.remove(&token)?, reply) else {
            return None;
        };
        let checked = match (asked.request, outcome) {
            (None, _) if !is_heard(node, facts) => Ok(()),
            (None, Outcome::Read(snapshot)) => {
                self.counts.reads += 1;
                let story = &self.stories[&asked.key];
                let least = owed(story, &asked, achieved.primaries, facts);
                let view = View::at_least(story, least, snapshot.wall_ms);
                require(achieved.primaries > 0, Invariant::OwnersAnswer, || "no owner has answered".to_owned())
                    .and_then(|()| view.check(snapshot.value.as_ref()).map(drop))
            }
            (Some(request), Outcome::Ran(replies)) => self.acknowledged(&asked, request, replies, achieved, facts),
            _ => Err((Invariant::CountedOnce, format!("{outcome:?} does not fit the request"))),
        };
        checked.err().map(|(invariant, what)| (invariant, format!("n{node} answers client {token}: {what}")))
    }

    fn acknowledged(
        &mut self,
        asked: &Asked,
        request: RequestId,
        replies: &[Frame],
        achieved: &Achieved,
        facts: &Facts,
    ) -> Result<(), Broken> {
        self.counts.acknowledged += 1;
        let story = self.stories.entry(asked.key.clone()).or_default();
        let owed = owed(story, asked, if achieved.is_strict { asked.terms.r } else { 0 }, facts);
        let is_durable = |writes: Writes| {
            let holders = story.ever_held.iter().filter(|held| writes & !story.reaped & !**held == 0);
            holders.count() >= asked.terms.w as usize
        };
        let Some(Written { merged, model }) = self.written.get(&request) else {
            self.counts.unchanged += 1;
            // One of these nodes was the coordinator, and has found at least what it held before, unless damage
            // has taken the only copy of that.
            let is_destroyed = facts.sole.iter().any(|(key, _)| *key == asked.key);
            let is_copied = is_destroyed || achieved.nodes.iter().any(|node| is_durable(asked.held[index(*node)]));
            require(is_copied, Invariant::RepliesAreDurable, || "what it has found is not on W disks".to_owned())?;
            let wall_ms = facts.clocks.iter().max().map_or(0, |clock| clock.0);
            return check_unchanged(&self.sent[&request], replies, View::at_least(story, owed, wall_ms));
        };
        require(is_durable(*merged), Invariant::RepliesAreDurable, || "the write is not on W disks".to_owned())?;
        require(owed & !merged == 0, Invariant::RemovedForGood, || "its read has missed a write".to_owned())?;
        story.acknowledged.push((*merged, achieved.primaries));
        require(model.has_replies(replies), Invariant::RepliesAreExact, || format!("{:?} is right", model.replies))
    }

    /// All readers hold `state`, and nothing is under way.
    pub fn ended(&self, key: &Key, state: &State) -> Option<Broken> {
        let story = self.stories.get(key)?;
        let kept = story.seen_by(state) | story.reaped;
        story.acknowledged.iter().find(|(merged, _)| merged & !kept != 0)?;
        Some(located((Invariant::ChangesStay, "an acknowledged write is lost".to_owned()), "the end", key, state))
    }
}

/// A transaction that has written nothing has found a reason not to. If that was a missing key, it is like a read.
fn check_unchanged(steps: &[Step], replies: &[Frame], view: View) -> Result<(), Broken> {
    for (step, reply) in steps.iter().zip(replies) {
        let Step::Command(command, _) = step else { continue };
        match (command.name, reply) {
            ("DEL" | "PERSIST", Frame::Integer(0)) => drop(view.check(None)?),
            ("ZPOPMIN", Frame::Array(popped)) if popped.is_empty() => drop(view.check(None)?),
            ("LPOP" | "RPOP", Frame::Nil) => drop(view.check(None)?),
            ("HDEL" | "SREM" | "ZREM" | "PEXPIRE" | "PEXPIREAT", Frame::Integer(0))
            | (_, Frame::Nil | Frame::Error(_)) => {}
            // A deadline that has passed undoes what the transaction wrote to a missing key.
            _ if Model::run(None, steps, view.wall_ms).value.is_none() => drop(view.check(None)?),
            _ => return Err((Invariant::ChangesStay, format!("{} has written nothing", command.name))),
        }
    }
    Ok(())
}

/// The writes that a read of so many primaries must find. A lost disk may have been the one that both share.
fn owed(story: &Story, asked: &Asked, read: u32, facts: &Facts) -> Writes {
    let has_all_disks = facts.lost.is_none() && facts.also_lost.is_empty();
    let overlaps = |written: u32| has_all_disks && written + read > facts.config.replication_factor;
    let before = story.acknowledged[..asked.acknowledged_count].iter().filter(|(_, written)| overlaps(*written));
    before.fold(0, |owed, (merged, _)| owed | merged) & !story.reaped
}

fn require(holds: bool, invariant: Invariant, what: impl FnOnce() -> String) -> Result<(), Broken> {
    if holds { Ok(()) } else { Err((invariant, what())) }
}
