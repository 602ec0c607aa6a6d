//! Turns the runs of an experiment into its report. The runs of each cell are pooled and the
//! expectations judged. The result is a page for people and files for programs.
//! Invariants: an expectation that holds in all cells is one row. Otherwise each cell where it does
//! not hold has its own row. A run with trouble makes the experiment inconclusive at best.
//!
//! Reading order:
//! - this file: the whole report.
//! - `reporting/expected.rs`: expectations and promises, and their verdicts.
//! - `reporting/promises.rs`: the promises in words, cell by cell.
//! - `reporting/harm.rs`: lost data, and the story of one lost write.
//! - `reporting/charts.rs`: the charts of slices.
//! - `reporting/leaders.rs`: who led in each cell, and when.
//! - `reporting/sentences.rs`, `facts.rs` and `tables.rs`: sentences, settings and numbers.

use std::path::Path;

use driftkv_judge::Verdict;
use driftkv_load::run_dir::FileError;

use super::grid::{Cell, Grid};
use super::read::Experiment;
use super::record::{About, RunRecord};
use super::spec::AxisSpec;
use crate::metrics::{Metrics, pool};
use crate::report::results::{CellResult, ResultsDocument, RunResult, Tool};
use crate::report::{self, CellRow, Report};

mod charts;
mod expected;
mod facts;
mod harm;
mod leaders;
mod promises;
mod sentences;
mod tables;
#[cfg(test)]
mod tests;

/// So many cells are named one by one. More are counted.
const FEW: usize = 4;

/// The complete report.
#[derive(Clone, Debug)]
pub struct FullReport {
    /// The page for people.
    pub report: Report,
    /// `results.json`, for programs.
    pub results: ResultsDocument,
    /// The rows of `cells.csv`.
    pub cells: Vec<CellRow>,
}

/// A cell with its runs and their pooled measurements.
struct Pooled<'a> {
    cell: &'a Cell,
    /// What the page calls the cell.
    title: String,
    runs: Vec<&'a RunRecord>,
    metrics: Metrics,
}

/// Builds the report of `experiment` from `records`. If runs are missing, a warning says so.
pub fn build(experiment: &Experiment, records: &[RunRecord], about: &About) -> FullReport {
    let pooled: Vec<Pooled<'_>> =
        experiment.grid.cells.iter().map(|cell| Pooled::new(experiment, cell, records)).collect();
    let (mut expectations, worded): (Vec<_>, Vec<_>) = expected::of_cells(experiment, &pooled).into_iter().unzip();
    expectations.extend(expected::promises(&pooled));
    let warnings = sentences::warnings(experiment, &pooled, |pooled| &pooled.title);
    let has_trouble = records.iter().any(|record| !record.trouble.is_empty());
    let is_whole = pooled.iter().all(|pooled| pooled.runs.len() == pooled.cell.spec.repetitions as usize);
    let worst = expectations.iter().map(|row| row.outcome).max().unwrap_or_default();
    let outcome = if has_trouble || !is_whole { worst.max(Verdict::Unknown) } else { worst };
    let report = Report {
        title: experiment.spec.name.clone(),
        question: experiment.spec.question.trim().to_owned(),
        answers: sentences::answers(experiment, &pooled, outcome, &expectations),
        side_by_side: sentences::side_by_side(experiment, &pooled),
        outcome,
        harm: harm::counts(&pooled),
        lost_write: harm::story(&pooled),
        expectations,
        worded,
        promises: promises::table(&pooled),
        warnings,
        reproduce: sentences::reproduce(experiment, about),
        caveats: sentences::caveats(),
        facts: facts::facts(experiment, &pooled, about),
        figures: figures(experiment, &pooled),
        tables: tables::tables(&pooled),
        names: tables::names(experiment, &pooled),
    };
    let results = results(experiment, &pooled, &report, about);
    let row = |pooled: &Pooled<'_>| CellRow {
        name: pooled.cell.name.clone(),
        axes: pooled.cell.axes.clone(),
        metrics: pooled.metrics.clone(),
    };
    FullReport { cells: pooled.iter().filter(|pooled| !pooled.runs.is_empty()).map(row).collect(), report, results }
}

impl FullReport {
    /// Writes all files of the report into `directory`.
    pub fn write(&self, directory: &Path) -> Result<(), FileError> {
        let file = |name: &str, text: &str| {
            let path = directory.join(name);
            driftkv_user_io::file::replace(&path, text).map_err(FileError::at(&path))
        };
        file("results.json", &self.results.text())?;
        file("cells.csv", &report::cells_csv(&self.cells))?;
        report::write(directory, &self.report)
    }
}

impl<'a> Pooled<'a> {
    fn new(experiment: &Experiment, cell: &'a Cell, records: &'a [RunRecord]) -> Self {
        let runs: Vec<&RunRecord> = records.iter().filter(|record| record.cell == cell.name).collect();
        let metrics: Vec<&Metrics> = runs.iter().map(|record| &record.metrics).collect();
        Self { cell, title: title(&experiment.grid, cell), metrics: pool(&metrics), runs }
    }
}

/// A cell by its place in its first slice, such as `R = 1, W = 2`. A label that is a word stands alone.
fn title(grid: &Grid, cell: &Cell) -> String {
    let Some(slice) = cell.slices.first().and_then(|slice| grid.slices.get(*slice)) else { return cell.name.clone() };
    let label = |(axis, (name, label)): (&AxisSpec, &(String, String))| {
        let is_word = slice.spec.axes.len() == 1 && !axis.points.is_empty() && label.starts_with(char::is_alphabetic);
        if is_word { label.clone() } else { format!("{name} = {label}") }
    };
    let labels = slice.spec.axes.iter().zip(&cell.axes).map(label).collect::<Vec<_>>().join(", ");
    if grid.slices.len() > 1 { format!("{labels} ({})", slice.spec.title) } else { labels }
}

/// For one cell the figures of its worst run, for a grid the charts of its slices. A few cells also show the figures
/// that their runs have kept.
fn figures(experiment: &Experiment, pooled: &[Pooled<'_>]) -> Vec<report::Figure> {
    match pooled {
        [only] => of_worst_run(only),
        many => {
            let of_cell = |(index, cell): (usize, &Pooled<'_>)| {
                let named = |figure: report::Figure| report::Figure {
                    id: format!("{}-{index}", figure.id),
                    title: format!("{}: {}", figure.title, cell.title),
                    ..figure
                };
                of_worst_run(cell).into_iter().map(named).collect::<Vec<_>>()
            };
            let kept = many.iter().enumerate().filter(|_| many.len() <= FEW).flat_map(of_cell);
            kept.chain(leaders::figures(experiment, many)).chain(charts::all(experiment, many)).collect()
        }
    }
}

fn of_worst_run(cell: &Pooled<'_>) -> Vec<report::Figure> {
    let worst = cell.runs.iter().max_by_key(|record| (record.outcome, std::cmp::Reverse(record.seed)));
    let Some(worst) = worst else { return Vec::new() };
    let more = if cell.runs.len() > 1 { format!(" This is the run with seed {}.", worst.seed) } else { String::new() };
    let with_seed =
        |figure: &report::Figure| report::Figure { says: format!("{}{more}", figure.says), ..figure.clone() };
    worst.figures.iter().map(with_seed).collect()
}

fn results(experiment: &Experiment, pooled: &[Pooled<'_>], report: &Report, about: &About) -> ResultsDocument {
    let run = |record: &RunRecord| RunResult {
        seed: record.seed,
        directory: format!("cells/{}/seed-{}", record.cell, record.seed),
        outcome: record.outcome,
        metrics: record.metrics.clone(),
    };
    let cell = |pooled: &Pooled<'_>| CellResult {
        name: pooled.cell.name.clone(),
        axes: pooled.cell.axes.iter().cloned().collect(),
        metrics: pooled.metrics.clone(),
        runs: pooled.runs.iter().map(|record| run(record)).collect(),
    };
    ResultsDocument {
        schema_version: 1,
        experiment: experiment.spec.name.clone(),
        run_id: Some(format!("{}-{}", experiment.spec.name, about.started_unix_ms)),
        tool: Tool {
            name: "driftkv".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            // Release builds set this variable. Asking git in each build would recompile this file
            // after every commit.
            git: option_env!("DRIFTKV_GIT").map(str::to_owned),
        },
        started_unix_ms: about.started_unix_ms,
        seed: experiment.spec.seed,
        spec: experiment.resolved.clone(),
        environment: about.environment.iter().cloned().collect(),
        outcome: report.outcome,
        expectations: report.expectations.clone(),
        cells: pooled.iter().map(cell).collect(),
        warnings: sentences::warnings(experiment, pooled, |pooled| &pooled.cell.name),
    }
}

fn capital(words: &str) -> String {
    let mut letters = words.chars();
    letters.next().map_or_else(String::new, |first| first.to_uppercase().chain(letters).collect())
}
