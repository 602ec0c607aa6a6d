//! Keeps a bucket from a region whose release would destroy what it holds. Such a region is not linked to it. If it was
//! linked before it went back, the states of that bucket wait on both sides (`sender`, `gateway`).
//!
//! Invariant: the other buckets of that region are linked and exchanged as usual.

use crate::base::planted::{Bug, planted};
use crate::placement::layout::{Greeting, Stage};
use crate::shared::Shared;

/// What a gateway says about the states of such a region.
pub(super) const TOO_OLD: &str =
    "the bucket holds data that the release of this region would destroy; upgrade all nodes of this region";

/// The greeting without the buckets for which its region is too old, or which evict on only one side.
pub(super) fn linkable(shared: &Shared, greeting: &Greeting) -> Greeting {
    let mut linkable = greeting.clone();
    linkable.buckets.retain(|bucket, _| {
        !shared.is_too_old_for(greeting.level, bucket.as_bytes()) || planted(Bug::OlderRegionLinked)
    });
    linkable.buckets.retain(|bucket, _| !super::caches::forbids_link(shared, greeting, bucket));
    linkable
}

/// Whether the region `name` is too old for all buckets that are declared with it.
pub(super) fn is_refused(shared: &Shared, name: &str) -> bool {
    let level = shared.region_level(name);
    let is_too_old = declared(shared, name).map(|(bucket, _)| shared.is_too_old_for(level, bucket.as_bytes()));
    level > 0 && is_too_old.min() == Some(true)
}

/// Says for which bucket the region `name` is too old, and what to do.
pub(super) fn problem(shared: &Shared, name: &str) -> Option<String> {
    let level = shared.region_level(name);
    let (bucket, stage) = declared(shared, name).find(|(bucket, _)| shared.is_too_old_for(level, bucket.as_bytes()))?;
    let effect = if stage == Stage::Linked { "exchanged" } else { "linked" };
    Some(match level {
        0 => format!(
            "{name} does not know the releases of all its nodes, so the bucket {bucket} is not {effect}; start all nodes of {name}"
        ),
        _ => format!(
            "{name} runs an older release that would destroy data in the bucket {bucket}, so that is not {effect}; upgrade all nodes of {name}"
        ),
    })
}

fn declared<'a>(shared: &'a Shared, name: &'a str) -> impl Iterator<Item = (&'a String, Stage)> {
    let buckets = shared.regions().into_iter().flat_map(|regions| &regions.buckets);
    buckets.filter_map(move |(bucket, sharing)| Some((bucket, *sharing.stages.get(name)?)))
}
