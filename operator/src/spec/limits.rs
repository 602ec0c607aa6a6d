//! `spec.limits`: how large keys, values, maps and hints may grow.
//! Its defaults are those of `driftkv_config::cluster`.

use driftkv_config::cluster::Limits;
#[cfg(feature = "crd")]
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

/// Limits on the sizes of keys, values and hints, and on the use of the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(
    feature = "crd",
    derive(KubeSchema),
    x_kube(validation = Rule::new("self.siblingsMax * self.valueBytesMax <= 1073741824")
        .message("siblingsMax times valueBytesMax must be at most 1073741824 bytes (1 GiB)").field_path(".siblingsMax"))
)]
pub struct LimitsSpec {
    /// The longest key and the longest bucket name, in bytes.
    /// It is 1 to 30720. The default is 1024.
    #[serde(default = "key_bytes_max")]
    #[cfg_attr(feature = "crd", schemars(range(min = 1, max = 30720)))]
    pub key_bytes_max: u32,
    /// The longest value, in bytes.
    /// It is 1 to 16777216 (16 MiB). The default is 1048576 (1 MiB).
    #[serde(default = "value_bytes_max")]
    #[cfg_attr(feature = "crd", schemars(range(min = 1, max = 16777216)))]
    pub value_bytes_max: u32,
    /// The most concurrent values of one key.
    /// A put that would add one more is refused.
    /// This number times `valueBytesMax` must be at most 1 GiB. The default is 100.
    #[serde(default = "siblings_max")]
    #[cfg_attr(feature = "crd", schemars(range(min = 1, max = 4294967295u32)))]
    pub siblings_max: u32,
    /// The most names in one map, and the most members of a Redis key.
    /// It is 1 to 250000. The default is 250000. With a leader, the default is 1000, and at most 10000 count.
    // The CRD has no default, because the API server would add it to all clusters and so replace their pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(range(min = 1, max = 250000)))]
    pub names_max: Option<u32>,
    /// The most bytes that one map or Redis key takes on a node, without a leader.
    /// It is 1 to 50331648 (48 MiB), which is the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(range(min = 1, max = 50331648)))]
    pub state_bytes_max: Option<u32>,
    /// The most bytes of hints that one node keeps for another.
    /// A hint is a write that waits until an unreachable node is back.
    /// The limit never fails a put that has its quorum. The default is 268435456 (256 MiB).
    #[serde(default = "hint_bytes_max")]
    #[cfg_attr(feature = "crd", schemars(range(min = 1, max = 1125899906842624u64)))]
    pub hint_bytes_max: u64,
    /// The free space on its volume, in bytes, below which a node refuses puts.
    /// Reads and deletes go on.
    /// The default is a tenth of the volume, and at most 1 GiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(range(min = 1, max = 1125899906842624u64)))]
    pub disk_bytes_reserved: Option<u64>,
}

impl Default for LimitsSpec {
    fn default() -> Self {
        let Limits { key_bytes_max, value_bytes_max, siblings_max, hint_bytes_max, .. } = Limits::default();
        LimitsSpec {
            key_bytes_max,
            value_bytes_max,
            siblings_max,
            names_max: None,
            state_bytes_max: None,
            hint_bytes_max,
            disk_bytes_reserved: None,
        }
    }
}

impl From<LimitsSpec> for Limits {
    fn from(spec: LimitsSpec) -> Limits {
        let LimitsSpec { key_bytes_max, value_bytes_max, siblings_max, names_max, hint_bytes_max, .. } = spec;
        let state_bytes_max = spec.state_bytes_max.unwrap_or(Limits::default().state_bytes_max);
        Limits { key_bytes_max, value_bytes_max, siblings_max, hint_bytes_max, state_bytes_max, ..Limits::default() }
            .with_names_max(names_max)
    }
}

fn key_bytes_max() -> u32 {
    Limits::default().key_bytes_max
}

fn value_bytes_max() -> u32 {
    Limits::default().value_bytes_max
}

fn siblings_max() -> u32 {
    Limits::default().siblings_max
}

fn hint_bytes_max() -> u64 {
    Limits::default().hint_bytes_max
}
