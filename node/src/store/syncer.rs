//! Makes commits durable, and looks after the log: it paces compaction and scrubbing.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use driftkv_core::id::CommitNo;
use driftkv_core::store::StoreError;
use driftkv_log::{Error, Writer, Written};

use super::monitor::Monitor;
use super::{dir, identity};

/// The time between two steps of scrubbing, between two looks for something to compact, and between two attempts to
/// write to a full disk.
const UPKEEP_INTERVAL: Duration = Duration::from_millis(250);
/// How often compaction looks whether another thread has read its segment.
const PREFETCH_POLL: Duration = Duration::from_millis(2);
/// The pause before each pass of scrubbing. The first one waits too, so that it does not slow the start.
const SCRUB_PAUSE: Duration = Duration::from_secs(60);
/// The variable with another pause, in milliseconds.
const SCRUB_PAUSE_VARIABLE: &str = "DRIFTKV_SCRUB_PAUSE_MS";

/// The half of the store that belongs to the sync thread.
pub struct Syncer {
    writer: Writer,
    /// The data directory.
    path: PathBuf,
    /// Whether it has the mark that its first durable commit brings.
    is_marked: bool,
    /// Whether this process has made a commit durable.
    has_synced: bool,
    upkeep_at: Instant,
    scrub_at: Instant,
    scrub_pause: Duration,
}

impl Syncer {
    pub(super) fn new(writer: Writer, path: PathBuf, is_marked: bool) -> Syncer {
        let asked = std::env::var(SCRUB_PAUSE_VARIABLE).ok().and_then(|text| text.parse::<u32>().ok());
        let (now, scrub_pause) = (Instant::now(), asked.map_or(SCRUB_PAUSE, |ms| Duration::from_millis(ms.into())));
        Syncer { writer, path, is_marked, has_synced: false, upkeep_at: now, scrub_at: now + scrub_pause, scrub_pause }
    }

    /// Makes every commit so far durable and returns the newest one. On a full disk it waits for space.
    ///
    /// Errors: the disk failed. The caller must abort the process and never retry.
    pub fn sync(&mut self) -> Result<CommitNo, StoreError> {
        self.sync_held(|| {}, || {})
    }

    /// Does the same as [`Syncer::sync`]. It calls `hold` between the write and the wait for the disk, and `waits`
    /// each time that the disk was full.
    pub fn sync_held(&mut self, hold: impl Fn(), waits: impl Fn()) -> Result<CommitNo, StoreError> {
        let mut has_waited = false;
        let commit = loop {
            match self.writer.sync_held(&hold) {
                Err(error @ Error::Full { .. }) if !std::mem::replace(&mut has_waited, true) => {
                    tracing::error!(%error, "the disk is full, and a commit waits for room; free some space");
                }
                Err(Error::Full { .. }) => std::thread::sleep(UPKEEP_INTERVAL),
                outcome => break outcome.map_err(failed("writing"))?,
            }
            waits();
            self.writer.review().map_err(failed("reserving space"))?;
        };
        if commit > 0 && !std::mem::replace(&mut self.has_synced, true) {
            if !self.is_marked {
                let unmarked = |error| StoreError(format!("marking the data directory: {error}"));
                dir::mark_written(&self.path).map_err(unmarked)?;
            }
            identity::repair_copies(&self.path);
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

    /// Compacts and scrubs a little. Call it after each sync, and when the time that it returns has passed.
    /// Puts are refused when fewer than `needed` bytes of the volume are free.
    ///
    /// Errors: as for [`Syncer::sync`], or both copies of the node's own state are damaged.
    pub fn upkeep(&mut self, needed: u64, monitor: &Monitor) -> Result<Duration, StoreError> {
        let now = Instant::now();
        if now >= self.upkeep_at {
            self.upkeep_at = now + UPKEEP_INTERVAL;
            self.writer.review().map_err(failed("reserving space"))?;
            if now >= self.scrub_at && self.writer.scrub().map_err(failed("scrubbing"))? {
                self.scrub_at = now + self.scrub_pause;
                identity::repair_files(&self.path);
                identity::repair_copies(&self.path);
                monitor.scrubbed();
            }
        }
        let has_more = self.writer.compact(needed).map_err(failed("compacting"))?;
        let pause =
            if self.writer.is_prefetching() { PREFETCH_POLL } else { self.upkeep_at.saturating_duration_since(now) };
        Ok(if has_more { Duration::ZERO } else { pause })
    }

    /// Ends the use of the log in order.
    pub fn close(self) -> Result<(), StoreError> {
        self.writer.close().map_err(failed("closing"))
    }
}

pub(super) fn failed(what: &'static str) -> impl Fn(driftkv_log::Error) -> StoreError {
    move |error| StoreError(format!("{what}: {error}"))
}
