//! Says for each key where its newest record is. It holds no keys, so that all entries have the same small size.
//!
//! An entry has eight bytes of its key, which keep the keys in order, and a *print* of the whole key. The print
//! is SipHash under the log's secret. Two keys are confused only if both agree, and nobody can look for such a pair.

mod load;
mod sorted;

use std::cell::Cell;
use std::collections::BTreeMap;

use siphasher::sip::SipHasher13;

pub(crate) use self::load::Loader;
use self::sorted::Sorted;
use crate::disk::FileId;
use crate::format::{ALIGNMENT, Record};
use crate::planted::{Bug, planted};
use crate::{Change, Keyspace, OnDamage, Pair};

/// The most memory that a key takes in a large index.
pub const BYTES_PER_KEY: u64 = 42;
/// The highest number that a segment can have.
pub(crate) const FILE_MAX: FileId = (1 << 16) - 1;
/// Below the file and two flags, a place has 29 bits for its offset and 17 for its length, both in steps of
/// [`ALIGNMENT`].
const FILE_SHIFT: u32 = 48;
const OFFSET_BITS: u32 = 29;
const LENGTH_BITS: u32 = 17;
/// From so many steps on, a length is rounded up to [`LARGE_STEP`] bytes.
const LARGE: u64 = 1 << (LENGTH_BITS - 1);
const LARGE_STEP: u64 = 32 << 10;
/// The mirror copies of a keyspace lie on the keyspace with this bit added.
const MIRRORS: u8 = 0x80;

/// Where a record is, and its flags.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Place(u64);

impl Place {
    /// Stands for a deleted key.
    pub(crate) const NOWHERE: Place = Place(0);

    pub(crate) fn new(file: FileId, offset: u64, bytes: u64, flags: u8) -> Place {
        let length = if bytes / ALIGNMENT < LARGE { bytes / ALIGNMENT } else { LARGE + bytes.div_ceil(LARGE_STEP) };
        Place::in_file(file, (u64::from(flags % 4) << OFFSET_BITS | (offset / ALIGNMENT)) << LENGTH_BITS | length)
    }

    /// The inverse of [`Place::without_file`].
    pub(crate) fn in_file(file: FileId, rest: u64) -> Place {
        Place(u64::from(file) << FILE_SHIFT | rest)
    }

    /// The lower six bytes.
    pub(crate) fn without_file(self) -> u64 {
        self.0 % (1 << FILE_SHIFT)
    }

    pub(crate) fn file(self) -> FileId {
        (self.0 >> FILE_SHIFT) as FileId
    }

    pub(crate) fn flags(self) -> u8 {
        (self.without_file() >> (OFFSET_BITS + LENGTH_BITS)) as u8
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

/// What stands for a key in the index. Ids are in the order of their keys, unless they differ only in the print.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Id {
    /// The keyspace.
    pub keyspace: u8,
    /// The first eight bytes of the key if that keyspace has groups, and otherwise 0.
    pub group: u64,
    /// The next eight bytes.
    pub prefix: u64,
    /// A hash of the key.
    pub print: u64,
}

impl Id {
    /// The highest id on a keyspace.
    pub fn last_of(keyspace: u8) -> Id {
        Id { keyspace, group: u64::MAX, prefix: u64::MAX, print: u64::MAX }
    }

    /// The id of the other copy of a record that is stored twice.
    pub(crate) fn mirror(self) -> Id {
        Id { keyspace: self.keyspace ^ MIRRORS, ..self }
    }

    pub(crate) fn is_mirror(self) -> bool {
        self.keyspace & MIRRORS != 0
    }
}

/// What a record or a frame does to the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Value,
    Lost,
    /// Its tag is the horizon.
    DeletionMarker,
    /// A frame retires the file in the tag. It has no id.
    Retirement,
}

/// All that a start needs to know of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Item {
    pub(crate) kind: Kind,
    pub(crate) id: Id,
    pub(crate) tag: u64,
    pub(crate) place: Place,
}

impl Item {
    /// The item of the frame at `offset` of `file`, which retires the segment `retired`.
    pub(crate) fn retirement(file: FileId, offset: u64, retired: FileId) -> Item {
        Item { kind: Kind::Retirement, id: Id::default(), tag: retired.into(), place: Place::new(file, offset, 0, 0) }
    }

    /// What it changes in the index, if anything.
    fn slot(&self) -> Option<Slot> {
        let place = if self.kind == Kind::DeletionMarker { Place::NOWHERE } else { self.place };
        (self.kind != Kind::Retirement).then_some(Slot { name: (self.id.prefix, self.id.print), tag: self.tag, place })
    }
}

/// The prefix and the print of an id.
type Name = (u64, u64);

/// An entry as the index holds it.
#[derive(Clone, Copy, Debug)]
struct Slot {
    name: Name,
    tag: u64,
    place: Place,
}

/// Computes what the index knows of keys and records.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyIndexer {
    keyspaces: &'static [Keyspace],
    hasher: SipHasher13,
}

impl KeyIndexer {
    pub(crate) fn new(keyspaces: &'static [Keyspace], secret: u128) -> KeyIndexer {
        KeyIndexer { keyspaces, hasher: SipHasher13::new_with_key(&secret.to_le_bytes()) }
    }

    fn keyspace(&self, keyspace: u8) -> Option<&Keyspace> {
        self.keyspaces.get(usize::from(keyspace & !MIRRORS))
    }

    pub(crate) fn is_grouped(&self, keyspace: u8) -> bool {
        self.keyspace(keyspace).is_none_or(|keyspace| keyspace.is_grouped)
    }

    pub(crate) fn on_damage(&self, id: Id) -> OnDamage {
        self.keyspace(id.keyspace).map_or(OnDamage::Report, |keyspace| (keyspace.on_damage)(id.group))
    }

    /// The lowest id that a key from `key` on can have.
    pub(crate) fn lowest(&self, keyspace: u8, key: &[u8]) -> Id {
        let mut start = [0; 16];
        start.iter_mut().zip(key).for_each(|(to, from)| *to = *from);
        let start = u128::from_be_bytes(start);
        let (first, second) = ((start >> 64) as u64, start as u64);
        let (group, prefix) = if self.is_grouped(keyspace) { (first, second) } else { (0, first) };
        Id { keyspace, group, prefix, print: 0 }
    }

    pub(crate) fn label(&self, part: &[u8]) -> u32 {
        self.hasher.hash(part) as u32
    }

    pub(crate) fn id(&self, keyspace: u8, key: &[u8]) -> Id {
        let hash = if planted(Bug::PrefixIsKey) { 0 } else { self.hasher.hash(key) };
        let part = self.keyspace(keyspace).and_then(|keyspace| keyspace.labelled).map(|part| part(key));
        let print = part.map_or(hash, |part| u64::from(self.label(part)) << 32 | hash >> 32);
        Id { print, ..self.lowest(keyspace, key) }
    }

    fn describe(&self, keyspace: u8, key: &[u8], value: &[u8]) -> (u64, u8) {
        self.keyspace(keyspace).map_or((0, 0), |keyspace| (keyspace.describe)(key, value))
    }

    pub(crate) fn put(&self, keyspace: u8, (key, value): Pair) -> Change {
        let (id, (tag, flags)) = (self.id(keyspace, &key), self.describe(keyspace, &key, &value));
        Change { id, pair: Some((key, value)), tag, flags }
    }

    /// The item for a record at `offset` of `file`. A filler has none.
    pub(crate) fn item(&self, record: &Record, file: FileId, offset: u64) -> Option<Item> {
        let (kind, id, (tag, flags)) = match *record {
            Record::Value { keyspace, key, value } => {
                (Kind::Value, self.id(keyspace, key), self.describe(keyspace, key, value))
            }
            Record::Lost { id, tag, flags, .. } => (Kind::Lost, id, (tag, flags)),
            Record::DeletionMarker { id, horizon } => (Kind::DeletionMarker, id, (horizon, 0)),
            Record::KeyedDeletionMarker { keyspace, key, horizon } => {
                (Kind::DeletionMarker, self.id(keyspace, key), (horizon, 0))
            }
            Record::Filler => return None,
        };
        Some(Item { kind, id, tag, place: Place::new(file, offset, record.bytes(), flags) })
    }
}

#[derive(Debug, Default)]
pub(crate) struct Index {
    /// The entries of each keyspace and group.
    groups: BTreeMap<(u8, u64), Sorted>,
    /// Mirror copies count for neither of these.
    keys: u64,
    bytes: u64,
    /// The last id that was looked up, with its entry. One request asks for the same id several times in a row.
    last: Cell<Option<(Id, Option<Slot>)>>,
}

impl Index {
    /// The tag and the place of a key.
    pub(crate) fn get(&self, id: Id) -> Option<(u64, Place)> {
        let search = || self.groups.get(&(id.keyspace, id.group))?.get((id.prefix, id.print));
        let slot = self.last.get().filter(|(last, _)| *last == id).map_or_else(search, |(_, slot)| slot);
        self.last.set(Some((id, slot)));
        slot.map(|slot| (slot.tag, slot.place))
    }

    /// Whether `item` is the newest record of its key.
    pub(crate) fn has(&self, item: &Item) -> bool {
        self.get(item.id).is_some_and(|(_, place)| place == item.place)
    }

    /// Adds, replaces or removes an entry. Returns the place of the one before it.
    pub(crate) fn apply(&mut self, item: &Item) -> Option<Place> {
        let (slot, group) = (item.slot()?, (item.id.keyspace, item.id.group));
        self.last.take();
        let sorted = self.groups.entry(group).or_default();
        let (bytes, is_gone) = (sorted.bytes(), slot.place == Place::NOWHERE);
        let before = if is_gone { sorted.remove(slot.name) } else { sorted.insert(slot) };
        if !item.id.is_mirror() {
            self.bytes = self.bytes + sorted.bytes() - bytes;
            self.keys = self.keys + u64::from(!is_gone) - u64::from(before.is_some());
        }
        if sorted.bytes() == 0 {
            self.groups.remove(&group);
        }
        before.map(|before| before.place)
    }

    /// The ids, tags and places of all keys from `first` on.
    pub(crate) fn from(&self, first: Id) -> impl Iterator<Item = (Id, u64, Place)> {
        self.groups.range((first.keyspace, first.group)..).flat_map(move |(&(keyspace, group), sorted)| {
            let is_first = (keyspace, group) == (first.keyspace, first.group);
            let slots = sorted.from(if is_first { (first.prefix, first.print) } else { (0, 0) });
            slots.map(move |&Slot { name: (prefix, print), tag, place }| {
                (Id { keyspace, group, prefix, print }, tag, place)
            })
        })
    }

    /// The lowest possible id of each group that has keys.
    pub(crate) fn groups(&self) -> impl Iterator<Item = Id> {
        self.groups.keys().map(|&(keyspace, group)| Id { keyspace, group, prefix: 0, print: 0 })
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
            let place = Place::new(FILE_MAX, u64::from(u32::MAX) - 7, bytes, 2);
            assert_eq!((place.file(), place.offset(), place.flags()), (FILE_MAX, u64::from(u32::MAX) - 7, 2));
            assert!((bytes..=bytes + slack).contains(&place.bytes()), "{bytes}");
        }
    }
}
