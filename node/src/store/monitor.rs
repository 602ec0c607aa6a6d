//! Shows the store to the threads that answer operators: the figures of the log, the sizes of buckets, and the
//! folders that were moved aside. Nothing here passes through the engine.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use driftkv_log::{Reader, Stats};

use super::buckets::{Buckets, Count, largest_record_bytes};
use super::redis_keys::{self, RedisKeys};
use super::volume::bytes_in;

/// A count is used again for so many times as long as it took. That bounds what watching costs.
const REUSE_FACTOR: u32 = 10;
/// The same for the largest record, which every page of metrics asks for, and how long a page waits for it.
const LARGEST_REUSE_FACTOR: u32 = 100;
const LARGEST_TIMEOUT: Duration = Duration::from_millis(200);
/// How long the size of the folders that were moved aside is used again.
const ASIDE_FOR: Duration = Duration::from_secs(2);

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
    largest_search: Cached<()>,
    largest_bytes: AtomicU64,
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

    /// The size of the largest record. If the index is large, this is what the last search found.
    pub async fn largest_record_bytes(&self) -> u64 {
        let inner = Arc::clone(&self.0);
        let search = tokio::task::spawn_blocking(move || {
            let Some((_, reader)) = inner.store.get() else { return };
            cached(&inner.largest_search, || {
                let began = Instant::now();
                inner.largest_bytes.store(largest_record_bytes(reader), Ordering::Relaxed);
                ((), began.elapsed() * LARGEST_REUSE_FACTOR)
            });
        });
        let _ = tokio::time::timeout(LARGEST_TIMEOUT, search).await;
        self.0.largest_bytes.load(Ordering::Relaxed)
    }

    /// Estimates the Redis keys in each of `buckets`. It blocks while it counts the index and reads a sample.
    pub fn redis_keys(&self, buckets: &[&str], is_led: bool, wall_ms: u64) -> Vec<RedisKeys> {
        self.0.store.get().map(|(_, reader)| redis_keys::estimate(reader, buckets, is_led, wall_ms)).unwrap_or_default()
    }

    /// The `limit` largest buckets. It blocks while it counts the index and reads their names.
    pub fn buckets(&self, limit: usize) -> Buckets {
        let Some((_, reader)) = self.0.store.get() else { return Buckets::default() };
        let count = cached(&self.0.count, || {
            let began = Instant::now();
            (Arc::new(Count::of(reader)), began.elapsed() * REUSE_FACTOR)
        });
        count.named(reader, limit)
    }
}
