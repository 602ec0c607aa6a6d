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

use super::answer;
use super::request::{Task, What};
use super::version::{self, Expected};
use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::base::time::Time;
use crate::node::Node;
use crate::serve::replica::load;
use crate::shared::effect::{Achieved, Failure, Get, Origin, Put, ReadMode};
use crate::shared::outbox::Hold;

/// How long a parked request waits until it is tried again.
const AGAIN_MS: u64 = 50;
/// How long too few nodes must be reachable until requests are refused at once.
const ALONE_MS: u64 = 2_000;

impl Node {
    /// A client reads.
    pub(crate) fn get_led(
        &mut self,
        store: &mut dyn Store,
        origin: Origin,
        get: Get,
        deadline: Time,
    ) -> Result<(), StoreError> {
        let leads = self.shared.leader().is_some_and(|leader| leader.incarnation == self.shared.me());
        let is_own = get.mode == ReadMode::Eventual
            && self.shared.is_primary(self.shared.partition_of(&get.key), self.shared.me());
        if !(is_own || (leads && planted(Bug::LeaderReadsUnconfirmed))) {
            return self.ask_leader(store, Task::new(origin, get.key, What::Get, deadline));
        }
        let age_ms = self.age_ms();
        let max_age_ms = get.max_age_ms;
        if max_age_ms > 0 && age_ms.is_none_or(|age| age > max_age_ms.into()) {
            self.shared.respond(origin, Hold::Now, Err(Failure::TooOld { age_ms, max_age_ms }));
            return Ok(());
        }
        let Ok(local) = load(store, &get.key)? else {
            return self.ask_leader(store, Task::new(origin, get.key, What::Get, deadline));
        };
        let state = local.record.state;
        let achieved = Achieved { primaries: 1, fallbacks: 0, is_strict: false, nodes: vec![self.shared.me()] };
        let mut reply = answer::shown(&get.key, &state, self.shared.wall_ms(), self.shared.cluster_id(), achieved);
        *reply.by() = self.shared.signature(age_ms);
        self.shared.respond(origin, Hold::Batch, Ok(reply));
        Ok(())
    }

    /// A client writes, and its request was checked.
    pub(crate) fn put_led(
        &mut self,
        store: &mut dyn Store,
        origin: Origin,
        put: Put,
        deadline: Time,
    ) -> Result<(), StoreError> {
        let expected = match put.context.is_empty() {
            true => Ok(Expected::Anything),
            false => version::from_token(&put.context, self.shared.cluster_id(), &put.key).map(Expected::Value),
        };
        match expected {
            Ok(expected) => {
                let key = put.key.clone();
                self.ask_leader(store, Task::new(origin, key, What::Put(Box::new(put), expected), deadline))
            }
            Err(error) => {
                self.shared.respond(origin, Hold::Now, Err(Failure::BadContext(error.0.to_owned())));
                Ok(())
            }
        }
    }

    /// Has the leader do a task, wherever it is.
    fn ask_leader(&mut self, store: &mut dyn Store, task: Task) -> Result<(), StoreError> {
        let Some(leader) = self.shared.leader() else { return Ok(()) };
        if self.is_alone() {
            self.refuse_alone(task);
        } else if leader.incarnation == self.shared.me() {
            return self.lead(store, task);
        } else if self.hears_leader() {
            self.forward_task(task, leader.incarnation);
        } else {
            self.park(task);
        }
        Ok(())
    }

    /// Keeps a request until there is a leader.
    pub(crate) fn park(&mut self, task: Task) {
        if let Origin::Client(token) = task.origin
            && task.what.is_retry()
            && !planted(Bug::EarlierLeaderForgotten)
        {
            self.shared.outbox.doubt(token);
        }
        if self.lead.parked.is_empty() {
            self.lead.retry_at = self.shared.now().plus(AGAIN_MS);
        }
        self.lead.parked.push(task);
    }

    /// Refuses the requests that wait for a leader, because none will hear this node again.
    pub(crate) fn refuse_parked(&mut self) {
        for task in std::mem::take(&mut self.lead.parked) {
            self.shared.respond(task.origin, Hold::Now, Err(Failure::ShuttingDown { maybe_applied: false }));
        }
    }

    /// Tries parked requests again.
    pub(super) fn unpark(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        let now = self.shared.now();
        if self.lead.parked.is_empty() || now < self.lead.retry_at {
            return Ok(());
        }
        self.lead.retry_at = now.plus(AGAIN_MS);
        for task in std::mem::take(&mut self.lead.parked) {
            if now >= task.deadline {
                let failure = self.too_late(0, false).blaming_damage(task.heals_by.is_some());
                self.shared.respond(task.origin, Hold::Now, Err(failure));
            } else {
                self.ask_leader(store, task)?;
            }
        }
        Ok(())
    }

    /// Notes whether so few members can be reached that nobody here can lead or hear a leader.
    pub(super) fn note_company(&mut self) {
        let (is_alone, now) = (self.company() < self.shared.majority_of_members(), self.shared.now());
        self.lead.alone_since = is_alone.then(|| self.lead.alone_since.unwrap_or(now));
    }

    /// How many members are with this node, itself included.
    fn company(&self) -> usize {
        // A node that does not hear the leader asks all others, and so does the leader. A link may be open
        // although nobody answers.
        let asks_all =
            self.lead.lost_since.is_some() || self.shared.leader().is_some_and(|l| l.incarnation == self.shared.me());
        let heard = self.shared.other_members().into_iter().filter(|member| self.hears(*member)).count() + 1;
        if asks_all { heard.min(self.reachable_members()) } else { self.reachable_members() }
    }

    fn reachable_members(&self) -> usize {
        self.shared.other_members().into_iter().filter(|member| self.shared.peers.is_reachable(*member)).count() + 1
    }

    fn is_alone(&self) -> bool {
        self.lead.alone_since.is_some_and(|since| self.shared.now() >= since.plus(ALONE_MS))
    }

    fn refuse_alone(&mut self, task: Task) {
        let needed = self.shared.majority_of_members() as u32;
        // A member that has returned since the last tick had no part in this refusal.
        let primaries = (self.company() as u32).min(needed.saturating_sub(1));
        let failure = Failure::QuorumNotReached { needed, primaries, fallbacks: 0, maybe_applied: false };
        self.shared.respond(task.origin, Hold::Now, Err(failure));
    }

    /// This node goes away. If it leads, it asks another member to take over, so that clients wait less.
    pub(crate) fn hand_over(&mut self) {
        let leads =
            self.shared.leader().is_some_and(|leader| leader.incarnation == self.shared.me() && !leader.is_unsafe);
        let heir = self
            .shared
            .other_members()
            .into_iter()
            .find(|member: &Incarnation| self.shared.peers.is_reachable(*member));
        if leads && let Some(heir) = heir {
            self.shared.outbox.send(Hold::Now, heir, crate::shared::message::Message::LeadTake);
        }
    }
}
