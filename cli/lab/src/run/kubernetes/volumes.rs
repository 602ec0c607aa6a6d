//! The volumes of a KVCluster, found by its name. They outlive it, so they may hold somebody's data.
//! Invariant: only exactly the volumes that the caller has seen are deleted.

use driftkv_commands::error::{Exit, Failure};
use driftkv_kubectl::cluster::LABEL_CLUSTER;
use driftkv_kubectl::site::{Site, call};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::{DeleteParams, ListParams, Preconditions};
use kube::{Api, ResourceExt};

/// The volumes that a KVCluster `name` has, or would take over.
pub async fn of(site: &Site, name: &str) -> Result<Vec<PersistentVolumeClaim>, Failure> {
    let what = format!("list the volumes of namespace {}", site.namespace);
    let all = call(&what, api(site).list(&ListParams::default())).await?.items;
    Ok(all.into_iter().filter(|volume| is_of(volume, name)).collect())
}

/// Deletes `volume`, unless another one has its name by now.
pub async fn delete(site: &Site, volume: &PersistentVolumeClaim) -> Result<(), Failure> {
    let name = volume.name_any();
    match call(&format!("delete the volume {name}"), api(site).delete(&name, &only(volume.uid()))).await {
        Err(failure) if !matches!(failure.exit, Exit::NotFound | Exit::Conflict) => Err(failure),
        _ => Ok(()),
    }
}

/// Deletes an object only if it has this UID. Otherwise the API server answers with a conflict.
pub fn only(uid: Option<String>) -> DeleteParams {
    DeleteParams { preconditions: Some(Preconditions { uid, resource_version: None }), ..DeleteParams::default() }
}

/// Whether somebody has already deleted `volume`. It stays until no pod uses it.
pub fn is_terminating(volume: &PersistentVolumeClaim) -> bool {
    volume.metadata.deletion_timestamp.is_some()
}

fn api(site: &Site) -> Api<PersistentVolumeClaim> {
    Api::namespaced(site.client.clone(), &site.namespace)
}

/// A StatefulSet takes volumes over by their names, whatever their labels say.
fn is_of(volume: &PersistentVolumeClaim, cluster: &str) -> bool {
    let name = volume.name_any();
    let ordinal = name.strip_prefix("data-").and_then(|node| node.strip_prefix(cluster)?.strip_prefix('-'));
    let is_named = ordinal.is_some_and(|ordinal| ordinal.parse::<u32>().is_ok());
    is_named || volume.labels().get(LABEL_CLUSTER).is_some_and(|of| of == cluster)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::{LABEL_CLUSTER, is_of};

    #[test]
    fn volumes_belong_to_a_cluster_by_their_name_or_their_label() {
        let volume = |name: &str, label: &str| {
            serde_json::from_value(json!({"metadata": {"name": name, "labels": {LABEL_CLUSTER: label}}})).unwrap()
        };
        for (name, label) in [("data-lab-0", "lab"), ("data-lab-12", ""), ("copy", "lab")] {
            assert!(is_of(&volume(name, label), "lab"), "{name} {label}");
        }
        for name in ["data-lab-a-0", "data-lab", "data-lab-", "data-label-0", "lab-0", "other-data-lab-0"] {
            assert!(!is_of(&volume(name, ""), "lab"), "{name}");
        }
    }
}
