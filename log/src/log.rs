//! The half of a log that reads and commits.
//! A change stays in the *overlay* until it is durable, and reads look there first. So they see the open batch,
//! and never wait for a sync.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::ops::{Bound, RangeInclusive};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;

use crate::index::{Place, Rank};
use crate::shared::{Commit, Shared, lock};
use crate::{Change, Error};

/// A scan of so many keys is likely to be followed by the next one.
const LONG_SCAN: usize = 32;
/// How many keys ahead of such a scan a cold disk is read.
const AHEAD: usize = 512;

/// The newest change of a key that is not durable.
#[derive(Debug)]
struct Newest {
    commit: u64,
    /// Its position among the changes of that commit.
    position: usize,
    value: Option<Bytes>,
}

/// Reads and commits. A shelf is named by its place in [`crate::Options::shelves`].
pub struct Log {
    shared: Arc<Shared>,
    overlay: Vec<BTreeMap<Bytes, Newest>>,
    batch: Vec<Change>,
    /// The commits in the overlay.
    pending: VecDeque<Arc<Commit>>,
    last: u64,
    origin: u64,
    /// The keys that were last read ahead.
    ahead: RefCell<Option<RangeInclusive<Rank>>>,
}

impl Log {
    pub(crate) fn new(shared: Arc<Shared>, shelves: usize, origin: u64) -> Log {
        let (overlay, last) = ((0..shelves).map(|_| BTreeMap::new()).collect(), shared.synced.load(Ordering::Acquire));
        Log { shared, overlay, batch: Vec::new(), pending: VecDeque::new(), last, origin, ahead: RefCell::default() }
    }

    fn newest(&self, shelf: u8, key: &[u8]) -> Option<&Option<Bytes>> {
        Some(&self.overlay.get(usize::from(shelf))?.get(key)?.value)
    }

    /// The value under `key`. It costs at most one read.
    pub fn get(&self, shelf: u8, key: &[u8]) -> Result<Option<Bytes>, Error> {
        if let Some(value) = self.newest(shelf, key) {
            return Ok(value.clone());
        }
        let (name, disk) = (self.shared.namer.name(shelf, key), &*self.shared.disk);
        let durable = lock(&self.shared.durable);
        let Some(entry) = durable.index.get(name) else { return Ok(None) };
        let (found, value) = durable.read(disk, entry.place)?;
        Ok((found == key).then_some(value))
    }

    /// The tag of the value under `key`. It costs no read, so it does not notice damage.
    pub fn tag(&self, shelf: u8, key: &[u8]) -> Option<u64> {
        let namer = &self.shared.namer;
        match self.newest(shelf, key) {
            Some(value) => value.as_ref().map(|value| namer.tag(shelf, value)),
            None => lock(&self.shared.durable).index.get(namer.name(shelf, key)).map(|entry| entry.tag),
        }
    }

    /// Has the disk fetch the values of these keys together, if reads have lately waited for it. Otherwise
    /// `keys` is not looked at.
    pub fn announce(&self, shelf: u8, keys: impl Iterator<Item = Bytes>) {
        if !self.shared.disk.is_cold() {
            return;
        }
        for key in keys {
            let durable = lock(&self.shared.durable);
            if let Some(entry) = durable.index.get(self.shared.namer.name(shelf, &key)) {
                self.announce_place(entry.place);
            }
        }
    }

    /// The lock of the index must be held. Otherwise this could open a file that is just being removed.
    fn announce_place(&self, place: Place) {
        self.shared.disk.announce(place.file(), place.offset(), place.bytes());
    }

    /// Up to `limit` pairs in key order, from `from` (inclusive) to `to` (exclusive; `None` is the end).
    pub fn scan(&self, shelf: u8, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<(Bytes, Bytes)>, Error> {
        let Some(overlay) = self.overlay.get(usize::from(shelf)).filter(|_| to.is_none_or(|to| from < to)) else {
            return Ok(Vec::new());
        };
        let range = (Bound::Included(from), to.map_or(Bound::Unbounded, Bound::Excluded));
        let newer = overlay.range::<[u8], _>(range).filter_map(|(key, new)| Some((key.clone(), new.value.clone()?)));
        let is_wanted = |key: &[u8]| from <= key && to.is_none_or(|to| key < to) && !overlay.contains_key(key);
        let mut pairs = self.scan_durable(shelf, (from, to), limit, is_wanted)?;
        pairs.extend(newer.take(limit));
        pairs.sort_by(|a, b| a.0.cmp(&b.0));
        pairs.truncate(limit);
        Ok(pairs)
    }

    /// At least the first `limit` durable pairs that are wanted, if there are so many, in no certain order.
    fn scan_durable(
        &self,
        shelf: u8,
        (from, to): (&[u8], Option<&[u8]>),
        limit: usize,
        is_wanted: impl Fn(&[u8]) -> bool,
    ) -> Result<Vec<(Bytes, Bytes)>, Error> {
        let (namer, disk, durable) = (&self.shared.namer, &*self.shared.disk, lock(&self.shared.durable));
        let last = to.map_or(((shelf, u64::MAX), u64::MAX), |to| namer.rank(shelf, to));
        let entries = || durable.index.from(namer.rank(shelf, from)).take_while(|(rank, _)| *rank <= last);
        if limit >= LONG_SCAN && disk.is_cold() {
            self.read_ahead(namer.rank(shelf, from), entries().take(limit.min(AHEAD) + AHEAD));
        }
        let (mut entries, mut pairs) = (entries().peekable(), Vec::new());
        while pairs.len() < limit && entries.peek().is_some() {
            // Only the keys themselves say in which order those of one rank are, so all of them are read.
            let (mut places, mut taken) = (Vec::new(), None);
            let missing = limit - pairs.len();
            while let Some((rank, place)) = entries.next_if(|(rank, _)| places.len() < missing || Some(*rank) == taken)
            {
                places.push(place);
                if missing > 1
                    && disk.is_cold()
                    && !self.ahead.borrow().as_ref().is_some_and(|ahead| ahead.contains(&rank))
                {
                    self.announce_place(place);
                }
                taken = Some(rank);
            }
            for place in places {
                pairs.extend(Some(durable.read(disk, place)?).filter(|(key, _)| is_wanted(key)));
            }
        }
        Ok(pairs)
    }

    /// Has another thread announce those of `entries` that it does not know yet.
    fn read_ahead(&self, first: Rank, entries: impl Iterator<Item = (Rank, Place)>) {
        let known = self.ahead.borrow().as_ref().filter(|ahead| ahead.contains(&first)).map(|ahead| *ahead.end());
        let new: Vec<_> = entries.filter(|(rank, _)| Some(*rank) > known).collect();
        let Some((last, _)) = new.last() else { return };
        self.ahead.replace(Some(first..=*last));
        let reads: Vec<_> = new.iter().map(|(_, place)| (place.file(), place.offset(), place.bytes())).collect();
        self.shared.disk.announce_aside(&reads);
    }

    /// Puts a value in the open batch, or deletes the key if there is none. A key has at most 65,535 bytes.
    pub fn set(&mut self, shelf: u8, key: Bytes, value: Option<Bytes>) {
        assert!(usize::from(shelf) < self.overlay.len() && key.len() <= u16::MAX.into(), "no such shelf or key");
        let Some(overlay) = self.overlay.get_mut(usize::from(shelf)) else { return };
        let (commit, position) = (self.last + 1, self.batch.len());
        let newest = overlay.entry(key.clone()).or_insert(Newest { commit, position, value: None });
        if newest.commit != commit {
            (newest.commit, newest.position) = (commit, position);
        }
        newest.value.clone_from(&value);
        match self.batch.get_mut(newest.position) {
            Some(change) => change.value = value,
            None => self.batch.push(Change { shelf, key, value }),
        }
    }

    /// Ends the batch and returns its number. An empty batch keeps the last number. [`crate::Writer::sync`] makes
    /// it durable.
    pub fn commit(&mut self) -> u64 {
        self.forget_synced();
        if !self.batch.is_empty() {
            self.last += 1;
            let changes = std::mem::take(&mut self.batch);
            let bytes =
                changes.iter().map(|change| change.key.len() + change.value.as_ref().map_or(0, Bytes::len)).sum();
            let commit = Arc::new(Commit { number: self.last, changes, bytes });
            lock(&self.shared.queue).push(Arc::clone(&commit));
            self.pending.push_back(commit);
        }
        self.last
    }

    fn forget_synced(&mut self) {
        let synced = self.shared.synced.load(Ordering::Acquire);
        while let Some(commit) = self.pending.pop_front_if(|commit| commit.number <= synced) {
            for change in &commit.changes {
                let Some(overlay) = self.overlay.get_mut(usize::from(change.shelf)) else { continue };
                if let Some((key, newer)) = overlay.remove_entry(&change.key).filter(|(_, new)| new.commit > synced) {
                    overlay.insert(key, newer);
                }
            }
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

    /// The size of the keys and values that are committed and not yet durable.
    pub fn unsynced_bytes(&self) -> usize {
        let synced = self.shared.synced.load(Ordering::Acquire);
        self.pending.iter().filter(|commit| commit.number > synced).map(|commit| commit.bytes).sum()
    }

    /// The number of durable keys on all shelves.
    pub fn keys(&self) -> u64 {
        lock(&self.shared.durable).index.keys()
    }

    /// The memory that these keys take in the index. The gaps that deleted keys leave do not count, because new keys
    /// fill them.
    pub fn index_bytes(&self) -> u64 {
        lock(&self.shared.durable).index.bytes()
    }
}
