//! Makes the KVBackups that `spec.backups` asks for, and deletes the old ones.
//! Invariant: only snapshots that were taken under the hold of a backup are deleted with it.
//! Not here: when (`plan/schedule.rs`), and which (`plan/retention.rs`).

use k8s_openapi::jiff::Timestamp;
use kube::api::{Api, DeleteParams, ListParams, PostParams, Preconditions};
use kube::core::DeserializeGuard;
use kube::{Client, ResourceExt};

use super::{objects, say};
use crate::controller::error::{Error, call, call_opt};
use crate::controller::events::NewEvent;
use crate::controller::names::MANAGER;
use crate::controller::observe::all_claims;
use crate::controller::plan::authorship::{SCHEDULED, Signer};
use crate::controller::plan::backup::Asked;
use crate::controller::plan::leftovers::leaving_claims;
use crate::controller::plan::retention::{Spared, last_with_all_members, spared, surplus};
use crate::controller::plan::schedule::{Schedule, good_one_due};
use crate::controller::plan::{Inputs, MOVING, Plan};
use crate::controller::reason::Reason;
use crate::controller::snapshots;
use crate::crd::{KVBackup, KVCluster, snapshot};

/// Follows the schedule, if there is one. Returns when the next good backup is due, or was.
/// `backups` is `None` if they cannot be read.
pub(super) async fn follow(
    client: &Client,
    inputs: &Inputs<'_>,
    signer: &Signer,
    backups: Option<&[KVBackup]>,
    plan: &mut Plan,
    done: &mut Vec<NewEvent>,
) -> Result<Option<Timestamp>, Error> {
    let (Some(spec), now) = (&inputs.cluster.spec.backups, inputs.now) else { return Ok(None) };
    let schedule = Schedule::parse(spec, now);
    let none = |reason, why: &str| (reason, format!("No backups are made, because {why}."));
    let (reason, message) = match (&schedule, backups) {
        (Err(why), _) => none(Reason::ScheduleRefused, why),
        (_, None) => none(Reason::ScheduleRefused, "the CRD of KVBackups or the right to list them is missing"),
        _ if inputs.is_asleep() => none(Reason::Asleep, "the cluster sleeps"),
        _ if inputs.is_paused() => none(Reason::Paused, "the cluster has the annotation driftkv.io/paused"),
        _ if plan.status.layout_version == 0 => none(Reason::NotBootstrapped, "the nodes form no cluster yet"),
        (Ok(schedule), Some(backups)) => {
            let (next, has_layout) = (schedule.after(now).unwrap_or(now), inputs.observed.layout.is_some());
            plan.requeue = plan.requeue.min(next.duration_since(now).unsigned_abs());
            let work = async {
                if has_layout && schedule.is_due(backups, !leaving_claims(inputs).is_empty(), now) {
                    plan.requeue = MOVING;
                    create(client, inputs, signer).await?;
                }
                if has_layout { prune(client, inputs, backups, spec.keep, done).await } else { Ok(None) }
            };
            let due = format!("The next backup is due at {next}.");
            match work.await {
                Ok(None) => (Reason::BackupScheduled, due),
                Ok(Some(Spared::InUse(why))) => (Reason::BackupScheduled, format!("{due} {why}")),
                Ok(Some(Spared::Finalizer(why))) => (Reason::ScheduleRefused, format!("{why} {due}")),
                Err(error @ (Error::Rejected { .. } | Error::Forbidden { .. })) => {
                    (Reason::ScheduleRefused, error.to_string())
                }
                Err(error) => return Err(error),
            }
        }
    };
    say(inputs, plan, SCHEDULED, reason == Reason::BackupScheduled, reason, message);
    let said = plan.status.conditions.iter().find(|said| said.type_ == SCHEDULED);
    let since = said.map_or(now, |said| said.last_transition_time.0);
    let due = good_one_due(schedule.as_ref().ok(), backups.unwrap_or_default(), since);
    Ok(due.filter(|_| !inputs.is_asleep() && plan.status.layout_version > 0))
}

async fn create(client: &Client, inputs: &Inputs<'_>, signer: &Signer) -> Result<(), Error> {
    let api = Api::namespaced(client.clone(), &inputs.names.namespace);
    let backup = signer.backup(&inputs.names.cluster, inputs.now);
    let params = PostParams { field_manager: Some(MANAGER.to_owned()), ..PostParams::default() };
    match call(&format!("create KVBackup {}", backup.name_any()), api.create(&params, &backup)).await {
        // The name is taken in this minute, and the next one brings another.
        Err(Error::Conflict { .. }) => Ok(()),
        created => objects::record_author(client, &mut created?, true, inputs.now).await,
    }
}

/// Deletes the surplus backups. Returns the most severe reason for which one stays.
async fn prune(
    client: &Client,
    inputs: &Inputs<'_>,
    backups: &[KVBackup],
    keep: u32,
    done: &mut Vec<NewEvent>,
) -> Result<Option<Spared>, Error> {
    if surplus(backups, keep, |_| true).is_empty() {
        return Ok(None);
    }
    let (namespace, mut stays) = (&inputs.names.namespace, None);
    let all = snapshots::all(client, namespace).await?;
    let own = |backup: &KVBackup| {
        let mut snapshots = snapshot::of_backup(&all, &backup.name_any());
        snapshots.retain(|_, snapshot| snapshot.hold == Some(Asked::by(backup).hold));
        snapshots
    };
    let (claims, clusters) = (all_claims(client, namespace).await?, visible_clusters(client, namespace).await?);
    let last_with_all = last_with_all_members(backups, own).map(ResourceExt::name_any);
    for backup in surplus(backups, keep, |backup| snapshot::is_whole(&own(backup))) {
        let (name, own) = (backup.name_any(), own(backup));
        if last_with_all.as_ref() == Some(&name) {
            stays = stays.max(Some(Spared::InUse(format!("Backup {name} stays until a newer one has all members."))));
            continue;
        }
        if let Some(why) = spared(backup, &own, &clusters, &claims) {
            stays = stays.max(Some(why));
            continue;
        }
        // Order: the KVBackup goes last, so that an interrupted deletion is finished.
        for snapshot in own.values() {
            snapshots::delete(client, namespace, snapshot).await?;
        }
        let preconditions = Some(Preconditions { uid: backup.uid(), resource_version: None });
        let (api, params) = (
            Api::<KVBackup>::namespaced(client.clone(), namespace),
            DeleteParams { preconditions, ..DeleteParams::default() },
        );
        call_opt(&format!("delete KVBackup {name}"), api.delete(&name, &params)).await?;
        let message = format!("Deleted the scheduled backup {name} with its snapshots, as spec.backups.keep says.");
        done.push(NewEvent::normal(Reason::Swept, message).to("KVBackup", &name));
        // Unready snapshots of one claim must not go together (`plan/leftovers.rs`).
        if own.values().any(|snapshot| !snapshot.is_ready) {
            break;
        }
    }
    Ok(stays)
}

/// The valid KVClusters of all namespaces, or of this one if the operator may not list the others.
async fn visible_clusters(client: &Client, namespace: &str) -> Result<Vec<KVCluster>, Error> {
    let list =
        async |api: Api<DeserializeGuard<KVCluster>>| call("list KVClusters", api.list(&ListParams::default())).await;
    let listed = match list(Api::all(client.clone())).await {
        Err(Error::Forbidden { .. }) => list(Api::namespaced(client.clone(), namespace)).await,
        listed => listed,
    };
    Ok(listed?.into_iter().filter_map(|cluster| cluster.0.ok()).collect())
}
