//! The faults of a run with regions: crashes, cuts within and between regions, and damage.
//! Only such damage happens as the manual promises to outlive.

use driftkv_core::store::{Flaw, Space};
use driftkv_core::time::Time;
use rand::RngExt;
use rand::seq::{IndexedRandom, IteratorRandom};

use super::chance;
use super::clients::shared_keys;
use super::world::World;
use crate::world::network::Cut;

/// The schedule of faults.
#[derive(Debug)]
pub struct Faults {
    next: Time,
    calm_ms: u64,
    has_damage: bool,
}

impl Faults {
    /// Every fourth run has damage in any case.
    pub fn new(world: &mut World, has_damage: bool) -> Faults {
        let calm_ms = [150, 400, 400, 1_200][world.rng.random_range(0..4)];
        Faults { next: Time(300), calm_ms, has_damage: chance(world, 25) || has_damage }
    }

    pub fn disturb(&mut self, world: &mut World) {
        if world.now < self.next {
            return;
        }
        self.next = world.now.plus(world.rng.random_range(1..self.calm_ms));
        let (node, other) =
            (world.rng.random_range(0..world.hosts.len()), world.rng.random_range(0..world.clusters.len()));
        let (cluster, cut) = (world.hosts[node].cluster, if chance(world, 50) { Cut::Broken } else { Cut::Silent });
        match world.rng.random_range(0..16) {
            0 => world.crash(node),
            1 | 2 => restart(world, node),
            3 => isolate(world, node, cut),
            4 | 5 => cut_regions(world, cluster, other, cut),
            6 => drop(world.wan.cuts.insert((cluster, other), cut)),
            7 => drop(world.wan.blind.insert(node)),
            8 => (world.network.loss, world.network.doubling) = (5, 10),
            9 | 10 if self.has_damage => damage(world, node),
            9 => world.break_streams(|from, _| from == node),
            _ => recover(world),
        }
        world.break_streams(|_, _| false);
    }
}

pub fn restart(world: &mut World, node: usize) {
    world.crash(node);
    world.start(node);
}

/// Cuts a node off from its own cluster.
pub fn isolate(world: &mut World, node: usize, cut: Cut) {
    world.note(|| format!("n{node} is cut off from its cluster, {cut:?}"));
    for other in world.present(world.hosts[node].cluster) {
        world.network.cut(node, other, cut);
        world.network.cut(other, node, cut);
    }
    world.relink();
}

pub fn cut_regions(world: &mut World, a: usize, b: usize, cut: Cut) {
    world.note(|| format!("clusters {a} and {b} are cut apart, {cut:?}"));
    world.wan.cuts.extend([((a, b), cut), ((b, a), cut)]);
    world.break_streams(|_, _| false);
}

/// Ends all faults.
pub fn recover(world: &mut World) {
    world.note(|| "all faults end".to_owned());
    world.network.heal();
    world.wan.cuts.clear();
    world.wan.blind.clear();
    world.wan.holds.clear();
    (0..world.hosts.len()).for_each(|node| world.start(node));
    world.relink();
}

/// Damages a pending key, or a record of which two other owners have whole copies.
fn damage(world: &mut World, node: usize) {
    if chance(world, 50) {
        return damage_backlog(world, node);
    }
    let key = shared_keys().choose(&mut world.rng).expect("there are keys").clone();
    let owners = world.owners(world.hosts[node].cluster, &key);
    let is_whole = |owner: &usize| {
        let machine = &world.hosts[*owner].machine;
        !machine.is_gone && machine.disk.unsynced() == 0 && machine.disk.flawed().next().is_none()
    };
    let is_safe = owners.iter().all(|owner| is_whole(owner) && world.stored(*owner, &key) == world.stored(node, &key));
    if is_safe
        && owners.len() > 2
        && world.hosts[node].machine.disk.damage(Space::Data, &key.storage_key(), Flaw::Value)
    {
        world.oracle.counts.events[2] += 1;
        world.note(|| format!("the record of {:?} on n{node} is damaged", key.key()));
    }
}

/// Damages a pending key of a node, and restarts it, so that it has only its disk.
pub fn damage_backlog(world: &mut World, node: usize) {
    let disk = &mut world.hosts[node].machine.disk;
    let place = disk.written(Space::Backlog).keys().choose(&mut world.rng).cloned();
    if place.is_some_and(|place| disk.damage(Space::Backlog, &place, Flaw::KeyAndValue)) {
        world.oracle.counts.events[2] += 1;
        world.note(|| format!("a pending key of n{node} is damaged"));
        restart(world, node);
    }
}
