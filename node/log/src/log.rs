//! The half of a log that reads and commits.
//! A change stays in the *overlay* until it is durable, and reads look there first. So they see the open batch,
//! and never wait for a sync.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque, btree_map};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;

use crate::disk::PAGE;
use crate::format::DELETION_MARKER_BYTES;
use crate::index::Id;
use crate::reader::{Extent, Fetched, Reader};
use crate::shared::{Commit, Shared, lock};
use crate::{Change, Entry, Error, Found, Pair, stored_bytes};

/// How many entries a scan takes from the index at once.
const SCAN_ENTRIES: usize = 256;
/// What two frames may need besides their records: their padding, and the filler before mirror copies.
const FRAMES_OVERHEAD: u64 = 4 * PAGE;

/// Where the newest change of a key is that is not durable.
#[derive(Clone, Copy, Debug)]
struct Newest {
    commit: u64,
    /// Its position among the changes of that commit.
    position: usize,
}

/// Whether the disk has space for the next commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Headroom {
    /// The space is reserved, so no other program can take it.
    Reserved,
    /// The next [`crate::Writer::sync`] tries to reserve it.
    Wanted {
        /// How many bytes of records are certain to fit until then.
        reserved: u64,
    },
    /// The disk has refused more space.
    Short {
        /// How many bytes of records are still certain to fit.
        reserved: u64,
        /// How many bytes the disk had free. It is 0 if a quota keeps the log from them.
        free: u64,
    },
}

/// Reads and commits. A keyspace is named by its place in [`crate::Options::keyspaces`].
pub struct Log {
    reader: Reader,
    overlay: BTreeMap<Id, Newest>,
    batch: Vec<Change>,
    /// The commits in the overlay, whose numbers follow each other.
    pending: VecDeque<Arc<Commit>>,
    last: u64,
    origin: u64,
    /// What was read ahead for the open batch.
    fetched: RefCell<Fetched>,
}

impl Change {
    fn entry(&self) -> Option<Entry> {
        let bytes = self.pair.as_ref().map(|(key, value)| stored_bytes(key.len(), value.len()))?;
        Some(Entry { id: self.id, tag: self.tag, flags: self.flags, bytes, is_damaged: false })
    }
}

impl Log {
    pub(crate) fn new(shared: Arc<Shared>, origin: u64) -> Log {
        let (last, (overlay, batch, pending, fetched)) = (shared.synced.load(Ordering::Acquire), Default::default());
        Log { reader: Reader(shared), overlay, batch, pending, last, origin, fetched }
    }

    fn shared(&self) -> &Shared {
        &self.reader.0
    }

    /// A view of what is durable, for other threads.
    pub fn reader(&self) -> &Reader {
        &self.reader
    }

    /// The id of a key, whether it exists or not.
    pub fn id(&self, keyspace: u8, key: &[u8]) -> Id {
        self.shared().indexer.id(keyspace, key)
    }

    /// The upper half of the print of all keys for which [`crate::Keyspace::labelled`] returns `part`.
    pub fn label(&self, part: &[u8]) -> u32 {
        self.shared().indexer.label(part)
    }

    /// The value under `key`. It costs at most one read.
    pub fn get(&self, keyspace: u8, key: &[u8]) -> Result<Found<Bytes>, Error> {
        Ok(match self.read(self.id(keyspace, key), Extent::Whole)? {
            Found::Whole((found, value)) if found == key => Found::Whole(value),
            Found::Damaged(entry) => Found::Damaged(entry),
            _ => Found::Absent,
        })
    }

    /// The key and the value of `id`. They share their memory.
    pub fn read(&self, id: Id, extent: Extent) -> Result<Found<Pair>, Error> {
        match self.overlay.get(&id).and_then(|newest| self.change_at(*newest)) {
            Some(change) => Ok(change.pair.clone().map_or(Found::Absent, Found::Whole)),
            None => self.reader.read_with(id, extent, &self.fetched.borrow()),
        }
    }

    /// What the index knows of `id`. It costs no read, so it does not notice damage.
    pub fn entry(&self, id: Id) -> Option<Entry> {
        match self.overlay.get(&id) {
            Some(newest) => self.change_at(*newest)?.entry(),
            None => self.shared().locate(id).map(|(entry, _)| entry),
        }
    }

    /// The commit that has last changed `id`, which may be the open one. It may be 0 once that commit is durable.
    pub fn last_change(&self, id: Id) -> u64 {
        self.overlay.get(&id).map_or(0, |newest| newest.commit)
    }

    /// Up to `limit` entries from `first` to `last`, both included. They cost no read.
    pub fn entries(&self, first: Id, last: Id, limit: usize) -> Vec<Entry> {
        if first > last {
            return Vec::new();
        }
        let mut hidden = self.overlay.range(first..=last).map(|(id, _)| *id).peekable();
        let mut is_current = |id: Id| {
            while hidden.next_if(|hidden| *hidden < id).is_some() {}
            hidden.peek() != Some(&id)
        };
        let durable = lock(&self.shared().durable);
        let older = durable.index.from(first).take_while(|(id, ..)| *id <= last).filter(|(id, ..)| is_current(*id));
        let mut entries: Vec<Entry> = older.take(limit).map(|found| durable.entry(found)).collect();
        drop(durable);
        let last = entries.last().filter(|_| entries.len() == limit).map_or(last, |entry| entry.id);
        let count = entries.len();
        entries.extend(
            self.overlay.range(first..=last).filter_map(|(_, newest)| self.change_at(*newest)?.entry()).take(limit),
        );
        if entries.len() > count {
            entries.sort_by_key(|entry| entry.id);
            entries.truncate(limit);
        }
        entries
    }

    /// Up to `limit` entries of the keyspace of `first` that are known to be damaged, from `first` on.
    pub fn damaged(&self, first: Id, limit: usize) -> Vec<Entry> {
        let durable = lock(&self.shared().durable);
        let ids =
            durable.damaged.range(first..=Id::last_of(first.keyspace)).filter(|id| !self.overlay.contains_key(id));
        ids.filter_map(|id| Some(durable.locate(*id)?.0)).take(limit).collect()
    }

    /// How many of these a keyspace has.
    pub fn damaged_count(&self, keyspace: u8) -> u64 {
        let (durable, all) = (lock(&self.shared().durable), Id { keyspace, ..Id::default() }..=Id::last_of(keyspace));
        durable.damaged.range(all).filter(|id| !self.overlay.contains_key(id)).count() as u64
    }

    /// Up to `limit` pairs in key order, from `from` (inclusive) to `to` (exclusive; `None` is the end).
    ///
    /// Errors: also if a record in that range is [`Found::Damaged`].
    pub fn scan(&self, keyspace: u8, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<Pair>, Error> {
        let indexer = &self.shared().indexer;
        let last = to.map_or(Id::last_of(keyspace), |to| Id { print: u64::MAX, ..indexer.lowest(keyspace, to) });
        let (mut pairs, mut first, mut previous) = (Vec::new(), indexer.lowest(keyspace, from), None);
        'all: loop {
            let count = limit.saturating_sub(pairs.len()).min(SCAN_ENTRIES) + 2;
            let entries = self.entries(first, last, count);
            for Entry { id, .. } in
                entries.iter().copied().filter(|entry| Some(entry.id) > previous).collect::<Vec<_>>()
            {
                // Only the keys themselves say in which order those with one prefix are, so all of them are read.
                if pairs.len() >= limit && previous.is_none_or(|other| Id { print: id.print, ..other } != id) {
                    break 'all;
                }
                match self.read(id, Extent::Whole)? {
                    Found::Whole((key, value)) if from <= key && to.is_none_or(|to| key < to) => {
                        pairs.push((key, value))
                    }
                    Found::Damaged(_) => return Err(self.damage_of(id)),
                    _ => {}
                }
                (first, previous) = (id, Some(id));
            }
            if entries.len() < count {
                break;
            }
        }
        pairs.sort_by(|a, b| a.0.cmp(&b.0));
        pairs.truncate(limit);
        Ok(pairs)
    }

    /// Up to `limit` ids from `from` (inclusive) to `to` (exclusive), as far as the bytes in the index can tell.
    pub fn ids(&self, keyspace: u8, from: &[u8], to: Option<&[u8]>, limit: usize) -> Vec<Id> {
        let indexer = &self.shared().indexer;
        let end = to.map(|to| indexer.lowest(keyspace, to));
        let entries = self.entries(indexer.lowest(keyspace, from), end.unwrap_or(Id::last_of(keyspace)), limit);
        entries.iter().map(|entry| entry.id).filter(|id| Some(*id) != end).collect()
    }

    /// The error for a caller that cannot do without the damaged record `id`.
    pub fn damage_of(&self, id: Id) -> Error {
        let place = self.shared().locate(id).map(|(_, location)| location.place);
        let (file, at) = place.map_or((0, 0), |place| (place.file(), place.offset()));
        self.shared().disk.damaged(file, at, "a record does not match its checksum")
    }

    /// Reads a record for the open batch if that means no waiting. Returns whether a read of it will not wait.
    pub fn fetch_cached(&self, id: Id, extent: Extent) -> bool {
        self.overlay.contains_key(&id) || self.reader.fetch_cached(id, extent, &mut self.fetched.borrow_mut())
    }

    /// Keeps what [`Reader::fetch`] has read until the end of the open batch.
    pub fn keep(&mut self, fetched: Fetched) {
        self.fetched.get_mut().add(fetched);
    }

    /// Puts a value in the open batch. A key has at most 65,535 bytes.
    pub fn put(&mut self, keyspace: u8, key: Bytes, value: Bytes) {
        assert!(key.len() <= u16::MAX.into(), "the key is too long");
        self.change(self.shared().indexer.put(keyspace, (key, value)));
    }

    /// Deletes a key in the open batch.
    pub fn delete(&mut self, id: Id) {
        self.change(Change { id, pair: None, tag: 0, flags: 0 });
    }

    fn change(&mut self, change: Change) {
        let next = Newest { commit: self.last + 1, position: self.batch.len() };
        let newest = self.overlay.entry(change.id).or_insert(next);
        if newest.commit != next.commit {
            *newest = next;
        }
        match self.batch.get_mut(newest.position) {
            Some(earlier) => *earlier = change,
            None => self.batch.push(change),
        }
    }

    fn change_at(&self, Newest { commit, position }: Newest) -> Option<&Change> {
        if commit > self.last {
            return self.batch.get(position);
        }
        self.pending.get((commit - self.pending.front()?.number) as usize)?.changes.get(position)
    }

    /// Ends the batch and returns its number. An empty batch keeps the last number. [`crate::Writer::sync`] makes
    /// it durable.
    pub fn commit(&mut self) -> u64 {
        self.forget_synced();
        self.fetched.get_mut().clear();
        if !self.batch.is_empty() {
            self.last += 1;
            let changes = std::mem::take(&mut self.batch);
            let pairs = changes.iter().filter_map(|change| change.pair.as_ref());
            let bytes = pairs.map(|(key, value)| key.len() + value.len()).sum();
            let commit = Arc::new(Commit { number: self.last, changes, bytes });
            lock(&self.shared().queue).push(Arc::clone(&commit));
            self.pending.push_back(commit);
        }
        self.last
    }

    fn forget_synced(&mut self) {
        let synced = self.shared().synced.load(Ordering::Acquire);
        while let Some(commit) = self.pending.pop_front_if(|commit| commit.number <= synced) {
            for change in &commit.changes {
                if let btree_map::Entry::Occupied(newest) = self.overlay.entry(change.id)
                    && newest.get().commit <= synced
                {
                    newest.remove();
                }
            }
        }
    }

    /// Says whether a commit with records of so many bytes would fit, beside those that are not durable yet.
    pub fn headroom_for(&self, bytes: u64) -> Headroom {
        let records =
            self.unsynced().map(|commit| commit.bytes as u64 + commit.changes.len() as u64 * DELETION_MARKER_BYTES);
        let taken = records.sum::<u64>() + FRAMES_OVERHEAD;
        let mut reservation = lock(&self.shared().reservation);
        reservation.wanted = taken + bytes;
        let reserved = reservation.reserved.saturating_sub(taken);
        match reservation.short_at {
            Some(free) => Headroom::Short { reserved, free },
            None if reservation.wanted <= reservation.reserved => Headroom::Reserved,
            None => Headroom::Wanted { reserved },
        }
    }

    /// The number of the newest commit, durable or not.
    pub fn last_commit(&self) -> u64 {
        self.last
    }

    /// Whether the log was converted and has had no commit since.
    pub fn is_as_converted(&self) -> bool {
        self.origin > 0 && self.last == self.origin
    }

    fn unsynced(&self) -> impl Iterator<Item = &Arc<Commit>> {
        let synced = self.shared().synced.load(Ordering::Acquire);
        self.pending.iter().filter(move |commit| commit.number > synced)
    }

    /// The size of the keys and values that are committed and not yet durable.
    pub fn unsynced_bytes(&self) -> usize {
        self.unsynced().map(|commit| commit.bytes).sum()
    }

    /// The number of durable keys on all keyspaces.
    pub fn keys(&self) -> u64 {
        lock(&self.shared().durable).index.keys()
    }

    /// The memory that these keys take in the index. The gaps that deleted keys leave do not count, because new keys
    /// fill them.
    pub fn index_bytes(&self) -> u64 {
        lock(&self.shared().durable).index.bytes()
    }
}
