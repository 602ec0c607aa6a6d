//! Latency distributions with censored values. An operation without an answer took at least as long
//! as we waited for it. A percentile that reaches such a value is a lower bound.
//! Invariant: a value is never recorded as smaller than it was, except for rounding to three
//! digits.

use std::fmt;
use std::time::Duration;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

/// A distribution of durations in microseconds.
#[derive(Clone, Debug)]
pub struct Latency {
    histogram: Histogram<u64>,
    censored: u64,
    first_censored: Option<u64>,
}

/// A value of a latency distribution, such as a percentile.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reading {
    /// The value, in microseconds.
    pub us: u64,
    /// The value is only a lower bound, because an operation without an answer lies at or below it.
    pub is_at_least: bool,
}

impl Latency {
    /// An empty distribution for values up to `longest`.
    pub fn new(longest: Duration) -> Self {
        let high = micros(longest).max(1_000);
        let mut histogram = Histogram::new_with_bounds(1, high, 3).unwrap_or_else(|_| fallback());
        // The histogram grows for values beyond `longest`, so that none is cut.
        histogram.auto(true);
        Self { histogram, censored: 0, first_censored: None }
    }

    /// Records the latency of an operation that was answered.
    pub fn record(&mut self, latency: Duration) {
        self.add_us(micros(latency));
    }

    /// Records an operation that was given up after `waited`.
    pub fn record_censored(&mut self, waited: Duration) {
        let us = micros(waited);
        self.add_us(us);
        self.censored += 1;
        self.first_censored = Some(self.first_censored.map_or(us, |first| first.min(us)));
    }

    /// Adds all values of `other`.
    pub fn add(&mut self, other: &Self) {
        // This cannot fail, because a histogram that grows takes every value of another one.
        let _ = self.histogram.add(&other.histogram);
        self.censored += other.censored;
        self.first_censored = [self.first_censored, other.first_censored].into_iter().flatten().min();
    }

    /// Removes all values.
    pub fn reset(&mut self) {
        self.histogram.reset();
        (self.censored, self.first_censored) = (0, None);
    }

    /// The value at `quantile`, from 0 to 1. `None` if the distribution is empty.
    pub fn quantile(&self, quantile: f64) -> Option<Reading> {
        (self.count() > 0).then(|| self.reading(self.histogram.value_at_quantile(quantile)))
    }

    /// The largest value. `None` if the distribution is empty.
    pub fn max(&self) -> Option<Reading> {
        (self.count() > 0).then(|| self.reading(self.histogram.max()))
    }

    /// The mean in microseconds. It is a lower bound if any value is censored. `None` if the
    /// distribution is empty.
    pub fn mean_us(&self) -> Option<f64> {
        (self.count() > 0).then(|| self.histogram.mean())
    }

    /// The number of recorded values.
    pub fn count(&self) -> u64 {
        self.histogram.len()
    }

    /// The number of values from operations without an answer.
    pub fn censored(&self) -> u64 {
        self.censored
    }

    /// The underlying histogram, in microseconds.
    pub fn histogram(&self) -> &Histogram<u64> {
        &self.histogram
    }

    fn add_us(&mut self, us: u64) {
        // This makes the histogram grow. The saturating call would cut the value instead.
        if self.histogram.record(us).is_err() {
            self.histogram.saturating_record(us);
        }
    }

    fn reading(&self, us: u64) -> Reading {
        let first = self.first_censored.map(|first| self.histogram.lowest_equivalent(first));
        let is_at_least = first.is_some_and(|first| us >= first);
        // A lower bound is rounded down.
        Reading { us: if is_at_least { self.histogram.lowest_equivalent(us) } else { us }, is_at_least }
    }
}

impl fmt::Display for Reading {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bound = if self.is_at_least { ">= " } else { "" };
        let text = match self.us {
            us @ 0..1_000 => format!("{bound}{us} us"),
            us @ 1_000..10_000 => format!("{bound}{:.2} ms", us as f64 / 1e3),
            us @ 10_000..1_000_000 => format!("{bound}{:.1} ms", us as f64 / 1e3),
            us @ 1_000_000..100_000_000 => format!("{bound}{:.2} s", us as f64 / 1e6),
            us => format!("{bound}{:.1} s", us as f64 / 1e6),
        };
        out.pad(&text)
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos().div_ceil(1_000)).unwrap_or(u64::MAX).max(1)
}

/// A histogram for bounds that the library refuses. `new` never passes such bounds.
fn fallback() -> Histogram<u64> {
    let mut bits = 3;
    loop {
        match Histogram::new(bits) {
            Ok(histogram) => return histogram,
            Err(_) => bits -= 1,
        }
    }
}
