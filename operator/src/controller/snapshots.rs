//! Reads, creates, annotates and deletes VolumeSnapshots.
//! Invariant: they have no owner, because they must outlive their cluster and their KVBackup.
//! Not here: what they say (`crd/snapshot.rs`).

use kube::api::{
    Api, DeleteParams, DynamicObject, ListParams, ObjectMeta, Patch, PatchParams, PostParams, Preconditions,
};
use kube::{Client, ResourceExt};
use serde_json::{Value, json};

use super::error::{Error, call, call_opt};
use super::names::MANAGER;
use crate::crd::snapshot::{self, Snapshot, Snapshots, Stage, name};

const KIND: &str = "VolumeSnapshot";

fn api(client: &Client, namespace: &str) -> Api<DynamicObject> {
    Api::namespaced_with(client.clone(), namespace, &snapshot::resource(KIND))
}

/// The `dataSource` of a claim that starts with this snapshot.
pub fn source(backup: &str, ordinal: u32) -> Value {
    json!({"apiGroup": snapshot::GROUP, "kind": KIND, "name": name(backup, ordinal)})
}

/// Reads all snapshots of a namespace. Labels cannot choose among them, because imported ones may have none.
pub async fn all(client: &Client, namespace: &str) -> Result<Vec<DynamicObject>, Error> {
    let what = "list VolumeSnapshots (does this Kubernetes have them?)";
    Ok(call(what, api(client, namespace).list(&ListParams::default())).await?.items)
}

/// Reads the chosen snapshots. There are none if this Kubernetes lacks them, or does not show them to us.
pub async fn readable(client: &Client, namespace: &str, chosen: ListParams) -> Result<Vec<DynamicObject>, Error> {
    match call_opt("list VolumeSnapshots", api(client, namespace).list(&chosen)).await {
        Err(Error::Forbidden { .. }) => Ok(Vec::new()),
        listed => Ok(listed?.map(|list| list.items).unwrap_or_default()),
    }
}

/// Reads the snapshots of `backup`.
pub async fn list(client: &Client, namespace: &str, backup: &str) -> Result<Snapshots, Error> {
    Ok(snapshot::of_backup(&all(client, namespace).await?, backup))
}

/// Asks the storage driver for a snapshot of `claim`. `class`: its VolumeSnapshotClass.
pub async fn take(client: &Client, metadata: ObjectMeta, claim: &str, class: Option<&String>) -> Result<(), Error> {
    let spec = json!({"spec": {"source": {"persistentVolumeClaimName": claim}, "volumeSnapshotClassName": class}});
    let object = DynamicObject { metadata, ..DynamicObject::new("", &snapshot::resource(KIND)).data(spec) };
    let params = PostParams { field_manager: Some(MANAGER.to_owned()), ..PostParams::default() };
    let api = api(client, &object.namespace().unwrap_or_default());
    call(&format!("create VolumeSnapshot {}", object.name_any()), api.create(&params, &object)).await.map(drop)
}

/// Notes on `snapshots` that their backup has reached `stage`, if the operator has the right to.
pub async fn note_stage(client: &Client, namespace: &str, snapshots: &Snapshots, stage: Stage) -> Result<(), Error> {
    for Snapshot { name, uid, .. } in snapshots.values().filter(|it| it.stage.is_some_and(|noted| noted < stage)) {
        let patch = Patch::Merge(json!({"metadata": {"uid": uid, "annotations": {snapshot::STAGE: stage}}}));
        let what = format!("annotate VolumeSnapshot {name}");
        match call_opt(&what, api(client, namespace).patch(name, &patch_params(), &patch)).await {
            Err(Error::Forbidden { .. } | Error::Rejected { .. }) => break,
            outcome => drop(outcome?),
        }
    }
    Ok(())
}

/// Copies what `own` say about their backup to their VolumeSnapshotContents, which can outlive the namespace.
/// `objects` must include them. An operator without the right to contents leaves them as they are.
pub async fn describe_contents(client: &Client, objects: &[DynamicObject], own: &Snapshots) -> Result<(), Error> {
    for object in
        objects.iter().filter(|object| own.values().any(|own| own.claim.is_some() && own.name == object.name_any()))
    {
        match describe_content(client, object).await {
            Err(Error::Forbidden { .. } | Error::Rejected { .. }) => break,
            outcome => outcome?,
        }
    }
    Ok(())
}

async fn describe_content(client: &Client, object: &DynamicObject) -> Result<(), Error> {
    let bound = object.data.pointer("/status/boundVolumeSnapshotContentName").and_then(Value::as_str);
    let Some(name) = bound else { return Ok(()) };
    let contents: Api<DynamicObject> = Api::all_with(client.clone(), &snapshot::resource("VolumeSnapshotContent"));
    let (what, mut wanted) = (format!("annotate VolumeSnapshotContent {name}"), snapshot::description(object));
    // Only imported contents have this label, and people delete those by it.
    wanted.labels.get_or_insert_default().remove(snapshot::LABEL_BACKUP);
    let Some(content) = call_opt(&what, contents.get(name)).await? else { return Ok(()) };
    // A snapshot can name any content, so the content must name the snapshot too.
    let is_bound = content.data.pointer("/spec/volumeSnapshotRef/uid") == Some(&json!(object.uid()));
    if is_bound && snapshot::description(&content) != wanted {
        call_opt(&what, contents.patch(name, &patch_params(), &Patch::Merge(json!({"metadata": wanted})))).await?;
    }
    Ok(())
}

fn patch_params() -> PatchParams {
    PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() }
}

/// Deletes this very snapshot.
pub async fn delete(client: &Client, namespace: &str, snapshot: &Snapshot) -> Result<(), Error> {
    let Snapshot { name, uid, .. } = snapshot;
    let preconditions = Some(Preconditions { uid: Some(uid.to_owned()), resource_version: None });
    let params = DeleteParams { preconditions, ..DeleteParams::default() };
    call_opt(&format!("delete VolumeSnapshot {name}"), api(client, namespace).delete(name, &params)).await.map(drop)
}
