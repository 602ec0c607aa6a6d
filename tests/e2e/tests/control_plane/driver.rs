//! Plays a storage driver that enlarges volumes and takes snapshots, as far as their objects show it.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;
use kube::api::{Api, ApiResource, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams};
use serde_json::json;

use crate::plane::Plane;
use crate::site::TestCluster;
use crate::storage::api_of;

/// The StorageClass whose volumes can grow.
pub const CLASS: &str = "elastic";

/// Makes that class, and the CRD of snapshots.
pub fn install(plane: &Plane) {
    let class = json!({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": CLASS},
        "provisioner": "tests.driftkv.io/driver", "allowVolumeExpansion": true});
    let text = format!("{}---\n{class}\n", include_str!("../../fixtures/volumesnapshots.yaml"));
    let file = plane.write("driver.yaml", &text).display().to_string();
    let crd = "crd/volumesnapshots.snapshot.storage.k8s.io";
    for words in [["apply", "-f", &file], ["wait", "--for=jsonpath={.status.conditions[1].status}=True", crd]] {
        let output = plane.kubectl().args(words).output().expect("kubectl");
        assert!(output.status.success(), "{output:?}");
    }
}

/// The snapshots of a site.
pub fn snapshots(site: &TestCluster) -> Api<DynamicObject> {
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("snapshot.storage.k8s.io", "v1", "VolumeSnapshot"));
    Api::namespaced_with(site.client.clone(), &site.namespace, &resource)
}

/// Does what claims and snapshots ask for. Returns whether there was anything.
pub async fn step(site: &TestCluster) -> bool {
    let (claims, params, mut moved) = (api_of::<PersistentVolumeClaim>(site), PatchParams::default(), false);
    for claim in claims.list(&ListParams::default()).await.expect("the claims") {
        let (name, claim) = (claim.name_any(), json!(claim));
        let (asked, has) = (&claim["spec"]["resources"]["requests"], &claim["status"]["capacity"]);
        if !has.is_null() && has != asked {
            let patch = Patch::Merge(json!({"status": {"capacity": asked}}));
            claims.patch_status(&name, &params, &patch).await.expect("a larger volume");
            moved = true;
        }
    }
    let all = snapshots(site).list(&ListParams::default()).await.expect("the snapshots");
    for snapshot in all.iter().filter(|snapshot| snapshot.data["status"].is_null()) {
        let (serving, held) = site.nodes.census();
        assert_eq!(held, serving, "{}: a snapshot is taken without a hold", site.namespace);
        let patch = Patch::Merge(json!({"status": {"readyToUse": true, "restoreSize": "10Gi"}}));
        snapshots(site).patch(&snapshot.name_any(), &params, &patch).await.expect("a snapshot");
        moved = true;
    }
    moved
}
