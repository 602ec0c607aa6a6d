//! What a node does while partitions move and members come and go. See `docs/design.md`, Moving partitions.
//!
//! - The layout says what moves (`layout/slot`). A node that joins a partition copies it (`moves/copy`) from
//!   its readers (`moves/source`), and one that is no longer named deletes it (`moves/sweep`).
//! - All members report their progress to one of them, who proposes the next steps (`moves/steward`).
//! - Requests go on meanwhile (`moves/requests`).
//! - A member that has left is not heard any more (`moves/former`).
//!
//! Invariant: all that a move needs is in the layout or on the disk of its joiner. So it goes on after any
//! crash.

mod copy;
mod former;
mod requests;
mod source;
mod steward;
mod sweep;

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::base::id::{Incarnation, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Space, Store, StoreError};
use crate::base::time::Time;
use crate::node::Node;
use crate::placement::layout::{Duty, Layout};
use crate::serve::listing;
use crate::shared::effect::MoveStatus;
use crate::shared::message::Move;
use crate::shared::peers::Peers;

/// This node's progress in copying and deleting partitions.
#[derive(Debug, Default)]
pub(crate) struct Moves {
    copies: copy::Copies,
    /// When the next part of a partition may be deleted.
    sweep_at: Time,
    steward: steward::Steward,
    early: requests::Early,
    farewell: former::Farewell,
}

impl Node {
    /// Goes on with what an earlier boot has begun.
    pub(crate) fn load_moves(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        self.load_farewell(store)?;
        self.load_sweeps(store)?;
        self.plan_copies(store)
    }

    /// Does what follows from a new layout, in the batch that adopts it.
    pub(crate) fn follow_layout(&mut self, store: &mut dyn Store, before: Option<&Layout>) -> Result<(), StoreError> {
        self.moves.steward.begin_version();
        let (Some(before), Some(layout)) = (before, &self.shared.layout) else {
            self.plan_trees();
            return self.plan_copies(store);
        };
        if layout.move_rate != before.move_rate {
            self.moves.copies.forget_pace();
        }
        let partitions = (0..layout.partitions).map(PartitionId);
        let changed: BTreeSet<PartitionId> = partitions.filter(|p| layout.since(*p) != before.since(*p)).collect();
        let members = before.members.iter().map(|member| member.incarnation);
        let gone: Vec<Incarnation> = members.filter(|member| layout.member(*member).is_none()).collect();
        if gone.contains(&self.shared.me()) {
            return self.retire(store);
        }
        if !changed.is_empty() {
            self.plan_sweeps(store, before, &changed);
            self.plan_copies(store)?;
            self.restart_requests(store, &changed)?;
        }
        for former in gone {
            Peers::forget(store, former);
            self.on_peer_lost(store, former)?;
        }
        Ok(())
    }

    pub(crate) fn on_move(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        message: Move,
    ) -> Result<(), StoreError> {
        match message {
            Move::CopyAsk { op, partition, cursor, bytes_max } => {
                self.on_copy_ask(store, from, op, partition, cursor, bytes_max)?
            }
            Move::CopyGive { op, states, cursor, .. } if self.listings.has(op) => {
                self.listings.on_old_part(store, &mut self.shared, from, op, states, &cursor)?
            }
            Move::ListAsk(ask) => listing::on_ask(store, &mut self.shared, from, *ask)?,
            Move::ListGive { op, part } => self.listings.on_give(store, &mut self.shared, from, op, part)?,
            Move::CopyGive { op, states, notes, cursor } => {
                self.on_copy_give(store, from, op, states, notes, cursor)?
            }
            // These belong to healing.
            Move::HealAsk { .. } | Move::HealGive { .. } => {}
            Move::Tell { version, progress } => self.on_progress(from, version, progress),
            Move::MemoryAsk => self.fence.give_memories(&mut self.shared, from),
            Move::MemoryGive { seen, is_whole } => {
                self.fence.on_memories(store, &mut self.shared, from, seen, is_whole)
            }
        }
        Ok(())
    }

    pub(crate) fn tick_moves(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        if self.shared.hold.is_some() && !planted(Bug::HoldIgnored) {
            return Ok(());
        }
        if self.may_sweep() {
            self.tick_sweeps(store)?;
        }
        self.ask_for_copies();
        self.tick_steward(store)
    }

    /// When the moves want their next tick, if there are any.
    pub(crate) fn moves_wake(&self) -> Option<Time> {
        let layout =
            self.shared.layout.as_ref().filter(|_| self.shared.not_ready().is_none() && self.shared.hold.is_none())?;
        let steward = (!layout.is_settled()).then_some(self.moves.steward.due);
        let sweep = (!self.shared.leftovers.is_empty() && self.may_sweep()).then_some(self.moves.sweep_at);
        [steward, sweep, self.moves.copies.wake(self.shared.now())].into_iter().flatten().min()
    }

    /// Whether the log has room for the removals of one step.
    fn may_sweep(&self) -> bool {
        self.room.log.takes(self.shared.settings.part_bytes as usize)
    }

    pub(crate) fn move_status(&self) -> MoveStatus {
        let (mut slots_left, mut needed) = (0, BTreeSet::new());
        if let Some(layout) =
            self.shared.layout.as_ref().filter(|layout| !layout.is_settled() && !self.shared.is_former())
        {
            for (partition, row) in layout.rows().filter(|(partition, _)| layout.unsettled_slots(*partition) > 0) {
                slots_left += layout.unsettled_slots(partition) as u32;
                needed
                    .extend(row.iter().flat_map(|slot| slot.nodes()).chain(layout.goal_of(partition).iter().copied()));
            }
            needed.extend(self.shared.other_members().into_iter().filter(|member| layout.duty(*member) == Duty::Leave));
            // A member can neither take a partition nor leave before its hints are delivered.
            needed
                .extend(self.hints.iter().map(|(target, ..)| target).filter(|target| layout.member(*target).is_some()));
        }
        MoveStatus {
            slots_left,
            blocked_by: needed.into_iter().filter(|node| !self.shared.reaches(*node)).collect(),
            copying: self.moves.copies.count_open(),
            sweeping: self.shared.leftovers.len() as u32,
            bytes_copied: self.moves.copies.bytes,
            bytes_stored: 0,
        }
    }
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
