//! Sends a put that arrived at a node off the key's preference list to a node on that list.
//! Follows Dynamo (SOSP 2007) 5.
//!
//! - The put goes to the healthiest reachable primary. In sloppy mode, if no primary is reachable, it
//!   goes to the first live fallback.
//! - A forwarded put is executed or refused, never forwarded again.
//! - The receiver remembers the forwards it took, because the network may double one. Run twice, a
//!   forward could mint twice and bring back a value that was covered. It forgets them in a restart, so a
//!   write that has no dedup record names the one process that may run it.
//! - An owner adds its digest to an ordered transaction, which spares the first owner a question.
//! - A target that is silent for `replica_timeout_ms` is probed, and the other owners with it. If
//!   it does not answer the probe either, the put fails, and its outcome is unknown.
//! - In a cluster with a leader, all puts and strict gets go to it. If it does not take one, or is gone, the
//!   request is not lost but waits for the next leader (`lead/follow`).
//!
//! Not here: other gets, which any node coordinates itself.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::put::PutStart;
use super::{Role, Route, route};
use crate::base::id::{Incarnation, Key, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::base::time::Time;
use crate::node::Node;
use crate::serve::kinds;
use crate::serve::lead::{Task, What};
use crate::serve::quorum::Quorum;
use crate::serve::replica::{replica, synced_digest};
use crate::shared::Shared;
use crate::shared::effect::{Coordinator, Event, Failure, Origin, Put};
use crate::shared::forwarded::{decode_forwarded_outcome, decode_forwarded_put, decode_get, encode_get, encode_put};
use crate::shared::message::{ForwardDigest, Message};
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;
use crate::shared::pace::ROUND_TRIPS_OF_UPDATE;

/// The requests that this node has forwarded, by operation.
#[derive(Debug, Default)]
pub(crate) struct Forwards {
    ops: BTreeMap<u64, ForwardOp>,
    /// The nonce and the time in the last reply of each peer.
    clocks: BTreeMap<Incarnation, (u64, Time)>,
}

/// A put that another node coordinates for us.
#[derive(Debug)]
struct ForwardOp {
    origin: Origin,
    /// What the leader was asked for, to ask the next one for the same.
    task: Option<Box<Task>>,
    key: Key,
    /// The request as it was sent.
    bytes: Bytes,
    to: Incarnation,
    /// The nonce of the only process that may run it, or 0.
    receiver: u64,
    needed: u32,
    sent: Time,
    /// When the target was probed, and with it the other owners that the put could go to.
    probed: Option<Time>,
    deadline: Time,
}

impl ForwardOp {
    fn message(&self, shared: &Shared, op: u64, digest: Option<ForwardDigest>) -> Message {
        let (put, remaining_ms) = (self.bytes.clone(), shared.remaining(self.deadline));
        Message::Forward { op, put, remaining_ms, receiver: self.receiver, digest }
    }
}

impl Forwards {
    pub(crate) fn count(&self) -> usize {
        self.ops.len()
    }

    pub(crate) fn has(&self, op: u64) -> bool {
        self.ops.contains_key(&op)
    }

    /// Whether `peer` has yet to answer one.
    pub(crate) fn waits_for(&self, peer: Incarnation) -> bool {
        self.ops.values().any(|op| op.to == peer)
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &Key> {
        self.ops.values().map(|op| &op.key)
    }

    pub(crate) fn send_put(
        &mut self,
        store: &dyn Store,
        shared: &mut Shared,
        origin: Origin,
        put: Put,
        to: Incarnation,
        deadline: Time,
    ) {
        let receiver = if put.key.kind().is_retriable() { 0 } else { shared.peers.nonce_of(to) };
        let digest = self.digest_for(store, shared, &put, (to, receiver));
        let (bytes, sent, needed, key) = (encode_put(&put), shared.now(), put.w, put.key);
        let forward = ForwardOp { origin, task: None, key, bytes, to, receiver, needed, sent, probed: None, deadline };
        self.send(shared, forward, digest);
    }

    /// What this node holds of the key, if it is an owner and has heard the time of the receiver's process.
    fn digest_for(
        &self,
        store: &dyn Store,
        shared: &Shared,
        put: &Put,
        (to, nonce): (Incarnation, u64),
    ) -> Option<ForwardDigest> {
        let counts = put.write.coordinator() == Coordinator::FirstOwner && shared.is_owner(&put.key);
        let (_, after) = *self.clocks.get(&to).filter(|(heard, _)| counts && *heard == nonce)?;
        Some(ForwardDigest { digest: synced_digest(store, shared, store.id_of(&put.key.storage_key()))?, after })
    }

    /// Notes the time in a reply of the process with this nonce.
    pub(crate) fn hear_clock(&mut self, from: Incarnation, nonce: u64, at: Time) {
        self.clocks.insert(from, (nonce, at));
    }

    /// Sends a task to the leader.
    pub(crate) fn send_task(&mut self, shared: &mut Shared, task: Task, to: Incarnation) {
        let bytes = match &task.what {
            What::Put(put, _) => encode_put(put),
            What::Get => encode_get(&task.key),
        };
        let (origin, deadline, key) = (task.origin, task.deadline, task.key.clone());
        let (sent, needed, task) = (shared.now(), shared.majority_of_members() as u32, Some(Box::new(task)));
        let forward = ForwardOp { origin, task, key, bytes, to, receiver: 0, needed, sent, probed: None, deadline };
        self.send(shared, forward, None);
    }

    fn send(&mut self, shared: &mut Shared, forward: ForwardOp, digest: Option<ForwardDigest>) {
        let ForwardOp { origin, to, deadline, .. } = forward;
        let op = shared.outbox.new_op(Owner::Forward).number;
        shared.runs(origin, op);
        let message = forward.message(shared, op, digest);
        shared.outbox.observe(Event::Forwarded(to));
        shared.outbox.send(Release::Now, to, message);
        self.ops.insert(op, forward);
        arm_forward(shared, op, deadline);
    }

    /// The forward that `to` has not answered, made anew. It keeps its number, so it runs only once.
    pub(crate) fn pending_request(&self, shared: &Shared, op: u64, to: Incarnation) -> Option<Message> {
        let forward = self.ops.get(&op).filter(|forward| forward.to == to)?;
        Some(forward.message(shared, op, None))
    }

    /// Takes back what the last leader was asked for. Nobody knows whether it was done.
    pub(crate) fn take_back_tasks(&mut self, shared: &mut Shared) -> Vec<Task> {
        let mut taken = Vec::new();
        for (op, forward) in std::mem::take(&mut self.ops) {
            match forward.task {
                Some(mut task) => {
                    shared.timers.remove(Owner::Forward.op(op));
                    task.may_be_done();
                    taken.push(*task);
                }
                None => {
                    self.ops.insert(op, forward);
                }
            }
        }
        taken
    }
}

impl Node {
    pub(crate) fn on_forward(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        at: Time,
        op: u64,
        (put, digest): (Bytes, Option<ForwardDigest>),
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
                self.shared.respond(origin, Release::Now, Err(Failure::NotReady(why)));
                return Ok(());
            }
            if let Some(get) = decode_get(&put) {
                return self.lead.get(&mut replica!(self, store), &mut self.forwards, origin, get, deadline);
            }
        }
        let (put, context) = match self.check_forwarded(put, at, remaining_ms) {
            Ok(checked) => checked,
            Err(failure) => {
                self.shared.respond(origin, Release::Now, Err(failure));
                return Ok(());
            }
        };
        if self.shared.leader().is_some() {
            return self.lead.put(&mut replica!(self, store), &mut self.forwards, origin, put, deadline);
        }
        let partition = self.shared.partition_of(&put.key);
        if matches!(route(&self.shared, &self.admission, origin, &put), Route::Here(_))
            || put.key.kind().needs_owner()
            || planted(Bug::ForwardsTwice)
        {
            return self.route_put(store, (origin, digest), put, context, deadline);
        }
        // The sender has reached no primary, so this node stands in although it might reach one.
        let space = self.admission.check_put(&mut self.shared, &put);
        if space.is_ok() && self.shared.is_sloppy() && self.shared.fallbacks(partition).contains(&self.shared.me()) {
            let role = Role::Fallback;
            return self.coordinate(store, PutStart::new(&self.shared, origin, put, context, role, deadline));
        }
        self.shared.respond(origin, Release::Now, space.and(Err(Failure::NotResponsible)));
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
        let context = super::checks::check_put(&self.shared, &self.minting, &mut put)?;
        Ok((put, context))
    }

    pub(crate) fn on_forward_reply(&mut self, from: Incarnation, op: u64, outcome: Bytes) {
        if self.forwards.ops.get(&op).is_none_or(|f| f.to != from) {
            return;
        }
        let Some(forward) = self.forwards.ops.remove(&op) else { return };
        self.shared.timers.remove(Owner::Forward.op(op));
        self.shared.pace.answered(forward.sent.until(self.shared.now()) / ROUND_TRIPS_OF_UPDATE);
        let outcome = decode_forwarded_outcome(outcome).unwrap_or_else(|_| {
            self.shared.outbox.observe(Event::MalformedMessage(from));
            Err(lost(forward.needed, false))
        });
        self.admission.note_outcome(from, &outcome, self.shared.now());
        if let Some(mut task) = forward.task
            && let Err(Failure::NotReady(_) | Failure::ShuttingDown { .. }) = outcome
        {
            if matches!(outcome, Err(Failure::ShuttingDown { maybe_applied: true })) {
                task.may_be_done();
            }
            return self.lead.park(&mut self.shared, *task);
        }
        let outcome = outcome.map(|reply| kinds::correct_forwarded_reply(&forward.key, reply));
        self.shared.respond(forward.origin, Release::Now, outcome);
    }

    /// A coordinator may need long for a put, but a live one answers a probe. If the target does
    /// not, it is suspected, and the client gets an error.
    ///
    /// The other owners are probed together with it, because a cut that hides one may hide all of
    /// them. Probing each only when its turn comes would cost a second for each.
    pub(crate) fn on_forward_timer(&mut self, op: u64) {
        let now = self.shared.now();
        let Some(forward) = self.forwards.ops.get_mut(&op) else { return };
        let partition = forward.key.partition(self.shared.settings.cluster.partitions);
        let (needed, to, deadline) = (forward.needed, forward.to, forward.deadline);
        let is_retriable = forward.key.kind().is_retriable() || forward.task.is_some();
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
        let is_gone = match is_retriable {
            true => (probed.is_some() && !is_alive) || !self.shared.is_present(to),
            // Nobody may repeat a transaction, so its client is better off if it waits until gossip calls the owner dead.
            false => !self.shared.peers.is_present(to, now, u64::MAX),
        };
        if is_gone {
            return self.fail_forward(op, lost(needed, false));
        }
        if !is_alive {
            let others: Vec<Incarnation> = self.reachable_owners(partition).filter(|owner| *owner != to).collect();
            std::iter::once(to).chain(others).for_each(|asked| self.fence.ask(&mut self.shared, asked));
        }
        arm_forward(&mut self.shared, op, deadline);
    }

    fn reachable_owners(&self, partition: PartitionId) -> impl Iterator<Item = Incarnation> {
        self.shared.primaries(partition).into_iter().filter(|owner| self.shared.peers.is_reachable(*owner))
    }

    pub(crate) fn fail_forwards_to(&mut self, peer: Incarnation) {
        self.forwards.clocks.remove(&peer);
        let lost_ops: Vec<(u64, u32)> =
            self.forwards.ops.iter().filter(|(_, f)| f.to == peer).map(|(op, f)| (*op, f.needed)).collect();
        for (op, needed) in lost_ops {
            self.fail_forward(op, lost(needed, false));
        }
    }

    fn fail_forward(&mut self, op: u64, failure: Failure) {
        let Some(forward) = self.forwards.ops.remove(&op) else { return };
        self.shared.timers.remove(Owner::Forward.op(op));
        match forward.task {
            Some(mut task) if self.shared.now() < task.deadline => {
                task.may_be_done();
                self.lead.park(&mut self.shared, *task);
            }
            _ => self.shared.respond(forward.origin, Release::Now, Err(failure)),
        }
    }
}

fn arm_forward(shared: &mut Shared, op: u64, deadline: Time) {
    shared.timers.set(Owner::Forward.op(op), deadline.min(shared.now().plus(shared.settings.replica_timeout_ms)));
}

/// The failure when the coordinator is gone or late: nobody knows what it did.
fn lost(needed: u32, is_late: bool) -> Failure {
    Quorum::new(needed, true).failure(is_late, true)
}
