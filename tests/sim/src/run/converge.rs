//! The end of a run. Once the faults have ended, all replicas become identical, all hints reach
//! their owners and all requests end within a limited time. Then the final states are judged.
//! Source: Dynamo (SOSP 2007) 4.6 and 4.7, and docs/design.md, Hints and Anti-entropy.

use std::collections::{BTreeMap, BTreeSet};

use driftkv_core::causality::State;
use driftkv_core::id::Key;

use super::key;
use crate::invariants::Invariant;
use crate::invariants::values::Broken;
use crate::trace;
use crate::world::{DEAD_WRITERS_MAX, World};

const CONVERGE_MS: u64 = 60_000;
/// The same over slow links.
const CONVERGE_SLOW_MS: u64 = 240_000;
const LOOK_INTERVAL_MS: u64 = 100;

/// Lets the run go on until everything has converged, then judges the final states.
pub fn converge(world: &mut World, keys: u32, hear: impl FnMut(&mut World)) {
    settle(world, keys, hear);
    judge_finals(world, 0, (0..keys).map(key));
}

/// Lets the run go on until everything has converged.
pub fn settle(world: &mut World, keys: u32, hear: impl FnMut(&mut World)) {
    settle_keys(world, &(0..keys).map(key).collect::<Vec<_>>(), |_, state| is_reapable(state), hear);
}

/// The same for any keys. `is_reapable` says whether reaping still has work on a state.
pub fn settle_keys(
    world: &mut World,
    keys: &[Key],
    is_reapable: impl Fn(&Key, &State) -> bool,
    hear: impl FnMut(&mut World),
) {
    let of_key = |world: &World, key| unconverged_key(world, key, &world.stored(key), &is_reapable);
    let of_keys = |world: &World| keys.iter().find_map(|key| of_key(world, key));
    settle_until(world, hear, |world| unconverged(world, || Some((Invariant::ReplicasConverge, of_keys(world)?))));
}

/// Lets the run go on until `unconverged` finds nothing. What it still finds when the time is up is a violation.
pub fn settle_until(
    world: &mut World,
    mut hear: impl FnMut(&mut World),
    unconverged: impl Fn(&World) -> Option<Broken>,
) {
    let until = world.now.plus(if world.has_slow_links() { CONVERGE_SLOW_MS } else { CONVERGE_MS });
    let mut look_at = world.now;
    let mut left = None;
    while world.now < until && world.advance() {
        hear(world);
        if world.now >= look_at {
            look_at = world.now.plus(LOOK_INTERVAL_MS);
            left = unconverged(world);
            if left.is_none() {
                break;
            }
        }
    }
    if let Some((invariant, what)) = left.filter(|_| world.is_sound()) {
        world.breach(invariant, what);
    }
}

/// Judges the merged state of each key from all of its owners in a cluster, with what was reaped of it.
pub fn judge_finals(world: &mut World, cluster: usize, keys: impl IntoIterator<Item = Key>) {
    let fold = |key: Key| {
        let mut all = world.clusters[cluster].judge.facts.reaped.get(&key).cloned().unwrap_or_default();
        for owner in world.owners(cluster, &key) {
            all.merge(&world.state(owner, &key));
        }
        (key, all)
    };
    let finals: BTreeMap<Key, State> = keys.into_iter().map(fold).collect();
    world.clusters[cluster].judge.ended(&finals);
}

/// Whether nothing of a state lives for ever, or too many of its writers have no value.
pub fn is_reapable(state: &State) -> bool {
    let values = || state.dots().filter(|(_, payload)| payload.value.is_some());
    let dead = state.context().0.len() - values().map(|(dot, _)| dot.actor).collect::<BTreeSet<_>>().len();
    dead >= DEAD_WRITERS_MAX || (!state.is_empty() && values().all(|(_, payload)| payload.expires_ms.is_some()))
}

/// What is wrong with the states that these owners have of a key, if they differ or reaping still has work on them.
pub fn unconverged_key(
    world: &World,
    key: &Key,
    stored: &[(usize, State)],
    is_reapable: impl Fn(&Key, &State) -> bool,
) -> Option<String> {
    if stored.windows(2).any(|pair| pair[0].1 != pair[1].1) {
        let states: Vec<String> = stored.iter().map(|(node, s)| format!("n{node}: {}", trace::state(s))).collect();
        return Some(format!("{:?} differs: {}", key.key(), states.join("; ")));
    }
    let (_, state) = stored.first().filter(|(_, state)| world.judge().is_reaping && is_reapable(key, state))?;
    Some(format!("{:?} is never reaped: {}", key.key(), trace::state(state)))
}

/// The first thing that has not converged yet, or `None` if everything has. `of_keys` looks at the data.
pub fn unconverged(world: &World, of_keys: impl FnOnce() -> Option<Broken>) -> Option<Broken> {
    if let Some(node) = world.members().into_iter().find(|node| world.disk(*node).flawed().next().is_some()) {
        return Some((Invariant::DamageHeals, format!("a record of n{node} stays damaged")));
    }
    if let Some(what) = world.unmoved() {
        return Some((Invariant::MovesEnd, what));
    }
    if let Some(what) = world.unsettled() {
        return Some((Invariant::ReplicasConverge, what));
    }
    if let Some(broken) = of_keys() {
        return Some(broken);
    }
    for cluster in world.wanted() {
        let versions: BTreeSet<_> =
            world.members_of(cluster).into_iter().map(|node| world.layout_version(node)).collect();
        if versions.len() > 1 {
            return Some((Invariant::ReplicasConverge, format!("the versions of the layout differ: {versions:?}")));
        }
    }
    let hints = world.hints();
    if !hints.is_empty() {
        return Some((Invariant::HintsGoHome, format!("hints are left, as (holder, owner, bytes): {hints:?}")));
    }
    (!world.is_idle()).then(|| (Invariant::EveryRequestEnds, "a node keeps a request".to_owned()))
}
