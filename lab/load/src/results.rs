//! The results of a run as numbers for `results.json`, and as a table for people (`text`).
//! Field names carry their units. A percentile with `is_at_least` is a lower bound and is printed
//! as `>= x`.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::client::{Errors, Latency, LoadSummary, Reading};
use crate::faults::{FaultRecord, Injected};
use crate::plan::{Action, Plan, Request};

mod text;

/// The results of a run.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Results {
    /// The id of the run, as in its history.
    pub run: String,
    /// A description of the pace.
    pub pace: String,
    /// The settings of the requests.
    pub request: Request,
    /// The seed of the plan.
    pub seed: u64,
    /// The number of nodes that received the load.
    pub targets: usize,
    /// The time from the first operation to the end of the last one.
    pub elapsed_s: f64,
    /// Whether the run was ended early.
    pub is_stopped: bool,
    /// Operations that succeeded.
    pub ok: u64,
    /// Operations that certainly had no effect, and reads without an answer.
    pub fail: u64,
    /// Writes with an unknown outcome. They may be visible, or become visible later.
    pub info: u64,
    /// Successful operations per second.
    pub ok_per_s: f64,
    /// Failed operations, by the name of the failure.
    pub errors: BTreeMap<String, ErrorCount>,
    /// Operations that were retried, by the name of their first failure. They count here whatever
    /// their outcome was.
    pub retried: BTreeMap<String, ErrorCount>,
    /// The faults that were injected.
    pub faults: Vec<Injected>,
    /// The offered and achieved rates. Null in a closed loop.
    pub open_loop: Option<OpenLoop>,
    /// The latencies of each kind of operation, then of all together. Response times come before
    /// service times.
    pub latencies: Vec<Row>,
    /// The number of records in the history, if one was kept.
    pub history_records: Option<u64>,
}

/// The failures with one name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ErrorCount {
    /// How many there were.
    pub count: u64,
    /// The message of the first one, or an empty text if it had none.
    pub first: String,
}

/// The load that an open loop asked for, and whether the load client kept to the schedule.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct OpenLoop {
    /// The number of operations that were due.
    pub due: u64,
    /// Operations due per second of the schedule.
    pub offered_per_s: f64,
    /// Successful operations per second of the schedule, counting those that were sent before it
    /// ended.
    pub achieved_per_s: f64,
    /// The 99th percentile of how late the load client itself was. Null if it sent nothing.
    pub lag_p99_us: Option<u64>,
    /// Operations that were not sent before the schedule ended, not answered in time, or refused
    /// because of overload.
    pub late: u64,
    /// Whether more than 1 % of the due operations were late.
    pub is_saturated: bool,
    /// Whether the load client itself was late by more than 1 ms or by more than 5 % of the median
    /// response time.
    pub is_loader_limited: bool,
}

/// A distribution of latencies.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Row {
    /// The kind of operation, or `all`.
    pub op: String,
    /// `response` counts from when the operation was due, `service` from when it was sent.
    pub kind: &'static str,
    /// The number of latencies.
    pub count: u64,
    /// How many of them are from operations without an answer.
    pub censored: u64,
    /// The mean. It is a lower bound if any latency is censored. This field and all that follow are
    /// null if there are no latencies.
    pub mean_us: Option<f64>,
    /// The median.
    pub p50: Option<Quantile>,
    /// The 90th percentile.
    pub p90: Option<Quantile>,
    /// The 99th percentile.
    pub p99: Option<Quantile>,
    /// The 99.9th percentile.
    pub p999: Option<Quantile>,
    /// The maximum.
    pub max: Option<Quantile>,
}

/// A percentile.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Quantile {
    /// The value in microseconds.
    pub us: u64,
    /// Whether it is only a lower bound, because an operation without an answer lies at or below
    /// it.
    pub is_at_least: bool,
}

impl Results {
    /// Sums up the `outcome` of running `plan` against `targets` nodes with these `faults`.
    pub fn new(plan: &Plan, targets: usize, outcome: &LoadSummary, faults: &[FaultRecord]) -> Self {
        let stats = &outcome.stats;
        Self {
            run: format!("{:016x}", outcome.run),
            pace: plan.pace.to_string(),
            request: plan.request.clone(),
            seed: plan.seed,
            targets,
            elapsed_s: outcome.elapsed.as_secs_f64(),
            is_stopped: outcome.is_stopped,
            ok: stats.ok(),
            fail: stats.fail(),
            info: stats.info(),
            ok_per_s: outcome.ok_rate(),
            errors: counts(stats.errors()),
            retried: counts(stats.retried()),
            faults: Injected::from_records(faults),
            open_loop: outcome.health.map(|health| OpenLoop {
                due: health.due,
                offered_per_s: health.offered_rate,
                achieved_per_s: health.achieved_rate,
                lag_p99_us: health.lag_p99.map(|lag| lag.us),
                late: health.late,
                is_saturated: health.is_saturated,
                is_loader_limited: health.is_loader_limited,
            }),
            latencies: rows(outcome),
            history_records: outcome.history.map(|history| history.records),
        }
    }

    /// The row for one kind of operation, or for `all`. `kind` is `response` or `service`.
    pub fn row(&self, op: &str, kind: &str) -> Option<&Row> {
        self.latencies.iter().find(|row| row.op == op && row.kind == kind)
    }
}

fn counts(errors: &BTreeMap<&'static str, Errors>) -> BTreeMap<String, ErrorCount> {
    errors.iter().map(|(name, errors)| ((*name).to_owned(), errors.into())).collect()
}

fn rows(outcome: &LoadSummary) -> Vec<Row> {
    let mut rows = Vec::new();
    let mut add = |op: &str, response: &Latency, service: &Latency| {
        let response = outcome.is_open.then(|| Row::new(op, "response", response));
        rows.extend(response.into_iter().chain([Row::new(op, "service", service)]));
    };
    for action in Action::ALL {
        let op = outcome.stats.op(action);
        if op.ok + op.fail + op.info > 0 {
            add(action.name(), &op.response, &op.service);
        }
    }
    let (response, service) = outcome.stats.all();
    add("all", &response, &service);
    rows
}

impl Row {
    fn new(op: &str, kind: &'static str, latency: &Latency) -> Self {
        let quantile = |quantile| latency.quantile(quantile).map(Quantile::from);
        Self {
            op: op.to_owned(),
            kind,
            count: latency.count(),
            censored: latency.censored(),
            mean_us: latency.mean_us(),
            p50: quantile(0.5),
            p90: quantile(0.9),
            p99: quantile(0.99),
            p999: quantile(0.999),
            max: latency.max().map(Quantile::from),
        }
    }
}

impl From<&Errors> for ErrorCount {
    fn from(errors: &Errors) -> Self {
        Self { count: errors.count, first: errors.first.clone() }
    }
}

impl From<Reading> for Quantile {
    fn from(reading: Reading) -> Self {
        Self { us: reading.us, is_at_least: reading.is_at_least }
    }
}

impl From<Quantile> for Reading {
    fn from(quantile: Quantile) -> Self {
        Self { us: quantile.us, is_at_least: quantile.is_at_least }
    }
}
