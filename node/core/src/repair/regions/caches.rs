//! What regions tell each other of the shared buckets that evict.
//!
//! Invariant: no link begins that would bring a horizon to a region in which the bucket has no target.
//! Not here: taking the horizon of a linked region (`repair/eviction`).

use std::collections::BTreeMap;

use crate::base::planted::{Bug, planted};
use crate::base::time::Time;
use crate::placement::layout::{Cache, Greeting, Stage};
use crate::shared::Shared;
use crate::shared::links::Link;
use crate::shared::message::Progress;

/// The caches that are declared with the region `name`.
pub(super) fn greeted(shared: &Shared, name: &str) -> BTreeMap<String, Cache> {
    let caches = shared.layout.iter().flat_map(|layout| &layout.caches);
    caches
        .filter(|(bucket, _)| stage(shared, bucket, name).is_some())
        .map(|(bucket, it)| (bucket.clone(), *it))
        .collect()
}

/// Whether linking `bucket` with the region of this greeting would delete keys that nobody has given up.
pub(super) fn forbids_link(shared: &Shared, greeting: &Greeting, bucket: &str) -> bool {
    let ours = shared.layout.as_ref().and_then(|layout| layout.caches.get(bucket));
    let [ours, theirs] = [ours, greeting.caches.get(bucket)].map(|cache| cache.copied().unwrap_or_default());
    let harms = |from: Cache, to: Cache| from.horizon > to.horizon && !to.target.is_set();
    (harms(ours, theirs) || harms(theirs, ours))
        && stage(shared, bucket, &greeting.name).is_some_and(|stage| stage != Stage::Linked)
        && !planted(Bug::CacheLinkedToStore)
}

/// Says which bucket is not linked for that reason, and what to do.
pub(super) fn problem(shared: &Shared, greeting: &Greeting) -> Option<String> {
    let bucket = greeting.buckets.keys().find(|bucket| forbids_link(shared, greeting, bucket))?;
    Some(format!("the bucket {bucket} has evicted keys, so it is linked only when both regions give it an evictAbove"))
}

/// Adds the horizons that the region `name` lacks to a backlog. Each stands for deletes that will never be sent.
pub(super) fn with_horizons(shared: &Shared, name: &str, backlog: Progress) -> Progress {
    let Some(link) = shared.links.of.get(name) else { return backlog };
    let pending = lacking(link, &horizons(shared, name));
    let age_ms = if pending > 0 { link.horizons_cover.until(shared.now()) } else { 0 };
    Progress { keys_pending: backlog.keys_pending + pending, oldest_ms: backlog.oldest_ms.max(age_ms), ..backlog }
}

/// Notes which horizons have arrived. So a wait for the region can end although a newer one is always on its way.
pub(super) fn confirm_horizons(shared: &mut Shared, name: &str, backlog: &Progress) {
    let next = (horizons(shared, name), Time(shared.now().0.saturating_sub(backlog.oldest_ms)));
    if let Some(link) = shared.links.of.get_mut(name).filter(|link| lacking(link, &link.awaited_horizons.0) == 0) {
        (_, link.horizons_cover) = std::mem::replace(&mut link.awaited_horizons, next);
    }
}

fn horizons(shared: &Shared, name: &str) -> BTreeMap<String, u64> {
    let linked =
        greeted(shared, name).into_iter().filter(|(bucket, _)| stage(shared, bucket, name) == Some(Stage::Linked));
    linked.map(|(bucket, cache)| (bucket, cache.horizon)).collect()
}

fn lacking(link: &Link, horizons: &BTreeMap<String, u64>) -> u64 {
    let theirs = |bucket: &str| link.greeting.as_ref().and_then(|it| it.caches.get(bucket)).map_or(0, |it| it.horizon);
    horizons.iter().filter(|(bucket, horizon)| **horizon > theirs(bucket)).count() as u64
}

fn stage(shared: &Shared, bucket: &str, region: &str) -> Option<Stage> {
    shared.regions()?.buckets.get(bucket)?.stages.get(region).copied()
}
