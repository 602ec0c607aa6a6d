//! Plans one run of one cell: its operations, and its faults with their times.
//! Invariants: the plan follows from the cell and the seed alone. The faults of a phase begin and
//! end with it. If nobody ends them, the nodes do so themselves.

use std::time::Duration;

use driftkv_judge::run_verdict::Property;
use driftkv_load::client::Quorums;
use driftkv_load::plan::{Action, Pace, Plan, Request, Shape, Until, Workload, Writes};
use driftkv_proto::faults;
use serde_json::{Map, Value, json};

use super::location::Places;
use super::refused::{Refused, parts};
use super::regions;
use super::spec::{LiveSpec, PhaseSpec, Spec, VisibilitySpec};
use crate::visibility;

/// The name of a cluster that the file does not name.
pub const CLUSTER_NAME: &str = "lab";

/// The largest number of nodes for which `members` makes names. Creating a larger cluster is
/// refused anyway.
const NODES_MAX: u32 = 10_000;

/// Operations that an open loop may have in flight if the file does not say.
const IN_FLIGHT: usize = 1_000;

/// The faults of one phase and when they are active.
#[derive(Clone, Debug, PartialEq)]
pub struct Window {
    /// The name of the phase.
    pub phase: String,
    /// When the faults begin, after the start of the run.
    pub from: Duration,
    /// When the faults end, after the start of the run.
    pub to: Duration,
    /// The experiment in the text form that nodes accept.
    pub text: String,
    /// The parsed form of `text`.
    pub experiment: faults::Experiment,
}

/// The phases of a run: name, begin and end. Times count from the start of the run.
pub fn phases(spec: &Spec) -> Vec<(String, Duration, Duration)> {
    let mut at = Duration::ZERO;
    let part = |phase: &PhaseSpec| {
        let from = at;
        at += phase.length;
        (phase.name.clone(), from, at)
    };
    spec.phases.iter().map(part).collect()
}

/// How long the load of a run lasts.
pub fn length(spec: &Spec) -> Duration {
    spec.phases.iter().map(|phase| phase.length).sum()
}

/// The operations of the run with `seed`. The caller gives each run a bucket of its own.
pub fn plan(spec: &Spec, seed: u64) -> Plan {
    let (workload, request) = (&spec.workload, &spec.request);
    let length = length(spec);
    let in_flight = spec.load.in_flight.unwrap_or(IN_FLIGHT);
    let pace = match spec.load.rate.map(|rate| spec.load.arrivals.at(Some(rate))) {
        Some(Ok(arrivals)) => Pace::Open { arrivals, duration: length, in_flight },
        // These arrivals include their own rates, so `rate` must be absent. `check` has verified
        // that.
        _ => match spec.load.arrivals.at(None) {
            Ok(arrivals) => Pace::Open { arrivals, duration: length, in_flight },
            Err(_) => Pace::Closed { until: Until::After(length) },
        },
    };
    Plan {
        seed,
        workload: Workload {
            bucket: workload.bucket.clone().unwrap_or_else(|| format!("lab-{}", spec.name)),
            keys: workload.keys,
            key_prefix: "key-".to_owned(),
            distribution: workload.distribution,
            own_keys: workload.own_keys,
            mix: workload.mix,
            writes: workload.writes,
            value_bytes: workload.value_bytes,
            workers: workload.workers,
            sessions: workload.sessions.unwrap_or(workload.workers),
            routing: workload.routing,
        },
        pace,
        request: Request {
            read_mode: request.read_mode,
            r: request.r.unwrap_or(0),
            w: request.w.unwrap_or(0),
            timeout: request.timeout,
            retry: request.retry.unwrap_or(Duration::ZERO),
            connections: request.connections,
            redis: false,
        },
    }
}

/// The faults of the run named `run`, in order of time. An error names the phase whose faults
/// cannot be injected.
pub fn windows(spec: &Spec, seed: u64, run: &str) -> Result<Vec<Window>, Refused> {
    let mut windows = Vec::new();
    for (index, (phase, (name, from, to))) in spec.phases.iter().zip(phases(spec)).enumerate() {
        let at = format!("phases.{index}");
        if phase.faults.is_empty() {
            continue;
        }
        let text = json!({
            "id": format!("{name}-{run}"),
            "for": format!("{}ms", phase.length.as_millis()),
            "seed": seed,
            "allowQuorumLoss": phase.allow_quorum_loss,
            "faults": phase.faults,
        })
        .to_string();
        let experiment = faults::Experiment::parse(&text).map_err(|error| {
            let why = format!("phase `{name}`: faults: {}", error.message);
            Refused { at: fault_at(&text, (error.line, error.column)), why }.within(&at)
        })?;
        if let Some(error) = experiment.unsupported() {
            let why = format!("phase `{name}`: {}", error.message);
            return Err(Refused { at: fault_at(&text, (error.line, error.column)), why }.within(&at));
        }
        windows.push(Window { phase: name, from, to, text, experiment });
    }
    Ok(windows)
}

/// Translates a place in the text for the nodes into the path of a field of the phase. Empty if the
/// text there does not come from the file.
fn fault_at(text: &str, place: (u64, u64)) -> Vec<String> {
    let inner = Places::parse(text).path_at(place);
    if inner.first().is_some_and(|first| first == "faults") { inner } else { Vec::new() }
}

/// N, R and W of the requests. Missing settings have the defaults of a KVCluster.
pub fn quorums(spec: &Spec) -> Quorums {
    let [n, r, w] = own_quorums(spec);
    let of_bucket = |name| number(bucket(spec)?, name);
    let (r, w) = (of_bucket("readQuorum").unwrap_or(r), of_bucket("writeQuorum").unwrap_or(w));
    Quorums { n, r: spec.request.r.unwrap_or(r), w: spec.request.w.unwrap_or(w) }
}

/// The settings that the cluster declares for the bucket of the load.
fn bucket(spec: &Spec) -> Option<&Map<String, Value>> {
    let name = spec.workload.bucket.as_deref()?;
    let mut buckets = spec.cluster.get("buckets")?.as_array()?.iter().filter_map(Value::as_object);
    buckets.find(|bucket| bucket.get("name").and_then(Value::as_str) == Some(name))
}

/// Whether acknowledged writes may be lost by design, so that an experiment only shows how many are. That
/// is so if nobody votes for leaders, or if the last write wins.
pub fn may_lose_writes(spec: &Spec) -> bool {
    why_writes_may_be_lost(spec).is_some()
}

/// A sentence that says why the settings allow lost writes. `None` if they do not.
pub fn why_writes_may_be_lost(spec: &Spec) -> Option<&'static str> {
    let has_values = !spec.workload.mix.has_maps() || spec.workload.writes == Writes::Union;
    if is_unsafe(spec) {
        return Some("Its leaders need no votes, so there can be two, and only the writes of one are kept.");
    }
    (last_write_wins(spec) && has_values).then_some(
        "Of two values that know nothing of each other, its bucket keeps only the one that was written last.",
    )
}

/// What the histories must keep, unless that follows from the quorums. The judges of plain values demand siblings
/// for concurrent writes, which a bucket does not promise if the last write wins there. Quorums promise nothing
/// across regions, but each increment still counts once in the end.
pub fn promised(spec: &Spec) -> Option<Vec<Property>> {
    if regions::has_two(spec) && spec.measure.promise.is_none() {
        let has_final_counts = spec.workload.mix.count > 0 && spec.measure.lost_writes.is_some();
        return Some([Property::Written].into_iter().chain(has_final_counts.then_some(Property::Once)).collect());
    }
    let drops_siblings = last_write_wins(spec) && !has_leader(spec) && !spec.workload.mix.has_maps();
    spec.measure.promise.clone().or_else(|| drops_siblings.then(|| vec![Property::Written]))
}

fn last_write_wins(spec: &Spec) -> bool {
    bucket(spec).and_then(|bucket| bucket.get("conflicts")?.as_str()) == Some("LastWriteWins")
}

/// N, R and W of the cluster, whatever the requests ask for.
fn own_quorums(spec: &Spec) -> [u32; 3] {
    let usual = [("replicationFactor", 3), ("readQuorum", 2), ("writeQuorum", 2)];
    let [n, r, w] = usual.map(|(name, usual)| number(&spec.cluster, name).unwrap_or(usual));
    match (has_leader(spec), is_unsafe(spec)) {
        (false, _) => [n, r, w],
        (true, false) => [n, n / 2 + 1, n / 2 + 1],
        (true, true) => [n, 1, 1],
    }
}

/// Whether one node takes all writes.
pub fn has_leader(spec: &Spec) -> bool {
    spec.cluster.get("mode").and_then(Value::as_str) == Some("Leader")
}

/// Whether nobody votes for leaders in the cluster, so that it promises nothing.
fn is_unsafe(spec: &Spec) -> bool {
    spec.cluster.get("unsafeLeadership").and_then(Value::as_bool) == Some(true)
}

/// The number of nodes, if the settings say it. With two regions, each has so many.
pub fn nodes(spec: &Spec) -> Option<u32> {
    number(&spec.cluster, "replicas")
}

/// Reads one number from the settings.
pub type Setting = fn(&Spec) -> Option<u32>;

/// Settings that expectations may use by name, besides metrics and axes. Each function returns
/// `None` if the settings do not say the number.
pub const SETTINGS: [(&str, Setting); 4] = [
    ("n", |spec| Some(quorums(spec).n)),
    ("r", |spec| Some(quorums(spec).r)),
    ("w", |spec| Some(quorums(spec).w)),
    ("nodes", nodes),
];

/// The names of the nodes, if the settings say how many there are. Local processes have the same
/// names as the pods of a KVCluster.
pub fn members(spec: &Spec) -> Option<Vec<String>> {
    let place = spec.cluster.get("kubernetes").and_then(|place| place.get("cluster"));
    let name = place.or_else(|| spec.cluster.get("name")).and_then(Value::as_str).unwrap_or(CLUSTER_NAME);
    let count = nodes(spec).filter(|count| (1..=NODES_MAX).contains(count))?;
    let names = if regions::has_two(spec) { regions::NAMES.to_vec() } else { vec![name] };
    Some(names.iter().flat_map(|name| (0..count).map(move |index| format!("{name}-{index}"))).collect())
}

/// A field of the cluster that is a whole number. `3.0` is one too, as in a manifest.
fn number(cluster: &Map<String, Value>, name: &str) -> Option<u32> {
    let number = cluster.get(name)?.as_f64()?;
    let is_whole = number.fract() == 0.0 && (0.0..=f64::from(u32::MAX)).contains(&number);
    is_whole.then_some(number as u32)
}

/// Checks the settings of one cell and returns the first problem.
pub(super) fn check(spec: &Spec) -> Result<(), Refused> {
    let arrivals = spec.load.arrivals;
    if spec.load.in_flight.is_some() && spec.load.rate.is_none() && arrivals == Shape::Constant {
        let at = "load.inFlight";
        return Err(Refused::at(
            at,
            format!("{at}: a closed loop has as many in flight as workers; it needs a `rate`"),
        ));
    }
    // Without a rate and arrivals the load is a closed loop.
    if spec.load.rate.is_some() || arrivals != Shape::Constant {
        arrivals
            .at(spec.load.rate)
            .map_err(|why| Refused::at("load", format!("load: {}", why.replace("--rate", "rate"))))?;
    }
    let is_zero = spec.phases.iter().enumerate().find(|(_, phase)| phase.length.is_zero());
    if let Some((index, phase)) = is_zero {
        let why = format!("phase `{}`: for: it must be more than 0", phase.name);
        return Err(Refused::at(&format!("phases.{index}.for"), why));
    }
    plan(spec, spec.seed).check().map_err(|error| {
        let field = field_of(error.field);
        let at = field.split(' ').next().unwrap_or_default();
        Refused::at(at, format!("{field}: {}", error.why))
    })?;
    if has_leader(spec) && plan(spec, spec.seed).workload.writes == Writes::Blind {
        let at = "workload.writes";
        let why =
            "blind writes make siblings, which a cluster with a leader does not have; use `context` or `overwrite`";
        return Err(Refused::at(at, format!("{at}: {why}")));
    }
    if let (Some(name), None, false) = (&spec.workload.bucket, bucket(spec), spec.cluster.contains_key("endpoints")) {
        let at = "workload.bucket";
        return Err(Refused::at(at, format!("{at}: `cluster.buckets` does not declare `{name}`")));
    }
    let quorums = quorums(spec);
    for (name, count) in [("r", quorums.r), ("w", quorums.w)] {
        if count == 0 || count > quorums.n {
            let at = match (name, spec.request.r, spec.request.w) {
                ("r", None, _) => "cluster.readQuorum".to_owned(),
                ("w", _, None) => "cluster.writeQuorum".to_owned(),
                _ => format!("request.{name}"),
            };
            let why = format!("{at}: {count} is not between 1 and N, which is {}", quorums.n);
            return Err(Refused::at(&at, why));
        }
    }
    regions::check(spec)?;
    check_faults(spec)?;
    check_times(spec)?;
    if let Some(live) = &spec.measure.live_convergence {
        let at = "measure.liveConvergence";
        check_live(spec, live).map_err(|why| Refused::at(at, format!("{at}: {why}")))?;
    }
    spec.measure.visibility.as_ref().map_or(Ok(()), |wanted| check_visibility(spec, wanted))
}

/// Nodes check the same rule against their own settings when they receive the experiment.
fn check_faults(spec: &Spec) -> Result<(), Refused> {
    let windows = windows(spec, spec.seed, "0")?;
    let Some(members) = members(spec) else { return Ok(()) };
    let [n, r, w] = own_quorums(spec).map(|count| count as usize);
    for Window { phase, experiment, text, .. } in windows {
        let checked = match regions::has_two(spec) {
            true => regions::quorum_check(&experiment, &members, [n, r, w]),
            false => experiment.quorum_check(&members, n, r, w),
        };
        checked.map_err(|why| {
            let index = spec.phases.iter().position(|one| one.name == phase).unwrap_or_default();
            let inner = why.place().map_or_else(|| parts("faults"), |place| fault_at(&text, place));
            let why = format!("phase `{phase}`: faults: {why}");
            Refused { at: inner, why }.within(&format!("phases.{index}"))
        })?;
    }
    Ok(())
}

fn check_visibility(spec: &Spec, wanted: &VisibilitySpec) -> Result<(), Refused> {
    if !spec.phases.iter().any(|phase| phase.name == wanted.phase) {
        let at = "measure.visibility.phase";
        return Err(Refused::at(at, format!("{at}: there is no phase `{}`", wanted.phase)));
    }
    let at = "measure.visibility";
    let wrong = |why: &str| Refused::at(at, format!("{at}: {why}"));
    let grid_ms: Vec<f64> = wanted.at.iter().map(|at| at.as_secs_f64() * 1e3).collect();
    visibility::check_plan(wanted.samples, &grid_ms, wanted.writers).map_err(wrong)?;
    if nodes(spec) == Some(1) { Err(wrong(visibility::TWO_NODES)) } else { Ok(()) }
}

/// Refuses durations of zero.
fn check_times(spec: &Spec) -> Result<(), Refused> {
    let measure = &spec.measure;
    let times = [
        ("measure.budget", measure.budget),
        ("measure.lostWrites", measure.lost_writes),
        ("measure.convergence.deadline", measure.convergence.as_ref().map(|convergence| convergence.deadline)),
    ];
    match times.into_iter().find(|(_, time)| time.is_some_and(|time| time.is_zero())) {
        Some((at, _)) => Err(Refused::at(at, format!("{at}: it must be more than 0"))),
        None => Ok(()),
    }
}

fn check_live(spec: &Spec, live: &LiveSpec) -> Result<(), String> {
    let calm: Duration =
        spec.phases.iter().rev().take_while(|phase| phase.faults.is_empty()).map(|phase| phase.length).sum();
    if calm == length(spec) {
        return Err("no phase has faults, so nothing is healed".to_owned());
    }
    if live.deadline.is_zero() || live.deadline > calm {
        return Err(format!(
            "deadline: it must be more than 0 and at most {} ms, because clients go on for that long after the last fault",
            calm.as_millis()
        ));
    }
    match spec.workload.mix.share(Action::Delete) {
        _ if spec.workload.mix.has_maps() => Err("it watches plain values, but the mix has maps".to_owned()),
        0 => Ok(()),
        _ => Err("the mix has deletes, which leave no value that shows what a replica holds".to_owned()),
    }
}

/// The place in the file of a field of the plan.
fn field_of(field: &str) -> String {
    match field {
        "arrivals" | "duration" => "load.rate and phases".to_owned(),
        "in_flight" => "load.inFlight".to_owned(),
        "timeout" | "retry" | "connections" => format!("request.{field}"),
        "value_bytes" => "workload.valueBytes".to_owned(),
        "until" => "phases".to_owned(),
        other => format!("workload.{other}"),
    }
}
