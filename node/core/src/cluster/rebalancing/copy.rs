//! A joiner copies its partitions part by part. It asks for each part, so it alone sets the pace.
//!
//! The source is the reader of its slot, which may be the only one to have a write. If that one was lost, the
//! sources are all other readers, one after the other. Newer writes reach the joiner as they reach every node
//! of the row.
//!
//! A question that is late is repeated under its number, so the first answer counts whenever it comes. On a slow
//! link the joiner asks for fewer and smaller parts, and waits longer (`flow`).
//!
//! Invariants: the cursor is committed with the records that it stands for. It counts only under the row in
//! which it was made. A joiner may have missed that its move was given up and begun again, and with it the
//! writes in between.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{BufMut, Bytes, BytesMut};

use super::{Holdings, Rebalancing, facts, place};
use crate::base::codec::{Malformed, Reader};
use crate::base::flow::Flow;
use crate::base::id::{Incarnation, Key, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Pair, Space, Store, StoreError};
use crate::base::time::Time;
use crate::data::causality::State;
use crate::placement::layout::Slot;
use crate::serve::admission::DiskAdmission;
use crate::serve::replica::{Cause, Replica};
use crate::shared::Shared;
use crate::shared::effect::Event;
use crate::shared::message::{Message, Move};
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;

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
    /// The questions without an answer.
    asked: BTreeMap<PartitionId, Question>,
    /// The partitions whose next part has a damaged record, and until when they leave their turn to others.
    postponed: BTreeMap<PartitionId, Time>,
    flow: Flow,
    /// The size of the last part with records. One record may be larger than what was asked for.
    part_bytes: u64,
    /// When the limit has made room for what has arrived, in microseconds.
    paid_at_us: u64,
    pub(super) bytes: u64,
}

#[derive(Debug)]
struct Question {
    op: u64,
    /// When it was last sent; `None` if its source has been away since.
    sent_at: Option<Time>,
    is_repeated: bool,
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

    /// How many questions may be open.
    fn asked_max(&self) -> usize {
        ((self.flow.window() / self.part_bytes.max(1)) as usize).clamp(1, ASKED_MAX)
    }

    /// When the limit allows the next question, if it does not now.
    pub(super) fn wake(&self, now: Time) -> Option<Time> {
        Some(Time(self.paid_at_us / 1_000)).filter(|at| *at > now)
    }
}

impl Rebalancing {
    /// Finds out what the layout has this node copy, and how far it has come.
    pub(crate) fn plan_copies(&mut self, store: &mut dyn Store, shared: &Shared) -> Result<(), StoreError> {
        let (me, Some(layout)) = (shared.me(), &shared.layout) else { return Ok(()) };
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
        let Copies { of, asked, .. } = &mut self.copies;
        asked.retain(|partition, _| of.get(partition).is_some_and(|copy| copy.row == layout.since(*partition)));
        *of = copies;
        Ok(())
    }

    /// Asks for the next parts, as far as the limit, the link and the disk allow. Repeats late questions.
    pub(crate) fn ask_for_copies(&mut self, shared: &mut Shared, admission: &DiskAdmission) {
        let (now, least_ms, rate) = (shared.now(), timeout_ms(shared), move_rate(shared));
        let Copies { of, asked, postponed, flow, .. } = &mut self.copies;
        postponed.retain(|_, until| *until > now);
        let source_of = |partition: PartitionId| {
            let source = of.get(&partition)?.sources.last().copied();
            // Questions to a stalled source would take the turns of all others.
            let answers =
                |source| shared.reaches_disk(source) || (shared.reaches(source) && planted(Bug::StalledSourceAsked));
            source.filter(|source| shared.stores(partition) && answers(*source))
        };
        let mut late = Vec::new();
        for (partition, question) in asked.iter_mut() {
            let is_late = |at: &mut Time| flow.is_late(*at, now, least_ms);
            if let Some(sent_at) = question.sent_at.take_if(is_late).filter(|_| source_of(*partition).is_some()) {
                late.push(sent_at);
            }
        }
        late.into_iter().filter(|_| !planted(Bug::LatePartsDropped)).for_each(|sent_at| flow.on_late(sent_at, now));
        let is_open = |partition: &PartitionId| asked.get(partition).is_some_and(|question| question.sent_at.is_some());
        let open = asked.keys().filter(|partition| is_open(partition)).count();
        // A copy that was lost is made again even beyond the limit of the index. Other moves can wait.
        let refills = |slot: &Slot| matches!(slot, Slot::Filling(joiner) if joiner.node == shared.me());
        let fits = |partition| admission.index.takes_keys() || shared.moving(partition).iter().any(refills);
        let waiting = of.keys().filter(|p| !is_open(p) && !postponed.contains_key(p) && fits(**p));
        let due: Vec<_> = waiting.filter_map(|p| Some((*p, source_of(*p)?))).take(ASKED_MAX).collect();
        let copies = &mut self.copies;
        if copies.wake(now).is_some() || admission.is_full() || shared.is_stopping {
            return;
        }
        let bytes_max = (rate / PARTS_A_SECOND).min(copies.flow.window() / ASKED_MAX as u64);
        let bytes_max = bytes_max.min(shared.settings.part_bytes.into()) as u32;
        for (partition, source) in due.into_iter().take(copies.asked_max().saturating_sub(open)) {
            let before = copies.asked.get(&partition).map(|question| question.op);
            let before = before.filter(|_| !planted(Bug::LatePartsDropped));
            let op = before.unwrap_or_else(|| shared.outbox.new_op(Owner::Copy).number);
            copies.asked.insert(partition, Question { op, sent_at: Some(now), is_repeated: before.is_some() });
            let cursor = copies.of.get(&partition).map(|copy| copy.cursor.clone()).unwrap_or_default();
            let ask = Move::CopyAsk { op, partition, cursor, bytes_max };
            shared.outbox.send(Release::Now, source, Message::Move(ask));
        }
    }

    /// The part of the question `op` must wait until a record has healed, here or at its source.
    pub(crate) fn postpone_copy(&mut self, shared: &mut Shared, admission: &DiskAdmission, op: u64) {
        let until = shared.now().plus(timeout_ms(shared));
        let Copies { asked, postponed, .. } = &mut self.copies;
        postponed
            .extend(asked.extract_if(.., |_, question| question.op == op).map(|(partition, _)| (partition, until)));
        self.ask_for_copies(shared, admission);
    }

    /// The link to `peer` is gone. What it was asked is repeated as soon as it is back.
    pub(crate) fn lose_source(&mut self, peer: Incarnation) {
        let Copies { of, asked, .. } = &mut self.copies;
        for (partition, question) in asked {
            question.sent_at.take_if(|_| of.get(partition).is_some_and(|copy| copy.sources.last() == Some(&peer)));
        }
    }

    /// Whether `op` is a question for a part that has no answer yet.
    pub(crate) fn awaits_part(&self, op: u64) -> bool {
        self.copies.asked.values().any(|question| question.op == op)
    }

    pub(crate) fn on_copy_give(
        &mut self,
        replica: &mut Replica,
        from: Incarnation,
        op: u64,
        states: Vec<Pair>,
        dedup_records: Vec<Pair>,
        cursor: Bytes,
    ) -> Result<(), StoreError> {
        let Some((&partition, _)) = self.copies.asked.iter().find(|(_, question)| question.op == op) else {
            return Ok(());
        };
        let bytes: u64 = states.iter().chain(&dedup_records).map(|(key, value)| (key.len() + value.len()) as u64).sum();
        let has_records = !states.is_empty();
        let read = |(key, state): Pair| {
            let key = Key::from_storage_key(&key).filter(|key| replica.shared.partition_of(key) == partition)?;
            Some((key, State::decode(state).ok()?))
        };
        let states: Option<Vec<(Key, State)>> = states.into_iter().map(read).collect();
        let Some(states) = states.filter(|_| dedup_records.iter().all(crate::data::applied::is_dedup_record)) else {
            replica.shared.outbox.observe(Event::MalformedMessage(from));
            return Ok(());
        };
        for (key, state) in states.into_iter().filter(|_| !planted(Bug::CursorWithoutRecords)) {
            // The part is asked for again. A copy that heals the record need not have what the part brings.
            let Ok(local) = replica.load_for(&key, &state)? else {
                self.postpone_copy(replica.shared, replica.admission, op);
                return Ok(());
            };
            replica.because(Cause::Local).merge_data(&key, local, &state)?;
        }
        replica.covered.import(replica.store, dedup_records)?;
        let (earliest_us, cost_us) =
            ((replica.shared.now().0 * 1_000).saturating_sub(CREDIT_US), bytes * 1_000_000 / move_rate(replica.shared));
        let (now, least_ms) = (replica.shared.now(), timeout_ms(replica.shared));
        let copies = &mut self.copies;
        if let Some(Question { sent_at: Some(sent_at), is_repeated: false, .. }) = copies.asked.remove(&partition) {
            copies.flow.on_answer(sent_at.until(now), bytes, least_ms);
        }
        if has_records {
            copies.part_bytes = bytes;
        }
        copies.bytes += bytes;
        copies.paid_at_us = copies.paid_at_us.max(earliest_us) + cost_us;
        if let Some(copy) = copies.of.get_mut(&partition) {
            copy.sources.pop_if(|_| cursor.is_empty());
            // The cursor must not keep the buffer of the whole part alive.
            copy.cursor = Bytes::copy_from_slice(&cursor);
            replica.store.put(Space::Meta, place(COPY, partition), copy.encode());
        }
        self.ask_for_copies(replica.shared, replica.admission);
        Ok(())
    }

    /// The partitions that this node could read from now on. It must have no hint of them, or its one disk
    /// would hold two of the copies that a write has counted.
    pub(super) fn copied(
        &self,
        store: &dyn Store,
        shared: &Shared,
        holdings: &Holdings,
    ) -> Result<BTreeSet<PartitionId>, StoreError> {
        let (mut copied, q) = (BTreeSet::new(), shared.ring.as_ref().map_or(1, |ring| ring.partitions()));
        for (partition, copy) in &self.copies.of {
            let is_whole = copy.sources.is_empty() && holdings.trees.ready(*partition).is_some();
            if is_whole && (!holdings.hints.has_any_of(store, *partition, q)? || planted(Bug::CopiedWithHints)) {
                copied.insert(*partition);
            }
        }
        Ok(copied)
    }
}

/// How long a part may take on a fast link.
fn timeout_ms(shared: &Shared) -> u64 {
    shared.settings.replica_timeout_ms.saturating_mul(4)
}

fn move_rate(shared: &Shared) -> u64 {
    shared.layout.as_ref().map_or(u64::MAX, |layout| layout.move_rate)
}
