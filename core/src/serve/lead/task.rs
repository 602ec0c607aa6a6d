//! One request at the leader: it reads a majority, decides, and has a majority write the result.
//! Follows ABD (JACM 1995) for reads.
//!
//! - A put of a key that this leader wrote last begins with the decision, because nobody can know more.
//!   It reads all the same if its retry may have come before it (`lineage`). An update always reads.
//! - Reads, refusals and recognised retries show a winner. A majority must hold it before they are
//!   answered. That also holds before a put replaces it, because the put notes it as done.
//!
//! Invariant: each phase has an operation number of its own, so that late answers to one never count for
//! the other.

mod ask;

use std::collections::BTreeSet;

use bytes::Bytes;

use super::answer;
use super::request::{Task, What};
use super::version::{Expected, refusal};
use crate::base::id::{Incarnation, Key};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::base::time::Time;
use crate::data::applied::{self, AppliedPut, Earlier, Evidence};
use crate::data::causality::{Payload, State};
use crate::data::minting::term_of;
use crate::data::record::state_hash;
use crate::data::winner::winner;
use crate::node::Node;
use crate::serve::maps;
use crate::serve::replica::{Local, applied_here, replica};
use crate::serve::room::Verdict;
use crate::shared::effect::{Achieved, Event, Failure, Intent, Origin, Put};
use crate::shared::message::FetchReply;
use crate::shared::operation::Owner;
use crate::shared::outbox::Hold;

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
    Refused(Failure),
    /// Nothing yet: its put replaces the winner next.
    GoOn,
    /// Nothing yet: the winner has expired, and this tombstone replaces it next.
    Bury(Payload),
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
        shown: Vec<(Incarnation, u64)>,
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

impl Node {
    /// Takes a request for the leader, which this node is. Requests for the same key wait for each other.
    pub(super) fn lead(&mut self, store: &mut dyn Store, task: Task) -> Result<(), StoreError> {
        if !self.lead.busy.contains_key(&task.key) {
            return self.begin_task(store, task);
        }
        let queue = self.lead.waiting.entry(task.key.clone()).or_default();
        if queue.len() >= WAITING_MAX {
            let in_flight = WAITING_MAX as u32;
            self.shared.respond(task.origin, Hold::Now, Err(Failure::Overloaded { in_flight }));
        } else {
            queue.push_back(task);
            self.lead.waiting_count += 1;
        }
        Ok(())
    }

    fn begin_task(&mut self, store: &mut dyn Store, task: Task) -> Result<(), StoreError> {
        if self.shared.now() >= task.deadline {
            self.shared.respond(task.origin, Hold::Now, Err(self.too_late(0, false)));
            return self.next_task(store, &task.key);
        }
        let Some((task, local)) = self.load_or_park(store, task)? else { return Ok(()) };
        if let What::Put(put, expected) = &task.what
            && (self.lead.own.contains(&task.key) || planted(Bug::LeaderTrustsItsDisk))
            && !put.is_retry
            && put.intent != Intent::Update
            && (*expected == Expected::Anything || self.tombstone_for(&local.record.state).is_none())
            && !self.may_follow_its_retry(put, *expected, &local.record.state)
            && refusal(put, *expected, &local.record.state).is_none()
        {
            return self.write_new(store, task, local);
        }
        let request = task.what.request();
        let evidence = Evidence {
            was_applied: false,
            puts: match request {
                Some(request) => {
                    applied_here(store, &self.shared, &self.covered, &task.key, &local.record.state, request)?
                }
                None => Vec::new(),
            },
        };
        let (fold, known_hash, shown, covered) = (local.record.state, local.hash, Vec::new(), Vec::new());
        let phase = Phase::Reading { fold, known_hash, shown, evidence, covered };
        self.begin_phase(task, phase);
        Ok(())
    }

    /// Gives a phase its number, and asks the members.
    fn begin_phase(&mut self, task: Task, phase: Phase) {
        let (id, again) = (self.shared.outbox.new_op(Owner::Lead).number, phase.again_at(&self.shared));
        self.shared.runs(task.origin, id);
        self.lead.busy.insert(task.key.clone(), id);
        self.shared.timers.set(Owner::Lead.op(id), task.deadline.min(again));
        self.lead.ops.insert(id, Op { task, phase, again, damaged: BTreeSet::new() });
        self.shared.opened_in_batch(Owner::Lead.op(id));
        self.ask_members(id);
    }

    /// The state of a member has arrived.
    pub(crate) fn on_lead_shown(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        reply: FetchReply,
    ) -> Result<(), StoreError> {
        let id = reply.op;
        let Some(Op { task, phase: Phase::Reading { fold, known_hash, shown, evidence, covered }, .. }) =
            self.lead.ops.get_mut(&id)
        else {
            return Ok(());
        };
        if shown.iter().any(|(node, _)| *node == from) {
            return Ok(());
        }
        let (Ok(applied), Ok(state)) =
            (applied::decode(reply.applied), reply.state.clone().map(State::decode).transpose())
        else {
            self.shared.outbox.observe(Event::MalformedMessage(from));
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
        shown.push((from, hash));
        self.decide_if_read(store, id)
    }

    /// The commit of `op` is on this disk.
    pub(crate) fn on_lead_stored_here(&mut self, id: u64) {
        let me = self.shared.me();
        match self.lead.ops.get_mut(&id).map(|op| &mut op.phase) {
            // The decision needs the store, so the next tick makes it.
            Some(Phase::Reading { known_hash, shown, .. }) => {
                shown.push((me, *known_hash));
                self.shared.timers.set(Owner::Lead.op(id), self.shared.now());
            }
            Some(Phase::Writing { holders, .. }) => {
                holders.insert(me);
                self.shared.timers.set(Owner::Lead.op(id), self.shared.now());
            }
            _ => {}
        }
    }

    /// A member has the state on its disk.
    pub(crate) fn on_lead_ack(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        id: u64,
        hash: u64,
    ) -> Result<(), StoreError> {
        match self.lead.ops.get_mut(&id).map(|op| &mut op.phase) {
            Some(Phase::Writing { encoded, holders, .. }) if state_hash(encoded) == hash => {
                holders.insert(from);
                self.answer_if_written(store, id)?;
            }
            None if self.lead.trails.on_ack(from, id) => self.shared.timers.remove(Owner::Lead.op(id)),
            _ => {}
        }
        Ok(())
    }

    pub(crate) fn on_lead_timer(&mut self, store: &mut dyn Store, id: u64) -> Result<(), StoreError> {
        if !self.lead.ops.contains_key(&id) {
            return self.on_trail_timer(store, id);
        }
        self.decide_if_read(store, id)?;
        self.answer_if_written(store, id)?;
        let now = self.shared.now();
        let Some(op) = self.lead.ops.get_mut(&id) else { return Ok(()) };
        if now >= op.task.deadline || op.is_blocked(&self.shared) {
            return self.fail_task(store, id);
        }
        if now >= op.again {
            op.again = op.phase.again_at(&self.shared);
            self.miss_silent(id);
            self.ask_members(id);
        }
        if let Some(op) = self.lead.ops.get(&id) {
            self.shared.timers.set(Owner::Lead.op(id), op.again.min(op.task.deadline));
        }
        Ok(())
    }

    fn decide_if_read(&mut self, store: &mut dyn Store, id: u64) -> Result<(), StoreError> {
        let majority = self.shared.majority_of_members();
        let is_read = |op: &Op| matches!(&op.phase, Phase::Reading { shown, .. } if shown.len() >= majority);
        if !self.lead.ops.get(&id).is_some_and(is_read) {
            return Ok(());
        }
        let Some(Op { task, phase: Phase::Reading { fold, known_hash, shown, mut evidence, covered }, .. }) =
            self.lead.ops.remove(&id)
        else {
            return Ok(());
        };
        self.shared.timers.remove(Owner::Lead.op(id));
        let Some((task, local)) = self.load_or_park(store, task)? else { return Ok(()) };
        if let Err(failure) = self.check_write_back(&task, &local.record.state, &fold) {
            return self.finish_task(store, task, &fold, Vec::new(), Answer::Refused(failure));
        }
        let local = replica!(self, store).merge_data(&task.key, local, &fold)?;
        let holders: Vec<_> = shown.iter().filter(|(_, hash)| *hash == local.hash).map(|(node, _)| *node).collect();
        let is_settled = holders.len() >= majority;
        let covered = match is_settled && local.hash == known_hash {
            true => Vec::new(),
            false => self.adopt_covered(store, &task.key, &local, covered)?,
        };
        let covered = if is_settled { Vec::new() } else { covered };
        // Repair may have brought a newer write while the members were read, and with it the note of this put.
        if let Some(request) = task.what.request().filter(|_| local.hash != known_hash) {
            evidence.puts.extend(applied_here(
                store,
                &self.shared,
                &self.covered,
                &task.key,
                &local.record.state,
                request,
            )?);
        }
        if let Some(tombstone) =
            self.tombstone_for(&local.record.state).filter(|_| !planted(Bug::ExpiryWithoutTombstone))
        {
            return self.show(store, task, local, holders, &covered, Answer::Bury(tombstone));
        }
        let answer = match &task.what {
            What::Get => Answer::Shown { wall_ms: self.shared.wall_ms() },
            What::Put(put, expected) => match self.judge(&mut evidence, put, &local.record.state) {
                Earlier::ThisPut => Answer::Written { was_applied: true },
                Earlier::AnotherPut => Answer::Refused(Failure::RequestIdReused),
                Earlier::Nothing => match refusal(put, *expected, &local.record.state) {
                    None => Answer::GoOn,
                    Some(failure) if put.is_retry && !self.is_outdated(store, put, *expected, &local)? => {
                        Answer::Refused(failure.in_doubt())
                    }
                    Some(failure) => Answer::Refused(failure),
                },
            },
        };
        self.show(store, task, local, holders, &covered, answer)
    }

    /// What came before `put`. The winner has had an effect, as have the puts that leaders noted.
    fn judge(&self, evidence: &mut Evidence, put: &Put, state: &State) -> Earlier {
        if planted(Bug::LeaderRunsRetriesAgain) {
            return Earlier::Nothing;
        }
        let shown = winner(state).filter(|(_, payload)| payload.request == put.request);
        evidence.puts.extend(shown.map(|(dot, payload)| AppliedPut::new(dot, payload)));
        evidence.judge(put.value.as_ref())
    }

    /// Has a majority hold the winner before anything rests on it.
    fn show(
        &mut self,
        store: &mut dyn Store,
        task: Task,
        local: Local,
        holders: Vec<Incarnation>,
        covered: &[AppliedPut],
        answer: Answer,
    ) -> Result<(), StoreError> {
        let term = self.shared.leader().map_or(0, |leader| leader.term);
        let Some((dot, payload)) = winner(&local.record.state).map(|(dot, payload)| (dot, payload.clone())) else {
            return self.finish_task(store, task, &State::default(), Vec::new(), answer);
        };
        let is_own = self.minting.is_of(dot.actor, term) || planted(Bug::LeaderSkipsRewrite);
        if (is_own && holders.len() >= self.shared.majority_of_members()) || planted(Bug::LeaderSkipsWriteBack) {
            self.lead.know(task.key.clone());
            return self.finish_task(store, task, &local.record.state, holders, answer);
        }
        let (state, encoded) = match is_own {
            true => (local.record.state.clone(), local.record.state.encode()),
            false => self.mint_in_term(store, &task.key, local, payload),
        };
        self.write(task, state, encoded, applied::encode(covered), answer, false);
        Ok(())
    }

    fn write_new(&mut self, store: &mut dyn Store, task: Task, local: Local) -> Result<(), StoreError> {
        let What::Put(put, _) = &task.what else { return Ok(()) };
        let nothing = State::default();
        let (write, held) = ((&**put, &nothing.context()), &local.record.state);
        let allowed = self.quotas.check(&self.shared, write, held, &nothing);
        let verdict = allowed.and_then(|()| self.room.check_write(&self.shared, write, held, &nothing));
        if verdict == Ok(Verdict::Skip) {
            return self.finish_task(
                store,
                task,
                &nothing,
                vec![self.shared.me()],
                Answer::Written { was_applied: false },
            );
        }
        let payload = verdict.and_then(|_| match put.intent {
            Intent::Update => maps::led_payload(&self.shared, put, &local.record.state),
            _ => Ok(put.payload(self.shared.wall_ms())),
        });
        match payload {
            Ok(payload) => self.replace_winner(store, task, local, payload, Answer::Written { was_applied: false }),
            Err(failure) => {
                self.shared.respond(
                    task.origin,
                    Hold::Now,
                    Err(if put.is_retry { failure.in_doubt() } else { failure }),
                );
                return self.next_task(store, &task.key);
            }
        }
        Ok(())
    }

    /// Replaces the winner, which a majority must hold in this term.
    fn replace_winner(&mut self, store: &mut dyn Store, task: Task, local: Local, payload: Payload, answer: Answer) {
        // What this write covers had an effect, and a retry of it must be recognised.
        let covered = Vec::from_iter(winner(&local.record.state).map(|(dot, payload)| AppliedPut::new(dot, payload)));
        self.covered.keep_newest(store, &task.key, &covered);
        let (state, encoded) = self.mint_in_term(store, &task.key, local, payload);
        let is_new = matches!(answer, Answer::Written { .. });
        self.write(task, state, encoded, applied::encode(&covered), answer, is_new);
    }

    /// Writes `payload` as the newest event of this term, over everything that is known.
    fn mint_in_term(&mut self, store: &mut dyn Store, key: &Key, mut local: Local, payload: Payload) -> (State, Bytes) {
        self.outdo(&local.record.state);
        let (term, boot) = (self.shared.leader().map_or(0, |leader| leader.term), self.minting.boot);
        local.record.own_epoch = local.record.own_epoch.filter(|epoch| (term_of(*epoch), epoch.boot) == (term, boot));
        let all = local.record.state.context();
        let (state, encoded) = replica!(self, store).mint_data(key, local, &all, payload);
        (state, encoded.state)
    }

    fn write(&mut self, task: Task, state: State, encoded: Bytes, applied: Bytes, answer: Answer, is_new: bool) {
        let holders = BTreeSet::new();
        self.begin_phase(task, Phase::Writing { state, encoded, applied, holders, answer, is_new });
    }

    fn answer_if_written(&mut self, store: &mut dyn Store, id: u64) -> Result<(), StoreError> {
        let majority = self.shared.majority_of_members();
        // A node that replaces a lost one gets all writes, but counts only once it has copied the partition.
        let readers = |op: &Op, holders: &BTreeSet<Incarnation>| {
            let counts = |node: &&Incarnation| self.shared.is_primary(self.shared.partition_of(&op.task.key), **node);
            holders.iter().filter(counts).count()
        };
        let is_written =
            |op: &Op| matches!(&op.phase, Phase::Writing { holders, .. } if readers(op, holders) >= majority);
        if !self.lead.ops.get(&id).is_some_and(is_written) {
            return Ok(());
        }
        let Some(Op { task, phase: Phase::Writing { state, holders, answer, .. }, .. }) = self.lead.ops.remove(&id)
        else {
            return Ok(());
        };
        self.shared.timers.remove(Owner::Lead.op(id));
        let missing: BTreeSet<Incarnation> =
            self.shared.other_members().into_iter().filter(|member| !holders.contains(member)).collect();
        self.begin_trail(id, &task.key, state.size(), missing);
        self.lead.know(task.key.clone());
        self.finish_task(store, task, &state, holders.into_iter().collect(), answer)
    }

    /// Answers the client, and goes on with the next request for the key.
    fn finish_task(
        &mut self,
        store: &mut dyn Store,
        task: Task,
        state: &State,
        holders: Vec<Incarnation>,
        answer: Answer,
    ) -> Result<(), StoreError> {
        let cluster = self.shared.cluster_id();
        let achieved = Achieved { primaries: holders.len() as u32, fallbacks: 0, is_strict: true, nodes: holders };
        let outcome = match answer {
            // A value that had not expired at the decision has no tombstone, so it is still shown.
            Answer::Shown { wall_ms } => Ok(answer::shown(&task.key, state, wall_ms, cluster, achieved)),
            Answer::Written { was_applied } => Ok(answer::written(&task, state, was_applied, cluster, achieved)),
            Answer::Refused(failure) => Err(failure),
            Answer::Bury(tombstone) => {
                let Some((task, local)) = self.load_or_park(store, task)? else { return Ok(()) };
                self.replace_winner(store, task, local, tombstone, Answer::Again);
                return Ok(());
            }
            Answer::Again if task.origin == Origin::Own => return self.next_task(store, &task.key),
            Answer::Again => return self.begin_task(store, task),
            Answer::GoOn => {
                let Some((task, local)) = self.load_or_park(store, task)? else { return Ok(()) };
                return self.write_new(store, task, local);
            }
        };
        self.shared.respond(task.origin, Hold::Now, outcome);
        self.next_task(store, &task.key)
    }

    fn fail_task(&mut self, store: &mut dyn Store, id: u64) -> Result<(), StoreError> {
        let Some(op) = self.lead.ops.remove(&id) else { return Ok(()) };
        self.shared.timers.remove(Owner::Lead.op(id));
        self.lead.own.remove(&op.task.key);
        let failure = self.unanswered(&op);
        self.shared.respond(op.task.origin, Hold::Now, Err(failure));
        self.next_task(store, &op.task.key)
    }

    fn next_task(&mut self, store: &mut dyn Store, key: &Key) -> Result<(), StoreError> {
        self.lead.busy.remove(key);
        let Some(queue) = self.lead.waiting.get_mut(key) else { return Ok(()) };
        let next = queue.pop_front();
        self.lead.waiting_count -= usize::from(next.is_some());
        if queue.is_empty() {
            self.lead.waiting.remove(key);
        }
        next.map_or(Ok(()), |task| self.begin_task(store, task))
    }

    /// Ends everything that was asked of this leader, because its term is over. Returns what its own clients
    /// still wait for. Other nodes ask the next leader by themselves (`follow`).
    pub(super) fn end_tasks(&mut self) -> Vec<Task> {
        let mut left = Vec::new();
        for (id, Op { mut task, phase, .. }) in std::mem::take(&mut self.lead.ops) {
            self.shared.timers.remove(Owner::Lead.op(id));
            if matches!(phase, Phase::Writing { is_new: true, .. }) {
                task.may_be_done();
            }
            left.push(task);
        }
        left.extend(std::mem::take(&mut self.lead.waiting).into_values().flatten());
        left.retain(|task| matches!(task.origin, Origin::Client(_)));
        self.lead.waiting_count = 0;
        self.lead.busy.clear();
        self.lead.own.clear();
        self.lead.term_since = self.shared.now();
        left
    }
}
