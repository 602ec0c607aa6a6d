//! Runs the operator where a quota, a sidecar, a Secret or the storage driver is the trouble.
//! Invariant: the status names the cause and offers no deletion, and its advice helps.

use driftkv_operator::crd::KVClusterStatus;
use k8s_openapi::api::core::v1::{Event, PersistentVolumeClaim, Pod, ResourceQuota};
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Client, ResourceExt};
use serde_json::{Value, json};

use crate::plane::Plane;
use crate::site::{IMAGES, TestCluster};
use crate::storage::{api_of, await_refusal, degraded, run_advice, run_until, settle, until};
use crate::{driver, members};

const LONG_AGO: &str = "2026-01-01T00:00:00Z";

/// Tries all of it. Panics if something is wrong.
pub async fn all(plane: &Plane) -> String {
    driver::install(plane);
    let client = plane.client().await;
    tokio::join!(quota(&client), quota_behind_a_class(&client), pods(&client), stalled_growth(plane, &client));
    "a quota, a sidecar, a Secret and a stalled growth were named, and no deletion was offered".to_owned()
}

/// Makes passes until Degraded has this reason and says `part`. Returns the message, which must be harmless.
async fn reports(site: &TestCluster, reason: &str, part: &str) -> String {
    let is_it = |status: &KVClusterStatus| degraded(status, reason).is_some_and(|words| words.contains(part));
    let status = until(site, &site.operator(None), part, is_it).await;
    let words = degraded(&status, reason).unwrap();
    assert!(!words.contains("delete"), "{words}");
    words.to_owned()
}

/// Allows the claims 40Gi, of which they use 30Gi, and then asks for 50Gi in each.
async fn exceed_a_quota(site: &TestCluster) {
    let hard = json!({"requests.storage": "40Gi"});
    let quota = serde_json::from_value(json!({"metadata": {"name": "disks"}, "spec": {"hard": hard}})).unwrap();
    api_of::<ResourceQuota>(site).create(&PostParams::default(), &quota).await.expect("a quota");
    count(site, json!({"hard": hard, "used": {"requests.storage": "30Gi"}})).await;
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "50Gi"}}});
    let claim = serde_json::from_value(json!({"metadata": {"name": "probe"}, "spec": spec})).unwrap();
    let dry = PostParams { dry_run: true, field_manager: None };
    await_refusal(async || api_of::<PersistentVolumeClaim>(site).create(&dry, &claim).await.is_err()).await;
    site.change(json!({"spec": {"storage": {"size": "50Gi"}}})).await;
}

/// Writes the status of the quota, as a controller would that does not run here.
async fn count(site: &TestCluster, status: Value) {
    let patch = Patch::Merge(json!({"status": status}));
    api_of::<ResourceQuota>(site).patch_status("disks", &PatchParams::default(), &patch).await.expect("a quota");
}

async fn quota(client: &Client) {
    let mut site = members::site(client, "quota").await;
    site.has_driver = true;
    exceed_a_quota(&site).await;
    run_until(&site, "the StatefulSet is made again", |status| status.conditions[1].reason == "OtherVolumes").await;
    assert!(reports(&site, "OtherVolumes", "exceeded quota").await.contains("Raise that quota"));
    count(&site, json!({"hard": {"requests.storage": "150Gi"}})).await;
    settle(&site).await;
}

/// Both the StorageClass and a quota forbid the growth. The API server checks the class first and names only
/// that, but the operator must report the quota too.
async fn quota_behind_a_class(client: &Client) {
    let mut site = TestCluster::new(client, "quota-and-class").await;
    site.create_with(IMAGES[0], json!({"storage": {"className": "rigid"}})).await;
    settle(&site).await;
    exceed_a_quota(&site).await;
    run_until(&site, "the StatefulSet is made again", |status| status.conditions[1].reason == "OtherVolumes").await;
    assert!(reports(&site, "OtherVolumes", "would refuse its claim").await.contains("exceeded quota"));
    site.change(json!({"spec": {"storage": {"size": "10Gi"}}})).await;
    settle(&site).await;
}

/// Plays a kubelet that cannot start demo-2, first for a sidecar and then for a volume.
async fn pods(client: &Client) {
    let site = members::site(client, "sidecar").await;
    let waiting = json!({"waiting": {"reason": "ErrImageNeverPull", "message": "agent:typo is not present"}});
    let agent =
        json!({"name": "agent", "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": waiting});
    let sidecar = json!({"initContainers": [{"name": "agent", "image": "agent:typo", "restartPolicy": "Always"}]});
    let secret = json!({"volumes": [{"name": "keys", "secret": {"secretName": "keys"}}]});
    for (spec, containers, cause) in [
        (sidecar, json!([agent]), "demo-2 cannot run: container agent: ErrImageNeverPull"),
        (secret, json!([]), "demo-2 cannot run: FailedMount: secret \"keys\" not found"),
    ] {
        site.change(json!({"spec": {"templates": {"pod": {"spec": spec}}}})).await;
        settle(&site).await;
        let unready = json!({"type": "Ready", "status": "False", "lastTransitionTime": LONG_AGO});
        let status =
            json!({"status": {"phase": "Pending", "conditions": [unready], "initContainerStatuses": containers}});
        let pod =
            api_of::<Pod>(&site).patch_status("demo-2", &PatchParams::default(), &Patch::Merge(status)).await.unwrap();
        let about = json!({"kind": "Pod", "namespace": site.namespace, "name": "demo-2", "uid": pod.uid()});
        let event = json!({"metadata": {"name": pod.uid()}, "involvedObject": about, "reason": "FailedMount",
            "message": "secret \"keys\" not found"});
        api_of::<Event>(&site).create(&PostParams::default(), &serde_json::from_value(event).unwrap()).await.unwrap();
        reports(&site, "NodeStuck", cause).await;
        site.change(json!({"spec": {"templates": null}})).await;
        until(&site, &site.operator(None), "demo-2 is replaced", |status| status.nodes[2].state == "ending").await;
        settle(&site).await;
    }
}

async fn stalled_growth(plane: &Plane, client: &Client) {
    let mut site = members::site(client, "stalled").await;
    site.change(json!({"spec": {"storage": {"size": "20Gi"}}})).await;
    run_until(&site, "the claims ask for more", |status| status.conditions[1].reason == "GrowingVolumes").await;
    let mut words = String::new();
    for (kind, part) in [("ControllerResizeError", "to 20Gi: the pool is full"), ("FileSystemResizePending", "restart")]
    {
        let condition =
            json!({"type": kind, "status": "True", "message": "the pool is full", "lastTransitionTime": LONG_AGO});
        let patch = Patch::Merge(json!({"status": {"conditions": [condition]}}));
        api_of::<PersistentVolumeClaim>(&site)
            .patch_status("data-demo-1", &PatchParams::default(), &patch)
            .await
            .unwrap();
        words = reports(&site, "OtherVolumes", part).await;
    }
    run_advice(plane, &words);
    run_until(&site, "all pods were restarted", |_| site.nodes.deletions().len() == 3).await;
    site.has_driver = true;
    settle(&site).await;
}
