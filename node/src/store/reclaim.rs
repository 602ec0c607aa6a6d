//! Decides when the space of deleted records is freed. The storage engine frees it only as a side effect of
//! further writes, and after a mass delete or on a full disk there may be none.
//!
//! - Tables with much garbage are rewritten (`reclaim/rewrite`).
//! - The engine ends a journal only when that has 64 MB. If a journal is then most of what is left, it is filled
//!   up with zeros, so that it ends and is deleted.

mod push;
mod rewrite;

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use driftkv_core::id::CommitNo;

use super::shares::JOURNAL_BYTES;
use super::{journal, volume};

/// How much is written into a journal at a time to fill it, and the time between two steps.
pub(super) const FILLER_BYTES: usize = 1 << 20;
const STEP: Duration = Duration::from_millis(100);
/// A smaller journal is not worth filling.
const JOURNAL_BYTES_MIN: u64 = 4 << 20;
/// The work begins when nothing was deleted for `CALM`, or when deletes have gone on for `PATIENCE`.
const CALM: Duration = Duration::from_secs(8);
const PATIENCE: Duration = Duration::from_secs(300);
/// The least time from one beginning to the next, usually and on a full disk.
const REST: Duration = Duration::from_secs(60);
const REST_FULL: Duration = Duration::from_secs(5);

/// What the store should do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Write what is in memory to tables, and rewrite those if that is worth it.
    Rewrite,
    /// Call [`Reclaiming::plan_filling`].
    Measure,
    /// Write one filler.
    Fill,
}

/// The schedule of one store.
pub(super) struct Reclaiming {
    /// Whether a record was deleted since the last step.
    pub(super) has_deleted: bool,
    db: PathBuf,
    /// When the work is due at the latest, and when if nothing more is deleted.
    due: Option<(Instant, Instant)>,
    /// When it last began, and at which commit if the disk was full.
    began: Option<(Instant, Option<CommitNo>)>,
    /// What is left of the running work, the next step last.
    steps: Vec<Step>,
    step_at: Instant,
}

impl Reclaiming {
    /// An earlier process may have left garbage, so there is one look in any case.
    pub(super) fn new(db: &Path) -> Reclaiming {
        let now = Instant::now();
        let due = Some((now + PATIENCE, now + PATIENCE));
        Reclaiming { has_deleted: false, db: db.to_owned(), due, began: None, steps: Vec::new(), step_at: now }
    }

    /// `full_at`: the newest commit, if the disk is full. `is_idle`: whether the last step has ended.
    pub(super) fn next(&mut self, now: Instant, full_at: Option<CommitNo>, is_idle: bool) -> Option<Step> {
        if std::mem::take(&mut self.has_deleted) {
            self.due = Some((self.due.map_or(now + PATIENCE, |(latest, _)| latest), now + CALM));
        }
        let has_rested = |rest| self.began.is_none_or(|(at, _)| now >= at + rest);
        let is_due = has_rested(REST) && self.due.is_some_and(|(latest, calm)| now >= latest.min(calm));
        // A full disk does not wait for reaping, because a tombstone already makes its value garbage.
        let has_changed = self.began.is_none_or(|(_, commit)| commit != full_at);
        let is_urgent = full_at.is_some() && has_rested(if has_changed { REST_FULL } else { REST });
        if self.steps.is_empty() && (is_due || is_urgent) {
            self.steps = vec![Step::Measure, Step::Rewrite];
            self.began = Some((now, full_at));
            self.due.take_if(|_| is_due);
        }
        if full_at.is_some() {
            self.steps.retain(|step| *step != Step::Fill);
        }
        self.steps.pop_if(|_| is_idle && now >= self.step_at).inspect(|_| self.step_at = now + STEP)
    }

    /// Whether a step waits for the thread that merges tables.
    pub(super) fn wants_turn(&self) -> bool {
        !self.steps.is_empty()
    }

    /// Plans to fill up the newest journal, if it is larger than all tables and the volume has room for that.
    pub(super) fn plan_filling(&mut self, table_bytes: u64) {
        let newest = journal::journals(&self.db).ok().and_then(|mut all| all.pop());
        let used = newest.and_then(|path| path.metadata().ok()).map_or(0, |file| file.blocks() * 512);
        let missing = JOURNAL_BYTES.saturating_sub(used);
        let has_room =
            volume::size(&self.db).is_ok_and(|(total, free)| total >= 2 * JOURNAL_BYTES && free / 2 > missing);
        if used >= table_bytes.max(JOURNAL_BYTES_MIN) && has_room {
            self.steps.push(Step::Rewrite);
            self.steps.extend((0..=missing / FILLER_BYTES as u64).map(|_| Step::Fill));
        }
    }
}
