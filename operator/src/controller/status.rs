//! Writes the status of a KVCluster.
//! Not here: what the status says (`plan`).

use kube::Client;
use kube::api::{Api, ApiResource, DynamicObject, Patch, PatchParams};
use serde::Serialize;
use serde_json::json;

use super::error::{Error, call_opt};
use super::names::{MANAGER, Names};
use crate::crd::KVCluster;

/// Writes `status` by server-side apply, so that fields which are no longer set disappear.
///
/// `uid` protects a newer KVCluster of the same name.
pub async fn write_status(client: &Client, names: &Names, uid: &str, status: &impl Serialize) -> Result<(), Error> {
    let resource = ApiResource::erase::<KVCluster>(&());
    let body = json!({
        "apiVersion": resource.api_version,
        "kind": resource.kind,
        "metadata": {"name": names.cluster, "uid": uid},
        "status": status,
    });
    let params = PatchParams::apply(MANAGER).force();
    call_opt("write the status", raw(client, names).patch_status(&names.cluster, &params, &Patch::Apply(&body)))
        .await?;
    Ok(())
}

/// Access to KVClusters as JSON, so that fields unknown to this version survive.
pub(super) fn raw(client: &Client, names: &Names) -> Api<DynamicObject> {
    Api::namespaced_with(client.clone(), &names.namespace, &ApiResource::erase::<KVCluster>(&()))
}
