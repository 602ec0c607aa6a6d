//! A store in memory that can lose what was not synced, and damage what was, exactly as a disk may. It is the
//! simulator's disk.
//!
//! Invariant: `synced` holds exactly what every crash keeps. The simulator's judge learns from it what is
//! durable, and not from the node.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use twox_hash::XxHash3_64;

use crate::base::id::CommitNo;
use crate::base::store::{Entry, Found, Head, PageChanges, PagedRecord, Pair, RecordId, Space, Store, StoreError};
use crate::data::record::{self, Record, describe};

/// The change of one key in a commit.
#[derive(Clone, Debug)]
pub struct Write {
    /// The space of the key.
    pub space: Space,
    /// The key.
    pub key: Bytes,
    /// The value before, as it was written, if there was one.
    pub old: Option<Bytes>,
    /// Whether that value was damaged.
    pub was_damaged: bool,
    /// The new value, or `None` if the key was deleted.
    pub new: Option<Bytes>,
}

/// What damage has made unreadable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// The end of the value. [`Store::head`] misses that.
    Value,
    /// The value and its key.
    KeyAndValue,
}

/// The pairs of all spaces at one moment.
#[derive(Clone, Debug, Default)]
struct Contents {
    pairs: [BTreeMap<Bytes, Bytes>; 4],
    /// The storage key of each record.
    index: BTreeMap<RecordId, Bytes>,
    flaws: BTreeMap<RecordId, Flaw>,
}

/// An ordered map with numbered commits. Only a synced prefix of them survives [`MemStore::crash`].
#[derive(Clone, Debug, Default)]
pub struct MemStore {
    /// While this is set, no prefetch ends.
    pub is_cold: bool,
    /// How many whole records were read.
    pub records_read: Cell<u64>,
    view: Contents,
    synced: Contents,
    batch: Vec<Write>,
    unsynced: VecDeque<(CommitNo, Vec<Write>)>,
    /// The commit that has last changed each record since the last crash.
    changed: BTreeMap<RecordId, CommitNo>,
    last: CommitNo,
    last_synced: CommitNo,
    /// The damaged records that a read or a scrub has met since the last crash.
    noticed: RefCell<BTreeSet<RecordId>>,
    /// The damaged hints that nothing has met yet.
    unnoticed_hints: RefCell<BTreeSet<Bytes>>,
    lost_hints: Cell<u64>,
    /// The damaged pending keys that nothing has met yet. A crash does not heal them.
    unnoticed_pending: Cell<u64>,
    lost_pending: Cell<u64>,
}

impl MemStore {
    /// Makes everything up to `commit` survive a crash. Returns the writes that became durable, in order.
    pub fn sync_to(&mut self, commit: CommitNo) -> Vec<Write> {
        let mut durable = Vec::new();
        while self.unsynced.front().is_some_and(|(number, _)| *number <= commit) {
            let Some((number, writes)) = self.unsynced.pop_front() else { break };
            for write in &writes {
                self.synced.set(write.space, write.key.clone(), write.new.clone());
            }
            self.last_synced = number;
            durable.extend(writes);
        }
        durable
    }

    /// Loses the open batch and all unsynced commits except the first `keep`, and forgets which damage was noticed.
    /// Returns the writes of the commits that it keeps.
    pub fn crash(&mut self, keep: usize) -> Vec<Write> {
        self.batch.clear();
        let kept = self.unsynced.iter().take(keep).next_back().map(|(number, _)| *number);
        let durable = kept.map_or_else(Vec::new, |commit| self.sync_to(commit));
        self.unsynced.clear();
        self.changed.clear();
        self.last = self.last_synced;
        self.view = self.synced.clone();
        self.noticed.take();
        self.unnoticed_hints.take();
        self.lost_hints.take();
        self.lost_pending.take();
        durable
    }

    /// Damages the durable value of `key`. Returns false, and does nothing, if there is none or if a newer one is on its
    /// way to the disk. Nobody notices the damage before a read or [`MemStore::scrub`].
    pub fn damage(&mut self, space: Space, key: &Bytes, flaw: Flaw) -> bool {
        let mut pending = self.unsynced.iter().flat_map(|(_, writes)| writes).chain(&self.batch);
        if self.durable(space, key).is_none() || pending.any(|write| (write.space, &write.key) == (space, key)) {
            return false;
        }
        for contents in [&mut self.view, &mut self.synced] {
            if space == Space::Data {
                contents.flaws.insert(id_of(key), flaw);
            } else {
                contents.set(space, key.clone(), None);
            }
        }
        self.unnoticed_hints.get_mut().extend((space == Space::Hints).then(|| key.clone()));
        *self.unnoticed_pending.get_mut() += u64::from(space == Space::Backlog);
        true
    }

    /// Lets a damaged record be whole again, as after a read that has failed only once.
    #[cfg(test)]
    pub(crate) fn recover(&mut self, key: &[u8]) {
        self.view.flaws.remove(&id_of(key));
        self.synced.flaws.remove(&id_of(key));
        self.noticed.get_mut().remove(&id_of(key));
    }

    /// Notices all damage.
    pub fn scrub(&self) {
        self.noticed.borrow_mut().extend(self.view.flaws.keys());
        self.notice_hints(|_| true);
        self.notice_pending();
    }

    /// The pairs of `space` as they were written, with the damaged records. This notices no damage.
    pub fn written(&self, space: Space) -> &BTreeMap<Bytes, Bytes> {
        self.view.pairs(space)
    }

    /// The storage keys of the damaged records, noticed or not.
    pub fn flawed(&self) -> impl Iterator<Item = &Bytes> {
        self.view.flaws.keys().filter_map(|id| self.view.index.get(id))
    }

    /// The value of a key that every crash keeps, as it was written.
    pub fn durable(&self, space: Space, key: &[u8]) -> Option<&Bytes> {
        self.synced.pairs(space).get(key)
    }

    /// How many commits a crash may lose.
    pub fn unsynced(&self) -> usize {
        self.unsynced.len()
    }

    /// The newest commit that survives every crash.
    pub fn last_synced(&self) -> CommitNo {
        self.last_synced
    }

    /// The writes of the newest commit, if it is not synced yet.
    pub fn last_writes(&self) -> &[Write] {
        self.unsynced.back().map_or(&[], |(_, writes)| writes)
    }

    fn write(&mut self, space: Space, key: Bytes, new: Option<Bytes>) {
        let id = (space == Space::Data).then(|| id_of(&key));
        let was_damaged = id.is_some_and(|id| self.view.flaws.contains_key(&id));
        if let Some(id) = id {
            self.noticed.get_mut().remove(&id);
            self.changed.insert(id, CommitNo(self.last.0 + 1));
        }
        let old = self.view.set(space, key.clone(), new.clone());
        self.batch.push(Write { space, key, old, was_damaged, new });
    }

    fn notice_hints(&self, is_met: impl Fn(&Bytes) -> bool) {
        let mut unnoticed = self.unnoticed_hints.borrow_mut();
        let count = unnoticed.len();
        unnoticed.retain(|key| !is_met(key));
        self.lost_hints.set(self.lost_hints.get() + (count - unnoticed.len()) as u64);
    }

    fn notice_pending(&self) {
        self.lost_pending.set(self.lost_pending.get() + self.unnoticed_pending.take());
    }

    /// Fails if `key` is that of a damaged record.
    fn check(&self, space: Space, key: &[u8]) -> Result<(), StoreError> {
        match space == Space::Data && !self.view.flaws.is_empty() && matches!(self.record(key)?, Found::Damaged(_)) {
            true => Err(StoreError("a record is damaged".to_owned())),
            false => Ok(()),
        }
    }
}

impl Store for MemStore {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.check(space, key)?;
        self.notice_hints(|hint| space == Space::Hints && hint == key);
        Ok(self.view.pairs(space).get(key).cloned())
    }

    fn record(&self, key: &[u8]) -> Result<Found<Bytes>, StoreError> {
        Ok(match self.read(id_of(key))? {
            Found::Absent => Found::Absent,
            Found::Whole((_, record)) => Found::Whole(record),
            Found::Damaged(entry) => Found::Damaged(entry),
        })
    }

    fn read(&self, id: RecordId) -> Result<Found<Pair>, StoreError> {
        self.records_read.update(|count| count + 1);
        if self.view.flaws.contains_key(&id) {
            self.noticed.borrow_mut().insert(id);
            return Ok(self.entry(id).map_or(Found::Absent, Found::Damaged));
        }
        Ok(self.view.pair(id).map_or(Found::Absent, |(key, record)| Found::Whole((key.clone(), record.clone()))))
    }

    fn head(&self, id: RecordId) -> Result<Found<Head>, StoreError> {
        if self.view.flaws.get(&id) == Some(&Flaw::KeyAndValue) {
            self.noticed.borrow_mut().insert(id);
        }
        if self.noticed.borrow().contains(&id) {
            return Ok(self.entry(id).map_or(Found::Absent, Found::Damaged));
        }
        Ok(self.view.pair(id).map_or(Found::Absent, |(key, record)| Found::Whole(Record::head(key, record))))
    }

    fn is_paged(&self, id: RecordId) -> bool {
        self.view.pair(id).is_some_and(|(_, whole)| record::is_paged(whole))
    }

    fn paged(&self, id: RecordId, _: bool) -> Result<Found<PagedRecord>, StoreError> {
        Ok(match self.read(id)? {
            Found::Absent => Found::Absent,
            Found::Whole((key, whole)) => Found::Whole(record::split(key, whole)?),
            Found::Damaged(entry) => Found::Damaged(entry),
        })
    }

    fn put_paged(&mut self, key: Bytes, _: Bytes, _: PageChanges, whole: &dyn Fn() -> Bytes) {
        self.put(Space::Data, key, whole());
    }

    fn damaged_key(&self, id: RecordId) -> Result<Option<Bytes>, StoreError> {
        Ok(self.view.index.get(&id).filter(|_| self.view.flaws.get(&id) == Some(&Flaw::Value)).cloned())
    }

    fn id_of(&self, key: &[u8]) -> RecordId {
        id_of(key)
    }

    fn label(&self, bucket: &[u8]) -> u32 {
        label(bucket)
    }

    fn entry(&self, id: RecordId) -> Option<Entry> {
        let (key, record) = self.view.pair(id)?;
        let (bytes, is_damaged) = ((key.len() + record.len()) as u32, self.noticed.borrow().contains(&id));
        Some(Entry { id, description: describe(key, record), bytes, is_damaged })
    }

    fn entries(&self, from: RecordId, last: u64, limit: usize) -> Vec<Entry> {
        let ids = self.view.index.range(from..).map(|(id, _)| *id).take_while(|id| id.position <= last);
        ids.take(limit).filter_map(|id| self.entry(id)).collect()
    }

    fn damaged(&self, from: RecordId, limit: usize) -> Vec<Entry> {
        self.noticed.borrow().range(from..).take(limit).filter_map(|id| self.entry(*id)).collect()
    }

    fn damaged_count(&self) -> u64 {
        self.noticed.borrow().len() as u64
    }

    fn lost_hints(&self) -> u64 {
        self.lost_hints.get()
    }

    fn lost_pending_keys(&self) -> u64 {
        self.lost_pending.get()
    }

    fn discard(&mut self, id: RecordId) {
        if let Some(key) = self.view.index.get(&id).cloned() {
            self.write(Space::Data, key, None);
        }
    }

    fn put(&mut self, space: Space, key: Bytes, value: Bytes) {
        self.write(space, key, Some(value));
    }

    fn delete(&mut self, space: Space, key: Bytes) {
        self.write(space, key, None);
    }

    fn scan(&self, space: Space, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<Pair>, StoreError> {
        let is_inside = |key: &Bytes| key.as_ref() >= from && to.is_none_or(|to| key.as_ref() < to);
        let pairs = self.view.pairs(space).range(Bytes::copy_from_slice(from)..).take_while(|(key, _)| is_inside(key));
        let pairs: Vec<Pair> = pairs.take(limit).map(|(key, value)| (key.clone(), value.clone())).collect();
        pairs.iter().try_for_each(|(key, _)| self.check(space, key))?;
        let is_passed = |key: &Bytes| pairs.len() < limit || pairs.last().is_some_and(|(last, _)| key < last);
        self.notice_hints(|hint| space == Space::Hints && is_inside(hint) && is_passed(hint));
        if space == Space::Backlog {
            self.notice_pending();
        }
        Ok(pairs)
    }

    fn delete_range(&mut self, space: Space, from: &[u8], to: &[u8], limit: usize) -> usize {
        let keys = self.view.pairs(space).range(Bytes::copy_from_slice(from)..).map(|(key, _)| key);
        let keys: Vec<Bytes> = keys.take_while(|key| key.as_ref() < to).take(limit).cloned().collect();
        keys.iter().for_each(|key| self.delete(space, key.clone()));
        keys.len()
    }

    fn prefetch(&self, ids: &[RecordId]) -> bool {
        !self.is_cold || ids.is_empty()
    }

    fn prefetch_scan(&self, _: Space, _: &[u8], _: Option<&[u8]>, _: usize) -> bool {
        !self.is_cold
    }

    fn commit(&mut self) -> Result<CommitNo, StoreError> {
        if !self.batch.is_empty() {
            self.last.0 += 1;
            self.unsynced.push_back((self.last, std::mem::take(&mut self.batch)));
        }
        Ok(self.last)
    }

    fn last_change(&self, id: RecordId) -> CommitNo {
        self.changed.get(&id).copied().filter(|commit| *commit > self.last_synced).unwrap_or_default()
    }

    fn last_commit(&self) -> CommitNo {
        self.last
    }
}

impl Contents {
    fn pairs(&self, space: Space) -> &BTreeMap<Bytes, Bytes> {
        let [meta, data, hints, backlog] = &self.pairs;
        match space {
            Space::Meta => meta,
            Space::Data => data,
            Space::Hints => hints,
            Space::Backlog => backlog,
        }
    }

    fn pair(&self, id: RecordId) -> Option<(&Bytes, &Bytes)> {
        self.pairs(Space::Data).get_key_value(self.index.get(&id)?)
    }

    /// Writes or deletes, and returns the value before.
    fn set(&mut self, space: Space, key: Bytes, value: Option<Bytes>) -> Option<Bytes> {
        if space == Space::Data {
            let id = id_of(&key);
            self.flaws.remove(&id);
            match value {
                Some(_) => self.index.insert(id, key.clone()),
                None => self.index.remove(&id),
            };
        }
        let pairs = self.pairs.get_mut(space as usize)?;
        match value {
            Some(value) => pairs.insert(key, value),
            None => pairs.remove(&key),
        }
    }
}

fn id_of(key: &[u8]) -> RecordId {
    let mut position = [0; 8];
    position.iter_mut().zip(key).for_each(|(to, from)| *to = *from);
    let bucket_len = key.get(16..).and_then(<[u8]>::first_chunk).map_or(0, |len| u32::from_be_bytes(*len) as usize);
    let bucket = key.get(20..).and_then(|rest| rest.get(..bucket_len)).unwrap_or_default();
    RecordId { position: u64::from_be_bytes(position), label: label(bucket), print: XxHash3_64::oneshot(key) as u32 }
}

fn label(bucket: &[u8]) -> u32 {
    XxHash3_64::oneshot(bucket) as u32
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const KEY: Bytes = Bytes::from_static(b"k");

    fn holding(space: Space) -> MemStore {
        let mut store = MemStore::default();
        store.put(space, KEY, Bytes::from_static(b"value"));
        let commit = store.commit().unwrap();
        store.sync_to(commit);
        store
    }

    #[test]
    fn passes_the_contract() {
        super::super::contract::check(MemStore::default).unwrap();
    }

    #[test]
    fn a_crash_keeps_a_prefix_of_the_unsynced_commits() {
        let mut store = MemStore::default();
        for n in 1..=4u8 {
            store.put(Space::Data, KEY, Bytes::from(vec![n]));
            store.put(Space::Data, Bytes::from(vec![n]), Bytes::from(vec![n]));
            store.commit().unwrap();
        }
        assert_eq!(store.sync_to(CommitNo(1)).len(), 2);
        store.put(Space::Data, KEY, Bytes::from_static(b"open"));
        assert_eq!(store.crash(1).len(), 2);
        assert_eq!((store.last_commit(), store.last_synced()), (CommitNo(2), CommitNo(2)));
        assert_eq!(store.get(Space::Data, b"k").unwrap().unwrap().as_ref(), [2]);
        assert!(store.get(Space::Data, &[3]).unwrap().is_none());
    }

    #[test]
    fn damage_is_noticed_by_a_read_and_stays_until_a_write_is_durable() {
        let (mut store, id) = (holding(Space::Data), id_of(&KEY));
        assert!(store.damage(Space::Data, &KEY, Flaw::Value));
        assert!(matches!(store.head(id), Ok(Found::Whole(_))) && store.damaged_count() == 0);
        assert!(matches!(store.record(&KEY), Ok(Found::Damaged(entry)) if entry.is_damaged));
        assert_eq!((store.damaged(id, 9).len(), store.damaged_key(id).unwrap()), (1, Some(KEY)));
        store.put(Space::Data, KEY, Bytes::from_static(b"new"));
        assert!(store.get(Space::Data, &KEY).is_ok() && store.damaged_count() == 0);
        store.crash(0);
        assert!(store.get(Space::Data, &KEY).is_err());
    }

    #[test]
    fn a_damaged_hint_is_absent_and_counted_once() {
        let mut store = holding(Space::Hints);
        store.damage(Space::Hints, &KEY, Flaw::Value);
        assert_eq!(store.lost_hints(), 0);
        assert!(store.scan(Space::Hints, b"", None, 9).unwrap().is_empty());
        store.scrub();
        assert_eq!(store.lost_hints(), 1);
    }
}
