//! Says for each promise where it was made, where it was kept, and what happened where it was not made.
//! Invariant: whatever broke a property is counted on the page, also if it broke no promise. So this
//! table never seems to contradict a measurement.
//! Not here: the rows for programs (`expected`).

use driftkv_judge::Verdict;
use driftkv_judge::run_verdict::Property;

use super::{FEW, Pooled, capital};
use crate::experiment::record::{Promise, RunRecord};
use crate::report::model::{Kept, PromiseRow, Promises};

/// Why an answer promises nothing although its cluster does.
const WEAKER: &str = "other nodes had stood in for the key's own, or too few had been asked";

/// A promise of one run, with the title of its cell.
type Placed<'a> = (&'a str, &'a RunRecord, &'a Promise);

/// A column for each of a few cells. Many cells are divided by whether they make the promise.
pub(super) fn table(pooled: &[Pooled<'_>]) -> Option<Promises> {
    let mut promises: Vec<&str> = Vec::new();
    let runs = || pooled.iter().flat_map(|pooled| &pooled.runs);
    let failed = runs().flat_map(|run| &run.unpromised).filter(|promise| promise.broken > 0);
    for promise in runs().flat_map(|run| &run.promises).chain(failed) {
        if !promises.contains(&promise.what.as_str()) {
            promises.push(&promise.what);
        }
    }
    let places = match pooled {
        [_] => vec!["In this experiment".to_owned()],
        few if few.len() <= FEW => few.iter().map(|pooled| pooled.title.clone()).collect(),
        _ => ["Where the settings promise it", "Where they do not"].map(str::to_owned).to_vec(),
    };
    let row = |what: &&str| {
        let (words, noun) = described(what);
        let made = |cells| promised(&of(cells, what, true), noun);
        let not_made = |cells| unpromised(&of(cells, what, false), noun);
        let kept = match pooled.len() <= FEW {
            true => pooled.chunks(1).map(|cell| both(made(cell), not_made(cell))).collect(),
            false => vec![made(pooled), not_made(pooled)],
        };
        PromiseRow { what: words, kept }
    };
    (!promises.is_empty()).then(|| Promises { places, rows: promises.iter().map(row).collect() })
}

/// A sentence for the first screen, if reads were stale although their cluster kept its promise of fresh reads.
pub(super) fn excused(pooled: &[Pooled<'_>]) -> Option<String> {
    let count = |cell: &Pooled<'_>| -> u64 {
        let is_excused = |promise: &Promise| is_fresh(promise) && promise.excused > 0 && promise.broken == 0;
        cell.runs.iter().filter(|run| run.promises.iter().any(is_excused)).map(|run| stale(run)).sum()
    };
    let cells: Vec<&Pooled<'_>> = pooled.iter().filter(|cell| count(cell) > 0).collect();
    let place = match cells.as_slice() {
        [] => return None,
        [only] if pooled.len() > 1 => format!(" ({})", only.title),
        _ => String::new(),
    };
    let reads = match cells.iter().map(|cell| count(cell)).sum() {
        1 => "1 stale read".to_owned(),
        reads => format!("{reads} stale reads"),
    };
    Some(format!("{reads}{place} broke no promise, because {WEAKER}."))
}

fn is_fresh(promise: &Promise) -> bool {
    property(&promise.what) == Some(Property::Fresh)
}

/// The stale reads of a run, as the other tables count them.
fn stale(run: &RunRecord) -> u64 {
    run.metrics.get("staleness.rate").and_then(|metric| metric.share).map_or(0, |(stale, _)| stale)
}

/// The promise of fresh reads is stricter than the measurement of stale ones. Says so if their counts differ.
fn stricter(promises: &[Placed<'_>]) -> String {
    let stale: u64 = promises.iter().map(|(_, run, _)| stale(run)).sum();
    let is_more =
        promises.iter().all(|(.., one)| is_fresh(one)) && sum(promises, |one| one.broken + one.excused) > stale;
    const NO_OLDER: &str = "showed a value that was no older than the write they missed";
    match stale {
        _ if !is_more => String::new(),
        0 => format!(" These do not count as stale reads, because they {NO_OLDER}."),
        _ => format!(" Only {stale} of these count as stale reads, because the others {NO_OLDER}."),
    }
}

fn of<'a>(cells: &'a [Pooled<'_>], what: &str, is_made: bool) -> Vec<Placed<'a>> {
    let mut found = Vec::new();
    for (cell, run) in cells.iter().flat_map(|cell| cell.runs.iter().map(move |run| (cell, run))) {
        let promises = if is_made { &run.promises } else { &run.unpromised };
        found.extend(promises.iter().filter(|one| one.what == what).map(|one| (cell.title.as_str(), *run, one)));
    }
    found
}

fn sum(promises: &[Placed<'_>], count: fn(&Promise) -> u64) -> u64 {
    promises.iter().map(|(.., promise)| count(promise)).sum()
}

fn promised(promises: &[Placed<'_>], noun: &str) -> Option<Kept> {
    let outcome = promises.iter().map(|(.., promise)| promise.outcome).max()?;
    let (title, run, worst) = promises.iter().find(|(.., promise)| promise.outcome == outcome)?;
    let [broken, excused, all] =
        [sum(promises, |one| one.broken), sum(promises, |one| one.excused), sum(promises, |one| one.of)];
    let note = if worst.note.is_empty() { String::new() } else { format!(": {}", worst.note) };
    let first = format!("first in {title}, seed {}{note}", run.seed);
    let (word, says) = match (outcome, excused) {
        (Verdict::Holds, 0) if all == 0 => ("kept", "Nothing put it to the test.".to_owned()),
        (Verdict::Holds, 0) => ("kept", format!("in all {all} {noun}")),
        (Verdict::Holds, _) => {
            ("kept where promised", format!("It failed in {excused} of {all} {noun}, but there {WEAKER}."))
        }
        (Verdict::Unknown, _) => ("unknown", first),
        (Verdict::Violated, 0) => ("broken", format!("in {broken} of {all} {noun}, {first}.")),
        (Verdict::Violated, _) => {
            ("broken", format!("in {broken} of {all} {noun}, {first}. In {excused} more, {WEAKER}."))
        }
    };
    Some(Kept { outcome: Some(outcome), word: word.to_owned(), says: says + &stricter(promises) })
}

fn unpromised(promises: &[Placed<'_>], noun: &str) -> Option<Kept> {
    let says = match (sum(promises, |one| one.broken), sum(promises, |one| one.of)) {
        (0, _) => String::new(),
        (broken, all) => format!("It failed in {broken} of {all} {noun}.{}", stricter(promises)),
    };
    (!promises.is_empty()).then(|| Kept { outcome: None, word: "not promised".to_owned(), says })
}

/// What a run promises depends on the answers that it got, so the runs of one cell may differ.
fn both(made: Option<Kept>, not_made: Option<Kept>) -> Option<Kept> {
    match (made, not_made) {
        (Some(made), Some(other)) if !other.says.is_empty() => {
            let says = format!("{}. Other runs did not promise it. {}", made.says.trim_end_matches('.'), other.says);
            Some(Kept { says, ..made })
        }
        (made, not_made) => made.or(not_made),
    }
}

fn property(what: &str) -> Option<Property> {
    let (name, _) = what.split_once(": ")?;
    Property::ALL.into_iter().find(|property| property.name() == name)
}

/// The promise as a sentence, and what its chances to fail are called.
fn described(what: &str) -> (String, &'static str) {
    let (words, noun) = match property(what) {
        Some(Property::Written) => ("Reads return only values that somebody had written", "reads"),
        Some(Property::Fresh) => ("A read misses no write that was acknowledged before it began", "reads"),
        Some(Property::ReadYourWrites) => ("A client sees its own writes", "cases"),
        Some(Property::MonotonicReads) => ("A client sees again what it has seen before", "cases"),
        Some(Property::MonotonicForAll) => ("A client sees again what any client has seen before", "cases"),
        Some(Property::MonotonicWrites) => ("Anyone who sees a write also sees what its client wrote before", "cases"),
        Some(Property::WritesFollowReads) => ("Anyone who sees a write also sees what its client read before", "cases"),
        Some(Property::Linearizable) => ("Each key behaves as if there were only one copy (linearizable)", "keys"),
        Some(Property::OneLeader) => ("An older leader does no harm once there is a newer one", "answers"),
        Some(Property::Revived) => ("No read shows a removed item, not even for a moment", "reads"),
        Some(Property::Once) => ("In the end, no increment counts twice", "increments"),
        None if what.starts_with("every acknowledged write") => {
            ("At the end, no acknowledged write is lost and no value is wrong", "writes")
        }
        None if what.contains("partition") => ("After the run, all copies come to agree in time", "parts of the ring"),
        None => (what, "keys"),
    };
    (capital(words), noun)
}
