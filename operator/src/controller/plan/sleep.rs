//! Puts a cluster to sleep: its StatefulSet has no pods, and everything else stays.
//! Waking needs no step of its own. The pods come back on their claims, as after any restart.
//! Invariants:
//! - No claim is deleted with its pod, whatever `storage.deleteWhenScaled` says.
//! - Members that are changing, a move to another StorageClass, a backup and an experiment finish first.

use k8s_openapi::jiff::Timestamp;

use super::conditions::draft;
use super::degraded::objection;
use super::drift::Drift;
use super::status::assemble;
use super::{Inputs, MOVING, Plan, SETTLED, Step, migration};
use crate::controller::kind::Kind;
use crate::controller::names::Names;
use crate::controller::observe::Observed;
use crate::controller::reason::Reason;
use crate::controller::resources::Shape;
use crate::crd::{KVCluster, Phase};

/// `shape` without pods, if the cluster should sleep and can do so now.
pub fn rest(cluster: &KVCluster, names: &Names, observed: &Observed, shape: Shape, now: Timestamp) -> Shape {
    let inputs = Inputs { cluster, names, wanted: &[], observed, now };
    let set = observed.object(Kind::StatefulSet, &names.cluster);
    let has_begun = set.and_then(|set| set.body.pointer("/spec/replicas")).is_some_and(|pods| pods == 0);
    let is_free = || !inputs.is_paused() && shape.pods == cluster.spec.replicas && hindrance(&inputs).is_none();
    match cluster.spec.asleep && (has_begun || is_free()) {
        true => Shape { pods: 0, is_shedding: false, ..shape },
        false => shape,
    }
}

/// What must be over before the pods may stop.
fn hindrance(inputs: &Inputs<'_>) -> Option<String> {
    if inputs.observed.is_node_secret_lost {
        return Some("the return of its keys, without which it could not wake".to_owned());
    }
    if migration::is_under_way(inputs) {
        return Some("the move to another StorageClass".to_owned());
    }
    if inputs.observed.layout.as_ref().is_some_and(|layout| layout.slots_left > 0) {
        return Some("the moves of partitions".to_owned());
    }
    if inputs.observed.nodes.values().any(|node| inputs.hold_of(node).is_some()) {
        return Some("the hold of a backup".to_owned());
    }
    inputs.experiment().map(|id| format!("experiment {id}"))
}

/// Says why a cluster that should sleep is still awake.
pub(super) fn delay(inputs: &Inputs<'_>) -> Option<Step> {
    let what = || hindrance(inputs).unwrap_or_else(|| "the change of its members".to_owned());
    inputs
        .cluster
        .spec
        .asleep
        .then(|| Step::wait(Reason::Asleep, format!("The cluster goes to sleep after {}.", what())))
}

/// The plan for a cluster that should have no pods.
pub(super) fn plan(inputs: &Inputs<'_>, drift: Drift) -> Plan {
    let pods = inputs.observed.pods.len();
    let is_done = pods == 0 && drift.is_none() && drift.patch.is_empty();
    let (reason, message) = match (is_done, inputs.is_paused()) {
        (true, _) => {
            (Reason::Asleep, "The cluster sleeps, and its volumes stay. Remove spec.asleep to wake it.".into())
        }
        (false, true) => (Reason::Paused, "The annotation driftkv.io/paused stops all changes. Remove it.".into()),
        (false, false) => (Reason::Asleep, format!("The cluster goes to sleep. {pods} pods are left.")),
    };
    let is_waiting = matches!(drift.obstacle, Some((Reason::WaitingForDeletion, _)));
    let problem = drift.obstacle.filter(|_| !is_waiting).or_else(|| objection(inputs));
    let (degraded, ready) = match &problem {
        Some((reason, message)) => (draft("Degraded", true, *reason, message), draft("Ready", false, *reason, message)),
        None => (
            draft("Degraded", false, Reason::AsSpecified, "No problem was found."),
            draft("Ready", is_done, reason, &message),
        ),
    };
    let progressing = draft("Progressing", !is_done && !inputs.is_paused(), reason, message);
    let available =
        draft("Available", false, Reason::Asleep, "The spec asks for no pods, because it has asleep: true.");
    let phase = match (problem, is_done) {
        (Some(_), _) => Phase::Degraded,
        (None, true) => Phase::Asleep,
        (None, false) => Phase::Updating,
    };
    let status = assemble(inputs, phase, vec![available, progressing, degraded, ready]);
    let mut plan = Plan::idle(status, if is_done || inputs.is_paused() { SETTLED } else { MOVING });
    if !inputs.is_paused() && !is_waiting {
        (plan.apply, plan.patch) = (drift.apply, drift.patch);
        plan.sweep.extend(drift.outdated);
    }
    plan
}
