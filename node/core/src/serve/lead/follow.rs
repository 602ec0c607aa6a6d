//! What any node of a cluster with a leader does for its clients: it answers eventual reads from its own
//! disk, and has the leader answer the rest.
//!
//! - While there is no leader, requests are *parked*. So most clients see a change of the leader only as a
//!   slow answer.
//! - If a leader is gone, nobody knows whether it did the puts that it had. The next leader gets them as
//!   retries, and finds out. If it refuses them instead, the client hears that they may have been applied.
//!
//! Invariant: a parked request is answered by its deadline. If too few nodes can be reached to have a
//! leader, it is refused sooner.

use super::request::{Task, What};
use super::version::{self, Expected};
use super::{Lead, answer};
use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};
use crate::base::store::StoreError;
use crate::base::time::Time;
use crate::serve::coordinator::Forwards;
use crate::serve::replica::{Replica, load};
use crate::shared::Shared;
use crate::shared::effect::{Achieved, Failure, Get, Origin, Put, ReadMode};
use crate::shared::outbox::Release;

/// How long a parked request waits until it is tried again.
const AGAIN_MS: u64 = 50;
/// How long too few nodes must be reachable until requests are refused at once.
const ALONE_MS: u64 = 2_000;

impl Lead {
    /// A client reads.
    pub(crate) fn get(
        &mut self,
        replica: &mut Replica,
        forwards: &mut Forwards,
        origin: Origin,
        get: Get,
        deadline: Time,
    ) -> Result<(), StoreError> {
        let leads = replica.shared.leader().is_some_and(|leader| leader.incarnation == replica.shared.me());
        let is_own = get.mode == ReadMode::Eventual
            && replica.shared.is_primary(replica.shared.partition_of(&get.key), replica.shared.me());
        if !(is_own || (leads && planted(Bug::LeaderReadsUnconfirmed))) {
            return self.ask_leader(replica, forwards, Task::new(origin, get.key, What::Get, deadline));
        }
        let age_ms = self.age_ms(replica.shared);
        let max_age_ms = get.max_age_ms;
        if max_age_ms > 0 && age_ms.is_none_or(|age| age > max_age_ms.into()) {
            replica.shared.respond(origin, Release::Now, Err(Failure::TooOld { age_ms, max_age_ms }));
            return Ok(());
        }
        let Ok(local) = load(replica.store, &get.key)? else {
            return self.ask_leader(replica, forwards, Task::new(origin, get.key, What::Get, deadline));
        };
        let state = local.record.state;
        let achieved = Achieved { primaries: 1, fallbacks: 0, is_strict: false, nodes: vec![replica.shared.me()] };
        let mut reply =
            answer::shown(&get.key, &state, replica.shared.wall_ms(), replica.shared.cluster_id(), achieved);
        *reply.by() = replica.shared.signature(age_ms);
        let gate = replica.shared.read_gate(replica.store, replica.store.id_of(&get.key.storage_key()));
        replica.shared.respond(origin, Release::After(gate), Ok(reply));
        Ok(())
    }

    /// A client writes, and its request was checked.
    pub(crate) fn put(
        &mut self,
        replica: &mut Replica,
        forwards: &mut Forwards,
        origin: Origin,
        put: Put,
        deadline: Time,
    ) -> Result<(), StoreError> {
        let expected = match put.write.context().is_empty() {
            true => Ok(Expected::Anything),
            false => {
                version::from_token(put.write.context(), replica.shared.cluster_id(), &put.key).map(Expected::Value)
            }
        };
        match expected {
            Ok(expected) => {
                let key = put.key.clone();
                self.ask_leader(replica, forwards, Task::new(origin, key, What::Put(Box::new(put), expected), deadline))
            }
            Err(error) => {
                replica.shared.respond(origin, Release::Now, Err(Failure::BadContext(error.0.to_owned())));
                Ok(())
            }
        }
    }

    /// Has the leader do a task, wherever it is.
    fn ask_leader(&mut self, replica: &mut Replica, forwards: &mut Forwards, task: Task) -> Result<(), StoreError> {
        let Some(leader) = replica.shared.leader() else { return Ok(()) };
        let leads = leader.incarnation == replica.shared.me();
        if let What::Put(put, _) = &task.what
            && let Err(failure) = replica.admission.check_put(replica.shared, put)
            && !(replica.admission.may_pass_on(replica.shared, put)
                && (!leads || self.successor(replica.shared).is_some()))
        {
            replica.shared.respond(task.origin, Release::Now, Err(failure));
        } else if self.is_alone(replica.shared) {
            self.refuse_alone(replica.shared, task);
        } else if leads && self.successor(replica.shared).is_some() && task.what.adds_bytes() {
            self.leave_to_successor(replica.shared, task);
        } else if leads {
            return self.take_task(replica, task);
        } else if self.hears_leader(replica.shared) {
            forwards.send_task(replica.shared, task, leader.incarnation);
        } else {
            self.park(replica.shared, task);
        }
        Ok(())
    }

    /// The member that should lead in place of this node, if this one is full and a majority is better off. A leader with
    /// any other sickness is not heard, so the others replace it by themselves.
    pub(super) fn successor(&self, shared: &Shared) -> Option<Incarnation> {
        let own = shared.health_of(shared.me());
        if !own.is_sick() || !own.can_serve() || planted(Bug::FullLeaderStays) {
            return None;
        }
        let mut better = shared.other_members();
        better.retain(|member| {
            shared.is_present(*member) && self.hears(shared, *member) && shared.health_of(*member) < own
        });
        let is_majority = better.len() >= shared.majority_of_members();
        shared.healthiest(better).filter(|_| is_majority)
    }

    /// Followers keep their own requests for the next leader.
    fn leave_to_successor(&mut self, shared: &mut Shared, task: Task) {
        if matches!(task.origin, Origin::Client(_)) {
            return self.park(shared, task);
        }
        let why = "it is full, and hands over to another leader".to_owned();
        shared.respond(task.origin, Release::Now, Err(Failure::NotReady(why)));
    }

    /// Keeps a request until there is a leader.
    pub(crate) fn park(&mut self, shared: &mut Shared, task: Task) {
        if let Origin::Client(token) = task.origin
            && task.what.is_retry()
            && !planted(Bug::EarlierLeaderForgotten)
        {
            shared.outbox.mark_outcome_unknown(token);
        }
        if self.parked.is_empty() {
            self.retry_at = shared.now().plus(AGAIN_MS);
        }
        self.parked.push(task);
    }

    /// Refuses the requests that wait for a leader, because none will hear this node again.
    pub(crate) fn refuse_parked(&mut self, shared: &mut Shared) {
        for task in std::mem::take(&mut self.parked) {
            shared.respond(task.origin, Release::Now, Err(Failure::ShuttingDown { maybe_applied: false }));
        }
    }

    /// Tries parked requests again.
    pub(crate) fn unpark(&mut self, replica: &mut Replica, forwards: &mut Forwards) -> Result<(), StoreError> {
        let now = replica.shared.now();
        if self.parked.is_empty() || now < self.retry_at {
            return Ok(());
        }
        self.retry_at = now.plus(AGAIN_MS);
        for task in std::mem::take(&mut self.parked) {
            if now >= task.deadline {
                let failure = too_late(replica.shared, 0, false).blaming_damage(task.heals_by.is_some());
                replica.shared.respond(task.origin, Release::Now, Err(failure));
            } else {
                self.ask_leader(replica, forwards, task)?;
            }
        }
        Ok(())
    }

    /// Notes whether so few members can be reached that nobody here can lead or hear a leader.
    pub(super) fn note_isolation(&mut self, shared: &Shared) {
        let (is_alone, now) = (self.count_in_contact(shared) < shared.majority_of_members(), shared.now());
        self.alone_since = is_alone.then(|| self.alone_since.unwrap_or(now));
    }

    /// How many members are with this node, itself included.
    fn count_in_contact(&self, shared: &Shared) -> usize {
        // A node that does not hear the leader asks all others, and so does the leader. A link may be open
        // although nobody answers.
        let asks_all = self.lost_since.is_some() || shared.leader().is_some_and(|l| l.incarnation == shared.me());
        let heard = shared.other_members().into_iter().filter(|member| self.hears(shared, *member)).count() + 1;
        if asks_all { heard.min(reachable_members(shared)) } else { reachable_members(shared) }
    }

    fn is_alone(&self, shared: &Shared) -> bool {
        self.alone_since.is_some_and(|since| shared.now() >= since.plus(ALONE_MS))
    }

    fn refuse_alone(&self, shared: &mut Shared, task: Task) {
        let needed = shared.majority_of_members() as u32;
        // A member that has returned since the last tick had no part in this refusal.
        let primaries = (self.count_in_contact(shared) as u32).min(needed.saturating_sub(1));
        let failure = Failure::QuorumNotReached { needed, primaries, fallbacks: 0, maybe_applied: false };
        shared.respond(task.origin, Release::Now, Err(failure));
    }
}

fn reachable_members(shared: &Shared) -> usize {
    shared.other_members().into_iter().filter(|member| shared.peers.is_reachable(*member)).count() + 1
}

/// This node goes away. If it leads, it asks another member to take over, so that clients wait less.
pub(crate) fn hand_over(shared: &mut Shared) {
    let leads = shared.leader().is_some_and(|leader| leader.incarnation == shared.me() && !leader.is_unsafe);
    let heir = shared.healthiest(shared.other_members().into_iter().filter(|member| shared.reaches(*member)));
    if leads && let Some(heir) = heir {
        shared.outbox.send(Release::Now, heir, crate::shared::message::Message::LeadTake);
    }
}

pub(super) fn too_late(shared: &Shared, primaries: usize, maybe_applied: bool) -> Failure {
    let needed = shared.majority_of_members() as u32;
    Failure::DeadlineExceeded { needed, primaries: primaries as u32, fallbacks: 0, maybe_applied }
}
