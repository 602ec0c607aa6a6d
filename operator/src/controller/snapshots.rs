//! The VolumeSnapshots of a backup. The snapshot `NAME-2` is the copy of the node with the ordinal 2.
//! Invariant: they have no owner and the operator deletes none, because they must outlive their cluster.

use std::collections::BTreeMap;

use kube::api::{Api, ApiResource, DynamicObject, GroupVersionKind, ListParams, PostParams};
use kube::{Client, ResourceExt};
use serde_json::{Value, json};

use super::error::{Error, call};
use super::names::{BACKUP, LABEL_CLUSTER, MANAGER, Names};
use super::plan::Inputs;

const GROUP: &str = "snapshot.storage.k8s.io";
const KIND: &str = "VolumeSnapshot";
/// The annotation that says how many snapshots the whole backup has.
const ANNOTATION_NODES: &str = "driftkv.io/nodes";

/// The copy of one volume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Snapshot {
    /// The number of nodes in its backup.
    pub nodes: u32,
    /// Whether its content is fixed. The storage driver may still be uploading it.
    pub is_taken: bool,
    /// Whether a volume can be made from it.
    pub is_ready: bool,
    /// The last error of the storage driver, which keeps trying.
    pub error: Option<String>,
}

/// The snapshots of one backup, by ordinal.
pub type Snapshots = BTreeMap<u32, Snapshot>;

fn api(client: &Client, names: &Names) -> Api<DynamicObject> {
    Api::namespaced_with(client.clone(), &names.namespace, &resource())
}

fn resource() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk(GROUP, "v1", KIND))
}

/// The name of one snapshot.
pub fn name(backup: &str, ordinal: u32) -> String {
    format!("{backup}-{ordinal}")
}

/// The `dataSource` of a claim that starts with this snapshot.
pub fn source(backup: &str, ordinal: u32) -> Value {
    json!({"apiGroup": GROUP, "kind": KIND, "name": name(backup, ordinal)})
}

/// Reads the snapshots of `backup`.
pub async fn list(client: &Client, names: &Names, backup: &str) -> Result<Snapshots, Error> {
    let params = ListParams::default().labels(&format!("{BACKUP}={backup}"));
    let what = "list VolumeSnapshots (does this Kubernetes have them?)";
    let view = |object: &DynamicObject| {
        let ordinal = object.name_any().strip_prefix(backup)?.strip_prefix('-')?.parse().ok()?;
        let text = |path| object.data.pointer(path).and_then(Value::as_str);
        let is_ready = object.data.pointer("/status/readyToUse") == Some(&Value::Bool(true));
        let snapshot = Snapshot {
            nodes: object.annotations().get(ANNOTATION_NODES)?.parse().ok()?,
            is_taken: is_ready || text("/status/creationTime").is_some(),
            is_ready,
            error: text("/status/error/message").map(str::to_owned),
        };
        Some((ordinal, snapshot))
    };
    Ok(call(what, api(client, names).list(&params)).await?.iter().filter_map(view).collect())
}

/// Asks the storage driver for a snapshot of one node's volume.
pub async fn take(client: &Client, inputs: &Inputs<'_>, backup: &str, ordinal: u32) -> Result<(), Error> {
    let (names, name) = (inputs.names, name(backup, ordinal));
    let nodes = inputs.observed.layout.as_ref().map_or(0, |layout| layout.members.len());
    let mut object = DynamicObject::new(&name, &resource()).data(json!({"spec": {
        "source": {"persistentVolumeClaimName": names.claim(ordinal)},
        "volumeSnapshotClassName": inputs.cluster.spec.storage.snapshot_class_name,
    }}));
    let labels = [(BACKUP, backup), (LABEL_CLUSTER, &names.cluster)];
    object.labels_mut().extend(labels.map(|(key, value)| (key.to_owned(), value.to_owned())));
    object.annotations_mut().insert(ANNOTATION_NODES.to_owned(), nodes.to_string());
    let params = PostParams { field_manager: Some(MANAGER.to_owned()), ..PostParams::default() };
    call(&format!("create VolumeSnapshot {name}"), api(client, names).create(&params, &object)).await.map(drop)
}
