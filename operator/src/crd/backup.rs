//! The `KVBackup` resource: one backup of one KVCluster.
//! Invariant: a restore needs only the snapshots (`snapshot`), so a lost KVBackup loses no data.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

use crate::spec::{Template, any_fields};

/// The label of a KVBackup that a schedule has made. Removing it keeps the backup, and adding it has no effect.
pub const LABEL_SCHEDULED: &str = "driftkv.io/scheduled";

/// Which cluster is backed up.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[kube(
    group = "driftkv.io",
    version = "v1alpha1",
    kind = "KVBackup",
    plural = "kvbackups",
    shortname = "kvb",
    namespaced,
    status = "KVBackupStatus",
    derive = "PartialEq",
    validation = Rule::new("self.metadata.name.size() <= 63 && self.metadata.name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')")
        .message("metadata.name must have at most 63 characters (a-z and 0-9, with - only in between), because it becomes a label"),
    doc = "A backup of a KVCluster, which is one VolumeSnapshot for each node.",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster"),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Size", type_ = "string", json_path = ".status.size"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Message", type_ = "string", json_path = ".status.message", priority = 1)
)]
pub struct KVBackupSpec {
    /// The name of a KVCluster in the same namespace.
    /// It cannot change.
    #[schemars(length(min = 1, max = 40))]
    #[x_kube(validation = Rule::new("self.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')").message("cluster must be the name of a KVCluster"))]
    #[x_kube(validation = Rule::new("self == oldSelf").message("cluster cannot change. Create another KVBackup."))]
    pub cluster: String,
}

/// How far the backup is, and what it holds.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KVBackupStatus {
    /// The state of the backup in one word.
    /// - Pending: it waits for its cluster or for another backup.
    /// - Running: its snapshots are being taken.
    /// - Completed: it can be restored.
    /// - Failed: it was given up, or some of its snapshots are gone.
    #[serde(default)]
    pub phase: BackupPhase,
    /// What the backup waits for, or what came of it.
    #[serde(default)]
    pub message: String,
    /// What is true of the backup.
    /// - Ready: it can be restored.
    /// - Scheduled: a schedule has made it, and will delete it.
    /// - Stalled: it has failed. Other backups lack this condition.
    #[serde(default)]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
    /// When the backup began. It has every write that was acknowledged before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// When it was completed or given up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Time>,
    /// The names of its VolumeSnapshots.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub snapshots: Vec<String>,
    /// The size that the volume of each restored node needs, if the storage driver says so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<String>,
    /// The identity of the cluster's data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// The spec of the cluster, without its templates and its settings for backups and restores.
    /// Members, image, storage and security are those that the volumes had.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "any_fields")]
    pub cluster_spec: Option<Template>,
    /// The generation that this status describes. It is 0 until the operator has seen the backup.
    #[serde(default)]
    pub observed_generation: i64,
}

/// The state of a backup in one word.
#[derive(schemars::JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupPhase {
    /// It waits for its cluster or for another backup.
    #[default]
    Pending,
    /// Its snapshots are being taken.
    Running,
    /// It can be restored.
    Completed,
    /// It was given up, or some of its snapshots are gone.
    Failed,
}

impl KVBackup {
    /// What the message of an adopted backup says before its time.
    pub const ADOPTED: &str = "It is from";

    /// Its phase.
    pub fn phase(&self) -> BackupPhase {
        self.status.as_ref().map(|status| status.phase).unwrap_or_default()
    }

    /// Its condition of this type.
    pub fn condition(&self, kind: &str) -> Option<&Condition> {
        self.status.as_ref()?.conditions.iter().find(|condition| condition.type_ == kind)
    }

    /// Whether it has ever been completed. It may have lost snapshots since.
    pub fn was_completed(&self) -> bool {
        self.status.as_ref().is_some_and(|status| status.cluster_spec.is_some())
    }

    /// Whether it has found the snapshots of an earlier backup of its name, and so has taken none.
    pub fn has_adopted(&self) -> bool {
        self.status.as_ref().is_some_and(|status| status.message.contains(Self::ADOPTED))
    }

    /// Whether it is completed or has failed.
    pub fn is_over(&self) -> bool {
        matches!(self.phase(), BackupPhase::Completed | BackupPhase::Failed)
    }
}
