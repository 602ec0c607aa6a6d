//! `spec.storage`: the volumes of the nodes.

#[cfg(feature = "crd")]
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::{defaults, is_false};

/// The volume of each node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(feature = "crd", derive(KubeSchema))]
pub struct StorageSpec {
    /// The size of the volume, at least 1Mi.
    /// The default is 10Gi.
    #[serde(default = "defaults::size")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(min = 1, max = 20)),
        x_kube(validation = Rule::new("self.matches('^[1-9][0-9]{0,17}(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi)?$')")
            .message("storage.size must be a whole number with a unit, such as 10Gi")),
        x_kube(validation = Rule::new("!isQuantity(self) || quantity(self).compareTo(quantity('1Mi')) >= 0")
            .message("storage.size must be at least 1Mi. A number without a unit counts bytes, so add one, as in 10Gi."))
    )]
    pub size: String,
    /// The StorageClass of the volume.
    /// The default is the default StorageClass of the Kubernetes cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(min = 1, max = 253)),
        x_kube(validation = Rule::new("self.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')")
            .message("storage.className must be the name of a StorageClass (a-z and 0-9, with - and . only in between)"))
    )]
    pub class_name: Option<String>,
    /// The VolumeSnapshotClass of backups.
    /// The default is the default class of the storage driver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(min = 1, max = 253)),
        x_kube(validation = Rule::new("self.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')")
            .message("storage.snapshotClassName must be the name of a VolumeSnapshotClass (a-z and 0-9, with - and . only in between)"))
    )]
    pub snapshot_class_name: Option<String>,
    /// Whether the claim of a node is deleted when the node has left, because `replicas` was lowered.
    /// The default is false.
    #[serde(default, skip_serializing_if = "is_false")]
    pub delete_when_scaled: bool,
}

impl Default for StorageSpec {
    fn default() -> Self {
        StorageSpec { size: defaults::size(), class_name: None, snapshot_class_name: None, delete_when_scaled: false }
    }
}
