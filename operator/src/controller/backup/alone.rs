//! Looks after the KVBackups that no pass over a cluster carries on: those whose cluster does not exist, and
//! completed ones, whose snapshots somebody may delete.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use kube::runtime::controller::Action;
use kube::{Api, ResourceExt};

use super::objects;
use crate::controller::error::{Error, call};
use crate::controller::plan::backup::{Asked, BackupPlan};
use crate::controller::reason::Reason;
use crate::controller::reconcile::{Context, Guarded};
use crate::controller::snapshots;
use crate::crd::snapshot::Snapshots;
use crate::crd::{BackupPhase, KVBackup, LABEL_SCHEDULED};

/// How often a backup under way checks that its cluster exists, and a completed one that its snapshots do.
const OPEN: Duration = Duration::from_secs(30);
const COMPLETED: Duration = Duration::from_secs(30 * 60);

/// Corrects the status of `backup` if it is not true any more.
pub async fn look(backup: Arc<KVBackup>, context: Arc<Context>) -> Result<Action, Error> {
    let (client, namespace, cluster) = (&context.client, backup.namespace().unwrap_or_default(), &backup.spec.cluster);
    let (step, snapshots) = match backup.phase() {
        BackupPhase::Failed => return Ok(Action::await_change()),
        BackupPhase::Completed => {
            let snapshots = snapshots::list(client, &namespace, &backup.name_any()).await?;
            if has_all(&backup, &snapshots) {
                return Ok(Action::requeue(COMPLETED));
            }
            (BackupPlan::failure("some of its VolumeSnapshots were deleted"), snapshots)
        }
        phase => {
            let clusters: Api<Guarded> = Api::namespaced(client.clone(), &namespace);
            if call("read the KVCluster", clusters.get_opt(cluster)).await?.is_some() {
                if Asked::by(&backup).stage.is_none() && !backup.labels().contains_key(LABEL_SCHEDULED) {
                    context.backup_asked.send_replace(());
                }
                return Ok(Action::requeue(OPEN));
            }
            let step = match phase {
                BackupPhase::Pending => {
                    let words = format!("waits, because this namespace has no KVCluster {cluster}.");
                    BackupPlan::say(Reason::BackupRunning, words)
                }
                _ => BackupPlan::failure("its cluster was deleted before it was complete"),
            };
            (step, Snapshots::new())
        }
    };
    objects::write(client, &backup, &objects::status(&backup, &step, &snapshots, None, Timestamp::now())).await?;
    Ok(Action::requeue(OPEN))
}

/// Whether every snapshot of a completed backup exists. One that is not ready for a moment is no loss.
fn has_all(backup: &KVBackup, snapshots: &Snapshots) -> bool {
    let own = snapshots.values().filter(|snapshot| snapshot.hold == Some(Asked::by(backup).hold));
    backup.status.as_ref().is_some_and(|status| status.snapshots.len() == own.count())
}

/// Logs `error`, and returns when to try again.
pub fn on_error(backup: Arc<KVBackup>, error: &Error, _: Arc<Context>) -> Action {
    tracing::warn!(backup = %backup.name_any(), %error, "a look at a backup failed");
    Action::requeue(OPEN)
}
