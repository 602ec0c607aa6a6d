//! Looks after the KVBackups that no pass over a cluster carries on: those whose cluster does not exist, and
//! completed ones, whose snapshots somebody may delete.

use std::sync::Arc;
use std::time::Duration;

use kube::api::ListParams;
use kube::runtime::controller::Action;
use kube::{Api, ResourceExt};

use super::{leftovers, objects};
use crate::controller::context::{Context, Guarded};
use crate::controller::error::{Error, call};
use crate::controller::plan::backup::{Asked, BackupPlan, finish, review};
use crate::controller::reason::Reason;
use crate::controller::snapshots;
use crate::crd::snapshot::{self, Stage};
use crate::crd::{BackupPhase, KVBackup, LABEL_SCHEDULED};

/// How often a backup under way checks that its cluster exists, and one that is over looks at its snapshots.
const OPEN: Duration = Duration::from_secs(30);
const OVER: Duration = Duration::from_secs(30 * 60);

/// Corrects the status of `backup` if it is not true any more.
pub async fn look(backup: Arc<KVBackup>, context: Arc<Context>) -> Result<Action, Error> {
    let (client, namespace, cluster) = (&context.client, backup.namespace().unwrap_or_default(), &backup.spec.cluster);
    let (asked, now) = (Asked::by(&backup), context.clock.now());
    if backup.was_completed() {
        let all = snapshots::all(client, &namespace).await?;
        let own = asked.own(snapshot::of_backup(&all, asked.name));
        if let Some(step) = review(&own, now).filter(|step| Some(step.reason) != asked.stage) {
            objects::write(client, &backup, &objects::status(&backup, &step, &own, None, now)).await?;
        }
        snapshots::note_stage(client, &namespace, &own, Stage::Completed).await?;
        snapshots::describe_contents(client, &all, &own).await?;
        return Ok(Action::requeue(OVER));
    }
    let clusters: Api<Guarded> = Api::namespaced(client.clone(), &namespace);
    if call("read the KVCluster", clusters.get_opt(cluster)).await?.is_some() {
        if asked.stage.is_none() && !backup.labels().contains_key(LABEL_SCHEDULED) {
            context.backup_asked.send_replace(());
        }
    } else if backup.is_over() {
        leftovers::of_backup(client, &namespace, &asked, now).await?;
    } else {
        let all = snapshots::readable(client, &namespace, ListParams::default()).await?;
        let own = asked.own(snapshot::of_backup(&all, asked.name));
        let step = match backup.phase() {
            BackupPhase::Pending => {
                let message = format!("waits, because this namespace has no KVCluster {cluster}.");
                asked.limit(BackupPlan::say(Reason::BackupRunning, message), now)
            }
            _ if asked.stage == Some(Reason::BackupTaken) => finish(&own, now),
            _ => BackupPlan::failure("its cluster was deleted before it was complete"),
        };
        objects::write(client, &backup, &objects::status(&backup, &step, &own, None, now)).await?;
    }
    Ok(Action::requeue(if backup.is_over() { OVER } else { OPEN }))
}

/// Logs `error`, and returns when to try again.
pub fn on_error(backup: Arc<KVBackup>, error: &Error, _: Arc<Context>) -> Action {
    tracing::warn!(backup = %backup.name_any(), %error, "a look at a backup failed");
    Action::requeue(OPEN)
}
