//! Chooses the faults at random, one at a time with calm periods between them.

use driftkv_core::time::Time;
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::shape::Shape;
use crate::world::World;
use crate::world::network::Cut;

/// The time of the first fault. The cluster serves by then.
const FIRST_MS: u64 = 400;

/// The schedule of faults.
#[derive(Debug)]
pub struct Faults {
    next: Time,
    calm_ms: u64,
    /// Whether all faults end now and then. A partition moves only while all its nodes are there.
    has_lulls: bool,
    /// Whether nodes stay away for long, and the lulls last for a few rounds of reaping.
    reaps: bool,
    /// Whether a node is away in this way, and returns next.
    has_absentee: bool,
}

impl Faults {
    /// No fault is active yet.
    pub fn new(shape: Shape) -> Faults {
        Faults {
            next: Time(FIRST_MS),
            calm_ms: shape.calm_ms,
            has_lulls: shape.changes_members,
            reaps: shape.tuning.reaps,
            has_absentee: false,
        }
    }

    /// If it is time, injects a random fault or ends one.
    pub fn disturb(&mut self, world: &mut World) {
        if world.now < self.next {
            return;
        }
        self.next = world.now.plus(world.rng.random_range(20..self.calm_ms));
        if self.reaps && self.leave_or_return(world) {
            return;
        }
        if self.has_lulls && world.rng.random_range(0..6) == 0 {
            return world.recover_clusters();
        }
        let a = world.rng.random_range(0..world.count());
        let b = world.peers(a).choose(&mut world.rng).copied().unwrap_or(a);
        match world.rng.random_range(0..26u32) {
            0 | 1 if world.is_up(a) => world.crash(a),
            2 if world.is_up(a) => world.stop(a),
            0..=4 if !world.is_up(a) => world.start(a),
            5 | 6 if a != b => {
                let cut = any_cut(world);
                world.cut(a, b, cut);
            }
            7 if a != b => {
                let cut = any_cut(world);
                world.cut(a, b, cut);
                world.cut(b, a, cut);
            }
            8 => split(world, |node| node <= a),
            18 | 19 => split(world, |node| node == a),
            9 | 10 => world.heal(),
            11 if world.is_up(a) => world.pause(a),
            12 => (0..world.count()).for_each(|node| world.resume(node)),
            13 => {
                let (loss, doubling) = (world.rng.random_range(0..15), world.rng.random_range(0..15));
                world.set_links(loss, doubling);
            }
            14 => {
                let ms = world.rng.random_range(1..2_000);
                world.jump_clock(a, ms);
            }
            15 if world.rng.random_range(0..2) == 0 => world.stop_clock(a),
            15 => world.run_clocks(),
            16 | 17 if world.is_up(a) => world.restart(a),
            20 | 21 => {
                let free = world.rng.random_range(0..3_000);
                world.leave_space(a, free);
            }
            22 | 23 => world.delay_layouts(a),
            24 if world.is_up(a) => world.stall_disk(a),
            // A fault that does not apply ends the stalls too, so that most of them are short.
            _ => (0..world.count()).for_each(|node| world.end_stall(node)),
        }
    }

    /// Now and then takes a node away for a hundred times `reap_after_ms`, if possible one with hints, while all
    /// others are well. Or begins a lull. Returns whether it did either.
    fn leave_or_return(&mut self, world: &mut World) -> bool {
        let roll = world.rng.random_range(0..16);
        let returns = std::mem::take(&mut self.has_absentee);
        if roll > 3 && !returns {
            return false;
        }
        let node = world.hints().first().map_or_else(|| world.any_node(), |(holder, ..)| *holder);
        world.recover_clusters();
        self.has_absentee = roll == 0 && !returns;
        self.next = world.now.plus(if self.has_absentee { 1_000 } else { 300 });
        match world.rng.random_range(0..3) {
            _ if !self.has_absentee => {}
            0 => world.crash(node),
            1 => world.pause(node),
            _ => split(world, |other| other == node),
        }
        true
    }
}

pub fn any_cut(world: &mut World) -> Cut {
    if world.rng.random_range(0..3) == 0 { Cut::Silent } else { Cut::Broken }
}

/// Splits the nodes into two sides.
fn split(world: &mut World, is_here: impl Fn(usize) -> bool) {
    let cut = any_cut(world);
    for from in 0..world.count() {
        for to in world.peers(from).into_iter().filter(|to| is_here(from) != is_here(*to)) {
            world.cut(from, to, cut);
        }
    }
}
