//! The end of a run with regions. Once the faults have ended, all wanted regions link, hold the same states, empty their
//! backlogs and reap what is dead, within a limited time. Then the final states are judged.

use driftkv_core::buckets::Conflicts;
use driftkv_core::causality::State;
use driftkv_core::id::Key;
use driftkv_core::store::Space;
use driftkv_core::{map, redis};

use super::clients::shared_keys;
use crate::invariants::Invariant;
use crate::invariants::redis::LATE_MS;
use crate::invariants::regions::local_key;
use crate::invariants::values::Broken;
use crate::run::converge::{self, unconverged_key};
use crate::trace;
use crate::world::World;

/// Lets the run go on until all wanted regions agree, and judges what they agree on.
pub fn converge(world: &mut World, go_on: impl FnMut(&mut World)) {
    converge::settle_until(world, go_on, unconverged);
    if unconverged(world).is_some() {
        return;
    }
    let wanted = world.wanted();
    // Where the last write wins, a put also covers values that its client has not seen.
    let keeps_siblings = world.clusters.iter().all(|cluster| cluster.region.conflicts != Conflicts::LastWriteWins);
    for key in shared_keys() {
        let (_, last) = &world.stored(&key)[0];
        world.oracle.ended(&key, last, &wanted, world.fastest_clock(wanted[0]).0);
        if keeps_siblings && !key.has_items() {
            world.oracle.check_siblings(&key, last, &world.clusters[0].judge.facts);
        }
    }
    for cluster in wanted {
        // The judge of a restored cluster has not seen the writes before its backup.
        if !world.clusters[cluster].judge.was_restored() {
            converge::judge_finals(world, cluster, [local_key()]);
        }
    }
}

/// Scrubs the disks. Returns the first thing that has not come to rest, or `None` if everything has.
pub fn unconverged(world: &World) -> Option<Broken> {
    (0..world.count()).for_each(|node| world.disk(node).scrub());
    let of_shared = || {
        let what = shared_keys().iter().find_map(|key| unconverged_key(world, key, &world.stored(key), is_reapable))?;
        Some((Invariant::RegionsConverge, what))
    };
    converge::unconverged(world, || world.wanted().into_iter().find_map(|it| unsettled(world, it)).or_else(of_shared))
}

/// What has not come to rest of the links and backlogs of a cluster, if anything.
pub fn unsettled(world: &World, cluster: usize) -> Option<Broken> {
    let (layout, members, wanted) = (world.layout(cluster), world.members_of(cluster), world.wanted());
    if members.iter().any(|node| world.layout_version(*node) != Some(layout.version)) {
        return Some((Invariant::MovesEnd, format!("cluster {cluster} stays before {}", trace::layout(layout))));
    }
    let partners = world.partners(layout);
    if partners.len() + 1 != wanted.len() || partners.iter().any(|partner| !wanted.contains(partner)) {
        return Some((Invariant::RegionsConverge, format!("cluster {cluster} stays with {:?}", layout.regions)));
    }
    if let Some(node) = members.iter().find(|node| !world.disk(**node).written(Space::Backlog).is_empty()) {
        return Some((Invariant::RegionsConverge, format!("n{node} keeps a backlog")));
    }
    let key = local_key();
    let stored: Vec<_> = world.owners(cluster, &key).into_iter().map(|node| (node, world.state(node, &key))).collect();
    Some((Invariant::ReplicasConverge, unconverged_key(world, &key, &stored, is_reapable)?))
}

fn is_reapable(key: &Key, state: &State) -> bool {
    match key {
        _ if state.is_empty() => false,
        _ if key.is_redis() => redis::read(state, false, LATE_MS).value.is_none(),
        _ if key.is_map() => {
            map::entries(state, LATE_MS).is_empty() || state.dots().any(|(_, it)| it.expires_ms.is_some())
        }
        _ => converge::is_reapable(state),
    }
}
