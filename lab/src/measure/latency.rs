//! Latencies by kind of operation and by phase.
//! `latency.*` is the response time, from when an operation was due to its end. In a closed loop it
//! is the service time. `service.*` is always the service time, from when an operation was sent to
//! its end. Both are always reported, because they differ if the store cannot keep up.
//! Not included: requests that a node refused at once. They took no time, and count as errors and
//! as not available.

use driftkv_load::plan::Action;

use super::quantile::{Latencies, REPORTED};
use super::sample::{Sample, Samples};
use super::{Phase, Setting};
use crate::metrics::{Metric, Metrics};

/// The start from which a latency counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Clock {
    Response,
    Service,
}

/// The latencies of the operations that `is_wanted` selects.
pub(super) fn latencies(samples: &[Sample], clock: Clock, is_wanted: impl Fn(&Sample) -> bool) -> Latencies {
    let wanted = samples.iter().filter(|sample| !sample.is_refused && is_wanted(sample));
    Latencies::collect(wanted.filter_map(|sample| latency(sample, clock)))
}

/// The latency of one operation, and whether it was answered.
pub(super) fn latency(sample: &Sample, clock: Clock) -> Option<(u64, bool)> {
    let ns = match clock {
        Clock::Response => Some(sample.response_ns()),
        Clock::Service => sample.service_ns(),
    };
    Some((ns?, sample.is_ok()))
}

/// Adds all latencies of a run to `metrics`.
pub(super) fn metrics(samples: &Samples, setting: &Setting, metrics: &mut Metrics) {
    let headline = if samples.is_open { Clock::Response } else { Clock::Service };
    for (what, clock) in [("latency", headline), ("service", Clock::Service)] {
        for kind in Action::ALL {
            add(
                metrics,
                &format!("{what}.{}", kind.name()),
                &latencies(&samples.all, clock, |sample| sample.kind == kind),
            );
        }
        add(metrics, &format!("{what}.all"), &latencies(&samples.all, clock, |_| true));
    }
    // Refusals count here too, because this metric shows whether every operation ended by a
    // deadline.
    let ended = samples.all.iter().filter_map(Sample::service_ns).max();
    metrics.extend(ended.map(|ns| ("service.ended.max_ms".to_owned(), Metric::new(ns as f64 / 1e6))));
    for phase in &setting.phases {
        let of_phase = latencies(&samples.all, headline, |sample| phase.has(sample.due_ns));
        add(metrics, &format!("phase.{}.latency.all", phase.name), &of_phase);
    }
}

fn add(metrics: &mut Metrics, prefix: &str, latencies: &Latencies) {
    let reported = REPORTED.iter().filter_map(|(quantile, word)| Some((*word, latencies.metric(*quantile)?)));
    let max = latencies.max().map(|reading| Metric { is_at_least: reading.is_at_least, ..Metric::new(reading.ms()) });
    for (word, metric) in reported.chain(max.map(|max| ("max", max))) {
        metrics.insert(format!("{prefix}.{word}_ms"), metric);
    }
}

impl Phase {
    /// Whether the phase contains the time `ns` after the start of the run.
    pub(super) fn has(&self, ns: u64) -> bool {
        (self.from_s..self.to_s).contains(&(ns as f64 / 1e9))
    }
}
