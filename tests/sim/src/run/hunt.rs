//! Faults that chase the leader. Each leader is cut off in the middle of its work, and comes back when the
//! next one is cut off. So unfinished writes of several leaders meet, which random faults almost never
//! achieve.

use driftkv_core::time::Time;
use rand::RngExt;

use crate::world::network::Cut;
use crate::world::{World, index};

/// The time of the first cut. The cluster serves by then.
const FIRST_MS: u64 = 250;

/// The schedule of cuts.
#[derive(Debug)]
pub struct Hunt {
    next: Time,
}

impl Hunt {
    /// No leader was cut off yet.
    pub fn new() -> Hunt {
        Hunt { next: Time(FIRST_MS) }
    }

    /// If it is time, lets the last leader back, cuts off the present one, and asks another node to lead.
    pub fn disturb(&mut self, world: &mut World) {
        if world.now < self.next {
            return;
        }
        self.next = world.now.plus(world.rng.random_range(120..400));
        let Some(leader) = world.leader() else { return };
        world.heal();
        for other in (0..world.count()).filter(|other| *other != leader) {
            world.cut(leader, other, Cut::Silent);
            world.cut(other, leader, Cut::Silent);
        }
        let next = (leader + world.rng.random_range(1..world.count())) % world.count();
        world.lead(next);
    }
}

impl World {
    /// The leader that the newest layout of all running nodes names.
    fn leader(&self) -> Option<usize> {
        let newest = (0..self.count()).filter_map(|node| self.layout_of(node)).max_by_key(|layout| layout.version)?;
        Some(index(newest.leader?.incarnation))
    }
}
