//! Rebalancing: what a node does while partitions move and members come and go. See `docs/design.md`,
//! Moving partitions.
//!
//! 1. A change of the members sets a goal (`layout/edit`). The slots that differ from it must move (`layout/slot`).
//! 2. All members report their progress to one of them (`rebalancing/coordinator`), who proposes the next
//!    steps (`layout/step`).
//! 3. A node that joins a partition copies it (`rebalancing/copy`) from its readers
//!    (`rebalancing/source`). Meanwhile a write counts for the slot only if both have it (`quorum`),
//!    and requests begin again at each step (`rebalancing/requests`).
//! 4. The node that is no longer named deletes the partition (`rebalancing/cleanup`).
//! 5. A member that leaves retires when it holds nothing, and is not heard any more
//!    (`rebalancing/retirement`). It can return with an empty directory.
//!
//! A backup pauses all moves (`backup`), and a restore renames the nodes in the slots (`layout/restore`).
//!
//! Invariant: all that a move needs is in the layout or on the disk of its joiner. So it goes on after any
//! crash.

mod cleanup;
mod coordinator;
mod copy;
mod requests;
mod retirement;
mod source;

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::base::id::PartitionId;
use crate::base::store::{Space, Store, StoreError};
use crate::base::time::Time;
use crate::placement::layout::{Duty, Layout};
use crate::repair::antientropy::Trees;
use crate::repair::hints::Hints;
use crate::serve::admission::DiskAdmission;
use crate::shared::Shared;
use crate::shared::effect::MoveStatus;
use cleanup::load_cleanups;
pub(crate) use cleanup::plan_cleanups;
pub(crate) use retirement::ask_non_member;
pub(crate) use source::on_copy_ask;

/// This node's progress in copying and deleting partitions.
#[derive(Debug, Default)]
pub(crate) struct Rebalancing {
    copies: copy::Copies,
    /// When the next part of a partition may be deleted.
    cleanup_at: Time,
    coordinator: coordinator::Coordinator,
    early: requests::Early,
    retirement: retirement::Retirement,
}

/// What a node has besides its copies. Its progress depends on that too.
pub(crate) struct Holdings<'a> {
    pub(crate) hints: &'a Hints,
    pub(crate) trees: &'a Trees,
    /// Whether it has yet to learn what the others remember for the rollback fence.
    pub(crate) awaits_memories: bool,
}

impl Rebalancing {
    /// Goes on with what an earlier boot has begun.
    pub(crate) fn load(&mut self, store: &mut dyn Store, shared: &mut Shared) -> Result<(), StoreError> {
        self.load_retirement(store)?;
        load_cleanups(store, shared)?;
        self.plan_copies(store, shared)
    }

    /// Forgets what held only under the layout `before`.
    pub(crate) fn begin_version(&mut self, shared: &Shared, before: Option<&Layout>) {
        self.coordinator.begin_version();
        if before.zip(shared.layout.as_ref()).is_some_and(|(before, layout)| layout.move_rate != before.move_rate) {
            self.copies.forget_pace();
        }
    }

    /// When rebalancing wants its next tick, if it has work.
    pub(crate) fn wake(&self, shared: &Shared, admission: &DiskAdmission) -> Option<Time> {
        let layout = shared.layout.as_ref().filter(|_| shared.not_ready().is_none() && shared.hold.is_none())?;
        let coordinator = (!layout.is_settled()).then_some(self.coordinator.due);
        let cleanup = (!shared.leftovers.is_empty() && may_clean_up(shared, admission)).then_some(self.cleanup_at);
        [coordinator, cleanup, self.copies.wake(shared.now())].into_iter().flatten().min()
    }

    pub(crate) fn status(&self, shared: &Shared, hints: &Hints) -> MoveStatus {
        let (mut slots_left, mut needed) = (0, BTreeSet::new());
        if let Some(layout) = shared.layout.as_ref().filter(|layout| !layout.is_settled() && !shared.is_former()) {
            for (partition, row) in layout.rows().filter(|(partition, _)| layout.unsettled_slots(*partition) > 0) {
                slots_left += layout.unsettled_slots(partition) as u32;
                needed
                    .extend(row.iter().flat_map(|slot| slot.nodes()).chain(layout.goal_of(partition).iter().copied()));
            }
            needed.extend(shared.other_members().into_iter().filter(|member| layout.duty(*member) == Duty::Leave));
            // A member can neither take a partition nor leave before its hints are delivered.
            needed.extend(hints.iter().map(|(target, ..)| target).filter(|target| layout.member(*target).is_some()));
        }
        MoveStatus {
            slots_left,
            blocked_by: needed.into_iter().filter(|node| !shared.reaches_disk(*node)).collect(),
            copying: self.copies.count_open(),
            sweeping: shared.leftovers.len() as u32,
            bytes_copied: self.copies.bytes,
            bytes_stored: 0,
        }
    }
}

/// Whether the log has space for the removals of one step.
fn may_clean_up(shared: &Shared, admission: &DiskAdmission) -> bool {
    admission.log.takes(shared.settings.part_bytes as usize)
}

/// Where a fact about a partition lies among the node's own facts.
fn place(prefix: &[u8], partition: PartitionId) -> Bytes {
    [prefix, &partition.0.to_be_bytes()].concat().into()
}

/// All facts with this prefix.
fn facts(store: &dyn Store, prefix: &[u8]) -> Result<Vec<(PartitionId, Bytes)>, StoreError> {
    let end = place(prefix, PartitionId(u32::MAX));
    let pairs = store.scan(Space::Meta, prefix, Some(&end), crate::base::config::PARTITIONS_MAX as usize)?;
    let read = |(key, value): (Bytes, Bytes)| Some((PartitionId(u32::from_be_bytes(*key.last_chunk()?)), value));
    Ok(pairs.into_iter().filter_map(read).collect())
}
