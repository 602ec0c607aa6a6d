//! Finds the keys to reap that the backlog does not know: those from before a start, and those for which it had no
//! space. As a check, it also takes one partition after the other, as often as the trees are verified.
//!
//! Invariants: it reads only the records that the index marks, and few of them in one step.

use std::collections::BTreeSet;

use super::backlog::Backlog;
use super::deferred::Deferred;
use crate::base::id::PartitionId;
use crate::base::settings::Settings;
use crate::base::store::{Found, RecordId, Store, StoreError};
use crate::base::time::Time;
use crate::data::causality::GARBAGE_MARKED;
use crate::data::index::{positions, visit};
use crate::data::tree::partition_range;
use crate::shared::Shared;

/// The time between two steps.
const STEP_MS: u64 = 10;
/// The work of one step. Passing over an entry costs 1.
const STEP_COST: usize = 16 << 10;
const PARTITION_COST: usize = 16;
/// So a step reads at most 64 records, or about 512 KiB.
const READ_COST: usize = 256;
const BYTES_PER_COST: usize = 32;

/// The partitions that are left to look through.
#[derive(Debug)]
pub(super) struct Scan {
    pending: BTreeSet<PartitionId>,
    /// The partition that is under way, and the position at which it goes on.
    cursor: Option<(PartitionId, u64)>,
    /// The records of the running step, while they are fetched.
    unread: Vec<RecordId>,
    step_at: Time,
    check_at: Time,
    checked: PartitionId,
}

impl Scan {
    /// A scan of the whole ring.
    pub(super) fn new(settings: &Settings, now: Time) -> Scan {
        Scan {
            pending: (0..settings.cluster.partitions).map(PartitionId).collect(),
            cursor: None,
            unread: Vec::new(),
            step_at: now,
            check_at: now.plus(settings.verify_interval_ms),
            checked: PartitionId(0),
        }
    }

    /// When the next step is due; `None` if nothing is left, or if this one waits for the disk.
    pub(super) fn wake(&self) -> Option<Time> {
        (self.unread.is_empty() && (self.cursor.is_some() || !self.pending.is_empty())).then_some(self.step_at)
    }

    /// Has these partitions looked through again.
    pub(super) fn add(&mut self, partitions: BTreeSet<PartitionId>) {
        self.pending.extend(partitions);
    }

    /// Takes a step if it is time, and tells the backlog what it finds.
    pub(super) fn tick(
        &mut self,
        store: &dyn Store,
        shared: &Shared,
        backlog: &mut Backlog,
        deferred: &mut Deferred,
    ) -> Result<(), StoreError> {
        if self.unread.is_empty() && shared.now() >= self.step_at {
            self.step_at = shared.now().plus(STEP_MS);
            if self.wake().is_none() {
                let next = backlog.take_missed().or_else(|| self.next_to_check(shared));
                self.pending.extend(next);
            }
            self.unread = self.next_records(store, shared, backlog, deferred);
        }
        if !store.prefetch(&self.unread) {
            return Ok(());
        }
        for id in std::mem::take(&mut self.unread) {
            // A damaged record comes into the backlog when it is healed.
            if let Found::Whole((place, record)) = store.read(id)? {
                backlog.find(&place, &record);
            }
        }
        Ok(())
    }

    fn next_to_check(&mut self, shared: &Shared) -> Option<PartitionId> {
        if shared.now() < self.check_at {
            return None;
        }
        self.check_at = shared.now().plus(shared.settings.verify_interval_ms);
        let q = shared.settings.cluster.partitions;
        let mut following = (1..=q).map(|step| PartitionId((self.checked.0 + step) % q));
        self.checked = following.find(|partition| shared.stores(*partition))?;
        Some(self.checked)
    }

    /// Moves the cursor by one step, and returns the records that are worth a read.
    fn next_records(
        &mut self,
        store: &dyn Store,
        shared: &Shared,
        backlog: &Backlog,
        deferred: &mut Deferred,
    ) -> Vec<RecordId> {
        // The marks of the index say nothing about so few dead writers.
        let reads_all = shared.settings.dead_writers_max < GARBAGE_MARKED;
        let (mut ids, mut cost) = (Vec::new(), 0);
        while cost < STEP_COST
            && let Some((partition, from)) = self.cursor.take().or_else(|| Some((self.pending.pop_first()?, 0)))
        {
            cost += PARTITION_COST;
            if !shared.stores(partition) {
                continue;
            }
            let (first, last) = positions(partition_range(partition, shared.settings.cluster.partitions)).into_inner();
            let next = visit(store, from.max(first)..=last, |entry| {
                let is_marked = entry.description.may_need_reaping || reads_all;
                if is_marked
                    && !entry.is_damaged
                    && !backlog.has(entry.id.position)
                    && !deferred.defer_unread(shared, entry.id)
                {
                    ids.push(entry.id);
                    cost += READ_COST.max(entry.bytes as usize / BYTES_PER_COST);
                }
                cost += 1;
                cost < STEP_COST
            });
            self.cursor = next.map(|next| (partition, next));
        }
        ids
    }
}
