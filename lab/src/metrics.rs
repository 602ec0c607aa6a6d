//! Measured values by name. Expectations, tables, charts over a grid and comparisons all use these
//! names.
//! A name has dots and ends in its unit if it has one (`latency.get.p99_ms`, `staleness.rate`).
//! docs/measurements.md lists all names.
//! Invariant: a metric that was not measured is absent, never 0.
//! Reading order:
//! - `names`: every name that a metric can have
//! - `pool`: several runs of one cell as one
//! - `text`: values in words
//! - `labels`: names in words

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use driftkv_judge::run_verdict::wilson;

mod labels;
mod names;
mod pool;
mod text;

pub use labels::label;
pub use names::unknown;
#[cfg(test)]
pub(crate) use names::{NAMES, tests::every_name};
pub use pool::pool;
pub use text::unit_word;

/// Metrics by name.
pub type Metrics = BTreeMap<String, Metric>;

/// One measured value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Metric {
    /// The value of one run. Of several runs it is their pooled share, their sum, their greatest
    /// value or their median, depending on the metric.
    pub value: f64,
    /// The 95 % interval, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interval: Option<(f64, f64)>,
    /// The counts behind a share: hits and opportunities. Runs of one cell are pooled by adding
    /// these.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<(u64, u64)>,
    /// Whether the value is only a lower bound, because some operations got no answer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_at_least: bool,
}

impl Metric {
    /// A value without an interval.
    pub fn new(value: f64) -> Self {
        Self { value, ..Self::default() }
    }

    /// A count from one run.
    pub fn count(count: u64) -> Self {
        Self::new(count as f64)
    }

    /// The share of `hits` among `all`, with its Wilson interval. `None` if `all` is 0.
    pub fn share(hits: u64, all: u64) -> Option<Self> {
        Self::scaled_share(hits, all, 1.0)
    }

    /// The same share as a number in a million.
    pub fn per_million(hits: u64, all: u64) -> Option<Self> {
        Self::scaled_share(hits, all, 1e6)
    }

    fn scaled_share(hits: u64, all: u64, scale: f64) -> Option<Self> {
        let (low, high) = wilson(hits, all)?;
        Some(Self {
            value: scale * hits as f64 / all as f64,
            interval: Some((scale * low, scale * high)),
            share: Some((hits, all)),
            is_at_least: false,
        })
    }
}
