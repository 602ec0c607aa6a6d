//! Clears away what failed and deleted backups have left.
//! Invariant: a refusal of the API server holds up no backup. The status of the cluster names a leftover when it
//! is in the way.
//! Not here: which snapshots are leftovers (`plan/leftovers.rs`).

use k8s_openapi::jiff::Timestamp;
use kube::Client;
use kube::api::ListParams;

use crate::controller::error::Error;
use crate::controller::events::NewEvent;
use crate::controller::plan::Inputs;
use crate::controller::plan::backup::Asked;
use crate::controller::plan::leftovers::{in_turn, leaving_claims, of_deleted, of_failed};
use crate::controller::reason::Reason;
use crate::controller::snapshots;
use crate::crd::snapshot::{self, LABEL_BACKUP, LABEL_CLUSTER, Snapshot};

/// Clears away the leftovers of a cluster. `has_all_objects`: whether `backups` has all its KVBackups.
pub(super) async fn of_cluster(
    client: &Client,
    inputs: &Inputs<'_>,
    backups: &[Asked<'_>],
    has_all_objects: bool,
) -> Result<Vec<NewEvent>, Error> {
    let (namespace, mut leftovers) = (&inputs.names.namespace, Vec::new());
    let ours = ListParams::default().labels(&format!("{LABEL_CLUSTER}={}", inputs.names.cluster));
    let (objects, leaving) = (snapshots::readable(client, namespace, ours).await?, leaving_claims(inputs));
    for (name, snapshots) in snapshot::by_backup(&objects) {
        let namesakes = backups.iter().filter(|backup| backup.name == name);
        leftovers.extend(namesakes.flat_map(|backup| of_failed(backup, &snapshots, &leaving, inputs.now)));
        leftovers.extend(of_deleted(inputs, backups, has_all_objects, &snapshots));
    }
    clear(client, namespace, in_turn(leftovers, &objects)).await
}

/// Clears away the leftovers of a backup whose cluster is gone.
pub(super) async fn of_backup(
    client: &Client,
    namespace: &str,
    backup: &Asked<'_>,
    now: Timestamp,
) -> Result<(), Error> {
    let its = ListParams::default().labels(&format!("{LABEL_BACKUP}={}", backup.name));
    let snapshots = snapshot::of_backup(&snapshots::readable(client, namespace, its).await?, backup.name);
    clear(client, namespace, of_failed(backup, &snapshots, &[], now)).await.map(drop)
}

async fn clear(client: &Client, namespace: &str, leftovers: Vec<Snapshot>) -> Result<Vec<NewEvent>, Error> {
    let mut done = Vec::new();
    for snapshot in leftovers {
        match snapshots::delete(client, namespace, &snapshot).await {
            Err(error @ (Error::Forbidden { .. } | Error::Rejected { .. })) => {
                tracing::warn!(%namespace, %error, "a leftover of a backup stays");
            }
            Err(error) => return Err(error),
            Ok(()) => {
                let message =
                    format!("Deleted VolumeSnapshot {}, which its backup has left unfinished.", snapshot.name);
                done.push(NewEvent::normal(Reason::Swept, message).to("VolumeSnapshot", &snapshot.name));
            }
        }
    }
    Ok(done)
}
