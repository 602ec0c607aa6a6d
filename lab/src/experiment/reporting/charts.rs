//! Draws the slices of a grid. One axis gives lines with intervals, two axes give a heat map with
//! numbers. Each figure shows one unit, so none needs a second y axis.

use super::{Pooled, capital};
use crate::experiment::grid::Slice;
use crate::experiment::read::Experiment;
use crate::metrics::{self, Metric, unit_word};
use crate::report::model::{HeatCell, Point, Series, Style};
use crate::report::{Axis, Figure, Kind, Scale};

/// The charts of all slices.
pub(super) fn all(experiment: &Experiment, pooled: &[Pooled<'_>]) -> Vec<Figure> {
    let slices = experiment.grid.slices.iter();
    slices.flat_map(|slice| slice.spec.charts.iter().filter_map(|metric| chart(slice, metric, pooled))).collect()
}

/// The rows of the slice's table that ask to be drawn, as bars. `None` if there are none.
pub(super) fn of_rows(slice: &Slice, pooled: &[Pooled<'_>]) -> Option<Figure> {
    let rows = || slice.spec.table.iter().filter(|row| row.draw);
    let unit = unit_word(&rows().next()?.show);
    let series = rows().map(|row| {
        let points = slice.places.iter().enumerate().filter_map(|(index, (_, cell))| {
            let metric = pooled.get(*cell)?.metrics.get(&row.show)?;
            let y = Some(metric.value * scale(&row.show));
            Some(Point { x: index as f64, y, is_at_least: metric.is_at_least, ..Point::default() })
        });
        Series { name: row.ask.clone(), points: points.collect(), style: Style::Line }
    });
    let axis = |label: &str| Axis { label: label.to_owned(), scale: Scale::Linear };
    Some(Figure {
        id: format!("{}-bars", slice.spec.name),
        title: slice.spec.title.clone(),
        says: "Over all repetitions.".to_owned(),
        x: axis(""),
        y: axis(unit),
        bands: Vec::new(),
        kind: Kind::Bars { categories: slice.labels.first()?.clone(), series: series.collect() },
    })
}

/// Draws one metric of a slice. Returns `None` if no cell measured it.
fn chart(slice: &Slice, metric: &str, pooled: &[Pooled<'_>]) -> Option<Figure> {
    let measured: Vec<(&Vec<usize>, &Metric)> = slice
        .places
        .iter()
        .filter_map(|(place, cell)| Some((place, pooled.get(*cell)?.metrics.get(metric)?)))
        .collect();
    if measured.is_empty() {
        return None;
    }
    let axis = |index: usize| slice.spec.axes.get(index).map(|axis| axis.name.clone()).unwrap_or_default();
    let (kind, y) = match slice.labels.as_slice() {
        [columns, rows] => (heat(metric, columns, rows, &measured), Axis { label: axis(1), scale: Scale::Linear }),
        [labels] => (line(metric, labels, &measured), Axis { label: label(metric), scale: Scale::Linear }),
        _ => return None,
    };
    Some(Figure {
        id: format!("{}-{}", slice.spec.name, metric.replace(['.', '_'], "-")),
        title: format!("{}: {}", slice.spec.title, metrics::label(metric)),
        says: says(metric, slice.labels.len(), measured.iter().any(|(_, value)| value.interval.is_some())),
        x: Axis { label: axis(0), scale: Scale::Linear },
        y,
        bands: Vec::new(),
        kind,
    })
}

fn says(metric: &str, axes: usize, has_intervals: bool) -> String {
    let what = meaning(metric);
    match axes {
        1 if !has_intervals => format!("{what}, at each setting."),
        1 if unit_word(metric) == "%" => {
            format!("{what}, at each setting. A whisker shows where the true share lies with 95 % confidence.")
        }
        1 => format!(
            "{what}, at each setting. A whisker shows how much repetitions differ, or how sure a single run is."
        ),
        _ => format!("{what}, at each combination. The second line of a cell has the counts or the interval."),
    }
}

/// Explains the metrics whose words are terms of the trade.
fn meaning(metric: &str) -> String {
    let parts: Vec<&str> = metric.split('.').collect();
    match parts.as_slice() {
        ["staleness", "rate"] => "Reads that missed a write which was acknowledged before they began".to_owned(),
        ["staleness", "age", which] => {
            format!(
                "How old stale reads were ({}), from the end of the first write that they missed",
                percentile(which)
            )
        }
        ["availability", "ratio"] => "Requests that were answered in time".to_owned(),
        ["throughput", "ok_per_s"] => "Completed operations per second".to_owned(),
        [from @ ("latency" | "service"), kind, which] => {
            let kind = if *kind == "all" { "operation" } else { kind };
            let from = if *from == "latency" { "due" } else { "sent" };
            format!("Time of each {kind} from when it was {from} to its end ({})", percentile(which))
        }
        _ => capital(&metrics::label(metric)),
    }
}

/// Turns `p999_ms` into `99.9 % took no longer`.
fn percentile(which: &str) -> String {
    let digits = which.trim_start_matches('p').trim_end_matches("_ms");
    match digits.split_at_checked(2) {
        _ if digits == "max" => "the longest".to_owned(),
        Some((whole, part)) if !part.is_empty() => format!("{whole}.{part} % took no longer"),
        _ => format!("{digits} % took no longer"),
    }
}

fn line(metric: &str, labels: &[String], measured: &[(&Vec<usize>, &Metric)]) -> Kind {
    let numbers: Option<Vec<f64>> = labels.iter().map(|label| label.parse().ok()).collect();
    let scale = scale(metric);
    let points = measured.iter().filter_map(|(place, value)| {
        let index = *place.first()?;
        let x = numbers.as_ref().map_or(Some(index as f64), |numbers| numbers.get(index).copied())?;
        let (lo, hi) = value.interval.unzip();
        let (lo, hi) = (lo.map(|lo| lo * scale), hi.map(|hi| hi * scale));
        Some(Point { x, y: Some(value.value * scale), lo, hi, is_at_least: value.is_at_least })
    });
    let series = vec![Series { name: String::new(), points: points.collect(), style: Style::Line }];
    match numbers {
        Some(_) => Kind::Lines { series },
        None => Kind::Bars { categories: labels.to_vec(), series },
    }
}

fn heat(metric: &str, columns: &[String], rows: &[String], measured: &[(&Vec<usize>, &Metric)]) -> Kind {
    let cell = |(place, value): &(&Vec<usize>, &Metric)| {
        let [column, row] = place.as_slice() else { return None };
        let second = match value.share {
            Some((hits, all)) => format!("{hits} of {all}"),
            None => value.interval_text(metric),
        };
        let first = value.value_text(metric);
        Some(HeatCell { column: *column, row: *row, value: value.value * scale(metric), text: vec![first, second] })
    };
    Kind::Heat { columns: columns.to_vec(), rows: rows.to_vec(), cells: measured.iter().filter_map(cell).collect() }
}

/// The factor between a measurement and its axis. Shares are drawn in percent.
fn scale(metric: &str) -> f64 {
    if unit_word(metric) == "%" { 100.0 } else { 1.0 }
}

/// The metric in words, with its unit.
fn label(metric: &str) -> String {
    match (metrics::label(metric), unit_word(metric)) {
        (words, "") => words,
        (words, "/s") => format!("{words} (1/s)"),
        (words, unit) => format!("{words} ({unit})"),
    }
}
