//! Deletes the partitions that the layout no longer gives to this node, in small steps.
//!
//! Invariants: the note that a partition must go is in the commit of the layout that says so. A node that
//! joins a partition again takes nothing of it until the old records are gone, because they have missed
//! whatever happened in between.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::{facts, place};
use crate::base::id::PartitionId;
use crate::base::planted::{Bug, planted};
use crate::base::store::{Space, Store, StoreError};
use crate::data::index::{position_of, positions, visit};
use crate::data::part::{RECORD_COST, start_of};
use crate::data::tree::partition_range;
use crate::node::Node;
use crate::placement::layout::{Layout, Slot};
use crate::serve::replica::replica;

const SWEEP: &[u8] = b"sweep/";
/// The time between two steps.
const STEP_MS: u64 = 10;

impl Node {
    pub(super) fn load_sweeps(&mut self, store: &dyn Store) -> Result<(), StoreError> {
        self.shared.leftovers =
            facts(store, SWEEP)?.into_iter().map(|(partition, _)| (partition, Bytes::new())).collect();
        self.plan_trees();
        Ok(())
    }

    pub(super) fn plan_sweeps(&mut self, store: &mut dyn Store, before: &Layout, changed: &BTreeSet<PartitionId>) {
        let (me, Some(layout)) = (self.shared.me(), &self.shared.layout) else { return };
        for partition in changed.iter().copied() {
            let is_own =
                |slot: &Slot| slot.names(me) || self.shared.settings.restored_from.iter().any(|old| slot.names(*old));
            let own_slot = |layout: &Layout| layout.row(partition).iter().copied().find(is_own);
            let was_dropped = match own_slot(layout) {
                None => true,
                Some(Slot::Leaving(_, leaver)) => leaver == me && planted(Bug::SweepBeforeEnd),
                // This node may have missed the versions that did not name it.
                Some(slot) => {
                    slot.joiner().is_some_and(|joiner| joiner.node == me && joiner.named_since > before.version)
                }
            };
            if was_dropped && own_slot(before).is_some() && !planted(Bug::LeftoversKept) {
                store.put(Space::Meta, place(SWEEP, partition), Bytes::from_static(&[1]));
                self.shared.leftovers.insert(partition, Bytes::new());
                self.healing.forget_superseded();
            }
        }
        self.plan_trees();
    }

    /// Keeps a hash tree for each partition that this node stores. That of a joiner grows with its copy.
    pub(super) fn plan_trees(&mut self) {
        let partitions = (0..self.shared.layout.as_ref().map_or(0, |layout| layout.partitions)).map(PartitionId);
        let stored: Vec<PartitionId> = partitions.filter(|partition| self.shared.stores(*partition)).collect();
        self.antientropy.set_partitions(&stored);
    }

    pub(super) fn tick_sweeps(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        let now = self.shared.now();
        let Some(ring) = self.shared.ring.as_ref().filter(|_| now >= self.moves.sweep_at) else { return Ok(()) };
        let Some((partition, cursor)) = self.shared.leftovers.pop_first() else { return Ok(()) };
        self.moves.sweep_at = now.plus(STEP_MS);
        let all = positions(partition_range(partition, ring.partitions()));
        let (mut ids, mut bytes) = (Vec::new(), 0);
        let next = visit(store, position_of(&cursor).max(*all.start())..=*all.end(), |entry| {
            ids.push(entry.id);
            bytes += entry.bytes as usize + RECORD_COST;
            bytes < self.shared.settings.part_bytes as usize
        });
        for id in ids {
            replica!(self, store).discard(id);
        }
        match next {
            Some(next) => drop(self.shared.leftovers.insert(partition, start_of(next))),
            None => store.delete(Space::Meta, place(SWEEP, partition)),
        }
        if self.shared.stores(partition) {
            self.plan_trees();
        }
        Ok(())
    }
}
