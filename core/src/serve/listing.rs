//! Lists keys. One step reads a part of one partition from R primaries, as a joiner does (`part`),
//! and merges what they show. The driver makes pages of such steps.
//!
//! Invariants: a step ends where the shortest of its answers ends. So each key in it was read from all R.
//! The position at which the next step begins names no key, because it may be in any bucket.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::base::id::{Incarnation, Key, PartitionId, position_between};
use crate::base::store::{Pair, Store, StoreError};
use crate::base::time::Time;
use crate::data::causality::State;
use crate::data::part::{cursor_at, key_in, read_states};
use crate::data::tree::partition_range;
use crate::data::{map, winner};
use crate::node::Node;
use crate::shared::effect::{AdminReply, Effect, Event, Failure, List, Listed, Shown};
use crate::shared::message::{Message, Move};
use crate::shared::operation::Owner;
use crate::shared::outbox::Hold;

/// How many steps may be under way at one node.
const STEPS_MAX: usize = 32;

/// A step that is under way.
#[derive(Debug)]
pub(crate) struct ListOp {
    token: u64,
    list: List,
    pub(crate) partition: PartitionId,
    deadline: Time,
    answered: Vec<Incarnation>,
    states: BTreeMap<Bytes, State>,
    /// The first key that one of the answers has left out.
    end: Option<Bytes>,
}

impl Node {
    pub(crate) fn start_list(&mut self, store: &dyn Store, token: u64, list: List) -> Result<(), StoreError> {
        match self.quorum_of_list(&list) {
            Ok(r) => {
                return self.ask_for_list(
                    store,
                    token,
                    List { r, ..list },
                    self.shared.deadline(self.shared.now(), 0),
                    false,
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

    /// Parts are large, so at first only R primaries are asked. `asks_all`: that was not enough.
    fn ask_for_list(
        &mut self,
        store: &dyn Store,
        token: u64,
        list: List,
        deadline: Time,
        asks_all: bool,
    ) -> Result<(), StoreError> {
        let (me, op, q) =
            (self.shared.me(), self.shared.outbox.new_op(Owner::List).number, self.shared.settings.cluster.partitions);
        let position = list.from.first_chunk().map_or(0, |start| u32::from_be_bytes(*start));
        let partition = PartitionId::at(position, q);
        let mut asked = if list.is_local { vec![me] } else { self.shared.primaries(partition) };
        let peers = &self.shared.peers;
        let may_answer = |node: &&Incarnation| **node == me || peers.is_reachable(**node) || peers.may_be_slow(**node);
        let primaries = asked.iter().filter(may_answer).count() as u32;
        if primaries < list.r {
            self.end_list(token, Err(too_few(list.r, primaries)));
            return Ok(());
        }
        asked.sort_by_key(|node| (*node != me, !self.shared.peers.is_reachable(*node)));
        asked.truncate(if asks_all { usize::MAX } else { list.r as usize });
        let (from, bytes_max) = (list.from.clone(), self.shared.settings.part_bytes);
        let is_left_over = list.is_local && self.shared.is_sweeping(partition);
        let (answered, states) = (Vec::new(), BTreeMap::new());
        self.lists.insert(op, ListOp { token, list, partition, deadline, answered, states, end: None });
        let patience_ms = self.shared.settings.replica_timeout_ms * if asks_all { 4 } else { 1 };
        self.shared.timers.set(Owner::List.op(op), deadline.min(self.shared.now().plus(patience_ms)));
        for node in asked {
            if node != me {
                let cursor = cursor_at(&from);
                self.shared.outbox.send(
                    Hold::Now,
                    node,
                    Message::Move(Move::CopyAsk { op, partition, cursor, bytes_max }),
                );
            } else if is_left_over {
                self.on_list_part(me, op, Vec::new(), &Bytes::new());
            } else {
                let (states, cursor) = read_states(store, partition, q, from.clone(), bytes_max)?;
                self.on_list_part(me, op, states, &cursor);
            }
        }
        Ok(())
    }

    /// The question of this step that `to` has not answered.
    pub(crate) fn open_list(&self, op: u64, to: Incarnation) -> Option<Message> {
        let ListOp { partition, list, .. } = self.lists.get(&op).filter(|step| !step.answered.contains(&to))?;
        let (cursor, bytes_max) = (cursor_at(&list.from), self.shared.settings.part_bytes);
        Some(Message::Move(Move::CopyAsk { op, partition: *partition, cursor, bytes_max }))
    }

    pub(crate) fn on_list_part(&mut self, from: Incarnation, id: u64, states: Vec<Pair>, cursor: &Bytes) {
        let Some(op) = self.lists.get_mut(&id).filter(|op| !op.answered.contains(&from)) else { return };
        for (key, state) in states {
            let Ok(state) = State::decode(state) else {
                return self.shared.outbox.observe(Event::MalformedMessage(from));
            };
            op.states.entry(key).or_default().merge(&state);
        }
        op.end = op.end.take().into_iter().chain(key_in(cursor)).min();
        op.answered.push(from);
        if op.answered.len() >= op.list.r as usize
            && let Some(op) = self.lists.remove(&id)
        {
            self.shared.timers.remove(Owner::List.op(id));
            self.end_list(op.token, Ok(self.listed(&op)));
        }
    }

    fn listed(&self, op: &ListOp) -> Listed {
        let whole = op.states.iter().take_while(|(key, _)| op.end.as_ref().is_none_or(|end| *key < end));
        let live = |(key, state): (&Bytes, &State)| {
            let (key, wall_ms) = (Key::from_storage_key(key)?, self.shared.wall_ms());
            let shown = match (key.is_map(), self.shared.leader().is_some()) {
                (false, false) => Shown::Values(state.live(wall_ms)),
                (false, true) => Shown::Values(winner::live(state, wall_ms)),
                (true, false) => Shown::Entries(map::entries(state, wall_ms)),
                (true, true) => Shown::Entries(map::led_entries(state, wall_ms)),
            };
            (!shown.is_empty()).then_some((key, shown))
        };
        let (_, next_partition) = partition_range(op.partition, self.shared.settings.cluster.partitions);
        let last = whole.clone().last().map_or(&op.list.from, |(key, _)| key);
        let end = op.end.as_ref().map(|end| position_between(last, end));
        let next = end.or(next_partition.map(|start| Bytes::copy_from_slice(&start)));
        Listed { keys: whole.filter_map(live).collect(), next }
    }

    /// Begins a step anew whose answers are late. Its row may have changed, so the earlier ones do not count.
    pub(crate) fn on_list_timer(&mut self, store: &dyn Store, id: u64) -> Result<(), StoreError> {
        let Some(op) = self.lists.remove(&id) else { return Ok(()) };
        if self.shared.now() < op.deadline {
            return self.ask_for_list(store, op.token, op.list, op.deadline, true);
        }
        self.end_list(op.token, Err(too_few(op.list.r, op.answered.len() as u32)));
        Ok(())
    }

    fn end_list(&mut self, token: u64, outcome: Result<Listed, Failure>) {
        self.shared.outbox.push(Hold::Batch, Effect::AdminReply { token, reply: AdminReply::Listed(outcome) });
    }
}

fn too_few(needed: u32, primaries: u32) -> Failure {
    Failure::QuorumNotReached { needed, primaries, fallbacks: 0, maybe_applied: false }
}
