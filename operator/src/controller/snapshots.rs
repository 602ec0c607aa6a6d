//! Reads, creates and deletes VolumeSnapshots.
//! Invariant: they have no owner, because they must outlive their cluster and their KVBackup.
//! Not here: what they say (`crd/snapshot.rs`).

use k8s_openapi::jiff::Timestamp;
use kube::api::{Api, DeleteParams, DynamicObject, ListParams, PostParams, Preconditions};
use kube::{Client, ResourceExt};
use serde_json::{Map, Value, json};

use super::error::{Error, call, call_opt};
use super::names::MANAGER;
use super::plan::backup::Asked;
use super::plan::{Inputs, hex};
use crate::crd::snapshot::{self, Snapshots, name};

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

/// Reads the snapshots of `backup`.
pub async fn list(client: &Client, namespace: &str, backup: &str) -> Result<Snapshots, Error> {
    Ok(snapshot::of_backup(&all(client, namespace).await?, backup))
}

/// What a cluster that is restored from a backup of this moment inherits.
fn spec(inputs: &Inputs<'_>) -> Map<String, Value> {
    let mut spec = snapshot::inherited(&json!(inputs.cluster.spec));
    spec.extend(inputs.observed.layout.as_ref().map(|layout| ("replicas".to_owned(), json!(layout.members.len()))));
    spec
}

/// Asks the storage driver for a snapshot of one node's volume.
pub async fn take(client: &Client, inputs: &Inputs<'_>, backup: &Asked<'_>, ordinal: u32) -> Result<(), Error> {
    let (names, name, layout) = (inputs.names, name(backup.name, ordinal), inputs.observed.layout.as_ref());
    let mut object = DynamicObject::new(&name, &snapshot::resource(KIND)).data(json!({"spec": {
        "source": {"persistentVolumeClaimName": names.claim(ordinal)},
        "volumeSnapshotClassName": inputs.cluster.spec.storage.snapshot_class_name,
    }}));
    let labels = [(snapshot::LABEL_BACKUP, backup.name), (snapshot::LABEL_CLUSTER, &names.cluster)];
    object.labels_mut().extend(labels.map(|(key, value)| (key.to_owned(), value.to_owned())));
    let until_ms = inputs.observed.nodes.values().filter_map(|node| Some(node.hold?.until_ms)).min();
    let until = until_ms.and_then(|ms| Timestamp::from_millisecond(ms.try_into().ok()?).ok());
    let facts = [
        (snapshot::NODES, layout.map(|layout| layout.members.len().to_string())),
        (snapshot::CLUSTER_ID, layout.map(|layout| hex(&layout.cluster_id))),
        (snapshot::HOLD, Some(format!("{:016x}", backup.hold))),
        (snapshot::HOLD_UNTIL, until.map(|until| until.to_string())),
        (snapshot::SPEC, Some(Value::from(spec(inputs)).to_string())),
    ];
    object.annotations_mut().extend(facts.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))));
    let params = PostParams { field_manager: Some(MANAGER.to_owned()), ..PostParams::default() };
    let api = api(client, &names.namespace);
    call(&format!("create VolumeSnapshot {name}"), api.create(&params, &object)).await.map(drop)
}

/// Deletes the snapshot that has this name and UID.
pub async fn delete(client: &Client, namespace: &str, name: &str, uid: &str) -> Result<(), Error> {
    let preconditions = Some(Preconditions { uid: Some(uid.to_owned()), resource_version: None });
    let params = DeleteParams { preconditions, ..DeleteParams::default() };
    call_opt(&format!("delete VolumeSnapshot {name}"), api(client, namespace).delete(name, &params)).await.map(drop)
}
