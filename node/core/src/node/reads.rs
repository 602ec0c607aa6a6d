//! Which records an input will read, and how much it may write, as far as the index can tell. A driver fetches the
//! records and reserves the space first, so that no other input waits for the disk.
//!
//! Invariant: nothing here reads or changes anything. A wrong guess only costs time.
//! Not here: what ticks read. That work asks [`Store::prefetch`] first.

use bytes::Bytes;

use super::Node;
use super::preload::{Need, Preload, need_of};
use crate::base::id::Key;
use crate::base::settings::Settings;
use crate::base::store::{Pair, RecordId, Store};
use crate::data::index::{position_of, walk};
use crate::data::part::{DEDUP_RECORDS, key_in};
use crate::data::record::is_indexed;
use crate::repair::antientropy::Needs;
use crate::repair::hints::Hints;
use crate::serve::admission::WRITE_BYTES;
use crate::serve::listing::first_question;
use crate::serve::listing::source::{Plan, Reading};
use crate::serve::replica::{records_to_show, request_to_find};
use crate::shared::effect::{AdminRequest, Filter, Get, Input, Put, RegionInput, Request};
use crate::shared::forwarded::{decode_forwarded_put, decode_get};
use crate::shared::message::{ListAsk, Message, Move, Reap, RegionCall, RegionRequest};

/// What one input will read and write. Each id has an entry in the index.
#[derive(Clone, Debug, Default)]
pub struct Reads {
    /// The records that are read whole.
    pub records: Vec<RecordId>,
    /// The records of which only the start is read ([`Store::head`]).
    pub heads: Vec<RecordId>,
    /// Which of those are read whole after all.
    pub if_wanted: Option<Wanted>,
    /// The large key that is to be decoded, in the place of its record.
    pub large: Option<Box<Preload>>,
    /// The keys of the hints that are read if they exist.
    pub hints: Vec<Bytes>,
    /// Whether this is a step of a listing, a move or anti-entropy, for which no request for a key waits.
    pub is_scan: bool,
    /// About the most that it writes: what it carries, and the records that this is merged with.
    pub written_bytes: u64,
}

/// Large records of a listing, which are read whole only if their key has the prefix and their metadata is not enough.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// The records, in the order in which they are read.
    pub records: Vec<RecordId>,
    /// Which keys are wanted.
    pub filter: Filter,
    /// No further record is read once they have this size.
    pub bytes_max: u64,
}

impl Node {
    /// What `input` would read of the records if it were stepped now. This looks only at the index.
    pub fn reads_of(&self, input: &Input, store: &dyn Store) -> Reads {
        let mut reads = self.records_read_by(input, store);
        let is_first = |key: &Key| self.handover.is_first_owner(&self.shared, key);
        if matches!(reads.records[..], [id] if store.is_paged(id))
            && let Some((key, need)) = need_of(input, is_first).filter(|(_, need)| *need != Need::Whole)
        {
            (reads.records, reads.large) = (Vec::new(), Preload::of(store, &self.shared, key, need).map(Box::new));
        }
        let merged = || reads.records.iter().filter_map(|id| store.entry(*id)).map(|entry| u64::from(entry.bytes));
        let written_bytes = carried_bytes(input).map_or(0, |carried| carried as u64 + merged().sum::<u64>());
        Reads { written_bytes, ..reads }
    }

    fn records_read_by(&self, input: &Input, store: &dyn Store) -> Reads {
        let (settings, hints) = (&self.shared.settings, &self.hints);
        match input {
            Input::Client { request: Request::Put(put), .. } if self.handover.runs_elsewhere(&self.shared, put) => {
                Reads::default()
            }
            Input::Client { request: Request::Get(Get { key, .. }) | Request::Put(Put { key, .. }), .. }
            | Input::Admin { request: AdminRequest::Inspect(key), .. } => reads_of_keys(store, hints, [key]),
            Input::Admin { request: AdminRequest::Peek(keys), .. } => {
                Reads { is_scan: true, ..reads_of_keys(store, hints, keys) }
            }
            Input::Admin { request: AdminRequest::List(list), .. } => {
                let ask = first_question(&self.shared, list);
                let is_asked = list.is_local || self.shared.is_primary(ask.partition, self.shared.me());
                if is_asked { reads_of_part(store, settings, ask) } else { Reads { is_scan: true, ..Reads::default() } }
            }
            Input::Peer { envelope, .. } => self.reads_of_message(&envelope.message, store),
            _ => Reads::default(),
        }
    }

    fn reads_of_message(&self, message: &Message, store: &dyn Store) -> Reads {
        let (settings, hints) = (&self.shared.settings, &self.hints);
        match message {
            Message::Replicate(replicate) => reads_of_keys(store, hints, [&replicate.key]),
            Message::Fetch(fetch) => {
                let is_answered = request_to_find(&self.covered, fetch).is_none()
                    && is_indexed(store, &fetch.key.storage_key(), fetch.known_hash);
                reads_of_keys(store, hints, (!is_answered).then_some(&fetch.key))
            }
            Message::FetchBatch { questions, .. } => {
                Reads { records: records_to_show(store, questions), ..Reads::default() }
            }
            Message::Forward { put, .. } => {
                let key =
                    decode_get(put).map(|get| get.key).or_else(|| Some(decode_forwarded_put(put.clone()).ok()?.key));
                reads_of_keys(store, hints, &key)
            }
            Message::Move(Move::ListAsk(ask)) => reads_of_part(store, settings, ListAsk::clone(ask)),
            Message::Move(Move::CopyAsk { op, partition, cursor, bytes_max })
                if cursor.first() != Some(&DEDUP_RECORDS) =>
            {
                let (from, filter) = (key_in(cursor).unwrap_or_default(), Filter::default());
                let (op, partition, bytes_max) = (*op, *partition, *bytes_max);
                reads_of_part(store, settings, ListAsk { op, partition, from, bytes_max, filter, takes_stubs: false })
            }
            Message::Move(Move::HealAsk { from, .. }) => {
                let entries = walk(store, position_of(from)..=position_of(from)).filter(|entry| !entry.is_damaged);
                Reads { records: entries.map(|entry| entry.id).collect(), ..Reads::default() }
            }
            Message::Reap(Reap::Ask { keys, .. } | Reap::Drop(keys)) => {
                reads_of_keys(store, hints, keys.iter().map(|candidate| &candidate.key))
            }
            _ => match self.antientropy.needs(store, settings.cluster.partitions, message) {
                Some(Needs::Heads(heads)) => Reads { heads, is_scan: true, ..Reads::default() },
                Some(Needs::Records(records)) => Reads { records, is_scan: true, ..Reads::default() },
                None => Reads::default(),
            },
        }
    }
}

fn reads_of_keys<'a>(store: &dyn Store, hints: &Hints, keys: impl IntoIterator<Item = &'a Key>) -> Reads {
    let mut reads = Reads::default();
    for key in keys {
        let entry = store.entry(store.id_of(&key.storage_key()));
        reads.records.extend(entry.filter(|entry| !entry.is_damaged).map(|entry| entry.id));
        reads.hints.extend(hints.places(key));
    }
    reads
}

fn reads_of_part(store: &dyn Store, settings: &Settings, ask: ListAsk) -> Reads {
    let ask = ListAsk { bytes_max: ask.bytes_max.min(settings.part_bytes), ..ask };
    let (mut reads, mut records) = (Reads { is_scan: true, ..Reads::default() }, Vec::new());
    for pick in Plan::new(store, &ask, settings.cluster.partitions).picks.iter().filter(|pick| !pick.entry.is_damaged) {
        match pick.reading {
            Reading::Whole => reads.records.push(pick.entry.id),
            Reading::Stub | Reading::Deferred | Reading::KeyFirst => reads.heads.push(pick.entry.id),
        }
        records.extend((pick.reading == Reading::KeyFirst).then_some(pick.entry.id));
    }
    let wanted = Wanted { records, filter: ask.filter, bytes_max: ask.bytes_max.into() };
    Reads { if_wanted: Some(wanted).filter(|wanted| !wanted.records.is_empty()), ..reads }
}

/// The size of the keys, values and states that `input` may have stored, if it has any.
fn carried_bytes(input: &Input) -> Option<usize> {
    let write = |key: &Key, bytes: usize| WRITE_BYTES + key.bucket().len() + key.key().len() + bytes;
    let writes = |pairs: &[Pair]| pairs.iter().map(|(key, state)| WRITE_BYTES + key.len() + state.len()).sum::<usize>();
    match input {
        Input::Client { request: Request::Put(put), .. } => Some(write(&put.key, put.write.size())),
        Input::Region(input) => match &**input {
            RegionInput::Call { call: RegionCall { request: RegionRequest::States { states, .. }, .. }, .. } => {
                Some(states.iter().map(|(key, state)| write(key, state.len())).sum())
            }
            _ => None,
        },
        Input::Peer { envelope, .. } => match &envelope.message {
            Message::Replicate(copy) => Some(write(&copy.key, copy.state.len() + copy.applied.len())),
            Message::Forward { put, .. } => Some(WRITE_BYTES + put.len()),
            Message::FetchReply(reply) => reply.state.as_ref().map(|state| WRITE_BYTES + state.len()),
            Message::Move(Move::CopyGive { states, dedup_records, .. }) => Some(writes(states) + writes(dedup_records)),
            Message::Move(Move::HealGive { witness, .. }) => Some(writes(&witness.states)),
            _ => None,
        },
        _ => None,
    }
}
