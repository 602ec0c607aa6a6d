//! What the laboratory measures and draws besides the verdict: the time of each stale read, and one
//! key with a violation.
//! The key is the first that exists of these: the register furthest from linearizable, another key
//! that is not linearizable, a key with a broken session guarantee, a key with a stale read, a key
//! with a phantom, future or revived value.
//! Invariant: the operations around a witness belong to its key, and there are few of them.

use foldhash::HashSet;

use super::{Example, RunVerdict};
use crate::Verdict;
use crate::history::Header;
use crate::judges::account::{CheckedHistory, Key, Operation};
use crate::judges::linearizable::{Shown, shown};
use crate::judges::staleness::Stale;

/// How many operations are shown beside a witness.
const AROUND_MAX: usize = 40;

/// What is found about a run besides its verdict.
#[derive(Debug)]
pub struct Findings {
    /// The header of the history.
    pub header: Header,
    /// Stale reads in real time, as for a regular register.
    pub real_time: Stale,
    /// Reads that returned a value together with one that it had replaced.
    pub false_siblings: u64,
    /// A violation with the operations around it. `None` if nothing was violated.
    pub nearby: Option<Nearby>,
}

/// A violation with the operations around it.
#[derive(Debug)]
pub struct Nearby {
    /// The name of the key.
    pub key: String,
    /// The violation in words.
    pub why: String,
    /// The operations in the order of their starts.
    pub operations: Vec<Neighbour>,
}

/// One operation near a violation.
#[derive(Debug)]
pub struct Neighbour {
    /// The operation, as reports show it.
    pub shown: Shown,
    /// Whether it wrote.
    pub is_write: bool,
    /// Whether it is part of the proof.
    pub is_witness: bool,
}

/// Selects the worst finding of `verdict`. `judged` has its key.
pub(super) fn nearby(verdict: &RunVerdict, judged: &CheckedHistory) -> Option<Nearby> {
    let (name, why, witness) = worst(verdict)?;
    let key = judged.keys.iter().find(|key| key.name == *name)?;
    let sources: HashSet<u64> = witness.iter().map(|shown| shown.source).collect();
    let at: Vec<i64> = witness.iter().map(|shown| shown.start).collect();
    let is_witness = |operation: &Operation| sources.contains(&operation.source);
    let distance = |operation: &Operation| at.iter().map(|at| operation.start.abs_diff(*at)).min().unwrap_or(u64::MAX);
    let mut around: Vec<usize> = places(key, |operation| !is_witness(operation));
    around.sort_by_cached_key(|place| key.operations.get(*place).map(distance));
    around.truncate(AROUND_MAX);
    around.extend(places(key, is_witness));
    around.sort_by_key(|place| key.operations.get(*place).map(|operation| (operation.start, operation.source)));
    let reported = |place: usize| {
        let operation = key.operations.get(place)?;
        let shown = shown(judged, key, &[place]).pop()?;
        Some(Neighbour { shown, is_write: !operation.did.only_observes(), is_witness: is_witness(operation) })
    };
    let operations = around.into_iter().filter_map(reported).collect();
    Some(Nearby { key: name.to_owned(), why: why.to_owned(), operations })
}

fn places(key: &Key, is_wanted: impl Fn(&Operation) -> bool) -> Vec<usize> {
    let all = key.operations.iter().enumerate();
    all.filter(|(_, operation)| is_wanted(operation)).map(|(place, _)| place).collect()
}

fn worst(verdict: &RunVerdict) -> Option<(&str, &str, &[Shown])> {
    let unordered = [&verdict.registers, &verdict.siblings].into_iter().flat_map(|report| &report.findings);
    let unordered = unordered
        .filter(|found| found.verdict == Verdict::Violated && !found.witness.is_empty())
        .map(|found| (found.key.as_str(), found.why.as_str(), found.witness.as_slice()));
    let examples = [
        &verdict.session_examples,
        &verdict.stale_in_real_time.examples,
        &verdict.stale_by_causes.examples,
        &verdict.value_examples,
    ];
    let reported = examples.into_iter().flatten();
    let far = verdict.distance.worst.iter();
    far.map(parts).chain(unordered).chain(reported.map(parts)).next()
}

fn parts(Example { key, why, operations, .. }: &Example) -> (&str, &str, &[Shown]) {
    (key, why, operations)
}
