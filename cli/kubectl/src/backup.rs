//! `kubectl driftkv backup`: creates a KVBackup, and follows it.
//! Invariant: it succeeds only for a backup that was still to be made when the command began.

use std::time::Duration;

use driftkv_commands::error::{Exit, Failure};
use driftkv_commands::program;
use driftkv_commands::style::{one_line, print};
use driftkv_operator::crd::{BackupPhase, KVBackup, KVBackupSpec, snapshot};
use k8s_openapi::jiff::Timestamp;
use kube::Api;
use kube::api::{DynamicObject, ListParams, PostParams};
use tokio::time::{Instant, sleep};

use super::args::{BackupArgs, Waiting, Which};
use super::cluster::Cluster;
use super::site::{Site, call, call_opt, check_name};

const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Runs the command.
pub async fn run(which: &Which, args: &BackupArgs) -> Result<(), Failure> {
    let site = Site::open(which).await?;
    let cluster = Cluster::find(&site, which.cluster.as_deref()).await?.name;
    let name = args.name.clone().unwrap_or_else(|| format!("{cluster}-{}", Timestamp::now().strftime("%Y%m%d-%H%M%S")));
    check_name("a backup", &name)?;
    let api: Api<KVBackup> = Api::namespaced(site.client.clone(), &site.namespace);
    let what = format!("the KVBackup {name} of namespace {}", site.namespace);
    match call_opt(&format!("read {what}"), api.get(&name)).await? {
        Some(known) if known.is_over() || known.spec.cluster != cluster => {
            let message = format!("there is a backup {name} already: {:?}, of {}", known.phase(), known.spec.cluster);
            return Err(Failure::conflict(message).hint("Choose another name, or leave the name out."));
        }
        Some(_) => {}
        None => {
            // Without the right to list snapshots, the status shows later that the operator has adopted them.
            let earlier = snapshot::of_backup(&list_snapshots(&site).await.unwrap_or_default(), &name);
            if earlier.values().any(|snapshot| snapshot.is_taken) {
                return Err(name_used(&name));
            }
            let backup = KVBackup::new(&name, KVBackupSpec { cluster });
            call_opt(&format!("create {what}"), api.create(&PostParams::default(), &backup)).await?.ok_or_else(
                || {
                    Failure::new(Exit::NotFound, "this Kubernetes knows no KVBackup")
                        .hint("Upgrade the operator and its CRDs, or use the annotation driftkv.io/backup.")
                },
            )?;
        }
    }
    print(format!("Asked for backup {name}.\n"))?;
    follow(&args.waiting, async || {
        let backup = call(&format!("read {what}"), api.get(&name)).await?;
        let message = backup.status.as_ref().map(|status| status.message.clone()).unwrap_or_default();
        match backup.phase() {
            BackupPhase::Completed if backup.has_adopted() => Err(name_used(&name)),
            BackupPhase::Failed => Err(Failure::failed(one_line(&message))),
            phase => Ok((message, phase == BackupPhase::Completed)),
        }
    })
    .await
}

fn name_used(name: &str) -> Failure {
    Failure::failed(format!("no backup was made, because an earlier backup {name} still has its snapshots"))
        .hint("Choose another name, or leave the name out.")
}

pub(super) fn snapshots_of(site: &Site) -> Api<DynamicObject> {
    Api::namespaced_with(site.client.clone(), &site.namespace, &snapshot::resource("VolumeSnapshot"))
}

pub(super) async fn list_snapshots(site: &Site) -> Result<Vec<DynamicObject>, Failure> {
    let what = format!("list the VolumeSnapshots of namespace {}", site.namespace);
    let listed = call_opt(&what, snapshots_of(site).list(&ListParams::default())).await?;
    Ok(listed.map(|list| list.items).unwrap_or_default())
}

/// Prints what `look` says whenever that changes, until it says that the wait is over. An API server that is away
/// for a while ends nothing.
pub(super) async fn follow(
    waiting: &Waiting,
    look: impl AsyncFn() -> Result<(String, bool), Failure>,
) -> Result<(), Failure> {
    if waiting.no_wait {
        return Ok(());
    }
    let (began, mut reported) = (Instant::now(), String::new());
    loop {
        let (message, is_over) = match look().await {
            Err(failure) if failure.exit == Exit::Unavailable => (failure.message, false),
            seen => seen?,
        };
        if message != reported && !message.is_empty() {
            print(format!("{}\n", one_line(&message)))?;
            reported = message;
        }
        if is_over {
            return Ok(());
        }
        if began.elapsed() >= waiting.timeout {
            let hint = format!("The operator goes on. `{} status` shows whether it acts.", program::name());
            return Err(Failure::unavailable(format!("not done within {} s", waiting.timeout.as_secs())).hint(hint));
        }
        sleep(LOOK_EVERY).await;
    }
}
