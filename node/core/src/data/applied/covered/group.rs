//! How dedup records are stored. Those of one commit share one entry of the store, a *group*, because an entry for each
//! would cost as much as the put itself.

use bytes::{BufMut, Bytes, BytesMut};

use crate::base::codec::{Malformed, Reader};
use crate::base::id::RequestId;
use crate::base::store::{Pair, StoreError};
use crate::data::applied::{AppliedPut, decode};

/// Each group lies under `note`, its generation and its number.
const GROUP: &[u8] = b"note";
/// In formats 1 and 2, each dedup record lay under `put/`, its generation and its name.
const OLD_RECORD: &[u8] = b"put/";
/// The most dedup records in a group.
pub(super) const RECORDS_MAX: usize = 64;
/// The length of a position with a request id, and that of what a put has besides.
const NAME_BYTES: usize = 8 + 16;
const PUT_BYTES: usize = 36;
/// Stands in place of the request id in the name of a list.
const NEWEST: [u8; 17] = [u8::MAX; 17];

/// What is remembered of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Content {
    Put(AppliedPut),
    /// The encoded list of the puts that its newest write has covered.
    Newest(Bytes),
    /// The dedup record was deleted. It keeps its place, because cursors count places.
    Nothing,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DedupRecord {
    /// The upper half of the key's position.
    pub(super) position: u64,
    pub(super) content: Content,
}

impl DedupRecord {
    /// Reads the form in which nodes send each other dedup records, which is a name and a value.
    pub(super) fn from_pair((name, value): &Pair) -> Result<DedupRecord, Malformed> {
        let mut r = Reader::new(name.clone());
        let position = r.u64()?;
        let content = match name.len() {
            NAME_BYTES if value.len() == PUT_BYTES => {
                Content::Put(AppliedPut::read(RequestId(r.u128()?), &mut Reader::new(value.clone()))?)
            }
            _ if r.rest() == NEWEST.as_slice() => decode(value.clone()).map(|_| Content::Newest(value.clone()))?,
            _ => return Err(Malformed("neither a put nor a list")),
        };
        Ok(DedupRecord { position, content })
    }

    pub(super) fn to_pair(&self) -> Option<Pair> {
        let name = |rest: &[u8]| Bytes::from([&self.position.to_be_bytes(), rest].concat());
        match &self.content {
            Content::Put(put) => {
                let mut value = BytesMut::with_capacity(PUT_BYTES);
                put.write(&mut value);
                Some((name(&put.request.0.to_be_bytes()), value.freeze()))
            }
            Content::Newest(list) => Some((name(&NEWEST), list.clone())),
            Content::Nothing => None,
        }
    }
}

pub(super) fn place(generation: u32, number: u32) -> Bytes {
    [GROUP, &generation.to_be_bytes(), &number.to_be_bytes()].concat().into()
}

pub(super) fn number_in(place: &[u8]) -> u32 {
    place.last_chunk().map_or(0, |number| u32::from_be_bytes(*number))
}

pub(super) fn write(records: &[DedupRecord]) -> Bytes {
    let mut out = BytesMut::with_capacity(records.len() * (1 + NAME_BYTES + PUT_BYTES));
    for record in records {
        match &record.content {
            Content::Nothing => out.put_u8(0),
            Content::Put(put) => {
                out.put_u8(1);
                out.put_u64(record.position);
                out.put_u128(put.request.0);
                put.write(&mut out);
            }
            Content::Newest(list) => {
                out.put_u8(2);
                out.put_u64(record.position);
                out.put_u32(list.len() as u32);
                out.put_slice(list);
            }
        }
    }
    out.freeze()
}

pub(super) fn read(bytes: Bytes) -> Result<Vec<DedupRecord>, StoreError> {
    let (mut r, mut records) = (Reader::new(bytes), Vec::new());
    while !r.is_empty() {
        records.push(read_record(&mut r).map_err(damaged)?);
    }
    Ok(records)
}

fn read_record(r: &mut Reader) -> Result<DedupRecord, Malformed> {
    Ok(match r.u8()? {
        0 => DedupRecord { position: 0, content: Content::Nothing },
        1 => DedupRecord { position: r.u64()?, content: Content::Put(AppliedPut::read(RequestId(r.u128()?), r)?) },
        2 => DedupRecord { position: r.u64()?, content: Content::Newest(r.bytes()?) },
        _ => return Err(Malformed("unknown kind of deduplication record")),
    })
}

pub(super) fn damaged(malformed: Malformed) -> StoreError {
    StoreError(format!("damaged deduplication record: {}", malformed.0))
}

/// Gathers the single dedup records of formats 1 and 2 into groups.
#[derive(Debug, Default)]
pub struct Regrouper {
    generation: u32,
    number: u32,
    records: Vec<DedupRecord>,
}

impl Regrouper {
    /// Takes the next pair of the space `Meta`, in key order. Returns a pair to store, if there is one. What is no
    /// dedup record comes back as it is.
    pub fn convert(&mut self, (place, value): Pair) -> Result<Option<Pair>, StoreError> {
        if !place.starts_with(OLD_RECORD) {
            return Ok(Some((place, value)));
        }
        let mut r = Reader::new(place.slice(OLD_RECORD.len()..));
        let generation = r.u32().map_err(damaged)?;
        let record = DedupRecord::from_pair(&(r.rest(), value)).map_err(damaged)?;
        let group = if generation != self.generation || self.records.len() == RECORDS_MAX { self.rest() } else { None };
        if generation != self.generation {
            (self.generation, self.number) = (generation, 0);
        }
        self.records.push(record);
        Ok(group)
    }

    /// The group that is left after the last pair.
    pub fn rest(&mut self) -> Option<Pair> {
        let records = Some(std::mem::take(&mut self.records)).filter(|records| !records.is_empty())?;
        self.number += 1;
        Some((place(self.generation, self.number - 1), write(&records)))
    }
}
