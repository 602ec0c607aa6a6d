//! The faults that only regions have: cuts between them, streams that break, damaged backlogs, and a full region.

use driftkv_core::store::Space;
use driftkv_core::time::Time;
use rand::RngExt;
use rand::seq::IteratorRandom;

use crate::run::faults::any_cut;
use crate::run::shape::Shape;
use crate::world::World;

/// The schedule of these faults.
#[derive(Debug)]
pub struct WanFaults {
    next: Time,
    calm_ms: u64,
    has_damage: bool,
}

impl WanFaults {
    pub fn new(shape: Shape, has_damage: bool) -> WanFaults {
        WanFaults { next: Time(300), calm_ms: 2 * shape.calm_ms, has_damage }
    }

    pub fn disturb(&mut self, world: &mut World) {
        if world.now < self.next {
            return;
        }
        self.next = world.now.plus(world.rng.random_range(1..self.calm_ms));
        let node = world.rng.random_range(0..world.count());
        let (cluster, cut) = (world.cluster_of(node), any_cut(world));
        let other = (cluster + world.rng.random_range(1..world.clusters.len())) % world.clusters.len();
        match world.rng.random_range(0..11) {
            0 | 1 => world.cut_regions(cluster, other, cut),
            2 => drop(world.wan.cuts.insert((cluster, other), cut)),
            3 => drop(world.wan.blind.insert(node)),
            4 => world.break_streams(|from, _| from == node),
            5 if self.has_damage => drop(damage_backlog(world, node)),
            5 | 6 => world.restart(node),
            7 => world.present_in(cluster).into_iter().for_each(|node| world.leave_space(node, 0)),
            _ => world.recover(),
        }
        world.break_streams(|_, _| false);
    }
}

/// Damages a pending key of a node, and restarts it, so that it has only its disk. Returns whether there was one.
pub fn damage_backlog(world: &mut World, node: usize) -> bool {
    let places: Vec<_> = world.disk(node).written(Space::Backlog).keys().cloned().collect();
    let place = places.iter().choose(&mut world.rng);
    let is_damaged = place.is_some_and(|place| world.damage_other(node, Space::Backlog, place));
    if is_damaged {
        world.restart(node);
    }
    is_damaged
}
