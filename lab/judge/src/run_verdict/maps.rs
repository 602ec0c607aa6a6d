//! The verdict on a run whose keys are maps, as reports show it.
//! Such a run has four properties: `written`, `fresh`, `revived` and `once`. Under a leader its counts
//! must also be `linearizable`. Any other property that somebody expects is unknown.
//! Members that the load client kept in plain values are promised only `written`.

use std::path::Path;
use std::time::Instant;

use serde::Serialize;

use super::concurrent_runs::history_of;
use super::terms::Terms;
use super::{Conditions, Example, Judged, Promises, Property, Quorums, Spread};
use crate::history::{FinalRead, Header, ReadError, Reader, Status, read_all};
use crate::judges::Budget;
use crate::judges::maps::{Ending, Found, Gaps, Maps, Witness, Wrong};

/// How many examples of each kind are kept of the final read.
const EXAMPLES_MAX: usize = 3;

/// What was found about the maps of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MapVerdict {
    /// Reads that were judged.
    pub reads: u64,
    /// Reads that held what nobody had sent.
    pub unwritten: u64,
    /// Reads that missed an acknowledged change, promised or not.
    pub stale: u64,
    /// Reads that showed a removed change, promised or not.
    pub revived: u64,
    /// What retries did to the counters. `None` if there are no counters.
    pub twice: Option<Twice>,
    /// What the final read found. `None` if the run has none.
    pub end: Option<End>,
    /// Some findings of each kind, first those that break a promise.
    pub examples: Vec<Example>,
}

/// For how long reads counted retried increments twice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Twice {
    /// Increments that were sent more than once.
    pub retried: u64,
    /// Those that a read counted more than once.
    pub increments: u64,
    /// The reads that did so.
    pub reads: u64,
    /// From the first read that counted such an increment twice to the last one, in nanoseconds.
    pub for_ns: Option<Spread>,
    /// When each of these reads began.
    #[serde(skip)]
    pub reads_at: Vec<i64>,
}

/// What the final read found, in changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct End {
    /// Acknowledged changes that are missing, though no remove can have seen them.
    pub lost: u64,
    /// Changes that are there, though a later remove was acknowledged, promised or not.
    pub back: u64,
    /// Retried increments that count more than once.
    pub twice: u64,
}

/// The history of a run with maps, ready to be compared with final reads.
#[derive(Debug)]
pub struct MapRun {
    /// The header of the history.
    pub header: Header,
    /// Its requests.
    pub maps: Maps,
    promises: Promises,
    gaps: Gaps,
}

impl MapRun {
    /// Reads the run in `directory`. `None` if its keys are no maps.
    ///
    /// If the run went to several regions, `region` has the targets in one of them. Only requests that stayed there
    /// then promise anything, because the quorums of two regions share no owner.
    ///
    /// Errors: the history cannot be read.
    pub fn read(directory: &Path, region: Option<&[String]>) -> Result<Option<Self>, ReadError> {
        let reader = Reader::open(&history_of(directory))?;
        let header = reader.header().clone();
        if !header.has_maps() {
            return Ok(None);
        }
        let (mut maps, mut conditions, mut quorums) = (Maps::default(), Conditions::default(), Quorums::default());
        let reader = read_all(reader, |line, record| {
            // A history names only the target of the first attempt.
            if region.is_none_or(|targets| record.attempts <= 1 && targets.contains(&record.target)) {
                conditions.add(line, record, &mut quorums);
            }
            maps.add(line, record);
        })?;
        let promises = quorums.promises(conditions.n, header.read_mode != "eventual");
        Ok(Some(Self { gaps: gaps(&header, reader.is_unfinished()), header, maps, promises }))
    }

    /// Judges what its keys hold now.
    pub fn judge(&self, read: &FinalRead) -> Ending {
        self.maps.judge_end(&self.promises, self.gaps, read)
    }
}

pub(super) fn gaps(header: &Header, is_unfinished: bool) -> Gaps {
    Gaps { has_changes: is_unfinished, has_removes: is_unfinished && header.has_removes() }
}

/// The part of a run's verdict that its maps decide.
pub(super) struct OfMaps {
    pub(super) verdict: MapVerdict,
    pub(super) properties: Vec<Judged>,
    pub(super) operations: usize,
    pub(super) keys: usize,
}

pub(super) fn judge(
    maps: &Maps,
    header: &Header,
    gaps: Gaps,
    last: Option<&FinalRead>,
    terms: &Terms<'_>,
    budget: &Budget,
) -> OfMaps {
    let deadline = Instant::now() + budget.time;
    let found = maps.judge_reads(terms.promise(), gaps, deadline);
    let ending = last.map(|read| maps.judge_end(terms.promise(), gaps, read));
    let is_named = |property| terms.expected.is_some_and(|expected| expected.contains(&property));
    let wants_all = is_named(Property::Linearizable);
    let is_ordered = maps.has_counters() && (wants_all || terms.promises.has_leader());
    let ordered = is_ordered.then(|| maps.judge_order(wants_all, deadline, budget.memory_bytes));
    let of_reads = |property, wrong| {
        // Changes that the final read misses are lost, which is judged separately.
        let ending = ending.as_ref().filter(|_| wrong != Wrong::Missed);
        let ([all, broken], [more, more_broken]) = (found.count(wrong), ending.map_or([0; 2], |end| end.count(wrong)));
        let undecided = found.undecided_keys.max(ending.map_or(0, |end| end.undecided_keys));
        let reads = found.reads + ending.map_or(0, |_| maps.keys().count() as u64);
        let is_free = header.is_by_union() && terms.expected.is_none() && property != Property::Written;
        match is_free {
            true => Judged::new(property, reads, all + more, undecided),
            false => terms.judged(property, reads, [all + more, broken + more_broken], undecided),
        }
    };
    let of = |property| match (property, &ending, &ordered) {
        (Property::Written, ..) => Some(of_reads(property, Wrong::Unwritten)),
        (Property::Fresh, ..) => Some(of_reads(property, Wrong::Missed)),
        (Property::Revived, ..) => Some(of_reads(property, Wrong::Revived)),
        (Property::Once, Some(end), _) if maps.has_counters() => {
            Some(terms.judged(property, end.increments, end.count(Wrong::Twice), end.undecided_keys))
        }
        (Property::Linearizable, _, Some(order)) => {
            // A request without a line may explain any count.
            let proved = if gaps.has_changes { 0 } else { order.invalid };
            let open = order.invalid + order.unknown;
            let judged = Judged::new(property, order.valid + open, proved, open - proved);
            let is_promised = terms.expected.is_none() && terms.promises.of(Property::OneLeader) == Some(true);
            Some(Judged { is_expected: Some(wants_all || is_promised), ..judged })
        }
        _ if is_named(property) => Some(Judged { is_expected: Some(true), ..Judged::not_judged(property) }),
        (Property::Once, ..) => maps.has_counters().then(|| Judged::not_judged(property)),
        _ => None,
    };
    let operations = (found.reads + maps.writes(Status::Ok) + maps.writes(Status::Info)) as usize;
    let not_judged = |judged: Judged| Judged { is_expected: judged.is_expected, ..Judged::not_judged(judged.property) };
    let properties = Property::ALL.into_iter().filter_map(of);
    // If nothing was done, no promise was kept.
    let properties = properties.map(|judged| if operations == 0 { not_judged(judged) } else { judged }).collect();
    let mut verdict = MapVerdict::new(maps, found, ending.as_ref());
    let unordered = ordered.iter().filter(|_| !gaps.has_changes).flat_map(|order| &order.witnesses);
    verdict.examples.extend(unordered.map(|witness| example(Property::Linearizable, witness)));
    OfMaps { verdict, properties, operations, keys: maps.keys().count() }
}

impl MapVerdict {
    fn new(maps: &Maps, found: Found, ending: Option<&Ending>) -> Self {
        let [[unwritten, _], [stale, _], [revived, _], [twice_reads, _]] =
            [Wrong::Unwritten, Wrong::Missed, Wrong::Revived, Wrong::Twice].map(|wrong| found.count(wrong));
        let end = ending.map(|ending| {
            let [[lost, _], [back, _], [twice, _]] =
                [Wrong::Missed, Wrong::Revived, Wrong::Twice].map(|wrong| ending.count(wrong));
            End { lost, back, twice }
        });
        let mut examples = Vec::new();
        for is_broken in [true, false] {
            for (wrong, property) in [
                (Wrong::Unwritten, Property::Written),
                (Wrong::Missed, Property::Fresh),
                (Wrong::Revived, Property::Revived),
                (Wrong::Twice, Property::Once),
            ] {
                let last = ending.iter().flat_map(|ending| &ending.findings);
                let last = last.filter(|found| (found.0, found.1) == (wrong, is_broken)).map(|found| &found.2);
                let all = found.witnesses.get(&(wrong, is_broken)).into_iter().flatten().chain(last.take(EXAMPLES_MAX));
                examples.extend(all.map(|witness| example(property, witness)));
            }
        }
        let twice = maps.has_counters().then(|| Twice {
            retried: found.retried,
            increments: found.twice_for.len() as u64,
            reads: twice_reads,
            for_ns: Spread::new(found.twice_for),
            reads_at: found.twice_at,
        });
        Self { reads: found.reads, unwritten, stale, revived, twice, end, examples }
    }
}

fn example(property: Property, Witness { key, why, operations, .. }: &Witness) -> Example {
    Example { property, key: key.clone(), why: why.clone(), operations: operations.clone() }
}
