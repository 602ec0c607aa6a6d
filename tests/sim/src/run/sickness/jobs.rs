//! Gives a job its work, and observes from outside who does it and when it is done.

use std::collections::BTreeMap;

use driftkv_core::effect::{Failure, Intent, Put, Write};
use driftkv_core::layout::{Duty, Edit, Order};
use driftkv_core::message::{Message, Purpose, Relay, RelayKind};
use driftkv_core::time::Time;
use rand::seq::IndexedRandom;

use crate::invariants::redis::model::transaction;
use crate::run::Options;
use crate::run::stage::{Set, Stage};
use crate::world::{incarnation, index, member};

/// How often the world is looked at, and how often a client writes.
const LOOK_MS: u64 = 20;
const WRITE_MS: u64 = 260;
/// A write that takes longer has waited for a sick node.
const PROMPT_MS: u64 = 1_000;

/// Something for which one node is chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::VariantArray)]
pub enum Job {
    PutCoordinator,
    FirstOwner,
    Leader,
    Gateway,
    Sender,
    MoveCoordinator,
    ReapCoordinator,
    CopySource,
}

impl Job {
    /// Reaping needs the grant of every member, and the source of a copy may be the only node that has a write.
    pub fn can_move(self) -> bool {
        !matches!(self, Job::ReapCoordinator | Job::CopySource)
    }

    pub fn limit_ms(self) -> u64 {
        if self.is_awaited() { 10_000 } else { 60_000 }
    }

    /// Whether clients or regions wait for it. It then gets one write after the other, and otherwise one task.
    pub fn is_awaited(self) -> bool {
        !matches!(self, Job::MoveCoordinator | Job::ReapCoordinator | Job::CopySource)
    }

    fn set(self) -> Set {
        match self {
            Job::ReapCoordinator => Set::PlainFour,
            Job::FirstOwner => Set::Four,
            Job::Leader => Set::Led,
            Job::Gateway => Set::Regions(&[(1, 1), (3, 3)]),
            Job::Sender => Set::Regions(&[(3, 3), (1, 1)]),
            Job::PutCoordinator | Job::MoveCoordinator | Job::CopySource => Set::PlainFive,
        }
    }
}

/// One job under observation.
pub struct Trial {
    pub stage: Stage,
    /// The node that has the job at first.
    pub victim: usize,
    /// Whether that node has clients too.
    pub asks_victim: bool,
    /// The nodes that have had the job, in order. Each put chooses its coordinator anew, so those are not noted.
    pub holders: Vec<usize>,
    /// Whether a write has ended with an unknown outcome.
    pub has_unknown_outcomes: bool,
    job: Job,
    began: Option<Time>,
    write_at: Time,
    /// When the writes were sent that have not ended, by their tokens.
    open: BTreeMap<u64, Time>,
    /// Until when the job was not done properly.
    disturbed_until: Time,
}

impl Trial {
    pub fn new(seed: u64, job: Job, options: Options) -> Trial {
        let mut stage = Stage::with_default_timers(seed, job.set(), job == Job::FirstOwner, options);
        stage.wait(3_000);
        if !job.is_awaited() {
            stage.overwrite(1);
        }
        // This oracle cannot follow so many writes of one key.
        stage.world.judge_mut().redis = None;
        let Stage { world, map, plain, .. } = &mut stage;
        world.record(match job {
            Job::FirstOwner => |it| matches!(it, Message::Replicate(it) if it.purpose == Purpose::Put),
            Job::MoveCoordinator => |it| matches!(it, Message::Prepare { version: 3.., .. }),
            Job::Sender => |it| matches!(it, Message::Relay(Relay { kind: RelayKind::Check(..), .. })),
            _ => |_| false,
        });
        let victim = match job {
            Job::PutCoordinator | Job::Sender | Job::CopySource => world.owners(0, plain)[0],
            Job::FirstOwner => world.owners(0, map)[0],
            Job::Leader => index(world.layout(0).leader.expect("the cluster has a leader").incarnation),
            Job::Gateway => world.wan.gateway_of(0).expect("the regions are linked"),
            Job::MoveCoordinator | Job::ReapCoordinator => world.members()[0],
        };
        let (began, write_at, open, disturbed_until) = Default::default();
        Trial {
            stage,
            victim,
            asks_victim: false,
            has_unknown_outcomes: false,
            holders: vec![victim],
            job,
            began,
            write_at,
            open,
            disturbed_until,
        }
    }

    /// The victim falls sick now. A job for which nobody waits gets its task.
    pub fn begin(&mut self) {
        self.began = Some(self.stage.world.now);
        let (node, stage) = (self.client_node(), &mut self.stage);
        match self.job {
            Job::MoveCoordinator => {
                let newcomers = vec![member(stage.world.add_machine())];
                stage.world.propose(node, Order { newcomers, ..Order::default() });
            }
            Job::CopySource => {
                let drain = Edit { incarnation: incarnation(self.victim), duty: Some(Duty::Drain), ..Edit::default() };
                stage.world.propose(node, drain.into());
            }
            Job::ReapCoordinator => {
                let delete = Put { write: Write::value(None), r: 0, w: 0, ..stage.put() };
                stage.post(node, &delete.with_intent(Intent::OverwriteAll));
            }
            _ => {}
        }
    }

    /// Lets so many milliseconds pass.
    pub fn observe(&mut self, ms: u64) {
        for _ in 0..ms / LOOK_MS {
            if self.job.is_awaited() && self.stage.world.now >= self.write_at {
                self.write_at = self.stage.world.now.plus(WRITE_MS);
                self.write(self.stage.world.now);
            }
            self.stage.wait(LOOK_MS);
            self.note_holders();
            self.take_replies();
            self.note_progress();
        }
    }

    /// How long the job was not done properly. A task that is still open gets the rest of its time.
    pub fn takeover_ms(&mut self) -> u64 {
        let began = self.began.expect("the victim has fallen sick");
        while self.disturbed_until == self.stage.world.now && began.until(self.disturbed_until) <= self.job.limit_ms() {
            self.observe(LOOK_MS);
        }
        began.until(self.disturbed_until)
    }

    fn client_node(&mut self) -> usize {
        let mut nodes = self.stage.world.members_of(0);
        nodes.retain(|node| *node != self.victim || self.asks_victim);
        *nodes.choose(&mut self.stage.world.rng).expect("one node is well")
    }

    fn write(&mut self, first_at: Time) {
        let (node, stage) = (self.client_node(), &mut self.stage);
        let token = if stage.world.has_regions() {
            let put = stage.shared.put(&stage.plain).with_intent(Intent::OverwriteAll);
            stage.shared.write(&mut stage.world, node, (put, None))
        } else {
            let put = Put { r: 0, w: 0, ..stage.put() }.with_intent(Intent::OverwriteAll);
            let set = Put::of_transaction(stage.map.clone(), &transaction("SET v"), put.request).at_first_owner();
            stage.post(node, if self.job == Job::FirstOwner { &set } else { &put });
            stage.token
        };
        self.open.insert(token, first_at);
    }

    fn note_holders(&mut self) {
        let world = &mut self.stage.world;
        match self.job {
            Job::Leader => self.holders.extend(world.layout(0).leader.map(|it| index(it.incarnation))),
            Job::Gateway => self.holders.extend(world.wan.gateway_of(0)),
            // Any reader may help with a busy key. The sender is the one that the last reader asks about it.
            Job::Sender => {
                let last = world.owners(0, &self.stage.plain)[2];
                self.holders.extend(world.recorded.drain(..).filter(|it| it.from == last).map(|it| it.to));
            }
            _ => self.holders.extend(world.recorded.drain(..).map(|message| message.from)),
        }
        self.holders.dedup();
    }

    fn take_replies(&mut self) {
        for (token, outcome) in std::mem::take(&mut self.stage.world.replies) {
            // A write of a region stays open until it has crossed.
            let has_ended = outcome.is_err() || !self.stage.world.has_regions();
            let Some(first_at) = has_ended.then(|| self.open.remove(&token)).flatten() else { continue };
            match outcome {
                Ok(_) => {}
                // The listener for Redis repeats these, and its client only waits.
                Err(Failure::NotReady(_) | Failure::NotResponsible) if self.job == Job::FirstOwner => {
                    self.write(first_at)
                }
                Err(failure) => {
                    self.has_unknown_outcomes |= failure.maybe_applied();
                    self.disturbed_until = self.disturbed_until.max(first_at.plus(WRITE_MS));
                }
            }
        }
    }

    fn note_progress(&mut self) {
        let Stage { world, plain, .. } = &self.stage;
        if world.has_regions() {
            let far = world.owners(1, plain).into_iter().find(|node| *node != self.victim).expect("one node is well");
            // The token of a write is one more than its number.
            let newest = world.state(far, plain).dots().map(|(_, put)| (put.request.0 >> 64) as u64 + 1).max();
            self.open.retain(|token, _| Some(*token) > newest);
        }
        let reads = |node| world.layout(0).rows().flat_map(|(_, row)| row).any(|slot| slot.reader() == Some(node));
        let is_waiting = match self.job {
            Job::MoveCoordinator => !reads(incarnation(world.count() - 1)),
            Job::CopySource => reads(incarnation(self.victim)),
            Job::ReapCoordinator => world.stored(plain).iter().any(|(_, state)| !state.is_empty()),
            _ => self.open.values().any(|sent_at| sent_at.until(world.now) > PROMPT_MS),
        };
        if is_waiting {
            self.disturbed_until = self.disturbed_until.max(world.now);
        }
    }
}
