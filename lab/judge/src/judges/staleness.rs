//! Stale reads: how many, how old, and how many versions behind. Two definitions are judged.
//!
//! In real time: a read that returned `v` is stale if an acknowledged write began after `v` had
//! ended, and ended before the read started.
//! - If a read returned siblings, the newest counts. If it returned nothing, the newest delete that
//!   may explain this counts.
//! - A delete may have removed what had begun before the delete was over. If that explains
//!   everything that a read misses, the read is counted in `maybe_deleted` and not as stale.
//! - `v` ended at the latest with the first read that returned it (`unknown`).
//!
//! Causally, a read is stale if it misses an acknowledged write that ended before it started. The
//! write is missed if it is not in the causal past (see `causal`) of what the read returned.
//!
//! A delete of unknown outcome, or one that was retried, excuses reads of both kinds. Each of its
//! attempts excuses nothing that happened at different moments (`indeterminate`).
//!
//! A retried write that replaces everything may be applied again at any time. A read that returns
//! one is therefore never stale by either definition. A read that returns a write that had read
//! one may miss what had begun before that write. Other retried writes need no exemption. They
//! replace only what they had seen, or nothing, and so remove nothing when they are applied again.
//!
//! All stale reads are counted. Those that a promise forbids are also counted as `broken`, and come
//! first among the examples.
//!
//! `revived` has reads that return what was already replaced. Phantom and future reads and reads of
//! siblings are counted separately. The rate is the share of the reads that have an acknowledged
//! write before them. `run_verdict` reports both rates, like Gamma and Delta, only for keys without
//! values of other runs.

use serde::Serialize;

use super::account::{BEFORE_ALL, CheckedHistory, Key, NIL, OpKind, Operation, Seen};
use super::causal::{Causes, Read};
use super::indeterminate::{Miss, unexplained};
use super::promise::Promise;
use super::unknown::values;

mod anomalies;
mod reappeared;
mod revived;
mod versions;

pub use anomalies::{Strange, Wrong};
pub use revived::Revived;
use versions::{Acknowledged, Version, Versions};

/// Stale reads by one of the definitions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Stale {
    /// Reads with an acknowledged write before them.
    pub reads: u64,
    /// The stale ones among `reads`.
    pub stale: u64,
    /// The stale reads that the quorums of the read and of the missed write forbid.
    pub broken: u64,
    /// Reads that returned an older value where a delete may have removed the newer ones. They do
    /// not count as stale. Only in real time.
    pub maybe_deleted: u64,
    /// The age of each stale read, in the order of the keys: from the end of the first newer write
    /// to the start of the read.
    #[serde(skip)]
    pub ages: Vec<i64>,
    /// How many versions behind each stale read is, at least and at most.
    #[serde(skip)]
    pub behind: Vec<(u64, u64)>,
    /// When each of `reads` started, in the order of the keys.
    #[serde(skip)]
    pub judged_at: Vec<i64>,
    /// When each stale read started, in the order of `ages`.
    #[serde(skip)]
    pub stale_at: Vec<i64>,
    /// Some stale reads, the `broken` ones first.
    pub shown: Vec<StaleRead>,
}

/// A stale read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct StaleRead {
    /// The name of the key.
    pub key: String,
    /// The place of the read among the key's operations.
    pub read: usize,
    /// The place of a write that it misses: the first to end, or the last to begin if a delete may
    /// explain the others.
    pub missed: usize,
    /// How many writes it misses, at least.
    pub behind: u64,
    /// Whether there are deletes that may have come late, but each explains an earlier loss.
    pub is_explained_once: bool,
}

/// Everything that is found about reads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Staleness {
    /// Reads with a known answer, which may be empty.
    pub reads: u64,
    /// Stale reads in real time, as for a regular register.
    pub real_time: Stale,
    /// Causally stale reads, as for siblings.
    pub causal: Stale,
    /// Reads that returned a value that nobody wrote.
    pub phantom: u64,
    /// Reads that ended before the write of their value began.
    pub future: u64,
    /// Other reads that returned a value more than once, though it was sent once, or with the name of
    /// another request.
    pub odd: u64,
    /// Some of the phantom, future and odd reads.
    pub strange: Vec<Strange>,
    /// Reads that returned a value that an acknowledged write had already replaced.
    pub revived: u64,
    /// The revived reads that the quorums forbid, of values that were written once.
    pub revived_broken: u64,
    /// Some revived reads, the `revived_broken` ones first.
    pub revived_shown: Vec<Revived>,
    /// Reads that returned more than one value.
    pub conflicts: u64,
    /// Keys with too many writes to be judged for causal staleness.
    pub undecided_keys: u64,
}

/// How many reads of each kind are kept as examples.
pub const SHOWN_MAX: usize = 10;

/// Judges all keys.
pub fn check(account: &CheckedHistory, promise: &dyn Promise) -> Staleness {
    let mut staleness = Staleness::default();
    for key in &account.keys {
        let causes = Causes::new(key).map(|causes| (causes.reads(key), causes));
        let causes = causes.as_ref().map(|(reads, causes)| (causes, &reads[..]));
        staleness.undecided_keys += u64::from(causes.is_none());
        staleness.real_time(key, promise);
        staleness.revived(key, causes, promise);
        causes.into_iter().for_each(|(causes, reads)| staleness.by_causes(key, causes, reads, promise));
    }
    staleness
}

/// Adds a finding to a short list, in which those that break a promise come first. `broken` is the
/// number of them before this one.
pub(super) fn show<T>(shown: &mut Vec<T>, broken: u64, is_broken: bool, found: impl FnOnce() -> T) {
    let place = if is_broken { usize::try_from(broken).unwrap_or(SHOWN_MAX) } else { shown.len() };
    if place < SHOWN_MAX {
        shown.insert(place.min(shown.len()), found());
        shown.truncate(SHOWN_MAX);
    }
}

/// A stale read on the way to its verdict.
struct Found {
    read: usize,
    start: i64,
    missed_end: i64,
    behind: (u64, u64),
}

impl Staleness {
    fn real_time(&mut self, key: &Key, promise: &dyn Promise) {
        let versions = Versions::new(key, promise);
        let (mut misses, mut maybe_deleted) = (Vec::new(), 0);
        for (place, operation) in key.operations.iter().enumerate() {
            let OpKind::Read(seen @ (Seen::One(_) | Seen::Many(_))) = &operation.did else { continue };
            let brought = values(seen);
            self.reads += 1;
            self.conflicts += u64::from(brought.len() > 1);
            // A phantom has no version, and nothing is newer than a value from the future.
            let is_anomalous = self.strange(key, &versions, (place, operation), brought);
            if is_anomalous || versions.acknowledged.first_end_after(BEFORE_ALL) >= operation.start {
                continue;
            }
            self.real_time.judged(operation.start);
            let Some(version) = versions.newest(brought, operation) else { continue };
            if versions.acknowledged.first_end_after(version.end) >= operation.start {
                continue;
            }
            let is_nothing = brought.is_empty() || brought == [NIL];
            maybe_deleted += u64::from(!is_nothing);
            // No delete removed what began after all deletes were over.
            let deleted = if is_nothing { None } else { versions.latest_delete(operation.end) };
            let certain = deleted.map_or(version.end, |delete| delete.end.max(version.end));
            misses.extend(missed(&versions, promise, (place, operation), Version { end: certain, ..version }));
        }
        let stale = unexplained(misses, &versions.indeterminate_deletes);
        let is_something = |miss: &&Miss<Found>| match key.operations.get(miss.what.read).map(|read| &read.did) {
            Some(OpKind::Read(seen)) => !matches!(values(seen), [] | [NIL]),
            _ => false,
        };
        self.real_time.maybe_deleted += maybe_deleted - stale.iter().filter(is_something).count() as u64;
        stale.into_iter().for_each(|miss| self.real_time.add(key, miss, &versions.indeterminate_deletes));
    }

    fn by_causes(&mut self, key: &Key, causes: &Causes, reads: &[Read], promise: &dyn Promise) {
        let mut acknowledged: Vec<(i64, usize)> = causes
            .writes
            .iter()
            .enumerate()
            .filter(|(_, write)| write.is_acknowledged())
            .map(|(number, write)| (write.end, number))
            .collect();
        acknowledged.sort_unstable();
        let (mut before, mut ended) = (causes.none(), acknowledged.iter().peekable());
        let mut misses = Vec::new();
        // Reads come in the order of their starts, so `before` only grows.
        for read in reads {
            while let Some((_, number)) = ended.next_if(|(end, _)| *end < read.start) {
                before.insert(*number);
            }
            if before.is_empty() {
                continue;
            }
            self.causal.judged(read.start);
            misses.extend(missed_by_causes(causes, &before, read, promise));
        }
        unexplained(misses, &causes.indeterminate_deletes)
            .into_iter()
            .for_each(|miss| self.causal.add(key, miss, &causes.indeterminate_deletes));
    }
}

/// What a read misses that returned `version`; `None` if nothing is newer.
fn missed(
    versions: &Versions,
    promise: &dyn Promise,
    (read, operation): (usize, &Operation),
    version: Version,
) -> Option<Miss<Found>> {
    let of = |acknowledged: &Acknowledged| {
        let missed_end = acknowledged.first_end_after(version.end);
        (missed_end < operation.start).then(|| (missed_end, acknowledged.last_start_before(operation.start)))
    };
    let promised = promise.overlaps(operation.source).then(|| of(versions.promised())).flatten();
    let (missed_end, since) = promised.or_else(|| of(&versions.acknowledged))?;
    let behind = versions.behind(version, operation);
    let what = Found { read, start: operation.start, missed_end, behind };
    Some(Miss { since, until: operation.end, is_promised: promised.is_some(), what })
}

/// What `read` misses of the writes in `before`; `None` if nothing.
fn missed_by_causes(
    causes: &Causes,
    before: &super::bits::Bits,
    read: &Read,
    promise: &dyn Promise,
) -> Option<Miss<Found>> {
    let missed = || before.outside(&read.causal_past).filter_map(|number| causes.writes.get(number));
    let is_strict = promise.overlaps(read.source);
    let (mut count, mut all, mut promised) = (0, None, None);
    for write in missed() {
        // Writes come in the order of their starts.
        let note =
            |found: Option<(i64, i64)>| Some((found.map_or(write.end, |(first, _)| first.min(write.end)), write.start));
        (count, all) = (count + 1, note(all));
        if is_strict && promise.overlaps(write.source) {
            promised = note(promised);
        }
    }
    let (missed_end, since) = promised.or(all)?;
    let what = Found { read: read.place, start: read.start, missed_end, behind: (count, count) };
    Some(Miss { since, until: read.end, is_promised: promised.is_some(), what })
}

impl Stale {
    /// The share of reads that were stale; `None` without reads.
    pub fn rate(&self) -> Option<f64> {
        (self.reads > 0).then(|| self.stale as f64 / self.reads as f64)
    }

    fn judged(&mut self, start: i64) {
        self.reads += 1;
        self.judged_at.push(start);
    }

    fn add(&mut self, key: &Key, miss: Miss<Found>, late_deletes: &[i64]) {
        let Miss { since, until, is_promised, what: Found { read, start, missed_end, behind } } = miss;
        self.stale += 1;
        self.stale_at.push(start);
        self.ages.push(start - missed_end);
        self.behind.push(behind);
        let is_explained_once = late_deletes.first().is_some_and(|start| *start <= until);
        let is_missed = |other: &Operation| {
            let is_it = if is_explained_once { other.start == since } else { other.end == missed_end };
            is_it && other.end < start && !other.did.only_observes()
        };
        let found = || {
            let missed = key.operations.iter().position(is_missed).unwrap_or(read);
            StaleRead { key: key.name.clone(), read, missed, behind: behind.0, is_explained_once }
        };
        show(&mut self.shown, self.broken, is_promised, found);
        self.broken += u64::from(is_promised);
    }
}
