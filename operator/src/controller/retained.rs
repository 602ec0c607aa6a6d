//! Keeps the PersistentVolume of a claim that the operator deletes, until its successor is complete.
//! A kept volume has the reclaim policy `Retain`. Its label and annotations say whose it is and which
//! policy it had, so a new operator needs nothing else to go on.
//! Invariant: the operator deletes no PersistentVolume. It only gives the old policy back.
//! Not here: when to keep and to release (`plan/migration.rs`).

use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use kube::api::{Api, DeleteParams, ListParams, Patch, PatchParams};
use kube::{Client, ResourceExt};
use serde_json::{Value, json};

use super::error::{Error, call, call_opt};
use super::names::{MANAGER, Names};
use super::observe::VolumeView;

/// The label of a kept volume. Its value is the id of the cluster.
const LABEL_KEPT: &str = "driftkv.io/kept-for";
/// The annotation with the reclaim policy that the volume had.
const ANNOTATION_POLICY: &str = "driftkv.io/reclaim-policy";
/// The annotation with the incarnation whose data the volume holds.
const ANNOTATION_INCARNATION: &str = "driftkv.io/incarnation";

/// A volume that is kept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Kept {
    /// The name of the PersistentVolume.
    pub volume: String,
    /// The ordinal of its node.
    pub ordinal: u32,
    /// The incarnation whose data it holds.
    pub incarnation: u64,
    /// The reclaim policy that it had.
    pub policy: String,
    /// Whether it still outlives its claim. Somebody may have changed the policy again.
    pub is_retained: bool,
}

/// What the operator knows about replacing volumes. It looks only if a person has asked for that.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RetainedVolumes {
    /// The volumes that are kept for this cluster.
    pub kept: Vec<Kept>,
    /// How the API server said that the operator lacks a right, if it does.
    pub denial: Option<String>,
}

/// Reads the kept volumes of the cluster `id`, and tries the right to delete `claim`.
pub async fn look(client: &Client, names: &Names, id: &str, claim: Option<&str>) -> Result<RetainedVolumes, Error> {
    let reads = async {
        let ours = ListParams::default().labels(&format!("{LABEL_KEPT}={id}"));
        let volumes = call("list PersistentVolumes", volumes(client).list(&ours)).await?;
        if let Some(claim) = claim {
            let claims: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), &names.namespace);
            let params = DeleteParams::default().dry_run();
            call_opt(&format!("try to delete PersistentVolumeClaim {claim}"), claims.delete(claim, &params)).await?;
        }
        Ok(RetainedVolumes { kept: volumes.iter().filter_map(|volume| view(names, volume)).collect(), denial: None })
    };
    match reads.await {
        Err(error @ (Error::Forbidden { .. } | Error::Rejected { .. })) => {
            Ok(RetainedVolumes { denial: Some(error.to_string()), ..RetainedVolumes::default() })
        }
        retained => retained,
    }
}

/// `None`: the volume belongs to a copy of the cluster elsewhere, or lacks its annotations.
fn view(names: &Names, volume: &PersistentVolume) -> Option<Kept> {
    let spec = volume.spec.as_ref()?;
    let claim = spec.claim_ref.as_ref().filter(|claim| claim.namespace.as_ref() == Some(&names.namespace))?;
    Some(Kept {
        volume: volume.name_any(),
        ordinal: names.ordinal_of_claim(claim.name.as_ref()?)?,
        incarnation: u64::from_str_radix(volume.annotations().get(ANNOTATION_INCARNATION)?, 16).ok()?,
        policy: volume.annotations().get(ANNOTATION_POLICY)?.clone(),
        is_retained: spec.persistent_volume_reclaim_policy.as_deref() == Some("Retain"),
    })
}

/// Makes the volume of `claim` outlive it. Doing it again keeps the first record of the policy.
///
/// Errors: also if the volume is bound to another claim. Anyone who may create claims can name any volume.
pub async fn keep(client: &Client, id: &str, claim: &VolumeView, incarnation: u64) -> Result<(), Error> {
    let name = claim.volume.as_deref().unwrap_or_default();
    let what = format!("keep PersistentVolume {name}");
    let volume = call(&what, volumes(client).get(name)).await?;
    let spec = volume.spec.clone().unwrap_or_default();
    if spec.claim_ref.and_then(|bound| bound.uid).as_ref() != Some(&claim.uid) {
        return Err(Error::Conflict { what, why: format!("it is not bound to {}", claim.claim) });
    }
    let policy = volume.annotations().get(ANNOTATION_POLICY).cloned().or(spec.persistent_volume_reclaim_policy);
    let patch = json!({
        "metadata": {
            "resourceVersion": volume.resource_version(),
            "labels": {LABEL_KEPT: id},
            "annotations": {ANNOTATION_POLICY: policy, ANNOTATION_INCARNATION: format!("{incarnation:016x}")},
        },
        "spec": {"persistentVolumeReclaimPolicy": "Retain"},
    });
    call(&what, volumes(client).patch(name, &params(), &Patch::Merge(patch))).await.map(drop)
}

/// Gives the volume its old policy back. If that is `Delete` and its claim is gone, Kubernetes deletes it.
pub async fn release(client: &Client, kept: &Kept) -> Result<(), Error> {
    let patch = json!({
        "metadata": {
            "labels": {LABEL_KEPT: Value::Null},
            "annotations": {ANNOTATION_POLICY: Value::Null, ANNOTATION_INCARNATION: Value::Null},
        },
        "spec": {"persistentVolumeReclaimPolicy": kept.policy},
    });
    let what = format!("release PersistentVolume {}", kept.volume);
    call_opt(&what, volumes(client).patch(&kept.volume, &params(), &Patch::Merge(patch))).await.map(drop)
}

fn volumes(client: &Client) -> Api<PersistentVolume> {
    Api::all(client.clone())
}

fn params() -> PatchParams {
    PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() }
}
