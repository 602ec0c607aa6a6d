//! Runs the operator with templates, which only an API server can check, and whose values it rewrites.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Service};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use kube::ResourceExt;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use crate::plane::Plane;
use crate::site::{IMAGES, TestCluster};
use crate::storage::{api_of, degraded, settle, until};

/// Applies the example, spoils it, and takes templates away again. Panics if something is wrong.
pub async fn all(plane: &Plane) -> String {
    let example: Value =
        serde_saphyr::from_str(include_str!("../../../../examples/kubernetes/customised.yaml")).unwrap();
    let mut site = TestCluster::new(&plane.client().await, "templates").await;
    site.create_with(IMAGES[0], example["spec"].clone()).await;
    settle(&site).await;
    assert_eq!(seen(&site).await, (2, json!("LoadBalancer"), true));
    assert_eq!(api_of::<PersistentVolumeClaim>(&site).get("data-demo-0").await.unwrap().labels()["backup"], "daily");
    let patch = Patch::Merge(json!({"spec": {"templates": {"claim": {"metadata": {"labels": {"backup": "never"}}}}}}));
    let refused = site.api().patch("demo", &PatchParams::default(), &patch).await.expect_err("a refusal");
    assert!(refused.to_string().contains("templates.claim cannot change"), "{refused}");
    for (field, reason) in [("afinity", "ApplyRejected"), ("selector", "InvalidSpec")] {
        site.change(json!({"spec": {"templates": {"service": {"spec": {field: {"a": "b"}}}}}})).await;
        let operator = site.operator(None);
        until(&site, &operator, reason, |status| degraded(status, reason).is_some_and(|why| why.contains(field))).await;
    }
    let templates = json!({"pod": null, "service": null, "podDisruptionBudget": null});
    site.change(json!({"spec": {"templates": templates, "omit": ["NetworkPolicy"]}})).await;
    settle(&site).await;
    assert_eq!(seen(&site).await, (1, json!("ClusterIP"), false));
    "templates took effect, were refused with a reason, and were taken back".to_owned()
}

/// The containers of a pod, the type of the Service, and whether there is a NetworkPolicy.
async fn seen(site: &TestCluster) -> (usize, Value, bool) {
    let containers = api_of::<Pod>(site).get("demo-0").await.unwrap().spec.unwrap().containers.len();
    let service = json!(api_of::<Service>(site).get("demo").await.unwrap());
    (
        containers,
        service["spec"]["type"].clone(),
        api_of::<NetworkPolicy>(site).get_opt("demo").await.unwrap().is_some(),
    )
}
