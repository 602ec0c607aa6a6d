//! What the VolumeSnapshots of a backup say. The snapshot `NAME-2` is the copy of the node with the ordinal 2.
//! Those of release 0.2.0 carry only the number of nodes, and imported ones may carry nothing.

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kube::core::{ApiResource, DynamicObject, GroupVersionKind, ObjectMeta};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::amount::billionths;

/// The API group of snapshots.
pub const GROUP: &str = "snapshot.storage.k8s.io";
/// The label with the name of the backup.
pub const LABEL_BACKUP: &str = "driftkv.io/backup";
/// The label with the name of the cluster.
pub const LABEL_CLUSTER: &str = "driftkv.io/cluster";
/// The annotation that says how many members the cluster had.
pub const NODES: &str = "driftkv.io/nodes";
/// The annotation with the ordinal of the member that the backup was made without.
pub const ABSENTEE: &str = "driftkv.io/without";
/// The annotation with the id of the cluster's data.
pub const CLUSTER_ID: &str = "driftkv.io/cluster-id";
/// The annotation with the id of the hold, in hexadecimal. It tells backups of one name apart.
pub const HOLD: &str = "driftkv.io/hold";
/// The annotation with the time at which the hold would end.
pub const HOLD_UNTIL: &str = "driftkv.io/hold-until";
/// The annotation with the spec of the cluster, as JSON.
pub const SPEC: &str = "driftkv.io/spec";
/// The annotation with the StorageClass of the volume.
pub const CLASS: &str = "driftkv.io/storage-class";
/// The annotation with the [`Stage`] of the backup, which outlives its KVBackup.
pub const STAGE: &str = "driftkv.io/stage";
/// The fields of a spec that a restored cluster does not inherit. Templates may name ports and secrets of the original.
const NOT_INHERITED: [&str; 5] = ["templates", "backups", "restoreFrom", "restoreAcceptsLoss", "asleep"];

/// How far the operator has seen a backup get.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Stage {
    /// Its snapshots were asked for.
    Requested,
    /// All of them were taken while the hold lasted.
    Taken,
    /// All of them were ready.
    Completed,
}

/// The copy of one volume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Snapshot {
    /// The name of the object.
    pub name: String,
    /// The UID of the object.
    pub uid: String,
    /// When the object was created.
    pub created_at: Timestamp,
    /// The number of nodes in its backup.
    pub nodes: Option<u32>,
    /// The ordinal of the one among them that has no snapshot, because it was away.
    pub absentee: Option<u32>,
    /// The name of its cluster.
    pub cluster: Option<String>,
    /// The id of that cluster's data.
    pub cluster_id: Option<String>,
    /// The hold under which it was asked for.
    pub hold: Option<u64>,
    /// The stage of its backup. Imported snapshots and those of earlier releases have none.
    pub stage: Option<Stage>,
    /// The spec of its cluster.
    pub spec: Option<Map<String, Value>>,
    /// The claim that it copies. An imported snapshot has none.
    pub claim: Option<String>,
    /// The StorageClass of its volume.
    pub class: Option<String>,
    /// Its finalizers, without those of the snapshot controller.
    pub foreign_finalizers: Vec<String>,
    /// The size that a volume needs to take it.
    pub size: Option<String>,
    /// Whether its content is fixed. The storage driver may still be uploading it.
    pub is_taken: bool,
    /// Whether its content was fixed only after the hold had ended.
    pub is_late: bool,
    /// Whether a volume can be made from it.
    pub is_ready: bool,
    /// The last error of the storage driver, which keeps trying.
    pub error: Option<String>,
}

/// The snapshots of one backup, by ordinal.
pub type Snapshots = BTreeMap<u32, Snapshot>;

/// The API of this kind of the group, such as `VolumeSnapshot`.
pub fn resource(kind: &str) -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk(GROUP, "v1", kind))
}

/// The name of one snapshot.
pub fn name(backup: &str, ordinal: u32) -> String {
    format!("{backup}-{ordinal}")
}

/// What a restored cluster inherits of `spec`. It gets no other regions, so that a trial never calls production.
pub fn inherited(spec: &Value) -> Map<String, Value> {
    let mut spec = spec.as_object().cloned().unwrap_or_default();
    spec.retain(|field, _| !NOT_INHERITED.contains(&field.as_str()));
    spec.remove("regions");
    let buckets = spec.get_mut("buckets").and_then(Value::as_array_mut).into_iter().flatten();
    buckets.filter_map(Value::as_object_mut).for_each(|bucket| drop(bucket.remove("regions")));
    spec
}

/// Those of `objects` that have the names of the snapshots of `backup`, unless they are being deleted.
pub fn of_backup(objects: &[DynamicObject], backup: &str) -> Snapshots {
    let ordinal = |object: &DynamicObject| {
        let ordinal = object.name_any().strip_prefix(backup)?.strip_prefix('-')?.parse().ok()?;
        (object.name_any() == name(backup, ordinal) && ordinal < driftkv_config::cluster::REPLICAS_MAX)
            .then_some(ordinal)
    };
    let present = objects.iter().filter(|object| object.metadata.deletion_timestamp.is_none());
    present.filter_map(|object| Some((ordinal(object)?, view(object)))).collect()
}

/// The backups that the labels of `objects` name, each with its snapshots.
pub fn by_backup(objects: &[DynamicObject]) -> BTreeMap<&str, Snapshots> {
    let mut backups = BTreeMap::<&str, Snapshots>::new();
    for object in objects {
        if let Some(backup) = object.labels().get(LABEL_BACKUP) {
            backups.entry(backup).or_default().extend(of_backup(std::slice::from_ref(object), backup));
        }
    }
    backups
}

/// The labels and annotations with which `object` describes its backup.
pub fn description(object: &DynamicObject) -> ObjectMeta {
    let ours = |all: &BTreeMap<String, String>| {
        Some(all.clone().into_iter().filter(|(key, _)| key.starts_with("driftkv.io/") && key != STAGE).collect())
    };
    ObjectMeta { labels: ours(object.labels()), annotations: ours(object.annotations()), ..ObjectMeta::default() }
}

/// What one VolumeSnapshot says.
pub fn view(object: &DynamicObject) -> Snapshot {
    let text = |path| object.data.pointer(path).and_then(Value::as_str);
    let noted = |key| object.annotations().get(key).map(String::as_str);
    let time = |text: Option<&str>| text?.parse::<Timestamp>().ok();
    let is_ready = object.data.pointer("/status/readyToUse") == Some(&Value::Bool(true));
    let (taken_at, until) = (time(text("/status/creationTime")), time(noted(HOLD_UNTIL)));
    let claim = text("/spec/source/persistentVolumeClaimName");
    // An imported snapshot may show the time of its import.
    let is_late = claim.is_some() && taken_at.zip(until).is_some_and(|(taken_at, until)| taken_at > until);
    let foreign = object.finalizers().iter().filter(|name| !name.starts_with("snapshot.storage.kubernetes.io/"));
    let size = object.data.pointer("/status/restoreSize").map(|size| size.to_string().trim_matches('"').to_owned());
    Snapshot {
        name: object.name_any(),
        uid: object.uid().unwrap_or_default(),
        created_at: object.creation_timestamp().map(|time| time.0).unwrap_or_default(),
        nodes: noted(NODES).and_then(|nodes| nodes.parse().ok()),
        absentee: noted(ABSENTEE).and_then(|ordinal| ordinal.parse().ok()),
        cluster: object.labels().get(LABEL_CLUSTER).cloned(),
        cluster_id: noted(CLUSTER_ID).map(str::to_owned),
        hold: noted(HOLD).and_then(|hold| u64::from_str_radix(hold, 16).ok()),
        stage: noted(STAGE).and_then(|stage| serde_json::from_value(stage.into()).ok()),
        spec: noted(SPEC).and_then(|spec| serde_json::from_str(spec).ok()),
        claim: claim.map(str::to_owned),
        class: noted(CLASS).map(str::to_owned),
        foreign_finalizers: foreign.cloned().collect(),
        size: size.filter(|size| billionths(size).is_some_and(|amount| amount > 0)),
        is_taken: is_ready || taken_at.is_some(),
        is_late,
        is_ready,
        error: text("/status/error/message").map(str::to_owned),
    }
}

/// The ordinal of the member that this backup was made without.
pub fn absentee(snapshots: &Snapshots) -> Option<u32> {
    snapshots.values().next()?.absentee
}

/// Whether these are all snapshots of one backup, taken in time and ready to use.
pub fn is_whole(snapshots: &Snapshots) -> bool {
    let Some((first, nodes)) = snapshots.values().next().and_then(|first| Some((first, first.nodes?))) else {
        return false;
    };
    let fits = |it: &Snapshot| it.is_ready && !it.is_late && (it.hold, &it.cluster) == (first.hold, &first.cluster);
    (0..nodes).all(|ordinal| first.absentee == Some(ordinal) || snapshots.get(&ordinal).is_some_and(fits))
}

/// The size that volumes need instead of `size`, as `storage.size` can say it.
pub fn size_above(snapshots: &Snapshots, size: &str) -> Option<String> {
    let sizes = snapshots.values().filter_map(|snapshot| snapshot.size.as_deref());
    largest_size(sizes.filter(|needed| billionths(needed) > billionths(size)))
}

/// The largest of `sizes`, rounded up to what `storage.size` can say.
pub fn largest_size<'a>(sizes: impl Iterator<Item = &'a str>) -> Option<String> {
    let mib = u64::try_from(sizes.filter_map(billionths).max()? / 1_000_000_000).ok()?.div_ceil(1 << 20);
    Some(if mib.is_multiple_of(1_024) { format!("{}Gi", mib / 1_024) } else { format!("{mib}Mi") })
}
