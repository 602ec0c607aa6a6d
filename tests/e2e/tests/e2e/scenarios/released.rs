//! Upgrades a serving cluster from the real operator, chart and nodes of an earlier release, with the
//! command of the manual, and goes back. The released operator has secured that cluster, so its Secrets must go on
//! working. On the way, it restores a backup that the released operator has made.
//! `tests/e2e/run --released` builds that release, and loads its image under the name that its chart expects.

use std::path::PathBuf;

use serde_json::Value;

use super::{backup, credentials};
use crate::kube::{apply, eventually, helm, kubectl, list, try_kubectl};
use crate::load::Load;
use crate::operator::{self, HOME, Operator, RELEASE};
use crate::report::say;
use crate::secrets;
use crate::site::{PATIENCE, TestCluster, image, name};

/// The release that cannot open today's data directories.
const OLDER_FORMAT: &str = "0.3.0";
const CURRENT: &str = env!("CARGO_PKG_VERSION");
/// It names no image, so its nodes follow the operator.
const CLUSTER: &str =
    "{apiVersion: driftkv.io/v1alpha1, kind: KVCluster, metadata: {name: demo}, spec: {replicas: 3, partitions: 64}}";

/// The folder that `tests/released/build` made, if the run asks for these scenarios.
pub fn folder() -> Option<PathBuf> {
    std::env::var_os("E2E_RELEASED").map(PathBuf::from)
}

pub fn upgrade(operator: &Operator) {
    let chart = folder().expect("E2E_RELEASED").join("source/charts/driftkv").display().to_string();
    let released = &std::env::var("E2E_RELEASED_VERSION").expect("tests/e2e/run sets E2E_RELEASED_VERSION");
    operator.uninstall();
    helm(&["install", RELEASE, &chart, "-n", HOME, "--take-ownership", "--wait"]);
    let site = TestCluster::new("released");
    apply(&site.namespace, CLUSTER);
    run_by(&site, released);
    let copies = backup::back_up(&site, &directories(&site));
    let scheduled = scheduled_backup(&site);
    credentials::secure(&site);
    let url = (released != OLDER_FORMAT).then(|| add_redis(&site));
    let (ring, pods, load) = (site.ring(), site.uids(), Load::start(&site, "load"));
    helm(&["upgrade", RELEASE, &operator::chart(), "-n", HOME, "--reset-then-reuse-values", "--wait"]);
    run_by(&site, CURRENT);
    kubectl(&["wait", "--for=condition=Scheduled", "kvbackup", &scheduled, "-n", &site.namespace]);
    assert!(site.uids().iter().all(|pod| !pods.contains(pod)), "every pod was replaced");
    assert_eq!(site.ring(), ring, "the same nodes and data");
    assert_eq!(load.finish().failed, 0, "the upgrade cost requests");
    assert!(secrets::read(&site, "user-app").remove("redis-url") == url, "the upgrade has changed a redis-url");
    say(format!("three nodes went from {released} to {CURRENT}"));
    Load::check_again(&site, "load");
    credentials::unsecure(&site);
    let copy = backup::restore(&site, &copies);
    Load::check_in(&site, "before", &copy);
    kubectl(&["delete", "kvcluster", &copy.cluster, "-n", &copy.namespace]);
    say(format!("and a backup of {released} was restored"));
    go_back(&site, released);
    change_only_the_image(&site, &chart, released);
    site.end();
    operator.install();
}

/// Gives the cluster two databases. Returns the URL of its user.
fn add_redis(site: &TestCluster) -> String {
    let patch = "spec: {redis: {databases: [{number: 3, bucket: a, allow: []}, {number: 0, bucket: b, allow: []}]}}";
    kubectl(&["patch", "kvcluster/demo", "-n", &site.namespace, "--type=merge", "-p", patch]);
    site.ready(PATIENCE);
    secrets::read(site, "user-app").remove("redis-url").expect("a URL")
}

/// Has a schedule make one backup, whose snapshots are empty. Returns its name.
fn scheduled_backup(site: &TestCluster) -> String {
    let patch =
        |object: &str, patch: &str| try_kubectl(&["patch", object, "-n", &site.namespace, "--type=merge", "-p", patch]);
    assert!(patch("kvcluster/demo", r#"{"spec": {"backups": {"schedule": "@yearly"}}}"#).is_ok);
    let (backup, _) = eventually("the schedule has made a backup", PATIENCE, || {
        let backup = list(&["kvbackups", "-n", &site.namespace]).pop().ok_or("there is none")?;
        for ordinal in 0..3 {
            patch(&format!("volumesnapshot/{}-{ordinal}", name(&backup)), r#"{"status": {"readyToUse": true}}"#);
        }
        if backup["status"]["phase"] == "Completed" { Ok(name(&backup)) } else { Err(backup.to_string()) }
    });
    backup
}

fn directories(site: &TestCluster) -> [String; 3] {
    backup::directories(site).expect("these scenarios run on a cluster of their own")
}

/// Runs this operator with the rights and the CRD of the released chart. It must update the nodes.
fn change_only_the_image(site: &TestCluster, chart: &str, released: &str) {
    let (ring, image) = (site.ring(), image());
    let (repository, tag) = image.rsplit_once(':').expect("E2E_IMAGE has a tag");
    let values = format!("image.repository={repository},image.tag={tag}");
    helm(&["upgrade", RELEASE, chart, "-n", HOME, "--set", &values, "--wait"]);
    let installed: Value =
        serde_json::from_str(&helm(&["get", "metadata", RELEASE, "-n", HOME, "-o", "json"])).unwrap();
    assert_eq!(installed["version"], released, "the chart is not the released one");
    run_by(site, CURRENT);
    assert_eq!(site.ring(), ring, "the same nodes and data");
    say(format!("and to {CURRENT} again, under the released chart"));
}

/// Follows the manual: each pod that the old release cannot start loses its claim.
fn go_back(site: &TestCluster, released: &str) {
    let (load, namespace) = (Load::start_with(site, "back", "--bucket back"), &site.namespace);
    load.warm_up();
    helm(&["rollback", RELEASE, "-n", HOME, "--wait"]);
    let refusals = if released == OLDER_FORMAT { 3 } else { 0 };
    for _ in 0..refusals {
        let (pod, _) = eventually("the old release refuses a directory", PATIENCE, || {
            let has_refused =
                |pod: &String| try_kubectl(&["logs", pod, "-n", namespace]).out.contains("a newer release has written");
            site.pods().iter().map(name).find(has_refused).ok_or_else(|| site.seen()["status"].to_string())
        });
        let ordinal: usize = pod.trim_start_matches("demo-").parse().expect("an ordinal");
        let old = site.ring().1[ordinal].clone();
        kubectl(&["-n", namespace, "delete", "pvc", &format!("data-{pod}"), "--wait=false"]);
        kubectl(&["-n", namespace, "delete", "pod", &pod]);
        eventually("the node has another incarnation", PATIENCE, || match &site.ring().1[ordinal] {
            new if *new != old && !new.is_null() => Ok(()),
            _ => Err(site.seen()["status"].to_string()),
        });
    }
    run_by(site, released);
    load.finish().must_not_fail("two nodes serve W=2");
    Load::check_again(site, "load");
    say(format!("and back to {released}"));
}

/// Waits until the cluster is Ready, and all nodes report `version`.
fn run_by(site: &TestCluster, version: &str) {
    eventually(&format!("all nodes run {version}"), PATIENCE, || {
        let nodes = site.seen()["status"]["nodes"].as_array().cloned().unwrap_or_default();
        let is_done = nodes.len() == 3 && nodes.iter().all(|node| node["version"] == version);
        if is_done { Ok(()) } else { Err(Value::from(nodes).to_string()) }
    });
    site.ready(PATIENCE);
}
