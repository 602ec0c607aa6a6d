//! `spec.backups`: the schedule of a cluster's backups.

#[cfg(feature = "crd")]
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

/// When the operator makes a KVBackup, and how many it keeps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(feature = "crd", derive(KubeSchema))]
pub struct BackupsSpec {
    /// When a backup is due, in the five fields of cron, such as `30 2 * * *` or `@daily`.
    /// The first backup is made at once.
    #[cfg_attr(
        feature = "crd",
        schemars(length(min = 1, max = 200)),
        x_kube(validation = Rule::new("self.matches('^(@[a-z]+|[^ ]+( +[^ ]+){4})$')")
            .message("backups.schedule must have the five fields of cron, such as '30 2 * * *', or be a word such as @daily"))
    )]
    pub schedule: String,
    /// The time zone of the schedule, such as `Europe/Berlin`. The default is UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(length(min = 1, max = 64)))]
    pub time_zone: Option<String>,
    /// How many good scheduled backups stay, from 1 to 1000. The default is 7.
    /// Older ones are deleted with their snapshots. Backups that a person asked for are never deleted.
    #[serde(default = "keep")]
    #[cfg_attr(feature = "crd", schemars(range(min = 1, max = 1000)))]
    pub keep: u32,
}

fn keep() -> u32 {
    7
}
