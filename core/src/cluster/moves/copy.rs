//! A joiner copies its partitions part by part. It asks for each part, so it alone sets the pace.
//!
//! The source is the reader of its slot, which may be the only one to have a write. If that one was lost, the
//! sources are all other readers, one after the other. Newer writes reach the joiner as they reach every node
//! of the row.
//!
//! Invariants: the cursor is committed with the records that it stands for. It counts only under the row in
//! which it was made. A joiner may have missed that its move was given up and begun again, and with it the
//! writes in between.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{BufMut, Bytes, BytesMut};

use super::{facts, place};
use crate::base::codec::{Malformed, Reader};
use crate::base::id::{Incarnation, Key, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Pair, Space, Store, StoreError};
use crate::base::time::Time;
use crate::data::causality::State;
use crate::node::Node;
use crate::placement::layout::Slot;
use crate::shared::effect::Event;
use crate::shared::message::{Message, Move};
use crate::shared::operation::Owner;
use crate::shared::outbox::Hold;

const COPY: &[u8] = b"copy/";
/// How many partitions are copied at a time.
const ASKED_MAX: usize = 4;
/// A part has at most what the limit allows in one such fraction of a second, so that a low limit is smooth.
const PARTS_A_SECOND: u64 = 16;
/// How much unused time may be made up for, in microseconds.
const CREDIT_US: u64 = 50_000;

/// The copies of one joiner.
#[derive(Debug, Default)]
pub(super) struct Copies {
    of: BTreeMap<PartitionId, Copy>,
    /// The open questions, each with its operation and its time.
    asked: BTreeMap<PartitionId, (u64, Time)>,
    /// When the limit has made room for what has arrived, in microseconds.
    paid_at_us: u64,
    pub(super) bytes: u64,
}

#[derive(Debug)]
struct Copy {
    /// The version of the row.
    row: u64,
    /// The sources that are left, the present one last.
    sources: Vec<Incarnation>,
    cursor: Bytes,
}

impl Copy {
    fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u64(self.row);
        out.put_u8(self.sources.len() as u8);
        out.put_slice(&self.cursor);
        out.freeze()
    }

    /// Goes on where `saved` says, if that is of the same row.
    fn resume(&mut self, saved: Bytes) -> Result<(), Malformed> {
        let mut r = Reader::new(saved);
        if r.u64()? == self.row || planted(Bug::CursorOutlivesItsRow) {
            self.sources.truncate(r.u8()?.into());
            self.cursor = r.rest();
        }
        Ok(())
    }
}

impl Copies {
    pub(super) fn count_open(&self) -> u32 {
        self.of.values().filter(|copy| !copy.sources.is_empty()).count() as u32
    }

    /// The limit has changed. A large record must not hold up the next ones for as long as the old limit said.
    pub(super) fn forget_pace(&mut self) {
        self.paid_at_us = 0;
    }

    /// When the limit allows the next question, if it does not now.
    pub(super) fn wake(&self, now: Time) -> Option<Time> {
        Some(Time(self.paid_at_us / 1_000)).filter(|at| *at > now)
    }
}

impl Node {
    /// Finds out what the layout has this node copy, and how far it has come.
    pub(super) fn plan_copies(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        let (me, Some(layout)) = (self.shared.me(), &self.shared.layout) else { return Ok(()) };
        let mut copies = BTreeMap::new();
        for (partition, row) in layout.rows() {
            let readers = row.iter().filter_map(|slot| slot.reader());
            let sources = match row.iter().find(|slot| slot.joiner().is_some_and(|joiner| joiner.node == me)) {
                None => continue,
                Some(Slot::Joining(reader, _)) => vec![*reader],
                Some(_) => readers.take(if planted(Bug::FilledFromOneReader) { 1 } else { usize::MAX }).collect(),
            };
            copies.insert(partition, Copy { row: layout.since(partition), sources, cursor: Bytes::new() });
        }
        for (partition, saved) in facts(store, COPY)? {
            match copies.get_mut(&partition) {
                Some(copy) => {
                    copy.resume(saved).map_err(|e| StoreError(format!("damaged cursor of a copy: {}", e.0)))?
                }
                None => store.delete(Space::Meta, place(COPY, partition)),
            }
        }
        let Copies { of, asked, .. } = &mut self.moves.copies;
        asked.retain(|partition, _| of.get(partition).is_some_and(|copy| copy.row == layout.since(*partition)));
        *of = copies;
        Ok(())
    }

    /// Asks for the next parts, as far as the limit and the disk allow. Repeats questions without an answer.
    pub(super) fn ask_for_copies(&mut self) {
        let (now, patience_ms) = (self.shared.now(), self.shared.settings.replica_timeout_ms.saturating_mul(4));
        self.moves.copies.asked.retain(|_, (_, at)| at.plus(patience_ms) > now);
        let copies = &self.moves.copies;
        if copies.wake(now).is_some() || self.room.is_full() || self.is_stopping {
            return;
        }
        let bytes_max = (self.move_rate() / PARTS_A_SECOND).min(self.shared.settings.part_bytes.into()) as u32;
        let question = |(partition, copy): (&PartitionId, &Copy)| {
            let source = *copy.sources.last()?;
            let is_due =
                !copies.asked.contains_key(partition) && self.shared.stores(*partition) && self.shared.reaches(source);
            is_due.then(|| (*partition, source, copy.cursor.clone()))
        };
        let due: Vec<_> = copies.of.iter().filter_map(question).take(ASKED_MAX - copies.asked.len()).collect();
        for (partition, source, cursor) in due {
            let op = self.shared.outbox.new_op(Owner::Copy).number;
            self.moves.copies.asked.insert(partition, (op, now));
            self.shared.outbox.send(
                Hold::Now,
                source,
                Message::Move(Move::CopyAsk { op, partition, cursor, bytes_max }),
            );
        }
    }

    /// Gives up the question `op`, so that the next tick repeats it.
    pub(crate) fn give_up_part(&mut self, op: u64) {
        self.moves.copies.asked.retain(|_, (asked, _)| *asked != op);
    }

    /// Whether `op` is a question for a part that has no answer yet.
    pub(crate) fn awaits_part(&self, op: u64) -> bool {
        self.moves.copies.asked.values().any(|(asked, _)| *asked == op)
    }

    fn move_rate(&self) -> u64 {
        self.shared.layout.as_ref().map_or(u64::MAX, |layout| layout.move_rate)
    }

    pub(super) fn on_copy_give(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        op: u64,
        states: Vec<Pair>,
        notes: Vec<Pair>,
        cursor: Bytes,
    ) -> Result<(), StoreError> {
        let Some((&partition, _)) = self.moves.copies.asked.iter().find(|(_, (asked, _))| *asked == op) else {
            return Ok(());
        };
        let bytes: u64 = states.iter().chain(&notes).map(|(key, value)| (key.len() + value.len()) as u64).sum();
        let read = |(key, state): Pair| {
            let key = Key::from_storage_key(&key).filter(|key| self.shared.partition_of(key) == partition)?;
            Some((key, State::decode(state).ok()?))
        };
        let states: Option<Vec<(Key, State)>> = states.into_iter().map(read).collect();
        let Some(states) = states.filter(|_| notes.iter().all(crate::data::applied::is_note)) else {
            self.shared.outbox.observe(Event::MalformedMessage(from));
            return Ok(());
        };
        for (key, state) in states.into_iter().filter(|_| !planted(Bug::CursorWithoutRecords)) {
            let local = self.load(store, &key)?;
            self.merge_data(store, &key, local, &state)?;
        }
        self.covered.import(store, notes)?;
        let (earliest_us, cost_us) =
            ((self.shared.now().0 * 1_000).saturating_sub(CREDIT_US), bytes * 1_000_000 / self.move_rate());
        let copies = &mut self.moves.copies;
        copies.asked.remove(&partition);
        copies.bytes += bytes;
        copies.paid_at_us = copies.paid_at_us.max(earliest_us) + cost_us;
        if let Some(copy) = copies.of.get_mut(&partition) {
            copy.sources.pop_if(|_| cursor.is_empty());
            // The cursor must not keep the buffer of the whole part alive.
            copy.cursor = Bytes::copy_from_slice(&cursor);
            store.put(Space::Meta, place(COPY, partition), copy.encode());
        }
        self.ask_for_copies();
        Ok(())
    }

    /// The partitions that this node could read from now on. It must have no hint of them, or its one disk
    /// would hold two of the copies that a write has counted.
    pub(super) fn copied(&self, store: &dyn Store) -> Result<BTreeSet<PartitionId>, StoreError> {
        let (mut copied, q) = (BTreeSet::new(), self.shared.ring.as_ref().map_or(1, |ring| ring.partitions()));
        for (partition, copy) in &self.moves.copies.of {
            let is_whole = copy.sources.is_empty() && self.antientropy.trees.ready(*partition).is_some();
            if is_whole && (!self.hints.has_any_of(store, *partition, q)? || planted(Bug::CopiedWithHints)) {
                copied.insert(*partition);
            }
        }
        Ok(copied)
    }
}
