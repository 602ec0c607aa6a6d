//! Operators who change the layout while clients and faults are busy. Each change gives a member another
//! address, so that no partition moves. Under a leader, most changes name another one.

use driftkv_core::layout::Edit;
use driftkv_core::time::Time;
use rand::RngExt;

use super::shape::Shape;
use crate::world::{World, incarnation};

/// The time of the first change. The cluster serves by then.
const FIRST_MS: u64 = 300;
/// The longest time between two changes.
const CALM_MS: u64 = 400;

/// The schedule of changes.
#[derive(Debug)]
pub struct Operators {
    next: Option<Time>,
    is_leader_mode: bool,
}

impl Operators {
    /// No change was made yet.
    pub fn new(shape: Shape) -> Operators {
        let is_leader_mode = shape.is_leader_mode;
        Operators { next: (shape.changes_layout || is_leader_mode).then_some(Time(FIRST_MS)), is_leader_mode }
    }

    /// If it is time, asks a random node for a change. Several may be under way at once.
    pub fn act(&mut self, world: &mut World) {
        let Some(next) = self.next.filter(|next| world.now >= *next) else { return };
        self.next = Some(next.plus(world.rng.random_range(1..CALM_MS)));
        if self.is_leader_mode && world.rng.random_range(0..3) > 0 {
            let node = world.rng.random_range(0..world.count());
            return world.lead(node);
        }
        let (node, member) = (world.rng.random_range(0..world.count()), world.rng.random_range(0..world.count()));
        let admin_address = Some(format!("a{member}:{}", world.rng.random_range(0..1_000)));
        world.propose(node, Edit { incarnation: incarnation(member), admin_address, ..Edit::default() }.into());
    }
}
