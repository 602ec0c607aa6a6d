//! Compares the results of two experiments metric by metric, and separates regressions from noise.
//!
//! Reading order:
//! - `direction`: which direction of a metric is better.
//! - `shares` and `ranks`: the statistical tests.
//! - `family`: the correction for many tests at once.
//! - `headline`: the metrics that are compared by default.
//! - `outcomes`: expectations that held before and fail now.
//! - `spec`: whether both experiments did the same.
//! - `text`: the comparison as a text.
//!
//! Invariants:
//! - Only a difference that matters ([`RELATIVE_MIN`], [`SHARE_MIN`]) and that chance does not
//!   explain counts as better or worse. Of all comparisons of equal results, at most 5 % call
//!   anything worse, and at most 5 % call anything better (Holm 1979).
//! - If there are too few runs to decide, the verdict says so.
//!
//! Not here: measuring (`measure`).

use std::collections::BTreeMap;

use driftkv_judge::Verdict;
use serde::Serialize;

use crate::metrics::Metric;
use crate::report::results::{CellResult, ResultsDocument};

mod direction;
mod family;
mod headline;
mod outcomes;
mod ranks;
mod shares;
mod spec;
#[cfg(test)]
mod tests;
mod text;

pub use direction::{Better, better};
pub use headline::{HEADLINES, is_headline};
pub use outcomes::OutcomeChange;

/// The probability that a comparison of equal results calls anything worse.
pub const ALPHA: f64 = 0.05;
/// Times, rates and counts matter only if they differ by at least this part of the first value.
pub const RELATIVE_MIN: f64 = 0.05;
/// Shares matter only if they differ by at least this much, or if the rarer outcome doubled or
/// halved. So a change from 99.99 % to 99.98 % matters.
pub const SHARE_MIN: f64 = 0.0005;

/// The name in place of a cell, in rows that test all cells together.
pub const ALL_CELLS: &str = "all cells";

/// The result of a comparison.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Comparison {
    /// Where the two experiments did different things, in words. Empty if they did the same.
    pub spec_differences: Vec<String>,
    /// Expectations and promises with another verdict than before.
    pub outcomes: Vec<OutcomeChange>,
    /// Every metric of every cell that both results have, the worst first.
    pub rows: Vec<Row>,
    /// Cells and metrics that only one of the results has, in words.
    pub only_in_one: Vec<String>,
    /// Whether the second result lacks a cell or a headline of the first, or does not know whether
    /// something still holds. What is missing may be worse.
    pub is_incomplete: bool,
    /// Remarks that help to read the result.
    pub notes: Vec<String>,
}

/// The comparison of one metric in one cell.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Row {
    /// The name of the cell, or [`ALL_CELLS`].
    pub cell: String,
    /// The name of the metric.
    pub metric: String,
    /// The value in the first result. Shares are pooled over all runs, everything else is the
    /// median of the runs.
    pub a: f64,
    /// The value in the second result.
    pub b: f64,
    /// `b - a`. For medians it is the median of all differences between two runs (Hodges and
    /// Lehmann).
    pub difference: f64,
    /// The 95 % interval of the difference. `None` if there are too few runs.
    pub interval: Option<(f64, f64)>,
    /// The probability that chance alone gives such a difference in this direction. `None` if no
    /// test was possible.
    pub p: Option<f64>,
    /// `p` after Holm's correction, which considers all tests that could decide.
    pub p_adjusted: Option<f64>,
    /// The verdict.
    pub verdict: Change,
    /// The name of the test, or why there is none.
    pub why: String,
}

/// The verdict about one metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// The second result is worse.
    Regression,
    /// The results differ, and neither direction is better.
    Changed,
    /// The second result is better.
    Improvement,
    /// There are too few runs, or the numbers are of different kinds.
    NotComparable,
    /// There is no difference that matters and that chance does not explain.
    NoDifference,
}

/// The test of one metric, before the correction for many tests.
#[derive(Clone, Debug, PartialEq)]
struct Tested {
    a: f64,
    b: f64,
    difference: f64,
    interval: Option<(f64, f64)>,
    /// `None` if no test was possible.
    tails: Option<Tails>,
    /// The smallest p that this number of runs allows, whatever they measure.
    p_floor: f64,
    matters: bool,
    how: String,
}

/// The probability that chance alone gives such a difference, in each direction.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Tails {
    /// The second side is this small or smaller.
    less: Tail,
    /// The second side is this great or greater.
    greater: Tail,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct Tail {
    p: f64,
    /// The smallest p that these numbers allow, however they are divided between the two sides. If
    /// all runs are equal, it is 1.
    p_min: f64,
}

impl Tail {
    fn weaker(self, other: Self) -> Self {
        Self { p: self.p.max(other.p), p_min: self.p_min.max(other.p_min) }
    }
}

impl Tails {
    /// The greater p in each direction.
    fn weaker(self, other: Self) -> Self {
        Self { less: self.less.weaker(other.less), greater: self.greater.weaker(other.greater) }
    }

    /// The probability of a change for the worse, or for the better. If neither direction is
    /// better, it is the probability of a change in any direction.
    fn towards(self, better: Better, is_worse: bool) -> Tail {
        let Self { less, greater } = self;
        match (better, is_worse) {
            (Better::Neither, _) => Tail {
                p: (2.0 * less.p.min(greater.p)).min(1.0),
                p_min: (2.0 * less.p_min.min(greater.p_min)).min(1.0),
            },
            (Better::Higher, true) | (Better::Lower, false) => less,
            (Better::Higher, false) | (Better::Lower, true) => greater,
        }
    }
}

impl Tested {
    /// Multiplies all values by `factor`, for example to show hits per million.
    fn times(self, factor: f64) -> Self {
        Self {
            a: self.a * factor,
            b: self.b * factor,
            difference: self.difference * factor,
            interval: self.interval.map(|(lo, hi)| (lo * factor, hi * factor)),
            ..self
        }
    }
}

/// Compares the [`HEADLINES`] that both results have.
pub fn compare(a: &ResultsDocument, b: &ResultsDocument) -> Comparison {
    compare_only(a, b, is_headline)
}

/// Compares the metrics whose names are `chosen`. Fewer metrics need fewer runs to decide.
pub fn compare_only(a: &ResultsDocument, b: &ResultsDocument, chosen: impl Fn(&str) -> bool) -> Comparison {
    let spec_differences = spec::differences(&a.spec, &b.spec);
    let mut comparison = Comparison { spec_differences, outcomes: outcomes::changes(a, b), ..Comparison::default() };
    let of_b: BTreeMap<&str, &CellResult> = b.cells.iter().map(|cell| (cell.name.as_str(), cell)).collect();
    let (mut tested, mut over_all) = (Vec::new(), Strata::new());
    for cell in &a.cells {
        let Some(other) = of_b.get(cell.name.as_str()) else {
            comparison.only_in_one.push(format!("cell {:?} is only in the first", cell.name));
            comparison.is_incomplete = true;
            continue;
        };
        for (name, metric) in cell.metrics.iter().filter(|(name, _)| chosen(name)) {
            match other.metrics.get(name) {
                Some(of_other) => {
                    tested.push((cell.name.clone(), name.clone(), test(name, (cell, metric), (other, of_other))));
                    if metric.share.and(of_other.share).is_none() {
                        over_all.entry(name.clone()).or_default().push((values(cell, name), values(other, name)));
                    }
                }
                None => {
                    comparison.only_in_one.push(format!("{name} of {:?} is only in the first", cell.name));
                    comparison.is_incomplete |= is_headline(name);
                }
            }
        }
        let is_missing = |name: &&String| chosen(name) && !cell.metrics.contains_key(*name);
        let missing = other.metrics.keys().filter(is_missing);
        comparison.only_in_one.extend(missing.map(|name| format!("{name} of {:?} is only in the second", cell.name)));
    }
    let is_new = |cell: &&CellResult| a.cells.iter().all(|of_a| of_a.name != cell.name);
    comparison
        .only_in_one
        .extend(b.cells.iter().filter(is_new).map(|cell| format!("cell {:?} is only in the second", cell.name)));
    let became_unknown = |of: &OutcomeChange| of.before == Verdict::Holds && of.after == Verdict::Unknown;
    comparison.is_incomplete |= comparison.outcomes.iter().any(became_unknown);
    tested.extend(of_all_cells(over_all));
    comparison.judge(tested);
    comparison
}

/// For each metric that is not a share, the runs of both results in each cell.
type Strata = BTreeMap<String, Vec<(Vec<f64>, Vec<f64>)>>;

/// Tests each metric over all cells together. This may decide what the few runs of one cell cannot.
fn of_all_cells(metrics: Strata) -> impl Iterator<Item = (String, String, Tested)> {
    metrics.into_iter().filter_map(|(name, mut cells)| {
        cells.retain(|(a, b)| !a.is_empty() && !b.is_empty());
        (cells.len() > 1).then(|| (ALL_CELLS.to_owned(), name, ranks::test_all(&cells)))
    })
}

fn measured(cell: &CellResult, name: &str) -> Vec<Metric> {
    let of = cell.runs.iter().filter_map(|run| run.metrics.get(name));
    of.filter(|metric| metric.value.is_finite()).copied().collect()
}

fn values(cell: &CellResult, name: &str) -> Vec<f64> {
    measured(cell, name).iter().map(|metric| metric.value).collect()
}

/// Tests shares by their counts, and everything else by the ranks of the runs.
fn test(name: &str, a: (&CellResult, &Metric), b: (&CellResult, &Metric)) -> Tested {
    let (runs_a, runs_b) = (measured(a.0, name), measured(b.0, name));
    if let (Some(pooled_a), Some(pooled_b)) = (a.1.share, b.1.share) {
        let counts = |runs: &[Metric]| -> Vec<(u64, u64)> { runs.iter().filter_map(|metric| metric.share).collect() };
        let side = |pooled, runs: &[Metric]| shares::Side::new(pooled, &counts(runs));
        let tested = shares::test(side(pooled_a, &runs_a), side(pooled_b, &runs_b));
        return if name.ends_with("per_million") { tested.times(1e6) } else { tested };
    }
    let mut tested = ranks::test(&values(a.0, name), &values(b.0, name), (a.1.value, b.1.value));
    if runs_a.iter().chain(&runs_b).any(|metric| metric.is_at_least) {
        tested.how += "; some values are lower bounds";
    }
    tested
}

impl Comparison {
    /// Whether a metric became worse, or something that held is violated now.
    pub fn is_regression(&self) -> bool {
        self.rows.iter().any(|row| row.verdict == Change::Regression) || self.outcomes.iter().any(|of| of.is_worse)
    }

    /// How many rows have this verdict.
    pub fn count(&self, verdict: Change) -> usize {
        self.rows.iter().filter(|row| row.verdict == verdict).count()
    }

    /// Whether any metric had enough runs to decide.
    pub fn decides_anything(&self) -> bool {
        self.rows.iter().any(|row| row.verdict != Change::NotComparable)
    }

    fn judge(&mut self, tested: Vec<(String, String, Tested)>) {
        let towards = |is_worse: bool| -> Vec<Option<(f64, f64)>> {
            let tail = |(_, metric, of): &(String, String, Tested)| {
                of.tails.map(|tails| tails.towards(better(metric), is_worse)).map(|tail| (tail.p, tail.p_min))
            };
            tested.iter().map(tail).collect()
        };
        let (worse, gained) = (family::adjusted(&towards(true)), family::adjusted(&towards(false)));
        let adjusted = worse.adjusted.iter().zip(&gained.adjusted);
        self.rows = tested.iter().zip(adjusted).map(|(of, (w, g))| row(of, (*w, *g), worse.level)).collect();
        self.rows.sort_by_key(|row| row.verdict);
        self.note(worse.level_of_all);
    }

    fn note(&mut self, level: f64) {
        let undecided = self.rows.iter().filter(|row| row.verdict == Change::NotComparable && row.p.is_some()).count();
        if undecided > 0 {
            self.notes.push(format!(
                "{undecided} metrics cannot be decided. With so many compared at once, p must be below {level:.4}. Run each cell {} times on both sides, or compare fewer metrics",
                family::runs_needed(level)
            ));
        }
        if !self.spec_differences.is_empty() {
            self.notes.push("the two experiments did not do the same, which may explain the differences".to_owned());
        }
    }
}

/// `worse` and `gained` are the corrected p in each direction.
fn row((cell, metric, of): &(String, String, Tested), (worse, gained): (Option<f64>, Option<f64>), level: f64) -> Row {
    let is_too_few = of.tails.is_some() && of.p_floor > level;
    let why = if is_too_few { "; too few runs to decide among so many metrics" } else { "" };
    let least = |one: Option<f64>, other: Option<f64>| one.into_iter().chain(other).reduce(f64::min);
    Row {
        cell: cell.clone(),
        metric: metric.clone(),
        a: of.a,
        b: of.b,
        difference: of.difference,
        interval: of.interval,
        p: of.tails.map(|tails| tails.less.p.min(tails.greater.p)),
        p_adjusted: if is_too_few { None } else { least(worse, gained) },
        verdict: of.verdict(better(metric), (worse, gained), level),
        why: format!("{}{why}", of.how),
    }
}

impl Tested {
    fn verdict(&self, better: Better, (worse, gained): (Option<f64>, Option<f64>), level: f64) -> Change {
        let is_sure = |p: Option<f64>| p.is_some_and(|p| p <= ALPHA);
        match (is_sure(worse), is_sure(gained)) {
            _ if self.tails.is_none() || self.p_floor > level => Change::NotComparable,
            _ if !self.matters => Change::NoDifference,
            (true, _) if better == Better::Neither => Change::Changed,
            (true, _) => Change::Regression,
            (false, true) => Change::Improvement,
            (false, false) => Change::NoDifference,
        }
    }
}
