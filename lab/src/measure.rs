//! Measures one run from the files in its directory alone. The judges and this module read the
//! history together, once.
//! Reading order:
//! - `sample`: the outcome of each operation
//! - `quantile`, `latency`, `availability`: what the operations show
//! - `consistency`: the findings of the judges as metrics
//! - `leaders`: what a store with leaders cost its clients
//! - `maps`: what reads and retries did to counters and members
//! - `sides`: the nodes on each side of a partition
//! - `figures`: the figures of the run
//!
//! docs/measurements.md explains the metrics.
//! Invariants: a metric that was not measured is absent. Bands of faults come from evidence, never
//! from a plan. The same files give the same numbers.
//! Not here: convergence and visibility (`convergence`, `visibility`), because a history does not
//! show them.

use std::path::Path;
use std::time::Duration;

use driftkv_judge::history::ReadError;
use driftkv_judge::judges::Budget;
use driftkv_judge::judges::linearizable::Choice;
use driftkv_judge::run_verdict::{Findings, Property, RunVerdict, judge_with};
use driftkv_load::faults::{self, FaultRecord, Period};
use driftkv_load::plan::Plan;
use serde::{Deserialize, Serialize};

use crate::metrics::Metrics;
use crate::report::{Band, Figure};

mod availability;
mod consistency;
mod figures;
mod latency;
mod leaders;
mod maps;
mod quantile;
mod sample;
mod sides;
#[cfg(test)]
mod tests;
mod warnings;

pub use leaders::who_led;
use sample::Samples;
use sides::Sides;

/// The id of the figure with the latency over time.
pub const LATENCY_FIGURE: &str = "latency-over-time";

/// How a run is measured.
#[derive(Clone, Debug)]
pub struct Setting {
    /// Parts of the run that have metrics of their own. They may overlap.
    pub phases: Vec<Phase>,
    /// The nodes: the name of each, and its address for clients as in the history.
    pub nodes: Vec<(String, String)>,
    /// An operation that took longer counts as not available. `None`: any answer counts.
    pub deadline: Option<Duration>,
    /// A second is unavailable if a smaller share of its operations was answered in time.
    pub unavailable_below: f64,
    /// The properties that must hold, instead of those that the quorums of the run promise.
    pub expected: Option<Vec<Property>>,
    /// How much time and memory the judges may use.
    pub budget: Budget,
    /// How the judges choose between their methods.
    pub choice: Choice,
}

impl Default for Setting {
    fn default() -> Self {
        Self {
            phases: Vec::new(),
            nodes: Vec::new(),
            deadline: None,
            unavailable_below: 0.99,
            expected: None,
            budget: Budget::default(),
            choice: Choice::default(),
        }
    }
}

/// A part of a run. An operation belongs to it if it was due in this time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Phase {
    /// The name, which is also part of the names of its metrics.
    pub name: String,
    /// The start, in seconds since the run began.
    pub from_s: f64,
    /// The end, in seconds since the run began. It is not part of the phase.
    pub to_s: f64,
}

/// What was measured of one run.
#[derive(Clone, Debug)]
pub struct Measured {
    /// The metrics by name.
    pub metrics: Metrics,
    /// The figures for which there is data.
    pub figures: Vec<Figure>,
    /// The verdict of the judges.
    pub verdict: RunVerdict,
    /// Faults without evidence that they took effect, in sentences.
    pub unverified: Vec<String>,
    /// What makes the numbers doubtful, in sentences.
    pub warnings: Vec<String>,
    /// The injected faults by their evidence, in seconds since the run began.
    pub bands: Vec<Band>,
}

/// Everything that the modules need to measure a run.
struct Run<'a> {
    setting: &'a Setting,
    samples: Samples,
    verdict: RunVerdict,
    findings: Findings,
    /// How long the plan lasts, if it ends by time.
    planned: Option<Duration>,
    faults: Vec<FaultRecord>,
    periods: Vec<Period>,
    sides: Sides,
    bands: Vec<Band>,
}

/// Measures the run in `directory`.
///
/// Judging takes most of the time.
/// Errors: the history or the faults of the run cannot be read.
pub fn measure(directory: &Path, setting: &Setting) -> Result<Measured, ReadError> {
    let faults = faults::read(directory)?;
    let mut samples = Samples::default();
    let look = |_, record: &_| samples.add(record);
    let expected = setting.expected.as_deref();
    let (verdict, findings) = judge_with(directory, expected, &setting.budget, setting.choice, look)?;
    let planned = Plan::of_history(&findings.header, &directory.join("history.jsonl"))?.duration();
    let nodes: Vec<String> = setting.nodes.iter().map(|(name, _)| name.clone()).collect();
    let periods = faults::periods(&faults, &nodes);
    let sides = Sides::new(&periods, &setting.nodes, &samples);
    let bands = bands(&periods, samples.end_ns);
    let run = Run { setting, samples, verdict, findings, planned, faults, periods, sides, bands };
    let (metrics, figures, warnings) = (run.metrics(), figures::all(&run), warnings::all(&run));
    let unverified = faults::verify(&run.faults).into_iter().filter(|fault| !fault.is_verified);
    let unverified = unverified.map(|fault| fault.to_string()).collect();
    Ok(Measured { metrics, figures, unverified, warnings, verdict: run.verdict, bands: run.bands })
}

impl Run<'_> {
    fn metrics(&self) -> Metrics {
        let mut metrics = Metrics::new();
        self.throughput(&mut metrics);
        latency::metrics(&self.samples, self.setting, &mut metrics);
        availability::metrics(&self.samples, self.setting, &self.periods, &self.sides, &mut metrics);
        consistency::metrics(self, &mut metrics);
        leaders::metrics(self, &mut metrics);
        maps::metrics(self, &mut metrics);
        metrics
    }

    /// How long operations were due, in seconds. In an open loop this is the schedule, in a closed
    /// loop the time until the last operation ended.
    fn schedule_s(&self) -> f64 {
        let planned = self.planned.filter(|_| self.samples.is_open);
        let last_due = self.samples.all.iter().map(|sample| sample.due_ns).max().unwrap_or_default();
        match planned {
            // A run that was stopped early was due until then.
            Some(planned) => planned.as_secs_f64().min(seconds(self.samples.end_ns.max(last_due))),
            None => seconds(self.samples.end_ns),
        }
    }
}

/// The bands of `periods`. A period without a known end lasts until the end of the run.
fn bands(periods: &[Period], end_ns: u64) -> Vec<Band> {
    let band = |period: &Period| Band {
        label: period.label(),
        from: seconds(period.from_ns),
        to: seconds(period.to_ns.unwrap_or(end_ns.max(period.from_ns))),
        is_verified: period.is_verified && period.to_ns.is_some(),
    };
    periods.iter().map(band).collect()
}

fn seconds(ns: u64) -> f64 {
    ns as f64 / 1e9
}
