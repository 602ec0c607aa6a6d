//! Checks whether the load client itself can be trusted: how late it was through its own fault, and
//! whether it got through with the operations that were due.
//! Not here: how well the store did.

use std::time::Duration;

use super::LoadError;
use super::latency::Reading;
use super::meter::Stats;

/// A run is doubtful if the lag is above this value.
const LAG_US_MAX: u64 = 1_000;
/// A run is also doubtful if the lag is above this share of the median response time.
const LAG_SHARE_MAX: f64 = 0.05;
/// The run counts as saturated if more than this share of the due operations was late.
const LATE_SHARE_MAX: f64 = 0.01;

/// How well the load client kept to the schedule of an open loop.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Health {
    /// The number of operations that were due.
    pub due: u64,
    /// Operations due per second of the schedule.
    pub offered_rate: f64,
    /// Successful operations per second of the schedule, counting those that were sent before it
    /// ended.
    pub achieved_rate: f64,
    /// The 99th percentile of the lag: how long operations waited for the load client although a
    /// slot was free. `None` if no operation was sent.
    pub lag_p99: Option<Reading>,
    /// The lag is above 1 ms or above 5 % of the median response time. So the load client itself
    /// caused part of the latencies.
    pub is_loader_limited: bool,
    /// Operations that were not sent before the schedule ended, not answered in time, or refused
    /// because of overload.
    pub late: u64,
    /// More than 1 % of the operations were late, so the offered load is higher than the store can
    /// take. Other failures that are reported in time do not count.
    pub is_saturated: bool,
}

/// What the schedule of an open loop asked for.
#[derive(Clone, Copy, Debug)]
pub(super) struct Offered {
    pub(super) due: u64,
    /// How long the schedule lasted. This is shorter than planned if the run was stopped.
    pub(super) lasted: Duration,
}

impl Offered {
    /// Errors: `stats` lacks some operations, because the load client lost them.
    pub(super) fn health(&self, stats: &Stats) -> Result<Health, LoadError> {
        if stats.ended() != self.due {
            let why = format!("of {} operations that were due, {} ended", self.due, stats.ended());
            return Err(LoadError::Broken(why));
        }
        let a_second = |ops: u64| ops as f64 / self.lasted.as_secs_f64().max(1e-9);
        let lag_p99 = stats.lag().quantile(0.99);
        let median = stats.all().0.quantile(0.5);
        let is_too_late = |lag: Reading| {
            lag.us > LAG_US_MAX || median.is_some_and(|median| lag.us as f64 > median.us as f64 * LAG_SHARE_MAX)
        };
        let (offered_rate, achieved_rate) = (a_second(self.due), a_second(stats.punctual()));
        Ok(Health {
            due: self.due,
            offered_rate,
            achieved_rate,
            lag_p99,
            is_loader_limited: lag_p99.is_some_and(is_too_late),
            late: stats.late(),
            is_saturated: stats.late() as f64 > self.due as f64 * LATE_SHARE_MAX,
        })
    }
}
