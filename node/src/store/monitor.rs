//! Shows the store to the threads that answer operators: the figures of the log, the sizes of buckets, and the
//! folders that were moved aside. Nothing here passes through the engine.

use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use driftkv_log::{Extent, Found, Id, Reader, Stats};

use super::disk::{DATA, HAS_VALUE, bucket_in};
use super::volume::bytes_in;

/// So many buckets are counted apart. The index is in random order, so the large ones are among the first.
const BUCKETS_MAX: usize = 65_536;
/// How many entries are taken from the index at once.
const STEP_ENTRIES: usize = 4_096;
/// A count is used again for so many times as long as it took. That bounds what watching costs.
const REUSE_FACTOR: u32 = 10;
/// How long the size of the folders that were moved aside is used again.
const ASIDE_FOR: Duration = Duration::from_secs(2);

/// This node's records in one bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bucket {
    /// Its name.
    pub name: Bytes,
    /// The keys and maps that have a value, even an expired one.
    pub keys: u64,
    /// The size of all its records.
    pub bytes: u64,
}

/// The sizes of this node's buckets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Buckets {
    /// Those with the most bytes, the largest first.
    pub largest: Vec<Bucket>,
    /// The keys of all others.
    pub other_keys: u64,
    /// The bytes of all others.
    pub other_bytes: u64,
}

/// The keys and bytes under one label, with a record whose key has the name of the bucket.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    keys: u64,
    bytes: u64,
    sample: Id,
}

/// The tallies of all labels, the largest first, and that of the labels for which there was no room.
type Count = (Vec<Tally>, Tally);

/// A result, and until when it is used again.
type Cached<T> = Mutex<Option<(T, Instant)>>;

/// Clones share it. It shows nothing until the store is open.
#[derive(Clone, Default)]
pub struct Monitor(Arc<Inner>);

#[derive(Default)]
struct Inner {
    /// The data directory and its log.
    store: OnceLock<(PathBuf, Reader)>,
    count: Cached<Arc<Count>>,
    aside: Cached<Vec<(PathBuf, u64)>>,
    last_scrub: Mutex<Option<SystemTime>>,
}

impl std::fmt::Debug for Monitor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Monitor").field(&self.stats()).finish()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// `compute` also says how long its result is used again.
fn cached<T: Clone>(cache: &Cached<T>, compute: impl FnOnce() -> (T, Duration)) -> T {
    let mut cache = lock(cache);
    cache.take_if(|(_, until)| *until <= Instant::now());
    let fresh = || {
        let (result, lasts) = compute();
        (result, Instant::now() + lasts)
    };
    cache.get_or_insert_with(fresh).0.clone()
}

impl Monitor {
    /// Begins to show the log of the data directory `path`.
    pub fn watch(&self, path: &Path, reader: Reader) {
        let _ = self.0.store.set((path.to_owned(), reader));
    }

    /// The figures of the log.
    pub fn stats(&self) -> Stats {
        self.0.store.get().map(|(_, reader)| reader.stats()).unwrap_or_default()
    }

    /// Notes that scrubbing has finished a pass.
    pub fn scrubbed(&self) {
        *lock(&self.0.last_scrub) = Some(SystemTime::now());
    }

    /// When scrubbing last finished a pass in this process.
    pub fn last_scrub(&self) -> Option<SystemTime> {
        *lock(&self.0.last_scrub)
    }

    /// The folders `aside-1`, `aside-2` and so on, with their sizes.
    pub fn aside(&self) -> Vec<(PathBuf, u64)> {
        let Some((path, _)) = self.0.store.get() else { return Vec::new() };
        cached(&self.0.aside, || {
            let entries = fs::read_dir(path).into_iter().flatten().flatten();
            let folders = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with("aside-"));
            let mut found: Vec<_> = folders.map(|entry| (entry.path(), bytes_in(&entry.path()))).collect();
            found.sort();
            (found, ASIDE_FOR)
        })
    }

    /// The `limit` largest buckets. It blocks while it counts the index and reads their names.
    pub fn buckets(&self, limit: usize) -> Buckets {
        let Some((_, reader)) = self.0.store.get() else { return Buckets::default() };
        let count = cached(&self.0.count, || {
            let began = Instant::now();
            (Arc::new(count(reader)), began.elapsed() * REUSE_FACTOR)
        });
        let (tallies, other) = &*count;
        let mut buckets = Buckets { largest: Vec::new(), other_keys: other.keys, other_bytes: other.bytes };
        for &Tally { keys, bytes, sample } in tallies {
            match (buckets.largest.len() < limit).then(|| reader.read(sample, Extent::Start)) {
                Some(Ok(Found::Whole((key, _)))) => {
                    buckets.largest.push(Bucket { name: Bytes::copy_from_slice(bucket_in(&key)), keys, bytes });
                }
                _ => {
                    (buckets.other_keys, buckets.other_bytes) = (buckets.other_keys + keys, buckets.other_bytes + bytes)
                }
            }
        }
        buckets
    }
}

fn count(reader: &Reader) -> Count {
    let (mut tallies, mut other) = (HashMap::<u64, Tally>::new(), Tally::default());
    let mut next = Some(Id { shelf: DATA, ..Id::default() });
    while let Some(first) = next {
        let entries = reader.entries(first, Id::last_of(DATA), STEP_ENTRIES + 1);
        next = entries.get(STEP_ENTRIES).map(|entry| entry.id);
        for entry in entries.iter().take(STEP_ENTRIES) {
            let (label, has_value) = (entry.id.print >> 32, entry.flags & HAS_VALUE != 0);
            let has_room = tallies.len() < BUCKETS_MAX || tallies.contains_key(&label);
            let tally = if has_room { tallies.entry(label).or_default() } else { &mut other };
            // A deletion marker may be reaped before its key is read.
            if !entry.is_damaged && (has_value || tally.keys == 0) {
                tally.sample = entry.id;
            }
            (tally.keys, tally.bytes) = (tally.keys + u64::from(has_value), tally.bytes + entry.bytes);
        }
    }
    let mut tallies: Vec<Tally> = tallies.into_values().collect();
    tallies.sort_unstable_by_key(|tally| (std::cmp::Reverse(tally.bytes), tally.sample));
    (tallies, other)
}
