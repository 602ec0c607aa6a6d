//! Makes the KVBackups that `spec.backups` asks for, and deletes the old ones.
//! Invariant: only snapshots that were taken under the hold of a backup are deleted with it.
//! Not here: which and when (`plan/schedule.rs`).

use k8s_openapi::jiff::Timestamp;
use kube::api::{Api, DeleteParams, PostParams, Preconditions};
use kube::{Client, ResourceExt};

use super::say;
use crate::controller::error::{Error, call, call_opt};
use crate::controller::events::Happening;
use crate::controller::names::{LABEL_CLUSTER, MANAGER};
use crate::controller::plan::backup::Asked;
use crate::controller::plan::schedule::{Schedule, name, surplus};
use crate::controller::plan::{Inputs, MOVING, Plan};
use crate::controller::reason::Reason;
use crate::controller::snapshots;
use crate::crd::{KVBackup, KVBackupSpec, LABEL_SCHEDULED, snapshot};

/// The type of the condition that reports the schedule.
const SCHEDULED: &str = "Scheduled";

/// Follows the schedule, if there is one. Returns when the next good backup is due, or was.
/// `backups` is `None` if they cannot be read.
pub(super) async fn follow(
    client: &Client,
    inputs: &Inputs<'_>,
    backups: Option<&[KVBackup]>,
    plan: &mut Plan,
    done: &mut Vec<Happening>,
) -> Result<Option<Timestamp>, Error> {
    let (Some(spec), now) = (&inputs.cluster.spec.backups, inputs.now) else { return Ok(None) };
    let mut refuse = |words: String| {
        say(inputs, plan, SCHEDULED, false, Reason::ScheduleRefused, words);
        Ok(None)
    };
    let schedule = match Schedule::parse(&spec.schedule, now) {
        Ok(schedule) => schedule,
        Err(why) => {
            return refuse(format!(
                "No backups are made, because spec.backups.schedule is wrong: {}.",
                why.trim_end_matches('.')
            ));
        }
    };
    let Some(backups) = backups else {
        return refuse("No backups are made. Install the CRD of KVBackups, and let the operator list them.".to_owned());
    };
    let mut is_new = false;
    if inputs.observed.layout.is_some() && !inputs.is_paused() {
        is_new = schedule.is_due(backups, now);
        let work = async {
            if is_new {
                create(client, inputs).await?;
            }
            prune(client, inputs, backups, spec.keep, done).await
        };
        match work.await {
            Err(error @ (Error::Rejected { .. } | Error::Forbidden { .. })) => return refuse(error.to_string()),
            outcome => outcome?,
        }
    }
    let next = schedule.after(now).unwrap_or(now);
    let left = if is_new { MOVING } else { next.duration_since(now).unsigned_abs() };
    plan.requeue = plan.requeue.min(left);
    say(inputs, plan, SCHEDULED, true, Reason::BackupScheduled, format!("The next backup is due at {next}."));
    Ok(schedule.good_one_due(backups).filter(|_| !inputs.is_asleep()))
}

async fn create(client: &Client, inputs: &Inputs<'_>) -> Result<(), Error> {
    let (cluster, api) = (&inputs.names.cluster, Api::namespaced(client.clone(), &inputs.names.namespace));
    let mut backup = KVBackup::new(&name(cluster, inputs.now), KVBackupSpec { cluster: cluster.clone() });
    let labels = [(LABEL_SCHEDULED, "true"), (LABEL_CLUSTER, cluster)];
    backup.labels_mut().extend(labels.map(|(key, value)| (key.to_owned(), value.to_owned())));
    let params = PostParams { field_manager: Some(MANAGER.to_owned()), ..PostParams::default() };
    match call(&format!("create KVBackup {}", backup.name_any()), api.create(&params, &backup)).await {
        // The name is taken in this minute, and the next one brings another.
        Err(Error::Conflict { .. }) => Ok(()),
        outcome => outcome.map(drop),
    }
}

async fn prune(
    client: &Client,
    inputs: &Inputs<'_>,
    backups: &[KVBackup],
    keep: u32,
    done: &mut Vec<Happening>,
) -> Result<(), Error> {
    if surplus(backups, keep, |_| true).is_empty() {
        return Ok(());
    }
    let namespace = &inputs.names.namespace;
    let all = snapshots::all(client, namespace).await?;
    let own = |backup: &KVBackup| {
        let mut snapshots = snapshot::of_backup(&all, &backup.name_any());
        snapshots.retain(|_, snapshot| snapshot.hold == Some(Asked::by(backup).hold));
        snapshots
    };
    for backup in surplus(backups, keep, |backup| snapshot::is_whole(&own(backup))) {
        let name = backup.name_any();
        // Order: the KVBackup goes last, so that an interrupted deletion is finished.
        for (ordinal, copy) in own(backup) {
            snapshots::delete(client, namespace, &snapshot::name(&name, ordinal), &copy.uid).await?;
        }
        let preconditions = Some(Preconditions { uid: backup.uid(), resource_version: None });
        let (api, params) = (
            Api::<KVBackup>::namespaced(client.clone(), namespace),
            DeleteParams { preconditions, ..DeleteParams::default() },
        );
        call_opt(&format!("delete KVBackup {name}"), api.delete(&name, &params)).await?;
        let words = format!("Deleted the scheduled backup {name} with its snapshots, as spec.backups.keep says.");
        done.push(Happening::normal(Reason::Swept, words).to("KVBackup", &name));
    }
    Ok(())
}
