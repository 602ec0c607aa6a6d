//! Judges the expectations of the file, and what every run promises.

use driftkv_judge::Verdict;

use super::{FEW, Pooled, capital};
use crate::experiment::expression::{Expression, Known};
use crate::experiment::read::Experiment;
use crate::experiment::schedule;
use crate::experiment::spec::ExpectSpec;
use crate::metrics::{self, Metric};
use crate::report::model::Expectation;

/// An expectation as files and programs name it, and the same in words.
type Row = (Expectation, Expectation);

/// Judges the expectations for all cells, then those of each slice.
pub(super) fn of_cells(experiment: &Experiment, pooled: &[Pooled<'_>]) -> Vec<Row> {
    let mut rows = Vec::new();
    for expect in &experiment.spec.expect {
        rows.extend(of_some(expect, pooled.iter().collect(), "all", pooled.len()));
    }
    for (index, slice) in experiment.grid.slices.iter().enumerate() {
        let of_slice = pooled.iter().filter(|pooled| pooled.cell.slices.contains(&index)).collect::<Vec<_>>();
        for expect in &slice.spec.expect {
            rows.extend(of_some(expect, of_slice.clone(), &slice.spec.name, pooled.len()));
        }
    }
    rows
}

/// Judges `cells`, which are called `place` together. The experiment has `cell_count` cells in all.
fn of_some(expect: &ExpectSpec, mut cells: Vec<&Pooled<'_>>, place: &str, cell_count: usize) -> Vec<Row> {
    cells.retain(|pooled| expect.when.as_ref().is_none_or(|when| judge(when, pooled) == Verdict::Holds));
    let row = |row: Expectation, cells: &[&Pooled<'_>]| (row.clone(), worded(expect, row, cells, cell_count));
    let rows: Vec<Row> = cells.iter().map(|pooled| row(of_one(expect, pooled), &[pooled])).collect();
    if cells.is_empty() {
        let why = "no cell fits its condition".to_owned();
        return vec![row(Expectation { cell: place.to_owned(), outcome: Verdict::Unknown, why, ..empty(expect) }, &[])];
    }
    let failed: Vec<Row> = rows.iter().filter(|(row, _)| row.outcome != Verdict::Holds).cloned().collect();
    match (rows.as_slice(), failed.is_empty()) {
        ([_], _) => rows,
        (_, true) => {
            let (cell, measured) = (format!("{place}: each of {}", rows.len()), worst(expect, &cells, Metric::text));
            vec![row(Expectation { cell, measured, ..empty(expect) }, &cells)]
        }
        (_, false) => failed,
    }
}

/// `row` for people. It is about `cells`.
fn worded(expect: &ExpectSpec, row: Expectation, cells: &[&Pooled<'_>], cell_count: usize) -> Expectation {
    let condition = expect.when.as_ref().map_or_else(String::new, |when| format!(" where {}", when.describe()));
    let cell = match cells.len() {
        0 => format!("no setting{condition}"),
        _ if cell_count == 1 => String::new(),
        count if count == cell_count && count > 2 => format!("all {count} settings"),
        1..=FEW => cells.iter().map(|cell| cell.title.as_str()).collect::<Vec<_>>().join(" and "),
        count => format!("{count} settings{condition}"),
    };
    let missing = cells.first().map(|cell| missing(expect, cell)).unwrap_or_default();
    let missing: Vec<String> = missing.into_iter().map(metrics::label).collect();
    let why = if missing.is_empty() { String::new() } else { format!("Not measured: {}", missing.join("; ")) };
    let measured = match cells {
        [only] => {
            let value = |name: &str| Some(only.metrics.get(name)?.counted_text(name));
            expect.that.names().into_iter().filter_map(value).collect::<Vec<_>>().join(", ")
        }
        _ => worst(expect, cells, Metric::value_text),
    };
    Expectation { expression: capital(&expect.that.describe()), cell, measured, why, ..row }
}

/// The names in the expectation that the cell has no value for.
fn missing<'a>(expect: &'a ExpectSpec, pooled: &Pooled<'_>) -> Vec<&'a str> {
    expect.that.names().into_iter().filter(|name| look_up(pooled, name).is_none()).collect()
}

fn empty(expect: &ExpectSpec) -> Expectation {
    Expectation {
        expression: text(expect),
        cell: String::new(),
        measured: String::new(),
        interval: String::new(),
        outcome: Verdict::Holds,
        why: String::new(),
    }
}

fn text(expect: &ExpectSpec) -> String {
    match &expect.when {
        Some(when) => format!("{} where {when}", expect.that),
        None => expect.that.to_string(),
    }
}

/// The range over `cells` of the first measured metric in the expectation.
fn worst(expect: &ExpectSpec, cells: &[&Pooled<'_>], text: fn(&Metric, &str) -> String) -> String {
    let names = expect.that.names();
    let of = |name: &str| -> Option<String> {
        let mut values: Vec<_> = cells.iter().filter_map(|pooled| pooled.metrics.get(name)).collect();
        values.sort_by(|a, b| a.value.total_cmp(&b.value));
        let (first, last) = (values.first()?, values.last()?);
        let (least, most) = (text(first, name), text(last, name));
        Some(if least == most { least } else { format!("{least} to {most}") })
    };
    names.into_iter().find_map(of).unwrap_or_default()
}

fn of_one(expect: &ExpectSpec, pooled: &Pooled<'_>) -> Expectation {
    let names = expect.that.names();
    let measured: Vec<(&str, &Metric)> =
        names.iter().filter_map(|name| Some((*name, pooled.metrics.get(*name)?))).collect();
    let describe = |text: &dyn Fn(&str, &Metric) -> String| {
        let texts: Vec<String> = measured.iter().map(|(name, metric)| text(name, metric)).collect();
        texts.join(", ")
    };
    let missing = missing(expect, pooled);
    let why = if missing.is_empty() { String::new() } else { format!("not measured: {}", missing.join(", ")) };
    Expectation {
        cell: pooled.cell.name.clone(),
        measured: describe(&|name, metric| metric.text(name)),
        interval: describe(&|name, metric| metric.interval_text(name)),
        outcome: judge(&expect.that, pooled),
        why,
        ..empty(expect)
    }
}

fn judge(expression: &Expression, pooled: &Pooled<'_>) -> Verdict {
    expression.judge(&|name| look_up(pooled, name))
}

/// The value of a metric, an axis or a setting. A label that is no number has a value of its own, so that
/// it equals only itself. Names without a dot are no metrics, and `read` has found all other words to be
/// labels.
fn look_up(pooled: &Pooled<'_>, name: &str) -> Option<Known> {
    if let Some(metric) = pooled.metrics.get(name) {
        return Some(Known { value: metric.value, is_at_least: metric.is_at_least });
    }
    let exactly = |value: f64| Known { value, is_at_least: false };
    let axis = pooled.cell.axes.iter().find(|(axis, _)| axis == name);
    let axis = axis.map(|(_, label)| label.parse().unwrap_or_else(|_| of_word(label)));
    let setting = || {
        let (_, read) = schedule::SETTINGS.into_iter().find(|(setting, _)| *setting == name)?;
        read(&pooled.cell.spec).map(f64::from)
    };
    axis.or_else(setting).or_else(|| (!name.contains('.')).then(|| of_word(name))).map(exactly)
}

fn of_word(word: &str) -> f64 {
    let hash = word.bytes().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    f64::from(hash)
}

/// Adds up each promise over all runs.
pub(super) fn promises(pooled: &[Pooled<'_>]) -> Vec<Expectation> {
    let runs: Vec<_> = pooled.iter().flat_map(|pooled| &pooled.runs).collect();
    let mut rows: Vec<Expectation> = Vec::new();
    let mut seen: Vec<&str> = Vec::new();
    for promise in runs.iter().flat_map(|run| &run.promises) {
        if seen.contains(&promise.what.as_str()) {
            continue;
        }
        seen.push(&promise.what);
        let of_all = || runs.iter().flat_map(|run| run.promises.iter().map(move |other| (run, other)));
        let same: Vec<_> = of_all().filter(|(_, other)| other.what == promise.what).collect();
        let (broken, of) = same.iter().fold((0, 0), |(broken, of), (_, one)| (broken + one.broken, of + one.of));
        let outcome = same.iter().map(|(_, one)| one.outcome).max().unwrap_or_default();
        let worst = same.iter().find(|(_, one)| one.outcome == outcome && outcome != Verdict::Holds);
        let place = worst.map(|(run, one)| {
            let note = if one.note.is_empty() { String::new() } else { format!(": {}", one.note) };
            format!("first in cell {}, seed {}{note}", run.cell, run.seed)
        });
        rows.push(Expectation {
            expression: format!("promised: {}", promise.what),
            cell: format!(
                "{}{} of {} runs",
                if same.len() < runs.len() { "promised in " } else { "" },
                same.len(),
                runs.len()
            ),
            measured: format!("broken {broken} of {of} times"),
            interval: String::new(),
            outcome,
            why: place.unwrap_or_default(),
        });
    }
    rows
}
