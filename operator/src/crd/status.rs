//! The status of a `KVCluster`.
//! Invariant: a lost status harms no data. The operator computes most of it again, and asks a person
//! where it would have needed the rest.
//! Not here: the reasons that conditions give (`controller/reason.rs`).

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::{ChaosStatus, RegionStatus};

/// What the operator last saw of the cluster.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KVClusterStatus {
    /// The state of the cluster in one word.
    /// - Pending: not all nodes have answered yet.
    /// - Bootstrapping: the nodes get their first layout.
    /// - Running: the nodes form a cluster, and no update is under way.
    /// - Updating: the nodes are being changed to a new spec.
    /// - Degraded: somebody must act. The conditions say what is wrong.
    /// - Asleep: the cluster has no pods, because `spec.asleep` is set.
    #[serde(default)]
    pub phase: Phase,
    /// The number of pods, including those of nodes that are joining or leaving.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("default" = 0))]
    pub replicas: Option<u32>,
    /// The label query that finds the pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// The number of nodes that take requests.
    #[serde(default)]
    pub ready_replicas: u32,
    /// The number of nodes that run the current spec.
    #[serde(default)]
    pub updated_replicas: u32,
    /// What is true of the cluster, and why.
    /// - Available: the cluster serves requests with the quorums of its spec.
    /// - Progressing: something is under way.
    /// - Degraded: something is wrong.
    /// - Ready: all of the spec is true now.
    /// - Secured: all nodes demand TLS and a token. It has no effect on Ready.
    /// - AtRisk: the loss of one machine would cost a quorum. It has no effect on Ready.
    /// - ChaosActive: faults are being injected. It exists once an experiment was requested.
    /// - BackedUp: the backup that the annotation `driftkv.io/backup` asked for last is ready to use.
    /// - Scheduled: backups are made as `spec.backups` says.
    /// - Shared: all other regions are current. It exists only with regions, and has no effect on Ready.
    #[serde(default)]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
    /// The state of each node when the operator last looked.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub nodes: Vec<NodeStatus>,
    /// The other regions that the nodes know.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub regions: Vec<RegionStatus>,
    /// The addresses of the cluster inside Kubernetes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoints: Option<Endpoints>,
    /// The version of the layout that the nodes hold.
    /// It is 0 before the bootstrap.
    #[serde(default)]
    pub layout_version: u64,
    /// The identity of the data, which the bootstrap sets.
    /// A new KVCluster that finds the data of an earlier one takes over its id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// Where the zones of the layout come from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zones_from: Option<ZoneSource>,
    /// The size of the smallest volume of a node.
    /// It is absent until a node has a volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub volume_size: Option<String>,
    /// The generation of the cluster's CA. A higher `spec.security.caGeneration` replaces it.
    /// It is absent while the cluster is unsecured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_generation: Option<u32>,
    /// The last experiment that an annotation of `chaos.driftkv.io` started.
    /// Unlike the rest of the status, the operator cannot compute it again if it is lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chaos: Option<ChaosStatus>,
    /// The generation of the spec that this status describes.
    #[serde(default)]
    pub observed_generation: i64,
}

impl KVClusterStatus {
    /// The types of all conditions, in the order in which a status lists them.
    pub const CONDITIONS: [&str; 11] = [
        "Available",
        "Progressing",
        "Degraded",
        "Ready",
        "AtRisk",
        "Reaping",
        "Shared",
        "BackedUp",
        "ChaosActive",
        "Scheduled",
        "Secured",
    ];

    /// Sorts the conditions. Several steps of a pass write them, and each would take another order for a change.
    pub fn sort_conditions(&mut self) {
        let rank = |kind: &str| Self::CONDITIONS.iter().take_while(|known| **known != kind).count();
        self.conditions.sort_by_key(|condition| rank(&condition.type_));
    }

    /// Leaves out the fields that an older CRD lacks, because the API server would refuse the whole status.
    ///
    /// `read`: the status as the server returned it. A CRD that has these fields fills in `replicas`.
    pub fn fit(&mut self, read: &KVClusterStatus) {
        if read.replicas.is_none() {
            (self.replicas, self.selector) = (None, None);
            self.nodes.iter_mut().for_each(|node| node.claim_uid = None);
        }
    }
}

/// The state of a cluster in one word.
#[derive(schemars::JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// Not all nodes have answered yet.
    #[default]
    Pending,
    /// All nodes are empty, and the operator gives them their first layout.
    Bootstrapping,
    /// The nodes form a cluster, and no update is under way.
    Running,
    /// The nodes are being changed to a new spec.
    Updating,
    /// Somebody must act. The conditions say what is wrong.
    Degraded,
    /// The cluster has no pods, because `spec.asleep` is set.
    Asleep,
}

/// The state of one node when the operator last looked.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeStatus {
    /// The name of the node and of its pod.
    pub name: String,
    /// What the node reports: empty, fencing, serving, stopping, halted, restoring, retiring or retired.
    /// It is opening while it reads or converts its data.
    /// If it does not answer, the state of its pod: no pod, starting, silent, stuck or ending.
    pub state: String,
    /// Whether the pod is ready, so that Kubernetes sends clients to it.
    #[serde(default)]
    pub ready: bool,
    /// The identity of the node's data directory, in hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incarnation: Option<String>,
    /// The UID of the PersistentVolumeClaim on which this member was last seen.
    /// An empty node on another claim replaces it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim_uid: Option<String>,
    /// The version of driftkv that the node runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The zone of the node in the layout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The number of writes that other nodes keep for this node and still have to deliver.
    /// It is updated when it has doubled or halved, so it is 0 only if none are left.
    #[serde(default)]
    pub hints_owed: u64,
    /// The number of partitions that the node owns a copy of.
    #[serde(default)]
    pub partitions: u32,
}

/// The addresses of the cluster inside Kubernetes, each as HOST:PORT.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Endpoints {
    /// The address for clients, which leads to any node that is ready.
    pub client: String,
    /// The client address of each node, for clients that choose a node themselves.
    pub nodes: Vec<String>,
    /// The address of each node's admin port, for commands such as `driftkv status`.
    pub admin: Vec<String>,
}

/// Where the zones of the layout come from.
/// - Nodes: the label `topology.kubernetes.io/zone` of the machines.
/// - Pods: the same label of the pods.
/// - NodeNames: the names of the machines, each of which counts as a zone.
#[derive(schemars::JsonSchema, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ZoneSource {
    /// The label `topology.kubernetes.io/zone` of the machines.
    Nodes,
    /// The same label of the pods.
    Pods,
    /// The names of the machines, each of which counts as a zone.
    NodeNames,
}
