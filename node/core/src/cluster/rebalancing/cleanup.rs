//! Deletes the partitions that the layout no longer gives to this node, in small steps.
//!
//! Invariants: the marker that a partition must go is in the commit of the layout that says so. A node that
//! joins a partition again takes nothing of it until the old records are gone, because they have missed
//! whatever happened in between.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::{Rebalancing, facts, may_clean_up, place};
use crate::base::id::PartitionId;
use crate::base::planted::{Bug, planted};
use crate::base::store::{Space, Store, StoreError};
use crate::data::index::{position_of, positions, visit};
use crate::data::part::{RECORD_COST, start_of};
use crate::data::tree::partition_range;
use crate::placement::layout::{Layout, Slot};
use crate::serve::replica::Replica;
use crate::shared::Shared;

const CLEANUP: &[u8] = b"sweep/";
/// The time between two steps.
const STEP_MS: u64 = 10;

impl Rebalancing {
    /// Takes one step if it is due. Returns whether a partition that this node has joined again is now empty.
    pub(crate) fn tick_cleanups(&mut self, replica: &mut Replica) -> bool {
        let now = replica.shared.now();
        let is_due = now >= self.cleanup_at && may_clean_up(replica.shared, replica.admission);
        let Some(ring) = replica.shared.ring.as_ref().filter(|_| is_due) else { return false };
        let Some((partition, cursor)) = replica.shared.leftovers.pop_first() else { return false };
        self.cleanup_at = now.plus(STEP_MS);
        let all = positions(partition_range(partition, ring.partitions()));
        let (mut ids, mut bytes) = (Vec::new(), 0);
        let next = visit(replica.store, position_of(&cursor).max(*all.start())..=*all.end(), |entry| {
            ids.push(entry.id);
            bytes += entry.bytes as usize + RECORD_COST;
            bytes < replica.shared.settings.part_bytes as usize
        });
        for id in ids {
            replica.discard(id);
        }
        match next {
            Some(next) => drop(replica.shared.leftovers.insert(partition, start_of(next))),
            None => replica.store.delete(Space::Meta, place(CLEANUP, partition)),
        }
        replica.shared.stores(partition)
    }
}

pub(super) fn load_cleanups(store: &dyn Store, shared: &mut Shared) -> Result<(), StoreError> {
    shared.leftovers = facts(store, CLEANUP)?.into_iter().map(|(partition, _)| (partition, Bytes::new())).collect();
    Ok(())
}

/// Notes which of the `changed` partitions must be deleted. Returns whether there are any.
pub(crate) fn plan_cleanups(
    store: &mut dyn Store,
    shared: &mut Shared,
    before: &Layout,
    changed: &BTreeSet<PartitionId>,
) -> bool {
    let (me, Some(layout)) = (shared.me(), &shared.layout) else { return false };
    let mut has_dropped = false;
    for partition in changed.iter().copied() {
        let is_own = |slot: &Slot| slot.names(me) || shared.settings.restored_from.iter().any(|old| slot.names(*old));
        let own_slot = |layout: &Layout| layout.row(partition).iter().copied().find(is_own);
        let was_dropped = match own_slot(layout) {
            None => true,
            Some(Slot::Leaving(_, leaver)) => leaver == me && planted(Bug::CleanupBeforeEnd),
            // This node may have missed the versions that did not name it.
            Some(slot) => slot.joiner().is_some_and(|joiner| joiner.node == me && joiner.named_since > before.version),
        };
        if was_dropped && own_slot(before).is_some() && !planted(Bug::LeftoversKept) {
            store.put(Space::Meta, place(CLEANUP, partition), Bytes::from_static(&[1]));
            shared.leftovers.insert(partition, Bytes::new());
            has_dropped = true;
        }
    }
    has_dropped
}
