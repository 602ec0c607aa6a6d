//! Reads KVBackups and writes their status.
//! Invariant: a status is written only over the version that was read, so a backup never goes back a step.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use kube::api::{Api, ListParams, Patch, PatchParams};
use kube::{Client, Resource, ResourceExt};
use serde_json::json;

use super::has_failed;
use crate::controller::error::{Error, call_opt};
use crate::controller::names::{MANAGER, Names};
use crate::controller::plan::authorship::{self, SCHEDULED};
use crate::controller::plan::backup::{Asked, BackupPlan, title};
use crate::controller::plan::condition;
use crate::controller::plan::schedule::created;
use crate::controller::reason::Reason;
use crate::crd::snapshot::{Snapshots, size_above};
use crate::crd::{BackupPhase, KVBackup, KVBackupStatus, KVCluster};

/// The KVBackups of a cluster, the oldest first. `None`: their CRD or the right to read them is missing.
pub(super) async fn list(client: &Client, names: &Names) -> Result<Option<Vec<KVBackup>>, Error> {
    let api: Api<KVBackup> = Api::namespaced(client.clone(), &names.namespace);
    let listed = match call_opt("list KVBackups", api.list(&ListParams::default())).await {
        Err(Error::Forbidden { .. }) => None,
        listed => listed?,
    };
    let Some(mut all) = listed.map(|list| list.items) else { return Ok(None) };
    all.retain(|backup| backup.spec.cluster == names.cluster && backup.metadata.deletion_timestamp.is_none());
    all.sort_by_key(created);
    Ok(Some(all))
}

/// Leaves out the backups of an earlier cluster of the same name. After a restore, that had the same id.
pub(super) fn of_data(mut backups: Vec<KVBackup>, cluster: &KVCluster, cluster_id: Option<&str>) -> Vec<KVBackup> {
    let id = |backup: &KVBackup| backup.status.as_ref()?.cluster_id.clone();
    let ended = |backup: &KVBackup| backup.status.as_ref()?.ended_at.clone();
    let is_ours =
        |backup: &KVBackup| id(backup).as_deref() == cluster_id && ended(backup) >= cluster.creation_timestamp();
    backups.retain(|backup| !backup.is_over() || is_ours(backup));
    backups
}

/// The status of `backup` after `step`.
pub(super) fn status(
    backup: &KVBackup,
    step: &BackupPlan,
    snapshots: &Snapshots,
    cluster_id: Option<&str>,
    now: Timestamp,
) -> KVBackupStatus {
    let (last, asked) = (backup.status.clone().unwrap_or_default(), Asked::by(backup));
    let own = if step.reason == Reason::BackupDone { snapshots.clone() } else { asked.own(snapshots.clone()) };
    let adopted = || own.values().filter(|it| it.hold != Some(asked.hold)).map(|it| Time(it.created_at));
    // Order: the time is taken before the hold, so that the backup has all that was acknowledged before it.
    let has_begun = !(step.hold.is_empty() && step.take.is_empty() && own.is_empty());
    let second = Time(Timestamp::from_second(now.as_second()).unwrap_or(now));
    let started_at = adopted().min().or(last.started_at.clone()).or(has_begun.then(|| second.clone()));
    let phase = match step.reason {
        Reason::BackupDone => BackupPhase::Completed,
        reason if has_failed(reason) => BackupPhase::Failed,
        _ if started_at.is_some() => BackupPhase::Running,
        _ => BackupPhase::Pending,
    };
    let (is_done, generation) = (phase == BackupPhase::Completed, backup.metadata.generation);
    let (value, message) = (if is_done { "True" } else { "False" }, title(asked.name) + &step.message);
    let ready = condition(&last.conditions, generation, "Ready", value, step.reason, message, now);
    let spec = own.values().find_map(|snapshot| snapshot.spec.clone()).filter(|_| is_done);
    KVBackupStatus {
        phase,
        message: ready.message.clone(),
        conditions: conditions(backup, Some(ready), phase, false, now),
        started_at,
        ended_at: last.ended_at.or(adopted().max()).or((is_done || phase == BackupPhase::Failed).then_some(second)),
        snapshots: own.values().map(|snapshot| snapshot.name.clone()).collect(),
        size: size_above(&own, "0"),
        cluster_id: cluster_id.map(str::to_owned).or(last.cluster_id),
        cluster_spec: spec.or(last.cluster_spec),
        observed_generation: generation.unwrap_or_default(),
    }
}

/// All conditions of `backup`. Order: Ready comes first, because release 0.3.0 reads only the first one.
fn conditions(
    backup: &KVBackup,
    ready: Option<Condition>,
    phase: BackupPhase,
    is_signed: bool,
    now: Timestamp,
) -> Vec<Condition> {
    let last = backup.status.as_ref().map(|status| status.conditions.as_slice()).unwrap_or_default();
    let (value, reason, message) = match authorship::is_by_schedule(backup, is_signed) {
        true => ("True", Reason::BackupScheduled, "The schedule has made it, and deletes it when it is old."),
        false => ("False", Reason::BackupKept, "No schedule deletes it."),
    };
    let scheduled = condition(last, backup.metadata.generation, SCHEDULED, value, reason, message.to_owned(), now);
    // Flux and Helm stop waiting when they see this one.
    let failure = ready.clone().filter(|_| phase == BackupPhase::Failed);
    let stalled = failure.map(|ready| Condition { type_: "Stalled".to_owned(), status: "True".to_owned(), ..ready });
    ready.into_iter().chain([scheduled]).chain(stalled).collect()
}

/// Has the status of `backup` say whether it belongs to the schedule. `is_signed`: this operator has created it.
pub(super) async fn record_author(
    client: &Client,
    backup: &mut KVBackup,
    is_signed: bool,
    now: Timestamp,
) -> Result<(), Error> {
    let conditions = conditions(backup, backup.condition("Ready").cloned(), backup.phase(), is_signed, now);
    // The first step of any other backup records it too.
    if is_signed || backup.condition("Ready").is_some() {
        let status = KVBackupStatus { conditions, ..backup.status.clone().unwrap_or_default() };
        if let Some(written) = write(client, backup, &status).await? {
            *backup = written;
        }
    }
    Ok(())
}

/// Writes `status`, unless `backup` has it already or is gone. Returns the object that was written.
pub(super) async fn write(
    client: &Client,
    backup: &KVBackup,
    status: &KVBackupStatus,
) -> Result<Option<KVBackup>, Error> {
    if backup.status.as_ref() == Some(status) {
        return Ok(None);
    }
    let (name, api) =
        (backup.name_any(), Api::<KVBackup>::namespaced(client.clone(), &backup.namespace().unwrap_or_default()));
    let body = json!({
        "apiVersion": KVBackup::api_version(&()),
        "kind": KVBackup::kind(&()),
        "metadata": {"name": name, "uid": backup.uid(), "resourceVersion": backup.resource_version()},
        "status": status,
    });
    let (what, params) = (format!("write the status of KVBackup {name}"), PatchParams::apply(MANAGER).force());
    call_opt(&what, api.patch_status(&name, &params, &Patch::Apply(&body))).await
}
