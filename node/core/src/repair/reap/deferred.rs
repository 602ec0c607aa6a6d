//! Keeps the dead keys of shared buckets out of the backlog while one of their regions could not grant them. In a long
//! cut they would otherwise fill it, and starve the other buckets.
//!
//! Invariant: a partition of which a key was left out is looked through again when its bucket can be reaped.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::id::{PartitionId, RegionId};
use crate::base::store::{RecordId, Store};
use crate::base::time::Time;
use crate::repair::healing::partition_at;
use crate::repair::regions::labels_of;
use crate::shared::Shared;
use crate::shared::effect::RegionBlocker;

/// The keys that are counted for the status may be this part of `reap_keys_max`.
const COUNTED_SHARE: usize = 4;

/// The buckets that wait for a region.
#[derive(Debug, Default)]
pub(super) struct Deferred {
    /// The regions that block, since when, and what the index calls their buckets.
    regions: BTreeMap<RegionId, (Time, BTreeSet<u32>)>,
    /// All those labels.
    labels: BTreeSet<u32>,
    /// The positions of the keys that were left out, by label, as far as there is room.
    counted: BTreeMap<u32, BTreeSet<u64>>,
    has_more: bool,
    partitions: BTreeSet<PartitionId>,
    look_at: Time,
}

impl Deferred {
    /// Follows the links. Returns the partitions that must be looked through again.
    pub(super) fn tick(&mut self, store: &dyn Store, shared: &Shared) -> BTreeSet<PartitionId> {
        let Some(regions) = shared.regions().filter(|_| shared.now() >= self.look_at) else { return BTreeSet::new() };
        self.look_at = shared.now().plus(shared.settings.reap_interval_ms);
        let absent = regions.partners().filter(|(_, region)| !is_current(shared, *region)).map(|(name, region)| {
            let since = self.regions.get(&region).map_or(shared.now(), |(since, _)| *since);
            (region, (since, labels_of(store, regions.buckets_of(name))))
        });
        self.regions = absent.collect();
        let labels = self.regions.values().flat_map(|(_, labels)| labels).copied().collect();
        if std::mem::replace(&mut self.labels, labels).is_subset(&self.labels) {
            return BTreeSet::new();
        }
        self.counted.retain(|label, _| self.labels.contains(label));
        self.has_more = false;
        std::mem::take(&mut self.partitions)
    }

    /// Returns whether a record that is due is left out for now.
    pub(super) fn defer(&mut self, shared: &Shared, id: RecordId) -> bool {
        if self.labels.contains(&id.label) && self.has_room(shared) {
            self.counted.entry(id.label).or_default().insert(id.position);
        }
        self.defer_unread(shared, id)
    }

    /// The same for a record that may have yet to expire. While there is room to count it, it is worth a read.
    pub(super) fn defer_unread(&mut self, shared: &Shared, id: RecordId) -> bool {
        let is_counted = self.counted.get(&id.label).is_some_and(|positions| positions.contains(&id.position));
        let is_deferred = is_counted || (self.labels.contains(&id.label) && !self.has_room(shared));
        self.has_more |= is_deferred && !is_counted;
        self.partitions.extend(is_deferred.then(|| partition_at(shared, id.position)));
        is_deferred
    }

    /// The record at this position has changed or is gone.
    pub(super) fn forget(&mut self, position: u64) {
        for positions in self.counted.values_mut() {
            positions.remove(&position);
        }
    }

    pub(super) fn count(&self) -> usize {
        self.counted.values().map(BTreeSet::len).sum()
    }

    /// Whether keys were left out without being counted.
    pub(super) fn has_more(&self) -> bool {
        self.has_more
    }

    pub(super) fn blockers(&self, shared: &Shared) -> Vec<RegionBlocker> {
        let blockers = self.regions.iter().filter_map(|(region, (since, labels))| {
            let greeting = shared.live_link(*region).and_then(|link| link.greeting.as_ref());
            Some(RegionBlocker {
                name: shared.regions()?.name_of(*region)?.clone(),
                is_reachable: greeting.is_some(),
                members: greeting.map(|greeting| greeting.reap_blockers.clone()).unwrap_or_default(),
                keys: labels.iter().filter_map(|label| self.counted.get(label)).map(|it| it.len() as u64).sum(),
                for_ms: since.until(shared.now()),
            })
        });
        blockers.collect()
    }

    fn has_room(&self, shared: &Shared) -> bool {
        self.count() < shared.settings.reap_keys_max / COUNTED_SHARE
    }
}

/// Whether a region answers, can reap, and has no old backlog for this one.
pub(super) fn is_current(shared: &Shared, region: RegionId) -> bool {
    shared.live_link(region).and_then(|link| link.greeting.as_ref()).is_some_and(|greeting| greeting.is_current)
}
