//! The record of one run after it was judged: its measurements, its verdict and, if the experiment
//! has only one cell, its figures.
//! Invariant: the report takes everything that it says about a run from this record.

use driftkv_judge::Verdict;
use driftkv_judge::history::ReadError;
use driftkv_judge::judges::Budget;
use driftkv_judge::run_verdict::Judged;
use driftkv_load::faults::{nanos, periods};
use driftkv_load::run_dir::RunDir;
use serde::{Deserialize, Serialize};

use super::grid::Cell;
use super::perform::Performed;
use super::schedule;
use crate::check::Coverage;
use crate::convergence::{self, Converged};
use crate::measure::{self, Phase};
use crate::metrics::{Metric, Metrics};
use crate::report::model::Lane;
use crate::report::{Band, Figure};
use crate::story::{self, Evidence};
use crate::visibility;

/// When, where and from which file an experiment was run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct About {
    /// The start by the wall clock.
    pub started_unix_ms: u64,
    /// The file of the experiment, as it was named on the command line.
    pub file: String,
    /// Whether it was run with `--quick`.
    pub is_quick: bool,
    /// Facts about the environment, as pairs of name and value.
    pub environment: Vec<(String, String)>,
}

/// The judged results of one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RunRecord {
    /// The name of its cell.
    pub cell: String,
    /// The seed of its operations and faults.
    pub seed: u64,
    /// The number of the run, in sixteen hexadecimal digits.
    pub run: String,
    /// The worst verdict of all promises, including lost writes and convergence. It is at least
    /// `Unknown` if something could not be observed.
    pub outcome: Verdict,
    /// Everything the run had to keep, with the result.
    pub promises: Vec<Promise>,
    /// What was judged in the same way, although the settings of the run do not promise it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unpromised: Vec<Promise>,
    /// The measurements by name.
    pub metrics: Metrics,
    /// What could not be done or observed.
    pub trouble: Vec<String>,
    /// Reasons to doubt the numbers.
    pub warnings: Vec<String>,
    /// Who led when, one lane for each node that did or may have. Empty if the cluster has no leader.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub led: Vec<Lane>,
    /// The injected faults by their evidence, in seconds since the run began. Only with `led`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bands: Vec<Band>,
    /// The story of one write that the run lost, if it lost any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_write: Option<Figure>,
    /// The figures that have data. Of an experiment with many cells, only those about regions are kept.
    pub figures: Vec<Figure>,
}

/// Something that every run must keep without an expectation in the file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Promise {
    /// The promise in a few words.
    pub what: String,
    /// Whether it was kept.
    pub outcome: Verdict,
    /// How often it was broken.
    pub broken: u64,
    /// How often it failed besides, in answers whose quorum promised nothing.
    #[serde(default)]
    pub excused: u64,
    /// How often it could have been broken.
    pub of: u64,
    /// A remark, or an empty text.
    pub note: String,
}

impl RunRecord {
    /// Judges and measures the run in `dir`. `nodes` has the name and client address of each node.
    /// An error means that a file of the run cannot be read.
    pub fn measure(
        cell: &Cell,
        seed: u64,
        dir: &RunDir,
        nodes: &[(String, String)],
        performed: &Performed,
        with_figures: bool,
    ) -> Result<Self, ReadError> {
        let setting = setting(cell, nodes);
        let measured = measure::measure(dir.path(), &setting)?;
        let (mut metrics, mut figures, mut warnings) = (measured.metrics, measured.figures, measured.warnings);
        let mut trouble = performed.trouble.clone();
        trouble.extend(measured.unverified);
        if performed.outcome.health.as_ref().is_some_and(|health| health.is_loader_limited) {
            warnings.push(
                "loader-limited: operations waited for the load client, so latencies include its own delays".to_owned(),
            );
        }
        let (mut promises, mut unpromised) = (Vec::new(), Vec::new());
        for judged in &measured.verdict.properties {
            let list = if judged.is_expected == Some(false) { &mut unpromised } else { &mut promises };
            list.push(Promise::from_judged(judged));
        }
        if let Some(written) = &performed.written {
            let list = if schedule::may_lose_writes(&cell.spec) { &mut unpromised } else { &mut promises };
            list.push(add_written(written, &mut metrics));
        }
        for (promise, found) in convergences(performed, dir)? {
            promises.push(promise);
            metrics.extend(found.metrics);
            figures.extend(found.figure);
        }
        if let Some(probed) = &performed.probed {
            let found = visibility::measure(probed);
            metrics.extend(found.metrics);
            figures.extend(found.figure);
            warnings.extend(found.warnings);
        }
        figures.retain(|figure| with_figures || (performed.lag.is_some() && figure.id == measure::LATENCY_FIGURE));
        if let Some(lag) = &performed.lag {
            metrics.extend(lag.metrics(&setting.phases, &periods(&performed.faults, &[])));
            figures.splice(0..0, lag.figures(&measured.bands));
        }
        promises.extend(add_differing(performed, &mut metrics));
        let worst = promises.iter().map(|promise| promise.outcome).max().unwrap_or_default();
        let outcome = if trouble.is_empty() { worst } else { worst.max(Verdict::Unknown) };
        let run = format!("{:016x}", performed.outcome.run);
        let names: Vec<&str> = nodes.iter().map(|(name, _)| name.as_str()).collect();
        let (has_leader, end_ns) = (schedule::has_leader(&cell.spec), nanos(performed.outcome.elapsed));
        let led = measure::who_led(dir.path(), &run, &names, has_leader, end_ns)?;
        let bands = if led.is_empty() { Vec::new() } else { measured.bands };
        let evidence = Evidence { nodes, led: &led, audit: performed.written.as_ref(), verdict: &measured.verdict };
        let lost_write = story::lost_write(dir.path(), evidence)?;
        let cell = cell.name.clone();
        Ok(Self {
            cell,
            seed,
            run,
            outcome,
            promises,
            unpromised,
            metrics,
            trouble,
            warnings,
            led,
            bands,
            lost_write,
            figures,
        })
    }
}

impl Promise {
    fn converged(what: &str, found: &Converged, of: u64, noun: &str) -> Self {
        let note = match found.unknown.len() {
            0 => String::new(),
            unknown => format!("{unknown} {noun} could not be compared"),
        };
        let broken = found.differing.len() as u64;
        Self { what: what.to_owned(), outcome: found.outcome, broken, excused: 0, of, note }
    }

    fn from_judged(judged: &Judged) -> Self {
        Self {
            what: format!("{}: {}", judged.property.name(), judged.property.says()),
            outcome: judged.verdict(),
            broken: judged.violations,
            excused: judged.excused,
            of: judged.opportunities,
            note: if judged.unknown_keys == 0 {
                String::new()
            } else {
                format!("{} keys not judged", judged.unknown_keys)
            },
        }
    }
}

/// Each convergence that was watched, with its promise.
fn convergences(performed: &Performed, dir: &RunDir) -> Result<Vec<(Promise, Converged)>, ReadError> {
    let mut all = Vec::new();
    if let Some(convergence) = &performed.convergence {
        let found = convergence::measure(convergence);
        let what = "the replicas of each partition agree by the deadline";
        all.push((Promise::converged(what, &found, u64::from(convergence.partitions), "partitions"), found));
    }
    if let Some(live) = &performed.live {
        let coverage = Coverage::read(dir.path(), live.heal_ns)?;
        let found = live.measure(|key, there| coverage.has(key, there));
        let what = "every replica holds what was acknowledged before the heal by the deadline, while clients go on";
        all.push((Promise::converged(what, &found, live.keys.len() as u64, "keys"), found));
    }
    Ok(all)
}

/// Adds the number of keys in which two regions differ to `metrics`, and returns the promise that there are none.
fn add_differing(performed: &Performed, metrics: &mut Metrics) -> Option<Promise> {
    let (keys, written) = performed.differing.as_ref().zip(performed.written.as_ref())?;
    metrics.insert("regions.differing.count".to_owned(), Metric::count(keys.len() as u64));
    Some(Promise {
        what: "at the end, both regions hold the same".to_owned(),
        outcome: if keys.is_empty() { Verdict::Holds } else { Verdict::Violated },
        broken: keys.len() as u64,
        excused: 0,
        of: written.keys as u64,
        note: keys.first().map(|key| format!("they differ in the key {key}")).unwrap_or_default(),
    })
}

fn setting(cell: &Cell, nodes: &[(String, String)]) -> measure::Setting {
    let phases = schedule::phases(&cell.spec).into_iter().map(|(name, from, to)| Phase {
        name,
        from_s: from.as_secs_f64(),
        to_s: to.as_secs_f64(),
    });
    let usual = measure::Setting::default();
    let budget = match cell.spec.measure.budget {
        Some(time) => Budget { time, ..usual.budget },
        None => usual.budget,
    };
    measure::Setting {
        phases: phases.collect(),
        nodes: nodes.to_vec(),
        deadline: Some(cell.spec.request.timeout + cell.spec.request.retry.unwrap_or_default()),
        expected: schedule::promised(&cell.spec),
        budget,
        ..usual
    }
}

/// Adds the numbers of lost writes to `metrics`, and returns the promise that no write is lost.
fn add_written(written: &crate::check::WriteAudit, metrics: &mut Metrics) -> Promise {
    let numbers = [
        ("written.acknowledged.count", written.acknowledged),
        ("written.unknown.count", written.unknown),
        ("lost.count", written.lost_count),
        ("late.count", written.late_count),
        ("wrong.count", written.wrong_count),
    ];
    for (name, number) in numbers {
        metrics.insert(name.to_owned(), Metric::count(number));
    }
    if written.late_count > 0 {
        metrics.insert("late.max_ms".to_owned(), Metric::count(written.late_ms));
    }
    if let Some(share) = Metric::share(written.lost_count, written.acknowledged) {
        metrics.insert("lost.rate".to_owned(), share);
    }
    let bad = written.lost_count + written.wrong_count;
    Promise {
        what: "every acknowledged write is there, or replaced by one that had seen it".to_owned(),
        outcome: match (bad, written.unjudged_count) {
            (0, 0) => Verdict::Holds,
            (0, _) => Verdict::Unknown,
            _ => Verdict::Violated,
        },
        broken: bad,
        excused: 0,
        of: written.acknowledged,
        note: match (written.unjudged_count, written.late_count) {
            (0, 0) => String::new(),
            (0, late) => format!("{late} were missing at first"),
            (unjudged, _) => format!("{unjudged} are missing where others wrote, and are not judged"),
        },
    }
}
