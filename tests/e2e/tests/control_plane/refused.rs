//! Runs the operator where pods do not come to be: a quota refuses them, or one lost the label by
//! which it belongs to the cluster.
//! Invariant: the status says why, and the cluster recovers by itself when the cause is gone.

use k8s_openapi::api::core::v1::{Pod, ResourceQuota};
use kube::api::{Api, DeleteParams, Patch, PatchParams, PostParams};
use serde_json::{Value, json};

use crate::plane::Plane;
use crate::site::{IMAGES, TestCluster};
use crate::storage::{degraded, settle, until};

/// Tries both. Panics if something is wrong.
pub async fn all(plane: &Plane) -> String {
    let client = plane.client().await;
    let mut site = TestCluster::new(&client, "refused").await;
    let quotas: Api<ResourceQuota> = Api::namespaced(client, &site.namespace);
    let quota = json!({"metadata": {"name": "memory"}, "spec": {"hard": {"limits.memory": "9Gi"}}});
    let quota = serde_json::from_value(quota).expect("a quota");
    quotas.create(&PostParams::default(), &quota).await.expect("a quota");
    // A controller that does not run here would do this.
    let counted = Patch::Merge(json!({"status": {"hard": {"limits.memory": "9Gi"}, "used": {"limits.memory": "0"}}}));
    quotas.patch_status("memory", &PatchParams::default(), &counted).await.expect("a quota");

    site.create(IMAGES[0]).await;
    let operator = site.operator(None);
    let status = until(&site, &operator, "the quota is named", |status| degraded(status, "NodeStuck").is_some()).await;
    let words = degraded(&status, "NodeStuck").unwrap();
    assert!(words.starts_with("demo-0 has no pod: Kubernetes refuses it: ") && words.contains("quota"), "{words}");
    quotas.delete("memory", &DeleteParams::default()).await.expect("a deletion");
    settle(&site).await;

    label(&site, Value::Null).await;
    let status = until(&site, &operator, "the label is named", |status| degraded(status, "NodeStuck").is_some()).await;
    let words = degraded(&status, "NodeStuck").unwrap();
    assert!(words.contains("demo-1") && words.contains("lacks the label driftkv.io/cluster=demo"), "{words}");
    label(&site, json!("demo")).await;
    settle(&site).await;
    "a quota and a lost label were named, and the cluster recovered from both".to_owned()
}

/// Changes the label by which demo-1 belongs to the cluster.
async fn label(site: &TestCluster, value: Value) {
    let pods: Api<Pod> = Api::namespaced(site.client.clone(), &site.namespace);
    let patch = Patch::Merge(json!({"metadata": {"labels": {"driftkv.io/cluster": value}}}));
    pods.patch("demo-1", &PatchParams::default(), &patch).await.expect("another label");
}
