//! Decides what the layout must learn about other regions: the declaration of the spec, and who is given up.
//! Invariants:
//! - A region that still answers is given up only when both backlogs have drained. Until then it keeps its address,
//!   because a new one would make it seem lost.
//! - No region is given up during an experiment, whose cut would make it seem lost too.
//! - A declaration waits for the rollout, which may bring the release or the allowances that it needs. Giving up does not.
//!
//! Not here: greeting and linking, which the nodes do by themselves, and what the status says (`report`).

mod report;

use std::collections::BTreeSet;

use driftkv_admin::regions::{Declaration, GiveUp, Obstacle, needs_order, to_wire, with_id};
use driftkv_config::redis::Databases;
use driftkv_proto::v1::{EditLayoutRequest, Layout, Region, SharedBucket};

use super::members::{edit, hindrance};
use super::{Formation, Inputs, Rollout, Step};
use crate::controller::names::hex;
use crate::controller::observe::Observed;
use crate::controller::reason::Reason;
use crate::crd::KVCluster;
use crate::spec::DatabaseSpec;

pub use report::SHARED;
pub(super) use report::{condition, requeue, statuses};

/// The next step. `None`: the layout has all that the spec says about regions, or the nodes form no cluster.
pub(super) fn next(inputs: &Inputs<'_>, formation: &Formation, rollout: &Rollout) -> Option<Step> {
    let layout = inputs.observed.layout.as_ref().filter(|_| *formation == Formation::Formed)?;
    let leaving = inputs.observed.give_ups.iter().filter_map(|(id, verdict)| Some((with_id(layout, id)?, verdict)));
    let leaving: Vec<(&Region, &GiveUp)> = leaving.collect();
    let (may_go, draining): (Vec<_>, Vec<_>) =
        leaving.iter().partition(|(_, verdict)| !matches!(verdict, GiveUp::Wait(_)));
    let (step, request) = if let Some((region, verdict)) = may_go.first() {
        let request = EditLayoutRequest { regions_gone: vec![region.cluster_id.clone()], ..Default::default() };
        (Step::wait(Reason::RegionGivenUp, giving_up(region, verdict)), request)
    } else if let Some(declared) = to_declare(inputs.cluster, layout, leaving.iter().map(|(region, _)| *region)) {
        let message = "The nodes are told the regions of the spec.";
        if *rollout != Rollout::Done {
            return Some(Step::wait(Reason::ChangingRegions, format!("{message} This waits for the rollout.")));
        }
        let request = EditLayoutRequest { regions: Some(to_wire(&declared)), ..Default::default() };
        (Step::wait(Reason::ChangingRegions, message), request)
    } else {
        let (region, verdict) = draining.first()?;
        return Some(Step::wait(Reason::ChangingRegions, giving_up(region, verdict)));
    };
    Some(match hindrance(inputs) {
        Some(why) => Step::wait(Reason::ChangingRegions, format!("{} This waits, because {why}.", step.message)),
        None => edit(inputs, layout, step, request),
    })
}

/// What to declare, if the layout says something else. The `leaving` regions keep the addresses that they have.
fn to_declare<'a>(
    cluster: &KVCluster,
    layout: &Layout,
    leaving: impl Iterator<Item = &'a Region>,
) -> Option<Declaration> {
    let held = layout.regions.as_ref();
    // A spec without `region` declares no other one. That withdraws those which were never accepted.
    let alone = || Some(Declaration { name: held?.name.clone(), ..Declaration::default() });
    let mut declared = cluster.spec.declaration().or_else(alone)?;
    for region in leaving {
        declared.addresses.entry(region.name.clone()).and_modify(|address| address.clone_from(&region.address));
    }
    let is_needed = held.is_some() || !declared.addresses.is_empty();
    (is_needed && (needs_order(&declared, layout) || withdraws_bucket(&declared, layout))).then_some(declared)
}

/// Whether the layout still offers a bucket to a region, and `declared` takes that back before they are linked.
fn withdraws_bucket(declared: &Declaration, layout: &Layout) -> bool {
    layout.regions.iter().flat_map(|held| &held.buckets).any(|SharedBucket { name, regions, linked }| {
        let is_declared = |region| declared.buckets.get(name).is_some_and(|regions| regions.contains(region));
        linked.is_empty() && !regions.iter().all(is_declared)
    })
}

/// The words have no figures, because each change of them writes the status.
fn giving_up(region: &Region, verdict: &GiveUp) -> String {
    let start = format!("The region {} (cluster {}) is given up", region.name, hex(&region.cluster_id));
    let why = match verdict {
        GiveUp::AtOnce => return format!("{start}. Nothing is exchanged with it, so what it has not sent is lost."),
        GiveUp::Drained => return format!("{start}. Both backlogs have drained."),
        GiveUp::Wait(Obstacle::MemberSilent { node }) => format!("{node} does not report its backlog."),
        GiveUp::Wait(Obstacle::Moving) => "Partitions are moving.".to_owned(),
        GiveUp::Wait(_) => "All its nodes must report an empty backlog, so its clients must have left.".to_owned(),
    };
    format!("{start} when both backlogs have drained. {why}")
}

/// Why the pods must not get the Redis databases of the spec: one lacks `PerRegion`, and its bucket is still shared.
///
/// The CRD cannot know this, because sharing goes on when the spec no longer names it.
pub fn lacks_per_region(cluster: &KVCluster, observed: &Observed) -> Option<String> {
    let spec = &cluster.spec;
    let mut shared = Declaration::default();
    let mut share = |bucket: &String, regions: BTreeSet<String>| shared.buckets.insert(bucket.clone(), regions);
    if let Some(layout) = &observed.layout {
        for SharedBucket { name, linked, .. } in layout.regions.iter().flat_map(|held| &held.buckets) {
            share(name, linked.iter().cloned().collect());
        }
    } else {
        for region in cluster.status.iter().flat_map(|status| &status.regions) {
            region.buckets.iter().for_each(|bucket| drop(share(bucket, [region.name.clone()].into())));
        }
    }
    let databases = Databases::new(spec.databases().iter().map(DatabaseSpec::for_rules).collect(), &spec.into());
    let error = shared.check_databases(&databases.ok()?).err()?;
    Some(format!("spec.redis is not applied: {error}. A bucket stays shared until its regions are given up."))
}
