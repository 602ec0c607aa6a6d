//! What the threads of a log share.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::disk::{Disk, FileId};
use crate::format::Salt;
use crate::index::{Id, Index, Item, KeyIndexer, Kind, Place};
use crate::{Change, Entry, OnDamage, Stats};

/// A commit on its way to the disk.
#[derive(Debug)]
pub(crate) struct Commit {
    pub(crate) number: u64,
    pub(crate) changes: Vec<Change>,
    /// The size of its keys and values.
    pub(crate) bytes: usize,
}

/// What is durable.
#[derive(Debug, Default)]
pub(crate) struct Durable {
    pub(crate) index: Index,
    /// The salt of each file.
    salts: Vec<Salt>,
    /// The keys whose newest record is known to be damaged.
    pub(crate) damaged: BTreeSet<Id>,
    /// The segments with damage that the writer has not heard of yet.
    pub(crate) damaged_files: BTreeSet<FileId>,
}

/// Where a record is. A file has another salt in each use, so a location never means two records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Location {
    pub(crate) place: Place,
    pub(crate) salt: Salt,
}

/// The space for commits. The log asks for it, and the writer finds it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Reservation {
    /// The size of the frame that the log expects.
    pub(crate) wanted: u64,
    /// The size of the largest frame for which space is reserved.
    pub(crate) reserved: u64,
    /// The free bytes of the disk, if it has refused the last attempt to reserve more.
    pub(crate) short_at: Option<u64>,
}

pub(crate) struct Shared {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) indexer: KeyIndexer,
    /// Nobody waits for the disk while holding this.
    pub(crate) durable: Mutex<Durable>,
    /// The commits that the writer has not taken yet.
    pub(crate) queue: Mutex<Vec<Arc<Commit>>>,
    /// The newest commit that the index has.
    pub(crate) synced: AtomicU64,
    pub(crate) reservation: Mutex<Reservation>,
    pub(crate) stats: Mutex<Stats>,
}

/// A panic on any thread ends the use of the log, so nothing is gained by reporting it twice.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Durable {
    pub(crate) fn set_salt(&mut self, file: FileId, salt: Salt) {
        self.salts.resize(self.salts.len().max(file as usize + 1), Salt::default());
        self.salts.iter_mut().skip(file as usize).take(1).for_each(|old| *old = salt);
    }

    /// Changes the index. Returns the place of the record before.
    pub(crate) fn apply(&mut self, item: &Item) -> Option<Place> {
        if item.kind == Kind::Lost {
            self.damaged.insert(item.id);
        } else if item.kind != Kind::Retirement {
            self.damaged.remove(&item.id);
        }
        self.index.apply(item)
    }

    pub(crate) fn entry(&self, (id, tag, place): (Id, u64, Place)) -> Entry {
        Entry { id, tag, flags: place.flags(), bytes: place.bytes(), is_damaged: self.damaged.contains(&id) }
    }

    pub(crate) fn locate(&self, id: Id) -> Option<(Entry, Location)> {
        let (tag, place) = self.index.get(id)?;
        let salt = self.salts.get(place.file() as usize).copied().unwrap_or_default();
        Some((self.entry((id, tag, place)), Location { place, salt }))
    }
}

impl Shared {
    pub(crate) fn locate(&self, id: Id) -> Option<(Entry, Location)> {
        lock(&self.durable).locate(id)
    }

    /// The entries of all records that must have a mirror copy.
    pub(crate) fn mirrored(&self) -> Vec<Entry> {
        let durable = lock(&self.durable);
        let groups =
            durable.index.groups().filter(|id| !id.is_mirror() && self.indexer.on_damage(*id) == OnDamage::UseMirror);
        let members = |first: Id| {
            durable
                .index
                .from(first)
                .take_while(move |(id, ..)| (id.keyspace, id.group) == (first.keyspace, first.group))
        };
        groups.flat_map(members).map(|found| durable.entry(found)).collect()
    }

    /// Notes that the record of `id` at `location` fails its check. Returns false if it is no longer the newest one,
    /// whose file may have been used again since.
    pub(crate) fn note_damaged_record(&self, id: Id, location: Location) -> bool {
        let mut durable = lock(&self.durable);
        if durable.locate(id).is_none_or(|(_, newest)| newest != location) {
            return false;
        }
        durable.damaged_files.insert(location.place.file());
        if !durable.damaged.insert(id) {
            return true;
        }
        drop(durable);
        let mut stats = lock(&self.stats);
        let (count, outcome) = match self.indexer.on_damage(id) {
            OnDamage::Report => (Some(&mut stats.damaged_live), "it must be replaced by a good copy"),
            OnDamage::Forget => (stats.forgotten.get_mut(usize::from(id.keyspace)), "it is lost, and counts as absent"),
            OnDamage::UseMirror => (Some(&mut stats.damaged_metadata), "it is stored twice"),
        };
        count.into_iter().for_each(|count| *count += 1);
        drop(stats);
        let (file, at) = (self.disk.path(location.place.file()), location.place.offset());
        tracing::warn!(file, at, keyspace = id.keyspace, "a live record is damaged; {outcome}");
        true
    }

    /// Counts and logs damage to a record that the index does not point to.
    pub(crate) fn note_damaged_dead(&self, item: &Item) {
        lock(&self.stats).damaged_dead += 1;
        let (file, at) = (self.disk.path(item.place.file()), item.place.offset());
        tracing::warn!(file, at, "a dead record is damaged; nothing is lost, and compaction will remove it");
    }

    /// Counts and logs damage to something else than a record.
    pub(crate) fn note_damaged_metadata(&self, file: FileId, what: &str) {
        lock(&self.stats).damaged_metadata += 1;
        tracing::warn!(file = self.disk.path(file), "{what}");
    }
}
