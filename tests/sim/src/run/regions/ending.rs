//! The end of a run with regions. Once the faults have ended, all wanted regions link, hold the same states, empty their
//! backlogs and reap what is dead, within a limited time. Then the final states are judged.

use driftkv_core::causality::State;
use driftkv_core::id::Key;
use driftkv_core::node::Node;
use driftkv_core::store::Space;
use driftkv_core::{map, redis};

use super::clients::{local_key, shared_keys};
use super::world::World;
use crate::invariants::Invariant;
use crate::run::is_reapable;
use crate::trace;

const CONVERGE_MS: u64 = 60_000;
const LOOK_INTERVAL_MS: u64 = 100;

/// Lets the run go on until all wanted regions agree, and judges what they agree on.
pub fn converge(world: &mut World, mut go_on: impl FnMut(&mut World)) {
    let (until, mut look_at, mut left) = (world.now.plus(CONVERGE_MS), world.now, None);
    while world.now < until && world.advance() {
        go_on(world);
        if world.now >= look_at {
            look_at = world.now.plus(LOOK_INTERVAL_MS);
            world.hosts.iter().for_each(|host| host.machine.disk.scrub());
            left = unconverged(world);
            if left.is_none() {
                return judge(world);
            }
        }
    }
    if let Some((invariant, what)) = left.filter(|_| world.oracle.breaches.is_empty()) {
        world.oracle.breach(invariant, what);
    }
}

fn judge(world: &mut World) {
    let wanted = world.wanted();
    for key in shared_keys() {
        let last = world.stored(world.owners(wanted[0], &key)[0], &key);
        world.oracle.ended(&key, &last, &wanted, world.clock(wanted[0]).0);
    }
}

/// The first thing that has not come to rest, or `None` if everything has.
pub fn unconverged(world: &World) -> Option<(Invariant, String)> {
    let wanted = world.wanted();
    let of_keys = || shared_keys().into_iter().find_map(|key| unconverged_key(world, &wanted, &key));
    let of_local = || wanted.iter().find_map(|cluster| unconverged_key(world, &[*cluster], &local_key()));
    wanted.iter().find_map(|cluster| unsettled(world, *cluster, &wanted)).or_else(of_keys).or_else(of_local)
}

fn unsettled(world: &World, cluster: usize, wanted: &[usize]) -> Option<(Invariant, String)> {
    let (layout, members) = (&world.clusters[cluster].layout, world.members(cluster));
    let has_layout =
        |node: &usize| world.node(*node).and_then(Node::layout).is_some_and(|it| it.version == layout.version);
    if !layout.is_settled() || !members.iter().all(has_layout) {
        return Some((Invariant::MovesEnd, format!("cluster {cluster} stays at {}", trace::layout(layout))));
    }
    let partners = world.partners(layout);
    if partners.len() + 1 != wanted.len() || partners.iter().any(|partner| !wanted.contains(partner)) {
        return Some((Invariant::RegionsConverge, format!("cluster {cluster} stays with {:?}", layout.regions)));
    }
    members.into_iter().find_map(|node| {
        let disk = &world.hosts[node].machine.disk;
        let (invariant, what) = match () {
            () if disk.flawed().next().is_some() => (Invariant::DamageHeals, "a damaged record"),
            () if !disk.written(Space::Hints).is_empty() => (Invariant::HintsGoHome, "hints"),
            () if !disk.written(Space::Backlog).is_empty() => (Invariant::RegionsConverge, "a backlog"),
            () if !world.node(node)?.is_idle() => (Invariant::EveryRequestEnds, "a request"),
            () => return None,
        };
        Some((invariant, format!("n{node} keeps {what}")))
    })
}

fn unconverged_key(world: &World, clusters: &[usize], key: &Key) -> Option<(Invariant, String)> {
    let owners = clusters.iter().flat_map(|cluster| world.owners(*cluster, key));
    let stored: Vec<(usize, State)> = owners.map(|node| (node, world.stored(node, key))).collect();
    let (_, first) = stored.first()?;
    if stored.iter().any(|(_, state)| state != first) {
        let states: Vec<String> =
            stored.iter().map(|(node, state)| format!("n{node}: {}", trace::state(state))).collect();
        return Some((Invariant::RegionsConverge, format!("{:?} differs: {}", key.key(), states.join("; "))));
    }
    let is_ripe = match key {
        _ if key.is_redis() => redis::read(first, false, u64::MAX - 1).value.is_none(),
        _ if key.is_map() => {
            map::entries(first, u64::MAX - 1).is_empty() || first.dots().any(|(_, it)| it.expires_ms.is_some())
        }
        _ => is_reapable(first),
    };
    let what = || format!("{:?} is never reaped: {}", key.key(), trace::state(first));
    (is_ripe && !first.is_empty()).then(|| (Invariant::RegionsConverge, what()))
}
