//! What one key holds, and the contexts that clients hand back. Dotted version vector sets
//! (Preguiça et al. 2012), in which any single event can be covered.
//!
//! A write event is a *dot*: the actor that minted it, and a counter. For each actor a state holds
//! its top counter and its live events: `actor -> (top, {counter: payload})`. All other events up to
//! the top are covered, which means that a later write has replaced them. A merge keeps an event
//! unless one side has covered it.
//!
//! Invariant: a state that knows event n of an actor shows, or has covered, every event of that
//! actor up to n on this key. So one number for each actor makes an exact context. The rule holds
//! only if states travel whole, or as a `patch` that has the same effect. A node that took a lone value
//! would seem to know all earlier events too.
//!
//! Nothing is dropped by size or age, because a state that forgot a top would take covered values
//! back. A writer goes only when all members agree (`reap`). Merges and hashes never depend on a clock.
//! Not here: who may mint which dot (`minting`), merging into the store (`replica`).

use std::collections::{BTreeMap, BTreeSet};

use bytes::{BufMut, Bytes, BytesMut};
use twox_hash::XxHash3_64;

use crate::base::codec::{Malformed, Reader};
use crate::base::id::{ClusterId, Incarnation, Key};
use crate::base::planted::{Bug, planted};

mod clock;
mod expiry;
mod outline;
mod pages;
mod patch;
mod payload;
pub(crate) use clock::HybridClock;
pub use clock::Timestamp;
pub(crate) use outline::{GARBAGE_MARKED, Outline};
pub(crate) use pages::{Edited, Pages};
pub use patch::Patch;
pub use payload::{Expiry, Item, Kind, Part, Payload, Sum};

/// A state has this version if it can. Each actor then has a *floor*, below its live events, which have no gaps.
const PLAIN_VERSION: u8 = 1;
/// All other states have this one, with the top in place of the floor.
const STATE_VERSION: u8 = 2;
/// The same for a state that is marked as large.
const LARGE_VERSION: u8 = 3;
const CONTEXT_VERSION: u8 = 1;

/// The part of an actor that changes when this node's history of a key may have a gap. It names the
/// boot that made it and a number within that boot, and is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Epoch {
    /// The boot count when it was made.
    pub boot: u32,
    /// Its number within that boot. Each write to an absent key takes a new one, so 32 bits would
    /// not last.
    pub number: u64,
}

/// What mints dots: a data directory in one epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Actor {
    /// The data directory.
    pub incarnation: Incarnation,
    /// The epoch. Within it, the directory's own history of the key is complete.
    pub epoch: Epoch,
}

/// One write event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Dot {
    /// The actor that minted it.
    pub actor: Actor,
    /// 1, 2, 3 … for each actor and key.
    pub counter: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Default)]
struct Entry {
    top: u64,
    /// The live counters with their payloads, in order. There is usually one, so a tree would cost more.
    dots: Vec<(u64, Payload)>,
}

impl Entry {
    /// The counter up to which all events are covered.
    fn floor(&self) -> u64 {
        self.dots.first().map_or(self.top, |(first, _)| first.saturating_sub(1))
    }

    fn counters(&self) -> impl Iterator<Item = u64> {
        self.dots.iter().map(|(counter, _)| *counter)
    }

    fn shows(&self, counter: u64) -> bool {
        self.dots.binary_search_by_key(&counter, |(n, _)| *n).is_ok()
    }

    fn covers(&self, counter: u64) -> bool {
        if planted(Bug::MergeByFloors) { counter <= self.floor() } else { counter <= self.top && !self.shows(counter) }
    }

    /// Returns whether anything was new.
    fn merge(&mut self, other: &Entry) -> bool {
        if self == other {
            return false;
        }
        let is_new = |dot: &&(u64, Payload)| !self.covers(dot.0) && self.dots.binary_search(dot).is_err();
        let new: Vec<(u64, Payload)> = other.dots.iter().filter(is_new).cloned().collect();
        let (count, top) = (self.dots.len(), self.top);
        self.dots.retain(|(counter, _)| !other.covers(*counter) || planted(Bug::MergeForgetsFloor));
        self.top = top.max(other.top);
        let is_changed = self.dots.len() < count || self.top > top || !new.is_empty();
        if !new.is_empty() {
            self.dots.extend(new);
            self.normalise();
        }
        is_changed
    }

    fn normalise(&mut self) {
        self.dots.sort();
        self.dots.dedup();
    }

    /// Whether a floor says all that is covered, and earlier releases know all payloads.
    fn is_plain(&self) -> bool {
        self.dots.iter().all(|(_, payload)| payload.kind == Kind::Plain)
            && self.top - self.floor() == self.by_counter().count() as u64
    }

    /// The payloads of each counter.
    fn by_counter(&self) -> impl Iterator<Item = &[(u64, Payload)]> {
        self.dots.chunk_by(|a, b| a.0 == b.0)
    }
}

/// Everything one replica knows of one key.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct State {
    actors: BTreeMap<Actor, Entry>,
    /// Whether its hash is a sum, which a write can update (`pages`). The mark stays until the record is reaped.
    is_large: bool,
}

/// The causal history that a client has seen: for each actor, every event up to a counter.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Context(pub BTreeMap<Actor, u64>);

impl State {
    /// Whether the state knows nothing, because the key was never written here.
    pub fn is_empty(&self) -> bool {
        self.actors.is_empty()
    }

    /// Whether a write has marked it as large.
    pub fn is_large(&self) -> bool {
        self.is_large
    }

    pub(crate) fn mark_large(&mut self) {
        self.is_large = true;
    }

    /// How many actors it knows of.
    pub fn writer_count(&self) -> usize {
        self.actors.len()
    }

    /// The newest counter known of `actor`; 0 if none.
    pub fn top(&self, actor: Actor) -> u64 {
        self.actors.get(&actor).map_or(0, |entry| entry.top)
    }

    /// Merges what `other` knows: the higher top of each actor, and the dots that neither side has covered.
    /// Returns whether anything was new.
    ///
    /// Merging is commutative, associative and idempotent. Two payloads under one dot are
    /// corruption. Both are kept, and [`State::corrupt_dots`] counts the dot.
    pub fn merge(&mut self, other: &State) -> bool {
        let mut is_changed = other.is_large && !std::mem::replace(&mut self.is_large, true);
        for (actor, theirs) in &other.actors {
            is_changed |= !self.actors.contains_key(actor);
            is_changed |= self.actors.entry(*actor).or_default().merge(theirs);
        }
        if planted(Bug::MergeKeepsOneField) {
            let mut names = BTreeSet::new();
            self.retain(|_, p| p.item().is_none_or(|item| p.time().is_none() || names.insert(item.name.clone())));
        }
        is_changed
    }

    /// The events of both states that their merge covers, those of this one first.
    pub(crate) fn covered_by_merge(&self, other: &State) -> Vec<(Dot, Payload)> {
        let mut covered = Vec::new();
        for (one, rival) in [(self, other), (other, self)] {
            for (actor, entry) in &one.actors {
                let Some(theirs) = rival.actors.get(actor).filter(|theirs| !theirs.counters().eq(entry.counters()))
                else {
                    continue;
                };
                let gone = entry.dots.iter().filter(|(counter, _)| theirs.covers(*counter));
                covered
                    .extend(gone.map(|(counter, payload)| (Dot { actor: *actor, counter: *counter }, payload.clone())));
            }
        }
        covered
    }

    /// Drops what `context` covers and remembers that it was covered.
    pub fn cover(&mut self, context: &Context) {
        for (actor, top) in &context.0 {
            let entry = self.actors.entry(*actor).or_default();
            entry.dots.retain(|(counter, _)| counter > top);
            entry.top = entry.top.max(*top);
        }
    }

    /// Covers the events that `keeps` does not accept.
    pub fn retain(&mut self, mut keeps: impl FnMut(Dot, &Payload) -> bool) {
        for (actor, entry) in &mut self.actors {
            entry.dots.retain(|(counter, payload)| keeps(Dot { actor: *actor, counter: *counter }, payload));
        }
    }

    /// Adds one event, unless it is covered. The earlier events of its actor that are unknown count as covered.
    pub fn add(&mut self, dot: Dot, payload: Payload) {
        let entry = self.actors.entry(dot.actor).or_default();
        if dot.counter > entry.top {
            entry.top = dot.counter;
            entry.dots.push((dot.counter, payload));
        } else if entry.shows(dot.counter) {
            entry.dots.push((dot.counter, payload));
            entry.normalise();
        }
    }

    /// Every event that is not covered, with its dot.
    pub fn dots(&self) -> impl Iterator<Item = (Dot, &Payload)> {
        self.actors.iter().flat_map(|(actor, entry)| {
            entry.dots.iter().map(move |(counter, payload)| (Dot { actor: *actor, counter: *counter }, payload))
        })
    }

    /// The same as [`State::dots`], but kept apart from the state.
    pub(crate) fn payloads(&self) -> Vec<(Dot, Payload)> {
        self.dots().map(|(dot, payload)| (dot, payload.clone())).collect()
    }

    /// The same state with empty values. It still says whether a read shows anything, and must never be stored.
    pub(crate) fn without_values(mut self) -> State {
        for (_, payload) in self.actors.values_mut().flat_map(|entry| &mut entry.dots) {
            let is_whole = payload.item().is_some_and(|item| item.part == Part::Whole);
            if let Some(value) = &mut payload.value {
                let map = is_whole.then(|| State::decode(value.clone()).ok()).flatten();
                *value = map.map(|map| map.without_values().encode()).unwrap_or_default();
            }
        }
        self
    }

    /// The bytes of the values whose dots `counts` accepts.
    pub(crate) fn value_bytes(&self, counts: impl Fn(Dot) -> bool) -> usize {
        self.dots().filter(|(dot, _)| counts(*dot)).filter_map(|(_, p)| p.value.as_ref()).map(Bytes::len).sum()
    }

    /// How many dots carry more than one payload. This is 0 unless a dot was minted twice.
    pub fn corrupt_dots(&self) -> usize {
        self.actors.values().flat_map(Entry::by_counter).filter(|p| p.len() > 1).count()
    }

    /// The context that covers all of this state.
    pub fn context(&self) -> Context {
        Context(self.actors.iter().map(|(a, e)| (*a, e.top)).filter(|(_, top)| *top > 0).collect())
    }

    /// Whether `dot` is known, which means that it is live or covered.
    pub fn knows(&self, dot: Dot) -> bool {
        self.top(dot.actor) >= dot.counter
    }

    /// Whether `dot` is known and not covered.
    pub fn shows(&self, dot: Dot) -> bool {
        self.actors.get(&dot.actor).is_some_and(|entry| entry.shows(dot.counter))
    }

    /// Hash of the canonical encoding; 0 only for a state that knows nothing.
    pub fn hash(&self) -> u64 {
        state_hash(&self.encode())
    }

    /// The canonical encoding: equal states have equal bytes. An empty state has no bytes.
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(self.size());
        self.encode_into(&mut out);
        out.freeze()
    }

    /// An estimate of the length of the encoding, in bytes, that is never too low.
    pub(crate) fn size(&self) -> usize {
        let values: usize = self.dots().map(|(_, p)| p.size()).sum();
        8 + self.actors.len() * 36 + values
    }

    /// Appends the canonical encoding.
    pub(crate) fn encode_into(&self, out: &mut BytesMut) {
        if self.is_empty() {
            return;
        }
        let is_plain = !self.is_large && self.actors.values().all(Entry::is_plain);
        out.put_u8(match (is_plain, self.is_large) {
            (true, _) => PLAIN_VERSION,
            (false, false) => STATE_VERSION,
            (false, true) => LARGE_VERSION,
        });
        out.put_u32(self.actors.len() as u32);
        for (actor, entry) in &self.actors {
            put_actor(out, *actor);
            out.put_u64(if is_plain { entry.floor() } else { entry.top });
            out.put_u32(entry.dots.len() as u32);
            for (counter, payload) in &entry.dots {
                out.put_u64(*counter);
                payload.write(out);
            }
        }
    }

    /// Reads an encoding; empty bytes are the empty state. Values share the buffer.
    pub fn decode(bytes: Bytes) -> Result<State, Malformed> {
        let mut state = State::default();
        if bytes.is_empty() {
            return Ok(state);
        }
        let mut r = Reader::new(bytes);
        let version = r.u8()?;
        if !(PLAIN_VERSION..=LARGE_VERSION).contains(&version) {
            return Err(Malformed("unknown state version"));
        }
        for _ in 0..r.count(32)? {
            let (actor, bound) = (read_actor(&mut r)?, r.u64()?);
            let allowed = if version == PLAIN_VERSION { (bound, u64::MAX) } else { (0, bound) };
            let count = r.count(25)?;
            let mut entry = Entry { top: bound, dots: Vec::with_capacity(count) };
            for _ in 0..count {
                let (counter, payload) = (r.u64()?, Payload::read(&mut r)?);
                if counter <= allowed.0 || counter > allowed.1 {
                    return Err(Malformed("a dot at or below its floor, or above its top"));
                }
                entry.top = entry.top.max(counter);
                entry.dots.push((counter, payload));
            }
            entry.normalise();
            state.actors.insert(actor, entry);
        }
        r.end()?;
        state.is_large = version == LARGE_VERSION && !state.is_empty();
        Ok(state)
    }
}

impl Context {
    /// Whether `dot` is covered.
    pub fn covers(&self, dot: Dot) -> bool {
        self.0.get(&dot.actor).is_some_and(|top| dot.counter <= *top)
    }

    /// Whether it has seen everything that `other` has.
    pub(crate) fn reaches(&self, other: &Context) -> bool {
        other.0.iter().all(|(actor, top)| *top == 0 || self.covers(Dot { actor: *actor, counter: *top }))
    }

    /// Appends its form between nodes.
    pub fn write(&self, out: &mut BytesMut) {
        out.put_u32(self.0.len() as u32);
        for (actor, top) in &self.0 {
            put_actor(out, *actor);
            out.put_u64(*top);
        }
    }

    /// Reads that form.
    pub fn read(r: &mut Reader) -> Result<Context, Malformed> {
        (0..r.count(28)?).map(|_| Ok((read_actor(r)?, r.u64()?))).collect::<Result<_, _>>().map(Context)
    }

    /// Adds everything that `other` has seen.
    pub fn join(&mut self, other: &Context) {
        for (actor, top) in &other.0 {
            let mine = self.0.entry(*actor).or_default();
            *mine = (*mine).max(*top);
        }
    }

    /// The opaque token for a client. It has a version and a checksum, and is bound to this
    /// cluster, bucket and key. The checksum is no defence against forgery.
    pub fn to_token(&self, cluster: ClusterId, key: &Key) -> Bytes {
        let mut out = BytesMut::with_capacity(21 + self.0.len() * 28);
        out.put_u8(CONTEXT_VERSION);
        self.write(&mut out);
        let sum = binding(&out, cluster, key);
        out.put_u64(sum);
        out.freeze()
    }

    /// Reads a token back. Empty bytes are the empty context.
    ///
    /// Errors: the token is damaged, or was made for another cluster, bucket or key. Nothing was
    /// changed, and the client should read the key again.
    pub fn from_token(token: &Bytes, cluster: ClusterId, key: &Key) -> Result<Context, Malformed> {
        if token.is_empty() {
            return Ok(Context::default());
        }
        let Some(body_len) = token.len().checked_sub(8) else {
            return Err(Malformed("context too short"));
        };
        let body = token.slice(..body_len);
        let mut tail = Reader::new(token.slice(body_len..));
        if tail.u64()? != binding(&body, cluster, key) {
            return Err(Malformed("context is damaged, or belongs to another cluster, bucket or key"));
        }
        let mut r = Reader::new(body);
        if r.u8()? != CONTEXT_VERSION {
            return Err(Malformed("unknown context version"));
        }
        let context = Context::read(&mut r)?;
        r.end()?;
        Ok(context)
    }
}

impl Dot {
    /// No other dot is lower.
    pub(crate) const LOWEST: Dot =
        Dot { actor: Actor { incarnation: Incarnation(0), epoch: Epoch { boot: 0, number: 0 } }, counter: 0 };
}

/// Hash of a canonical state encoding; 0 for the empty state.
pub fn state_hash(state: &[u8]) -> u64 {
    match state.first() {
        None => 0,
        Some(&LARGE_VERSION) => pages::sum_of(state).unwrap_or(0).max(1),
        Some(_) => XxHash3_64::oneshot(state).max(1),
    }
}

pub(crate) fn binding(body: &[u8], cluster: ClusterId, key: &Key) -> u64 {
    XxHash3_64::oneshot(&[body, &cluster.0.to_be_bytes(), &key.storage_key()].concat())
}

pub(crate) fn put_actor(out: &mut BytesMut, actor: Actor) {
    out.put_u64(actor.incarnation.0);
    out.put_u32(actor.epoch.boot);
    out.put_u64(actor.epoch.number);
}

pub(crate) fn read_actor(r: &mut Reader) -> Result<Actor, Malformed> {
    Ok(Actor { incarnation: Incarnation(r.u64()?), epoch: Epoch { boot: r.u32()?, number: r.u64()? } })
}

#[cfg(test)]
mod tests;
