//! Brings the state of a put to the disks of its row, and tells the client when enough of them have it.
//! Invariant: no success leaves before `w` slots have the write on disk, under one row.
//! Not here: what the put writes (`put`).

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;

use super::large::{Sent, WholeCopy};
use super::{PutStart, merge};
use crate::base::id::{CommitNo, Incarnation, Key, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::base::time::Time;
use crate::data::causality::State;
use crate::data::record::state_hash;
use crate::node::Node;
use crate::serve::coordinator::{Role, Waiting, last_hopes};
use crate::serve::kinds;
use crate::serve::quorum::Quorum;
use crate::serve::replica::replica;
use crate::shared::Shared;
use crate::shared::effect::{Achieved, Coordinator, Event, Failure, Origin, Put, Reply};
use crate::shared::message::{Message, Purpose, Refusal, Replicate};
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;

/// A put whose state is being replicated.
#[derive(Debug)]
pub(crate) struct PutOp {
    origin: Origin,
    pub(crate) key: Key,
    partition: PartitionId,
    copy: Sent,
    /// The hash of those bytes, which an acknowledgement names.
    hash: u64,
    /// The whole state, once a node has needed it in the place of a patch.
    whole: Option<WholeCopy>,
    purpose: Purpose,
    quorum: Quorum,
    pub(crate) waiting: Waiting,
    fallbacks: VecDeque<Incarnation>,
    /// The owners that could not be reached when the copies were sent, if no client may repeat this put.
    skipped: Vec<Incarnation>,
    is_local_pending: bool,
    /// The owner whose copy this node holds, if it is not an owner itself.
    stands_for: Option<Incarnation>,
    has_replied: bool,
    /// Whether it is a transaction that only the first owner runs.
    is_ordered: bool,
    /// Whether an owner has refused because its record is damaged.
    has_met_damage: bool,
    deadline: Time,
    /// Whether it has certainly found everything that it had to replace.
    has_found_all: bool,
    /// What the client hears of a success, except how many nodes took part.
    reply: Reply,
    /// The covered puts that go with the state.
    applied: Bytes,
    pub(crate) gate: Option<CommitNo>,
}

impl PutOp {
    fn new(shared: &Shared, start: PutStart, reply: Reply, copy: Sent, applied: Option<Bytes>) -> PutOp {
        let PutStart { origin, put, deadline, is_read_strict, .. } = start;
        let partition = shared.partition_of(&put.key);
        PutOp {
            origin,
            partition,
            hash: state_hash(&copy.bytes),
            whole: None,
            purpose: merge::purpose(&put, &copy.bytes),
            quorum: Quorum::new(put.w, shared.is_sloppy()).anew(shared.moving(partition)),
            waiting: Waiting::default(),
            fallbacks: VecDeque::new(),
            skipped: Vec::new(),
            is_local_pending: true,
            stands_for: None,
            has_replied: false,
            is_ordered: put.write.coordinator() == Coordinator::FirstOwner,
            has_met_damage: false,
            deadline,
            // Nobody knows what the earlier attempt of a retry had read.
            has_found_all: !shared.is_sloppy()
                || !put.write.replaces_what_it_finds()
                || (is_read_strict && applied.is_none()),
            reply,
            applied: applied.unwrap_or_default(),
            gate: None,
            copy,
            key: put.key,
        }
    }

    /// Whether a fallback is to hold the state of a large key. It has no base for a patch, so it gets all of it.
    fn gives_whole_hint(&mut self, shared: &mut Shared) -> bool {
        let here = self.is_local_pending.then_some((shared.me(), self.stands_for));
        let is_needed =
            shared.is_sloppy() && !self.has_replied && !self.quorum.is_reached_with(self.waiting.hopeful().chain(here));
        if is_needed && !self.fallbacks.is_empty() && self.whole.is_none() {
            self.whole = self.copy.whole_copy(shared);
        }
        is_needed && self.whole.is_some()
    }

    /// Whether another region may get a write that `target` has missed, and that a move then drops from this node.
    fn may_go_with_move(&self, shared: &Shared, target: Incarnation) -> bool {
        let takes_over = shared.moving(self.partition).iter().any(|slot| slot.names(shared.me()) && slot.names(target));
        match self.copy.is_patch() {
            true => takes_over || !shared.stores(self.partition),
            false => takes_over && shared.is_shared(&self.key),
        }
    }

    /// The state for which it collects copies.
    pub(crate) fn state_under_way(&self) -> Option<State> {
        Some(self.copy.state())
    }

    pub(crate) fn ordered_partition(&self) -> Option<PartitionId> {
        self.is_ordered.then_some(self.partition)
    }

    /// Whether nothing more can come of this put. After the reply it no longer waits for late
    /// replicas, because others have taken their places.
    fn is_over(&self) -> bool {
        if self.has_replied { self.waiting.are_all_late() } else { self.waiting.is_empty() && !self.is_local_pending }
    }
}

impl Node {
    /// Sends the whole state to every other primary, or to the node that stands in for it.
    /// `applied`: the covered puts that go with it, if an earlier attempt had applied this put.
    pub(super) fn replicate(
        &mut self,
        store: &mut dyn Store,
        mut start: PutStart,
        state: &State,
        encoded: Bytes,
        applied: Option<Bytes>,
    ) -> Result<(), StoreError> {
        let (put, was_applied) = (&start.put, applied.is_some());
        let reply = start.reply.take().unwrap_or_else(|| reply_to(&self.shared, put, state, was_applied));
        let is_fresh = (!was_applied || put.write.is_repair()) && start.role == Role::Primary;
        let copy = if is_fresh { Sent::of(&self.shared, put, state, encoded) } else { Sent::whole(encoded) };
        let (release, role) = (release_of(put, state, was_applied), start.role);
        self.send_copies(store, PutOp::new(&self.shared, start, reply, copy, applied), state, role, release)
    }

    /// The same for a key that lies in pages at this owner.
    pub(super) fn replicate_large(
        &mut self,
        store: &mut dyn Store,
        start: PutStart,
        (copy, reply): (Sent, Reply),
        release: Release,
    ) -> Result<(), StoreError> {
        let op = PutOp::new(&self.shared, start, reply, copy, None);
        self.send_copies(store, op, &State::default(), Role::Primary, release)
    }

    /// Gives the put its number, and asks the nodes of its row. Only a fallback needs `state`, for its own hint.
    fn send_copies(
        &mut self,
        store: &mut dyn Store,
        mut op: PutOp,
        state: &State,
        role: Role,
        release: Release,
    ) -> Result<(), StoreError> {
        let (me, id, primaries) =
            (self.shared.me(), self.shared.outbox.new_op(Owner::Put).number, self.shared.named(op.partition));
        self.shared.runs(op.origin, id);
        self.answered.extend(op.has_replied.then_some(id));
        op.fallbacks = self.shared.fallbacks(op.partition).into();
        op.fallbacks.retain(|node| *node != me);
        let mut missing: Vec<Incarnation> = Vec::new();
        for primary in primaries.iter().copied().filter(|p| *p != me) {
            if self.shared.peers.is_reachable(primary) {
                self.ask_replica(&mut op, id, primary, None, release);
            } else {
                missing.push(primary);
            }
        }
        op.skipped = if op.key.kind().is_retriable() { Vec::new() } else { missing.clone() };
        if role == Role::Fallback {
            let target = if missing.is_empty() { primaries.first().copied() } else { Some(missing.remove(0)) };
            let Some(target) = target else { return Ok(()) };
            op.stands_for = Some(target);
            if self.keep_hint(store, target, &op.key, state)?.is_err() {
                // The write would rest on our own hint. Without it this node is no replica of this
                // put.
                op.is_local_pending = false;
            }
        }
        self.shared.opened_in_batch(Owner::Put.op(id));
        let is_any_missing = !missing.is_empty();
        for target in missing {
            self.ask_fallback(store, &mut op, id, target, release)?;
        }
        if is_any_missing {
            self.write_last_hopes(&mut op, id, release);
        }
        self.puts.insert(id, Box::new(op));
        self.advance_put(id);
        Ok(())
    }

    /// Counts the copies of the puts in these partitions anew, under their new rows. State and dot stay.
    pub(crate) fn restart_puts(
        &mut self,
        store: &mut dyn Store,
        changed: &BTreeSet<PartitionId>,
    ) -> Result<(), StoreError> {
        let stale: Vec<_> = self.puts.extract_if(.., |_, op| changed.contains(&op.partition)).collect();
        for (id, mut op) in stale {
            self.shared.timers.remove(Owner::Put.op(id));
            self.answered.remove(&id);
            if self.shared.is_former() {
                if !op.has_replied {
                    self.shared.respond(op.origin, Release::Now, Err(op.quorum.failure(false, true)));
                }
                continue;
            }
            if !planted(Bug::AnswersOfTwoRowsAdded) {
                op.quorum = op.quorum.anew(self.shared.moving(op.partition));
            }
            let state = if op.copy.is_patch() { State::default() } else { op.copy.state() };
            if op.copy.is_patch() && op.whole.is_none() && !self.shared.is_owner(&op.key) {
                op.whole = op.copy.whole_copy(&mut self.shared);
            }
            let stands_in =
                op.stands_for.take().is_some() && self.shared.fallbacks(op.partition).contains(&self.shared.me());
            (op.waiting, op.gate, op.is_local_pending) =
                (Waiting::default(), None, stands_in || self.shared.stores(op.partition));
            if self.shared.stores(op.partition) {
                match replica!(self, store).load_for(&op.key, &state)? {
                    Ok(local) => drop(replica!(self, store).merge_data(&op.key, local, &state)?),
                    Err(_) => (op.is_local_pending, op.has_met_damage) = (false, true),
                }
            }
            self.send_copies(
                store,
                *op,
                &state,
                if stands_in { Role::Fallback } else { Role::Primary },
                Release::AfterSync,
            )?;
        }
        Ok(())
    }

    fn ask_replica(
        &mut self,
        op: &mut PutOp,
        id: u64,
        to: Incarnation,
        hint_for: Option<Incarnation>,
        release: Release,
    ) {
        op.waiting.ask(to, self.shared.now(), hint_for);
        let copy = copy_of(&self.shared, op, id, hint_for);
        self.shared.outbox.send(release, to, copy);
    }

    /// The request of this put that `to` has not answered, made anew.
    pub(crate) fn pending_copy(&self, id: u64, to: Incarnation) -> Option<Message> {
        let op = self.puts.get(&id)?;
        Some(copy_of(&self.shared, op, id, op.waiting.asked(to)?.stands_for))
    }

    /// Asks the next live fallback to hold the state for `target`. If there is none, or no time is
    /// left, this node keeps a surplus hint, which never counts.
    fn ask_fallback(
        &mut self,
        store: &mut dyn Store,
        op: &mut PutOp,
        id: u64,
        target: Incarnation,
        release: Release,
    ) -> Result<(), StoreError> {
        let is_skipped = op.copy.is_patch() && !op.gives_whole_hint(&mut self.shared);
        while self.shared.now() < op.deadline
            && !is_skipped
            && let Some(node) = op.fallbacks.pop_front()
        {
            if self.shared.peers.is_reachable(node) {
                self.ask_replica(op, id, node, Some(target), release);
                return Ok(());
            }
        }
        if target == self.shared.me() {
            return Ok(());
        }
        if !op.copy.is_patch() {
            if self.keep_hint(store, target, &op.key, &op.copy.state())?.is_ok() {
                return Ok(());
            }
            self.shared.outbox.observe(Event::HintDropped(target));
        }
        self.antientropy.mark_dirty(op.partition);
        if op.may_go_with_move(&self.shared, target) {
            self.regions.missed_move.note(store);
        }
        Ok(())
    }

    /// Sends the state to owners that are suspected, if the put needs them. They count as late from
    /// the start, because their stand-ins have been asked.
    fn write_last_hopes(&mut self, op: &mut PutOp, id: u64, release: Release) {
        if op.has_replied || self.shared.now() >= op.deadline {
            return;
        }
        let here = op.is_local_pending.then_some((self.shared.me(), op.stands_for));
        for owner in last_hopes(&self.shared, self.shared.named(op.partition), &op.quorum, &op.waiting, here) {
            self.ask_replica(op, id, owner, None, release);
            op.waiting.replace(owner, false);
        }
    }

    /// Sends the state to skipped owners that have returned, if the put needs them. In a rollout, a slow put can miss
    /// one owner at its start and lose the next at its end. Other puts may fail then, because their clients repeat them.
    fn write_to_returned(&mut self, op: &mut PutOp, id: u64) {
        if op.skipped.is_empty() || op.has_replied || self.shared.now() >= op.deadline {
            return;
        }
        let here = op.is_local_pending.then_some((self.shared.me(), op.stands_for));
        if op.quorum.is_reached_with(op.waiting.hopeful().chain(here)) || planted(Bug::ReturnedOwnerIsNotAsked) {
            return;
        }
        let has_returned = |owner: &mut Incarnation| self.shared.peers.is_reachable(*owner);
        for owner in op.skipped.extract_if(.., has_returned).collect::<Vec<_>>() {
            if !op.waiting.waits_for(owner) {
                self.ask_replica(op, id, owner, None, Release::AfterSync);
                op.waiting.replace(owner, false);
            }
        }
    }

    pub(crate) fn on_put_stored_here(&mut self, id: u64) {
        let me = self.shared.me();
        let Some(op) = self.puts.get_mut(&id) else { return };
        if std::mem::take(&mut op.is_local_pending) {
            op.quorum.add(me, op.stands_for);
        }
        self.advance_put(id);
    }

    /// Asks another node in place of `from`, which did not keep the state.
    pub(crate) fn on_put_refused(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        id: u64,
        reason: Refusal,
    ) -> Result<(), StoreError> {
        // An owner has no space only if its disk is full.
        if reason == Refusal::HintsFull && self.puts.get(&id).is_some_and(|put| put.waiting.waits_for_owner(from)) {
            self.admission.note_full(from, self.shared.now());
        }
        if let Some(put) = self.puts.get_mut(&id) {
            put.has_met_damage |= reason == Refusal::Damaged;
        }
        self.replace_in_put(store, id, from, true)
    }

    pub(crate) fn on_put_ack(&mut self, from: Incarnation, id: u64, hash: u64) {
        let Some(op) = self.puts.get_mut(&id) else { return };
        if op.hash != hash && op.whole.as_ref().is_none_or(|whole| whole.hash != hash) {
            return;
        }
        let asked = op.waiting.remove(from);
        if asked.is_some() || planted(Bug::AnswersCountedTwice) {
            op.quorum.add(from, asked.and_then(|asked| asked.stands_for));
        }
        self.advance_put(id);
    }

    /// Finds another stand-in for the owner that `from` was asked for. `from` is late, or, if
    /// `is_gone`, will never keep the state.
    pub(crate) fn replace_in_put(
        &mut self,
        store: &mut dyn Store,
        id: u64,
        from: Incarnation,
        is_gone: bool,
    ) -> Result<(), StoreError> {
        let Some(mut op) = self.puts.remove(&id) else { return Ok(()) };
        if let Some(target) = op.waiting.replace(from, is_gone) {
            self.ask_fallback(store, &mut op, id, target, Release::AfterSync)?;
            self.write_last_hopes(&mut op, id, Release::AfterSync);
        }
        self.write_to_returned(&mut op, id);
        self.puts.insert(id, op);
        self.advance_put(id);
        Ok(())
    }

    /// Replies once the outcome is decided, and forgets the put once nothing more can come of it.
    fn advance_put(&mut self, id: u64) {
        let Some(op) = self.puts.get(&id) else { return };
        if !op.has_replied {
            if op.quorum.is_reached() && self.shared.is_synced(op.gate) {
                let mut achieved = op.quorum.achieved();
                achieved.is_strict &= op.has_found_all;
                self.reply_to_put(id, Ok(op.reply.clone().with_achieved(achieved)));
            } else if op.is_over() && !op.quorum.is_reached() {
                let failure = op.quorum.failure(false, true).blaming_damage(op.has_met_damage);
                self.reply_to_put(id, Err(failure));
            }
        }
        let Some(op) = self.puts.get(&id) else { return };
        if op.has_replied && op.is_over() {
            self.puts.remove(&id);
            self.answered.remove(&id);
            self.shared.timers.remove(Owner::Put.op(id));
            return;
        }
        let late_at = op.waiting.next_late(self.shared.settings.replica_timeout_ms);
        let next = if op.has_replied { late_at } else { Some(late_at.map_or(op.deadline, |at| at.min(op.deadline))) };
        if let Some(at) = next {
            self.shared.timers.set(Owner::Put.op(id), at);
        }
    }

    fn reply_to_put(&mut self, id: u64, outcome: Result<Reply, Failure>) {
        let Some(op) = self.puts.get_mut(&id) else { return };
        op.has_replied = true;
        let origin = op.origin;
        self.answered.insert(id);
        self.shared.respond(origin, Release::Now, outcome);
    }

    pub(crate) fn on_put_timer(&mut self, store: &mut dyn Store, id: u64) -> Result<(), StoreError> {
        let Some(op) = self.puts.get(&id) else { return Ok(()) };
        let late = op.waiting.late(self.shared.now(), self.shared.settings.replica_timeout_ms);
        if self.shared.now() >= op.deadline && !op.has_replied {
            let failure = op.quorum.failure(true, true).blaming_damage(op.has_met_damage);
            self.reply_to_put(id, Err(failure));
        }
        for (node, since) in late {
            self.shared.peers.miss(&mut self.shared.outbox, node, since);
            self.replace_in_put(store, id, node, false)?;
        }
        self.advance_put(id);
        Ok(())
    }
}

fn copy_of(shared: &Shared, op: &PutOp, id: u64, hint_for: Option<Incarnation>) -> Message {
    // Only an owner can be asked for a full patch.
    let whole = op.whole.as_ref().filter(|_| hint_for.is_some() || !shared.is_owner(&op.key));
    Message::Replicate(Replicate {
        op: id,
        key: op.key.clone(),
        state: whole.map_or(&op.copy.bytes, |whole| &whole.bytes).clone(),
        hint_for,
        remaining_ms: shared.remaining(op.deadline),
        purpose: op.purpose,
        applied: op.applied.clone(),
    })
}

/// Only a fresh write may leave before it is synced here.
fn release_of(put: &Put, state: &State, was_applied: bool) -> Release {
    if !was_applied && kinds::may_send_unsynced(put, state) { Release::Now } else { Release::AfterSync }
}

/// What the client of `put` is told of `state`.
pub(super) fn reply_to(shared: &Shared, put: &Put, state: &State, was_applied: bool) -> Reply {
    if let Some(reply) = kinds::reply_to_put(shared, put, state, was_applied) {
        return reply;
    }
    let (achieved, live) = (Achieved::default(), state.live(shared.wall_ms()));
    let is_alone = live.iter().all(|p| p.request == put.request);
    let context = if is_alone { state.context().to_token(shared.cluster_id(), &put.key) } else { Bytes::new() };
    Reply::Put { context, siblings: live.len() as u32, achieved, was_applied, by: None }
}
