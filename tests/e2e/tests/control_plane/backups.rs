//! Backs a cluster up through KVBackups, a schedule and the annotation, and fails each call of a backup once.
//! Invariant: the operator deletes only the snapshots of scheduled backups that newer ones replace.

use std::sync::Arc;

use driftkv_harness::binaries::program;
use driftkv_operator::controller::backup::alone;
use driftkv_operator::crd::{BackupPhase, KVBackup, KVBackupSpec, KVBackupStatus, LABEL_SCHEDULED};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Client, ResourceExt};
use serde_json::json;

use crate::driver::{self, snapshots};
use crate::plane::Plane;
use crate::share::Share;
use crate::site::{IMAGES, Journey, TestCluster};
use crate::storage::{api_of, run_until, settle, uids};
use crate::wire::{Call, Fault};

/// Tries all of it. Panics if something is wrong.
pub async fn all(plane: &Plane) -> String {
    driver::install(plane);
    let client = plane.client().await;
    tokio::join!(objects(plane, &client), deleted(&client), used_names(&client), schedule(&client));
    "backups took turns, left used names alone, and followed their schedule".to_owned()
}

/// A cluster that serves, with a storage driver.
pub async fn site(client: &Client, namespace: &str) -> TestCluster {
    let mut site = TestCluster::new(client, namespace).await;
    site.create(IMAGES[0]).await;
    settle(&site).await;
    site.has_driver = true;
    site
}

/// Runs the plugin. Returns its exit code and all that it printed.
pub fn plugin(plane: &Plane, site: &TestCluster, words: &str) -> (i32, String) {
    let mut command = std::process::Command::new(program("kubectl-driftkv"));
    command.arg("--kubeconfig").arg(plane.kubeconfig()).args(["-n", &site.namespace]).args(words.split(' '));
    let output = command.output().expect("the plugin");
    (output.status.code().unwrap(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

/// Creates a KVBackup. A scheduled one gets the status that the operator gives its own.
pub async fn ask(site: &TestCluster, name: &str, cluster: &str, is_scheduled: bool) {
    let mut backup = KVBackup::new(name, KVBackupSpec { cluster: cluster.to_owned() });
    backup.labels_mut().insert(LABEL_SCHEDULED.to_owned(), is_scheduled.to_string());
    api_of::<KVBackup>(site).create(&PostParams::default(), &backup).await.expect("a KVBackup");
    if is_scheduled {
        let scheduled = json!({"type": "Scheduled", "status": "True", "reason": "BackupScheduled", "message": "",
            "lastTransitionTime": "2020-01-01T00:00:00Z"});
        let patch = Patch::Merge(json!({"status": {"conditions": [scheduled]}}));
        api_of::<KVBackup>(site).patch_status(name, &PatchParams::default(), &patch).await.expect("a status");
    }
}

pub async fn status(site: &TestCluster, name: &str) -> KVBackupStatus {
    api_of::<KVBackup>(site).get(name).await.expect("the KVBackup").status.expect("a status, at least the default")
}

pub async fn look_alone(site: &TestCluster, name: &str) -> KVBackupStatus {
    let backup = api_of::<KVBackup>(site).get(name).await.expect("the KVBackup");
    alone::look(Arc::new(backup), site.operator(None).context).await.expect("a look");
    status(site, name).await
}

pub async fn names(site: &TestCluster) -> (Vec<String>, Vec<String>) {
    let backups = api_of::<KVBackup>(site).list(&ListParams::default()).await.expect("the KVBackups");
    let copies = snapshots(site).list(&ListParams::default()).await.expect("the snapshots");
    (backups.iter().map(ResourceExt::name_any).collect(), copies.iter().map(ResourceExt::name_any).collect())
}

pub async fn said(site: &TestCluster, kind: &str) -> String {
    let conditions = site.get().await.unwrap().status.unwrap().conditions;
    let found = conditions.iter().find(|condition| condition.type_ == kind).expect("the condition");
    format!("{}/{}: {}", found.status, found.reason, found.message)
}

async fn objects(plane: &Plane, client: &Client) {
    let site = site(client, "backups").await;
    assert_eq!(plugin(plane, &site, "backup a --no-wait").0, 0);
    let (code, reported) = plugin(plane, &site, "backup a --timeout 1ms");
    assert!(
        code == 4 && reported.contains("The operator goes on"),
        "a backup that nobody made is not done: {reported}"
    );
    ask(&site, "b", "demo", false).await;
    ask(&site, "typo", "dmeo", false).await;
    assert_eq!((status(&site, "b").await.observed_generation, plugin(plane, &site, "backup B_").0), (0, 2));
    settle(&site).await;
    let id = site.get().await.unwrap().status.unwrap().cluster_id;
    for name in ["a", "b"] {
        let status = look_alone(&site, name).await;
        assert_eq!(
            (status.phase, &status.cluster_id, status.size.as_deref()),
            (BackupPhase::Completed, &id, Some("10Gi"))
        );
        assert_eq!(status.snapshots, [0, 1, 2].map(|ordinal| format!("{name}-{ordinal}")));
        assert!(status.started_at.is_some() && status.started_at <= status.ended_at, "{status:?}");
        assert_eq!(status.cluster_spec.unwrap()["partitions"], 4);
    }
    assert_eq!((site.nodes.census(), plugin(plane, &site, "backup a").0), ((3, 0), 5));
    assert!(look_alone(&site, "typo").await.message.contains("has no KVCluster dmeo"));
    snapshots(&site).delete("b-1", &DeleteParams::default()).await.expect("no snapshot");
    assert_eq!(look_alone(&site, "b").await.phase, BackupPhase::Failed);
}

/// A hold lasts much longer than `run_until` waits, so only the operator can end it here.
async fn deleted(client: &Client) {
    let site = site(client, "deleted-backup").await;
    ask(&site, "a", "demo", false).await;
    run_until(&site, "the nodes are under a hold", |_| site.nodes.census() == (3, 3)).await;
    api_of::<KVBackup>(&site).delete("a", &DeleteParams::default()).await.expect("no KVBackup");
    run_until(&site, "the hold has ended", |_| site.nodes.census() == (3, 0)).await;
    ask(&site, "b", "demo", false).await;
    settle(&site).await;
    assert_eq!(status(&site, "b").await.phase, BackupPhase::Completed);
}

async fn used_names(client: &Client) {
    let mut site = site(client, "used-names").await;
    let annotate = async |site: &TestCluster, name: &str| {
        site.change(json!({"metadata": {"annotations": {"driftkv.io/backup": name}}})).await;
        settle(site).await;
        said(site, "BackedUp").await
    };
    let other = json!({"apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshot",
        "metadata": {"name": "shared-0", "labels": {"driftkv.io/backup": "shared", "driftkv.io/cluster": "other"},
            "annotations": {"driftkv.io/nodes": "1"}},
        "spec": {"source": {"persistentVolumeClaimName": "data-other-0"}}, "status": {"readyToUse": true}});
    snapshots(&site).create(&PostParams::default(), &serde_json::from_value(other).unwrap()).await.expect("a snapshot");
    let reported = annotate(&site, "shared").await;
    assert!(reported.starts_with("False/BackupNameUsed") && reported.contains("a whole backup of other"), "{reported}");
    for (name, expected) in
        [("monday", "True/BackupDone"), ("tuesday", "True/BackupDone"), ("monday", "False/BackupNameUsed")]
    {
        let reported = annotate(&site, name).await;
        assert!(reported.starts_with(expected), "{reported}");
    }
    ask(&site, "tuesday", "demo", false).await;
    ask(&site, "shared", "demo", false).await;
    site.replace(site.operator(None), IMAGES[0], &mut Journey::default()).await;
    let reported = annotate(&site, "monday").await;
    assert!(reported.starts_with("True/BackupDone"), "a manifest that is applied again finds its backup: {reported}");
    assert_eq!(status(&site, "tuesday").await.phase, BackupPhase::Completed);
    assert_eq!(status(&site, "shared").await.conditions[0].reason, "BackupNameUsed");
    assert_eq!((names(&site).await.1.len(), site.nodes.census()), (7, (3, 0)));
}

/// The next time of this schedule is months away, whenever the test runs.
pub fn seldom() -> String {
    format!(
        "0 0 1 {} *",
        (k8s_openapi::jiff::Timestamp::now().strftime("%m").to_string().parse::<u32>().unwrap() + 5) % 12 + 1
    )
}

async fn schedule(client: &Client) {
    let site = site(client, "schedule").await;
    site.change(json!({"spec": {"backups": {"schedule": "0 25 * * *", "keep": 1}}})).await;
    ask(&site, "by-hand", "demo", false).await;
    settle(&site).await;
    assert!(said(&site, "Scheduled").await.starts_with("False/ScheduleRefused"));
    site.change(json!({"spec": {"backups": {"schedule": seldom()}}})).await;
    settle(&site).await;
    let (backups, copies) = names(&site).await;
    assert!(backups.len() == 2 && backups[1].starts_with("demo-2") && copies.len() == 6, "{backups:?} {copies:?}");
    assert!(said(&site, "Scheduled").await.starts_with("True/BackupScheduled"));

    site.change(json!({"spec": {"backups": {"keep": 2}}})).await;
    ask(&site, "x", "demo", true).await;
    settle(&site).await;
    snapshots(&site).delete("x-1", &DeleteParams::default()).await.expect("no snapshot");
    site.change(json!({"spec": {"backups": {"keep": 1}}})).await;
    settle(&site).await;
    assert_eq!(names(&site).await.0.len(), 3, "a backup that lacks a snapshot replaces none");
    let of_other_data = Patch::Merge(json!({"status": {"clusterId": "00"}}));
    api_of::<KVBackup>(&site).patch_status("x", &PatchParams::default(), &of_other_data).await.expect("a status");
    ask(&site, "y", "demo", true).await;
    settle(&site).await;
    let (backups, copies) = names(&site).await;
    assert_eq!(backups.join(" "), "by-hand x y");
    assert_eq!(copies.join(" "), "by-hand-0 by-hand-1 by-hand-2 x-0 x-2 y-0 y-1 y-2");

    let of_earlier_cluster = Patch::Merge(json!({"status": {"endedAt": "2020-01-01T00:00:00Z"}}));
    api_of::<KVBackup>(&site).patch_status("y", &PatchParams::default(), &of_earlier_cluster).await.expect("a status");
    ask(&site, "z", "demo", true).await;
    settle(&site).await;
    assert_eq!(names(&site).await.0.join(" "), "by-hand x y z");
}

/// The fault that follows `armed`, which happened at `call`. After each call that changes something, the operator
/// also crashes once.
pub fn next_fault(armed: (usize, Fault), call: &Call, share: Share) -> (usize, Fault) {
    let changes = call.verb != "GET" && !["status", "layout"].iter().any(|it| call.path.starts_with(it));
    match armed {
        (at, Fault::Refusal(_)) if changes => (at, Fault::CrashAfter),
        (at, _) => (at + share.step, Fault::Refusal(500)),
    }
}

/// Fails each call once of a backup that the schedule makes, and of one that replaces an older one.
pub async fn fail_each_call(plane: &Plane) -> String {
    driver::install(plane);
    let client = plane.client().await;
    let (first, later) =
        tokio::join!(fail_calls(&client, "first-backups", false), fail_calls(&client, "later-backups", true));
    format!("backups converged after {} faults, one at a time", first + later)
}

async fn fail_calls(client: &Client, namespace: &str, has_older: bool) -> usize {
    let site = site(client, namespace).await;
    site.change(json!({"spec": {"backups": {"schedule": seldom(), "keep": 1}}})).await;
    let share = Share::chosen();
    let (pods, mut armed) = (uids(&site).await, (share.first, Fault::Refusal(500)));
    for count in 0.. {
        let (operator, mut journey) = (site.operator(Some(armed)), Journey::default());
        let wire = Arc::clone(&operator.wire);
        site.converge(operator, &mut journey).await;
        let (trial, (backups, copies)) = (format!("{armed:?} at {:?}", wire.fired()), names(&site).await);
        let wrong = [journey.wrong, site.nodes.breaches()].concat();
        assert!(wrong.is_empty(), "{trial}: {}", wrong.join("; "));
        let status = status(&site, &backups[0]).await;
        assert_eq!((backups.len(), status.phase, &status.snapshots), (1, BackupPhase::Completed, &copies), "{trial}");
        assert_eq!((copies.len(), site.nodes.census(), uids(&site).await), (3, (3, 0), pods.clone()), "{trial}");
        let Some(call) = wire.fired() else { return count };
        armed = next_fault(armed, &call, share);
        if has_older {
            ask(&site, &format!("s{count:03}"), "demo", true).await;
        } else {
            let (how, all) = (DeleteParams::default(), ListParams::default());
            api_of::<KVBackup>(&site).delete_collection(&how, &all).await.expect("no backups");
            snapshots(&site).delete_collection(&how, &all).await.expect("no snapshots");
        }
    }
    unreachable!("the calls end")
}
