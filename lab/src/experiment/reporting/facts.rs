//! The settings of an experiment in words.
//! Invariant: where a few cells differ, each value stands on a line of its own, with the cells that have it.

use driftkv_load::plan::{Arrivals, Pace, Reads};

use super::{FEW, Pooled};
use crate::experiment::explain::{axes, in_regions, trouble};
use crate::experiment::read::Experiment;
use crate::experiment::record::About;
use crate::experiment::schedule;
use crate::experiment::spec::Spec;

/// Of more different values, only the number is shown.
const VALUES_MAX: usize = 8;

/// Facts about the experiment and where it ran, as pairs of name and value.
pub(super) fn facts(experiment: &Experiment, pooled: &[Pooled<'_>], about: &About) -> Vec<(String, String)> {
    let spec = &experiment.spec;
    let each = |describe: &dyn Fn(&Spec) -> String| of_each(pooled, describe);
    let slices = experiment.grid.slices.iter();
    let varied = slices.map(|slice| ("varied".to_owned(), format!("{}: {}", slice.spec.title, axes(slice))));
    let nodes = |spec: &Spec| {
        schedule::nodes(spec).map_or_else(|| "at endpoints".to_owned(), |nodes| format!("{nodes}{}", in_regions(spec)))
    };
    let settings = [
        ("nodes", each(&nodes)),
        ("copies of each key (N)", each(&|spec| schedule::quorums(spec).n.to_string())),
        ("copies that a read waits for (R)", each(&read_quorum)),
        ("copies that a write waits for (W)", each(&|spec| schedule::quorums(spec).w.to_string())),
        ("reads", each(&|spec| reads(spec.request.read_mode).to_owned())),
        ("clients wait", each(&client_timeouts)),
        ("load", each(&load)),
        ("keys", each(&|spec| spec.workload.keys.to_string())),
    ];
    let phases = spec.phases.iter().map(|of| (format!("phase “{}”", of.name), each(&|spec| phase(spec, &of.name))));
    let runs = [("settings", pooled.len().to_string()), ("runs of each", runs(spec))];
    let owned = |(name, value): (&str, String)| (name.to_owned(), value);
    varied.chain(settings.map(owned)).chain(phases).chain(runs.map(owned)).chain(about.environment.clone()).collect()
}

fn of_each(pooled: &[Pooled<'_>], describe: &dyn Fn(&Spec) -> String) -> String {
    let mut values: Vec<(String, Vec<&str>)> = Vec::new();
    for cell in pooled {
        let value = describe(&cell.cell.spec);
        match values.iter_mut().find(|(known, _)| *known == value) {
            Some((_, titles)) => titles.push(&cell.title),
            None => values.push((value, vec![&cell.title])),
        }
    }
    let line = |(value, titles): &(String, Vec<&str>)| match titles.len() {
        _ if pooled.len() <= FEW => format!("{}: {value}", titles.join(" and ")),
        1 => format!("{value} (in 1 setting)"),
        count => format!("{value} (in {count} settings)"),
    };
    match values.as_slice() {
        [(only, _)] => only.clone(),
        many if many.len() > VALUES_MAX => format!("{} different ones, as varied above", many.len()),
        few => few.iter().map(line).collect::<Vec<_>>().join("\n"),
    }
}

/// The read mode may override R: under a leader, the node that is asked answers an eventual read from its own
/// copy, and without one, a monotonic read waits for a majority.
fn read_quorum(spec: &Spec) -> String {
    let quorums = schedule::quorums(spec);
    let count = match (schedule::has_leader(spec), spec.request.read_mode) {
        (true, Reads::Eventual) => 1,
        (false, Reads::Monotonic) => quorums.r.max(quorums.n / 2 + 1),
        _ => quorums.r,
    };
    count.to_string()
}

fn load(spec: &Spec) -> String {
    match schedule::plan(spec, spec.seed).pace {
        Pace::Open { arrivals: Arrivals::Constant { rate }, .. } => {
            format!("{rate} operations a second, evenly spaced")
        }
        Pace::Open { arrivals: Arrivals::Poisson { rate }, .. } => {
            format!("{rate} operations a second, at random times")
        }
        Pace::Open { arrivals, .. } => format!("operations on a schedule: {arrivals}"),
        Pace::Closed { .. } => format!("{} clients, each as fast as it gets answers", spec.workload.workers),
    }
}

fn reads(mode: Reads) -> &'static str {
    match mode {
        Reads::Eventual => "eventual, so a read may be older than the one before",
        Reads::Monotonic => "monotonic, so they should not go back in time",
        Reads::Linearizable => "linearizable, so they should return the newest value",
    }
}

fn client_timeouts(spec: &Spec) -> String {
    let retry = spec.request.retry.filter(|retry| !retry.is_zero());
    let retry =
        retry.map_or_else(|| "do not try again".to_owned(), |retry| format!("try again for {} s", retry.as_secs_f64()));
    format!("{} s for an answer, and {retry}", spec.request.timeout.as_secs_f64())
}

fn phase(spec: &Spec, name: &str) -> String {
    match schedule::phases(spec).into_iter().find(|(other, ..)| other == name) {
        Some((_, from, to)) => format!("{} to {} s, {}", from.as_secs_f64(), to.as_secs_f64(), trouble(spec, name)),
        None => "left out".to_owned(),
    }
}

fn runs(spec: &Spec) -> String {
    match spec.repetitions {
        1 => format!("1, with the seed {}", spec.seed),
        runs => format!("{runs}, with the seeds {} to {}", spec.seed, spec.seed + u64::from(runs) - 1),
    }
}
