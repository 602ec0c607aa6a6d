//! Somebody who looks after the members of a cluster, and often changes their mind. They add, drain and remove
//! nodes, change zones and capacities, and replace the disks that most runs lose.
//!
//! A disk is lost in one of three ways: it is wiped, it is rolled back, or it is declared lost while its node
//! lives on.

use driftkv_core::layout::{Duty, Edit, MOVE_RATE_DEFAULT, Member, Order};
use driftkv_core::time::Time;
use rand::RngExt;

use super::shape::Shape;
use crate::world::{World, incarnation, member};

/// The time of the first change. Clients have written something by then.
const FIRST_MS: u64 = 500;
/// How often the replacement of the lost node is asked for until it has happened.
const AGAIN_MS: u64 = 200;
/// Nodes are added until the run has had so many machines.
const GROWN: usize = 8;

/// The schedule of changes.
#[derive(Debug)]
pub struct Churn {
    shape: Shape,
    next: Time,
    repair_at: Time,
    /// The machine that is to be added next, and the one that replaces the lost node.
    spare: Option<usize>,
    heir: Option<usize>,
}

impl Churn {
    /// Nothing has changed yet.
    pub fn new(shape: Shape) -> Churn {
        Churn { shape, next: Time(FIRST_MS), repair_at: Time(0), spare: None, heir: None }
    }

    /// If it is time, changes something or loses a disk.
    pub fn act(&mut self, world: &mut World) {
        self.choose(world, true);
    }

    /// The same, but no disk is lost.
    pub fn change(&mut self, world: &mut World) {
        self.choose(world, false);
    }

    fn choose(&mut self, world: &mut World, may_lose: bool) {
        self.repair(world);
        if !self.shape.changes_members || world.now < self.next {
            return;
        }
        self.next = world.now.plus(world.rng.random_range(20..500));
        world.judge_mut().has_moves = true;
        let members = world.members();
        let node = members[world.rng.random_range(0..members.len())];
        if world.rng.random_range(0..2) == 0 {
            let slow = world.any_node();
            world.delay_layouts(slow);
        }
        let edit = Edit { incarnation: incarnation(node), ..Edit::default() };
        let order = match world.rng.random_range(0..12) {
            0 | 1 if may_lose => return self.lose(world, node),
            2..5 if !self.shape.is_leader_mode => self.add(world),
            5 | 6 => Edit { duty: Some(Duty::Leave), ..edit }.into(),
            7 => Edit { duty: Some(Duty::Drain), ..edit }.into(),
            8 => Edit { zone: Some(format!("z{}", world.rng.random_range(0..4))), ..edit }.into(),
            9 => Edit { capacity: Some(world.rng.random_range(1..5)), ..edit }.into(),
            _ => {
                let stays = |node| Edit { incarnation: incarnation(node), duty: Some(Duty::Own), ..Edit::default() };
                Order { edits: members.into_iter().map(stays).collect(), ..Order::default() }
            }
        };
        let asked = world.any_node();
        world.propose(asked, order);
    }

    fn add(&mut self, world: &mut World) -> Order {
        self.spare.take_if(|spare| world.layout_of(*spare).is_some());
        if self.spare.is_none() && world.count() < GROWN {
            self.spare = Some(world.add_machine());
        }
        Order { newcomers: self.spare.into_iter().map(member).collect(), ..Order::default() }
    }

    fn lose(&mut self, world: &mut World, node: usize) {
        // A write with W=1 may be lost with one disk.
        if world.facts().lost.is_some() || self.shape.has_own_quorums || !world.judge().damage.allows_loss() {
            return;
        }
        let mut unnoticed_ms = 400;
        match world.rng.random_range(0..4) {
            // A node that lives on answers reads with R=1 alone until it hears of it (docs/members.md).
            0 if self.shape.config.read_quorum > 1 => {}
            1 | 2 if world.roll_back(node) => unnoticed_ms = 3_000,
            _ => world.destroy(node),
        }
        world.judge_mut().facts.lost = Some(node);
        self.repair_at = world.now.plus(world.rng.random_range(0..unnoticed_ms));
    }

    /// The cluster has come to rest, so it can afford to lose a disk again.
    pub fn allow_loss(&mut self, world: &mut World) {
        self.heir = None;
        if let Some(lost) = world.judge_mut().facts.lost.take() {
            world.judge_mut().facts.also_lost.insert(lost);
            world.destroy(lost);
        }
    }

    /// Switches off what may be, and has the lost node replaced or removed. This goes on when the faults have ended.
    pub fn repair(&mut self, world: &mut World) {
        world.switch_off_spent();
        if !self.shape.changes_members || world.now < self.repair_at {
            return;
        }
        self.repair_at = world.now.plus(AGAIN_MS);
        // The only node that knew of a chosen layout may have crashed. The next change finishes that one first.
        let newest = Some(world.facts().layout.version);
        let is_forgotten = world.present().into_iter().all(|node| world.layout_version(node) < newest);
        if is_forgotten {
            let asked = world.any_node();
            world.propose(asked, Order { move_rate: Some(MOVE_RATE_DEFAULT + world.now.0), ..Order::default() });
        }
        let Some(lost) = world.facts().lost.filter(|lost| is_forgotten || world.members().contains(lost)) else {
            return;
        };
        let layout = &world.facts().layout;
        let is_owner = |node: &usize| *node != lost && layout.duty(incarnation(*node)) == Duty::Own;
        let are_enough = world.members().into_iter().filter(is_owner).count() >= layout.replication_factor as usize;
        if self.heir.is_none() && !(self.shape.is_thrifty && are_enough) && world.rng.random_range(0..2) == 0 {
            self.heir = Some(world.add_machine());
        }
        let newcomers =
            self.heir.map(|heir| Member { incarnation: incarnation(heir), ..member(lost) }).into_iter().collect();
        let asked = world.any_node();
        world
            .propose(asked, Order { lost: vec![incarnation(lost)], newcomers, accepts_loss: true, ..Order::default() });
    }
}
