//! A backup and its restore. While clients, faults and moves go on, all members are asked to hold, and their disks
//! are copied one after the other. Then the cluster is destroyed, and new nodes start from the copies.
//! Source: docs/design.md, Backups.

use driftkv_core::layout::Layout;
use driftkv_core::time::Time;
use rand::RngExt;

use super::churn::Churn;
use super::sequel::{ACT_MS, Cast};
use crate::invariants::Invariant;
use crate::world::backups::Snapshot;
use crate::world::{World, incarnation};

/// How often a request is repeated until it has had its effect.
const AGAIN_MS: u64 = 50;

/// Replaces the cluster by a restored one. If a member cannot hold, the backup is given up.
pub fn back_up_and_restore(cast: &mut Cast<'_>, world: &mut World) {
    let before_ms = world.rng.random_range(0..ACT_MS);
    cast.go_on(world, before_ms, |world, churn: &mut Churn| churn.change(world));
    let (since, promises) = (world.now, world.judge().promises());
    let Some((snapshots, newest)) = copy_all(cast, world) else {
        return set_holds(cast, world, false);
    };
    cast.clients.rewind(world, since);
    world.present().into_iter().for_each(|node| world.destroy(node));
    *cast.churn = Churn::new(cast.shape);
    let at = world.count() + snapshots.iter().position(|copy| copy.layout.version == newest.version).unwrap_or(0);
    let nodes: Vec<_> = snapshots.into_iter().map(|snapshot| world.start_from(0, snapshot)).collect();
    let version = match newest.restored(&nodes, false) {
        Ok(restored) => restored.version,
        Err(why) => return world.breach(Invariant::MovesEnd, format!("a whole backup is refused: {why}")),
    };
    world.judge_mut().restores(version, promises);
    world.restore(at, nodes, false);
    cast.calm_until(world, |world| world.facts().version_on_disk(at) >= version);
    cast.go_on(world, ACT_MS, |_, _| {});
}

/// The copies of all members of the newest layout among them, and that layout.
fn copy_all(cast: &mut Cast<'_>, world: &mut World) -> Option<(Vec<Snapshot>, Layout)> {
    set_holds(cast, world, true);
    let mut left: Vec<usize> = world.members().into_iter().filter(|node| world.is_held(*node)).collect();
    let mut snapshots = Vec::new();
    while !left.is_empty() && world.is_sound() {
        let node = left.swap_remove(world.rng.random_range(0..left.len()));
        snapshots.push(world.take_snapshot(node));
        // Each put whose outcome a restore leaves unknown makes a history under a leader much harder to judge.
        let apart_ms = world.rng.random_range(0..if cast.shape.is_leader_mode { 40 } else { 400 });
        cast.go_on(world, apart_ms, |_, _| {});
    }
    let newest = snapshots.iter().map(|copy| &copy.layout).max_by_key(|layout| layout.version)?.clone();
    snapshots.retain(|copy| newest.member(incarnation(copy.of)).is_some());
    (snapshots.len() == newest.members.len() && world.is_sound()).then_some((snapshots, newest))
}

/// Ends all faults, and asks until all members hold, or none does.
fn set_holds(cast: &mut Cast<'_>, world: &mut World, is_on: bool) {
    let mut again_at = Time(0);
    cast.calm_until(world, |world| {
        if world.now < again_at {
            return false;
        }
        again_at = world.now.plus(AGAIN_MS);
        let mut nodes = world.members();
        nodes.retain(|node| world.is_held(*node) != is_on);
        nodes.iter().for_each(|node| world.set_hold(*node, is_on));
        nodes.is_empty()
    });
}
