//! Somebody who is careless with backups. They start copies of disks beside the cluster, and in some runs
//! they put one back while every node that could tell is down.

use std::collections::BTreeMap;

use driftkv_core::time::Time;
use rand::RngExt;

use super::key;
use super::shape::Shape;
use crate::world::World;
use crate::world::copies::Twin;

/// The time of the first copy. The cluster serves by then.
const FIRST_MS: u64 = 300;
/// The time between two steps of the copies.
const STEP_MS: u64 = 20;
const TWINS_MAX: usize = 3;
/// How long the cluster runs on after a rollback once all faults have ended.
const AFTERMATH_MS: u64 = 3_000;

/// The steps of a rollback that the fence misses.
enum Rollback {
    /// The node is stopped, and its disk is copied. Half of the others stop too, and learn nothing more.
    Copy,
    /// The copy is put back. All others crash, and only those return that have forgotten the last boot.
    PutBack(usize, Box<Twin>),
    /// All nodes return, and the usual faults begin.
    Return,
}

/// The schedule of stale copies.
pub struct StaleCopies {
    starts_copies: bool,
    twins: Vec<Twin>,
    step_at: Time,
    rollback: Option<Rollback>,
    rollback_at: Time,
}

impl StaleCopies {
    /// Nothing was copied yet.
    pub fn new(shape: Shape) -> StaleCopies {
        StaleCopies {
            starts_copies: shape.starts_copies,
            twins: Vec::new(),
            step_at: Time(FIRST_MS),
            rollback: shape.hides_rollback.then_some(Rollback::Copy),
            rollback_at: Time(FIRST_MS),
        }
    }

    /// Whether a rollback is under way. Other faults would bring its witnesses back.
    pub fn needs_calm(&self) -> bool {
        self.rollback.is_some()
    }

    /// If it is time, copies a disk, starts or steps the copies, and goes on with the rollback.
    pub fn act(&mut self, world: &mut World) {
        if !self.starts_copies || world.now < self.step_at {
            return;
        }
        self.step_at = world.now.plus(STEP_MS);
        let chosen = world.rng.random_range(0..TWINS_MAX);
        match (world.rng.random_range(0..20), self.twins.get_mut(chosen)) {
            (0, Some(twin)) => world.start_twin(twin),
            (1, twin) => {
                let node = world.any_node();
                match twin {
                    Some(twin) => *twin = world.copy_disk(node),
                    None => self.twins.push(world.copy_disk(node)),
                }
            }
            _ => {}
        }
        self.twins.iter_mut().for_each(|twin| world.step_twin(twin));
        if world.now >= self.rollback_at {
            self.rollback = self.rollback.take().and_then(|step| roll_back(world, step));
            self.rollback_at = world.now.plus(world.rng.random_range(300..1_200));
        }
    }
}

/// Takes one step of a rollback, and returns the next one.
fn roll_back(world: &mut World, step: Rollback) -> Option<Rollback> {
    let count = world.count();
    match step {
        Rollback::Copy => {
            let node = world.any_node();
            (0..=(count - 1) / 2).for_each(|offset| world.stop((node + offset) % count));
            let twin = world.copy_disk(node);
            world.start(node);
            Some(Rollback::PutBack(node, Box::new(twin)))
        }
        Rollback::PutBack(node, twin) => {
            for other in (0..count).filter(|other| *other != node) {
                world.crash(other);
            }
            let unaware: Vec<usize> =
                (0..count).filter(|other| *other == node || !world.remembers_boot(*other, node)).collect();
            world.put_back(*twin);
            unaware.into_iter().for_each(|node| world.start(node));
            Some(Rollback::Return)
        }
        Rollback::Return => {
            let down: Vec<usize> = (0..count).filter(|node| !world.is_up(*node)).collect();
            down.into_iter().for_each(|node| world.start(node));
            None
        }
    }
}

/// Ends a run in which the disk of `node` was set back. That may cost the copies on this disk, and no more.
pub fn judge_without(world: &mut World, node: usize, keys: u32, mut hear: impl FnMut(&mut World)) {
    let until = world.now.plus(AFTERMATH_MS);
    while world.now < until && world.advance() {
        hear(world);
    }
    let finals: BTreeMap<_, _> = (0..keys).map(|n| (key(n), world.known_elsewhere(&key(n), node))).collect();
    world.judge_mut().ended(&finals);
}
