//! Decides which pod is replaced next, one at a time.
//! Rules:
//! - An unhealthy pod goes first, even if other nodes are unhealthy. So a
//!   corrected spec reaches the pod that needs it, even if that pod could never become ready by
//!   itself.
//! - A pod that matches the spec but cannot convert its data stops the rollout, also for unhealthy pods.
//! - A healthy pod is replaced only when every other node is known to be healthy. Readiness is not
//!   enough. The others must also see the node alive, have compared their data with it, and owe it
//!   no hints.
//! - A node that is full or cut off is not healthy. It goes before the healthy ones.
//! - A replacement that still lacks data is not healthy. Pods that are no members do not count.
//! - If one node leads, it goes last, after another one has taken over (`handover`).
//! - The gate counts only the other nodes. What the candidate sees, and what others see of it, does
//!   not matter.
//!
//! Invariant: what is not known about another node counts as unhealthy.

use driftkv_admin::NodeState;
use driftkv_proto::v1::{Health, Layout, StatusReply};

use super::degraded::describe_sickness;
use super::handover::{self, HandOver};
use super::{Formation, Inputs, Replacement, opening, volumes};
use crate::controller::kind::Kind;
use crate::controller::observe::{Found, PodView};

/// How far the pods are from matching the spec.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rollout {
    /// Objects are not written yet, or Kubernetes has not processed them.
    Unknown,
    /// Every pod matches the spec.
    Done,
    /// Every pod that exists matches the spec, but some are still being created.
    Settling(String),
    /// This pod is replaced now.
    Replace(Replacement),
    /// This node should lead before the present leader is replaced.
    HandOver(HandOver),
    /// A pod should be replaced, but must wait for the reason given.
    Blocked(String),
    /// No pod is replaced, because an experiment is under way.
    Held(String),
}

/// The revision that all pods should have. `None`: Kubernetes has not processed the newest spec
/// yet.
pub(super) fn revision(set: &Found) -> Option<&str> {
    let number = |path: &str| set.body.pointer(path).and_then(serde_json::Value::as_i64);
    let is_seen = number("/status/observedGeneration")? >= number("/metadata/generation")?;
    set.body.pointer("/status/updateRevision").and_then(serde_json::Value::as_str).filter(|_| is_seen)
}

pub(super) fn next(inputs: &Inputs<'_>, formation: &Formation) -> Rollout {
    let set = inputs.observed.object(Kind::StatefulSet, &inputs.names.cluster);
    let Some(revision) = set.and_then(revision) else { return Rollout::Unknown };
    let pods = &inputs.observed.pods;
    let is_outdated = |pod: &&PodView| pod.revision != revision && !pod.is_deleting && pod.ordinal < inputs.replicas();
    let outdated: Vec<&PodView> = pods.values().filter(is_outdated).collect();
    let away = (0..inputs.replicas()).find(|ordinal| pods.get(ordinal).is_none_or(|pod| pod.is_deleting));
    let unclaimed = pods.values().find(|pod| volumes::lacks_claim(inputs, pod));
    if outdated.is_empty() && unclaimed.is_none() {
        return away.map_or(Rollout::Done, |ordinal| Rollout::Settling(inputs.coming(ordinal)));
    }
    if let Some(id) = inputs.experiment() {
        // This holds for unhealthy pods too. The operator must not repair what an experiment broke
        // on purpose.
        return Rollout::Held(format!(
            "The rollout waits because experiment {id} is under way (ChaosActive). It continues when the experiment is over."
        ));
    }
    if let Some(ordinal) = away {
        // Only one pod may be away at a time, whatever its state.
        return Rollout::Blocked(format!("{} The rollout continues after that.", inputs.coming(ordinal)));
    }
    if let Some(pod) = unclaimed {
        return replace(pod, "its PersistentVolumeClaim was deleted, and a new pod gets a new one".to_owned());
    }
    if let Some(pod) = pods.values().find(|pod| pod.revision == revision && opening::cannot_convert(inputs, pod)) {
        return Rollout::Blocked(format!("The rollout has stopped, because {} cannot convert its data.", pod.name));
    }
    if let Some(pod) = outdated.iter().find(|pod| is_down(inputs, pod)) {
        let why = pod.stuck.clone().unwrap_or_else(|| "it does not serve requests".to_owned());
        return replace(pod, format!("it does not match the spec yet, and goes first because it is unhealthy: {why}"));
    }
    if !matches!(formation, Formation::Formed) {
        return Rollout::Blocked("The rollout waits because the nodes do not form one cluster yet.".to_owned());
    }
    let Some(candidate) = handover::candidate(inputs, &outdated) else { return Rollout::Done };
    let is_sick = inputs.observed.sickness(candidate.ordinal).is_some();
    match obstacle_to_restart(inputs, candidate.ordinal) {
        Some(obstacle) => Rollout::Blocked(format!(
            "The rollout waits until all other nodes are healthy. {} is next, but {obstacle}.",
            candidate.name
        )),
        None => match handover::before(inputs, candidate) {
            Some(next) => Rollout::HandOver(next),
            None if is_sick => replace(candidate, "it does not match the spec yet, and is sick".to_owned()),
            None => replace(candidate, "it does not match the spec yet, and all other nodes are healthy".to_owned()),
        },
    }
}

fn replace(pod: &PodView, why: String) -> Rollout {
    Rollout::Replace(Replacement { pod: pod.name.clone(), uid: pod.uid.clone(), why })
}

/// Whether the pod cannot start, or is unready and not known to serve. Replacing it takes nothing
/// from clients.
fn is_down(inputs: &Inputs<'_>, pod: &PodView) -> bool {
    let serves = inputs.observed.nodes.get(&pod.ordinal).is_some_and(|node| node.state() == NodeState::Serving);
    pod.stuck.is_some() || (!pod.is_ready && !serves)
}

/// Why the node `candidate` must not be taken away with its data now.
pub(super) fn obstacle(inputs: &Inputs<'_>, candidate: u32) -> Option<String> {
    let is_cut_off = inputs.observed.sickness(candidate) == Some(Health::CutOff);
    let others = (0..inputs.replicas()).filter(|ordinal| *ordinal != candidate || is_cut_off);
    let mut others = others.filter(|ordinal| !(is_full(inputs, candidate) && is_full(inputs, *ordinal)));
    others.find_map(|ordinal| describe_sickness(inputs, ordinal)).or_else(|| obstacle_to_restart(inputs, candidate))
}

fn is_full(inputs: &Inputs<'_>, ordinal: u32) -> bool {
    matches!(inputs.observed.sickness(ordinal), Some(Health::DiskFull | Health::IndexFull))
}

/// Why the node `candidate` must not be restarted now.
fn obstacle_to_restart(inputs: &Inputs<'_>, candidate: u32) -> Option<String> {
    if inputs.observed.is_node_secret_lost {
        return Some(format!("no new pod could start without Secret {}", inputs.names.node_secret()));
    }
    let layout = inputs.observed.layout.as_ref();
    let Some(layout) = layout else { return Some("no node reports its layout".to_owned()) };
    let mut others = Vec::new();
    for ordinal in (0..inputs.replicas()).filter(|ordinal| *ordinal != candidate && !inputs.is_outsider(*ordinal)) {
        // The new spec may be what cures all sick nodes. But a full one still serves reads, so it needs the others.
        match describe_sickness(inputs, ordinal) {
            Some(_) if is_full(inputs, candidate) && is_full(inputs, ordinal) => {}
            Some(_) if inputs.observed.sickness(candidate).is_some() && !is_full(inputs, candidate) => continue,
            Some(why) => return Some(why),
            None => {}
        }
        match is_well(inputs, ordinal) {
            Ok(status) => others.push(status),
            Err(why) => return Some(why),
        }
    }
    // A node that is cut off cannot deliver its hints, and keeps them over a restart.
    let itself = inputs.observed.nodes.get(&candidate).filter(|node| node.health() != Health::CutOff);
    for node in &others {
        let witnesses = others.iter().copied().filter(|other| other.incarnation != node.incarnation);
        for witness in witnesses {
            if let Some(why) = unseen(witness, node).or_else(|| uncompared(layout, node, witness)) {
                return Some(why);
            }
        }
        // A full index may take no hints, and a rollout is how it gets more memory.
        if node.index.is_some_and(|index| index.is_full) {
            continue;
        }
        for holder in others.iter().copied().chain(itself) {
            // The message has no count, because each new one would write the status.
            if holder.hints.iter().any(|hint| hint.target == node.incarnation && hint.hints > 0) {
                return Some(format!("{} still owes {} some hints", holder.name, node.name));
            }
        }
    }
    None
}

fn is_well<'a>(inputs: &Inputs<'a>, ordinal: u32) -> Result<&'a StatusReply, String> {
    let name = inputs.names.node(ordinal);
    let pod = inputs.observed.pods.get(&ordinal).ok_or_else(|| format!("{name} has no pod"))?;
    if let Some(why) = &pod.stuck {
        return Err(format!("{name} cannot start: {why}"));
    }
    if !pod.is_ready && !is_full(inputs, ordinal) {
        return Err(format!("{name} is not ready{}", opening::aside(inputs, ordinal)));
    }
    let Some(status) = inputs.observed.nodes.get(&ordinal) else {
        let why = inputs.observed.silent.get(&ordinal).cloned().unwrap_or_default();
        return Err(format!("{name} does not answer the operator: {why}"));
    };
    let mut moves = inputs.observed.layout.iter().flat_map(|layout| &layout.moves);
    if moves.any(|slot| slot.from == 0 && slot.to == status.incarnation) {
        return Err(format!("{name} still copies the data of a lost volume"));
    }
    match status.state() {
        NodeState::Serving => Ok(status),
        state => Err(format!("{name} is {state}")),
    }
}

/// Whether `witness` does not see `node` alive, or sees an earlier process of it. Returns the
/// reason.
fn unseen(witness: &StatusReply, node: &StatusReply) -> Option<String> {
    let seen = witness.peers.iter().find(|peer| peer.incarnation == node.incarnation);
    let is_seen = seen
        .is_some_and(|peer| peer.is_connected && peer.is_reachable && peer.rumour == "alive" && peer.boot == node.boot);
    (!is_seen).then(|| format!("{} does not see {} alive yet", witness.name, node.name))
}

/// Whether the two nodes share a partition and `node` has not compared it with `peer` since it
/// started. Returns the reason.
fn uncompared(layout: &Layout, node: &StatusReply, peer: &StatusReply) -> Option<String> {
    let known = node.peers.iter().find(|known| known.incarnation == peer.incarnation);
    let has_compared = known.is_some_and(|known| known.anti_entropy_rounds > 0);
    (!has_compared && do_share(layout, node.incarnation, peer.incarnation))
        .then(|| format!("{} has not compared its data with {} since it started", node.name, peer.name))
}

/// Whether both nodes own a common partition.
fn do_share(layout: &Layout, a: u64, b: u64) -> bool {
    let index = |incarnation| layout.members.iter().position(|member| member.incarnation == incarnation);
    let (Some(a), Some(b)) = (index(a), index(b)) else { return false };
    let owners = layout.owners.chunks(layout.replication_factor.max(1) as usize);
    let has = |owners: &[u32], member: usize| owners.iter().any(|owner| *owner as usize == member);
    owners.into_iter().any(|owners| has(owners, a) && has(owners, b))
}
