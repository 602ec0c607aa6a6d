//! Checks the names in expectations and charts before anything starts. Otherwise a misspelt name
//! would show only after all runs, as not measured.
//! A name is known if it is a metric that the runs of its cells measure, an axis, a label of an axis, or a
//! setting (`schedule::SETTINGS`).

use driftkv_load::faults::sides;
use driftkv_load::plan::{Action, Shape};
use driftkv_proto::faults::{Cut, Fault};

use crate::experiment::grid::Grid;
use crate::experiment::refused::Refused;
use crate::experiment::spec::{ExpectSpec, SliceSpec, Spec};
use crate::experiment::{regions, schedule};
use crate::metrics;

/// Refuses the first name that none of its cells can have.
pub(super) fn check(spec: &Spec, grid: &Grid) -> Result<(), Refused> {
    let all: Vec<&Spec> = grid.cells.iter().map(|cell| &cell.spec).collect();
    let axes = |slice: &SliceSpec| slice.axes.iter().map(|axis| axis.name.clone()).collect::<Vec<_>>();
    let labels = grid.slices.iter().flat_map(|slice| slice.labels.iter().flatten().cloned());
    let every_axis: Vec<String> = spec.grid.iter().flat_map(axes).chain(labels).collect();
    check_expect("expect", &spec.expect, &all, &every_axis)?;
    for (index, slice) in spec.grid.iter().enumerate() {
        let cells: Vec<&Spec> =
            grid.cells.iter().filter(|cell| cell.slices.contains(&index)).map(|cell| &cell.spec).collect();
        check_expect(&format!("grid.{index}.expect"), &slice.expect, &cells, &every_axis)?;
        let rows = slice.table.iter().map(|row| &row.show);
        for (field, names) in [("charts", slice.charts.iter().collect::<Vec<_>>()), ("table", rows.collect())] {
            for (number, name) in names.into_iter().enumerate() {
                let at = format!("grid.{index}.{field}");
                measured(name, &cells).map_err(|why| Refused::at(&format!("{at}.{number}"), format!("{at}: {why}")))?;
            }
        }
        let mut units = slice.table.iter().filter(|row| row.draw).map(|row| metrics::unit_word(&row.show));
        if units.next().is_some_and(|first| units.any(|unit| unit != first)) {
            let at = format!("grid.{index}.table");
            return Err(Refused::at(
                &at,
                format!("{at}: the rows with `draw` share an axis, so they need the same unit"),
            ));
        }
        if !slice.table.is_empty() && slice.axes.len() != 1 {
            let at = format!("grid.{index}.table");
            return Err(Refused::at(
                &at,
                format!("{at}: a table needs exactly one axis, whose points are its columns"),
            ));
        }
    }
    Ok(())
}

fn check_expect(place: &str, expect: &[ExpectSpec], cells: &[&Spec], axes: &[String]) -> Result<(), Refused> {
    for (index, one) in expect.iter().enumerate() {
        for expression in std::iter::once(&one.that).chain(&one.when) {
            let is_setting = |name: &str| schedule::SETTINGS.iter().any(|(setting, _)| *setting == name);
            let is_free = |name: &&str| !is_setting(name) && !axes.iter().any(|axis| axis == name);
            for name in expression.names().into_iter().filter(is_free) {
                measured(name, cells).map_err(|why| {
                    Refused::at(&format!("{place}.{index}"), format!("{place}: `{expression}`: {why}"))
                })?;
            }
        }
    }
    Ok(())
}

/// Checks that at least one of `cells` measures `name`.
fn measured(name: &str, cells: &[&Spec]) -> Result<(), String> {
    let mut why = None;
    for spec in cells {
        match missing(name, spec) {
            None => return Ok(()),
            Some(first) => why = why.or(Some(first)),
        }
    }
    Err(why.unwrap_or_else(|| format!("no cell measures `{name}`")))
}

fn missing(name: &str, spec: &Spec) -> Option<String> {
    let phases: Vec<&str> = spec.phases.iter().map(|phase| phase.name.as_str()).collect();
    metrics::unknown(name, &phases).or_else(|| no_side(name, spec)).or_else(|| {
        let what = not_asked(name, spec)?;
        Some(format!("`{name}` is measured only with {what}, which this file does not have"))
    })
}

/// If `name` is about a side of a partition, says why no partition has this side. `None` means that
/// there is such a side, or that the names of the nodes are not known yet.
fn no_side(name: &str, spec: &Spec) -> Option<String> {
    let wanted = name.strip_prefix("availability.side.")?.strip_suffix(".ratio")?;
    let windows = schedule::windows(spec, spec.seed, "0").ok()?;
    let is_cut = |fault: &Fault| matches!(fault, Fault::Partition(Cut::Groups(_)));
    if !windows.iter().any(|window| window.experiment.faults.iter().any(is_cut)) {
        return Some(format!("`{name}` is measured only where a phase has a partition with `groups`"));
    }
    let members = schedule::members(spec)?;
    let mut names: Vec<String> =
        windows.iter().flat_map(|window| sides(&window.experiment.faults, &members)).map(|side| side.name).collect();
    names.dedup();
    let is_there = names.iter().any(|side| side == wanted);
    (!is_there).then(|| format!("`{name}`: no partition makes a side `{wanted}`; there are {}", names.join(", ")))
}

fn has_region_cut(spec: &Spec) -> bool {
    let windows = schedule::windows(spec, spec.seed, "0").unwrap_or_default();
    windows.iter().flat_map(|window| &window.experiment.faults).any(|fault| matches!(fault, Fault::RegionCut { .. }))
}

/// The setting that is missing for `name` to be measured. `None` if nothing is missing.
fn not_asked(name: &str, spec: &Spec) -> Option<String> {
    let measure = &spec.measure;
    let is_closed = spec.load.rate.is_none() && spec.load.arrivals == Shape::Constant;
    let mut parts = name.split('.');
    let (first, second) = (parts.next()?, parts.next()?);
    let lacks = |is_asked: bool, what: &str| (!is_asked).then(|| what.to_owned());
    match (first, second) {
        ("phase", _) if parts.next() == Some("regions") => lacks(regions::has_two(spec), "`cluster.twoRegions`"),
        ("regions", what) => lacks(regions::has_two(spec), "`cluster.twoRegions`").or_else(|| match what {
            "differing" => lacks(measure.lost_writes.is_some(), "`measure.lostWrites`"),
            "catch_up_s" => lacks(has_region_cut(spec), "a fault `region-cut`"),
            _ => None,
        }),
        ("convergence", "live") => lacks(measure.live_convergence.is_some(), "`measure.liveConvergence`"),
        ("convergence", _) => lacks(measure.convergence.is_some(), "`measure.convergence`"),
        ("visibility", _) => lacks(measure.visibility.is_some(), "`measure.visibility`"),
        ("written" | "lost" | "late" | "wrong", _) => lacks(measure.lost_writes.is_some(), "`measure.lostWrites`"),
        ("maps", "final") => lacks(spec.workload.mix.has_maps(), "`count`, `add` or `remove` in `workload.mix`")
            .or_else(|| lacks(measure.lost_writes.is_some(), "`measure.lostWrites`")),
        ("maps", _) => lacks(spec.workload.mix.count > 0, "`count` in `workload.mix`"),
        ("throughput", "offered_per_s") => lacks(!is_closed, "a `load.rate`"),
        ("latency" | "service" | "availability", kind) => {
            let kind = Action::ALL.into_iter().find(|action| action.name() == kind)?;
            lacks(spec.workload.mix.share(kind) > 0, &format!("`{}` in `workload.mix`", kind.name()))
        }
        _ => None,
    }
}
