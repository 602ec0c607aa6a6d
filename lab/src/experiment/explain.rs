//! Describes an experiment in words: what will happen, how often, and how long it takes.

use std::fmt::Write as _;
use std::time::Duration;

use driftkv_load::plan::Action;
use serde_json::Value;

use super::grid::Slice;
use super::read::Experiment;
use super::spec::{Keep, Spec};
use super::{regions, schedule};

/// What each run needs besides its load: starting a cluster, agreeing and judging. Measured on two
/// cores.
const OVERHEAD: Duration = Duration::from_millis(2_500);

/// Describes `experiment` in lines for a terminal.
pub fn explain(experiment: &Experiment) -> String {
    let Experiment { spec, grid, .. } = experiment;
    let mut out = format!("{}: {}\n\n", spec.name, spec.question.trim());
    let runs = runs(experiment);
    match grid.cells.as_slice() {
        [cell] => out += &one(&cell.spec),
        cells => {
            if let Some(first) = cells.first() {
                out += &format!("The first of {} cells, {}:\n", cells.len(), first.name);
                out += &one(&first.spec);
            }
            out += "\nSlices:\n";
            for slice in &grid.slices {
                let _ = writeln!(out, "  {}: {} ({} cells)", slice.spec.name, axes(slice), slice.places.len());
            }
        }
    }
    let _ = writeln!(
        out,
        "\nRuns: {}, one after the other: {} of load, {} in all.",
        count(runs, "run"),
        words(load(experiment)),
        words(estimate(experiment))
    );
    let _ = write!(out, "{}", expectations(experiment));
    if spec.histories == Keep::Violated {
        out += "Only histories of runs that break a promise, or may have broken one, are kept.\n";
    }
    out
}

/// The number of runs over all cells.
pub fn runs(experiment: &Experiment) -> u64 {
    experiment.grid.cells.iter().map(|cell| u64::from(cell.spec.repetitions)).sum()
}

/// The approximate duration of the whole experiment.
pub fn estimate(experiment: &Experiment) -> Duration {
    load(experiment) + OVERHEAD * u32::try_from(runs(experiment)).unwrap_or(u32::MAX)
}

fn load(experiment: &Experiment) -> Duration {
    experiment.grid.cells.iter().map(|cell| schedule::length(&cell.spec) * cell.spec.repetitions).sum()
}

fn one(spec: &Spec) -> String {
    let quorums = schedule::quorums(spec);
    let cluster = cluster(spec);
    let plan = schedule::plan(spec, spec.seed);
    let workload = &plan.workload;
    let mut out = format!(
        "  cluster   {cluster}, N={} R={} W={}\n  load      {}: {}, {} bytes, {}, {} with {}\n  requests  {}\n",
        quorums.n,
        quorums.r,
        quorums.w,
        plan.pace,
        mix(spec),
        workload.value_bytes,
        count(workload.keys, "key"),
        count(u64::from(workload.workers), "worker"),
        count(u64::from(workload.sessions), "session"),
        plan.request,
    );
    for (name, from, to) in schedule::phases(spec) {
        let what = trouble(spec, &name);
        let _ = writeln!(out, "  {:>5.1} s to {:>5.1} s  {name}: {what}", from.as_secs_f64(), to.as_secs_f64());
    }
    out + &afterwards(spec)
}

/// The axes of a slice with their labels, such as `R = 1, 2; W = 1, 2`.
pub(super) fn axes(slice: &Slice) -> String {
    let axes = slice.spec.axes.iter().zip(&slice.labels);
    axes.map(|(axis, labels)| format!("{} = {}", axis.name, labels.join(", "))).collect::<Vec<_>>().join("; ")
}

/// Describes the faults of a phase.
pub(super) fn trouble(spec: &Spec, phase: &str) -> String {
    let windows = schedule::windows(spec, spec.seed, "0").unwrap_or_default();
    let faults = windows.iter().filter(|window| window.phase == phase).flat_map(|window| &window.experiment.faults);
    let faults: Vec<String> = faults.map(driftkv_proto::faults::Fault::describe).collect();
    if faults.is_empty() { "nothing goes wrong".to_owned() } else { faults.join("; ") }
}

/// What follows the number of nodes if there are two regions. Otherwise it is empty.
pub(super) fn in_regions(spec: &Spec) -> String {
    let Ok(Some(delay)) = regions::delay(&spec.cluster) else { return String::new() };
    format!(" in each of the regions {} ({} ms apart)", regions::NAMES.join(" and "), delay.as_millis())
}

/// Describes how many nodes there are and where they run.
fn cluster(spec: &Spec) -> String {
    let nodes = schedule::nodes(spec).map(|nodes| count(u64::from(nodes), "node"));
    let place = spec.cluster.get("kubernetes");
    let field = |name: &str| place.and_then(|place| place.get(name)).and_then(Value::as_str);
    let space = field("namespace").map_or_else(String::new, |space| format!(", namespace {space}"));
    match (nodes, place, field("cluster")) {
        (None, ..) => "the nodes at its endpoints".to_owned(),
        (Some(nodes), None, _) => format!("{nodes}{} as processes of this machine", in_regions(spec)),
        (Some(nodes), Some(_), None) => format!("{nodes} on Kubernetes{space}, made for it and deleted afterwards"),
        (Some(nodes), Some(_), Some(name)) => format!("{nodes} of the KVCluster {name} on Kubernetes{space}"),
    }
}

fn mix(spec: &Spec) -> String {
    let mix = spec.workload.mix;
    let shares = Action::ALL.map(|action| (action.name(), mix.share(action)));
    let shares: Vec<String> =
        shares.iter().filter(|(_, share)| *share > 0).map(|(name, share)| format!("{name}={share}")).collect();
    shares.join(",")
}

fn afterwards(spec: &Spec) -> String {
    let measure = &spec.measure;
    let mut out = String::new();
    if let Some(promise) = schedule::promised(spec) {
        let names: Vec<&str> = promise.iter().map(|property| property.name()).collect();
        let what = if names.is_empty() { "only what every store promises".to_owned() } else { names.join(", ") };
        let _ = writeln!(out, "  judged    histories must keep {what}, instead of what the quorums promise");
    }
    if let Some(visibility) = &measure.visibility {
        let _ = writeln!(
            out,
            "  probes    {} in `{}`: each writes a key that no other probe is using and reads it once through another node, after one of {} delays",
            visibility.samples,
            visibility.phase,
            visibility.at.len()
        );
    }
    if let Some(live) = &measure.live_convergence {
        let deadline = words(live.deadline);
        let _ = writeln!(
            out,
            "  replicas  after the last heal, while clients go on, each must hold everything that was acknowledged before, within {deadline}"
        );
    }
    if let Some(convergence) = &measure.convergence {
        let read = if convergence.read_all { "every key is read at R=N, and then " } else { "" };
        let _ = writeln!(
            out,
            "  then      {read}the nodes' digests are compared until all owners agree, for {} at most",
            words(convergence.deadline)
        );
    }
    if let Some(settle) = measure.lost_writes {
        let place = if regions::has_two(spec) { " in both regions when they are current" } else { "" };
        let _ = writeln!(
            out,
            "  then      every key is read{place}, and each acknowledged write must appear within {}",
            words(settle)
        );
    }
    out
}

fn expectations(experiment: &Experiment) -> String {
    let mut out = "Expected:\n".to_owned();
    let slices = experiment.grid.slices.iter();
    let of_slices =
        slices.flat_map(|slice| slice.spec.expect.iter().map(move |expect| (slice.spec.name.as_str(), expect)));
    let all = experiment.spec.expect.iter().map(|expect| ("", expect)).chain(of_slices);
    let mut any = false;
    for (slice, expect) in all {
        any = true;
        let place = if slice.is_empty() { String::new() } else { format!(" (slice {slice})") };
        let when = expect.when.as_ref().map_or_else(String::new, |when| format!(", where {when}"));
        let _ = writeln!(out, "  {}{when}{place}", expect.that);
    }
    if any {
        out
    } else {
        "The file expects nothing beyond what is promised. Everything else is only measured.\n".to_owned()
    }
}

fn count(count: u64, noun: &str) -> String {
    if count == 1 { format!("1 {noun}") } else { format!("{count} {noun}s") }
}

fn words(time: Duration) -> String {
    match time.as_secs() {
        seconds @ 120.. => format!("{} min", seconds.div_ceil(60)),
        _ if time.subsec_millis() == 0 => format!("{} s", time.as_secs()),
        _ => format!("{:.1} s", time.as_secs_f64()),
    }
}
