//! Sends the hints for a target, as fast as the link to it allows (`flow`).
//!
//! A handoff that is late is repeated under its number as long as its hint is the same. So the first
//! acknowledgement counts whenever it comes.
//!
//! Invariant: a hint is in one handoff at a time.

use bytes::Bytes;

use super::{Hints, Routes, SCAN_CHUNK, Target, end_of, hint_key, parse};
use crate::base::id::{Incarnation, Key, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Space, Store, StoreError, after};
use crate::base::time::Time;
use crate::data::applied::{self, Covered};
use crate::data::record::Stored;
use crate::placement::ring::Ring;
use crate::shared::message::{Message, Purpose, Replicate};
use crate::shared::operation::Owner;
use crate::shared::outbox::{Outbox, Release};

/// The most unanswered handoffs to one target.
pub(super) const HANDOFFS_MAX: usize = 64;

#[derive(Debug)]
pub(super) struct Handoff {
    pub(super) target: Incarnation,
    pub(super) partition: PartitionId,
    /// The nodes that have not acknowledged it yet.
    pub(super) awaited: Vec<Incarnation>,
    pub(super) storage_key: Bytes,
    pub(super) hash: u64,
    bytes: u64,
    sent_at: Time,
    is_repeated: bool,
}

impl Target {
    /// Where the running pass goes on, if there is one and the link has room for another handoff.
    fn next_place(&self) -> Option<Bytes> {
        self.cursor.clone().filter(|_| self.sent.len() < HANDOFFS_MAX && self.sent_bytes < self.flow.window())
    }
}

impl Hints {
    pub(super) fn continue_pass(
        &mut self,
        store: &dyn Store,
        outbox: &mut Outbox,
        (peers, ring, covered): Routes<'_>,
        target: Incarnation,
    ) -> Result<(), StoreError> {
        // Hints may be large, so the number that is read at once grows only while there is room.
        let (end, mut limit) = (end_of(target), self.prefetching.remove(&target).unwrap_or(1));
        if planted(Bug::HintsNeverDrain) || (ring.has_member(target) && !peers.is_reachable(target)) {
            return Ok(());
        }
        while let Some(from) = self.targets.get(&target).and_then(Target::next_place) {
            let from = hint_key(target, &from);
            if !store.prefetch_scan(Space::Hints, &from, end.as_deref(), limit) {
                self.prefetching.insert(target, limit);
                return Ok(());
            }
            let pairs = store.scan(Space::Hints, &from, end.as_deref(), limit)?;
            let is_over = pairs.len() < limit;
            for (place, value) in pairs {
                let (_, storage_key) = parse(&place)?;
                let Some(held) = self.targets.get_mut(&target).filter(|held| held.next_place().is_some()) else {
                    return Ok(());
                };
                held.cursor = Some(after(&storage_key));
                if !held.sent.contains(&storage_key) {
                    self.hand_off(store, outbox, (ring, covered), (target, storage_key), value, None)?;
                }
            }
            if let Some(held) = self.targets.get_mut(&target).filter(|_| is_over) {
                held.cursor = None;
            }
            limit = (limit * 2).min(SCAN_CHUNK);
        }
        Ok(())
    }

    /// Sends again what is late. If a node that is awaited cannot be reached, a later pass does that.
    pub(super) fn repeat_late(
        &mut self,
        store: &dyn Store,
        outbox: &mut Outbox,
        (peers, ring, covered): Routes<'_>,
    ) -> Result<(), StoreError> {
        let is_late = |handoff: &Handoff| {
            let flow = self.targets.get(&handoff.target).map(|held| &held.flow);
            flow.is_none_or(|flow| flow.is_late(handoff.sent_at, outbox.now, self.timeout_ms))
        };
        let late: Vec<u64> = self.in_flight.iter().filter(|(_, handoff)| is_late(handoff)).map(|(op, _)| *op).collect();
        for op in late {
            let Some(handoff) = self.end(op).filter(|_| !planted(Bug::LateHandoffsDropped)) else { continue };
            let Handoff { target, storage_key, hash, sent_at, awaited, .. } = handoff;
            if awaited.iter().all(|node| *node == self.me || peers.is_reachable(*node))
                && let Some(held) = self.targets.get_mut(&target)
                && let Some(value) = store.get(Space::Hints, &hint_key(target, &storage_key))?
            {
                held.flow.on_late(sent_at, outbox.now);
                self.hand_off(store, outbox, (ring, covered), (target, storage_key), value, Some((op, hash)))?;
            }
        }
        Ok(())
    }

    /// `late`: the number and the hash of the handoff that this one repeats.
    fn hand_off(
        &mut self,
        store: &dyn Store,
        outbox: &mut Outbox,
        (ring, covered): (&Ring, &Covered),
        (target, storage_key): (Incarnation, Bytes),
        value: Bytes,
        late: Option<(u64, u64)>,
    ) -> Result<(), StoreError> {
        let Some(key) = Key::from_storage_key(&storage_key) else {
            return Err(StoreError(format!("damaged hint key for {target}")));
        };
        let (bytes, partition) = (value.len() as u64, ring.partition_of(&key));
        let Stored { state, hash, .. } = Stored::read(&hint_key(target, &storage_key), value)?;
        let same = late.filter(|(_, sent)| *sent == hash).map(|(op, _)| op);
        let op = same.unwrap_or_else(|| outbox.new_op(Owner::Handoff).number);
        let mut awaited = ring.heirs(partition, target);
        if planted(Bug::HandoffToOne) {
            awaited.truncate(1);
        }
        // The target may never have seen these puts, and the hint no longer shows them.
        let dedup_records =
            if planted(Bug::HandoffWithoutDedupRecords) { Vec::new() } else { covered.puts_of(store, &key)? };
        let applied = applied::encode(&dedup_records);
        let purpose = Purpose::Handoff;
        let replicate = Replicate { op, key, state, hint_for: None, remaining_ms: 0, purpose, applied };
        for heir in &awaited {
            match *heir == self.me {
                true => self.own.push(replicate.clone()),
                false => outbox.send(Release::AfterSync, *heir, Message::Replicate(replicate.clone())),
            }
        }
        let held = self.targets.entry(target).or_default();
        held.sent.insert(storage_key.clone());
        held.sent_bytes = held.sent_bytes.saturating_add(bytes);
        let (sent_at, is_repeated) = (outbox.now, same.is_some());
        self.in_flight
            .insert(op, Handoff { target, partition, awaited, storage_key, hash, bytes, sent_at, is_repeated });
        Ok(())
    }

    /// Ends a handoff that was answered.
    pub(super) fn complete(&mut self, op: u64, now: Time) -> Option<Handoff> {
        let handoff = self.end(op)?;
        if let Some(held) = self.targets.get_mut(&handoff.target).filter(|_| !handoff.is_repeated) {
            held.flow.on_answer(handoff.sent_at.until(now), handoff.bytes, self.timeout_ms);
        }
        Some(handoff)
    }

    pub(super) fn end_all(&mut self, is_over: impl Fn(&Handoff) -> bool) {
        let over = self.in_flight.iter().filter(|(_, handoff)| is_over(handoff));
        for op in over.map(|(op, _)| *op).collect::<Vec<_>>() {
            self.end(op);
        }
    }

    pub(super) fn end(&mut self, op: u64) -> Option<Handoff> {
        let handoff = self.in_flight.remove(&op)?;
        if let Some(held) = self.targets.get_mut(&handoff.target)
            && held.sent.remove(&handoff.storage_key)
        {
            held.sent_bytes = held.sent_bytes.saturating_sub(handoff.bytes);
        }
        Some(handoff)
    }
}
