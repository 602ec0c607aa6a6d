//! Backups that meet a move, a restore, retention, a forged label or their own past.
//! Not here: all pairs of operations, in a model (`operator/tests/pairs`), and the real snapshot controller
//! (`tests/e2e/tests/e2e/scenarios/restorable.rs`).

use driftkv_operator::crd::{BackupPhase, KVBackup, KVClusterStatus, LABEL_SCHEDULED};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Client, ResourceExt};
use serde_json::{Value, json};

use crate::backups::{ask, look_alone, names, plugin, said, seldom, site, status};
use crate::classes::{self, CLASSES};
use crate::driver::{self, snapshots};
use crate::plane::Plane;
use crate::site::{IMAGES, TestCluster};
use crate::storage::{api_of, degraded, run_advice, run_until, settle, until};
use crate::wire::Fault;

const FINALIZER: &str = "snapshot.storage.kubernetes.io/pvc-as-source-protection";

/// Tries all of it. Panics if something is wrong.
pub async fn all(plane: &Plane) -> String {
    driver::install(plane);
    let client = plane.client().await;
    classes::install(&client).await;
    tokio::join!(retention(&client), never_good(&client), name_again(&client));
    // The plugin and kubectl block this task, so these take turns.
    before_a_move(plane, &client).await;
    applied_again(plane, &client).await;
    "backups left nothing in the way, stayed while in use, and were found again".to_owned()
}

async fn pass(site: &TestCluster) -> KVClusterStatus {
    until(site, &site.operator(None), "a pass", |_| true).await
}

async fn delete(site: &TestCluster, backup: &str) {
    api_of::<KVBackup>(site).delete(backup, &DeleteParams::default()).await.expect("no KVBackup");
}

async fn patch_backup(site: &TestCluster, backup: &str, patch: Value) {
    let (api, params) = (api_of::<KVBackup>(site), PatchParams::default());
    api.patch(backup, &params, &Patch::Merge(&patch)).await.expect("a change");
    api.patch_status(backup, &params, &Patch::Merge(&patch)).await.expect("a status");
}

async fn before_a_move(plane: &Plane, client: &Client) {
    let site = classes::site(client, "before-a-move", 3).await;
    site.change(json!({"spec": {"storage": {"className": CLASSES[1]}}})).await;
    for (backup, is_taken) in [("given-up", false), ("good", true)] {
        ask(&site, backup, "demo", false).await;
        run_until(&site, "the nodes are under a hold", |_| site.nodes.census() == (3, 3)).await;
        pass(&site).await;
        assert_eq!(names(&site).await.1, [0, 1, 2].map(|ordinal| format!("{backup}-{ordinal}")));
        match is_taken {
            true => assert!(driver::step(&site).await),
            false => delete(&site, backup).await,
        }
        run_until(&site, "the hold has ended", |_| site.nodes.census() == (3, 0)).await;
    }
    assert_eq!(status(&site, "good").await.cluster_spec.unwrap()["storage"]["className"], CLASSES[0]);

    let foreign = json!({"apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshot",
        "metadata": {"name": "theirs"}, "spec": {"source": {"persistentVolumeClaimName": "data-demo-2"}}});
    snapshots(&site)
        .create(&PostParams::default(), &serde_json::from_value(foreign).unwrap())
        .await
        .expect("a snapshot");
    let claims = api_of::<PersistentVolumeClaim>(&site);
    let patch = Patch::Strategic(json!({"metadata": {"finalizers": [FINALIZER, "example.org/cleanup"]}}));
    claims.patch("data-demo-2", &PatchParams::default(), &patch).await.expect("a finalizer");
    site.change(json!({"metadata": {"annotations": {"driftkv.io/replace-volumes": CLASSES[1]}}})).await;
    for advice in ["delete volumesnapshots theirs", "patch pvc data-demo-2", "finalizers=example.org/cleanup"] {
        run_until(&site, advice, |status| status.conditions.iter().any(|it| it.message.contains(advice))).await;
        run_advice(plane, &said(&site, "Progressing").await);
    }
    assert_eq!(site.nodes.deletions(), [""; 0]);
    pass(&site).await;
    assert!(said(&site, "Progressing").await.ends_with("data-demo-2 is replaced next."));
    claims.patch("data-demo-2", &PatchParams::default(), &patch).await.expect("a finalizer");
    claims.delete("data-demo-2", &DeleteParams::default()).await.expect("a deletion by a person");
    assert!(degraded(&pass(&site).await, "ClaimTerminating").unwrap().contains(FINALIZER));
}

async fn retention(client: &Client) {
    let site = site(client, "retention").await;
    site.change(json!({"spec": {"backups": {"schedule": seldom(), "timeZone": "Asia/Tokyo", "keep": 1}}})).await;
    settle(&site).await;
    assert!(said(&site, "Scheduled").await.ends_with("T15:00:00Z."));
    let first = names(&site).await.0.remove(0);
    let mut copied = api_of::<KVBackup>(&site).get(&first).await.expect("the KVBackup");
    (copied.metadata.name, copied.metadata.resource_version) = (Some("demo-29990101-0000".to_owned()), None);
    api_of::<KVBackup>(&site).create(&PostParams::default(), &copied).await.expect("a copy with label and signature");
    settle(&site).await;
    assert_eq!(names(&site).await.0, [first.clone(), copied.name_any()]);

    // This is the status that release 0.3.0 has written.
    let ready = status(&site, &first).await.conditions.remove(0);
    patch_backup(&site, &first, json!({"status": {"conditions": [ready]}})).await;
    let mut drill = TestCluster::new(client, "retention-drill").await;
    drill.create_with(IMAGES[0], json!({"restoreFrom": first})).await;
    ask(&site, "newer", "demo", true).await;
    settle(&site).await;
    assert!(said(&site, "Scheduled").await.contains("stays until KVCluster retention-drill/demo is restored"));
    assert_eq!(names(&site).await.1.len(), 9);
    drill.delete().await;
    settle(&site).await;
    for label in [Value::Null, json!("true")] {
        patch_backup(&site, "newer", json!({"metadata": {"labels": {LABEL_SCHEDULED: label}}})).await;
        if label.is_null() {
            ask(&site, "newest", "demo", true).await;
        }
        settle(&site).await;
    }
    assert_eq!(names(&site).await.0.join(" "), "demo-29990101-0000 newer newest");
}

async fn applied_again(plane: &Plane, client: &Client) {
    let site = site(client, "applied-again").await;
    ask(&site, "a", "demo", false).await;
    settle(&site).await;
    let first = status(&site, "a").await;
    delete(&site, "a").await;
    assert!(plugin(plane, &site, "backup a --no-wait").1.contains("no backup was made"));
    ask(&site, "a", "demo", false).await;
    settle(&site).await;
    let again = look_alone(&site, "a").await;
    assert_eq!((again.phase, &again.snapshots), (BackupPhase::Completed, &first.snapshots));
    assert!(first.started_at <= again.started_at && again.ended_at <= first.ended_at, "{first:?} {again:?}");
    assert_eq!(metric(&site, "backup_failed").await, 0);
    assert!(plugin(plane, &site, "restore a -c copy --print").1.contains("makes no backups until"));
    snapshots(&site).delete("a-1", &DeleteParams::default()).await.expect("no snapshot");
    assert!(look_alone(&site, "a").await.conditions.iter().any(|it| it.type_ == "Stalled" && it.status == "True"));
}

async fn metric(site: &TestCluster, name: &str) -> i64 {
    let operator = site.operator(None);
    until(site, &operator, "a pass", |_| true).await;
    let page = operator.context.metrics.page().unwrap();
    let line = page.lines().find(|line| line.starts_with(&format!("driftkv_operator_{name}"))).expect(name);
    line.rsplit(' ').next().unwrap().parse().unwrap()
}

/// The first good backup stays due since the schedule began, whatever becomes of the attempts and of the passes.
async fn never_good(client: &Client) {
    let site = site(client, "never-good").await;
    site.change(json!({"spec": {"backups": {"schedule": seldom()}}})).await;
    let mut conditions = pass(&site).await.conditions;
    let began = "2020-01-01T00:00:00Z".parse().unwrap();
    conditions.iter_mut().for_each(|condition| condition.last_transition_time.0 = began);
    let patch = Patch::Merge(json!({"status": {"conditions": conditions}}));
    site.api().patch_status("demo", &PatchParams::default(), &patch).await.expect("an older status");
    let has_failed = |status: &KVClusterStatus| degraded(status, "ApiUnavailable").is_some();
    until(&site, &site.operator(Some((2, Fault::Refusal(500)))), "a pass fails", has_failed).await;
    assert_eq!(metric(&site, "backup_due").await, began.as_second());
}

/// Nodes act once on each value of DRIFTKV_RESTORE. So it differs between backups, and never changes in a cluster.
async fn name_again(client: &Client) {
    let mut site = site(client, "name-again").await;
    let (how, all, mut values) = (DeleteParams::default(), ListParams::default(), Vec::new());
    let restore = async |site: &mut TestCluster| {
        site.create_with(IMAGES[0], json!({"restoreFrom": "monday"})).await;
        run_until(site, "all nodes serve", |status| status.ready_replicas == 3).await;
        settle(site).await;
        let set = api_of::<StatefulSet>(site).get("demo").await.expect("the StatefulSet");
        let mut variables = set.spec.unwrap().template.spec.unwrap().containers.remove(0).env.unwrap().into_iter();
        variables.find(|it| it.name == "DRIFTKV_RESTORE").unwrap().value
    };
    for _ in 0..2 {
        site.change(json!({"spec": {"restoreFrom": null}})).await;
        ask(&site, "monday", "demo", false).await;
        settle(&site).await;
        site.delete().await;
        site.machines.forget_all_but(None).await;
        api_of::<PersistentVolumeClaim>(&site).delete_collection(&how, &all).await.expect("no claims");
        values.push(restore(&mut site).await);
        delete(&site, "monday").await;
        snapshots(&site).delete_collection(&how, &all).await.expect("no snapshots");
    }
    assert_ne!(values[0], values[1]);
    site.delete().await;
    site.machines.forget_all_but(None).await;
    assert_eq!(restore(&mut site).await, values[1], "a manifest that is applied again goes on with its data");
}
