//! Says for each key where its newest record is. It holds no keys, so that all entries have the same small size.
//!
//! An entry has eight bytes of its key, which keep the keys in order, and a *print* of the whole key. The print
//! is SipHash under the log's secret. Two keys are confused only if both agree, and nobody can look for such a pair.

mod sorted;

use std::collections::BTreeMap;

use siphasher::sip::SipHasher13;

use self::sorted::Sorted;
use crate::Shelf;
use crate::disk::FileId;
use crate::format::{ALIGNMENT, Body, Record};
use crate::planted::{Bug, planted};

/// The most memory that a key takes in a large index.
pub const BYTES_PER_KEY: u64 = 42;
/// The highest number that a file can have.
pub(crate) const FILE_MAX: FileId = (1 << 18) - 1;
/// A place has 29 bits for its offset and 17 for its length, both in steps of [`ALIGNMENT`].
const OFFSET_BITS: u32 = 29;
const LENGTH_BITS: u32 = 17;
/// From so many steps on, a length is rounded up to [`LARGE_STEP`] bytes.
const LARGE: u64 = 1 << (LENGTH_BITS - 1);
const LARGE_STEP: u64 = 32 << 10;

/// Where a record is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place(u64);

impl Place {
    /// Stands for a deleted key.
    pub(crate) const NOWHERE: Place = Place(0);

    pub(crate) fn new(file: FileId, offset: u64, bytes: u64) -> Place {
        let length = if bytes / ALIGNMENT < LARGE { bytes / ALIGNMENT } else { LARGE + bytes.div_ceil(LARGE_STEP) };
        Place((u64::from(file) << OFFSET_BITS | (offset / ALIGNMENT)) << LENGTH_BITS | length)
    }

    pub(crate) fn file(self) -> FileId {
        (self.0 >> (OFFSET_BITS + LENGTH_BITS)) as FileId
    }

    pub(crate) fn offset(self) -> u64 {
        (self.0 >> LENGTH_BITS) % (1 << OFFSET_BITS) * ALIGNMENT
    }

    /// The length of the record. That of a very large one is a little too high.
    pub(crate) fn bytes(self) -> u64 {
        let length = self.0 % (1 << LENGTH_BITS);
        length.checked_sub(LARGE).map_or(length * ALIGNMENT, |steps| steps * LARGE_STEP)
    }
}

/// A shelf, and the first eight bytes of a key if that shelf has groups.
pub(crate) type Group = (u8, u64);
/// A group, and the next eight bytes of a key.
pub(crate) type Rank = (Group, u64);
/// The next eight bytes of a key, and its print.
pub(crate) type Name = (u64, u64);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry {
    pub(crate) name: Name,
    pub(crate) tag: u64,
    pub(crate) place: Place,
}

/// Computes what the index knows of keys and records.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Namer {
    shelves: &'static [Shelf],
    hasher: SipHasher13,
}

impl Namer {
    pub(crate) fn new(shelves: &'static [Shelf], secret: u128) -> Namer {
        Namer { shelves, hasher: SipHasher13::new_with_key(&secret.to_le_bytes()) }
    }

    /// What orders a key. Of two keys, the smaller never has the larger rank.
    pub(crate) fn rank(&self, shelf: u8, key: &[u8]) -> Rank {
        let mut start = [0; 16];
        start.iter_mut().zip(key).for_each(|(to, from)| *to = *from);
        let start = u128::from_be_bytes(start);
        let (first, second) = ((start >> 64) as u64, start as u64);
        let is_grouped = self.shelves.get(usize::from(shelf)).is_some_and(|shelf| shelf.is_grouped);
        if is_grouped { ((shelf, first), second) } else { ((shelf, 0), first) }
    }

    pub(crate) fn name(&self, shelf: u8, key: &[u8]) -> (Group, Name) {
        let (group, prefix) = self.rank(shelf, key);
        (group, (prefix, if planted(Bug::PrefixIsKey) { 0 } else { self.hasher.hash(key) }))
    }

    pub(crate) fn tag(&self, shelf: u8, value: &[u8]) -> u64 {
        self.shelves.get(usize::from(shelf)).map_or(0, |shelf| (shelf.tag)(value))
    }

    /// The entry for a record at `offset` of `file`. That of a grave is [`Place::NOWHERE`].
    pub(crate) fn entry(&self, record: &Record, file: FileId, offset: u64) -> (Group, Entry) {
        let (group, name) = self.name(record.shelf, record.key);
        let (tag, place) = match record.body {
            Body::Value(value) => (self.tag(record.shelf, value), Place::new(file, offset, record.bytes())),
            Body::Grave { .. } => (0, Place::NOWHERE),
        };
        (group, Entry { name, tag, place })
    }
}

#[derive(Debug, Default)]
pub(crate) struct Index {
    groups: BTreeMap<Group, Sorted>,
    keys: u64,
    bytes: u64,
}

impl Index {
    pub(crate) fn get(&self, (group, name): (Group, Name)) -> Option<Entry> {
        self.groups.get(&group)?.get(name)
    }

    /// Adds, replaces or removes an entry. Returns the place of the one before it.
    pub(crate) fn apply(&mut self, group: Group, entry: Entry) -> Option<Place> {
        let sorted = self.groups.entry(group).or_default();
        let (bytes, is_gone) = (sorted.bytes(), entry.place == Place::NOWHERE);
        let before = if is_gone { sorted.remove(entry.name) } else { sorted.insert(entry) };
        self.bytes = self.bytes + sorted.bytes() - bytes;
        self.keys = self.keys + u64::from(!is_gone) - u64::from(before.is_some());
        if sorted.bytes() == 0 {
            self.groups.remove(&group);
        }
        before.map(|before| before.place)
    }

    /// The ranks and places of all keys from the rank `(first, prefix)` on.
    pub(crate) fn from(&self, (first, prefix): Rank) -> impl Iterator<Item = (Rank, Place)> {
        self.groups.range(first..).flat_map(move |(group, sorted)| {
            let entries = sorted.from((if *group == first { prefix } else { 0 }, 0));
            entries.map(|entry| ((*group, entry.name.0), entry.place))
        })
    }

    pub(crate) fn keys(&self) -> u64 {
        self.keys
    }

    /// The memory that the index takes, without the gaps that deleted keys have left.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.min(self.keys * BYTES_PER_KEY)
    }
}

#[cfg(test)]
mod tests {
    use super::{FILE_MAX, LARGE_STEP, Place};

    #[test]
    fn a_place_keeps_its_numbers_and_rounds_only_large_lengths() {
        for (bytes, slack) in [(16, 0), (524_280, 0), (524_288, 0), (524_296, LARGE_STEP), (1 << 30, 0)] {
            let place = Place::new(FILE_MAX, u64::from(u32::MAX) - 7, bytes);
            assert_eq!((place.file(), place.offset()), (FILE_MAX, u64::from(u32::MAX) - 7));
            assert!((bytes..=bytes + slack).contains(&place.bytes()), "{bytes}");
        }
    }
}
