//! Lists keys. One step asks R primaries for a part of one partition (`listing/source`), and merges what they show
//! (`listing/fold`). The driver makes pages of such steps.
//!
//! A peer of release 0.3.0 takes the question for that of a joiner, and answers with the records of all buckets.
//!
//! Invariants: a replica with a damaged record does not count for it. The position at which the next step begins
//! names no key, because it may be in any bucket.

mod fold;
pub(crate) mod source;

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::base::id::{Incarnation, Key, PartitionId, position_between};
use crate::base::store::{Pair, Store, StoreError};
use crate::base::time::Time;
use crate::data::index::position_of;
use crate::data::part::key_in;
use crate::data::record::state_hash;
use crate::data::tree::partition_range;
use crate::shared::Shared;
use crate::shared::effect::{AdminReply, Effect, Event, Failure, Filter, List, Listed};
use crate::shared::message::{ListAsk, ListPart, ListedState, Message, Move};
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;
use fold::Fold;

/// How many steps may be under way at one node.
const STEPS_MAX: usize = 32;
/// The size of a step. Puts wait while one is merged, and their syncs while the disk reads for it.
const STEP_BYTES: u32 = 128 << 10;
/// How soon a step begins anew that waits for a record to heal.
const HEALING_POLL_MS: u64 = 50;

/// The steps of listings that this node coordinates.
#[derive(Debug, Default)]
pub(crate) struct Listings {
    ops: BTreeMap<u64, ListOp>,
}

/// What stays the same when a step begins anew.
#[derive(Debug)]
struct Step {
    token: u64,
    list: List,
    deadline: Time,
    /// Until when it waits for damaged records to heal, once it has met too many.
    healing_deadline: Option<Time>,
    /// Parts are large, so at first only R primaries are asked. This says that they were not enough.
    asks_all: bool,
    takes_stubs: bool,
}

/// A step that is under way.
#[derive(Debug)]
struct ListOp {
    step: Step,
    partition: PartitionId,
    /// How many primaries may answer.
    primaries: usize,
    answered: Vec<Incarnation>,
    /// The primaries whose part would begin with a damaged record.
    damaged: Vec<Incarnation>,
    fold: Fold,
}

/// The question with which a step of `list` begins.
pub(crate) fn first_question(shared: &Shared, list: &List) -> ListAsk {
    let partition = PartitionId::at((position_of(&list.from) >> 32) as u32, shared.settings.cluster.partitions);
    let (from, filter, bytes_max) =
        (list.from.clone(), list.filter.clone(), shared.settings.part_bytes.min(STEP_BYTES));
    ListAsk { op: 0, partition, from, bytes_max, takes_stubs: takes_stubs(shared, &filter), filter }
}

/// A stub says that its key shows, which the record alone cannot say in a cache.
fn takes_stubs(shared: &Shared, filter: &Filter) -> bool {
    let may_list = |cache: &String| !filter.omits_redis && filter.bucket.as_ref().is_none_or(|bucket| bucket == cache);
    filter.omits_values && !shared.caches.keys().any(may_list)
}

impl Step {
    fn question(&self, shared: &Shared, op: u64) -> ListAsk {
        ListAsk { op, takes_stubs: self.takes_stubs, ..first_question(shared, &self.list) }
    }
}

impl ListOp {
    fn has_heard(&self, node: Incarnation) -> bool {
        self.answered.contains(&node) || self.damaged.contains(&node)
    }

    fn failure(&self) -> Failure {
        too_few(self.step.list.r, self.answered.len() as u32).blaming_damage(!self.damaged.is_empty())
    }
}

impl Listings {
    /// Whether `op` is a step that is under way.
    pub(crate) fn has(&self, op: u64) -> bool {
        self.ops.contains_key(&op)
    }

    /// The partitions of which steps hold states.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.ops.values().map(|op| op.partition)
    }

    pub(crate) fn start(
        &mut self,
        store: &dyn Store,
        shared: &mut Shared,
        token: u64,
        list: List,
    ) -> Result<(), StoreError> {
        match self.quorum_of(shared, &list) {
            Ok(r) => {
                let (deadline, takes_stubs) = (shared.deadline(shared.now(), 0), takes_stubs(shared, &list.filter));
                let list = List { r, ..list };
                return self.ask(
                    store,
                    shared,
                    Step { token, list, deadline, healing_deadline: None, asks_all: false, takes_stubs },
                );
            }
            Err(failure) => reply(shared, token, Err(failure)),
        }
        Ok(())
    }

    fn quorum_of(&self, shared: &Shared, list: &List) -> Result<u32, Failure> {
        if let Some(why) = shared.not_ready().filter(|_| !list.is_local || shared.layout.is_none()) {
            return Err(Failure::NotReady(why.to_owned()));
        }
        if self.ops.len() >= STEPS_MAX {
            return Err(Failure::Overloaded { in_flight: STEPS_MAX as u32 });
        }
        let [_, usual, _] = shared.settings.cluster.quorums();
        if list.is_local { Ok(1) } else { shared.quorum_of("r", list.r, usual) }
    }

    fn ask(&mut self, store: &dyn Store, shared: &mut Shared, step: Step) -> Result<(), StoreError> {
        let (me, op) = (shared.me(), shared.outbox.new_op(Owner::List).number);
        let ask = step.question(shared, op);
        let partition = ask.partition;
        let mut asked = if step.list.is_local { vec![me] } else { shared.primaries(partition) };
        let peers = &shared.peers;
        let may_answer = |node: &&Incarnation| **node == me || peers.is_reachable(**node) || peers.may_be_slow(**node);
        let primaries = asked.iter().filter(may_answer).count();
        if primaries < step.list.r as usize {
            reply(shared, step.token, Err(too_few(step.list.r, primaries as u32)));
            return Ok(());
        }
        // A step without its stubs may read more than was fetched for it here. A peer fetches that before it answers.
        let prefers_me = step.takes_stubs == takes_stubs(shared, &step.list.filter);
        asked.sort_by_key(|node| (!shared.reaches_disk(*node), (*node == me) != prefers_me));
        asked.truncate(if step.asks_all { usize::MAX } else { step.list.r as usize });
        let is_left_over = step.list.is_local && shared.is_cleaning_up(partition);
        let timeout_ms = shared.settings.replica_timeout_ms * if step.asks_all { 4 } else { 1 };
        shared.timers.set(Owner::List.op(op), step.deadline.min(shared.now().plus(timeout_ms)));
        let (answered, damaged) = (Vec::new(), Vec::new());
        self.ops.insert(op, ListOp { step, partition, primaries, answered, damaged, fold: Fold::default() });
        for node in asked.iter().filter(|node| **node != me) {
            shared.outbox.send(Release::Now, *node, Message::Move(Move::ListAsk(Box::new(ask.clone()))));
        }
        if !asked.contains(&me) {
            return Ok(());
        }
        let part = if is_left_over { Some(ListPart::default()) } else { source::read_part(store, shared, &ask)? };
        self.on_give(store, shared, me, op, part)
    }

    /// The question of this step that `to` has not answered.
    pub(crate) fn pending_question(&self, shared: &Shared, id: u64, to: Incarnation) -> Option<Message> {
        let op = self.ops.get(&id).filter(|op| !op.has_heard(to))?;
        Some(Message::Move(Move::ListAsk(Box::new(op.step.question(shared, id)))))
    }

    /// Repeats all open questions.
    pub(crate) fn ask_again(&self, shared: &mut Shared) {
        for (id, op) in &self.ops {
            for to in shared.primaries(op.partition) {
                if let Some(question) =
                    self.pending_question(shared, *id, to).filter(|_| to != shared.me() && !op.step.list.is_local)
                {
                    shared.outbox.send(Release::Now, to, question);
                }
            }
        }
    }

    /// Takes the answer of a peer of release 0.3.0.
    pub(crate) fn on_old_part(
        &mut self,
        store: &dyn Store,
        shared: &mut Shared,
        from: Incarnation,
        id: u64,
        states: Vec<Pair>,
        cursor: &Bytes,
    ) -> Result<(), StoreError> {
        let Some(op) = self.ops.get(&id) else { return Ok(()) };
        let last = states.last().map_or(&op.step.list.from, |(key, _)| key);
        let end = key_in(cursor).map(|next| position_between(last, &next));
        let states = states.into_iter().map(|(key, state)| ListedState { key, hash: state_hash(&state), state });
        self.on_give(store, shared, from, id, Some(ListPart { states: states.collect(), end }))
    }

    /// Takes an answer. It has no part if that would begin with a damaged record.
    pub(crate) fn on_give(
        &mut self,
        store: &dyn Store,
        shared: &mut Shared,
        from: Incarnation,
        id: u64,
        part: Option<ListPart>,
    ) -> Result<(), StoreError> {
        let Some(op) = self.ops.get_mut(&id).filter(|op| !op.has_heard(from)) else { return Ok(()) };
        match part.map(|part| op.fold.add(part)) {
            Some(Ok(())) => op.answered.push(from),
            Some(Err(_)) => shared.outbox.observe(Event::MalformedMessage(from)),
            None => op.damaged.push(from),
        }
        let r = op.step.list.r as usize;
        let (is_read, is_hopeless) = (op.answered.len() >= r, op.primaries < r + op.damaged.len());
        if is_hopeless
            && !is_read
            && shared.now() < *op.step.healing_deadline.get_or_insert(shared.healing_deadline(op.step.deadline))
        {
            shared.timers.set(Owner::List.op(id), shared.now().plus(HEALING_POLL_MS));
            return Ok(());
        }
        let is_over = is_read || is_hopeless || !(op.damaged.is_empty() || op.step.asks_all);
        let Some(op) = is_over.then(|| self.ops.remove(&id)).flatten() else { return Ok(()) };
        shared.timers.remove(Owner::List.op(id));
        if is_read {
            return self.finish_step(store, shared, op);
        }
        if is_hopeless {
            reply(shared, op.step.token, Err(op.failure()));
            return Ok(());
        }
        self.ask(store, shared, Step { asks_all: true, ..op.step })
    }

    fn finish_step(&mut self, store: &dyn Store, shared: &mut Shared, op: ListOp) -> Result<(), StoreError> {
        let (is_leader_mode, wall_ms) = (shared.leader().is_some(), |key: &Key| shared.wall_ms_for(key));
        match op.fold.listed(&op.step.list.filter, &shared.outbox.rows, is_leader_mode, wall_ms) {
            Some(Listed { keys, deferred, next }) => {
                let (_, next_partition) = partition_range(op.partition, shared.settings.cluster.partitions);
                let next = next.or(next_partition.map(|start| Bytes::copy_from_slice(&start)));
                reply(shared, op.step.token, Ok(Listed { keys, deferred, next }));
            }
            None if op.step.takes_stubs => return self.ask(store, shared, Step { takes_stubs: false, ..op.step }),
            // A peer has sent a stub although it was not asked for one.
            None => reply(shared, op.step.token, Err(too_few(op.step.list.r, 0))),
        }
        Ok(())
    }

    /// Begins a step anew whose answers are late. Its row may have changed, so the earlier ones do not count.
    pub(crate) fn on_timer(&mut self, store: &dyn Store, shared: &mut Shared, id: u64) -> Result<(), StoreError> {
        let Some(op) = self.ops.remove(&id) else { return Ok(()) };
        if shared.now() < op.step.deadline {
            return self.ask(store, shared, Step { asks_all: true, ..op.step });
        }
        reply(shared, op.step.token, Err(op.failure()));
        Ok(())
    }
}

pub(crate) fn on_ask(
    store: &dyn Store,
    shared: &mut Shared,
    from: Incarnation,
    ask: ListAsk,
) -> Result<(), StoreError> {
    if shared.not_ready().is_none() && shared.is_primary(ask.partition, shared.me()) {
        let ask = ListAsk { bytes_max: ask.bytes_max.min(shared.settings.part_bytes), ..ask };
        let part = source::read_part(store, shared, &ask)?;
        shared.outbox.send(Release::AfterSync, from, Message::Move(Move::ListGive { op: ask.op, part }));
    }
    Ok(())
}

fn reply(shared: &mut Shared, token: u64, outcome: Result<Listed, Failure>) {
    shared.outbox.push(Release::AfterSync, Effect::AdminReply { token, reply: AdminReply::Listed(outcome) });
}

fn too_few(needed: u32, primaries: u32) -> Failure {
    Failure::QuorumNotReached { needed, primaries, fallbacks: 0, maybe_applied: false }
}
