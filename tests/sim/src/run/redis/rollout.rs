//! What happens to a cluster without any fault. Its nodes are restarted one at a time, as the driver and the operator
//! do it, and meanwhile partitions move.

use driftkv_core::layout::{Duty, Edit, Order};
use driftkv_core::time::Time;
use rand::RngExt;

use crate::world::{World, incarnation, member};

/// The time of the first change. The cluster serves by then.
const FIRST_MS: u64 = 300;

#[derive(Clone, Copy, Debug)]
enum Phase {
    Waiting,
    Stopping(usize),
    Down(usize),
}

/// The schedule of restarts and moves.
#[derive(Debug)]
pub struct Rollout {
    phase: Phase,
    next: Time,
}

impl Rollout {
    /// Nothing has changed yet.
    pub fn new() -> Rollout {
        Rollout { phase: Phase::Waiting, next: Time(FIRST_MS) }
    }

    /// If it is time, takes the next step. Unless it `may_begin`, it only ends the restart that is under way.
    pub fn act(&mut self, world: &mut World, may_begin: bool) {
        if world.now < self.next {
            return;
        }
        let is_ready = |world: &World| world.members().into_iter().all(|node| world.is_serving(node));
        self.phase = match self.phase {
            Phase::Waiting if may_begin && is_ready(world) => begin(world),
            Phase::Stopping(node) if world.has_finished(node) => {
                world.stop(node);
                Phase::Down(node)
            }
            Phase::Down(node) => {
                world.start(node);
                Phase::Waiting
            }
            Phase::Waiting | Phase::Stopping(_) => return,
        };
        if !matches!(self.phase, Phase::Stopping(_)) {
            self.next = world.now.plus(world.rng.random_range(20..150));
        }
    }
}

fn begin(world: &mut World) -> Phase {
    let members = world.members();
    let node = members[world.rng.random_range(0..members.len())];
    let edit = Edit { incarnation: incarnation(node), ..Edit::default() };
    let order = match world.rng.random_range(0..8) {
        0 if world.count() == members.len() => {
            Order { newcomers: vec![member(world.add_machine())], ..Order::default() }
        }
        1 => Edit { duty: Some(Duty::Drain), ..edit }.into(),
        2 => Edit { zone: Some(format!("z{}", world.rng.random_range(0..4))), ..edit }.into(),
        _ => {
            world.begin_stop(node);
            return Phase::Stopping(node);
        }
    };
    world.judge_mut().has_moves = true;
    world.propose(node, order);
    Phase::Waiting
}
