//! Sends a put that arrived at a node off the key's preference list to a node on that list.
//! Follows Dynamo (SOSP 2007) 5.
//!
//! - The put goes to the first reachable primary. In sloppy mode, if no primary is reachable, it
//!   goes to the first live fallback.
//! - A forwarded put is executed or refused, never forwarded again.
//! - The receiver remembers the forwards it took, because the network may double one. Run twice, a
//!   forward could mint twice and bring back a value that was covered.
//! - A target that is silent for `replica_timeout_ms` is probed, and the other owners with it. If
//!   it does not answer the probe either, the put fails, and its outcome is unknown.
//! - In a cluster with a leader, all puts and strict gets go to it. If it does not take one, or is gone, the
//!   request is not lost but waits for the next leader (`lead/follow`).
//!
//! Not here: other gets, which any node coordinates itself.

use bytes::Bytes;

use super::put::PutStart;
use super::{Role, Route};
use crate::base::id::{Incarnation, Key, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::base::time::Time;
use crate::node::Node;
use crate::serve::lead::{Task, What};
use crate::serve::quorum::Quorum;
use crate::shared::effect::{Event, Failure, Origin, Put, Reply};
use crate::shared::forwarded::{decode_forwarded_outcome, decode_forwarded_put, decode_get, encode_get, encode_put};
use crate::shared::message::Message;
use crate::shared::operation::Owner;
use crate::shared::outbox::Hold;

/// A put that another node coordinates for us.
#[derive(Debug)]
pub(crate) struct ForwardOp {
    origin: Origin,
    /// What the leader was asked for, to ask the next one for the same.
    task: Option<Box<Task>>,
    pub(crate) key: Key,
    /// The request as it was sent.
    bytes: Bytes,
    to: Incarnation,
    needed: u32,
    sent: Time,
    /// When the target was probed, and with it the other owners that the put could go to.
    probed: Option<Time>,
    deadline: Time,
}

impl Node {
    pub(crate) fn forward(&mut self, origin: Origin, put: Put, to: Incarnation, deadline: Time) {
        let (bytes, sent, needed, key) = (encode_put(&put), self.shared.now(), put.w, put.key);
        self.send_forward(ForwardOp { origin, task: None, key, bytes, to, needed, sent, probed: None, deadline });
    }

    /// Sends a task to the leader.
    pub(crate) fn forward_task(&mut self, task: Task, to: Incarnation) {
        let bytes = match &task.what {
            What::Put(put, _) => encode_put(put),
            What::Get => encode_get(&task.key),
        };
        let (origin, deadline, key) = (task.origin, task.deadline, task.key.clone());
        let (sent, needed, task) = (self.shared.now(), self.shared.majority_of_members() as u32, Some(Box::new(task)));
        self.send_forward(ForwardOp { origin, task, key, bytes, to, needed, sent, probed: None, deadline });
    }

    fn send_forward(&mut self, forward: ForwardOp) {
        let ForwardOp { origin, to, deadline, .. } = forward;
        let op = self.shared.outbox.new_op(Owner::Forward).number;
        self.shared.runs(origin, op);
        let message =
            Message::Forward { op, put: forward.bytes.clone(), remaining_ms: self.shared.remaining(deadline) };
        self.shared.outbox.observe(Event::Forwarded(to));
        self.shared.outbox.send(Hold::Now, to, message);
        self.forwards.insert(op, forward);
        self.arm_forward(op, deadline);
    }

    /// The forward that `to` has not answered, made anew. It keeps its number, so it runs only once.
    pub(crate) fn open_forward(&self, op: u64, to: Incarnation) -> Option<Message> {
        let forward = self.forwards.get(&op).filter(|forward| forward.to == to)?;
        Some(Message::Forward { op, put: forward.bytes.clone(), remaining_ms: self.shared.remaining(forward.deadline) })
    }

    fn arm_forward(&mut self, op: u64, deadline: Time) {
        self.shared
            .timers
            .set(Owner::Forward.op(op), deadline.min(self.shared.now().plus(self.shared.settings.replica_timeout_ms)));
    }

    pub(crate) fn on_forward(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        at: Time,
        op: u64,
        put: Bytes,
        remaining_ms: u32,
    ) -> Result<(), StoreError> {
        // A forward that the network doubled is answered once. If it ran twice, it could mint
        // twice, or mint after the client was told that it was refused.
        if !self.forwarded_here.insert((from, op)) && !planted(Bug::DoubledForwardRunsTwice) {
            return Ok(());
        }
        let origin = Origin::Forwarded { from, op };
        let deadline = at.plus(u64::from(remaining_ms));
        if let Some(leader) = self.shared.leader() {
            let is_lost =
                leader.incarnation != self.shared.me() || self.shared.not_ready().is_some() || self.shared.is_stopping;
            if is_lost {
                let why = "it does not lead, or not yet".to_owned();
                self.shared.respond(origin, Hold::Now, Err(Failure::NotReady(why)));
                return Ok(());
            }
            if let Some(get) = decode_get(&put) {
                return self.get_led(store, origin, get, deadline);
            }
        }
        let checked = self.check_forwarded(put, at, remaining_ms);
        let (put, context) =
            match checked.and_then(|(put, context)| self.room.check_put(&self.shared, &put).map(|()| (put, context))) {
                Ok(checked) => checked,
                Err(failure) => {
                    self.shared.respond(origin, Hold::Now, Err(failure));
                    return Ok(());
                }
            };
        if self.shared.leader().is_some() {
            return self.put_led(store, origin, put, deadline);
        }
        let partition = self.shared.partition_of(&put.key);
        if matches!(self.route(partition), Route::Here(_)) || planted(Bug::ForwardsTwice) {
            return self.route_put(store, origin, put, context, deadline);
        }
        // The sender has reached no primary, so this node stands in although it might reach one.
        if self.shared.is_sloppy() && self.shared.fallbacks(partition).contains(&self.shared.me()) {
            let role = Role::Fallback;
            return self.coordinate(store, PutStart::new(&self.shared, origin, put, context, role, deadline));
        }
        self.shared.respond(origin, Hold::Now, Err(Failure::NotResponsible));
        Ok(())
    }

    fn check_forwarded(
        &self,
        put: Bytes,
        at: Time,
        remaining_ms: u32,
    ) -> Result<(Put, crate::data::causality::Context), Failure> {
        let mut put =
            decode_forwarded_put(put).map_err(|e| Failure::InvalidArgument(format!("forwarded put: {}", e.0)))?;
        if let Some(why) = self.shared.not_ready() {
            return Err(Failure::NotReady(why.to_owned()));
        }
        if self.shared.is_stopping {
            return Err(Failure::ShuttingDown { maybe_applied: false });
        }
        if self.is_overloaded() {
            return Err(Failure::Overloaded { in_flight: self.shared.settings.in_flight_max });
        }
        if self.shared.is_expired(at, remaining_ms) {
            let needed = put.w;
            return Err(Failure::DeadlineExceeded { needed, primaries: 0, fallbacks: 0, maybe_applied: false });
        }
        let context = self.check_put(&mut put)?;
        Ok((put, context))
    }

    pub(crate) fn on_forward_reply(&mut self, from: Incarnation, op: u64, outcome: Bytes) {
        if self.forwards.get(&op).is_none_or(|f| f.to != from) {
            return;
        }
        let Some(forward) = self.forwards.remove(&op) else { return };
        self.shared.timers.remove(Owner::Forward.op(op));
        let outcome = decode_forwarded_outcome(outcome).unwrap_or_else(|_| {
            self.shared.outbox.observe(Event::MalformedMessage(from));
            Err(lost(forward.needed, false))
        });
        self.room.note_outcome(from, &outcome, self.shared.now());
        if let Some(mut task) = forward.task
            && let Err(Failure::NotReady(_) | Failure::ShuttingDown { .. }) = outcome
        {
            if matches!(outcome, Err(Failure::ShuttingDown { maybe_applied: true })) {
                task.may_be_done();
            }
            return self.park(*task);
        }
        let outcome = outcome.map(|reply| match reply {
            // A leader of an older release takes a map for a key without a value. No map exists yet then.
            Reply::Get { achieved, by, .. } if forward.key.is_map() => {
                Reply::Map { entries: Vec::new(), achieved, was_applied: false, by }
            }
            reply => reply,
        });
        self.shared.respond(forward.origin, Hold::Now, outcome);
    }

    /// A coordinator may need long for a put, but a live one answers a probe. If the target does
    /// not, it is suspected, and the client gets an error.
    ///
    /// The other owners are probed together with it, because a cut that hides one may hide all of
    /// them. Probing each only when its turn comes would cost a second for each.
    pub(crate) fn on_forward_timer(&mut self, op: u64) {
        let now = self.shared.now();
        let Some(forward) = self.forwards.get_mut(&op) else { return };
        let partition = forward.key.partition(self.shared.settings.cluster.partitions);
        let (needed, to, deadline) = (forward.needed, forward.to, forward.deadline);
        let is_alive = self.shared.peers.answered_at(to) > forward.sent;
        let probed = std::mem::replace(&mut forward.probed, (!is_alive).then_some(now));
        if is_alive {
            forward.sent = now;
        }
        if now >= deadline {
            return self.fail_forward(op, lost(needed, true));
        }
        if let Some(probed) = probed.filter(|_| !is_alive) {
            self.shared.peers.suspect(&mut self.shared.outbox, to);
            let is_silent = |owner: &Incarnation| self.shared.peers.answered_at(*owner) < probed;
            let silent: Vec<Incarnation> = self.reachable_owners(partition).filter(is_silent).collect();
            silent.into_iter().for_each(|owner| self.shared.peers.suspect(&mut self.shared.outbox, owner));
        }
        if !self.shared.peers.is_reachable(to) {
            return self.fail_forward(op, lost(needed, false));
        }
        if !is_alive {
            let others: Vec<Incarnation> = self.reachable_owners(partition).filter(|owner| *owner != to).collect();
            std::iter::once(to).chain(others).for_each(|asked| self.fence.ask(&mut self.shared, asked));
        }
        self.arm_forward(op, deadline);
    }

    fn reachable_owners(&self, partition: PartitionId) -> impl Iterator<Item = Incarnation> {
        self.shared.primaries(partition).into_iter().filter(|owner| self.shared.peers.is_reachable(*owner))
    }

    pub(crate) fn fail_forwards_to(&mut self, peer: Incarnation) {
        let lost_ops: Vec<(u64, u32)> =
            self.forwards.iter().filter(|(_, f)| f.to == peer).map(|(op, f)| (*op, f.needed)).collect();
        for (op, needed) in lost_ops {
            self.fail_forward(op, lost(needed, false));
        }
    }

    fn fail_forward(&mut self, op: u64, failure: Failure) {
        let Some(forward) = self.forwards.remove(&op) else { return };
        self.shared.timers.remove(Owner::Forward.op(op));
        match forward.task {
            Some(mut task) if self.shared.now() < task.deadline => {
                task.may_be_done();
                self.park(*task);
            }
            _ => self.shared.respond(forward.origin, Hold::Now, Err(failure)),
        }
    }

    /// Takes back what the last leader was asked for. Nobody knows whether it was done.
    pub(crate) fn take_back_forwards(&mut self) -> Vec<Task> {
        let mut taken = Vec::new();
        for (op, forward) in std::mem::take(&mut self.forwards) {
            match forward.task {
                Some(mut task) => {
                    self.shared.timers.remove(Owner::Forward.op(op));
                    task.may_be_done();
                    taken.push(*task);
                }
                None => {
                    self.forwards.insert(op, forward);
                }
            }
        }
        taken
    }
}

/// The failure when the coordinator is gone or late: nobody knows what it did.
fn lost(needed: u32, is_late: bool) -> Failure {
    Quorum::new(needed, true).failure(is_late, true)
}
