//! The condition Degraded, which names the most urgent thing that is wrong.
//! Troubles of nodes come before a refused field. The condition Ready names that field meanwhile.

use driftkv_admin::health::{Finding, findings};
use driftkv_proto::v1::Health;

use super::conditions::{ConditionDraft, draft, was_formed};
use super::drift::Drift;
use super::{Formation, Inputs, finalizers, lost, opening, volumes};
use crate::controller::kind::Kind;
use crate::controller::reason::Reason;

pub(super) fn degraded(inputs: &Inputs<'_>, drift: &Drift, formation: &Formation) -> ConditionDraft {
    if let Some((reason @ (Reason::NameTaken | Reason::OtherVolumes), message)) = &drift.obstacle {
        return draft("Degraded", true, *reason, message.clone());
    }
    if let Formation::Refused(reason, message) = formation {
        return draft("Degraded", true, *reason, message.clone());
    }
    if let Some(message) = finalizers::terminating(inputs) {
        return draft("Degraded", true, Reason::ClaimTerminating, message);
    }
    if let Some(message) = opening::refusal(inputs) {
        return draft("Degraded", true, Reason::CannotConvert, message);
    }
    if let Some(message) =
        volumes::left_over(inputs).filter(|_| was_formed(inputs) && !super::migration::is_asked(inputs))
    {
        return draft("Degraded", true, Reason::OtherVolumes, message);
    }
    if let Some(message) = stuck(inputs) {
        return draft("Degraded", true, Reason::NodeStuck, message);
    }
    let ready: Vec<u32> = inputs.observed.pods.values().filter(|pod| pod.is_ready).map(|pod| pod.ordinal).collect();
    let silent = ready.first().and_then(|first| inputs.observed.silent.get(first));
    if let (Some(why), true) = (silent, ready.iter().all(|ordinal| inputs.observed.silent.contains_key(ordinal))) {
        let message = format!(
            "No ready node answers the operator on the admin port (7402). Check your NetworkPolicies. The first error: {why}"
        );
        return draft("Degraded", true, Reason::NodesSilent, message);
    }
    if let Some(message) = full_disks(inputs) {
        return draft("Degraded", true, Reason::DiskFull, message);
    }
    if let Some(message) = full_indexes(inputs) {
        return draft("Degraded", true, Reason::IndexFull, message);
    }
    if let Some(message) = cut_off(inputs).filter(|_| not_ready(inputs).is_none()) {
        return draft("Degraded", true, Reason::NodeCutOff, message);
    }
    let stalled = (0..inputs.replicas()).find(|ordinal| inputs.observed.sickness(*ordinal) == Some(Health::Stalled));
    if let Some(ordinal) = stalled.filter(|_| inputs.experiment().is_none()) {
        let (name, claim) = (inputs.names.node(ordinal), inputs.names.claim(ordinal));
        let message = format!("The disk of {name} is stalled. Check its volume {claim}, and its machine.");
        return draft("Degraded", true, Reason::DiskStalled, message);
    }
    let is_formed = matches!(formation, Formation::Formed) || was_formed(inputs);
    let has_set = inputs.observed.object(Kind::StatefulSet, &inputs.names.cluster).is_some();
    let is_excused = |ordinal| {
        inputs.is_outsider(ordinal)
            || inputs.observed.sickness(ordinal).is_some()
            || opening::progress(inputs, ordinal).is_some()
    };
    let late = inputs.observed.pods.values().find(|pod| pod.is_late && !is_excused(pod.ordinal));
    match not_ready(inputs) {
        Some(message) if (is_formed || has_set) && lacks_pods(inputs) => {
            let (namespace, cluster) = (&inputs.names.namespace, &inputs.names.cluster);
            let message = format!(
                "{message} If a pod stays away, this says why: kubectl -n {namespace} describe statefulset {cluster}"
            );
            draft("Degraded", true, Reason::NodesNotReady, message)
        }
        Some(message) if is_formed && late.is_some() => {
            let advice = late.map(|pod| lost::advice(inputs, pod)).unwrap_or_default();
            draft("Degraded", true, Reason::NodesNotReady, message + &advice)
        }
        _ => match objection(inputs).or_else(|| Some((Reason::OtherVolumes, volumes::unlike_spec(inputs)?))) {
            Some((reason, message)) => draft("Degraded", true, reason, message),
            None => draft("Degraded", false, Reason::AsSpecified, "No problem was found."),
        },
    }
}

/// The first field that is refused, or else the first that is dropped.
pub(super) fn objection(inputs: &Inputs<'_>) -> Option<(Reason, String)> {
    let first = inputs.observed.objections.iter().min_by_key(|objection| !objection.is_refusal())?;
    Some((first.reason, first.message.clone()))
}

/// Says which pod cannot run without help, or cannot even be created.
fn stuck(inputs: &Inputs<'_>) -> Option<String> {
    let observed = inputs.observed;
    let pod = observed.pods.values().find_map(|pod| Some((pod, pod.stuck.as_ref()?)));
    let running = pod.map(|(pod, why)| {
        let claim = volumes::awaited(inputs, pod).map(|claim| format!(". {claim}")).unwrap_or_default();
        let advice = if claim.is_empty() { lost::advice(inputs, pod) } else { String::new() };
        let stop = if advice.is_empty() { "" } else { "." };
        format!("{} cannot run: {:.500}{claim}{stop}{advice}", pod.name, why.trim_end_matches('.'))
    });
    running.or_else(|| observed.absent.keys().next().map(|ordinal| inputs.coming(*ordinal)))
}

/// Names the nodes that refuse puts for want of space, and their volumes, if there are any. What is
/// left is not reported, because it changes all the time, and each change would write the status.
fn full_disks(inputs: &Inputs<'_>) -> Option<String> {
    let full = |(ordinal, finding): (u32, Finding<'_>)| {
        let Finding::DiskFull(disk) = finding else { return None };
        let needed = disk.bytes_reserved >> 20;
        let (name, volume) = (inputs.names.node(ordinal), inputs.names.claim(ordinal));
        Some(format!("{name} needs {needed} MiB of free space on its volume {volume}"))
    };
    let full: Vec<String> = diagnose(inputs).filter_map(full).collect();
    (!full.is_empty()).then(|| format!("Disks are almost full, so these nodes store no puts: {}.", full.join(", ")))
}

/// Names the nodes that refuse new keys for want of memory, if there are any.
fn full_indexes(inputs: &Inputs<'_>) -> Option<String> {
    let full = |(ordinal, finding): (u32, Finding<'_>)| {
        let Finding::IndexFull(index) = finding else { return None };
        let limit = index.bytes_max >> 20;
        Some(format!("{} ({limit} MiB)", inputs.names.node(ordinal)))
    };
    let full: Vec<String> = diagnose(inputs).filter_map(full).collect();
    let advice = "Raise the memory limit in spec.resources, add nodes, or delete keys.";
    (!full.is_empty()).then(|| {
        format!("Indexes are near their limits, so these nodes store no new keys: {}. {advice}", full.join(", "))
    })
}

/// Names the nodes that have lost their peers, if there are any. An experiment may do that on purpose.
fn cut_off(inputs: &Inputs<'_>) -> Option<String> {
    let mut experiments = inputs.observed.nodes.values().flat_map(|node| &node.faults).flat_map(|it| &it.experiments);
    let is_cut_off = |at: &&u32| inputs.observed.sickness(**at) == Some(Health::CutOff) && !inputs.is_outsider(**at);
    let names: Vec<String> = inputs.observed.pods.keys().filter(is_cut_off).map(|at| inputs.names.node(*at)).collect();
    (!names.is_empty() && experiments.all(|experiment| experiment.state != "active")).then(|| {
        format!(
            "Cut off from the other nodes: {}. Check the network and your NetworkPolicies for port 7401.",
            names.join(", ")
        )
    })
}

/// The findings about all nodes, each with the ordinal of its pod.
fn diagnose<'a>(inputs: &Inputs<'a>) -> impl Iterator<Item = (u32, Finding<'a>)> {
    inputs.observed.nodes.iter().flat_map(|(&ordinal, node)| findings(node).map(move |finding| (ordinal, finding)))
}

/// Whether a pod has not existed for longer than its creation takes.
fn lacks_pods(inputs: &Inputs<'_>) -> bool {
    const GRACE_PERIOD_S: i64 = 60;
    let pods = &inputs.observed.pods;
    let is_missing = (0..inputs.replicas()).any(|ordinal| !pods.contains_key(&ordinal) && !inputs.is_outsider(ordinal));
    let conditions = inputs.cluster.status.iter().flat_map(|status| &status.conditions);
    let was_not_ready = conditions.into_iter().any(|condition| {
        let age_s = inputs.now.as_second().saturating_sub(condition.last_transition_time.0.as_second());
        condition.type_ == "Ready" && condition.status == "False" && age_s >= GRACE_PERIOD_S
    });
    is_missing && was_not_ready
}

/// Names the node of this pod and its sickness, if it has one.
pub(super) fn describe_sickness(inputs: &Inputs<'_>, ordinal: u32) -> Option<String> {
    let what = match inputs.observed.sickness(ordinal)? {
        Health::IndexFull => "has a full index",
        Health::DiskFull => "has a full disk",
        Health::Stalled => "has a stalled disk",
        _ => "is cut off",
    };
    Some(format!("{} {what}", inputs.names.node(ordinal)))
}

/// Names the nodes that are not ready, if there are any. Sick nodes are left out, because they have messages of their own.
pub(super) fn not_ready(inputs: &Inputs<'_>) -> Option<String> {
    let pods = &inputs.observed.pods;
    let is_sick = |ordinal| inputs.observed.sickness(ordinal).is_some();
    let is_ready = |at: &u32| pods.get(at).is_some_and(|pod| (pod.is_ready || is_sick(*at)) && !pod.is_deleting);
    let name = |ordinal| inputs.names.node(ordinal) + &opening::aside(inputs, ordinal);
    let names: Vec<String> = (0..inputs.replicas()).filter(|ordinal| !is_ready(ordinal)).map(name).collect();
    (!names.is_empty()).then(|| format!("Not ready: {}.", names.join(", ")))
}
