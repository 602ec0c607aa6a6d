//! What happens in some runs after the cluster has come to rest. Each *act* has clients and faults as the first
//! part has, and the cluster comes to rest after it. All invariants go on.

use driftkv_core::time::Time;

use super::churn::Churn;
use super::clients::Clients;
use super::faults::Faults;
use super::led::Led;
use super::shape::Shape;
use super::{backup, converge, losses};
use crate::invariants::Invariant;
use crate::world::World;

/// How long clients and faults are busy in an act.
pub const ACT_MS: u64 = 1_500;

/// What is special about an act.
#[derive(Clone, Copy, Debug)]
pub enum Act {
    /// One more disk may be lost, at any moment.
    Loss,
    /// Two disks are lost at once (`losses`).
    DoubleLoss,
    /// The cluster is backed up, destroyed and restored (`backup`).
    Restore,
}

impl Act {
    /// The acts of a seed whose members change.
    pub fn all_of(seed: u64) -> &'static [Act] {
        match seed % 11 {
            0 => &[Act::Loss, Act::Loss],
            1 => &[Act::DoubleLoss, Act::Loss],
            2 => &[Act::Restore],
            3 => &[Act::Restore, Act::Loss],
            _ => &[],
        }
    }
}

/// The clients of a run, with or without a leader.
pub trait Audience {
    /// Takes the answers, and sends new requests.
    fn go_on(&mut self, world: &mut World);
    /// Only takes the answers.
    fn listen(&mut self, world: &mut World);
    /// Judges the history so far, and then forgets the answers from `since` on.
    fn rewind(&mut self, world: &mut World, since: Time);
}

impl Audience for Clients {
    fn go_on(&mut self, world: &mut World) {
        self.hear(world);
        self.act(world);
    }

    fn listen(&mut self, world: &mut World) {
        self.only_hear(world);
    }

    fn rewind(&mut self, world: &mut World, since: Time) {
        self.history.broken().into_iter().for_each(|what| world.breach(Invariant::PromisesAreKept, what));
        self.history.forget(since);
    }
}

impl Audience for Led {
    fn go_on(&mut self, world: &mut World) {
        self.hear(world, true);
        self.act(world);
    }

    fn listen(&mut self, world: &mut World) {
        self.hear(world, false);
    }

    fn rewind(&mut self, world: &mut World, since: Time) {
        self.judge(world);
        self.forget(since);
    }
}

/// All who act on the cluster.
pub struct Cast<'a> {
    pub shape: Shape,
    pub clients: &'a mut dyn Audience,
    pub faults: &'a mut Faults,
    pub churn: &'a mut Churn,
}

impl Cast<'_> {
    /// Plays the acts of the run, if it has any.
    pub fn play(&mut self, world: &mut World) {
        for act in self.shape.sequel {
            if !world.is_sound() {
                return;
            }
            self.churn.allow_loss(world);
            match act {
                Act::Loss => self.go_on(world, ACT_MS, |world, churn| churn.act(world)),
                Act::DoubleLoss => losses::lose_two(self, world),
                Act::Restore => backup::back_up_and_restore(self, world),
            }
            self.come_to_rest(world);
        }
    }

    /// Lets clients and faults go on for so many milliseconds, and calls `also` after each event.
    pub fn go_on(&mut self, world: &mut World, ms: u64, mut also: impl FnMut(&mut World, &mut Churn)) {
        let until = world.now.plus(ms);
        while world.now < until && world.advance() {
            self.clients.go_on(world);
            also(world, self.churn);
            self.faults.disturb(world);
        }
    }

    /// Ends all faults, and calls `also` after each event until it returns true. Returns whether it did in time.
    pub fn calm_until(&mut self, world: &mut World, mut also: impl FnMut(&mut World) -> bool) -> bool {
        world.recover();
        let until = world.now.plus(ACT_MS * 20);
        while world.now < until && world.advance() {
            self.clients.listen(world);
            if also(world) {
                return true;
            }
        }
        false
    }

    fn come_to_rest(&mut self, world: &mut World) {
        if !world.is_sound() {
            return;
        }
        world.recover();
        let Shape { is_leader_mode, keys, .. } = self.shape;
        let hear = |world: &mut World| {
            self.clients.listen(world);
            self.churn.repair(world);
        };
        if is_leader_mode { converge::settle(world, keys, hear) } else { converge::converge(world, keys, hear) }
    }
}
