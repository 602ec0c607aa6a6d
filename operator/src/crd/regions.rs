//! `status.regions`: how each other region stands with this one.
//! Invariant: its figures change only with their order of magnitude, because each change writes the status.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

/// One other region when the operator last looked.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RegionStatus {
    /// The name of the region.
    pub name: String,
    /// Where the nodes call it.
    pub address: String,
    /// One of linking, filling, current, behind, unreachable, refused, gone and unknown.
    /// It is gone if its cluster was given up, and no new one has taken its name.
    pub state: String,
    /// The id of its cluster, which `spec.regions[].gone` takes. It is absent until a cluster has been accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// The buckets that are exchanged with it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub buckets: Vec<String>,
    /// The age of the oldest pending key in either direction, rounded down to a power of ten.
    /// It is absent up to 10 seconds. `kubectl driftkv region status` has exact figures.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag_seconds: Option<u64>,
    /// The pending keys of both directions, rounded down to a power of ten. It is absent together with `lagSeconds`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending_keys: Option<u64>,
    /// The partitions that are in a full sync in either direction, rounded down to a power of ten.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub syncing_partitions: Option<u64>,
    /// What the nodes say is wrong.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}
