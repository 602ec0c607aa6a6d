//! Hinted handoff: this node keeps states for a primary that cannot be reached, until that primary
//! has them.
//! Follows Dynamo (SOSP 2007) 4.6, with a byte budget for each target. See `docs/design.md`, Hints.
//!
//! - A hint is handed over when the link to its target comes up, and again at regular intervals
//!   until the target has acknowledged it (`hints/handoff`).
//! - A hint is for a slot. While that moves, both of its nodes must acknowledge it, under one row. If its
//!   target has left the partition, all nodes of the partition must.
//! - A hint that has no space in the budget is refused. The coordinator then cannot count it. If it
//!   was surplus, anti-entropy compares the partition soon. Hints that were accepted stay
//!   unless their values are evicted or reclaimed (`hints/obsolete`), but damage may take one.
//!
//! Invariants: a handoff deletes a hint only if it still is exactly the state that its target
//! acknowledged, because a newer write may have been merged into it on the way. No hint is for this
//! node itself.
//! Not here: which fallback is chosen (`coordinator`), what the owner does with the state
//! (`replica`), and whether this node may send yet (`node`).

mod handoff;
mod obsolete;

use std::collections::{BTreeMap, BTreeSet};

use bytes::{BufMut, Bytes, BytesMut};

use crate::base::flow::Flow;
use crate::base::id::{Incarnation, Key, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::settings::Settings;
use crate::base::store::{Space, Store, StoreError, after};
use crate::base::time::Time;
use crate::data::applied::Covered;
use crate::data::causality::State;
use crate::data::record::Record;
use crate::data::tree::partition_range;
use crate::placement::ring::Ring;
use crate::shared::effect::Event;
use crate::shared::message::{Refusal, Replicate};
use crate::shared::outbox::Outbox;
use crate::shared::peers::Peers;
use handoff::Handoff;

/// How many records are read at once. They are few, because each may be large.
const SCAN_CHUNK: usize = 16;
/// The length of the target's incarnation, with which the key of a hint begins.
const TARGET_BYTES: usize = 8;

/// Who can be reached, who owns what, and the dedup records that travel with hints.
type Routes<'a> = (&'a Peers, &'a Ring, &'a Covered);

/// The hints held for each target, and the handoffs under way.
#[derive(Debug)]
pub(crate) struct Hints {
    me: Incarnation,
    /// The budget of each target.
    bytes_max: u64,
    /// The time from one pass over all hints to the next.
    interval_ms: u64,
    /// On a fast link, a handoff that is not answered for so long is repeated.
    timeout_ms: u64,
    /// Holds only targets that have hints.
    targets: BTreeMap<Incarnation, Target>,
    /// The handoffs under way by operation.
    in_flight: BTreeMap<u64, Handoff>,
    /// The handoffs that go to this node itself.
    own: Vec<Replicate>,
    /// The targets whose pass waits for the disk, and for how many hints.
    prefetching: BTreeMap<Incarnation, usize>,
    next_pass: Time,
    /// How many hints the store had lost to damage when they were last counted.
    lost_count: u64,
}

#[derive(Debug, Default)]
struct Target {
    count: u64,
    bytes: u64,
    /// Where the running pass over the hints goes on; `None` if no pass is running.
    cursor: Option<Bytes>,
    /// The storage keys of the handoffs under way, and their bytes.
    sent: BTreeSet<Bytes>,
    sent_bytes: u64,
    flow: Flow,
}

impl Hints {
    /// Counts the stored hints.
    /// Errors: the store failed, or holds something that is no hint.
    pub(crate) fn open(store: &dyn Store, settings: &Settings) -> Result<Hints, StoreError> {
        let mut hints = Hints {
            me: settings.incarnation,
            bytes_max: settings.cluster.limits.hint_bytes_max,
            interval_ms: settings.hint_interval_ms,
            timeout_ms: settings.replica_timeout_ms.saturating_mul(10),
            targets: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            own: Vec::new(),
            prefetching: BTreeMap::new(),
            next_pass: Time::default(),
            lost_count: 0,
        };
        hints.count(store)?;
        Ok(hints)
    }

    /// Counts the hints anew if damage has taken some. Nobody knows whose they were.
    pub(crate) fn notice_losses(&mut self, store: &dyn Store) -> Result<(), StoreError> {
        if store.lost_hints() == self.lost_count {
            return Ok(());
        }
        self.targets.values_mut().for_each(|held| (held.count, held.bytes) = (0, 0));
        self.count(store)?;
        self.targets.retain(|_, held| held.count > 0);
        Ok(())
    }

    fn count(&mut self, store: &dyn Store) -> Result<(), StoreError> {
        let mut from = Bytes::new();
        loop {
            let pairs = store.scan(Space::Hints, &from, None, SCAN_CHUNK)?;
            for (key, value) in &pairs {
                let (target, _) = parse(key)?;
                self.account(target, 0, size(key, value));
            }
            match pairs.last() {
                Some((last, _)) if pairs.len() == SCAN_CHUNK => from = after(last),
                _ => break,
            }
        }
        self.lost_count = store.lost_hints();
        Ok(())
    }

    /// `(target, hints, bytes)` of each target that has hints.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Incarnation, u64, u64)> {
        self.targets.iter().map(|(target, held)| (*target, held.count, held.bytes))
    }

    /// Merges `incoming` into the hint for `target`, or returns why it is not kept.
    pub(crate) fn keep(
        &mut self,
        store: &mut dyn Store,
        outbox: &mut Outbox,
        covered: &mut Covered,
        target: Incarnation,
        key: &Key,
        incoming: &State,
    ) -> Result<Result<(), Refusal>, StoreError> {
        if target == self.me {
            return Ok(Err(Refusal::NotOwner));
        }
        let place = hint_key(target, &key.storage_key());
        let old = store.get(Space::Hints, &place)?;
        let old_bytes = old.as_ref().map_or(0, |value| size(&place, value));
        let old = old.map(|bytes| Record::decode(&place, bytes)).transpose()?.unwrap_or_default();
        let mut record = Record { own_epoch: None, ..old };
        let before = record.state.payloads();
        let is_changed = record.state.merge(incoming);
        covered.remember(store, key, before.iter().map(|(dot, put)| (*dot, put)).chain(incoming.dots()), &record.state);
        if !is_changed {
            return Ok(Ok(()));
        }
        let value = record.encode(&place).record;
        let bytes = size(&place, &value);
        if !self.admits(target, old_bytes, bytes) {
            outbox.observe(Event::HintRefused(target));
            return Ok(Err(Refusal::HintsFull));
        }
        self.account(target, old_bytes, bytes);
        store.put(Space::Hints, place, value);
        outbox.observe(Event::HintStored(target));
        Ok(Ok(()))
    }

    /// The merge of all hints for `key`, whatever their target.
    pub(crate) fn read(&self, store: &dyn Store, key: &Key) -> Result<State, StoreError> {
        let mut state = State::default();
        for (_, hint) in self.each(store, key)? {
            state.merge(&hint);
        }
        Ok(state)
    }

    /// The keys in the store under which `key` may have hints.
    pub(crate) fn places(&self, key: &Key) -> impl Iterator<Item = Bytes> {
        self.targets.keys().map(|target| hint_key(*target, &key.storage_key()))
    }

    /// The hints for `key`, each with its target.
    pub(crate) fn each(&self, store: &dyn Store, key: &Key) -> Result<Vec<(Incarnation, State)>, StoreError> {
        let storage_key = key.storage_key();
        let mut hints = Vec::new();
        for target in self.targets.keys() {
            let place = hint_key(*target, &storage_key);
            if let Some(value) = store.get(Space::Hints, &place)? {
                hints.push((*target, Record::decode(&place, value)?.state));
            }
        }
        Ok(hints)
    }

    /// At regular intervals repeats the handoffs that are late, and starts a pass over the hints of every
    /// reachable target.
    pub(crate) fn tick(
        &mut self,
        store: &dyn Store,
        outbox: &mut Outbox,
        routes: Routes<'_>,
    ) -> Result<(), StoreError> {
        if outbox.now < self.next_pass {
            let waiting: Vec<Incarnation> = self.prefetching.keys().copied().collect();
            return waiting.into_iter().try_for_each(|target| self.continue_pass(store, outbox, routes, target));
        }
        self.next_pass = outbox.now.plus(self.interval_ms);
        self.repeat_late(store, outbox, routes)?;
        let targets: Vec<Incarnation> = self.targets.keys().copied().collect();
        for target in targets {
            self.drain(store, outbox, routes, target)?;
        }
        Ok(())
    }

    /// Starts a pass over the hints for `target`, or goes on with the running one. Sends nothing
    /// while the target is not reachable.
    pub(crate) fn drain(
        &mut self,
        store: &dyn Store,
        outbox: &mut Outbox,
        routes: Routes<'_>,
        target: Incarnation,
    ) -> Result<(), StoreError> {
        if let Some(held) = self.targets.get_mut(&target) {
            held.cursor.get_or_insert_with(Bytes::new);
        }
        self.continue_pass(store, outbox, routes, target)
    }

    /// Takes the acknowledgement that `from` has the state of `op` on disk. Deletes the hint if it
    /// still is what was sent, and sends more. Returns the key of the deleted hint. Does nothing if
    /// `op` is no handoff.
    pub(crate) fn on_ack(
        &mut self,
        store: &mut dyn Store,
        outbox: &mut Outbox,
        routes: Routes<'_>,
        from: Incarnation,
        op: u64,
        state_hash: u64,
    ) -> Result<Option<Key>, StoreError> {
        let Some(handoff) = self.in_flight.get_mut(&op) else { return Ok(None) };
        if !handoff.awaited.contains(&from) {
            return Ok(None);
        }
        handoff.awaited.retain(|node| *node != from);
        if !handoff.awaited.is_empty() && state_hash == handoff.hash {
            return Ok(None);
        }
        let Some(Handoff { target, storage_key, hash, .. }) = self.complete(op, outbox.now) else { return Ok(None) };
        let mut handed_over = None;
        let place = hint_key(target, &storage_key);
        if let Some(value) = store.get(Space::Hints, &place)? {
            let is_same = state_hash == hash && state_hash == Record::hash_of(&value);
            if is_same || planted(Bug::HintDeletedUnchecked) {
                let bytes = size(&place, &value);
                store.delete(Space::Hints, place);
                handed_over = Key::from_storage_key(&storage_key);
                outbox.observe(Event::HintDelivered(target));
                if self.account(target, bytes, 0) {
                    outbox.observe(Event::HintsDrained(target));
                }
            }
        }
        self.continue_pass(store, outbox, routes, target)?;
        Ok(handed_over)
    }

    /// Whether this node holds a hint of `key`, for whomever.
    pub(crate) fn has(&self, store: &dyn Store, key: &Key) -> Result<bool, StoreError> {
        Ok(self.own.iter().any(|handoff| handoff.key == *key) || !self.read(store, key)?.is_empty())
    }

    /// Takes out the handoffs that go to this node itself.
    pub(crate) fn take_own(&mut self) -> Vec<Replicate> {
        std::mem::take(&mut self.own)
    }

    /// Gives up the handoffs of partitions that have a new row. A later pass sends them again.
    pub(crate) fn give_up(&mut self, partitions: &BTreeSet<PartitionId>) {
        self.end_all(|handoff| partitions.contains(&handoff.partition));
    }

    /// Whether there is a hint of a key in this partition, out of `q`.
    pub(crate) fn has_any_of(&self, store: &dyn Store, partition: PartitionId, q: u32) -> Result<bool, StoreError> {
        let (start, end) = partition_range(partition, q);
        for target in self.targets.keys().copied() {
            let end = end.map(|end| hint_key(target, &end)).or_else(|| end_of(target));
            if !store.scan(Space::Hints, &hint_key(target, &start), end.as_deref(), 1)?.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Notes that the target did not take `op`. A later pass tries again.
    pub(crate) fn on_refused(&mut self, op: u64) {
        self.end(op);
    }

    /// Whether `op` is a handoff that is under way.
    pub(crate) fn is_handing_over(&self, op: u64) -> bool {
        self.in_flight.contains_key(&op)
    }

    /// Gives up the handoffs to `peer`, whose link is gone. The pass on its next link must not
    /// wait for them.
    pub(crate) fn lose(&mut self, peer: Incarnation) {
        self.end_all(|handoff| handoff.target == peer || handoff.awaited.contains(&peer));
        if let Some(held) = self.targets.get_mut(&peer) {
            (held.cursor, held.flow) = (None, Flow::default());
        }
    }

    /// Whether the budget allows a hint of `old` bytes to become one of `new` bytes. A hint that
    /// does not grow always fits.
    fn admits(&self, target: Incarnation, old: u64, new: u64) -> bool {
        let held = self.targets.get(&target).map_or(0, |t| t.bytes);
        new <= old || held.saturating_sub(old).saturating_add(new) <= self.bytes_max
    }

    /// Notes that a hint of `old` bytes now has `new` bytes; 0 stands for absent. Returns whether
    /// the target has no hints left.
    fn account(&mut self, target: Incarnation, old: u64, new: u64) -> bool {
        let held = self.targets.entry(target).or_default();
        held.bytes = held.bytes.saturating_sub(old).saturating_add(new);
        held.count = match (old, new) {
            (0, 1..) => held.count.saturating_add(1),
            (1.., 0) => held.count.saturating_sub(1),
            _ => held.count,
        };
        let is_last = held.count == 0;
        if is_last {
            self.targets.remove(&target);
        }
        is_last
    }
}

fn hint_key(target: Incarnation, storage_key: &[u8]) -> Bytes {
    let mut place = BytesMut::with_capacity(TARGET_BYTES.saturating_add(storage_key.len()));
    place.put_u64(target.0);
    place.put_slice(storage_key);
    place.freeze()
}

/// The key at which the hints for `target` end; `None` if that is the end of all hints.
fn end_of(target: Incarnation) -> Option<Bytes> {
    target.0.checked_add(1).map(|next| hint_key(Incarnation(next), &[]))
}

fn parse(place: &Bytes) -> Result<(Incarnation, Bytes), StoreError> {
    let Some(target) = place.first_chunk::<TARGET_BYTES>() else {
        return Err(StoreError(format!("damaged hint key of {} bytes", place.len())));
    };
    Ok((Incarnation(u64::from_be_bytes(*target)), place.slice(TARGET_BYTES..)))
}

fn size(place: &Bytes, value: &Bytes) -> u64 {
    place.len().saturating_add(value.len()) as u64
}

#[cfg(test)]
mod tests;
