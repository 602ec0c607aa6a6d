//! The summary of a run that is over, and the progress of one that goes on.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::health::Health;
use super::latency::Reading;
use super::meter::Stats;
use super::sessions::Sessions;
use crate::run_dir::Written;

/// Receives the progress of a run, every second.
pub type OnProgress = Box<dyn FnMut(&Progress) + Send>;

/// The summary of a run that is over.
#[derive(Debug)]
pub struct LoadSummary {
    /// The number of the run, as in [`Options`](super::Options).
    pub run: u64,
    /// The time from the first operation to the end of the last one.
    pub elapsed: Duration,
    /// Counts and latencies.
    pub stats: Stats,
    /// Whether the run was ended early.
    pub is_stopped: bool,
    /// Whether it was an open loop. A closed loop has only service times.
    pub is_open: bool,
    /// How well the load client kept to the schedule. `None` in a closed loop, which has no
    /// schedule.
    pub health: Option<Health>,
    /// The size of the history, if the run kept one.
    pub history: Option<Written>,
    /// What the sessions have seen. A later run can continue with it.
    pub sessions: Sessions,
}

/// The progress of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Progress {
    /// The time since the start.
    pub elapsed: Duration,
    /// Operations that have ended since the start, whatever their outcome.
    pub ended: u64,
    /// Operations since the start that failed or have an unknown outcome.
    pub errors: u64,
    /// Successful operations per second since the last report.
    pub rate: f64,
    /// The 99th percentile of the response time since the last report. `None` if no operation has
    /// one.
    pub p99: Option<Reading>,
    /// The number of stale reads since the last report, and the number of reads that could have
    /// been stale. This is an estimate (`client/freshness.rs`).
    pub stale: (u64, u64),
    /// A description of each active fault, if the run belongs to an experiment.
    pub faults: Vec<String>,
}

impl LoadSummary {
    /// Successful operations per second.
    pub fn ok_rate(&self) -> f64 {
        self.stats.ok() as f64 / self.elapsed.as_secs_f64().max(1e-9)
    }
}

impl Progress {
    /// The share of stale reads since the last report. `None` if no read could have been stale.
    pub fn stale_share(&self) -> Option<f64> {
        let (stale, reads) = self.stale;
        (reads > 0).then(|| stale as f64 / reads as f64)
    }

    pub(super) fn new(elapsed: Duration, interval: Duration, since: &Stats, total: &Stats) -> Self {
        let rate = since.ok() as f64 / interval.as_secs_f64().max(1e-9);
        Self {
            elapsed,
            ended: total.ended(),
            errors: total.fail() + total.info(),
            rate,
            p99: since.all().0.quantile(0.99),
            stale: since.stale(),
            faults: Vec::new(),
        }
    }
}
