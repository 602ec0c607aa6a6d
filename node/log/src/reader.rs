//! Reads durable records, on any thread.
//!
//! No lock is held during a read. So the writer may move the record and use its file again meanwhile. The checksum
//! then fails, and the reader looks it up once more. Only a record that has not moved counts as damaged.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use foldhash::fast::FixedState;

use crate::format::{RECORD_HEADER, Record};
use crate::index::{Id, Place};
use crate::shared::{Location, Shared, lock};
use crate::{Entry, Error, Found, OnDamage, Pair, Stats};

/// How much of a value a read of [`Extent::Start`] returns at least.
pub const START_BYTES: u64 = 1_024;
/// How much it reads at first. That is enough unless the key is long.
const START_READ: u64 = START_BYTES + 512;
/// So many places of the table of fetched records stay for the next batch.
const FETCHED_KEPT: usize = 256;

/// How much of a record is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// All of it.
    Whole,
    /// The key and at least [`START_BYTES`] of the value. Unless that is all of it, only the key is checked.
    Start,
}

impl Extent {
    fn bytes(self, place: Place) -> u64 {
        if self == Extent::Whole { place.bytes() } else { place.bytes().min(START_READ) }
    }
}

/// Bytes that were read before they are needed. They are checked when they are used.
#[derive(Debug, Default)]
pub struct Fetched {
    read: HashMap<Place, (Location, Extent, Bytes), FixedState>,
    /// Nobody waits for these any longer, so that their next read reports its error.
    failed: BTreeSet<Place>,
}

impl Fetched {
    fn get(&self, location: Location, extent: Extent) -> Option<Bytes> {
        let (found, has, bytes) = self.read.get(&location.place)?;
        (*found == location && has.bytes(location.place) >= extent.bytes(location.place)).then(|| bytes.clone())
    }

    /// Adds what was read later.
    pub fn add(&mut self, mut other: Fetched) {
        self.read.extend(other.read);
        self.failed.append(&mut other.failed);
    }

    pub(crate) fn clear(&mut self) {
        self.read.clear();
        self.read.shrink_to(FETCHED_KEPT);
        self.failed.clear();
    }
}

/// A view of what is durable. Clones share it.
#[derive(Clone)]
pub struct Reader(pub(crate) Arc<Shared>);

impl Reader {
    /// The figures of the log.
    pub fn stats(&self) -> Stats {
        *lock(&self.0.stats)
    }

    /// The same as [`crate::Log::label`].
    pub fn label(&self, part: &[u8]) -> u32 {
        self.0.indexer.label(part)
    }

    /// Up to `limit` entries from `first` to `last`, both included.
    pub fn entries(&self, first: Id, last: Id, limit: usize) -> Vec<Entry> {
        let durable = lock(&self.0.durable);
        let found = durable.index.from(first).take_while(|(id, ..)| *id <= last).take(limit);
        found.map(|found| durable.entry(found)).collect()
    }

    /// The key and the value of `id`.
    pub fn read(&self, id: Id, extent: Extent) -> Result<Found<Pair>, Error> {
        self.read_with(id, extent, &Fetched::default())
    }

    /// Does the same as [`Reader::read`], without the disk if `fetched` has the record.
    pub fn read_with(&self, id: Id, extent: Extent, fetched: &Fetched) -> Result<Found<Pair>, Error> {
        let (entry, location) = loop {
            let Some((entry, location)) = self.0.locate(id) else { return Ok(Found::Absent) };
            if entry.is_damaged {
                break (entry, location);
            }
            let bytes =
                fetched.get(location, extent).map_or_else(|| self.bytes(location, extent.bytes(location.place)), Ok)?;
            let pair = match Record::read(location.salt, location.place.offset(), &bytes) {
                Some((Record::Value { key, value, .. }, _)) => Some((bytes.slice_ref(key), bytes.slice_ref(value))),
                _ if extent.bytes(location.place) < location.place.bytes() => self.start(id, location, bytes)?,
                _ => None,
            };
            match pair {
                Some(pair) => return Ok(Found::Whole(pair)),
                None if self.0.note_damaged_record(id, location) => {
                    break (Entry { is_damaged: true, ..entry }, location);
                }
                None => {}
            }
        };
        match self.0.indexer.on_damage(id) {
            OnDamage::Forget => Ok(Found::Absent),
            OnDamage::UseMirror if !id.is_mirror() => match self.read(id.mirror(), extent)? {
                Found::Whole(pair) => Ok(Found::Whole(pair)),
                _ => Err(self.0.disk.damaged(
                    location.place.file(),
                    location.place.offset(),
                    "no copy of a record is whole",
                )),
            },
            _ => Ok(Found::Damaged(entry)),
        }
    }

    /// The key of a damaged record, if it is still readable.
    pub fn damaged_key(&self, id: Id) -> Result<Option<Bytes>, Error> {
        loop {
            let Some((_, location)) = self.0.locate(id) else { return Ok(None) };
            let found = self.start(id, location, self.bytes(location, START_READ)?)?;
            if found.is_some() || self.0.locate(id).is_some_and(|(_, newest)| newest == location) {
                return Ok(found.map(|(key, _)| key));
            }
        }
    }

    /// The key and the start of the value in a record that begins with `bytes`, if the key is that of `id`.
    fn start(&self, id: Id, location: Location, mut bytes: Bytes) -> Result<Option<Pair>, Error> {
        let Some((key_bytes, length)) = Record::claims(&bytes) else { return Ok(None) };
        let key_end = RECORD_HEADER as usize + key_bytes;
        let wanted = (key_end as u64 + START_BYTES).min(length);
        if (bytes.len() as u64) < wanted {
            bytes = self.bytes(location, wanted)?;
        }
        let key = bytes.get(RECORD_HEADER as usize..key_end).filter(|key| self.0.indexer.id(id.keyspace, key) == id);
        Ok(key.map(|key| (bytes.slice_ref(key), bytes.slice(key_end..))))
    }

    fn bytes(&self, Location { place, .. }: Location, bytes: u64) -> Result<Bytes, Error> {
        Ok(self.0.disk.read_around_damage(place.file(), place.offset(), bytes)?.into())
    }

    /// Adds a record to `fetched` if that means no waiting. Returns whether a read of it will not wait.
    pub(crate) fn fetch_cached(&self, id: Id, extent: Extent, fetched: &mut Fetched) -> bool {
        let Some((_, location)) = self.0.locate(id).filter(|(entry, _)| !entry.is_damaged) else { return true };
        if fetched.get(location, extent).is_some() || fetched.failed.contains(&location.place) {
            return true;
        }
        let (place, mut bytes) = (location.place, vec![0; extent.bytes(location.place) as usize]);
        let Some(read) = self.0.disk.read_cached(place.file(), place.offset(), &mut bytes) else { return false };
        bytes.truncate(read);
        fetched.read.insert(place, (location, extent, bytes.into()));
        true
    }

    /// Reads records for [`crate::Log::keep`]. The disk is asked for all of them at once. The read that needs one
    /// reports its error.
    pub fn fetch(&self, wanted: &[(Id, Extent)]) -> Fetched {
        let (mut fetched, disk) = (Fetched::default(), &self.0.disk);
        let cold = wanted.iter().filter(|(id, extent)| !self.fetch_cached(*id, *extent, &mut fetched));
        let cold: Vec<_> = cold.filter_map(|(id, extent)| Some((self.0.locate(*id)?.1, *extent))).collect();
        for (Location { place, .. }, extent) in cold.iter().skip(1) {
            disk.announce(place.file(), place.offset(), extent.bytes(*place));
        }
        for (location, extent) in cold {
            if let Ok(bytes) = self.bytes(location, extent.bytes(location.place)) {
                fetched.read.insert(location.place, (location, extent, bytes));
            } else {
                fetched.failed.insert(location.place);
            }
        }
        fetched
    }
}
