//! Faults that chase writes. Random faults seldom hit the few milliseconds in which only its coordinator has a write.
//! So the node of some writes is cut off or crashes just then.

use driftkv_core::time::Time;
use rand::RngExt;

use crate::world::World;
use crate::world::network::Cut;

/// At most one ambush at a time.
#[derive(Debug, Default)]
pub struct Ambush {
    laid: Option<(Time, usize)>,
    /// The node that was ambushed last, until the network heals.
    victim: Option<usize>,
    heal_at: Option<Time>,
}

impl Ambush {
    /// The node for a request. A new one often goes to the victim, so that both sides of the cut write.
    pub fn choose_node(&self, world: &mut World, is_new: bool) -> usize {
        self.victim.filter(|_| is_new && chance(world, 40)).unwrap_or_else(|| world.any_node())
    }

    /// A write goes to `node`. So many percent of them are ambushed.
    pub fn lay(&mut self, world: &mut World, node: usize, percent: u32) {
        if self.heal_at.is_none() && chance(world, percent) {
            self.laid.get_or_insert((world.now.plus(world.rng.random_range(0..25)), node));
        }
    }

    /// If it is time, begins or ends the fault.
    pub fn spring(&mut self, world: &mut World) {
        if self.heal_at.take_if(|at| *at <= world.now).is_some() {
            world.heal();
            self.victim = None;
        }
        let Some((_, node)) = self.laid.take_if(|(at, _)| *at <= world.now) else { return };
        match world.rng.random_range(0..4) {
            0 if world.is_up(node) => {
                world.restart(node);
            }
            roll => world.isolate(node, if roll == 1 { Cut::Silent } else { Cut::Broken }),
        }
        self.victim = Some(node);
        self.heal_at = Some(world.now.plus(world.rng.random_range(30..500)));
    }

    /// Forgets the nodes, because they are destroyed.
    pub fn call_off(&mut self) {
        (self.laid, self.victim) = (None, None);
    }
}

/// True in so many percent of all calls.
pub fn chance(world: &mut World, percent: u32) -> bool {
    world.rng.random_range(0..100) < percent
}
