//! Decides which KVBackups a schedule has made, and so may delete.
//! Invariant: only the status says so, because only the operator writes it. A label can take a backup away from
//! the schedule for good, but gives it none.
//!
//! An object cannot be created with a status. Until it has one, a signature tells the operator that it is its own.

use driftkv_proto::security::token_hash;
use k8s_openapi::jiff::civil::DateTime;
use k8s_openapi::jiff::tz::TimeZone;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;

use crate::controller::names::{ANNOTATION_SIGNATURE, LABEL_CLUSTER};
use crate::crd::{KVBackup, KVBackupSpec, LABEL_SCHEDULED};

/// The type of the condition that reports the schedule of a KVCluster, and that marks its KVBackups.
pub const SCHEDULED: &str = "Scheduled";
/// The time in the name of a scheduled backup, in UTC.
const TIME_IN_NAME: &str = "%Y%m%d-%H%M";
/// How far that time may be from the creation of the object. A saved manifest is applied later than this.
const SIGNATURE_VALID: SignedDuration = SignedDuration::from_mins(2);

/// Makes the KVBackups of one cluster's schedule, and recognises them.
pub struct Signer {
    key: Option<String>,
}

impl Signer {
    /// `key`: the UID of the cluster's admin Secret. It is random, and reading it needs the right to that Secret.
    pub fn new(key: Option<String>) -> Signer {
        Signer { key }
    }

    /// The backup that the schedule makes at `now`.
    pub fn backup(&self, cluster: &str, now: Timestamp) -> KVBackup {
        let name = format!("{cluster}-{}", now.strftime(TIME_IN_NAME));
        let mut backup = KVBackup::new(&name, KVBackupSpec { cluster: cluster.to_owned() });
        let labels = [(LABEL_SCHEDULED, "true"), (LABEL_CLUSTER, cluster)];
        backup.labels_mut().extend(labels.map(|(key, value)| (key.to_owned(), value.to_owned())));
        backup.annotations_mut().extend(self.sign(&name).map(|signature| (ANNOTATION_SIGNATURE.to_owned(), signature)));
        backup
    }

    /// Whether `backup` was created from [`Signer::backup`].
    pub fn has_signed(&self, backup: &KVBackup) -> bool {
        let times = time_in_name(backup).zip(backup.creation_timestamp());
        let signatures = self.sign(&backup.name_any()).zip(backup.annotations().get(ANNOTATION_SIGNATURE));
        times.is_some_and(|(named, created)| created.0.duration_since(named).abs() <= SIGNATURE_VALID)
            && signatures.is_some_and(|(ours, its)| ours == *its)
    }

    fn sign(&self, name: &str) -> Option<String> {
        Some(token_hash(format!("{name}/{}", self.key.as_ref()?).as_bytes()))
    }
}

/// Whether the status of `backup` gives it to the schedule, and nobody has taken it away since.
pub fn is_scheduled(backup: &KVBackup) -> bool {
    has_label(backup) && backup.condition(SCHEDULED).is_some_and(|said| said.status == "True")
}

/// What the status of `backup` should say. It is decided once.
pub fn is_by_schedule(backup: &KVBackup, is_signed: bool) -> bool {
    if backup.condition(SCHEDULED).is_some() {
        return is_scheduled(backup);
    }
    // Only release 0.3.0 has written Ready without Scheduled.
    let is_from_before_upgrade = backup.condition("Ready").is_some() && time_in_name(backup).is_some();
    has_label(backup) && (is_signed || is_from_before_upgrade)
}

fn has_label(backup: &KVBackup) -> bool {
    backup.labels().get(LABEL_SCHEDULED).is_some_and(|value| value == "true")
}

fn time_in_name(backup: &KVBackup) -> Option<Timestamp> {
    let time = backup.metadata.name.as_ref()?.strip_prefix(&backup.spec.cluster)?.strip_prefix('-')?;
    TimeZone::UTC.to_timestamp(DateTime::strptime(TIME_IN_NAME, time).ok()?).ok()
}
