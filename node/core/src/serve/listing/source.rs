//! What one replica gives for a step of a listing. The index says which records may belong to the bucket, and only
//! those are read. Of a large record, only the start is read if that is enough.
//!
//! Invariants: a part has all wanted keys from where it was asked for up to its end. It ends before a damaged record
//! that may be wanted. If that is the first record, there is no part.

use bytes::Bytes;

use crate::base::id::{Key, position_between};
use crate::base::store::{Entry, Found, Head, Store, StoreError};
use crate::data::causality::{Context, Patch};
use crate::data::index::{HEAD_BYTES, position_of, positions, visit};
use crate::data::part::RECORD_COST;
use crate::data::record::{PagedHead, Stored};
use crate::data::tree::partition_range;
use crate::shared::Shared;
use crate::shared::message::{ListAsk, ListPart, ListedState};

/// How many entries one step passes over, and so how long it keeps the node busy.
pub(crate) const ENTRIES_MAX: usize = 16 << 10;

/// How a record is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reading {
    /// Its start, which has all that a stub needs.
    Stub,
    /// Its start, because the caller looks this large key up itself.
    Deferred,
    /// Its start, and all of it only if the key has the prefix and its metadata is not enough.
    KeyFirst,
    /// All of it.
    Whole,
}

/// An entry that may be wanted.
#[derive(Debug)]
pub(crate) struct Pick {
    pub(crate) entry: Entry,
    pub(crate) reading: Reading,
    /// The position of the entry before it, of whatever bucket, if the step has passed one.
    passed: Option<u64>,
}

/// What a step reads, and where it ends if all of that fits.
#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) picks: Vec<Pick>,
    end: Option<Bytes>,
}

impl Plan {
    /// Looks only at the index. `q` is the number of partitions.
    pub(crate) fn new(store: &dyn Store, ask: &ListAsk, q: u32) -> Plan {
        let buckets = ask.filter.bucket.clone().map(|name| [Key::map(name.clone(), "").bucket().clone(), name]);
        let labels = buckets.map(|buckets| buckets.map(|bucket| store.label(&bucket)));
        let redis = ask.filter.bucket.as_ref().filter(|_| !ask.filter.omits_redis);
        let redis = redis.map(|name| store.label(Key::redis(name, "").bucket()));
        let has_label = |label| {
            labels.is_none_or(|[maps, values]| {
                label == values || (label == maps && !ask.filter.omits_maps) || Some(label) == redis
            })
        };
        let (first, last) = positions(partition_range(ask.partition, q)).into_inner();
        let (mut picks, mut count, mut bytes) = (Vec::new(), 0, 0);
        let (mut passed, mut here) = (None, None);
        let next = visit(store, first.max(position_of(&ask.from))..=last, |entry| {
            if here != Some(entry.id.position) {
                passed = here.replace(entry.id.position);
            }
            if has_label(entry.id.label) {
                let reading = reading(store, &entry, ask);
                bytes += RECORD_COST + if reading == Reading::Whole { entry.bytes as usize } else { HEAD_BYTES };
                picks.push(Pick { entry, reading, passed });
            }
            count += 1;
            count < ENTRIES_MAX && bytes < ask.bytes_max as usize
        });
        Plan { picks, end: here.zip(next).map(|(last, next)| between(last, next)) }
    }
}

/// Answers `ask`; `None` if the part would begin with a damaged record.
pub(crate) fn read_part(store: &dyn Store, shared: &Shared, ask: &ListAsk) -> Result<Option<ListPart>, StoreError> {
    let Plan { picks, mut end } = Plan::new(store, ask, shared.settings.cluster.partitions);
    let (mut states, mut bytes) = (Vec::new(), 0);
    for Pick { entry, reading, passed } in picks {
        let is_stub =
            reading == Reading::Deferred && ask.takes_stubs && shows_until_ms(store, &entry)? > shared.wall_ms();
        let reading = if is_stub { Reading::Stub } else { reading };
        // The plan could not know which of these have the prefix.
        let is_full = bytes >= ask.bytes_max as usize && passed.is_some();
        match if is_full { None } else { Some(read_state(store, ask, &entry, reading)?) } {
            Some(Found::Whole((state, was_read_whole))) => {
                bytes +=
                    if was_read_whole && reading == Reading::KeyFirst { entry.bytes as usize } else { state.key.len() };
                states.push(state);
            }
            Some(Found::Absent) => {}
            Some(Found::Damaged(_)) | None => {
                let Some(passed) = passed else { return Ok(None) };
                states.retain(|state| position_of(&state.key) <= passed);
                end = Some(between(passed, entry.id.position));
                break;
            }
        }
    }
    Ok(Some(ListPart { states, end }))
}

fn reading(store: &dyn Store, entry: &Entry, ask: &ListAsk) -> Reading {
    let is_lasting = entry.description.has_value && !entry.description.may_need_reaping;
    if entry.bytes as usize <= HEAD_BYTES {
        Reading::Whole
    } else if is_lasting && ask.takes_stubs {
        Reading::Stub
    } else if ask.filter.defers_large && entry.bytes > ask.bytes_max && store.is_paged(entry.id) {
        Reading::Deferred
    } else if ask.filter.prefix.is_empty() && !ask.filter.omits_values {
        Reading::Whole
    } else {
        Reading::KeyFirst
    }
}

/// Until when a record that lies in pages certainly shows something.
fn shows_until_ms(store: &dyn Store, entry: &Entry) -> Result<u64, StoreError> {
    Ok(if let Found::Whole(record) = store.paged(entry.id, false)? {
        PagedHead::shows_until_ms(&record.head)
    } else {
        0
    })
}

/// Reads one record, and says whether that took all of it. It counts as absent if its key is not wanted.
fn read_state(
    store: &dyn Store,
    ask: &ListAsk,
    entry: &Entry,
    reading: Reading,
) -> Result<Found<(ListedState, bool)>, StoreError> {
    let is_wanted =
        |place: &Bytes| *place >= ask.from && Key::from_storage_key(place).is_some_and(|key| ask.filter.takes(&key));
    if reading != Reading::Whole
        && !entry.is_damaged
        && let Found::Whole(Head { key, hash, metadata }) = store.head(entry.id)?
    {
        if !is_wanted(&key) {
            return Ok(Found::Absent);
        }
        let state = match reading {
            Reading::Deferred => Some(Patch::probe(hash, &Context::default()).encode()),
            _ if !ask.filter.omits_values => None,
            Reading::Stub => Some(Bytes::new()),
            Reading::KeyFirst | Reading::Whole => metadata,
        };
        if let Some(state) = state {
            return Ok(Found::Whole((ListedState { key, hash, state }, false)));
        }
    }
    Ok(match store.read(entry.id)? {
        Found::Whole((key, record)) if is_wanted(&key) => {
            let stored = Stored::read(&key, record)?;
            let hash = stored.hash;
            let listed = if ask.filter.omits_values {
                let state = stored.record()?.state.without_values().encode();
                ListedState { key: Bytes::copy_from_slice(&key), hash, state }
            } else {
                ListedState { key, hash, state: stored.state }
            };
            Found::Whole((listed, true))
        }
        Found::Damaged(entry) if store.damaged_key(entry.id)?.is_none_or(|key| is_wanted(&key)) => {
            Found::Damaged(entry)
        }
        _ => Found::Absent,
    })
}

/// A place on the ring after all keys at the position `last`, and not after any at `next`.
fn between(last: u64, next: u64) -> Bytes {
    position_between(&last.to_be_bytes(), &next.to_be_bytes())
}
