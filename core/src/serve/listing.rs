//! Lists keys. One step asks R primaries for a part of one partition (`listing/source`), and merges what they show
//! (`listing/fold`). The driver makes pages of such steps.
//!
//! A peer of release 0.3.0 takes the question for that of a joiner, and answers with the records of all buckets.
//!
//! Invariants: a replica with a damaged record does not count for it. The position at which the next step begins
//! names no key, because it may be in any bucket.

mod fold;
pub(crate) mod source;

use bytes::Bytes;

use crate::base::id::{Incarnation, PartitionId, position_between};
use crate::base::store::{Pair, Store, StoreError};
use crate::base::time::Time;
use crate::data::index::position_of;
use crate::data::part::key_in;
use crate::data::record::state_hash;
use crate::data::tree::partition_range;
use crate::node::Node;
use crate::shared::Shared;
use crate::shared::effect::{AdminReply, Effect, Event, Failure, List, Listed};
use crate::shared::message::{ListAsk, ListPart, ListedState, Message, Move};
use crate::shared::operation::Owner;
use crate::shared::outbox::Hold;
use fold::Fold;

/// How many steps may be under way at one node.
const STEPS_MAX: usize = 32;
/// The size of a step. Puts wait while one is merged, and their syncs while the disk reads for it.
const STEP_BYTES: u32 = 128 << 10;
/// How soon a step begins anew that waits for a record to heal.
const HEALING_POLL_MS: u64 = 50;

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
pub(crate) struct ListOp {
    step: Step,
    pub(crate) partition: PartitionId,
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
    ListAsk { op: 0, partition, from, bytes_max, takes_stubs: filter.omits_values, filter }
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

impl Node {
    pub(crate) fn start_list(&mut self, store: &dyn Store, token: u64, list: List) -> Result<(), StoreError> {
        match self.quorum_of_list(&list) {
            Ok(r) => {
                let (deadline, takes_stubs) = (self.shared.deadline(self.shared.now(), 0), list.filter.omits_values);
                let list = List { r, ..list };
                return self.ask_for_list(
                    store,
                    Step { token, list, deadline, healing_deadline: None, asks_all: false, takes_stubs },
                );
            }
            Err(failure) => self.end_list(token, Err(failure)),
        }
        Ok(())
    }

    fn quorum_of_list(&self, list: &List) -> Result<u32, Failure> {
        if let Some(why) = self.shared.not_ready().filter(|_| !list.is_local || self.shared.layout.is_none()) {
            return Err(Failure::NotReady(why.to_owned()));
        }
        if self.lists.len() >= STEPS_MAX {
            return Err(Failure::Overloaded { in_flight: STEPS_MAX as u32 });
        }
        let [_, usual, _] = self.shared.settings.cluster.quorums();
        if list.is_local { Ok(1) } else { self.shared.quorum_of("r", list.r, usual) }
    }

    fn ask_for_list(&mut self, store: &dyn Store, step: Step) -> Result<(), StoreError> {
        let (me, op) = (self.shared.me(), self.shared.outbox.new_op(Owner::List).number);
        let ask = step.question(&self.shared, op);
        let partition = ask.partition;
        let mut asked = if step.list.is_local { vec![me] } else { self.shared.primaries(partition) };
        let peers = &self.shared.peers;
        let may_answer = |node: &&Incarnation| **node == me || peers.is_reachable(**node) || peers.may_be_slow(**node);
        let primaries = asked.iter().filter(may_answer).count();
        if primaries < step.list.r as usize {
            self.end_list(step.token, Err(too_few(step.list.r, primaries as u32)));
            return Ok(());
        }
        // A step without its stubs may read more than was fetched for it here. A peer fetches that before it answers.
        let prefers_me = step.takes_stubs == step.list.filter.omits_values;
        asked.sort_by_key(|node| (*node != me && !self.shared.peers.is_reachable(*node), (*node == me) != prefers_me));
        asked.truncate(if step.asks_all { usize::MAX } else { step.list.r as usize });
        let is_left_over = step.list.is_local && self.shared.is_sweeping(partition);
        let patience_ms = self.shared.settings.replica_timeout_ms * if step.asks_all { 4 } else { 1 };
        self.shared.timers.set(Owner::List.op(op), step.deadline.min(self.shared.now().plus(patience_ms)));
        let (answered, damaged) = (Vec::new(), Vec::new());
        self.lists.insert(op, ListOp { step, partition, primaries, answered, damaged, fold: Fold::default() });
        for node in asked.iter().filter(|node| **node != me) {
            self.shared.outbox.send(Hold::Now, *node, Message::Move(Move::ListAsk(Box::new(ask.clone()))));
        }
        if !asked.contains(&me) {
            return Ok(());
        }
        let q = self.shared.settings.cluster.partitions;
        let part = if is_left_over { Some(ListPart::default()) } else { source::read_part(store, &ask, q)? };
        self.on_list_give(store, me, op, part)
    }

    /// The question of this step that `to` has not answered.
    pub(crate) fn open_list(&self, id: u64, to: Incarnation) -> Option<Message> {
        let op = self.lists.get(&id).filter(|op| !op.has_heard(to))?;
        Some(Message::Move(Move::ListAsk(Box::new(op.step.question(&self.shared, id)))))
    }

    pub(crate) fn on_list_ask(&mut self, store: &dyn Store, from: Incarnation, ask: ListAsk) -> Result<(), StoreError> {
        if self.shared.not_ready().is_none() && self.shared.is_primary(ask.partition, self.shared.me()) {
            let ask = ListAsk { bytes_max: ask.bytes_max.min(self.shared.settings.part_bytes), ..ask };
            let part = source::read_part(store, &ask, self.shared.settings.cluster.partitions)?;
            self.shared.outbox.send(Hold::Batch, from, Message::Move(Move::ListGive { op: ask.op, part }));
        }
        Ok(())
    }

    /// Takes the answer of a peer of release 0.3.0.
    pub(crate) fn on_list_part(
        &mut self,
        store: &dyn Store,
        from: Incarnation,
        id: u64,
        states: Vec<Pair>,
        cursor: &Bytes,
    ) -> Result<(), StoreError> {
        let Some(op) = self.lists.get(&id) else { return Ok(()) };
        let last = states.last().map_or(&op.step.list.from, |(key, _)| key);
        let end = key_in(cursor).map(|next| position_between(last, &next));
        let states = states.into_iter().map(|(key, state)| ListedState { key, hash: state_hash(&state), state });
        self.on_list_give(store, from, id, Some(ListPart { states: states.collect(), end }))
    }

    /// Takes an answer. It has no part if that would begin with a damaged record.
    pub(crate) fn on_list_give(
        &mut self,
        store: &dyn Store,
        from: Incarnation,
        id: u64,
        part: Option<ListPart>,
    ) -> Result<(), StoreError> {
        let Some(op) = self.lists.get_mut(&id).filter(|op| !op.has_heard(from)) else { return Ok(()) };
        match part.map(|part| op.fold.add(part)) {
            Some(Ok(())) => op.answered.push(from),
            Some(Err(_)) => self.shared.outbox.observe(Event::MalformedMessage(from)),
            None => op.damaged.push(from),
        }
        let r = op.step.list.r as usize;
        let (is_read, is_hopeless) = (op.answered.len() >= r, op.primaries < r + op.damaged.len());
        if is_hopeless
            && !is_read
            && self.shared.now()
                < *op.step.healing_deadline.get_or_insert(self.shared.healing_deadline(op.step.deadline))
        {
            self.shared.timers.set(Owner::List.op(id), self.shared.now().plus(HEALING_POLL_MS));
            return Ok(());
        }
        let is_over = is_read || is_hopeless || !(op.damaged.is_empty() || op.step.asks_all);
        let Some(op) = is_over.then(|| self.lists.remove(&id)).flatten() else { return Ok(()) };
        self.shared.timers.remove(Owner::List.op(id));
        if is_read {
            return self.finish_step(store, op);
        }
        if is_hopeless {
            self.end_list(op.step.token, Err(op.failure()));
            return Ok(());
        }
        self.ask_for_list(store, Step { asks_all: true, ..op.step })
    }

    fn finish_step(&mut self, store: &dyn Store, op: ListOp) -> Result<(), StoreError> {
        let (is_led, wall_ms) = (self.shared.leader().is_some(), self.shared.wall_ms());
        match op.fold.listed(&op.step.list.filter, is_led, wall_ms) {
            Some(Listed { keys, next }) => {
                let (_, next_partition) = partition_range(op.partition, self.shared.settings.cluster.partitions);
                let next = next.or(next_partition.map(|start| Bytes::copy_from_slice(&start)));
                self.end_list(op.step.token, Ok(Listed { keys, next }));
            }
            None if op.step.takes_stubs => return self.ask_for_list(store, Step { takes_stubs: false, ..op.step }),
            // A peer has sent a stub although it was not asked for one.
            None => self.end_list(op.step.token, Err(too_few(op.step.list.r, 0))),
        }
        Ok(())
    }

    /// Begins a step anew whose answers are late. Its row may have changed, so the earlier ones do not count.
    pub(crate) fn on_list_timer(&mut self, store: &dyn Store, id: u64) -> Result<(), StoreError> {
        let Some(op) = self.lists.remove(&id) else { return Ok(()) };
        if self.shared.now() < op.step.deadline {
            return self.ask_for_list(store, Step { asks_all: true, ..op.step });
        }
        self.end_list(op.step.token, Err(op.failure()));
        Ok(())
    }

    fn end_list(&mut self, token: u64, outcome: Result<Listed, Failure>) {
        self.shared.outbox.push(Hold::Batch, Effect::AdminReply { token, reply: AdminReply::Listed(outcome) });
    }
}

fn too_few(needed: u32, primaries: u32) -> Failure {
    Failure::QuorumNotReached { needed, primaries, fallbacks: 0, maybe_applied: false }
}
