//! Reads the PersistentVolumeClaims of the nodes.
//! Invariant: nothing here changes a claim. Dry runs find out whether one can grow, and whether
//! Kubernetes would take a new claim in its place.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::api::storage::v1::StorageClass;
use k8s_openapi::jiff::Timestamp;
use kube::api::{Api, ListParams, PostParams};
use kube::{Client, ResourceExt};
use serde_json::Value;

use super::super::apply::enlarge;
use super::super::error::{Error, call, call_opt, refusal_of_successor};
use super::super::kind::Kind;
use super::super::names::{
    ANNOTATION_BACKUP_ID, ANNOTATION_IGNORED_FINALIZERS, ANNOTATION_WANTED_CLASS, LABEL_CLUSTER, Names,
};
use super::super::plan::is_less;
use super::super::snapshots;
use super::Observed;
use super::events::about;
use super::pods::PodView;
use crate::crd::{KVCluster, snapshot};
use crate::spec::StorageSpec;

/// How many seconds a claim may report an error or wait for its machine while it grows. A kubelet
/// finishes the growth of a mounted volume within about a minute.
const GRACE_PERIOD_S: i64 = 120;

/// The finalizers that Kubernetes and TopoLVM put on every claim, and remove after its deletion.
const ROUTINE_FINALIZERS: [&str; 3] = ["kubernetes.io/pvc-protection", "topolvm.io/pvc", "topolvm.cybozu.com/pvc"];

/// Why a volume does not reach the size that its claim asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ResizeProblem {
    /// The storage driver cannot enlarge it, and says this.
    Failed(String),
    /// The storage driver finishes only when the pod starts again.
    NeedsRestart,
}

/// For how many claims that are being filled a pass reads the events.
const FILLING_MAX: usize = 3;

/// The volume of a node, or its claim to one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VolumeView {
    /// The name of the PersistentVolumeClaim.
    pub claim: String,
    /// Its UID, which tells this claim from others of the same name.
    pub uid: String,
    /// The name of the snapshot that it was made from.
    pub source: Option<String>,
    /// The id of the backup that its cluster was restored from.
    pub backup_id: Option<u64>,
    /// The number of nodes in the backup that it was made from.
    pub backup_nodes: Option<u32>,
    /// The ordinal of the member that this backup was made without.
    pub backup_absentee: Option<u32>,
    /// The class that the spec named, if a restore had to give the claim another one.
    pub wanted_class: Option<String>,
    /// The finalizers that would keep it even without a pod.
    pub foreign_finalizers: Vec<String>,
    /// Its snapshots that are not ready. They are read only if it has such a finalizer.
    pub unready_snapshots: Vec<String>,
    /// The size that it asks for.
    pub asked: String,
    /// Why it may not ask for the size of the spec.
    pub refusal: Option<String>,
    /// Why it does not get the size that it asks for.
    pub resize_problem: Option<ResizeProblem>,
    /// Why Kubernetes would refuse a new claim in its place. Only the first claim that needs one is tried.
    pub successor_refusal: Option<String>,
    /// The name of its PersistentVolume.
    pub volume: Option<String>,
    /// Whether the claim is being deleted.
    pub is_deleting: bool,
    /// Its StorageClass.
    pub class: Option<String>,
    /// The size of the volume. While there is none, the size that the claim asks for.
    pub size: String,
    /// Whether the claim has ever had a volume. If not, it has no data.
    pub is_bound: bool,
    /// When the claim was created.
    pub created_at: Timestamp,
    /// Whether `last_event` is a failure to make the volume from its source.
    pub has_failed: bool,
    /// The last event of a claim that keeps a pod from running.
    pub last_event: Option<String>,
}

impl VolumeView {
    /// Whether the claim has a volume, and neither has nor asks for `size`.
    pub fn lacks(&self, size: &str) -> bool {
        self.is_bound && is_less(&self.size, size) && is_less(&self.asked, size)
    }

    /// Whether the claim and `storage` name different classes.
    pub fn is_of_another_class(&self, storage: &StorageSpec) -> bool {
        self.class.as_ref().zip(storage.class_name.as_ref()).is_some_and(|(has, wanted)| has != wanted)
    }

    /// Whether only a new volume can be as `storage` says. That is so if the StorageClass is the
    /// obstacle, and not a quota or a policy. The text is that of the API server's check for growth.
    pub fn needs_successor(&self, storage: &StorageSpec) -> bool {
        let is_rigid = self.refusal.as_ref().is_some_and(|why| why.contains("must support resize"));
        self.is_bound && (is_rigid || self.is_of_another_class(storage))
    }
}

/// The volumes by ordinal. `None`: the operator may not read claims, which it can do without.
///
/// `template`: the claim that a new pod gets.
pub(super) async fn volumes(
    client: &Client,
    names: &Names,
    pods: &BTreeMap<u32, PodView>,
    storage: &StorageSpec,
    template: Option<&Value>,
    now: Timestamp,
) -> Result<Option<BTreeMap<u32, VolumeView>>, Error> {
    let api: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), &names.namespace);
    let list = async |params| call("list PersistentVolumeClaims", api.list(&params)).await;
    let mut claims = match list(ListParams::default().labels(&format!("{LABEL_CLUSTER}={}", names.cluster))).await {
        Err(Error::Forbidden { .. }) => return Ok(None),
        claims => claims?.items,
    };
    for name in pods.values().filter(|pod| is_waiting(pod)).map(|pod| names.claim(pod.ordinal)) {
        if !claims.iter().any(|claim| claim.metadata.name.as_ref() == Some(&name)) {
            // A claim that a person made may have no labels.
            claims.extend(list(ListParams::default().fields(&format!("metadata.name={name}"))).await?.items);
        }
    }
    let (mut volumes, size) = (BTreeMap::new(), &storage.size);
    for claim in &claims {
        if let Some(ordinal) = names.ordinal_of_claim(&claim.name_any()) {
            volumes.insert(ordinal, VolumeView { resize_problem: resize_problem(claim, now), ..view(claim) });
        }
    }
    // The message of the status describes one pod, so one claim is enough.
    let waiting =
        volumes.iter_mut().find(|(ordinal, volume)| !volume.is_bound && pods.get(*ordinal).is_some_and(is_waiting));
    if let Some((_, volume)) = waiting {
        volume.last_event = about(client, names, &volume.uid).await.pop().map(|event| event.message);
    }
    let filling = volumes.iter_mut().filter(|(at, it)| !it.is_bound && it.source.is_some() && pods.contains_key(at));
    for (_, volume) in filling.take(FILLING_MAX) {
        let mut events = about(client, names, &volume.uid).await.into_iter();
        if let Some(failure) = events.rfind(|event| event.reason == "ProvisioningFailed") {
            (volume.last_event, volume.has_failed) = (Some(format!("{:.200}", failure.message)), true);
        }
    }
    for (ordinal, volume) in &mut volumes {
        if pods.contains_key(ordinal) && volume.lacks(size) {
            match enlarge(client, names, &volume.claim, size, true).await {
                Err(Error::Rejected { why, .. } | Error::Forbidden { why, .. }) => volume.refusal = Some(why),
                answer => answer?,
            }
        }
    }
    let next = volumes.values_mut().find(|volume| volume.needs_successor(storage));
    if let Some((volume, template)) = next.zip(template) {
        volume.successor_refusal = try_successor(&api, &volume.claim, template).await?;
    }
    if volumes.values().any(|volume| !volume.foreign_finalizers.is_empty()) {
        let all = snapshots::readable(client, &names.namespace, ListParams::default()).await?;
        for unready in all.iter().map(snapshot::view).filter(|snapshot| !snapshot.is_ready) {
            if let Some(volume) = volumes.values_mut().find(|volume| Some(&volume.claim) == unready.claim.as_ref()) {
                volume.unready_snapshots.push(unready.name);
            }
        }
    }
    Ok(Some(volumes))
}

/// All claims of a namespace, whoever has made them.
pub async fn all_claims(client: &Client, namespace: &str) -> Result<Vec<VolumeView>, Error> {
    let api: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), namespace);
    Ok(call("list PersistentVolumeClaims", api.list(&ListParams::default())).await?.iter().map(view).collect())
}

/// Whether the StorageClass of the spec exists, if a restore or a move to it depends on that.
pub(super) async fn has_class(
    client: &Client,
    cluster: &KVCluster,
    observed: &Observed,
) -> Result<Option<bool>, Error> {
    let spec = &cluster.spec;
    let is_restore = spec.restore_from.is_some() && observed.object(Kind::StatefulSet, &cluster.name_any()).is_none();
    let is_move = observed.volumes.iter().flatten().any(|(_, volume)| volume.is_of_another_class(&spec.storage));
    let Some(class) = spec.storage.class_name.as_ref().filter(|_| is_restore || is_move) else { return Ok(None) };
    class_exists(client, class).await
}

/// Whether this StorageClass exists. `None`: the operator may not read it.
pub async fn class_exists(client: &Client, class: &str) -> Result<Option<bool>, Error> {
    let classes: Api<StorageClass> = Api::all(client.clone());
    match call_opt(&format!("get StorageClass {class}"), classes.get(class)).await {
        Err(Error::Forbidden { .. }) => Ok(None),
        found => Ok(Some(found?.is_some())),
    }
}

async fn try_successor(
    api: &Api<PersistentVolumeClaim>,
    name: &str,
    template: &Value,
) -> Result<Option<String>, Error> {
    let mut claim: PersistentVolumeClaim = match serde_json::from_value(template.clone()) {
        Ok(claim) => claim,
        Err(error) => return Ok(Some(error.to_string())),
    };
    claim.metadata.name = Some(name.to_owned());
    let (what, params) = (format!("try the successor of {name}"), PostParams { dry_run: true, field_manager: None });
    match refusal_of_successor(&what, api.create(&params, &claim)).await {
        Err(Error::Forbidden { why, .. }) => Ok(Some(why)),
        refusal => refusal,
    }
}

/// What the status of a growing claim says against its growth.
pub(super) fn resize_problem(claim: &PersistentVolumeClaim, now: Timestamp) -> Option<ResizeProblem> {
    let status = claim.status.as_ref()?;
    let holding = || status.conditions.iter().flatten().filter(|condition| condition.status == "True");
    let error = holding().find(|condition| condition.type_.ends_with("ResizeError"));
    let stage = status.allocated_resource_statuses.as_ref().and_then(|stages| stages.get("storage"));
    if let Some(stage) = stage.filter(|stage| stage.ends_with("Infeasible") || stage.ends_with("Failed")) {
        return Some(ResizeProblem::Failed(
            error.and_then(|error| error.message.clone()).unwrap_or_else(|| stage.clone()),
        ));
    }
    let lasting = error.or_else(|| holding().find(|condition| condition.type_ == "FileSystemResizePending"))?;
    let age_s = now.as_second().saturating_sub(lasting.last_transition_time.as_ref()?.0.as_second());
    let resize_problem = error
        .map_or(ResizeProblem::NeedsRestart, |error| ResizeProblem::Failed(error.message.clone().unwrap_or_default()));
    (age_s >= GRACE_PERIOD_S).then_some(resize_problem)
}

/// Whether the pod has waited for a machine for too long, which a claim may be the cause of.
fn is_waiting(pod: &PodView) -> bool {
    pod.stuck.is_some() && pod.machine.is_none()
}

fn foreign_finalizers(claim: &PersistentVolumeClaim) -> Vec<String> {
    let listed = claim.annotations().get(ANNOTATION_IGNORED_FINALIZERS).map_or("", String::as_str);
    let is_ignored = |name: &str| listed.split(',').chain(ROUTINE_FINALIZERS).any(|it| it.trim() == name);
    claim.finalizers().iter().filter(|name| !is_ignored(name)).cloned().collect()
}

pub(super) fn view(claim: &PersistentVolumeClaim) -> VolumeView {
    let spec = claim.spec.clone().unwrap_or_default();
    let status = claim.status.clone().unwrap_or_default();
    let volume = spec.volume_name.filter(|name| !name.is_empty());
    let asked = spec.resources.and_then(|resources| resources.requests?.remove("storage"));
    let size = status.capacity.and_then(|mut amounts| amounts.remove("storage")).or(asked.clone());
    VolumeView {
        claim: claim.name_any(),
        uid: claim.uid().unwrap_or_default(),
        created_at: claim.creation_timestamp().map(|time| time.0).unwrap_or_default(),
        source: spec.data_source.map(|source| source.name),
        backup_id: claim.annotations().get(ANNOTATION_BACKUP_ID).and_then(|id| u64::from_str_radix(id, 16).ok()),
        backup_absentee: claim.annotations().get(snapshot::ABSENTEE).and_then(|ordinal| ordinal.parse().ok()),
        backup_nodes: claim.annotations().get(snapshot::NODES).and_then(|nodes| nodes.parse().ok()),
        wanted_class: claim.annotations().get(ANNOTATION_WANTED_CLASS).cloned(),
        foreign_finalizers: foreign_finalizers(claim),
        asked: asked.map(|size| size.0).unwrap_or_default(),
        is_deleting: claim.metadata.deletion_timestamp.is_some(),
        class: spec.storage_class_name.filter(|class| !class.is_empty()),
        size: size.map(|size| size.0).unwrap_or_default(),
        is_bound: volume.is_some() || matches!(status.phase.as_deref(), Some("Bound" | "Lost")),
        volume,
        ..VolumeView::default()
    }
}
