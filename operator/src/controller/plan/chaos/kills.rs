//! Kills the pods that an experiment names, each once.
//! Invariant: a kill is first requested, and then the UID of its pod is recorded. It counts as
//! injected when that very pod goes, and as recovered when the next pod of that name is ready.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;

use super::{Act, Scene};
use crate::crd::{ChaosKill, ChaosPhase, ChaosState, ChaosStatus};

/// A kill that is still to come.
pub(super) fn asked(node: &str, due_at: MicroTime) -> ChaosKill {
    ChaosKill { node: node.to_owned(), due_at, state: ChaosState::Requested, uid: None }
}

/// Moves every kill on. Records the UID of the pod when a kill is due.
pub(super) fn advance(scene: &Scene<'_>, recorded: &ChaosStatus) -> Vec<ChaosKill> {
    recorded.kills.iter().map(|kill| advance_one(scene, kill)).collect()
}

fn advance_one(scene: &Scene<'_>, kill: &ChaosKill) -> ChaosKill {
    let pod = scene.nodes.get(&kill.node);
    let mut next = kill.clone();
    match (kill.state, &kill.uid) {
        // A pod that is still being created is waited for. The experiment asks to crash a running
        // node.
        (ChaosState::Requested, None) if scene.now >= kill.due_at.0 => next.uid = pod.map(|pod| pod.uid.clone()),
        (ChaosState::Requested, Some(uid)) if pod.is_none_or(|pod| pod.uid != *uid || pod.is_terminating) => {
            next.state = ChaosState::Injected;
        }
        (ChaosState::Injected, _) if pod.is_some_and(|pod| pod.is_ready || pod.is_full) => {
            next.state = ChaosState::Recovered
        }
        _ => {}
    }
    next
}

/// The kills to do now: their UID is on the server, and that pod still exists.
pub(super) fn due(scene: &Scene<'_>, recorded: &ChaosStatus, next: &ChaosStatus) -> Vec<Act> {
    if !matches!(recorded.phase, ChaosPhase::Requested | ChaosPhase::Active) || next.phase.is_over() {
        return Vec::new();
    }
    let is_due = |kill: &&ChaosKill| {
        let pod = scene.nodes.get(&kill.node);
        kill.state == ChaosState::Requested
            && pod.is_some_and(|pod| Some(&pod.uid) == kill.uid.as_ref() && !pod.is_terminating)
    };
    let act = |kill: &ChaosKill| Some(Act::Kill { pod: kill.node.clone(), uid: kill.uid.clone()? });
    recorded.kills.iter().filter(is_due).filter_map(act).collect()
}
