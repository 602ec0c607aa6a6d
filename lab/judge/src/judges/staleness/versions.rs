//! The versions of a key: every write with its interval. Bisection finds which versions are newer
//! than a given one and older than a read.
//! A write of unknown outcome is a version too, but no read is stale for missing it.

use foldhash::{HashMap, HashMapExt, HashSet, HashSetExt};

use crate::judges::account::{BEFORE_ALL, Covers, Key, NEVER, NIL, OpKind, Operation, Value};
use crate::judges::promise::Promise;
use crate::judges::unknown;

/// A write, reduced to what staleness depends on.
#[derive(Clone, Copy)]
pub(super) struct Version {
    pub(super) start: i64,
    pub(super) end: i64,
}

/// The versions of a key.
pub(super) struct Versions {
    pub(super) by_value: HashMap<Value, Version>,
    pub(super) acknowledged: Acknowledged,
    /// Those that promise to be returned by reads. `None` if all do.
    promised: Option<Acknowledged>,
    /// The starts and the ends of all writes, also those of unknown outcome. Each list is in
    /// ascending order.
    all_starts: Vec<i64>,
    all_ends: Vec<i64>,
    /// The start of each delete, and the version with the latest end among the deletes up to it. The
    /// indeterminate ones are not among them.
    deletes: Vec<(i64, Version)>,
    /// The moments of the deletes of unknown outcome, and of those that may replace everything
    /// again.
    pub(super) indeterminate_deletes: Vec<i64>,
}

/// Acknowledged writes in the order of their starts.
pub(super) struct Acknowledged {
    starts: Vec<i64>,
    ends: Vec<i64>,
    /// The smallest end from each one on.
    first_end_from: Vec<i64>,
    /// The ends in ascending order, each with the latest start up to it.
    last_start_until: Vec<(i64, i64)>,
}

const INITIAL: Version = Version { start: BEFORE_ALL, end: BEFORE_ALL };

impl Versions {
    pub(super) fn new(key: &Key, promise: &dyn Promise) -> Self {
        let mut by_value: HashMap<Value, Version> = HashMap::new();
        by_value.extend(key.foreign.iter().chain([&key.initial]).map(|value| (*value, INITIAL)));
        let (mut all, mut promised) = (Vec::new(), Vec::new());
        let (mut deletes, mut indeterminate_deletes, mut endless) = (Vec::new(), Vec::new(), HashSet::new());
        for operation in &key.operations {
            let Some((value, is_delete, is_endless)) = written(key, operation) else { continue };
            let version = Version { start: operation.start, end: operation.end };
            all.push(version);
            if promise.overlaps(operation.source) {
                promised.push(version);
            }
            // A write that may replace everything again is never over, so nothing is certainly newer.
            let version = Version { end: if is_endless { NEVER } else { version.end }, ..version };
            endless.extend(is_endless.then_some(value));
            by_value.insert(value, version);
            match is_delete {
                true if version.end < NEVER => deletes.push(version),
                true => indeterminate_deletes.extend(key.moments(value, version.start)),
                false => {}
            }
        }
        for (value, end) in unknown::ends(key).into_iter().filter(|(value, _)| !endless.contains(value)) {
            by_value.get_mut(&value).into_iter().for_each(|version| version.end = end);
        }
        indeterminate_deletes.sort_unstable();
        deletes.sort_by_key(|version| (version.start, version.end));
        let sorted = |time: fn(&Version) -> i64| {
            let mut times: Vec<i64> = all.iter().map(time).collect();
            times.sort_unstable();
            times
        };
        let (all_starts, all_ends) = (sorted(|version| version.start), sorted(|version| version.end));
        let promised = (promised.len() < all.len()).then(|| Acknowledged::new(promised));
        let (acknowledged, deletes) = (Acknowledged::new(all), latest_deletes(&deletes));
        Self { by_value, acknowledged, promised, all_starts, all_ends, deletes, indeterminate_deletes }
    }

    /// The acknowledged writes that promise to be returned by reads.
    pub(super) fn promised(&self) -> &Acknowledged {
        self.promised.as_ref().unwrap_or(&self.acknowledged)
    }

    /// Whether any delete was sent.
    pub(super) fn has_deletes(&self) -> bool {
        !self.deletes.is_empty() || !self.indeterminate_deletes.is_empty()
    }

    /// How many versions `read` is behind `version`, at least and at most.
    pub(super) fn behind(&self, version: Version, read: &Operation) -> (u64, u64) {
        let least = self.acknowledged.between(version.end, read.start);
        let begun = self.all_starts.partition_point(|start| *start <= read.end);
        let over = self.all_ends.partition_point(|end| *end < version.start);
        let own = usize::from(version.start > BEFORE_ALL);
        (least as u64, begun.saturating_sub(over + own) as u64)
    }

    /// The last to end among the deletes that had begun by `time`, without the indeterminate ones.
    pub(super) fn latest_delete(&self, time: i64) -> Option<Version> {
        let count = self.deletes.partition_point(|(start, _)| *start <= time);
        count.checked_sub(1).and_then(|last| self.deletes.get(last)).map(|(_, version)| *version)
    }

    /// The newest version that may explain an answer.
    pub(super) fn newest(&self, values: &[Value], read: &Operation) -> Option<Version> {
        if values.is_empty() || values == [NIL] {
            return Some(self.latest_delete(read.end).unwrap_or(INITIAL));
        }
        let versions = values.iter().filter_map(|value| self.by_value.get(value));
        versions.copied().max_by_key(|version| version.end)
    }
}

impl Acknowledged {
    /// Leaves out the writes of unknown outcome.
    fn new(mut versions: Vec<Version>) -> Self {
        versions.retain(|version| version.end < NEVER);
        versions.sort_by_key(|version| (version.start, version.end));
        let (starts, ends): (Vec<i64>, Vec<i64>) = versions.iter().map(|version| (version.start, version.end)).unzip();
        let mut first_end_from = ends.clone();
        let mut least = NEVER;
        for end in first_end_from.iter_mut().rev() {
            least = least.min(*end);
            *end = least;
        }
        versions.sort_by_key(|version| version.end);
        let latest = versions.iter().scan(BEFORE_ALL, |latest, version| {
            *latest = version.start.max(*latest);
            Some((version.end, *latest))
        });
        Self { starts, ends, first_end_from, last_start_until: latest.collect() }
    }

    /// The first end among the writes that began after `time`; `NEVER` if there is none.
    pub(super) fn first_end_after(&self, time: i64) -> i64 {
        let from = self.starts.partition_point(|start| *start <= time);
        self.first_end_from.get(from).copied().unwrap_or(NEVER)
    }

    /// When the last began of the writes that had ended before `time`.
    pub(super) fn last_start_before(&self, time: i64) -> i64 {
        let count = self.last_start_until.partition_point(|(end, _)| *end < time);
        count.checked_sub(1).and_then(|last| self.last_start_until.get(last)).map_or(BEFORE_ALL, |(_, start)| *start)
    }

    /// How many writes began after `after` and ended before `before`.
    fn between(&self, after: i64, before: i64) -> usize {
        let from = self.starts.partition_point(|start| *start <= after);
        let to = self.starts.partition_point(|start| *start < before);
        let ends = self.ends.get(from..to.max(from)).unwrap_or_default();
        ends.iter().filter(|end| **end < before).count()
    }
}

/// The value that a write names, whether it is a delete, and whether it may replace everything again
/// at any time.
fn written(key: &Key, operation: &Operation) -> Option<(Value, bool, bool)> {
    match &operation.did {
        OpKind::Write(value) => Some((*value, false, key.is_repeated(*value))),
        OpKind::Replace { id, is_delete, covers } => {
            Some((*id, *is_delete, key.is_repeated(*id) && *covers == Covers::Everything))
        }
        _ => None,
    }
}

fn latest_deletes(ascending: &[Version]) -> Vec<(i64, Version)> {
    let mut latest: Option<Version> = None;
    let mut deletes = Vec::new();
    for version in ascending {
        let newest = latest.filter(|latest| latest.end >= version.end).unwrap_or(*version);
        latest = Some(newest);
        deletes.push((version.start, newest));
    }
    deletes
}
