//! How far a key is from linearizable: its Gamma and Delta (Golab et al. 2011, 2014).
//! Gamma is the least total stretch of all intervals that makes the history atomic. Two clusters in
//! conflict score min(s1 - f2, s2 - f1), with `f` and `s` as in `zones`. A cluster scores the
//! greatest of its conflicts, and a history the greatest of its clusters.
//! Delta is how much earlier reads would have to start. A larger Delta repairs whatever a smaller
//! one repairs, so bisection finds the least.
//! Both exist only for registers with unique values and without phantom or future reads.

use super::account::{BEFORE_ALL, Key, NEVER, OpKind, Seen};
use super::zones::{self, Cluster, Ends};

/// The numbers of one key, in the unit of its times.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Atomicity {
    /// The scores of the clusters in conflict, greatest first.
    pub scores: Vec<i64>,
    /// The number of clusters.
    pub clusters: usize,
    /// The two clusters with the greatest score, as operations of the key.
    pub worst: Vec<usize>,
    /// The least Delta that repairs the key; 0 if it is linearizable. It always exists: without
    /// future reads, clusters whose reads all start with their write are not in conflict.
    pub delta: i64,
}

impl Atomicity {
    /// The greatest score; 0 if the key is linearizable.
    pub fn gamma(&self) -> i64 {
        self.scores.first().copied().unwrap_or_default()
    }
}

/// Measures `key`. `None` if its values are not unique, or if a read is phantom or from the future.
pub fn measure(key: &Key) -> Option<Atomicity> {
    let (clusters, None) = zones::clusters(key).ok()? else { return None };
    let ends = Ends::new(&clusters);
    let scored = |(place, cluster): (usize, &Cluster)| Some((score(&ends, place, cluster)?, place));
    let mut scores: Vec<(i64, usize)> = clusters.iter().enumerate().filter_map(scored).collect();
    scores.sort_unstable_by(|one, other| other.cmp(one));
    let worst = scores.first().and_then(|(score, place)| {
        let cluster = clusters.get(*place)?;
        let other = partner(&ends, *place, cluster, *score)?;
        Some(zones::witness(key, &clusters, zones::Fault::Conflict(*place, other)))
    });
    Some(Atomicity {
        scores: scores.iter().map(|(score, _)| *score).collect(),
        clusters: clusters.len(),
        worst: worst.unwrap_or_default(),
        delta: delta(key, &clusters),
    })
}

/// Finds a cluster whose conflict with `cluster` scores at least `score`.
fn partner(ends: &Ends, place: usize, cluster: &Cluster, score: i64) -> Option<usize> {
    let latest_end = cluster.last_start.0.saturating_sub(score);
    let (start, other) = ends.latest_start(latest_end.saturating_add(1), place)?;
    (start >= cluster.first_end.0.saturating_add(score)).then_some(other)
}

/// The greatest conflict of one cluster. Bisection finds it, because a lower score is easier to
/// reach.
fn score(ends: &Ends, place: usize, cluster: &Cluster) -> Option<i64> {
    partner(ends, place, cluster, 1)?;
    let (mut low, mut high) = (1, NEVER - BEFORE_ALL);
    while high - low > 1 {
        let middle = low + (high - low) / 2;
        if partner(ends, place, cluster, middle).is_some() { low = middle } else { high = middle }
    }
    Some(low)
}

fn delta(key: &Key, clusters: &[Cluster]) -> i64 {
    let repairs = |delta: i64| zones::conflict(&shifted(key, clusters, delta)).is_none();
    if repairs(0) {
        return 0;
    }
    let (mut low, mut high) = (0, NEVER - BEFORE_ALL);
    while high - low > 1 {
        let middle = low + (high - low) / 2;
        if repairs(middle) { high = middle } else { low = middle }
    }
    high
}

/// The clusters as they would be if reads had started earlier by `delta`.
fn shifted(key: &Key, clusters: &[Cluster], delta: i64) -> Vec<Cluster> {
    let shift = |cluster: &Cluster| {
        let written = cluster.write.and_then(|write| key.operations.get(write)).map_or(BEFORE_ALL, |write| write.start);
        // The last start belongs to a read, unless the cluster has none that started after the
        // write.
        let last = cluster.last_start.1.and_then(|last| key.operations.get(last));
        let read = last
            .filter(|last| matches!(last.did, OpKind::Read(Seen::One(_))))
            .map(|read| read.start.saturating_sub(delta));
        let start = read.map_or(written, |read| read.max(written));
        Cluster { last_start: (start, cluster.last_start.1), ..cluster.clone() }
    };
    clusters.iter().map(shift).collect()
}
