//! Decides what becomes of the annotation `chaos.driftkv.io/experiment`. This is a pure function of
//! the annotation, of the recorded status, and of what the nodes report. The rules are in
//! docs/operator.md, section "Experiments".
//! Invariants:
//! - Nothing is injected or killed before the status on the server records it. So a crash of the
//!   operator never runs an experiment twice, or for longer than it says. Healing needs no such
//!   record.
//! - An experiment that cannot be read, is not permitted, or would cost a quorum injects nothing.
//! - An experiment is over only when every node has said so, or has had the time to end it by its
//!   own clock.
//!
//! Not here: doing it (`controller/chaos.rs`), and what faults are (`driftkv_proto::faults`).

mod begin;
mod kills;
mod short;
mod targets;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use driftkv_proto::faults::{Experiment, Fault};
use driftkv_proto::v1::FaultStatus;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use twox_hash::XxHash3_64;

use crate::controller::reason::Reason;
use crate::crd::{ChaosPhase, ChaosState, ChaosStatus, ChaosTarget};
pub use short::plan_annotated;

/// How often counters are written while nothing else changes. Each write triggers another pass.
const COUNT_EVERY: SignedDuration = SignedDuration::from_secs(5);
/// When to look again: while nodes still have to answer, while faults are active, after a refusal.
const OPEN: Duration = Duration::from_secs(1);
const ACTIVE: Duration = Duration::from_secs(5);
const REFUSED: Duration = Duration::from_secs(10);
/// When to look again if there is more to do at once.
pub const SOON: Duration = Duration::from_millis(100);

/// Everything that a look at an experiment is based on.
#[derive(Clone, Debug)]
pub struct Scene<'a> {
    /// The text of the annotation, if there is one.
    pub annotation: Option<&'a str>,
    /// The experiment in the status, as it stands on the server.
    pub recorded: Option<&'a ChaosStatus>,
    /// The opt-ins and other conditions that are missing. Each text says what to do.
    pub missing: &'a [String],
    /// The names of all nodes.
    pub members: &'a [String],
    /// The number of replicas of a key, the read quorum and the write quorum.
    pub quorums: [u32; 3],
    /// The nodes that have a pod, by name.
    pub nodes: &'a BTreeMap<String, NodeView>,
    /// What nodes answered that refused the experiment, by name.
    pub refusals: &'a BTreeMap<String, String>,
    /// The current time.
    pub now: Timestamp,
}

/// A node's pod, and what the node reports about its faults.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeView {
    /// The UID of its pod.
    pub uid: String,
    /// Whether its pod is ready and not being deleted.
    pub is_ready: bool,
    /// Whether its node runs and is full. Such a pod may or may not be ready.
    pub is_full: bool,
    /// Whether its pod is being deleted.
    pub is_terminating: bool,
    /// What the node reports about faults, or why it does not answer.
    pub faults: Result<FaultStatus, String>,
}

/// One thing to do to a node or a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Act {
    /// Starts the experiment on a node.
    Inject {
        /// The name of the node.
        node: String,
        /// The experiment on one line, without the kills that the operator does itself.
        text: String,
        /// How much of the experiment's time is left.
        left_ms: u64,
    },
    /// Ends the experiment on a node.
    Clear {
        /// The name of the node.
        node: String,
        /// The id of the experiment.
        id: String,
    },
    /// Kills a pod.
    Kill {
        /// The name of the pod.
        pod: String,
        /// The UID that was recorded. No other pod of that name is killed.
        uid: String,
    },
}

/// What the condition ChaosActive says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// The status of the condition. `None` stands for `Unknown`.
    pub holds: Option<bool>,
    /// The reason of the condition.
    pub reason: Reason,
    /// The message of the condition.
    pub message: String,
}

/// The result of a look at an experiment.
#[derive(Clone, Debug, PartialEq)]
pub struct ChaosPlan {
    /// What the status must record before `acts` are done.
    pub status: Option<ChaosStatus>,
    /// The condition ChaosActive. `None`: nobody ever asked for an experiment.
    pub verdict: Option<Verdict>,
    /// What to do now. It contains only what `Scene::recorded` already records, except for healing.
    pub acts: Vec<Act>,
    /// When to look again. `None`: only when something changes.
    pub again: Option<Duration>,
}

/// Looks at the experiment once, and decides what to do.
pub fn plan(scene: &Scene<'_>) -> ChaosPlan {
    let wanted = scene.annotation.map(Experiment::parse);
    let Some(recorded) = scene.recorded else { return begin::judge(scene, wanted) };
    if recorded.is_settled() {
        return match &wanted {
            Some(Ok(wanted)) if is_recorded(wanted, recorded) => ended(recorded, None),
            None => ended(recorded, None),
            _ => begin::judge(scene, wanted),
        };
    }
    let next = match wanted {
        _ if recorded.phase.is_over() => recorded.clone(),
        Some(Ok(wanted)) if is_recorded(&wanted, recorded) => carry_on(scene, recorded),
        Some(Ok(_)) => over(recorded, ChaosPhase::Cleared, "the annotation asks for another experiment"),
        Some(Err(_)) => over(recorded, ChaosPhase::Cleared, "the annotation changed and cannot be read"),
        None => over(recorded, ChaosPhase::Cleared, "the annotation was removed"),
    };
    follow(scene, recorded, next)
}

/// Whether `wanted` is the experiment that was started.
fn is_recorded(wanted: &Experiment, recorded: &ChaosStatus) -> bool {
    recorded.id == wanted.id && (short::is_short(recorded) || recorded.hash == hash(wanted))
}

/// A hash of what the experiment says. It does not depend on how the text is written.
fn hash(experiment: &Experiment) -> String {
    format!("{:016x}", XxHash3_64::oneshot(experiment.to_flow().as_bytes()))
}

fn over(recorded: &ChaosStatus, phase: ChaosPhase, message: &str) -> ChaosStatus {
    ChaosStatus { phase, message: message.to_owned(), ..recorded.clone() }
}

/// The state of an experiment under way, before its nodes are looked at.
fn carry_on(scene: &Scene<'_>, recorded: &ChaosStatus) -> ChaosStatus {
    if let Some((node, message)) = scene.refusals.iter().next() {
        let mut refused = over(recorded, ChaosPhase::Refused, &format!("{node} refused it: {message}"));
        for target in refused.targets.iter_mut().filter(|target| scene.refusals.contains_key(&target.node)) {
            (target.state, target.message) = (ChaosState::Failed, scene.refusals.get(&target.node).cloned());
        }
        return refused;
    }
    if scene.now >= recorded.ends_at.0 {
        return over(recorded, ChaosPhase::Ended, "its time is over");
    }
    if !scene.missing.is_empty() {
        return over(
            recorded,
            ChaosPhase::Cleared,
            &format!("it is not permitted any more: {}", scene.missing.join("; ")),
        );
    }
    ChaosStatus { kills: kills::advance(scene, recorded), ..recorded.clone() }
}

/// Moves every target and every kill on. Returns what to do, and when to look again.
fn follow(scene: &Scene<'_>, recorded: &ChaosStatus, mut next: ChaosStatus) -> ChaosPlan {
    let mut acts = Vec::new();
    let text = scene.annotation.and_then(|text| Experiment::parse(text).ok()).and_then(|wanted| for_nodes(&wanted));
    for target in &mut next.targets {
        acts.extend(targets::advance(scene, recorded, next.phase, text.as_deref(), target));
    }
    let is_injected = |state: ChaosState| state == ChaosState::Injected;
    let is_there = next.targets.iter().any(|target| is_injected(target.state))
        || next.kills.iter().any(|kill| kill.state != ChaosState::Requested);
    if next.phase == ChaosPhase::Requested && is_there {
        next.phase = ChaosPhase::Active;
    }
    acts.extend(kills::due(scene, recorded, &next));
    let is_quiet = scene.now.duration_since(recorded.counted_at.0) < COUNT_EVERY;
    let status = if is_quiet && is_same_but_counters(recorded, &next) {
        recorded.clone()
    } else {
        ChaosStatus { counted_at: micro(scene.now), ..next }
    };
    if status.is_settled() {
        return ChaosPlan { acts, ..ended(&status, Some(SOON)) };
    }
    let verdict = Some(verdict(&status));
    let again = Some(again(scene, &status));
    ChaosPlan { status: Some(status), verdict, acts, again }
}

fn is_same_but_counters(a: &ChaosStatus, b: &ChaosStatus) -> bool {
    let mut b = b.clone();
    for (ours, theirs) in a.targets.iter().zip(&mut b.targets) {
        let (state, message) = (theirs.state, theirs.message.take());
        *theirs = ChaosTarget { node: theirs.node.clone(), state, message, ..ours.clone() };
    }
    *a == b
}

/// The plan for an experiment that is settled: nothing to do.
fn ended(status: &ChaosStatus, again: Option<Duration>) -> ChaosPlan {
    ChaosPlan { verdict: Some(verdict(status)), status: Some(status.clone()), acts: Vec::new(), again }
}

/// The part of the experiment that nodes inject themselves, if any. The operator does the kills.
fn for_nodes(experiment: &Experiment) -> Option<String> {
    let is_theirs = |fault: &&Fault| !matches!(fault, Fault::Crash { .. });
    let faults: Vec<Fault> = experiment.faults.iter().filter(is_theirs).cloned().collect();
    (!faults.is_empty()).then(|| Experiment { faults, ..experiment.clone() }.to_flow())
}

fn verdict(status: &ChaosStatus) -> Verdict {
    let (id, until) = (&status.id, status.ends_at.0);
    let count = |state: ChaosState| status.targets.iter().filter(|target| target.state == state).count();
    let all = status.targets.len();
    let says = |holds: Option<bool>, reason, message: String| Verdict { holds, reason, message };
    let odd: Vec<String> = status.targets.iter().filter_map(odd).collect();
    let odd = if odd.is_empty() { String::new() } else { format!("; {}", odd.join("; ")) };
    match status.phase {
        ChaosPhase::Requested => says(
            None,
            Reason::ChaosRequested,
            format!("Experiment {id} is starting. {all} nodes are asked to inject it{odd}"),
        ),
        ChaosPhase::Active => {
            let there = count(ChaosState::Injected);
            says(
                Some(true),
                Reason::ChaosInjected,
                format!("Experiment {id} is active at {there} of {all} nodes until {until}{odd}"),
            )
        }
        phase if !status.is_settled() => {
            let open = count(ChaosState::Requested) + count(ChaosState::Injected);
            let message = format!(
                "Experiment {id} is ending ({}). {open} of {all} nodes have not confirmed that yet{odd}",
                status.message
            );
            says(None, if phase == ChaosPhase::Refused { Reason::ChaosRefused } else { Reason::ChaosEnding }, message)
        }
        phase => {
            let reason = match phase {
                ChaosPhase::Refused => Reason::ChaosRefused,
                ChaosPhase::Cleared => Reason::ChaosCleared,
                _ => Reason::ChaosEnded,
            };
            says(Some(false), reason, format!("Experiment {id} is over: {}{odd}", status.message))
        }
    }
}

fn odd(target: &ChaosTarget) -> Option<String> {
    target.message.as_ref().map(|message| format!("{}: {message}", target.node))
}

/// Looks again at the end of the experiment, at the next kill, and regularly in between.
fn again(scene: &Scene<'_>, status: &ChaosStatus) -> Duration {
    if status.phase.is_over() || status.targets.iter().any(|target| target.state == ChaosState::Requested) {
        return OPEN;
    }
    let kills = status.kills.iter().filter(|kill| kill.state == ChaosState::Requested).map(|kill| kill.due_at.0);
    let next = kills.chain([status.ends_at.0]).min().unwrap_or(scene.now);
    let wait = Duration::try_from(next.duration_since(scene.now)).unwrap_or_default();
    (wait + SOON).clamp(SOON, ACTIVE)
}

/// The time as the API server keeps it. What is written and what is read must compare as equal.
fn micro(now: Timestamp) -> MicroTime {
    MicroTime(Timestamp::from_millisecond(now.as_millisecond()).unwrap_or(now))
}

fn after(start: Timestamp, ms: u64) -> MicroTime {
    let wait = SignedDuration::from_millis(i64::try_from(ms).unwrap_or(i64::MAX));
    micro(start.checked_add(wait).unwrap_or(start))
}
