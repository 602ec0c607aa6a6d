//! The judges' findings as reports show them: counts, rates with their intervals, spreads, and
//! examples with their lines in the history.

use std::ops::Add;

use serde::Serialize;

use super::Property;
use crate::judges::account::{CheckedHistory, Key};
use crate::judges::atomicity::{self, Atomicity};
use crate::judges::linearizable::{Shown, shown};
use crate::judges::staleness::{Stale, Staleness};

/// What reads returned.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Values {
    /// Reads that were answered.
    pub reads: u64,
    /// Reads that returned a value that was never written, or whose write was refused.
    pub phantom: u64,
    /// Reads that ended before the write of their value began.
    pub future: u64,
    /// Other reads that returned the value of one write more than once, or said that another request
    /// wrote it.
    pub odd: u64,
    /// Reads that returned a value that an acknowledged write had replaced before they began.
    pub revived: u64,
    /// Those that the quorums forbid, of values that were written once.
    pub revived_broken: u64,
    /// Reads that returned more than one value.
    pub conflicts: u64,
}

/// The spread of some numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Spread {
    /// The median.
    pub p50: u64,
    /// At most one number in a hundred is greater.
    pub p99: u64,
    /// The greatest number.
    pub max: u64,
}

/// Stale reads by one definition.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct StaleReads {
    /// Reads with an acknowledged write before them.
    pub reads: u64,
    /// The stale ones among `reads`.
    pub stale: u64,
    /// Reads that returned an older value, which a delete may explain. They do not count as stale.
    pub maybe_deleted: u64,
    /// The share of stale reads; `None` without reads.
    pub rate: Option<f64>,
    /// The 95 % interval of that share (Wilson).
    pub rate_interval: Option<(f64, f64)>,
    /// The age of the stale reads in nanoseconds, from the end of the first missed write to the
    /// start of the read. `None` if no read was stale.
    pub age_ns: Option<Spread>,
    /// How many versions behind the stale reads are, at least.
    pub versions_behind: Option<Spread>,
    /// How many versions behind they are at most, with the writes that overlap the returned write
    /// or the read.
    pub versions_behind_at_most: Option<Spread>,
    /// Some stale reads.
    pub examples: Vec<Example>,
}

/// Operations that show a finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Example {
    /// The property that it is about.
    pub property: Property,
    /// The name of the key.
    pub key: String,
    /// The finding in words.
    pub why: String,
    /// The operations. Their `source` is the line in the history.
    pub operations: Vec<Shown>,
}

/// How far the registers are from linearizable.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Distance {
    /// Keys with a Gamma and a Delta: plain registers without phantom and future reads.
    pub keys: u64,
    /// Keys among them that are not linearizable.
    pub positive_keys: u64,
    /// Clusters, each a write with its reads.
    pub clusters: u64,
    /// Clusters that are in conflict with another.
    pub positive_clusters: u64,
    /// The Gamma of the clusters in conflict, in nanoseconds. The greatest is that of the run.
    pub gamma_ns: Option<Spread>,
    /// The Delta of the keys that are not linearizable, in nanoseconds. The greatest is that of the
    /// run.
    pub delta_ns: Option<Spread>,
    /// The two clusters with the greatest Gamma.
    pub worst: Option<Example>,
    /// The Gamma of each of the `keys` in nanoseconds, the greatest first.
    #[serde(skip)]
    pub gammas: Vec<u64>,
}

impl Spread {
    /// The spread of `numbers`; `None` if there are none.
    pub fn new(mut numbers: Vec<u64>) -> Option<Self> {
        numbers.sort_unstable();
        // The smallest number that at least this percentage of all numbers does not exceed, as for
        // latencies.
        let at = |percent: usize| numbers.get((numbers.len() * percent).div_ceil(100).max(1) - 1).copied();
        Some(Self { p50: at(50)?, p99: at(99)?, max: at(100)? })
    }
}

impl Values {
    pub(super) fn from_staleness(staleness: &Staleness) -> Self {
        let Staleness { reads, phantom, future, odd, revived, revived_broken, conflicts, .. } = *staleness;
        Self { reads, phantom, future, odd, revived, revived_broken, conflicts }
    }
}

impl Add for Values {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            reads: self.reads + other.reads,
            phantom: self.phantom + other.phantom,
            future: self.future + other.future,
            odd: self.odd + other.odd,
            revived: self.revived + other.revived,
            revived_broken: self.revived_broken + other.revived_broken,
            conflicts: self.conflicts + other.conflicts,
        }
    }
}

impl StaleReads {
    pub(super) fn new(stale: &Stale, examples: Vec<Example>) -> Self {
        let behind = |choose: fn(&(u64, u64)) -> u64| Spread::new(stale.behind.iter().map(choose).collect());
        Self {
            reads: stale.reads,
            stale: stale.stale,
            maybe_deleted: stale.maybe_deleted,
            rate: stale.rate(),
            rate_interval: wilson(stale.stale, stale.reads),
            age_ns: Spread::new(stale.ages.iter().map(|age| natural(*age)).collect()),
            versions_behind: behind(|(least, _)| *least),
            versions_behind_at_most: behind(|(_, most)| *most),
            examples,
        }
    }
}

impl Distance {
    /// Measures all keys of `account`.
    pub(super) fn measure(account: &CheckedHistory) -> Self {
        let mut distance = Self::default();
        let (mut gammas, mut deltas, mut worst) = (Vec::new(), Vec::new(), None::<(i64, &Key, Atomicity)>);
        for key in &account.keys {
            let Some(found) = atomicity::measure(key) else { continue };
            distance.keys += 1;
            distance.clusters += found.clusters as u64;
            distance.positive_clusters += found.scores.len() as u64;
            let gamma = found.gamma();
            distance.gammas.push(natural(gamma));
            if gamma == 0 {
                continue;
            }
            distance.positive_keys += 1;
            gammas.extend(found.scores.iter().map(|score| natural(*score)));
            deltas.push(natural(found.delta));
            if worst.as_ref().is_none_or(|(greatest, ..)| gamma > *greatest) {
                worst = Some((gamma, key, found));
            }
        }
        distance.gammas.sort_unstable_by(|one, other| other.cmp(one));
        (distance.gamma_ns, distance.delta_ns) = (Spread::new(gammas), Spread::new(deltas));
        distance.worst = worst.map(|(gamma, key, found)| {
            let why = format!(
                "furthest from linearizable: an order would exist if all operations took {:.3} ms longer",
                gamma as f64 / 1e6
            );
            let operations = shown(account, key, &found.worst);
            Example { property: Property::Linearizable, key: key.name.clone(), why, operations }
        });
        distance
    }
}

fn natural(number: i64) -> u64 {
    u64::try_from(number).unwrap_or_default()
}

/// The 95 % interval of the share `hits` / `all`, after Wilson; `None` if `all` is 0.
pub fn wilson(hits: u64, all: u64) -> Option<(f64, f64)> {
    const Z: f64 = 1.959_964;
    if all == 0 {
        return None;
    }
    let (has_none, has_all) = (hits == 0, hits == all);
    let (all, share) = (all as f64, hits as f64 / all as f64);
    let scale = 1.0 + Z * Z / all;
    let middle = share + Z * Z / (2.0 * all);
    let half = Z * (share * (1.0 - share) / all + Z * Z / (4.0 * all * all)).sqrt();
    // With no hits or only hits, one end is exact, and rounding would miss it.
    let low = if has_none { 0.0 } else { (middle - half) / scale };
    let high = if has_all { 1.0 } else { (middle + half) / scale };
    Some((low, high))
}
