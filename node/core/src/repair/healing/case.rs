//! One attempt to heal one record: its questions, and what the answers prove.
//!
//! - One copy is enough if it has the hash that the index remembers, or if its reader once stored exactly that
//!   state and has only superseded it.
//! - Otherwise every other slot must have a reader, and each of them must answer undamaged. A write that this node
//!   has shared with any of them is then in the merge.
//!
//! Invariant: all answers of a case were given under one row, and after the damage was noticed.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{other_readers, partition_at};
use crate::base::flow::transit_ms;
use crate::base::id::{Incarnation, Key, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Entry, Store};
use crate::base::time::Time;
use crate::data::applied::{self, AppliedPut};
use crate::data::causality::State;
use crate::data::index::position_of;
use crate::data::part::{RECORD_COST, key_in, start_of};
use crate::data::tree::item_hash;
use crate::shared::Shared;
use crate::shared::effect::Event;
use crate::shared::message::{Message, Move, Witness};
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;

/// How often a question is repeated, each time after twice the wait. It keeps its number, so a late answer counts.
const REPEATS_MAX: u32 = 3;

/// What another node, or an operation of this one, holds of the key.
#[derive(Debug)]
pub(crate) struct Copy {
    pub(crate) key: Key,
    pub(crate) state: State,
    /// The covered puts that its holder remembers, and those that its newest write has covered.
    pub(crate) applied: Vec<AppliedPut>,
    pub(crate) newest: Vec<AppliedPut>,
}

impl Copy {
    /// About how many bytes storing it takes.
    pub(crate) fn size(&self) -> usize {
        let dedup_records = size_of_val(self.applied.as_slice()) + 2 * size_of_val(self.newest.as_slice());
        self.key.bucket().len() + self.key.key().len() + self.state.size() + RECORD_COST + dedup_records
    }
}

/// What replaces a damaged record. Without a copy, the key is absent.
#[derive(Debug)]
pub(crate) struct Cure {
    pub(crate) entry: Entry,
    pub(crate) copies: Vec<Copy>,
    pub(crate) event: Event,
}

/// What was known of a record when an operator gave it up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GiveUp {
    /// All readers had answered, so the operator expects to keep what they have.
    /// If one is silent now, the record stays.
    Lost,
    /// The operator does not want to wait for silent readers any longer.
    Waiting,
}

/// Where a case stands.
pub(super) enum Outcome {
    Open(Box<Case>),
    Cured(Cure),
    /// The partition has taken a step.
    Outdated,
    /// These readers did not answer.
    Failed(Vec<Incarnation>),
}

#[derive(Debug)]
pub(super) struct Case {
    pub(super) op: u64,
    pub(super) entry: Entry,
    partition: PartitionId,
    row: u64,
    /// When it last asked, and how often it has repeated that.
    asked_at: Time,
    repeats: u32,
    /// How often its timeout was doubled from the start.
    slowness: u32,
    /// The readers that have not answered, each with the storage key from which it is asked.
    awaited: BTreeMap<Incarnation, Bytes>,
    copies: Vec<Copy>,
    /// Whether `copies` is known to lack nothing.
    is_proven: bool,
    /// The readers that could not be reached when the others were asked. The next case asks them.
    absent: Vec<Incarnation>,
    /// How many readers have answered undamaged.
    whole_count: usize,
}

impl Case {
    /// Asks all other readers.
    pub(super) fn begin(shared: &mut Shared, entry: Entry, own: Vec<(Key, State)>, slowness: u32) -> Case {
        let partition = partition_at(shared, entry.id.position);
        let readers = other_readers(shared, partition).into_iter();
        let (readers, absent): (Vec<_>, Vec<_>) = readers.partition(|reader| may_answer(shared, *reader));
        let mut case = Case {
            op: shared.outbox.new_op(Owner::Healing).number,
            entry,
            partition,
            row: row_of(shared, partition),
            asked_at: shared.now(),
            repeats: 0,
            slowness,
            awaited: readers.iter().map(|reader| (*reader, start_of(entry.id.position))).collect(),
            copies: Vec::new(),
            is_proven: false,
            absent,
            whole_count: 0,
        };
        // These operations have counted the record as a copy, and a reader may get their states after its answer.
        for (key, state) in own.into_iter().filter(|_| !planted(Bug::HealingForgetsOwnWrites)) {
            case.add(Some(Copy { key, state, applied: Vec::new(), newest: Vec::new() }), false);
        }
        readers.into_iter().for_each(|reader| case.ask(shared, reader));
        case
    }

    /// How often its timeout is doubled by now.
    pub(super) fn doublings(&self) -> u32 {
        self.slowness + self.repeats
    }

    fn timeout_ms(&self, shared: &Shared) -> u64 {
        (shared.settings.replica_timeout_ms + transit_ms(self.entry.bytes as usize)) << self.doublings()
    }

    fn is_late(&self, shared: &Shared) -> bool {
        shared.now() >= self.asked_at.plus(self.timeout_ms(shared))
    }

    /// Whether all answers have come so soon that half the timeout would do well.
    pub(super) fn is_early(&self, shared: &Shared) -> bool {
        self.awaited.is_empty() && self.repeats == 0 && self.asked_at.until(shared.now()) < self.timeout_ms(shared) / 4
    }

    /// Asks again if the answers are late, and returns whether it did.
    pub(super) fn repeat_late(&mut self, shared: &mut Shared) -> bool {
        let repeats = self.is_late(shared) && self.repeats < REPEATS_MAX;
        if repeats {
            (self.asked_at, self.repeats) = (shared.now(), self.repeats + 1);
            self.awaited.keys().for_each(|reader| self.ask(shared, *reader));
        }
        repeats
    }

    fn ask(&self, shared: &mut Shared, reader: Incarnation) {
        if let Some(question) = self.question(reader).filter(|_| !self.is_proven && may_answer(shared, reader)) {
            shared.outbox.send(Release::Now, reader, question);
        }
    }

    pub(super) fn question(&self, to: Incarnation) -> Option<Message> {
        let (from, item_hash) = (self.awaited.get(&to)?.clone(), self.entry.description.item_hash);
        Some(Message::Move(Move::HealAsk { op: self.op, partition: self.partition, from, item_hash }))
    }

    pub(super) fn hear(&mut self, store: &dyn Store, shared: &mut Shared, from: Incarnation, witness: Witness) {
        let Some(asked) = self.awaited.get_mut(&from) else { return };
        let found = witness.states.iter().find(|(place, _)| store.id_of(place) == self.entry.id);
        // Another key with the same position may come first.
        if found.is_none()
            && let Some(next) = key_in(&witness.cursor).filter(|next| position_of(next) == self.entry.id.position)
        {
            if next > *asked {
                *asked = next;
                self.ask(shared, from);
            }
            return;
        }
        let read = |(place, state): &(Bytes, Bytes)| {
            let (key, state) = (Key::from_storage_key(place)?, State::decode(state.clone()).ok()?);
            let [applied, newest] = [&witness.applied, &witness.newest].map(|puts| applied::decode(puts.clone()).ok());
            Some(Copy { key, state, applied: applied?, newest: newest? })
        };
        let copy = found.and_then(read);
        if found.is_some() && copy.is_none() {
            return shared.outbox.observe(Event::MalformedMessage(from));
        }
        self.awaited.remove(&from);
        if !witness.is_damaged {
            self.whole_count += 1;
            self.add(copy, witness.has_superseded || planted(Bug::HealsFromOneOwner));
        }
    }

    fn add(&mut self, copy: Option<Copy>, has_superseded: bool) {
        let hash = copy.as_ref().map(|copy| item_hash(&copy.key.storage_key(), copy.state.hash()));
        if self.is_proven {
            return;
        }
        if has_superseded || hash == Some(self.entry.description.item_hash) {
            (self.copies, self.is_proven) = (Vec::new(), true);
        }
        self.copies.extend(copy);
    }

    pub(super) fn judge(self, shared: &Shared, order: Option<GiveUp>) -> Outcome {
        if self.row != row_of(shared, self.partition) {
            return Outcome::Outdated;
        }
        // A slot whose disk was lost may have had the only other copy of a write.
        let own_slot = shared.is_primary(self.partition, shared.me()) || self.fills(shared);
        let slots = (shared.settings.cluster.replication_factor as usize).saturating_sub(usize::from(own_slot));
        let event = if self.is_proven {
            Event::RecordHealed
        } else if self.whole_count >= slots.max(1) {
            Event::RecordMerged(self.entry.id.position)
        } else if !self.is_late(shared) && self.awaited.keys().any(|reader| may_answer(shared, *reader)) {
            return Outcome::Open(Box::new(self));
        } else if order.is_some_and(|order| order == GiveUp::Waiting || self.has_heard_all()) {
            Event::RecordGivenUp(self.entry.id.position)
        } else {
            return Outcome::Failed(self.awaited.into_keys().chain(self.absent).collect());
        };
        Outcome::Cured(Cure { entry: self.entry, copies: self.copies, event })
    }

    fn has_heard_all(&self) -> bool {
        self.awaited.is_empty() && self.absent.is_empty()
    }

    /// Whether this node joins a slot that has no reader.
    fn fills(&self, shared: &Shared) -> bool {
        shared.moving(self.partition).iter().any(|slot| slot.names(shared.me()) && slot.reader().is_none())
    }
}

fn row_of(shared: &Shared, partition: PartitionId) -> u64 {
    shared.layout.as_ref().map_or(0, |layout| layout.since(partition))
}

fn may_answer(shared: &Shared, reader: Incarnation) -> bool {
    shared.peers.is_reachable(reader) || shared.peers.may_be_slow(reader)
}
