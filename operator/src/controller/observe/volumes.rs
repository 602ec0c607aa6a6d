//! Reads the PersistentVolumeClaims of the nodes.
//! Invariant: nothing here changes a claim. Whether one can grow is found out by a dry run.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::{Api, ListParams};
use kube::{Client, ResourceExt};

use super::super::apply::enlarge;
use super::super::error::{Error, call};
use super::super::names::{LABEL_CLUSTER, Names};
use super::super::plan::is_less;
use super::news::about;
use super::pods::PodView;

/// The volume of a node, or its claim to one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VolumeView {
    /// The name of the PersistentVolumeClaim.
    pub claim: String,
    /// Its UID, which tells this claim from others of the same name.
    pub uid: String,
    /// The name of the snapshot that it was made from.
    pub source: Option<String>,
    /// The size that it asks for.
    pub asked: String,
    /// Why it may not ask for the size of the spec.
    pub refusal: Option<String>,
    /// Its StorageClass.
    pub class: Option<String>,
    /// The size of the volume. While there is none, the size that the claim asks for.
    pub size: String,
    /// Whether the claim has ever had a volume. If not, it has no data.
    pub is_bound: bool,
    /// The last event of a claim that keeps a pod from running.
    pub news: Option<String>,
}

impl VolumeView {
    /// Whether the claim has a volume, and neither has nor asks for `size`.
    pub fn lacks(&self, size: &str) -> bool {
        self.is_bound && is_less(&self.size, size) && is_less(&self.asked, size)
    }
}

/// The volumes by ordinal. `None`: the operator may not read claims, which it can do without.
pub(super) async fn volumes(
    client: &Client,
    names: &Names,
    pods: &BTreeMap<u32, PodView>,
    size: &str,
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
    let mut volumes = BTreeMap::new();
    for claim in &claims {
        if let Some(ordinal) = names.ordinal_of_claim(&claim.name_any()) {
            volumes.insert(ordinal, view(claim));
        }
    }
    // The message of the status describes one pod, so one claim is enough.
    let waiting =
        volumes.iter_mut().find(|(ordinal, volume)| !volume.is_bound && pods.get(*ordinal).is_some_and(is_waiting));
    if let Some((_, volume)) = waiting {
        volume.news = about(client, names, &volume.uid).await.pop().map(|news| news.words);
    }
    for (ordinal, volume) in &mut volumes {
        if pods.contains_key(ordinal) && volume.lacks(size) {
            match enlarge(client, names, &volume.claim, size, true).await {
                Err(Error::Rejected { why, .. } | Error::Forbidden { why, .. }) => volume.refusal = Some(why),
                answer => answer?,
            }
        }
    }
    Ok(Some(volumes))
}

/// Whether the pod has waited for a machine for too long, which a claim may be the cause of.
fn is_waiting(pod: &PodView) -> bool {
    pod.stuck.is_some() && pod.machine.is_none()
}

pub(super) fn view(claim: &PersistentVolumeClaim) -> VolumeView {
    let spec = claim.spec.clone().unwrap_or_default();
    let status = claim.status.clone().unwrap_or_default();
    let has_volume = spec.volume_name.as_ref().is_some_and(|name| !name.is_empty());
    let asked = spec.resources.and_then(|resources| resources.requests?.remove("storage"));
    let size = status.capacity.and_then(|mut amounts| amounts.remove("storage")).or(asked.clone());
    VolumeView {
        claim: claim.name_any(),
        uid: claim.uid().unwrap_or_default(),
        source: spec.data_source.map(|source| source.name),
        asked: asked.map(|size| size.0).unwrap_or_default(),
        refusal: None,
        class: spec.storage_class_name.filter(|class| !class.is_empty()),
        size: size.map(|size| size.0).unwrap_or_default(),
        is_bound: has_volume || matches!(status.phase.as_deref(), Some("Bound" | "Lost")),
        news: None,
    }
}
