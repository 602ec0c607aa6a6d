//! Makes the snapshots of a backup usable in another namespace. Each gets a second VolumeSnapshotContent for the same
//! data, as Kubernetes imports snapshots that exist already.
//! Invariant: these contents have the policy `Retain`, so deleting the copy never deletes the data of the backup.

use driftkv_commands::error::Failure;
use driftkv_operator::crd::snapshot::{self, LABEL_BACKUP};
use k8s_openapi::jiff::Timestamp;
use kube::api::{DynamicObject, ObjectMeta, PostParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use tokio::time::{Duration, Instant, sleep};

use crate::args::RestoreArgs;
use crate::backup::{list_snapshots, snapshots_of};
use crate::site::{Site, call, call_opt};

pub(super) const CONTENT: &str = "VolumeSnapshotContent";
const LOOK_EVERY: Duration = Duration::from_millis(250);

pub(super) fn text<'a>(object: &'a DynamicObject, path: &str) -> Option<&'a str> {
    object.data.pointer(path)?.as_str()
}

fn handle(content: &DynamicObject) -> Option<&str> {
    text(content, "/status/snapshotHandle").or(text(content, "/spec/source/snapshotHandle"))
}

/// Imports those of `objects` that are ready snapshots of the backup into `to`, and waits until they are ready there.
pub(super) async fn snapshots(
    from: &Site,
    to: &Site,
    objects: &[DynamicObject],
    args: &RestoreArgs,
) -> Result<(), Failure> {
    let (backup, began) = (&args.backup, Instant::now());
    let (mut wanted, present) =
        (snapshot::of_backup(objects, backup), snapshot::of_backup(&list_snapshots(to).await?, backup));
    wanted.retain(|_, copy| copy.is_ready);
    if !present.keys().all(|ordinal| wanted.contains_key(ordinal)) {
        return Err(taken(to, backup));
    }
    let names: Vec<String> = wanted.keys().map(|ordinal| snapshot::name(backup, *ordinal)).collect();
    for original in objects.iter().filter(|object| names.contains(&object.name_any())) {
        import(from, to, original, backup).await?;
    }
    while let Some((ordinal, copy)) =
        snapshot::of_backup(&list_snapshots(to).await?, backup).into_iter().find(|(_, copy)| !copy.is_ready)
    {
        if began.elapsed() >= args.waiting.timeout {
            let why = copy.error.map(|error| format!(": {error}")).unwrap_or_default();
            let message = format!("the imported VolumeSnapshot {} is not ready{why}", snapshot::name(backup, ordinal));
            return Err(Failure::unavailable(message).hint("Repeat the command."));
        }
        sleep(LOOK_EVERY).await;
    }
    Ok(())
}

fn taken(to: &Site, backup: &str) -> Failure {
    Failure::conflict(format!(
        "namespace {} has snapshots of {backup} that the original backup lacks, or other ones of that name",
        to.namespace
    ))
    .hint("Restore into another namespace.")
}

async fn import(from: &Site, to: &Site, original: &DynamicObject, backup: &str) -> Result<(), Failure> {
    let contents: Api<DynamicObject> = Api::all_with(to.client.clone(), &snapshot::resource(CONTENT));
    let (name, params) = (original.name_any(), PostParams::default());
    let unbound = || Failure::failed(format!("VolumeSnapshot {name} of namespace {} has no content", from.namespace));
    let bound = text(original, "/status/boundVolumeSnapshotContentName").ok_or_else(unbound)?;
    let content = call(&format!("read the {CONTENT} {bound}"), contents.get(bound)).await?;
    let data = handle(&content).ok_or_else(unbound)?;
    let what = format!("the VolumeSnapshot {name} of namespace {}", to.namespace);
    // Order: the snapshot comes first, because it holds the name of its content for a command that is repeated.
    let copy = match call_opt(&format!("read {what}"), snapshots_of(to).get(&name)).await? {
        Some(copy) => copy,
        None => {
            let content = format!("{}-{name}-{}", to.namespace, Timestamp::now().as_millisecond());
            let mut copy = DynamicObject::new(&name, &snapshot::resource("VolumeSnapshot"))
                .data(json!({"spec": {"source": {"volumeSnapshotContentName": content}}}));
            copy.metadata = ObjectMeta { name: Some(name.clone()), ..snapshot::description(original) };
            call(&format!("create {what}"), snapshots_of(to).create(&params, &copy)).await?
        }
    };
    let own = text(&copy, "/spec/source/volumeSnapshotContentName").ok_or_else(|| taken(to, backup))?;
    if let Some(known) = call_opt(&format!("read the {CONTENT} {own}"), contents.get(own)).await? {
        return if handle(&known) == Some(data) { Ok(()) } else { Err(taken(to, backup)) };
    }
    let kept = |field: &str| content.data.pointer(&format!("/spec/{field}")).cloned().unwrap_or(Value::Null);
    let mut second = DynamicObject::new(own, &snapshot::resource(CONTENT)).data(json!({"spec": {
        "deletionPolicy": "Retain",
        "driver": kept("driver"),
        "sourceVolumeMode": kept("sourceVolumeMode"),
        "volumeSnapshotClassName": kept("volumeSnapshotClassName"),
        "source": {"snapshotHandle": data},
        "volumeSnapshotRef": {"namespace": to.namespace, "name": name},
    }}));
    second.labels_mut().insert(LABEL_BACKUP.to_owned(), backup.to_owned());
    call(&format!("create the {CONTENT} {own}"), contents.create(&params, &second)).await.map(drop)
}
