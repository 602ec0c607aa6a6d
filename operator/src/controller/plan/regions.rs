//! Decides what the layout must learn about other regions: the declaration of the spec, and who is given up.
//! Invariants:
//! - A region that still answers is given up only when both backlogs have drained. Until then it keeps its address,
//!   because a new one would make it seem lost.
//! - No region is given up during an experiment, whose cut would make it seem lost too.
//! - A declaration waits for the rollout, which may bring the release or the allowances that it needs. Giving a
//!   lost region up does not. Neither does a withdrawal, because the other region could link the bucket meanwhile.
//!
//! Not here: greeting and linking, which the nodes do by themselves, and what the status says (`report`).

mod report;

use driftkv_admin::regions::{
    Declaration, GiveUp, Obstacle, buckets_with, from_wire, ignore_outdated, linked_buckets, needs_order, to_wire,
    with_id,
};
use driftkv_proto::v1::{EditLayoutRequest, Layout, Region};

use super::members::{edit, hindrance};
use super::{Formation, Inputs, Rollout, Step};
use crate::controller::names::hex;
use crate::controller::observe::Observed;
use crate::controller::reason::Reason;
use crate::crd::KVCluster;

pub use report::SHARED;
pub(super) use report::{condition, requeue, statuses};

const WAY_OUT: &str = "To go on without what it has not sent, switch it off.";

/// The next step. `None`: the layout has all that the spec says about regions, or the nodes form no cluster.
pub(super) fn next(inputs: &Inputs<'_>, formation: &Formation, rollout: &Rollout) -> Option<Step> {
    let layout = inputs.observed.layout.as_ref().filter(|_| *formation == Formation::Formed)?;
    let leaving = inputs.observed.give_ups.iter().filter_map(|(id, verdict)| Some((with_id(layout, id)?, verdict)));
    let leaving: Vec<(&Region, &GiveUp)> = leaving.collect();
    let declared = to_declare(inputs.cluster, layout, leaving.iter().map(|(region, _)| *region));
    let (may_go, draining): (Vec<_>, Vec<_>) = leaving.iter().partition(|(region, verdict)| match verdict {
        GiveUp::AtOnce | GiveUp::Received => true,
        GiveUp::Drained | GiveUp::Unrefilled => {
            !declared.as_ref().is_some_and(|declared| adds_bucket(declared, layout, &region.name))
        }
        GiveUp::Wait(_) => false,
    });
    let (step, request) = if let Some((region, verdict)) = may_go.first() {
        let request = EditLayoutRequest { regions_gone: vec![region.cluster_id.clone()], ..Default::default() };
        (Step::wait(Reason::RegionGivenUp, giving_up(region, verdict)), request)
    } else if let Some(declared) = declared {
        let message = "The nodes are told the regions of the spec.";
        let declared = if *rollout == Rollout::Done { Some(declared) } else { without_additions(declared, layout) };
        let Some(declared) = declared else {
            return Some(Step::wait(Reason::ChangingRegions, format!("{message} This waits for the rollout.")));
        };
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
    ignore_outdated_entries(cluster, layout, &mut declared);
    for region in leaving {
        declared.addresses.entry(region.name.clone()).and_modify(|address| address.clone_from(&region.address));
    }
    let is_needed = held.is_some() || !declared.addresses.is_empty();
    (is_needed && needs_order(&declared, layout)).then_some(declared)
}

/// `declared` with only the regions and buckets that `layout` has already, if that still changes something.
fn without_additions(mut declared: Declaration, layout: &Layout) -> Option<Declaration> {
    let held = from_wire(layout.regions.as_ref()?);
    declared.name = held.name;
    declared.addresses.retain(|region, _| held.addresses.contains_key(region));
    for (bucket, regions) in &mut declared.buckets {
        regions.retain(|region| held.buckets.get(bucket).is_some_and(|held| held.contains(region)));
    }
    needs_order(&declared, layout).then_some(declared)
}

/// Whether `declared` shares a further bucket with `region`, which must then come from there before it goes.
fn adds_bucket(declared: &Declaration, layout: &Layout, region: &str) -> bool {
    let held = buckets_with(layout, region);
    declared.buckets.iter().any(|(bucket, regions)| regions.contains(region) && held.iter().all(|(it, _)| it != bucket))
}

/// Takes out of `declared` what old entries say about regions that were given up. Returns a sentence for each.
fn ignore_outdated_entries(cluster: &KVCluster, layout: &Layout, declared: &mut Declaration) -> Vec<String> {
    cluster.spec.regions.iter().filter_map(|it| ignore_outdated(declared, layout, &it.name, it.gone_id())).collect()
}

/// The words have no figures, because each change of them writes the status.
fn giving_up(region: &Region, verdict: &GiveUp) -> String {
    let start = format!("The region {} (cluster {}) is given up", region.name, hex(&region.cluster_id));
    let why = match verdict {
        GiveUp::AtOnce => return format!("{start}. Nothing is exchanged with it, so what it has not sent is lost."),
        GiveUp::Received => return format!("{start}. Its backlog has drained."),
        GiveUp::Unrefilled => {
            return format!("{start}. It may have keys that this region has lost. Export it before you delete it.");
        }
        GiveUp::Drained => return format!("{start}. Both backlogs have drained."),
        GiveUp::Wait(Obstacle::MemberSilent { node }) => format!("{node} does not report its backlog."),
        GiveUp::Wait(Obstacle::Moving) => "Partitions are moving.".to_owned(),
        GiveUp::Wait(obstacle @ Obstacle::Refilling) => format!("It waits, because {obstacle}."),
        GiveUp::Wait(Obstacle::Hints { node, .. }) => format!("{node} holds hints, so all members here must run."),
        GiveUp::Wait(obstacle @ (Obstacle::NotLinked { .. } | Obstacle::Linking)) => {
            format!("It waits, because {obstacle}. Declare the bucket in all its regions, or in none. {WAY_OUT}")
        }
        GiveUp::Wait(Obstacle::Interrupted) => {
            "It has stopped answering, and counts as lost after ten minutes of silence. Remove gone to stop that."
                .to_owned()
        }
        GiveUp::Wait(_) => {
            format!("Its clients must have left, and all its nodes must run and reach this region. {WAY_OUT}")
        }
    };
    format!("{start} when both backlogs have drained. {why}")
}

/// Why the pods must not get the Redis databases of the spec: one lacks `PerRegion`, and its bucket is still shared.
///
/// The CRD cannot know this, because sharing goes on when the spec no longer names it.
pub fn lacks_per_region(cluster: &KVCluster, observed: &Observed) -> Option<String> {
    let reported = || {
        let mut shared = Declaration::default();
        for region in cluster.status.iter().flat_map(|status| &status.regions) {
            shared.buckets.extend(region.buckets.iter().map(|bucket| (bucket.clone(), [region.name.clone()].into())));
        }
        shared
    };
    let error = cluster.spec.lacks_per_region(&observed.layout.as_ref().map_or_else(reported, linked_buckets))?;
    Some(format!("The pods are not changed: {error}. A bucket stays shared until its regions are given up."))
}
