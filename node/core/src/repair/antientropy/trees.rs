//! The hash trees of the partitions that this node owns, and how they are built and verified.
//! Follows Dynamo (SOSP 2007) 4.7.
//!
//! A tree is built in the background, behind a cursor that moves over the store's index. Once it is
//! built, every write updates it. From time to time a *shadow*, a second tree, is built from the
//! index. It replaces the first tree and so verifies it.
//!
//! Invariant: a built tree covers exactly the stored records, damaged ones as they were written. A tree that is being
//! built covers exactly the positions before its cursor. No record is read here.
//! Not here: the tree itself (`tree`), the rounds in which trees are compared (`antientropy`).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use crate::base::id::PartitionId;
use crate::base::store::Store;
use crate::base::time::Time;
use crate::data::index::{position_of, positions, visit};
use crate::data::tree::{Tree, item_hash, partition_range};
use crate::shared::effect::{AdminReply, PartitionDigest};

/// How many entries go into trees in one interval.
pub(super) const BUILD_ENTRIES: usize = 64 << 10;
/// A partition counts as at least so many entries.
const PARTITION_ENTRIES: usize = 128;

/// The trees of the owned partitions.
#[derive(Debug, Default)]
pub(crate) struct Trees {
    slots: BTreeMap<PartitionId, Slot>,
    /// The partitions whose tree is to be built, or rebuilt as a shadow.
    pending: BTreeSet<PartitionId>,
    next_verify: Option<Time>,
    last_verified: Option<PartitionId>,
}

#[derive(Debug, Default)]
struct Slot {
    ready: Option<Tree>,
    build: Option<Build>,
}

#[derive(Debug)]
struct Build {
    tree: Tree,
    cursor: u64,
}

impl Trees {
    /// Keeps trees for these partitions only. The next ticks build the trees that are new.
    pub(super) fn set_partitions(&mut self, owned: &[PartitionId]) {
        let owned: BTreeSet<PartitionId> = owned.iter().copied().collect();
        self.slots.retain(|partition, _| owned.contains(partition));
        for partition in owned {
            self.slots.entry(partition).or_default();
        }
        self.pending.retain(|partition| self.slots.contains_key(partition));
        self.pending.extend(self.slots.iter().filter(|(_, slot)| slot.ready.is_none()).map(|(p, _)| *p));
    }

    /// Notes that the state hash of a stored key changes from `old` to `new`; 0 stands for absent.
    pub(crate) fn on_write(&mut self, partition: PartitionId, storage_key: &[u8], old: u64, new: u64) {
        self.on_change(partition, position_of(storage_key), item_hash(storage_key, old), item_hash(storage_key, new));
    }

    /// The same for the item hashes of a record at `position`, whose key need not be known.
    pub(crate) fn on_change(&mut self, partition: PartitionId, position: u64, old_item: u64, new_item: u64) {
        let Some(slot) = self.slots.get_mut(&partition) else { return };
        let building = slot.build.as_mut().filter(|build| position < build.cursor).map(|build| &mut build.tree);
        slot.ready.iter_mut().chain(building).for_each(|tree| tree.replace_item(position, old_item, new_item));
    }

    /// The number of partitions whose tree is built.
    #[cfg(test)]
    pub(crate) fn built(&self) -> u32 {
        self.slots.values().filter(|slot| slot.ready.is_some()).count() as u32
    }

    /// The digest that an operator compares between owners. Refused if this node does not own the
    /// partition.
    pub(crate) fn digest(&self, partition: PartitionId) -> AdminReply {
        let Some(slot) = self.slots.get(&partition) else {
            return AdminReply::Refused(format!("this node does not own partition {}", partition.0));
        };
        let (root, keys) = slot.ready.as_ref().map_or((0, 0), |tree| (tree.root(), tree.keys()));
        AdminReply::Digest { root, keys, is_built: slot.ready.is_some() }
    }

    /// The digest of each owned partition.
    pub(crate) fn digests(&self) -> impl Iterator<Item = PartitionDigest> {
        self.slots.iter().map(|(partition, slot)| {
            let (root, keys) = slot.ready.as_ref().map_or((0, 0), |tree| (tree.root(), tree.keys()));
            PartitionDigest { partition: *partition, root, keys, is_built: slot.ready.is_some() }
        })
    }

    /// The number of keys in the built trees.
    pub(crate) fn keys(&self) -> u64 {
        self.slots.values().filter_map(|slot| slot.ready.as_ref()).map(Tree::keys).sum()
    }

    /// The next partition whose tree is to be built.
    pub(crate) fn next_pending(&self) -> Option<PartitionId> {
        self.pending.first().copied()
    }

    pub(super) fn owns(&self, partition: PartitionId) -> bool {
        self.slots.contains_key(&partition)
    }

    pub(crate) fn ready(&self, partition: PartitionId) -> Option<&Tree> {
        self.slots.get(&partition)?.ready.as_ref()
    }

    /// Adds about `budget` entries to the tree of `partition`. Returns its cost in entries, at
    /// least 1, and whether a finished shadow differs from the tree that it replaces.
    pub(super) fn build_step(
        &mut self,
        store: &dyn Store,
        partition: PartitionId,
        q: u32,
        budget: usize,
    ) -> (usize, bool) {
        let (first, last) = positions(partition_range(partition, q)).into_inner();
        let Some(slot) = self.slots.get_mut(&partition) else {
            self.pending.remove(&partition);
            return (1, false);
        };
        let build = slot.build.get_or_insert_with(|| Build { tree: Tree::new(q), cursor: first });
        let mut count = 0;
        let next = visit(store, build.cursor..=last, |entry| {
            build.tree.replace_item(entry.id.position, 0, entry.description.item_hash);
            count += 1;
            count < budget
        });
        if let Some(next) = next {
            build.cursor = next;
            return (count, false);
        }
        let built = slot.build.take().map(|build| build.tree);
        let is_mismatch = slot.ready.as_ref().zip(built.as_ref()).is_some_and(|(old, new)| old.root() != new.root());
        slot.ready = built;
        self.pending.remove(&partition);
        (count.max(PARTITION_ENTRIES), is_mismatch)
    }

    /// Has the tree of the next built partition rebuilt as a shadow, if it is time.
    pub(super) fn verify_next(&mut self, now: Time, interval_ms: u64) {
        let next = now.plus(interval_ms);
        if now < *self.next_verify.get_or_insert(next) {
            return;
        }
        self.next_verify = Some(next);
        let from = self.last_verified.map_or(Bound::Unbounded, Bound::Excluded);
        let following = self.slots.range((from, Bound::Unbounded)).chain(&self.slots);
        let mut built = following.filter(|(_, slot)| slot.ready.is_some()).map(|(partition, _)| *partition);
        self.last_verified = built.next();
        self.pending.extend(self.last_verified);
    }
}
