//! One request at the leader: it reads a majority, decides, and has a majority write the result.
//! Follows ABD (JACM 1995) for reads.
//!
//! - A put of a key that this leader wrote last begins with the decision, because nobody can know more.
//!   It reads all the same if its retry may have come before it (`lineage`). An update or a transaction always reads.
//! - Reads, refusals and recognised retries show a winner. A majority must hold it before they are
//!   answered. That also holds before a put replaces it, because the put notes it as done.
//!
//! Invariant: each phase has an operation number of its own, so that late answers to one never count for
//! the other.

mod ask;
mod write;

use std::collections::BTreeSet;

use bytes::Bytes;

use super::expiry::{check_write_back, tombstone_for};
use super::follow::too_late;
use super::lineage::{adopt_covered, is_outdated};
use super::request::{Task, What};
use super::version::{Expected, refusal};
use super::{Lead, answer};
use crate::base::id::{CommitNo, Incarnation, Key};
use crate::base::planted::{Bug, planted};
use crate::base::store::StoreError;
use crate::base::time::Time;
use crate::data::applied::{self, AppliedPut, Earlier, Evidence};
use crate::data::causality::{Payload, State};
use crate::data::record::state_hash;
use crate::data::winner::winner;
use crate::serve::replica::{Replica, applied_here};
use crate::shared::Shared;
use crate::shared::effect::Reply;
use crate::shared::effect::{Achieved, Event, Failure, Origin, Put};
use crate::shared::message::FetchReply;
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;
use ask::unanswered;

/// How many requests may wait for one key.
const WAITING_MAX: usize = 1_024;

/// What the client hears once a majority holds the state.
#[derive(Clone, Debug)]
enum Answer {
    /// The winner, if it lived at this time of the wall clock, at which the leader decided.
    Shown {
        wall_ms: u64,
    },
    Written {
        was_applied: bool,
    },
    /// The reply that its write has computed.
    Computed(Reply),
    Refused(Failure),
    /// Nothing yet: its put replaces the winner next.
    GoOn,
    /// Nothing yet: the winner has expired, and this tombstone replaces it next.
    Expire(Payload),
    /// Nothing yet: the request begins anew.
    Again,
}

#[derive(Debug)]
enum Phase {
    /// What the members have shown so far, and the hash of each one's state.
    /// `covered`: what the newest writes that they know have covered.
    Reading {
        fold: State,
        known_hash: u64,
        replies: Vec<(Incarnation, u64)>,
        evidence: Evidence,
        covered: Vec<AppliedPut>,
    },
    /// The state that a majority must hold, and who does.
    /// `applied`: the puts whose values it covers.
    Writing {
        state: State,
        encoded: Bytes,
        applied: Bytes,
        holders: BTreeSet<Incarnation>,
        answer: Answer,
        is_new: bool,
    },
}

#[derive(Debug)]
pub(super) struct Op {
    task: Task,
    phase: Phase,
    /// When the members that have not answered are asked again.
    again: Time,
    /// The members that have refused because their records are damaged.
    damaged: BTreeSet<Incarnation>,
}

impl Lead {
    /// Takes a request for the leader, which this node is. Requests for the same key wait for each other.
    pub(super) fn take_task(&mut self, replica: &mut Replica, task: Task) -> Result<(), StoreError> {
        if !self.busy.contains_key(&task.key) {
            return self.begin_task(replica, task);
        }
        let queue = self.waiting.entry(task.key.clone()).or_default();
        if queue.len() >= WAITING_MAX {
            let in_flight = WAITING_MAX as u32;
            replica.shared.respond(task.origin, Release::Now, Err(Failure::Overloaded { in_flight }));
        } else {
            queue.push_back(task);
            self.waiting_count += 1;
        }
        Ok(())
    }

    fn begin_task(&mut self, replica: &mut Replica, task: Task) -> Result<(), StoreError> {
        if replica.shared.now() >= task.deadline {
            replica.shared.respond(task.origin, Release::Now, Err(too_late(replica.shared, 0, false)));
            return self.next_task(replica, &task.key);
        }
        let Some((task, local)) = self.load_or_park(replica, task)? else { return Ok(()) };
        if let What::Put(put, expected) = &task.what
            && (self.own.contains(&task.key) || planted(Bug::LeaderTrustsItsDisk))
            && !put.is_retry
            && !put.key.has_items()
            && (*expected == Expected::Anything || tombstone_for(replica.shared, &local.record.state).is_none())
            && !self.may_follow_its_retry(replica, put, *expected, &local.record.state)
            && refusal(put, *expected, &local.record.state).is_none()
        {
            return self.save(replica, task, local);
        }
        let request = task.what.request();
        let evidence = Evidence {
            was_applied: false,
            puts: match request {
                Some(request) => applied_here(
                    replica.store,
                    replica.shared,
                    replica.covered,
                    &task.key,
                    &local.record.state,
                    request,
                )?,
                None => Vec::new(),
            },
        };
        let (fold, known_hash, replies, covered) = (local.record.state, local.hash, Vec::new(), Vec::new());
        let phase = Phase::Reading { fold, known_hash, replies, evidence, covered };
        let record = matches!(task.what, What::Get).then(|| replica.store.id_of(&task.key.storage_key()));
        let gate = record.map(|id| replica.shared.read_gate(replica.store, id));
        self.begin_phase(replica.shared, task, phase, gate);
        Ok(())
    }

    /// Gives a phase its number, and asks the members. This node counts once `gate` is synced, or else the batch.
    fn begin_phase(&mut self, shared: &mut Shared, task: Task, phase: Phase, gate: Option<CommitNo>) {
        let (id, again) = (shared.outbox.new_op(Owner::Lead).number, phase.again_at(shared));
        shared.runs(task.origin, id);
        self.busy.insert(task.key.clone(), id);
        shared.timers.set(Owner::Lead.op(id), task.deadline.min(again));
        self.ops.insert(id, Op { task, phase, again, damaged: BTreeSet::new() });
        shared.opened.push((Owner::Lead.op(id), gate));
        self.ask_members(shared, id);
    }

    /// The state of a member has arrived.
    pub(crate) fn on_shown(
        &mut self,
        replica: &mut Replica,
        from: Incarnation,
        reply: FetchReply,
    ) -> Result<(), StoreError> {
        let id = reply.op;
        let Some(Op { task, phase: Phase::Reading { fold, known_hash, replies, evidence, covered }, .. }) =
            self.ops.get_mut(&id)
        else {
            return Ok(());
        };
        if replies.iter().any(|(node, _)| *node == from) {
            return Ok(());
        }
        let (Ok(applied), Ok(state)) =
            (applied::decode(reply.applied), reply.state.clone().map(State::decode).transpose())
        else {
            replica.shared.outbox.observe(Event::MalformedMessage(from));
            return Ok(());
        };
        let hash = reply.state.map_or(*known_hash, |bytes| state_hash(&bytes));
        if let Some(state) = &state {
            fold.merge(state);
        }
        let request = task.what.request();
        evidence.puts.extend(applied.iter().filter(|put| Some(put.request) == request));
        evidence.was_applied |= reply.was_applied;
        covered.extend(applied);
        replies.push((from, hash));
        self.decide_if_read(replica, id)
    }

    /// The commit of `op` is on this disk.
    pub(crate) fn on_stored_here(&mut self, shared: &mut Shared, id: u64) {
        let me = shared.me();
        match self.ops.get_mut(&id).map(|op| &mut op.phase) {
            // The decision needs the store, so the next tick makes it.
            Some(Phase::Reading { known_hash, replies, .. }) => {
                replies.push((me, *known_hash));
                shared.timers.set(Owner::Lead.op(id), shared.now());
            }
            Some(Phase::Writing { holders, .. }) => {
                holders.insert(me);
                shared.timers.set(Owner::Lead.op(id), shared.now());
            }
            _ => {}
        }
    }

    /// A member has the state on its disk.
    pub(crate) fn on_ack(
        &mut self,
        replica: &mut Replica,
        from: Incarnation,
        id: u64,
        hash: u64,
    ) -> Result<(), StoreError> {
        match self.ops.get_mut(&id).map(|op| &mut op.phase) {
            Some(Phase::Writing { encoded, holders, .. }) if state_hash(encoded) == hash => {
                holders.insert(from);
                self.answer_if_written(replica, id)?;
            }
            None if self.catch_ups.on_ack(from, id) => replica.shared.timers.remove(Owner::Lead.op(id)),
            _ => {}
        }
        Ok(())
    }

    pub(crate) fn on_timer(&mut self, replica: &mut Replica, id: u64) -> Result<(), StoreError> {
        if !self.ops.contains_key(&id) {
            return self.on_catch_up_timer(replica, id);
        }
        self.decide_if_read(replica, id)?;
        self.answer_if_written(replica, id)?;
        let now = replica.shared.now();
        let Some(op) = self.ops.get_mut(&id) else { return Ok(()) };
        if now >= op.task.deadline || op.is_blocked(replica.shared) {
            return self.fail_task(replica, id);
        }
        if now >= op.again {
            op.again = op.phase.again_at(replica.shared);
            self.record_timeouts(replica.shared, id);
            self.ask_members(replica.shared, id);
        }
        if let Some(op) = self.ops.get(&id) {
            replica.shared.timers.set(Owner::Lead.op(id), op.again.min(op.task.deadline));
        }
        Ok(())
    }

    fn decide_if_read(&mut self, replica: &mut Replica, id: u64) -> Result<(), StoreError> {
        let majority = replica.shared.majority_of_members();
        let is_read = |op: &Op| matches!(&op.phase, Phase::Reading { replies, .. } if replies.len() >= majority);
        if !self.ops.get(&id).is_some_and(is_read) {
            return Ok(());
        }
        let Some(Op { task, phase: Phase::Reading { fold, known_hash, replies, mut evidence, covered }, .. }) =
            self.ops.remove(&id)
        else {
            return Ok(());
        };
        replica.shared.timers.remove(Owner::Lead.op(id));
        let Some((task, local)) = self.load_or_park(replica, task)? else { return Ok(()) };
        if let Err(failure) = check_write_back(replica, &task, &local.record.state, &fold) {
            return self.finish_task(replica, task, &fold, Vec::new(), Answer::Refused(failure));
        }
        let local = replica.merge_data(&task.key, local, &fold)?;
        let holders: Vec<_> = replies.iter().filter(|(_, hash)| *hash == local.hash).map(|(node, _)| *node).collect();
        let is_settled = holders.len() >= majority;
        let covered = match is_settled && local.hash == known_hash {
            true => Vec::new(),
            false => adopt_covered(replica.store, replica.covered, &task.key, &local, covered)?,
        };
        let covered = if is_settled { Vec::new() } else { covered };
        // Repair may have brought a newer write while the members were read, and with it the dedup record of this put.
        if let Some(request) = task.what.request().filter(|_| local.hash != known_hash) {
            evidence.puts.extend(applied_here(
                replica.store,
                replica.shared,
                replica.covered,
                &task.key,
                &local.record.state,
                request,
            )?);
        }
        if let Some(tombstone) =
            tombstone_for(replica.shared, &local.record.state).filter(|_| !planted(Bug::ExpiryWithoutTombstone))
        {
            return self.show(replica, task, local, holders, &covered, Answer::Expire(tombstone));
        }
        let answer = match &task.what {
            What::Get => Answer::Shown { wall_ms: replica.shared.wall_ms() },
            What::Put(put, expected) => match judge(&mut evidence, put, &local.record.state) {
                Earlier::ThisPut => Answer::Written { was_applied: true },
                Earlier::AnotherPut => Answer::Refused(Failure::RequestIdReused),
                Earlier::Nothing => match refusal(put, *expected, &local.record.state) {
                    None => Answer::GoOn,
                    Some(failure)
                        if put.is_retry
                            && !is_outdated(
                                replica.store,
                                replica.shared,
                                replica.covered,
                                put,
                                *expected,
                                &local,
                            )? =>
                    {
                        Answer::Refused(failure.with_unknown_outcome())
                    }
                    Some(failure) => Answer::Refused(failure),
                },
            },
        };
        self.show(replica, task, local, holders, &covered, answer)
    }

    /// Answers the client, and goes on with the next request for the key.
    fn finish_task(
        &mut self,
        replica: &mut Replica,
        task: Task,
        state: &State,
        holders: Vec<Incarnation>,
        answer: Answer,
    ) -> Result<(), StoreError> {
        let cluster = replica.shared.cluster_id();
        let achieved = Achieved { primaries: holders.len() as u32, fallbacks: 0, is_strict: true, nodes: holders };
        let outcome = match answer {
            // A value that had not expired at the decision has no tombstone, so it is still shown.
            Answer::Shown { wall_ms } => Ok(answer::shown(&task.key, state, wall_ms, cluster, achieved)),
            Answer::Written { was_applied } => Ok(answer::written(replica.shared, &task, state, was_applied, achieved)),
            Answer::Computed(reply) => Ok(reply.with_achieved(achieved)),
            Answer::Refused(failure) => Err(failure),
            Answer::Expire(tombstone) => {
                let Some((task, local)) = self.load_or_park(replica, task)? else { return Ok(()) };
                self.replace_winner(replica, task, local, tombstone, Answer::Again);
                return Ok(());
            }
            Answer::Again if task.origin == Origin::Own => return self.next_task(replica, &task.key),
            Answer::Again => return self.begin_task(replica, task),
            Answer::GoOn => {
                let Some((task, local)) = self.load_or_park(replica, task)? else { return Ok(()) };
                return self.save(replica, task, local);
            }
        };
        replica.shared.respond(task.origin, Release::Now, outcome);
        self.next_task(replica, &task.key)
    }

    fn fail_task(&mut self, replica: &mut Replica, id: u64) -> Result<(), StoreError> {
        let Some(op) = self.ops.remove(&id) else { return Ok(()) };
        replica.shared.timers.remove(Owner::Lead.op(id));
        self.own.remove(&op.task.key);
        let failure = unanswered(replica.shared, &op);
        replica.shared.respond(op.task.origin, Release::Now, Err(failure));
        self.next_task(replica, &op.task.key)
    }

    fn next_task(&mut self, replica: &mut Replica, key: &Key) -> Result<(), StoreError> {
        self.busy.remove(key);
        let Some(queue) = self.waiting.get_mut(key) else { return Ok(()) };
        let next = queue.pop_front();
        self.waiting_count -= usize::from(next.is_some());
        if queue.is_empty() {
            self.waiting.remove(key);
        }
        next.map_or(Ok(()), |task| self.begin_task(replica, task))
    }

    /// Ends everything that was asked of this leader, because its term is over. Returns what its own clients
    /// still wait for. Other nodes ask the next leader by themselves (`follow`).
    pub(super) fn end_tasks(&mut self, shared: &mut Shared) -> Vec<Task> {
        let mut left = Vec::new();
        for (id, Op { mut task, phase, .. }) in std::mem::take(&mut self.ops) {
            shared.timers.remove(Owner::Lead.op(id));
            if matches!(phase, Phase::Writing { is_new: true, .. }) {
                task.may_be_done();
            }
            left.push(task);
        }
        left.extend(std::mem::take(&mut self.waiting).into_values().flatten());
        left.retain(|task| matches!(task.origin, Origin::Client(_)));
        self.waiting_count = 0;
        self.busy.clear();
        self.own.clear();
        self.term_since = shared.now();
        left
    }
}

/// What came before `put`. The winner has had an effect, as have the puts that leaders noted.
fn judge(evidence: &mut Evidence, put: &Put, state: &State) -> Earlier {
    if planted(Bug::LeaderRunsRetriesAgain) {
        return Earlier::Nothing;
    }
    let shown = winner(state).filter(|(_, payload)| payload.request == put.request);
    evidence.puts.extend(shown.map(|(dot, payload)| AppliedPut::new(dot, payload)));
    evidence.judge(put.write.bytes())
}
