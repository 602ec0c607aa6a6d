//! The part of the status that records the experiment which the annotation
//! `chaos.driftkv.io/experiment` started.
//! Invariants:
//! - It is written before any fault is injected, so a crash of the operator cannot hide that the
//!   experiment began.
//! - An experiment whose id is recorded here never starts again.
//!
//! Not here: the format of experiments (`driftkv_proto::faults`), and what the operator does next
//! (`controller/plan/chaos.rs`).

use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

/// How all annotations begin that ask for faults.
pub const CHAOS_PREFIX: &str = "chaos.driftkv.io/";

/// The last experiment that was started.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ChaosStatus {
    /// The id of the experiment.
    pub id: String,
    /// A hash of what the experiment says.
    /// It does not depend on how the text is written.
    pub hash: String,
    /// How far the experiment is.
    /// - Requested: the operator accepted it, and no node has confirmed it yet.
    /// - Active: at least one node injects it.
    /// - Ended: its time is over.
    /// - Cleared: it was withdrawn.
    /// - Refused: a node refused it, so it was ended on all nodes.
    pub phase: ChaosPhase,
    /// The seed of the experiment's random choices.
    pub seed: String,
    /// When the operator accepted the experiment.
    pub started_at: MicroTime,
    /// When the experiment ends at the latest.
    /// Each node ends it by its own clock.
    pub ends_at: MicroTime,
    /// Why the experiment is in this phase.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// The state of the experiment on each node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["node".into()]))]
    pub targets: Vec<ChaosTarget>,
    /// The pods that the experiment kills.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kills: Vec<ChaosKill>,
    /// When the counters were last updated.
    pub counted_at: MicroTime,
    /// The ids of earlier experiments, the oldest first.
    /// An experiment with one of these ids does not start again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub past_ids: Vec<String>,
}

/// How far an experiment is.
#[derive(schemars::JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChaosPhase {
    /// The operator accepted it, and no node has confirmed it yet.
    Requested,
    /// At least one node injects it.
    Active,
    /// Its time is over.
    Ended,
    /// The annotation was removed or changed, or an opt-in was withdrawn.
    Cleared,
    /// A node refused it, so it was ended on all nodes.
    Refused,
}

/// The state of the experiment on one node.
/// Each counter is a sum over all faults of the experiment.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ChaosTarget {
    /// The name of the node.
    pub node: String,
    /// How far the experiment is on this node.
    /// - Requested: the node has not confirmed it yet.
    /// - Injected: the node injects the faults.
    /// - Recovered: the node injects nothing any more.
    /// - Failed: the node refused it, never received it, or did not answer in time.
    pub state: ChaosState,
    /// What is unusual about this node, such as a restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Messages and disk syncs that a fault could have changed.
    #[serde(default)]
    pub seen: u64,
    /// Messages and disk syncs that were delayed.
    #[serde(default)]
    pub delayed: u64,
    /// Messages that were lost.
    #[serde(default)]
    pub dropped: u64,
    /// Messages that were sent twice.
    #[serde(default)]
    pub duplicated: u64,
    /// Messages that were held back so that others could overtake them.
    #[serde(default)]
    pub reordered: u64,
    /// Pauses, disk errors and wrong clocks that were injected.
    #[serde(default)]
    pub activations: u64,
}

/// A pod that the experiment kills.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ChaosKill {
    /// The name of the pod.
    pub node: String,
    /// When the pod is due to be killed.
    pub due_at: MicroTime,
    /// How far the kill is.
    /// - Requested: the pod still runs.
    /// - Injected: the pod was killed.
    /// - Recovered: the next pod of that name is ready.
    pub state: ChaosState,
    /// The UID of the pod to kill, which is recorded before the kill.
    /// No other pod of the same name is killed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uid: Option<String>,
}

/// How far a fault or a kill is on one node.
#[derive(schemars::JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChaosState {
    /// It was requested, and nothing has confirmed it yet.
    #[default]
    Requested,
    /// It is in effect.
    Injected,
    /// It is over, or it was withdrawn before it began.
    Recovered,
    /// The node refused it, never received it, or did not answer in time.
    Failed,
}

impl ChaosPhase {
    /// Whether the operator injects nothing more.
    pub fn is_over(self) -> bool {
        !matches!(self, ChaosPhase::Requested | ChaosPhase::Active)
    }
}

impl ChaosStatus {
    /// Whether the experiment is over on every node. Each node has said so, or has had the time to
    /// end it by its own clock.
    pub fn is_settled(&self) -> bool {
        let is_open = |state: ChaosState| matches!(state, ChaosState::Requested | ChaosState::Injected);
        self.phase.is_over() && !self.targets.iter().any(|target| is_open(target.state))
    }
}
