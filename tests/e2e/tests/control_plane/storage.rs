//! Runs the operator where volumes are not as the spec says: a StatefulSet of an earlier version, a
//! StorageClass that does not exist, and volumes that are too small.
//! Kubernetes itself refuses what the operator must not try, such as other claims in a StatefulSet.

use std::time::{Duration, Instant};

use driftkv_operator::controller::kind::Kind;
use driftkv_operator::controller::names::Names;
use driftkv_operator::controller::observe::api;
use driftkv_operator::controller::resources::{Defaults, build};
use driftkv_operator::crd::KVClusterStatus;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::{Api, DeleteParams, ListParams, Patch, PatchParams, PropagationPolicy};
use kube::{Client, ResourceExt};
use serde_json::{Value, json};

use crate::plane::Plane;
use crate::site::{Ended, IMAGES, Journey, Operator, TestCluster};

const WITHIN: Duration = Duration::from_secs(60);
const LOOK: Duration = Duration::from_millis(50);
/// The label that earlier versions gave to claims.
const LABEL: &str = "app.kubernetes.io/instance";

/// Tries all of it. Panics if something is wrong.
pub async fn all(plane: &Plane) -> String {
    let client = plane.client().await;
    keeps_an_earlier_set(&client).await;
    let site = corrects_a_class(plane, &client).await;
    tells_of_small_volumes(site).await;
    "an earlier StatefulSet was kept, a wrong StorageClass corrected, and small volumes were reported".to_owned()
}

/// Makes passes until the status satisfies `is_it`. Returns that status.
pub async fn until(
    site: &TestCluster,
    operator: &Operator,
    what: &str,
    is_it: impl Fn(&KVClusterStatus) -> bool,
) -> KVClusterStatus {
    let since = Instant::now();
    loop {
        let cluster = site.get().await.expect("the KVCluster");
        if let Ended::Crashed = operator.pass(&cluster).await {
            panic!("nobody lets it crash");
        }
        let status = site.get().await.and_then(|cluster| cluster.status).unwrap_or_default();
        if is_it(&status) {
            return status;
        }
        let said = serde_json::to_string(&status.conditions).unwrap();
        assert!(since.elapsed() < WITHIN, "{}: waited in vain until {what}: {said}", site.namespace);
        tokio::time::sleep(LOOK).await;
    }
}

/// Like [`until`], while the machines run the pods.
pub async fn run_until(site: &TestCluster, what: &str, is_it: impl Fn(&KVClusterStatus) -> bool) -> KVClusterStatus {
    let (operator, since) = (site.operator(None), Instant::now());
    loop {
        let status = until(site, &operator, what, |_| true).await;
        if is_it(&status) {
            assert_eq!(site.nodes.breaches(), [""; 0], "{}", site.namespace);
            return status;
        }
        assert!(since.elapsed() < WITHIN, "{}: waited in vain until {what}: {status:?}", site.namespace);
        site.machines.settle().await;
        site.machines.step().await;
    }
}

/// Waits until the API server has learnt of a new quota or policy.
pub async fn await_refusal(is_refused: impl AsyncFn() -> bool) {
    let since = Instant::now();
    while !is_refused().await {
        assert!(since.elapsed() < WITHIN, "the API server refuses nothing");
        tokio::time::sleep(LOOK).await;
    }
}

/// Runs the last kubectl command of a message.
pub fn run_advice(plane: &Plane, words: &str) {
    let (_, command) = words.rsplit_once("kubectl ").unwrap_or_else(|| panic!("no advice: {words}"));
    let output = plane.kubectl().args(command.replace('\'', "").split(' ')).output().expect("kubectl");
    assert!(output.status.success(), "{command}: {output:?}");
}

/// The message of the condition Degraded, if it is true for this reason.
pub fn degraded<'a>(status: &'a KVClusterStatus, reason: &str) -> Option<&'a str> {
    let is_it = |kind: &str, value: &str| kind == "Degraded" && value == "True";
    let condition = status.conditions.iter().find(|c| is_it(&c.type_, &c.status) && c.reason == reason);
    condition.map(|condition| condition.message.as_str())
}

/// Runs a new operator until the cluster is Ready and nothing is left to do.
pub async fn settle(site: &TestCluster) {
    let mut journey = Journey::default();
    site.converge(site.operator(None), &mut journey).await;
    journey.wrong.extend(site.nodes.breaches());
    assert!(journey.wrong.is_empty(), "{}: {}", site.namespace, journey.wrong.join("; "));
}

/// The objects of one kind in the namespace of `site`.
pub fn api_of<K>(site: &TestCluster) -> Api<K>
where
    K: kube::Resource<Scope = k8s_openapi::NamespaceResourceScope>,
    K::DynamicType: Default,
{
    Api::namespaced(site.client.clone(), &site.namespace)
}

/// How many volumes have the label of earlier versions, and how many there are.
async fn labelled(site: &TestCluster) -> (usize, usize) {
    let claims = api_of::<PersistentVolumeClaim>(site).list(&ListParams::default()).await.expect("the claims").items;
    (claims.iter().filter(|claim| claim.labels().contains_key(LABEL)).count(), claims.len())
}

async fn keeps_an_earlier_set(client: &Client) {
    let mut site = TestCluster::new(client, "earlier").await;
    site.create(IMAGES[0]).await;
    let cluster = site.get().await.expect("the KVCluster");
    let names = Names::new(&cluster);
    for mut object in build(&cluster, &Defaults::new(IMAGES[0])).expect("objects") {
        if object.kind == Kind::StatefulSet {
            object.body["spec"]["volumeClaimTemplates"][0]["metadata"]["labels"][LABEL] = json!("demo");
            object.body["metadata"]["annotations"]["driftkv.io/applied"] = json!("by an earlier version");
        }
        let params = PatchParams::apply("driftkv-operator").force();
        let applied = api(client, &names, object.kind).patch(&object.name, &params, &Patch::Apply(&object.body)).await;
        applied.expect("an object");
    }
    settle(&site).await;
    site.update(IMAGES[1]).await;
    settle(&site).await;
    assert!(site.is_rolled_out().await);
    assert_eq!(labelled(&site).await, (3, 3), "Kubernetes lets nobody change the claims of a StatefulSet");

    // A person can have the StatefulSet made again without its pods.
    let pods = uids(&site).await;
    let orphan = DeleteParams { propagation_policy: Some(PropagationPolicy::Orphan), ..DeleteParams::default() };
    api_of::<StatefulSet>(&site).delete("demo", &orphan).await.expect("a deletion");
    settle(&site).await;
    let set = serde_json::to_value(api_of::<StatefulSet>(&site).get("demo").await.expect("the StatefulSet")).unwrap();
    let labels = &set["spec"]["volumeClaimTemplates"][0]["metadata"]["labels"];
    assert!(labels.is_object() && labels.get(LABEL).is_none(), "{labels}");
    assert_eq!(uids(&site).await, pods, "no pod was restarted");
}

/// The UIDs of the pods, in the order of their names.
pub async fn uids(site: &TestCluster) -> Vec<Option<String>> {
    let mut pods = api_of::<Pod>(site).list(&ListParams::default()).await.expect("the pods").items;
    pods.sort_by_key(ResourceExt::name_any);
    pods.iter().map(ResourceExt::uid).collect()
}

/// Marks all pods as a scheduler does that has found no volume for them for a while.
async fn leave_unscheduled(site: &TestCluster) {
    let condition = json!({
        "type": "PodScheduled", "status": "False", "reason": "Unschedulable",
        "message": "pod has unbound immediate PersistentVolumeClaims.", "lastTransitionTime": "2026-01-01T00:00:00Z",
    });
    let patch = Patch::Strategic(json!({"status": {"conditions": [condition]}}));
    for ordinal in 0..3 {
        let patched =
            api_of::<Pod>(site).patch_status(&format!("demo-{ordinal}"), &PatchParams::default(), &patch).await;
        patched.expect("the status of a pod");
    }
}

/// The spec of volumes, with resources in amounts that Kubernetes rounds.
fn spec(class: &str, size: &str) -> Value {
    let resources = json!({"requests": {"cpu": "0.0625", "memory": "0.0001Gi"}, "limits": {"cpu": "1e0"}});
    json!({"storage": {"className": class, "size": size}, "resources": resources})
}

async fn corrects_a_class(plane: &Plane, client: &Client) -> TestCluster {
    let mut site = TestCluster::new(client, "class").await;
    site.create_with(IMAGES[0], spec("gp3", "1Gi")).await;
    let operator = site.operator(None);
    until(&site, &operator, "there is a status", |status| !status.conditions.is_empty()).await;
    site.machines.settle().await;
    leave_unscheduled(&site).await;
    let status = until(&site, &operator, "a pod is stuck", |status| degraded(status, "NodeStuck").is_some()).await;
    let words = degraded(&status, "NodeStuck").unwrap();
    assert!(words.contains("PersistentVolumeClaim data-demo-0 (StorageClass gp3) has no volume"), "{words}");

    let patch = Patch::Merge(json!({"spec": spec("standard", "1Gi")}));
    site.api().patch("demo", &PatchParams::default(), &patch).await.expect("another class, as no node has a volume");
    let is_told = |status: &KVClusterStatus| degraded(status, "OtherVolumes").is_some();
    let status = until(&site, &operator, "claims are in the way", is_told).await;
    let words = degraded(&status, "OtherVolumes").unwrap();
    run_advice(plane, words);
    settle(&site).await;
    let claims = api_of::<PersistentVolumeClaim>(&site).list(&ListParams::default()).await.expect("the claims").items;
    let classes: Vec<String> =
        claims.into_iter().filter_map(|claim| claim.spec.and_then(|spec| spec.storage_class_name)).collect();
    assert_eq!(classes, ["standard"; 3]);
    assert_eq!(labelled(&site).await, (0, 3));

    let patch = Patch::Merge(json!({"spec": spec("standard", "512Mi")}));
    let refused = site.api().patch("demo", &PatchParams::default(), &patch).await.expect_err("volumes hold data now");
    assert!(refused.to_string().contains("volumes cannot shrink"), "{refused}");
    site
}

/// The KVCluster is made again with larger volumes than there are.
async fn tells_of_small_volumes(mut site: TestCluster) {
    site.delete().await;
    site.create_with(IMAGES[0], spec("standard", "5Gi")).await;
    let cluster = site.get().await.expect("the KVCluster");
    site.machines.forget_all_but(cluster.uid().as_deref()).await;
    let operator = site.operator(None);
    until(&site, &operator, "the StatefulSet is there", |status| !status.conditions.is_empty()).await;
    site.machines.settle().await;
    while site.machines.step().await {}
    let status = until(&site, &operator, "it is said", |status| degraded(status, "OtherVolumes").is_some()).await;
    let words = degraded(&status, "OtherVolumes").unwrap();
    assert!(words.contains("data-demo-1 has 1Gi instead of 5Gi"), "{words}");
    assert!(words.contains("They cannot grow: ") && words.ends_with("delete pod demo-0 --ignore-not-found"), "{words}");
    assert_eq!(status.volume_size.as_deref(), Some("1Gi"));
    assert!(!site.is_ready().await);
    for ordinal in 0..3 {
        let patch = Patch::Merge(json!({"status": {"capacity": {"storage": "5Gi"}}}));
        let claim = format!("data-demo-{ordinal}");
        let grown = api_of::<PersistentVolumeClaim>(&site).patch_status(&claim, &PatchParams::default(), &patch).await;
        grown.expect("a larger volume");
    }
    settle(&site).await;
}
