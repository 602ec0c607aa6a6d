//! How soon a write is visible: the probability that a read returns it, by the time from the
//! acknowledgement of the write to the start of the read (t-visibility; Bailis et al., VLDB 2012).
//! Probes measure it, and the WARS model predicts it.
//! Reading order:
//! - `plan`: what is probed, from a seed
//! - `probe`: sends the probes
//! - `curve`: the measured curve
//! - `wars`: the model of the paper
//! - `store`: the model with the rules of this store
//! - `ordered`: the same over links that keep the order of messages
//! - `figure`: draws the curves
//!
//! The directory of a run holds a `Visibility` as `visibility.json`.
//! Invariants: each write has a single read, because a read repairs replicas and would help the
//! next one. A failed probe is counted and left out.
//! Not here: injecting delays, and measuring how long messages take without them. The caller of the
//! probes provides both.

use std::path::Path;
use std::time::Duration;

use driftkv_judge::history::ReadError;
use driftkv_load::run_dir::{self, FileError};
use serde::{Deserialize, Serialize};

use crate::metrics::{Metric, Metrics};
use crate::report::Figure;

mod curve;
mod figure;
mod law;
mod ordered;
mod plan;
mod probe;
mod store;
#[cfg(test)]
mod tests;
pub mod wars;

pub use curve::{Bin, Curve};
pub use law::Delay;
pub use ordered::Chances;
pub use probe::{ProbeError, probe};
pub(crate) use probe::{TWO_NODES, check_plan};
pub use store::{Legs, Store};

const FILE: &str = "visibility.json";

/// What to probe.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct VisibilitySpec {
    /// The number of writes. Each has one read.
    pub samples: usize,
    /// The times from the acknowledgement to the read, in milliseconds. Each gets an equal share of
    /// the samples.
    pub grid_ms: Vec<f64>,
    /// The number of clients. Each has keys of its own and one request under way.
    pub writers: u32,
    /// The read quorum R. 0 is the default of the cluster.
    pub r: u32,
    /// The write quorum W. 0 is the default of the cluster.
    pub w: u32,
    /// The timeout of each request.
    pub timeout: Duration,
    /// The bucket with the keys.
    pub bucket: String,
    /// The seed of the plan, which chooses nodes and times.
    pub seed: u64,
    /// The prefix of every key.
    pub key_prefix: String,
}

impl Default for VisibilitySpec {
    fn default() -> Self {
        Self {
            samples: 4_000,
            grid_ms: vec![0.0, 0.5, 1.0, 2.0, 5.0, 10.0, 20.0, 50.0, 100.0, 200.0],
            writers: 8,
            r: 0,
            w: 0,
            timeout: Duration::from_secs(2),
            bucket: "visibility".to_owned(),
            seed: 1,
            key_prefix: "probe-".to_owned(),
        }
    }
}

/// One write and its read.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Sample {
    /// The time from the acknowledgement of the write to the start of the read, in milliseconds.
    pub t_ms: f64,
    /// The planned value of that time.
    pub planned_ms: f64,
    /// Whether the read returned the write.
    pub is_fresh: bool,
    /// How long the write took.
    pub write_ms: f64,
    /// How long the read took.
    pub read_ms: f64,
    /// The node that got the write, by its index among the endpoints.
    pub writer: usize,
    /// The node that got the read. It is always another one.
    pub reader: usize,
}

/// The samples of a run, and the model that predicts them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Visibility {
    /// What was probed.
    pub spec: VisibilitySpec,
    /// The samples, in the order of the clients.
    pub samples: Vec<Sample>,
    /// Writes that were not acknowledged. They have no read.
    pub failed_writes: u64,
    /// Reads without an answer. They are left out.
    pub failed_reads: u64,
    /// The model of the cluster for the prediction, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model: Option<Store>,
}

/// What the samples show.
#[derive(Clone, Debug)]
pub struct Visible {
    /// The metrics, whose names begin with `visibility.`.
    pub metrics: Metrics,
    /// The measured curve with the predictions. `None` if there are no samples.
    pub figure: Option<Figure>,
    /// The measured curve.
    pub curve: Curve,
    /// What makes the numbers doubtful, in sentences.
    pub warnings: Vec<String>,
}

/// The prediction of one model.
struct Prediction {
    name: &'static str,
    metric: &'static str,
    /// The probability that a read is fresh, by the time since the acknowledgement.
    fresh_at: Box<dyn Fn(f64) -> f64>,
}

/// The predictions, the most accurate model first. Empty without a model of the cluster.
fn predictions(visibility: &Visibility) -> Vec<Prediction> {
    let Some(store) = &visibility.model else { return Vec::new() };
    let (spec, seed) = (&visibility.spec, visibility.spec.seed);
    let traffic = ordered::traffic(store, spec, visibility.asked() as usize);
    let ordered = ordered::simulate(store, spec, traffic.others_per_s);
    let mut all = vec![Prediction {
        name: "WARS, links keep their order",
        metric: "visibility.wars.rmse",
        fresh_at: Box::new(move |t| ordered.fresh_at(t)),
    }];
    let with = |messages_per_s| Store { legs: Legs { messages_per_s, ..store.legs.clone() }, ..store.clone() };
    if traffic.all_per_s > 0.0 {
        let poisson = with(traffic.all_per_s).simulate(seed);
        let (name, metric) = ("WARS, Poisson traffic ahead", "visibility.wars.poisson.rmse");
        all.push(Prediction { name, metric, fresh_at: Box::new(move |t| poisson.fresh_at(t)) });
    }
    let independent = with(0.0).simulate(seed);
    let (name, metric) = ("WARS, independent messages", "visibility.wars.independent.rmse");
    all.push(Prediction { name, metric, fresh_at: Box::new(move |t| independent.fresh_at(t)) });
    all
}

impl Visibility {
    /// How many probes were sent.
    fn asked(&self) -> u64 {
        self.samples.len() as u64 + self.failed_writes + self.failed_reads
    }

    /// Reads the samples from the run in `directory`. `None` if there are none.
    ///
    /// Errors: the file cannot be read, or it has another content.
    pub fn read(directory: &Path) -> Result<Option<Self>, ReadError> {
        run_dir::read_json(&directory.join(FILE))
    }

    /// Writes the samples into the run in `directory`.
    pub fn write(&self, directory: &Path) -> Result<(), FileError> {
        run_dir::write_json(&directory.join(FILE), self)
    }
}

/// Computes what the samples show. The predictions are drawn from the seed of the plan, so the same
/// file gives the same numbers.
pub fn measure(visibility: &Visibility) -> Visible {
    let curve = Curve::new(&visibility.spec.grid_ms, &visibility.samples);
    let predictions = predictions(visibility);
    let mut metrics = Metrics::new();
    for (share, word) in [(0.9, "t90"), (0.99, "t99"), (0.999, "t999")] {
        metrics.extend(curve.reaches(share).map(|metric| (format!("visibility.{word}_ms"), metric)));
    }
    let first = curve.bins.first().filter(|bin| bin.planned_ms == 0.0);
    metrics.extend(
        first.and_then(|bin| Metric::share(bin.fresh, bin.all)).map(|at| ("visibility.at_0.rate".to_owned(), at)),
    );
    for Prediction { metric, fresh_at, .. } in &predictions {
        let rmse = curve.rmse(fresh_at, &visibility.samples);
        metrics.extend(rmse.map(|rmse| ((*metric).to_owned(), Metric::new(rmse))));
    }
    let asked = visibility.asked();
    if asked > 0 {
        metrics.insert("visibility.samples".to_owned(), Metric::count(visibility.samples.len() as u64));
        let failed = visibility.failed_writes + visibility.failed_reads;
        metrics.insert("visibility.failed.count".to_owned(), Metric::count(failed));
    }
    let figure = figure::draw(&curve, &predictions);
    let mut warnings = warnings(visibility, asked);
    warnings.extend(chance(&curve, &metrics));
    Visible { metrics, figure, warnings, curve }
}

/// Warns if chance causes more than half of the squared error of the best prediction. More probes
/// would then reduce the error.
fn chance(curve: &Curve, metrics: &Metrics) -> Option<String> {
    let (rmse, noise) = (metrics.get("visibility.wars.rmse")?.value, curve.noise());
    let message =
        || format!("there are few probes, so chance alone moves the measured curve by about {:.1} %", 100.0 * noise);
    (2.0 * noise.powi(2) > rmse.powi(2)).then(message)
}

/// The greatest share of failed probes without a warning. With more, the others may not be typical.
const FAILED_SHARE_MAX: f64 = 0.01;

fn warnings(visibility: &Visibility, asked: u64) -> Vec<String> {
    let mut warnings = Vec::new();
    let failed = visibility.failed_writes + visibility.failed_reads;
    if failed as f64 > FAILED_SHARE_MAX * asked as f64 {
        warnings.push(format!("{failed} of {asked} probes failed and are left out, so the others may not be typical"));
    }
    if (asked as usize) < visibility.spec.samples {
        warnings.push(format!("the probes ended early: {asked} of {}", visibility.spec.samples));
    }
    warnings
}
