//! The tables at the end of a report, and the names that files use for what the page says in words.
//! Invariant: the number of columns does not grow with the number of runs or cells.

use std::collections::BTreeSet;

use super::{Pooled, capital};
use crate::experiment::read::Experiment;
use crate::metrics::{self, Metric};
use crate::report::model::Table;

/// The columns of the table of cells, as far as they were measured.
const COLUMNS: [&str; 6] = [
    "staleness.rate",
    "availability.ratio",
    "latency.get.p50_ms",
    "latency.get.p99_ms",
    "latency.put.p50_ms",
    "latency.put.p99_ms",
];

/// For one cell a table of all measurements, for a grid the most important ones of each cell.
pub(super) fn tables(pooled: &[Pooled<'_>]) -> Vec<Table> {
    match pooled {
        [only] => vec![of_one(only)],
        many => vec![of_many(many)],
    }
}

fn of_one(only: &Pooled<'_>) -> Table {
    let has_many = only.runs.len() > 1;
    let row = |(name, metric): (&String, &Metric)| {
        let each =
            only.runs.iter().map(|run| run.metrics.get(name).map_or("–".to_owned(), |one| one.value_text(name)));
        let each = has_many.then(|| each.collect::<Vec<_>>().join(", "));
        [capital(&metrics::label(name)), metric.text(name), metric.interval_text(name)]
            .into_iter()
            .chain(each)
            .collect()
    };
    let head = ["Measurement", "Value", "95 % interval"].into_iter().chain(has_many.then_some("In each run"));
    let pooling = if has_many { "Shares and counts cover all runs. Most other values are their median. " } else { "" };
    Table {
        title: "Everything that was measured".to_owned(),
        says: format!("{pooling}The manual defines each measurement under “Measurements”."),
        head: head.map(str::to_owned).collect(),
        rows: only.metrics.iter().map(row).collect(),
    }
}

fn of_many(pooled: &[Pooled<'_>]) -> Table {
    let row = |cell: &Pooled<'_>| {
        let metric = |name: &str| cell.metrics.get(name).map_or_else(|| "–".to_owned(), |metric| metric.text(name));
        [cell.title.clone()].into_iter().chain(columns(pooled).map(metric)).collect()
    };
    Table {
        title: "All settings".to_owned(),
        says: "Over all repetitions. “>=” marks a lower bound, because some requests got no answer. cells.csv has every measurement of every setting.".to_owned(),
        head: ["Setting".to_owned()]
            .into_iter()
            .chain(columns(pooled).map(|name| capital(&metrics::label(name))))
            .collect(),
        rows: pooled.iter().map(row).collect(),
    }
}

fn columns<'a>(pooled: &'a [Pooled<'_>]) -> impl Iterator<Item = &'static str> + 'a {
    COLUMNS.into_iter().filter(|name| pooled.iter().any(|cell| cell.metrics.contains_key(*name)))
}

/// The words of the page, each with its name in files: every metric that was measured, and the folders of a grid.
pub(super) fn names(experiment: &Experiment, pooled: &[Pooled<'_>]) -> Vec<(String, String)> {
    let rows = experiment.grid.slices.iter().flat_map(|slice| &slice.spec.table);
    let asked = rows.map(|row| (row.ask.clone(), row.show.clone()));
    let measured: BTreeSet<&String> = pooled.iter().flat_map(|cell| cell.metrics.keys()).collect();
    let measured = measured.into_iter().map(|name| (capital(&metrics::label(name)), name.clone()));
    let folders =
        pooled.iter().map(|cell| (format!("The runs of “{}”", cell.title), format!("cells/{}", cell.cell.name)));
    asked.chain(measured).chain(folders).collect()
}
