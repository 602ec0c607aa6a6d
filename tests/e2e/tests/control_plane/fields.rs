//! Runs the operator with fields that are refused or dropped.
//! Invariants: the StatefulSet stays until its successor is accepted. The status names the field, and the
//! cluster is repaired and scaled meanwhile.

use driftkv_operator::crd::KVClusterStatus;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Service;
use kube::api::{ObjectMeta, PostParams};
use kube::{Client, ResourceExt};
use serde_json::{Value, json};

use crate::driver;
use crate::members::{lose_volume, site};
use crate::plane::Plane;
use crate::site::{IMAGES, TestCluster};
use crate::storage::{api_of, await_refusal, degraded, run_advice, run_until, settle, uids, until};

/// Tries all of it. Panics if something is wrong.
pub async fn all(plane: &Plane) -> String {
    driver::install(plane);
    let client = plane.client().await;
    let node = json!({"containers": [{"name": "node", "image": "other"}]});
    tokio::join!(
        goes_on(&client, "misspelt", json!({"nodeSelecter": {"a": "b"}}), "ApplyRejected", "nodeSelecter"),
        goes_on(&client, "reserved", node, "InvalidSpec", "containers[node].image"),
        goes_on(&client, "dropped", json!({"hostnameOverride": "x"}), "FieldDropped", "spec.hostnameOverride"),
    );
    a_policy_refuses_the_successor(plane, &client).await;
    for (namespace, claim) in
        [("claim-typo", json!({"acessModes": ["x"]})), ("claim-class", json!({"volumeName": "x"}))]
    {
        corrects_a_claim(&client, namespace, claim).await;
    }
    grows_without_a_restart(plane, &client).await;
    "refused and dropped fields were named, and stopped neither repairs nor scaling".to_owned()
}

async fn set(site: &TestCluster) -> StatefulSet {
    api_of::<StatefulSet>(site).get("demo").await.expect("the StatefulSet")
}

/// One change raises the size and spoils the template of the pods.
async fn goes_on(client: &Client, namespace: &str, pod: Value, reason: &str, field: &str) {
    let mut site = site(client, namespace).await;
    site.has_driver = true;
    let (first, pods) = (set(&site).await.uid(), uids(&site).await);
    site.change(json!({"spec": {"storage": {"size": "20Gi"}, "templates": {"pod": {"spec": pod}}}})).await;
    let is_named = |status: &KVClusterStatus| degraded(status, reason).is_some_and(|words| words.contains(field));
    run_until(&site, "the field is named", |status| {
        is_named(status) && status.conditions[1].reason == "GrowingVolumes"
    })
    .await;
    driver::step(&site).await;
    let is_at_rest = |status: &KVClusterStatus| is_named(status) && status.conditions[1].status == "False";
    let before = run_until(&site, "the volumes have grown", is_at_rest).await;
    assert_eq!((before.conditions[0].status.as_str(), uids(&site).await), ("True", pods));
    assert_eq!(set(&site).await.uid() == first, reason != "FieldDropped", "{reason}");

    lose_volume(&site).await;
    let is_new = |status: &KVClusterStatus| status.nodes[1].incarnation != before.nodes[1].incarnation;
    run_until(&site, "the lost volume is replaced", |status| is_at_rest(status) && is_new(status)).await;
    for replicas in [4, 3] {
        site.change(json!({"spec": {"replicas": replicas}})).await;
        run_until(&site, "the cluster is scaled", |status| {
            status.replicas == Some(replicas)
                && site.nodes.census().0 == replicas as usize
                && status.ready_replicas == replicas
        })
        .await;
    }

    site.change(json!({"spec": {"templates": null}})).await;
    settle(&site).await;
    let claim = &json!(set(&site).await)["spec"]["volumeClaimTemplates"][0];
    assert_eq!(claim["spec"]["resources"]["requests"]["storage"], "20Gi");
}

/// The old StatefulSet may be changed, but none with larger claims may be created.
async fn a_policy_refuses_the_successor(plane: &Plane, client: &Client) {
    let site = site(client, "policed").await;
    let object = |kind: &str, spec: Value| json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": kind, "metadata": {"name": "small"}, "spec": spec});
    let rule =
        json!({"apiGroups": ["apps"], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["statefulsets"]});
    let check = json!({"expression": "request.namespace != 'policed'", "message": "no large claims"});
    let policy = object(
        "ValidatingAdmissionPolicy",
        json!({"matchConstraints": {"resourceRules": [rule]}, "validations": [check]}),
    );
    let binding =
        object("ValidatingAdmissionPolicyBinding", json!({"policyName": "small", "validationActions": ["Deny"]}));
    let list = json!({"apiVersion": "v1", "kind": "List", "items": [policy, binding]});
    let file = plane.write("policy.json", &list.to_string());
    run_advice(plane, &format!("kubectl apply -f {}", file.display()));
    let first = set(&site).await;
    let metadata = ObjectMeta { name: Some("copy".to_owned()), ..ObjectMeta::default() };
    let (copy, dry) = (StatefulSet { metadata, ..first.clone() }, PostParams { dry_run: true, field_manager: None });
    await_refusal(async || api_of::<StatefulSet>(&site).create(&dry, &copy).await.is_err()).await;
    site.change(json!({"spec": {"storage": {"size": "20Gi"}}})).await;
    let is_named =
        |status: &_| degraded(status, "ApplyRejected").is_some_and(|words| words.contains("no large claims"));
    run_until(&site, "the policy is quoted", is_named).await;
    let now = set(&site).await;
    assert_eq!((now.uid(), now.metadata.deletion_timestamp), (first.uid(), None));
    run_advice(plane, &format!("kubectl delete -f {}", file.display()));
}

async fn corrects_a_claim(client: &Client, namespace: &str, claim: Value) {
    let mut site = TestCluster::new(client, namespace).await;
    site.create_with(IMAGES[0], json!({"templates": {"claim": {"spec": claim}}})).await;
    let is_refused = |status: &_| degraded(status, "ApplyRejected").or(degraded(status, "InvalidSpec")).is_some();
    until(&site, &site.operator(None), "the template is refused", is_refused).await;
    site.change(json!({"spec": {"templates": {"claim": {"spec": null, "metadata": {"labels": {"a": "b"}}}}}})).await;
    settle(&site).await;
}

/// The StatefulSet is made again after `kubectl rollout restart`, and a port is merged by its number.
async fn grows_without_a_restart(plane: &Plane, client: &Client) {
    let mut site = site(client, "restarted").await;
    site.has_driver = true;
    run_advice(plane, "kubectl -n restarted rollout restart statefulset/demo");
    settle(&site).await;
    assert_eq!(site.nodes.deletions().len(), 3);
    let pods = uids(&site).await;
    let service = json!({"spec": {"type": "NodePort", "ports": [{"port": 7400, "nodePort": 30400}]}});
    for spec in [json!({"storage": {"size": "20Gi"}}), json!({"replicas": 4, "templates": {"service": service}})] {
        site.change(json!({"spec": spec})).await;
        settle(&site).await;
        assert_eq!(uids(&site).await[..3], pods);
    }
    assert_eq!(json!(api_of::<Service>(&site).get("demo").await.unwrap())["spec"]["ports"][0]["nodePort"], 30400);
}
