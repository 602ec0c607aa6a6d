//! Linearizability of an account. Keys are judged independently and in parallel.
//! Which judge decides a key:
//! - `zones`: registers with unique values.
//! - `inclusion`: sets that only grow.
//! - `just_in_time`: all other registers, that is, with compare-and-set or equal values.
//! - `search`: everything else, and registers with more than 128 operations at once.
//!
//! [`Choice::SearchOnly`] sends registers to `just_in_time` instead of `zones`, and sets to
//! `search` instead of `inclusion`, as a second opinion.
//! Invariant: the verdict on an account is the greatest of its keys' verdicts, in whatever order
//! they are judged.

use std::num::NonZero;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use serde::Serialize;

use super::Budget;
use super::account::{CheckedHistory, Key, Operation, Value};
use super::inclusion;
use super::just_in_time;
use super::search::{self, Limit, Searched, Stuck};
use super::zones::{self, Fault};
use crate::Verdict;

mod describe;

pub use super::states::Model;

/// How a key was judged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Method {
    /// The zone test.
    Zones,
    /// The inclusion of reads of a growing set.
    Inclusion,
    /// A search for an order, by `just_in_time` or `search`.
    Search,
}

/// Which judges may decide.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Choice {
    /// The fastest judge that applies to a key.
    #[default]
    Fastest,
    /// Only judges that search for an order, as a second opinion.
    SearchOnly,
}

/// The finding about a key that is not linearizable, or whose verdict is unknown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The name of the key.
    pub key: String,
    /// Violated or unknown.
    #[serde(serialize_with = "Verdict::as_validity")]
    pub verdict: Verdict,
    /// The method that decided.
    pub method: Method,
    /// The reason, in words.
    pub why: String,
    /// The operations that show it, at most ten.
    pub witness: Vec<Shown>,
}

/// An operation, as reports show it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Shown {
    /// The client process, or session, that did it.
    pub process: u32,
    /// Where it begins in its file: a line or a position.
    pub source: u64,
    /// When it started.
    pub start: i64,
    /// When it ended; `None` if the outcome is unknown.
    pub end: Option<i64>,
    /// What it did, in words.
    pub what: String,
    /// The node that was asked. Only histories of our own runs name it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub asked: Option<String>,
}

/// The verdict on an account, with its findings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Report {
    /// The greatest verdict of all keys.
    #[serde(serialize_with = "Verdict::as_validity")]
    pub verdict: Verdict,
    /// Operations that were judged.
    pub operations: usize,
    /// Keys that are linearizable.
    pub valid: usize,
    /// Keys that are not linearizable.
    pub invalid: usize,
    /// Keys that could not be decided.
    pub unknown: usize,
    /// Keys judged by zones.
    pub by_zones: usize,
    /// Keys judged by inclusion.
    pub by_inclusion: usize,
    /// The findings, violated keys first.
    pub findings: Vec<Finding>,
}

/// How many findings a report keeps.
pub const FINDINGS_MAX: usize = 20;

/// Judges all keys of `account`.
pub fn check(account: &CheckedHistory, model: Model, budget: &Budget, choice: Choice) -> Report {
    let deadline = Instant::now() + budget.time;
    let threads = std::thread::available_parallelism().map_or(1, NonZero::get).min(account.keys.len()).max(1);
    let next = AtomicUsize::new(0);
    let report = Mutex::new(Report::default());
    let work = || {
        while let Some(key) = account.keys.get(next.fetch_add(1, Ordering::Relaxed)) {
            let bounds = Bounds { deadline, memory_bytes: budget.memory_bytes / threads };
            let (method, finding) = check_key(account, key, model, bounds, choice);
            let mut report = report.lock().unwrap_or_else(PoisonError::into_inner);
            report.add(key.operations.len(), method, finding);
        }
    };
    std::thread::scope(|scope| {
        for _ in 1..threads {
            scope.spawn(work);
        }
        work();
    });
    let mut report = report.into_inner().unwrap_or_else(PoisonError::into_inner);
    report.keep_first();
    report
}

#[derive(Clone, Copy)]
struct Bounds {
    deadline: Instant,
    memory_bytes: usize,
}

fn check_key(
    account: &CheckedHistory,
    key: &Key,
    model: Model,
    bounds: Bounds,
    choice: Choice,
) -> (Method, Option<Finding>) {
    if !key.foreign.is_empty() || key.has_unknown_contexts {
        let why = "it has values of other runs, or the history does not tell what some of its writes replaced";
        return (Method::Search, Some(finding(account, key, Method::Search, Verdict::Unknown, why.to_owned(), &[])));
    }
    let is_register = matches!(model, Model::Register | Model::CasRegister);
    if is_register
        && choice == Choice::Fastest
        && let Ok((clusters, fault)) = zones::check(key)
    {
        let finding = fault.map(|fault| {
            let places = zones::witness(key, &clusters, fault);
            finding(
                account,
                key,
                Method::Zones,
                Verdict::Violated,
                describe::of_fault(account, key, &clusters, fault),
                &places,
            )
        });
        return (Method::Zones, finding);
    }
    let name = |value: Value| describe::value(account, key, model, value);
    if choice == Choice::Fastest
        && model == Model::Set
        && let Ok(fault) = inclusion::check(key)
    {
        let of = |fault: inclusion::Fault| {
            finding(account, key, Method::Inclusion, Verdict::Violated, fault.describe(&name), &fault.witness())
        };
        return (Method::Inclusion, fault.map(of));
    }
    let of_register =
        is_register.then(|| just_in_time::check(key, bounds.deadline, bounds.memory_bytes, &name)).flatten();
    let outcome = of_register.unwrap_or_else(|| search::check(key, model, bounds.deadline, bounds.memory_bytes, &name));
    (Method::Search, of_outcome(account, key, model, outcome))
}

fn of_outcome(account: &CheckedHistory, key: &Key, model: Model, outcome: Searched) -> Option<Finding> {
    match outcome {
        Searched::Ordered => None,
        Searched::GaveUp(limit) => {
            let what = if limit == Limit::Time { "time" } else { "memory" };
            let why = format!("the {what} was used up before all orders were tried");
            Some(finding(account, key, Method::Search, Verdict::Unknown, why, &[]))
        }
        Searched::Impossible(Stuck { ordered, last, state, next }) => {
            let why = format!(
                "no order explains all answers. The longest order has {ordered} operations and leaves {}; the last {} shown do not fit after it",
                if model == Model::Append { format!("a text of {state}") } else { state },
                next.len(),
            );
            let places: Vec<usize> = last.into_iter().chain(next).collect();
            Some(finding(account, key, Method::Search, Verdict::Violated, why, &places))
        }
    }
}

fn finding(
    account: &CheckedHistory,
    key: &Key,
    method: Method,
    verdict: Verdict,
    why: String,
    places: &[usize],
) -> Finding {
    Finding { key: key.name.clone(), verdict, method, why, witness: shown(account, key, places) }
}

/// The operations of `key` at `places`, as reports show them.
pub fn shown(account: &CheckedHistory, key: &Key, places: &[usize]) -> Vec<Shown> {
    let operations = places.iter().filter_map(|place| key.operations.get(*place));
    let shown = |operation: &Operation| Shown {
        process: operation.process,
        source: operation.source,
        start: operation.start,
        end: operation.is_known().then_some(operation.end),
        what: describe::did(account, key, &operation.did),
        asked: None,
    };
    operations.map(shown).collect()
}

impl Report {
    fn add(&mut self, operations: usize, method: Method, finding: Option<Finding>) {
        let verdict = finding.as_ref().map_or(Verdict::Holds, |finding| finding.verdict);
        self.verdict = self.verdict.max(verdict);
        self.operations += operations;
        self.by_zones += usize::from(method == Method::Zones);
        self.by_inclusion += usize::from(method == Method::Inclusion);
        match verdict {
            Verdict::Holds => self.valid += 1,
            Verdict::Unknown => self.unknown += 1,
            Verdict::Violated => self.invalid += 1,
        }
        // Keeps the memory bounded. Violated keys push out unknown ones.
        if let Some(finding) = finding {
            self.findings.push(finding);
            if self.findings.len() > 2 * FINDINGS_MAX {
                self.keep_first();
            }
        }
    }

    /// Keeps the same findings in whatever order the keys were judged.
    fn keep_first(&mut self) {
        self.findings.sort_by(|one, other| (other.verdict, &one.key).cmp(&(one.verdict, &other.key)));
        self.findings.truncate(FINDINGS_MAX);
    }
}

/// Whether `key` is linearizable by inclusion; `None` if that judge does not apply.
pub fn by_inclusion(key: &Key) -> Option<bool> {
    inclusion::check(key).ok().map(|fault| fault.is_none())
}

/// Whether `key` is linearizable by the zone test; `None` if that judge does not apply.
pub fn by_zones(key: &Key) -> Option<bool> {
    zones::check(key).ok().map(|(_, fault): (_, Option<Fault>)| fault.is_none())
}
