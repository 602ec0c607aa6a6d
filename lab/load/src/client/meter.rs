//! Counts operations and their latencies while a run goes on. Workers add to a few shards, which
//! are drained every second.
//! Invariant: every sample is drained exactly once. Intervals are merged by adding, never by
//! averaging.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::time::MissedTickBehavior;

use super::Run;
use super::failure::Failed;
use super::latency::Latency;
use super::summary::{OnProgress, Progress};
use crate::plan::Action;
use crate::run_dir::{FileError, HdrLogs};
use driftkv_judge::history::Status;

const SHARDS: usize = 4;
const INTERVAL: Duration = Duration::from_secs(1);

/// The counts and latencies of a run, or of a part of it.
#[derive(Clone, Debug)]
pub struct Stats {
    ops: [OpStats; Action::ALL.len()],
    errors: BTreeMap<&'static str, Errors>,
    retried: BTreeMap<&'static str, Errors>,
    lag: Latency,
    punctual: u64,
    late: u64,
    reads: u64,
    stale: u64,
}

/// The failures with one name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Errors {
    /// How many there were.
    pub count: u64,
    /// The message of the first one, or an empty text if it had none.
    pub first: String,
}

/// The counts and latencies of one kind of operation.
#[derive(Clone, Debug)]
pub struct OpStats {
    /// The time from when an operation was due until it ended. In a closed loop this equals
    /// `service`.
    pub response: Latency,
    /// The time from when an operation was sent until it ended.
    pub service: Latency,
    /// Operations that succeeded.
    pub ok: u64,
    /// Operations that certainly had no effect.
    pub fail: u64,
    /// Operations with an unknown outcome.
    pub info: u64,
}

/// The measurements of one operation.
#[derive(Clone, Debug)]
pub(super) struct Sample {
    pub(super) action: Action,
    /// When it was due, in an open loop.
    pub(super) due: Option<Due>,
    /// When the load client began to work on it. `None` if it never did.
    pub(super) begun: Option<Instant>,
    /// When it was sent, if it was.
    pub(super) sent: Option<Instant>,
    pub(super) ended: Instant,
    pub(super) failed: Option<Failed>,
    /// How its first attempt failed, if it was retried.
    pub(super) retried: Option<Failed>,
    /// Whether a read was stale. `None` if it could not be.
    pub(super) is_stale: Option<bool>,
}

/// The schedule of one operation.
#[derive(Clone, Copy, Debug)]
pub(super) struct Due {
    /// When it should have been sent.
    pub(super) intended: Instant,
    /// Since when there was a free slot for it. Before `intended` if it never waited for a slot.
    pub(super) free_since: Instant,
    /// The end of the schedule. No operation is due later.
    pub(super) schedule_end: Instant,
}

impl Due {
    /// How late the load client itself was if it began to work on the operation at `begun`.
    pub(super) fn lag(&self, begun: Instant) -> Duration {
        begun.saturating_duration_since(self.intended.max(self.free_since))
    }
}

impl Stats {
    /// Empty statistics for latencies up to `longest`.
    pub fn new(longest: Duration) -> Self {
        let op =
            || OpStats { response: Latency::new(longest), service: Latency::new(longest), ok: 0, fail: 0, info: 0 };
        Self {
            ops: Action::ALL.map(|_| op()),
            errors: BTreeMap::new(),
            retried: BTreeMap::new(),
            lag: Latency::new(Duration::from_secs(1)),
            punctual: 0,
            late: 0,
            reads: 0,
            stale: 0,
        }
    }

    /// The statistics of one kind of operation.
    pub fn op(&self, action: Action) -> &OpStats {
        let [get, put, delete, rmw, count, add, remove] = &self.ops;
        match action {
            Action::Get => get,
            Action::Put => put,
            Action::Delete => delete,
            Action::Rmw => rmw,
            Action::Count => count,
            Action::Add => add,
            Action::Remove => remove,
        }
    }

    /// Failed operations, by the name of the failure.
    pub fn errors(&self) -> &BTreeMap<&'static str, Errors> {
        &self.errors
    }

    /// Operations that were retried, by the name of their first failure.
    pub fn retried(&self) -> &BTreeMap<&'static str, Errors> {
        &self.retried
    }

    /// How late the load client itself was with operations for which a slot was free.
    pub fn lag(&self) -> &Latency {
        &self.lag
    }

    /// Successful operations that were sent before the schedule ended. 0 in a closed loop.
    pub fn punctual(&self) -> u64 {
        self.punctual
    }

    /// Operations that were not sent before the schedule ended, not answered in time, or refused
    /// because of overload. 0 in a closed loop.
    pub fn late(&self) -> u64 {
        self.late
    }

    /// The number of stale reads and the number of reads that could have been stale. This is an
    /// estimate made during the run (`client/freshness.rs`). Both are 0 if nobody watched the
    /// progress. The judged value is the measurement `staleness.rate`.
    pub fn stale(&self) -> (u64, u64) {
        (self.stale, self.reads)
    }

    /// Operations that succeeded.
    pub fn ok(&self) -> u64 {
        self.ops.iter().map(|op| op.ok).sum()
    }

    /// Operations that certainly had no effect.
    pub fn fail(&self) -> u64 {
        self.ops.iter().map(|op| op.fail).sum()
    }

    /// Operations with an unknown outcome.
    pub fn info(&self) -> u64 {
        self.ops.iter().map(|op| op.info).sum()
    }

    /// Operations that have ended, whatever their outcome.
    pub fn ended(&self) -> u64 {
        self.ok() + self.fail() + self.info()
    }

    /// The latencies of all kinds of operations together, as (response, service).
    pub fn all(&self) -> (Latency, Latency) {
        let longest = Duration::from_secs(1);
        let mut both = (Latency::new(longest), Latency::new(longest));
        for op in &self.ops {
            both.0.add(&op.response);
            both.1.add(&op.service);
        }
        both
    }

    fn add(&mut self, other: &Self) {
        for (mine, theirs) in self.ops.iter_mut().zip(&other.ops).filter(|(_, theirs)| !theirs.is_empty()) {
            mine.response.add(&theirs.response);
            mine.service.add(&theirs.service);
            mine.ok += theirs.ok;
            mine.fail += theirs.fail;
            mine.info += theirs.info;
        }
        for (mine, theirs) in [(&mut self.errors, &other.errors), (&mut self.retried, &other.retried)] {
            for (name, theirs) in theirs {
                mine.entry(name).or_default().add(theirs.count, &theirs.first);
            }
        }
        self.lag.add(&other.lag);
        self.punctual += other.punctual;
        self.late += other.late;
        self.reads += other.reads;
        self.stale += other.stale;
    }

    fn reset(&mut self) {
        for op in self.ops.iter_mut().filter(|op| !op.is_empty()) {
            op.response.reset();
            op.service.reset();
            (op.ok, op.fail, op.info) = (0, 0, 0);
        }
        self.errors.clear();
        self.retried.clear();
        self.lag.reset();
        (self.punctual, self.late, self.reads, self.stale) = (0, 0, 0, 0);
    }

    fn record(&mut self, sample: &Sample, timeout: Duration) {
        let [get, put, delete, rmw, count, add, remove] = &mut self.ops;
        let op = match sample.action {
            Action::Get => get,
            Action::Put => put,
            Action::Delete => delete,
            Action::Rmw => rmw,
            Action::Count => count,
            Action::Add => add,
            Action::Remove => remove,
        };
        op.record(sample, timeout);
        self.reads += u64::from(sample.is_stale.is_some());
        self.stale += u64::from(sample.is_stale == Some(true));
        if let Some(failed) = &sample.failed {
            self.errors.entry(failed.name).or_default().add(1, &failed.message);
        }
        if let Some(failed) = &sample.retried {
            self.retried.entry(failed.name).or_default().add(1, &failed.message);
        }
        let Some(due) = sample.due else { return };
        if let Some(begun) = sample.begun {
            self.lag.record(due.lag(begun));
        }
        let is_overdue = sample.failed.as_ref().is_some_and(|failed| failed.is_overdue);
        self.late += u64::from(is_overdue || sample.begun.is_none_or(|begun| begun > due.schedule_end));
        self.punctual += u64::from(sample.failed.is_none() && sample.sent.is_some_and(|sent| sent <= due.schedule_end));
    }
}

impl Errors {
    fn add(&mut self, count: u64, message: &str) {
        self.count += count;
        if self.first.is_empty() {
            self.first.push_str(message);
        }
    }
}

impl OpStats {
    fn is_empty(&self) -> bool {
        self.ok + self.fail + self.info == 0
    }

    fn record(&mut self, sample: &Sample, timeout: Duration) {
        match sample.failed.as_ref().map_or(Status::Ok, |failed| failed.status) {
            Status::Ok => self.ok += 1,
            Status::Fail => self.fail += 1,
            Status::Info => self.info += 1,
        }
        let service = sample.sent.map(|sent| sample.ended.saturating_duration_since(sent));
        let response = sample.due.map(|due| sample.ended.saturating_duration_since(due.intended)).or(service);
        match &sample.failed {
            None => {
                service.into_iter().for_each(|service| self.service.record(service));
                response.into_iter().for_each(|response| self.response.record(response));
            }
            Some(failed) if failed.is_censored => {
                // A censored failure counts as the full timeout. Otherwise a fast failure would
                // look better than waiting for an answer.
                let missing = service.map_or(Duration::ZERO, |service| timeout.saturating_sub(service));
                service.into_iter().for_each(|service| self.service.record_censored(service.max(timeout)));
                response.into_iter().for_each(|response| self.response.record_censored(response + missing));
            }
            Some(_) => {}
        }
    }
}

/// The shards that workers add their samples to.
pub(super) struct Meter {
    shards: Vec<Mutex<Stats>>,
    longest: Duration,
}

impl Meter {
    pub(super) fn new(longest: Duration) -> Self {
        Self { shards: (0..SHARDS).map(|_| Mutex::new(Stats::new(longest))).collect(), longest }
    }

    pub(super) fn record(&self, worker: u32, sample: &Sample, timeout: Duration) {
        if let Some(mut shard) = self.shard(worker) {
            shard.record(sample, timeout);
        }
    }

    fn shard(&self, worker: u32) -> Option<MutexGuard<'_, Stats>> {
        let shard = self.shards.get(worker as usize % SHARDS)?;
        Some(shard.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns everything that was recorded since the last call.
    fn drain(&self) -> Stats {
        let mut drained = Stats::new(self.longest);
        for shard in &self.shards {
            let mut shard = shard.lock().unwrap_or_else(PoisonError::into_inner);
            drained.add(&shard);
            shard.reset();
        }
        drained
    }
}

/// Drains the meter every second until the run has finished and writes each second to `logs`.
/// Returns the total.
///
/// Errors: a log cannot be written. This also stops the run.
pub(super) async fn tick(
    run: Arc<Run>,
    mut logs: Option<HdrLogs>,
    mut on_progress: Option<OnProgress>,
    mut finished: watch::Receiver<bool>,
) -> Result<Stats, FileError> {
    let mut ticks = tokio::time::interval_at((run.started + INTERVAL).into(), INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut total = Stats::new(run.meter.longest);
    let mut since = run.started;
    loop {
        let is_over = tokio::select! {
            _ = ticks.tick() => false,
            _ = finished.wait_for(|is_finished| *is_finished) => true,
        };
        let (stats, now) = (run.meter.drain(), Instant::now());
        total.add(&stats);
        if let Some(logs) = &mut logs {
            logs.add(since - run.started, now - since, &stats).inspect_err(|_| run.halt())?;
        }
        if let Some(on_progress) = &mut on_progress {
            on_progress(&Progress::new(now - run.started, now - since, &stats, &total));
        }
        since = now;
        if is_over {
            return Ok(total);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::{Action, Due, Sample, Stats};

    /// The statistics of one get that was due at 0, in a schedule that ends at 1,000 microseconds.
    fn measured(sent_us: u64, ended_us: u64) -> Stats {
        let (start, timeout) = (Instant::now(), Duration::from_secs(1));
        let at = |us: u64| start + Duration::from_micros(us);
        let due = Some(Due { intended: start, free_since: at(sent_us), schedule_end: at(1_000) });
        let (action, sent, ended) = (Action::Get, Some(at(sent_us)), at(ended_us));
        let sample = Sample { action, due, begun: sent, sent, ended, failed: None, retried: None, is_stale: None };
        let mut stats = Stats::new(timeout);
        stats.record(&sample, timeout);
        stats
    }

    #[test]
    fn the_wait_for_a_slot_counts_in_the_response_and_not_in_the_service() {
        let (response, service) = measured(800, 900).all();
        assert_eq!((response.max().map(|max| max.us), service.max().map(|max| max.us)), (Some(900), Some(100)));
    }

    #[test]
    fn an_answered_operation_is_late_only_if_it_began_after_the_schedule() {
        assert_eq!((measured(1_000, 1_500).late(), measured(1_001, 1_500).late()), (0, 1));
    }
}
