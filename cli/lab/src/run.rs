//! `driftkv lab run` and `lab explain`: turns an experiment file into runs, judges them, and writes
//! a folder with a report.
//! Order: file, cells and folder are checked before anything starts. Cells with the same cluster
//! share it: they run on it one after the other, each in its own bucket.
//! A finished run leaves `run.json`, and `--resume` skips it.
//! Ctrl-C ends the current run, stops the nodes and keeps all files. Another Ctrl-C ends the command
//! at once.
//!
//! The life of an experiment, with paths from `lab/`:
//! 1. `src/experiment/read.rs` reads the file, and `grid.rs` beside it makes the cells.
//! 2. `commands/src/run/local.rs` starts the cluster as processes. On Kubernetes, `kubernetes.rs`
//!    beside it makes a Job, whose pod performs the run.
//! 3. `src/experiment/perform.rs` runs the load (`load/`) and the faults side by side. Then it heals
//!    all faults, waits until the replicas agree, and reads every key.
//! 4. `judge/src/run_verdict.rs` judges the history, and `src/measure.rs` computes the numbers. Each
//!    change of a map has a name or a digit of its own (`load/src/plan/names.rs`), which the judges
//!    look for.
//! 5. `src/experiment/reporting.rs` compares the results with the expectations, and `src/report.rs` writes
//!    the report. If a write was lost, `src/story.rs` follows it through the history.

mod exits;
mod folder;
#[cfg(feature = "kubectl")]
pub mod kubernetes;
pub(super) mod local;
mod place;
mod progress;
mod regions;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use driftkv_commands::error::{Exit, Failure, Refusal, refusal_hint};
use driftkv_commands::input;
use driftkv_commands::program;
use driftkv_commands::signals::Signals;
use driftkv_commands::style::{self, Paint, one_line};
use driftkv_judge::Verdict;
use driftkv_lab::experiment::perform::{PerformError, Setting, perform};
use driftkv_lab::experiment::read::{Changes, Source};
use driftkv_lab::experiment::record::RunRecord;
use driftkv_lab::experiment::{Cell, Experiment, Host, explain, reporting};
use driftkv_lab::report;
use driftkv_lab::report::model::Expectation;
use driftkv_load::client::LoadError;
use driftkv_load::target::Target;
use serde_json::{Map, Value};

use super::target::client_addresses;
use crate::args::{ExplainArgs, PlaceArgs, ReportArgs, RunArgs};
use exits::Exits;
use folder::Folder;
use local::{Clusters, Reached};
use progress::Progress;

/// `driftkv lab explain`.
pub fn explain_file(args: &ExplainArgs) -> Result<(), Failure> {
    let changes = Changes { is_quick: args.quick, ..Changes::default() };
    let experiment = read(&args.file, changes)?;
    local::check_all(&experiment)?;
    style::print_text(&explain(&experiment))
}

/// `driftkv lab report`: draws a folder's report again.
pub fn draw(args: &ReportArgs) -> Result<(), Failure> {
    let bad = |error: String| Failure::new(Exit::BadInput, error);
    let report = report::read(&args.folder).map_err(|error| bad(error.to_string()))?;
    report::write(&args.folder, &report).map_err(|error| Failure::failed(error.to_string()))?;
    style::print_text(&format!("{}\n", args.folder.join("report.html").display()))
}

/// `driftkv lab run`.
pub async fn run(args: &RunArgs) -> Result<(), Failure> {
    match outcome(args).await.map_err(Failure::without_verdict)? {
        Verdict::Holds => Ok(()),
        Verdict::Unknown => Err(Failure::new(Exit::Inconclusive, "inconclusive: see the report for why")),
        Verdict::Violated => Err(Failure::new(Exit::Failed, "an expectation does not hold")),
    }
}

async fn outcome(args: &RunArgs) -> Result<Verdict, Failure> {
    let (experiment, folder) = match (&args.resume, &args.file) {
        (Some(folder), _) => Folder::open(folder)?,
        (None, Some(file)) => {
            let changes = Changes {
                is_quick: args.quick,
                repetitions: args.repetitions,
                seed: args.seed,
                kubernetes: on_kubernetes(&args.place),
            };
            let experiment = read(file, changes)?;
            local::check_all(&experiment)?;
            #[cfg(feature = "kubectl")]
            kubernetes::check(&experiment).await?;
            let folder = Folder::create(args.out.as_deref(), file, &experiment)?;
            (experiment, folder)
        }
        (None, None) => return Err(bad("name an experiment file, or a folder to continue: --resume DIR")),
    };
    let stop = Arc::new(AtomicBool::new(false));
    let mut signals = Signals::new()?;
    let progress = Progress::new(&experiment);
    let mut clusters = Clusters::new(args.credentials.clone());
    let outcome = tokio::select! {
        outcome = all(&experiment, &folder, &mut clusters, &progress, &stop) => outcome,
        () = twice(&mut signals, &stop, &progress) => Err(Failure::failed("stopped at once")),
    };
    progress.clear();
    let stopped = clusters.stop().await;
    let again = resume(folder.path());
    let records = outcome.map_err(|failure| {
        let hint = format!("{}\nFinished runs are kept. Continue with: {again}", failure.hint);
        failure.hint(hint.trim_start().to_owned())
    })?;
    stopped?;
    conclude(&experiment, &folder, &records, stop.load(Ordering::Relaxed))
}

fn bad(message: impl Into<String>) -> Failure {
    Failure::new(Exit::BadInput, message)
}

/// The fields of `cluster.kubernetes` that the flags set.
fn on_kubernetes(args: &PlaceArgs) -> Option<Map<String, Value>> {
    let fields = [("cluster", &args.cluster), ("namespace", &args.namespace), ("context", &args.context)];
    let given = fields.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value.clone()?.into())));
    args.kubernetes.then(|| given.collect())
}

/// Reads the experiment in `file`. Manifests that it names are looked for beside it.
fn read(file: &Path, changes: Changes) -> Result<Experiment, Failure> {
    let bad_input = |failure: Failure| Failure { exit: Exit::BadInput, ..failure };
    let text = input::text(file, driftkv_lab::experiment::read::TEXT_BYTES_MAX).map_err(bad_input)?;
    let given = |source: Source<'_>| match source {
        Source::Manifest(name) => local::manifest_fields(&file.parent().unwrap_or(Path::new(".")).join(name)),
        Source::Kubernetes(place) => fields_there(place),
    };
    Experiment::read(&text, &file.display().to_string(), changes, Host { given: &given, check: &local::check })
        .map_err(|error| bad(error.to_string()).hint("Nothing was started."))
}

/// The fields of the KVCluster on Kubernetes that `place` names.
#[cfg(feature = "kubectl")]
fn fields_there(place: &Value) -> Result<Map<String, Value>, String> {
    let asked = kubernetes::fields(place);
    let found = tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(asked));
    found.map_err(|failure| format!("cluster.kubernetes: {failure}"))
}

/// Without the feature `kubectl` there are none. `check_all` refuses the experiment and says why.
#[cfg(not(feature = "kubectl"))]
fn fields_there(_: &Value) -> Result<Map<String, Value>, String> {
    Ok(Map::new())
}

/// Does every run that is not finished, and returns the records of all runs.
async fn all(
    experiment: &Experiment,
    folder: &Folder,
    clusters: &mut Clusters,
    progress: &Progress,
    stop: &Arc<AtomicBool>,
) -> Result<Vec<RunRecord>, Failure> {
    let mut records = Vec::new();
    for cell in in_order(experiment) {
        for repetition in 0..cell.spec.repetitions {
            let seed = cell.spec.seed + u64::from(repetition);
            if let Some(record) = folder.finished(&cell.name, seed)? {
                progress.skip(cell);
                records.push(record);
                continue;
            }
            if stop.load(Ordering::Relaxed) {
                return Ok(records);
            }
            progress.begin(cell, repetition);
            let record = one(experiment, cell, seed, folder, clusters, progress, stop).await?;
            progress.end(cell, &record);
            records.extend(record);
        }
    }
    Ok(records)
}

/// The cells with those of the same cluster together, otherwise in the order of the file.
fn in_order(experiment: &Experiment) -> Vec<&Cell> {
    let mut clusters: Vec<&Map<String, Value>> = Vec::new();
    for cell in &experiment.grid.cells {
        if !clusters.contains(&&cell.spec.cluster) {
            clusters.push(&cell.spec.cluster);
        }
    }
    let of = |cluster: &Map<String, Value>| {
        experiment.grid.cells.iter().filter(|cell| cell.spec.cluster == *cluster).collect::<Vec<_>>()
    };
    clusters.into_iter().flat_map(of).collect()
}

/// Does one run. Returns `None` if it was stopped.
async fn one(
    experiment: &Experiment,
    cell: &Cell,
    seed: u64,
    folder: &Folder,
    clusters: &mut Clusters,
    progress: &Progress,
    stop: &Arc<AtomicBool>,
) -> Result<Option<RunRecord>, Failure> {
    let dir = folder.begin(&cell.name, seed)?;
    let say = |sentence: &str| progress.say(sentence);
    let exits = clusters.exits.clone();
    let setting = || Setting {
        dir: &dir,
        seed,
        run: rand::random(),
        stop: Arc::clone(stop),
        on_progress: Some(progress.watch()),
        say: &say,
    };
    let record = match clusters.reach(&cell.spec).await? {
        Reached::Here(target) => here(experiment, cell, target, setting(), &exits).await?,
        Reached::Regions(target) => here(experiment, cell, target, setting(), &exits).await?,
        #[cfg(feature = "kubectl")]
        Reached::Kubernetes(running) => {
            let on_progress = progress.watch();
            let asked = kubernetes::RunRequest { cell, seed, folder, dir: &dir, stop, say: &say, on_progress };
            running.run(asked).await?
        }
    };
    if let Some(record) = &record {
        folder.finish(record, &dir, &cell.spec)?;
    }
    Ok(record)
}

/// Does one run from this process.
async fn here(
    experiment: &Experiment,
    cell: &Cell,
    target: &impl Target,
    setting: Setting<'_>,
    exits: &Exits,
) -> Result<Option<RunRecord>, Failure> {
    let (dir, seed, stop) = (setting.dir, setting.seed, Arc::clone(&setting.stop));
    exits.forget();
    let mut performed = perform(&cell.spec, target, setting).await.map_err(|error| failure(&error, cell))?;
    if stop.load(Ordering::Relaxed) {
        return Ok(None);
    }
    performed.trouble.extend(exits.unasked(&cell.spec));
    let with_figures = experiment.grid.cells.len() == 1;
    let nodes = client_addresses(target);
    let record = tokio::task::block_in_place(|| RunRecord::measure(cell, seed, dir, &nodes, &performed, with_figures));
    record.map(Some).map_err(|error| Failure::failed(error.to_string()))
}

fn failure(error: &PerformError, cell: &Cell) -> Failure {
    let refusal = match error {
        PerformError::Load(LoadError::Unreachable { last, .. }) => Refusal::of(last),
        _ => None,
    };
    Failure::failed(format!("cell {}: {error}", cell.name)).hint(refusal.map(refusal_hint).unwrap_or_default())
}

/// Asks the run to stop at the first signal, and returns at the second.
async fn twice(signals: &mut Signals, stop: &AtomicBool, progress: &Progress) {
    signals.next().await;
    stop.store(true, Ordering::Relaxed);
    progress.say("stopping: ending the current run and the nodes; Ctrl-C again ends the command at once");
    signals.next().await;
}

/// The command that continues a folder.
fn resume(path: &Path) -> String {
    format!(
        "driftkv lab run --resume {}{}",
        style::shell(path.as_os_str().as_encoded_bytes()),
        program::credentials_flag()
    )
}

/// Writes the report, and prints a summary.
fn conclude(
    experiment: &Experiment,
    folder: &Folder,
    records: &[RunRecord],
    is_stopped: bool,
) -> Result<Verdict, Failure> {
    let path = folder.path();
    let again = resume(path);
    if records.is_empty() {
        return Err(Failure::failed("stopped before the first run was over").hint(format!("Continue with: {again}")));
    }
    let reported = reporting::build(experiment, records, &folder.about());
    let written = reported.write(path);
    written.map_err(|error| Failure::failed(error.to_string()))?;
    style::print(summary(&reported, path))?;
    if is_stopped {
        let left = driftkv_lab::experiment::runs(experiment) - records.len() as u64;
        let why = format!("stopped with {} left; the report covers the finished ones", style::count(left, "run"));
        return Err(Failure::failed(why).hint(format!("Continue with: {again}")));
    }
    Ok(reported.report.outcome)
}

fn summary(reported: &reporting::FullReport, path: &Path) -> String {
    let paint = Paint::stdout();
    let report = &reported.report;
    let mut out = format!("\n{}\n", paint.bold(&one_line(&report.title)));
    for answer in &report.answers {
        out += &format!("  {}\n", one_line(answer));
    }
    out += "\n";
    let row = |row: &Expectation| {
        let Expectation { expression, measured, interval, cell, outcome, .. } = row.clone();
        vec![word(outcome).to_owned(), expression, measured, interval, cell]
    };
    let rows: Vec<Vec<String>> = report.expectations.iter().take(EXPECTATIONS_SHOWN).map(row).collect();
    if !rows.is_empty() {
        out += &style::table(paint, &["", "EXPECTED", "MEASURED", "95 %", "CELL"], &rows);
    }
    if report.expectations.len() > rows.len() {
        out += &format!("and {} more: see the report\n", report.expectations.len() - rows.len());
    }
    for warning in report.warnings.iter().take(EXPECTATIONS_SHOWN) {
        out += &format!("{}\n", paint.yellow(&one_line(&format!("warning: {warning}"))));
    }
    out + &format!("\nreport: {}\n", one_line(&path.join("report.html").display().to_string()))
}

fn word(outcome: Verdict) -> &'static str {
    match outcome {
        Verdict::Holds => "holds",
        Verdict::Unknown => "unknown",
        Verdict::Violated => "VIOLATED",
    }
}

const EXPECTATIONS_SHOWN: usize = 20;
