//! Implements core's `Store` with the crate `driftkv-log`, and decides whether a directory may be opened.
//! Invariant: a directory that has had a commit never begins anew with an empty log.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use driftkv_core::id::CommitNo;
use driftkv_core::record::Record;
use driftkv_core::store::{Pair, Space, Store, StoreError};
pub use driftkv_log::Written;
use driftkv_log::{Disk, Folder, Log, Options, Shelf, Writer};

use super::dir::{self, DataDir};
use super::progress::{Phase, Progress};
use super::{LOST, NOT_LOST, anew, convert, volume};

/// The folder of the log in the data directory.
pub const LOG: &str = "log";
/// The shelves of `Meta`, `Data` and `Hints`. The keys of `Data` begin with their hash. Hints begin with their target,
/// and `Meta` with a word.
const SHELVES: [Shelf; 3] = [
    Shelf { is_grouped: true, tag: |_| 0 },
    Shelf { is_grouped: false, tag: Record::hash_of },
    Shelf { is_grouped: true, tag: |_| 0 },
];
const SEGMENT_BYTES_MIN: u64 = 256 << 10;
const SEGMENT_BYTES: u64 = 8 << 20;
/// How many segments a small volume holds at least. So the spares of several nodes fit into the part that stays free.
const SEGMENTS: u64 = 256;
/// The time between two steps of scrubbing, and between two looks for something to clean.
const UPKEEP_INTERVAL: Duration = Duration::from_millis(250);
/// The pause between two passes of scrubbing. The first one waits too, because opening has checked everything.
const SCRUB_PAUSE: Duration = Duration::from_secs(60);

/// For so long after the disk was last full, cleaning still takes small gains. Otherwise it would stop as soon as
/// a few puts fit again.
const TIGHT_FOR: Duration = Duration::from_secs(60);

/// What the store may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Data that would need a larger index is not converted. A log opens in any case.
    pub index_bytes_max: u64,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { index_bytes_max: u64::MAX }
    }
}

/// Why the store did not open.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// It cannot be read, is damaged, or is gone although the node has written to it.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The data is that of an earlier release, and stays so. The text says what is needed.
    #[error("{0}")]
    CannotConvert(String),
}

/// The store of one node. It belongs to the engine.
pub struct DiskStore(Log);

/// Makes commits durable, and looks after the log. It belongs to the sync thread.
pub struct Syncer {
    writer: Writer,
    /// The data directory, until its first commit is durable and it gets its mark.
    unmarked: Option<PathBuf>,
    upkeep_at: Instant,
    scrub_at: Instant,
    tight_until: Instant,
}

pub(super) fn shelf(space: Space) -> u8 {
    match space {
        Space::Meta => 0,
        Space::Data => 1,
        Space::Hints => 2,
    }
}

/// The options that suit the volume with `path`.
pub(super) fn options(path: &Path) -> Options {
    // Without an answer, nothing is known that speaks against large segments.
    let share = volume::size(path).map_or(u64::MAX, |(total, _)| total / SEGMENTS);
    let segment_bytes = 1 << share.clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES).ilog2();
    Options { shelves: &SHELVES, segment_bytes_min: SEGMENT_BYTES_MIN, segment_bytes, secret: rand::random() }
}

pub(super) fn unseen(path: &Path) -> impl Fn(std::io::Error) -> StoreError {
    move |error| {
        let path = path.display();
        StoreError(format!("the database in {path} cannot be looked at: {error}; check that this process may use it"))
    }
}

pub(super) fn gone(path: &Path) -> StoreError {
    StoreError(format!(
        "the database in {} is gone or empty, but this node has written to it. Put its files back exactly as they were. If you cannot: {LOST}",
        path.display()
    ))
}

pub(super) fn unopened(path: &Path, error: impl std::fmt::Display) -> StoreError {
    let advice = if anew::is_damage(&StoreError(error.to_string())) { LOST } else { NOT_LOST };
    StoreError(format!("the database in {} cannot be opened: {error}. {advice}", path.display()))
}

fn failed(what: &'static str) -> impl Fn(driftkv_log::Error) -> StoreError {
    move |error| StoreError(format!("{what}: {error}"))
}

/// Opens the log in `dir`. Data of an earlier release is converted first. The process may be killed at any moment.
pub fn open(dir: &DataDir, limits: Limits, progress: &Progress) -> Result<(DiskStore, Syncer), OpenError> {
    let (data, path) = (dir.path(), dir.path().join(LOG));
    convert::if_old(dir, limits, progress)?;
    let (folder, unseen) = (Folder::new(&path), unseen(data));
    let is_written = dir.is_written().map_err(&unseen)?;
    // Order: check this first, because opening begins a log where there is none.
    if is_written && (!path.try_exists().map_err(&unseen)? || folder.list().map_err(&unseen)?.is_empty()) {
        return Err(gone(data).into());
    }
    dir.shut_out_earlier_releases().and_then(|()| dir::make(&path)).map_err(&unseen)?;
    let read = |done, total| progress.set(Phase::Reading, done, total);
    let (log, writer) = driftkv_log::open(Arc::new(folder), options(data), &read).map_err(|e| unopened(data, e))?;
    let unmarked = match (log.last_commit(), is_written) {
        (0, true) => return Err(gone(data).into()),
        (0, false) => Some(data.to_owned()),
        // An older version left no mark, or the process ended between the commit and its mark.
        (_, false) => dir::mark_written(data).map(|()| None).map_err(&unseen)?,
        (_, true) => None,
    };
    let now = Instant::now();
    Ok((DiskStore(log), Syncer { writer, unmarked, upkeep_at: now, scrub_at: now + SCRUB_PAUSE, tight_until: now }))
}

impl Store for DiskStore {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.0.get(shelf(space), key).map_err(failed("reading"))
    }

    fn known_hash(&self, key: &[u8]) -> Option<u64> {
        self.0.tag(shelf(Space::Data), key)
    }

    fn put(&mut self, space: Space, key: Bytes, value: Bytes) {
        self.0.set(shelf(space), key, Some(value));
    }

    fn delete(&mut self, space: Space, key: Bytes) {
        self.0.set(shelf(space), key, None);
    }

    fn scan(&self, space: Space, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<Pair>, StoreError> {
        self.0.scan(shelf(space), from, to, limit).map_err(failed("scanning"))
    }

    fn commit(&mut self) -> Result<CommitNo, StoreError> {
        Ok(CommitNo(self.0.commit()))
    }

    fn last_commit(&self) -> CommitNo {
        CommitNo(self.0.last_commit())
    }
}

impl DiskStore {
    /// The size of the keys and values that are committed and not yet durable.
    pub fn unsynced_bytes(&self) -> usize {
        self.0.unsynced_bytes()
    }

    /// The memory that the index takes.
    pub fn index_bytes(&self) -> u64 {
        self.0.index_bytes()
    }

    /// Has the disk fetch these records together, if reads have lately waited for it. Otherwise `keys` is not
    /// looked at.
    pub fn announce(&self, keys: impl Iterator<Item = Bytes>) {
        self.0.announce(shelf(Space::Data), keys);
    }
}

impl Syncer {
    /// Makes every commit so far durable and returns the newest one.
    ///
    /// Errors: the disk failed. The caller must abort the process and never retry.
    pub fn sync(&mut self) -> Result<CommitNo, StoreError> {
        self.sync_held(|| {})
    }

    /// Does the same as [`Syncer::sync`], and calls `hold` between the write and the wait for the disk.
    pub fn sync_held(&mut self, hold: impl FnOnce()) -> Result<CommitNo, StoreError> {
        let commit = self.writer.sync_held(hold).map_err(failed("writing"))?;
        if let Some(path) = self.unmarked.take_if(|_| commit > 0) {
            dir::mark_written(&path).map_err(|error| StoreError(format!("marking the data directory: {error}")))?;
        }
        // Order: log this before anything is acknowledged. The last number in the log of a killed
        // node was then durable.
        tracing::trace!(commit, "synced");
        Ok(CommitNo(commit))
    }

    /// What the last sync made durable. It is empty if there was nothing to write.
    pub fn last(&self) -> Written {
        self.writer.last()
    }

    /// Cleans and scrubs a little. Call it after each sync, and when the time that it returns has passed.
    ///
    /// Errors: as for [`Syncer::sync`], or the log is damaged.
    pub fn upkeep(&mut self, is_full: bool) -> Result<Duration, StoreError> {
        let now = Instant::now();
        if now >= self.upkeep_at {
            self.upkeep_at = now + UPKEEP_INTERVAL;
            self.writer.review().map_err(failed("reserving space"))?;
            if now >= self.scrub_at && self.writer.scrub().map_err(failed("scrubbing"))? {
                self.scrub_at = now + SCRUB_PAUSE;
            }
        }
        if is_full {
            self.tight_until = now + TIGHT_FOR;
        }
        let has_more = self.writer.clean(now < self.tight_until).map_err(failed("cleaning"))?;
        Ok(if has_more { Duration::ZERO } else { self.upkeep_at.saturating_duration_since(now) })
    }

    /// Ends the use of the log in order.
    pub fn close(self) -> Result<(), StoreError> {
        self.writer.close().map_err(failed("closing"))
    }
}
