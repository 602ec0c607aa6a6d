//! Writes the status: the phase, the conditions, and each node as it was seen.
//! Invariants:
//! - Every condition is about the generation that this pass read.
//! - The transition time of a condition changes only with its status.
//! - Ready is true only if the whole spec is true now. A paused cluster can be Ready, too.

use driftkv_admin::caches::ring_version;
use driftkv_proto::v1::Layout;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;

use super::authorship::SCHEDULED;
use super::available::{at_risk, available};
use super::backup::BACKED_UP;
use super::chaos::{ChaosPlan, Verdict};
use super::conditions::{ConditionDraft, count, draft, was_formed};
use super::degraded::{degraded, not_ready, objection};
use super::drift::Drift;
use super::rollout::revision;
use super::{Formation, Inputs, Rollout, Step, lost, opening, reaping, regions, sleep, volumes};
use crate::controller::error::Error;
use crate::controller::kind::Kind;
use crate::controller::names::{hex, pause};
use crate::controller::reason::Reason;
use crate::controller::security::SECURED;
use crate::crd::{KVCluster, KVClusterStatus, NodeStatus, Phase};

/// The type of the condition that reports experiments.
pub const CHAOS_ACTIVE: &str = "ChaosActive";

pub(super) fn status(
    inputs: &Inputs<'_>,
    drift: &Drift,
    formation: &Formation,
    rollout: &Rollout,
    step: Option<&Step>,
    shared: Option<ConditionDraft>,
) -> KVClusterStatus {
    let mut drafts = drafts(inputs, drift, formation, rollout, step);
    drafts.extend(shared);
    assemble(inputs, phase(inputs, formation, &drafts), drafts)
}

/// The status with these conditions.
pub(super) fn assemble(inputs: &Inputs<'_>, phase: Phase, drafts: Vec<ConditionDraft>) -> KVClusterStatus {
    let observed = inputs.observed;
    let last = inputs.cluster.status.clone().unwrap_or_default();
    let layout = observed.layout.as_ref();
    let revision = observed.object(Kind::StatefulSet, &inputs.names.cluster).and_then(revision);
    let updated = observed.pods.values().filter(|pod| Some(pod.revision.as_str()) == revision && !pod.is_deleting);
    // A cluster that sleeps must remember the claims of its nodes.
    let nodes = inputs.replicas().max(inputs.cluster.spec.replicas);
    let from = observed.zones.values().map(|zone| zone.source).max();
    let from = from.filter(|_| layout.is_none_or(|layout| are_zones_of(inputs, layout)));
    KVClusterStatus {
        phase,
        replicas: Some(count(observed.pods.len())),
        selector: Some(inputs.names.pod_query()),
        ready_replicas: count(observed.pods.values().filter(|pod| pod.is_ready && !pod.is_deleting).count()),
        updated_replicas: count(updated.count()),
        conditions: conditions(inputs.cluster, drafts, inputs.now),
        nodes: (0..nodes).map(|ordinal| node(inputs, ordinal)).collect(),
        regions: regions::statuses(inputs),
        endpoints: Some(inputs.names.endpoints(inputs.cluster.spec.replicas)),
        layout_version: layout.map_or(last.layout_version, ring_version),
        cluster_id: layout.map(|layout| hex(&layout.cluster_id)).or(last.cluster_id),
        zones_from: from.or(last.zones_from),
        volume_size: volumes::smallest(inputs),
        ca_generation: last.ca_generation,
        chaos: last.chaos,
        observed_generation: inputs.cluster.metadata.generation.unwrap_or_default(),
    }
}

/// Whether each pod is in the zone that `layout` gives its node.
///
/// If so, the zones of the layout came from the source that zones come from now.
fn are_zones_of(inputs: &Inputs<'_>, layout: &Layout) -> bool {
    let zone = |name: &str| inputs.names.ordinal(name).and_then(|ordinal| inputs.observed.zones.get(&ordinal));
    layout.members.iter().all(|member| zone(&member.name).is_some_and(|zone| zone.name == member.zone))
}

fn phase(inputs: &Inputs<'_>, formation: &Formation, drafts: &[ConditionDraft]) -> Phase {
    let draft = |kind: &str| drafts.iter().find(|draft| draft.kind == kind);
    let reason = |kind: &str| draft(kind).map(|draft| draft.reason);
    match formation {
        _ if matches!(reason("Degraded"), Some(reason) if needs_a_person(reason)) => Phase::Degraded,
        Formation::Waiting(_) if !was_formed(inputs) => Phase::Pending,
        Formation::Bootstrap(_) | Formation::Restoring(_) => Phase::Bootstrapping,
        _ if matches!(
            reason("Progressing"),
            Some(
                Reason::RollingUpdate
                    | Reason::WaitingForNodes
                    | Reason::WaitingForChaos
                    | Reason::Scaling
                    | Reason::ReplacingNode
                    | Reason::MovingData
                    | Reason::GrowingVolumes
                    | Reason::ReplacingVolumes
            )
        ) =>
        {
            Phase::Updating
        }
        _ => Phase::Running,
    }
}

fn needs_a_person(reason: Reason) -> bool {
    !matches!(reason, Reason::AsSpecified | Reason::NodesNotReady)
}

fn drafts(
    inputs: &Inputs<'_>,
    drift: &Drift,
    formation: &Formation,
    rollout: &Rollout,
    step: Option<&Step>,
) -> Vec<ConditionDraft> {
    let available = available(inputs);
    let is_rolling = matches!(rollout, Rollout::Replace(_) | Rollout::HandOver(_));
    let mut progressing = match step.filter(|_| !is_rolling && !inputs.is_paused() && drift.obstacle.is_none()) {
        Some(step) => draft("Progressing", true, step.reason, &step.message),
        None => progressing(inputs, drift, formation, rollout),
    };
    let is_busy = progressing.holds == Some(true) && progressing.reason != Reason::Asleep;
    if let Some(delay) = sleep::delay(inputs).filter(|_| is_busy) {
        progressing.message += &format!(" {}", delay.message);
    }
    let degraded = degraded(inputs, drift, formation);
    let ready = if let Some((reason, message)) = objection(inputs) {
        draft("Ready", false, reason, message)
    } else if degraded.holds == Some(true) {
        draft("Ready", false, degraded.reason, degraded.message.clone())
    } else if progressing.holds == Some(true) || progressing.reason == Reason::Paused {
        let is_true = progressing.reason == Reason::Paused && drift.apply.is_empty() && *rollout == Rollout::Done;
        draft("Ready", is_true && step.is_none(), progressing.reason, progressing.message.clone())
    } else if available.holds == Some(true) && inputs.cluster.spec.unsafe_leadership {
        let message =
            format!("{} Nobody votes for the leader, so a partition makes two and writes are lost.", available.message);
        draft("Ready", true, Reason::UnsafeLeadership, message)
    } else {
        draft("Ready", available.holds, available.reason, available.message.clone())
    };
    let reaping = reaping::verdict(inputs)
        .map(|(reason, message)| draft("Reaping", reason == Reason::KeysWaiting, reason, message));
    [available, progressing, degraded, ready].into_iter().chain(at_risk(inputs)).chain(reaping).collect()
}

fn progressing(inputs: &Inputs<'_>, drift: &Drift, formation: &Formation, rollout: &Rollout) -> ConditionDraft {
    let yes = |reason, message: &str| draft("Progressing", true, reason, message);
    if inputs.is_paused() {
        let message = "The annotation driftkv.io/paused stops all changes to objects and nodes. Remove it to continue.";
        let unknown = pause(inputs.cluster).filter(|value| *value != "true");
        let unknown =
            unknown.map(|value| format!(" Its value {value:?} counts as \"true\"; only \"false\" does not pause."));
        return draft("Progressing", false, Reason::Paused, format!("{message}{}", unknown.unwrap_or_default()));
    }
    if let Some((reason @ Reason::WaitingForDeletion, message)) = &drift.obstacle {
        return yes(*reason, message);
    }
    if let Some((reason, message)) = &drift.obstacle {
        return draft("Progressing", false, *reason, message.clone());
    }
    match (formation, rollout) {
        (Formation::Refused(reason, message), _) => draft("Progressing", false, *reason, message.clone()),
        (_, Rollout::Held(why)) => yes(Reason::WaitingForChaos, why),
        (_, Rollout::Replace(next)) => yes(Reason::RollingUpdate, &format!("Replacing {}: {}.", next.pod, next.why)),
        (_, Rollout::HandOver(next)) => {
            yes(Reason::RollingUpdate, &format!("{} takes over from {}, which is replaced next.", next.to, next.from))
        }
        (_, Rollout::Blocked(why)) => yes(Reason::WaitingForNodes, why),
        _ if drift.is_set_held && inputs.observed.object(Kind::StatefulSet, &inputs.names.cluster).is_none() => {
            at_rest(inputs)
        }
        (Formation::Waiting(why), _) if was_formed(inputs) => yes(Reason::Recovering, why),
        (Formation::Waiting(why), _) => yes(Reason::Creating, why),
        (Formation::Restoring(step), _) => yes(step.reason, &step.message),
        (Formation::Bootstrap(_), _) => yes(Reason::Bootstrapping, "The operator gives the nodes their first layout."),
        (Formation::Formed, Rollout::Unknown) if drift.makes_nodes() => {
            yes(Reason::Creating, "The operator creates the objects of the cluster.")
        }
        (Formation::Formed, Rollout::Unknown) => {
            yes(Reason::RollingUpdate, "The objects of the cluster are being updated.")
        }
        (Formation::Formed, Rollout::Settling(why)) => yes(Reason::Recovering, why),
        (Formation::Formed, Rollout::Done) => match not_ready(inputs) {
            Some(message) => yes(Reason::Recovering, &message),
            None => match volumes::growing(inputs) {
                Some(message) => yes(Reason::GrowingVolumes, &message),
                None => at_rest(inputs),
            },
        },
    }
}

/// The condition Progressing while nothing more can be done.
fn at_rest(inputs: &Inputs<'_>) -> ConditionDraft {
    let obstacle = objection(inputs).or_else(|| Some((Reason::OtherVolumes, volumes::unlike_spec(inputs)?)));
    let (reason, message) = obstacle.unwrap_or_else(|| (Reason::AsSpecified, "All nodes match the spec.".to_owned()));
    draft("Progressing", false, reason, message)
}

fn node(inputs: &Inputs<'_>, ordinal: u32) -> NodeStatus {
    let observed = inputs.observed;
    let name = inputs.names.node(ordinal);
    let pod = observed.pods.get(&ordinal);
    let said = observed.nodes.get(&ordinal);
    let member = observed.layout.as_ref().and_then(|layout| layout.members.iter().find(|member| member.name == name));
    let incarnation = said.map(|said| said.incarnation).or(member.map(|member| member.incarnation));
    let state = match (pod, said) {
        (_, Some(said)) => said.state.clone(),
        (None, None) => "no pod".to_owned(),
        (Some(pod), None) if pod.is_deleting => "ending".to_owned(),
        (Some(pod), None) => match &pod.stuck {
            Some(_) => "stuck".to_owned(),
            None if opening::cannot_convert(inputs, pod) => "stuck".to_owned(),
            None if opening::progress(inputs, ordinal).is_some() => "opening".to_owned(),
            None if pod.ip.is_none() => "starting".to_owned(),
            None => "silent".to_owned(),
        },
    };
    NodeStatus {
        state,
        ready: pod.is_some_and(|pod| pod.is_ready && !pod.is_deleting),
        incarnation: incarnation.map(|incarnation| format!("{incarnation:016x}")),
        claim_uid: lost::claim_uid(inputs, ordinal),
        version: said.map(|said| said.version.clone()),
        zone: member.map(|member| member.zone.clone()),
        hints_owed: hints_owed(inputs, &name, incarnation),
        partitions: said.map_or(0, |said| said.partitions_owned),
        name,
    }
}

/// The last count stays until the true one has doubled or halved. Otherwise each put would write the status.
fn hints_owed(inputs: &Inputs<'_>, name: &str, incarnation: Option<u64>) -> u64 {
    let hints = inputs.observed.nodes.values().flat_map(|node| &node.hints);
    let owed: u64 = hints.filter(|hint| Some(hint.target) == incarnation).map(|hint| hint.hints).sum();
    let last = inputs.cluster.status.iter().flat_map(|status| &status.nodes).find(|node| node.name == name);
    last.map(|node| node.hints_owed).filter(|last| last.abs_diff(owed) < owed.min(*last)).unwrap_or(owed)
}

fn conditions(cluster: &KVCluster, drafts: Vec<ConditionDraft>, now: Timestamp) -> Vec<Condition> {
    let last = cluster.status.as_ref().map(|status| status.conditions.as_slice()).unwrap_or_default();
    let generation = cluster.metadata.generation;
    let said = drafts
        .into_iter()
        .map(|draft| condition(last, generation, draft.kind, word(draft.holds), draft.reason, draft.message, now));
    said.chain(carried(last, generation)).collect()
}

fn word(holds: Option<bool>) -> &'static str {
    match holds {
        Some(true) => "True",
        Some(false) => "False",
        None => "Unknown",
    }
}

/// The conditions about backups and experiments, which other steps of a pass write.
fn carried(said: &[Condition], generation: Option<i64>) -> Vec<Condition> {
    let found = [BACKED_UP, CHAOS_ACTIVE].into_iter().filter_map(|kind| said.iter().find(|it| it.type_ == kind));
    found.map(|found| Condition { observed_generation: generation, ..found.clone() }).collect()
}

/// The status `before` with the result of a look at the experiment.
pub fn with_chaos(
    generation: Option<i64>,
    before: &KVClusterStatus,
    plan: &ChaosPlan,
    now: Timestamp,
) -> KVClusterStatus {
    let mut status = before.clone();
    status.chaos = plan.status.clone();
    status.conditions.retain(|condition| condition.type_ != CHAOS_ACTIVE);
    status.conditions.extend(plan.verdict.clone().map(|Verdict { holds, reason, message }| {
        condition(&before.conditions, generation, CHAOS_ACTIVE, word(holds), reason, message, now)
    }));
    status.sort_conditions();
    status
}

/// Makes one condition. It keeps its transition time if its status has not changed.
pub fn condition(
    last: &[Condition],
    generation: Option<i64>,
    kind: &str,
    value: &str,
    reason: Reason,
    message: String,
    now: Timestamp,
) -> Condition {
    let before = last.iter().find(|condition| condition.type_ == kind && condition.status == value);
    // The API server keeps whole seconds. What is written and what is read must compare as equal.
    let now = Timestamp::from_second(now.as_second()).unwrap_or(now);
    Condition {
        last_transition_time: before.map_or(Time(now), |before| before.last_transition_time.clone()),
        message: cut(message),
        observed_generation: generation,
        reason: reason.to_string(),
        status: value.to_owned(),
        type_: kind.to_owned(),
    }
}

/// Cuts a message to a length that people read. The API server would take 32,768 characters.
fn cut(message: String) -> String {
    const CHARACTERS_MAX: usize = 1_500;
    match message.char_indices().nth(CHARACTERS_MAX) {
        Some((at, _)) => format!("{}…", message.get(..at).unwrap_or_default()),
        None => message,
    }
}

/// The status after a pass that failed: `status` with the error in its conditions.
///
/// What the pass could not see is reported as unknown.
pub fn with_error(
    generation: Option<i64>,
    last: &[Condition],
    mut status: KVClusterStatus,
    error: &Error,
    now: Timestamp,
) -> KVClusterStatus {
    status.observed_generation = generation.unwrap_or_default();
    let set = |kind, value| condition(last, generation, kind, value, error.reason(), error.to_string(), now);
    let is_current =
        |condition: &Condition| condition.type_ == "Available" && condition.observed_generation == generation;
    let available = status.conditions.iter().find(|condition| is_current(condition)).cloned();
    let available = available.unwrap_or_else(|| set("Available", "Unknown"));
    let mut others = carried(&status.conditions, generation);
    others.extend(status.conditions.iter().find(|condition| condition.type_ == SECURED).cloned());
    // Its time says since when a first good backup is due.
    others.extend(status.conditions.iter().chain(last).find(|condition| condition.type_ == SCHEDULED).cloned());
    status.conditions = vec![available, set("Progressing", "True"), set("Degraded", "True"), set("Ready", "False")];
    status.conditions.extend(others);
    if matches!(
        error.reason(),
        Reason::ApplyRejected | Reason::Forbidden | Reason::InvalidSpec | Reason::RestoreRefused
    ) {
        status.phase = Phase::Degraded;
    }
    status
}
