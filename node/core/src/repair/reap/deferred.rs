//! Keeps the dead keys of shared buckets out of the backlog while one of their regions could not grant them. In a long
//! cut they would otherwise fill it, and starve the other buckets.
//!
//! Invariant: a partition of which a key was left out is looked through again when its bucket can be reaped.

use std::collections::BTreeSet;

use crate::base::id::{PartitionId, RegionId};
use crate::base::store::{RecordId, Store};
use crate::base::time::Time;
use crate::repair::healing::partition_at;
use crate::repair::regions::labels_of;
use crate::shared::Shared;

/// The buckets that wait for a region.
#[derive(Debug, Default)]
pub(super) struct Deferred {
    /// What the index calls them.
    labels: BTreeSet<u32>,
    partitions: BTreeSet<PartitionId>,
    look_at: Time,
}

impl Deferred {
    /// Follows the links. Returns the partitions that must be looked through again.
    pub(super) fn tick(&mut self, store: &dyn Store, shared: &Shared) -> BTreeSet<PartitionId> {
        let Some(regions) = shared.regions().filter(|_| shared.now() >= self.look_at) else { return BTreeSet::new() };
        self.look_at = shared.now().plus(shared.settings.reap_interval_ms);
        let absent = regions.partners().filter(|(_, region)| !is_current(shared, *region));
        let before = std::mem::replace(
            &mut self.labels,
            labels_of(store, absent.flat_map(|(name, _)| regions.buckets_of(name))),
        );
        if before.is_subset(&self.labels) { BTreeSet::new() } else { std::mem::take(&mut self.partitions) }
    }

    /// Returns whether the record is left out for now.
    pub(super) fn defer(&mut self, shared: &Shared, id: RecordId) -> bool {
        let is_deferred = self.labels.contains(&id.label);
        self.partitions.extend(is_deferred.then(|| partition_at(shared, id.position)));
        is_deferred
    }

    pub(super) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }
}

/// Whether a region answers, can reap, and has no old backlog for this one.
pub(super) fn is_current(shared: &Shared, region: RegionId) -> bool {
    shared.live_link(region).and_then(|link| link.greeting.as_ref()).is_some_and(|greeting| greeting.is_current)
}
