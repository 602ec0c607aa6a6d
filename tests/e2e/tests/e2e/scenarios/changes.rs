//! Changes the spec under load, in good ways and bad ones.

use std::time::Duration;

use serde_json::Value;

use super::plugin::plugin;
use crate::kube::{eventually, get, items, kubectl};
use crate::load::Load;
use crate::operator::{HOME, Operator};
use crate::report::{self, wanted};
use crate::site::{PATIENCE, TestCluster, image, name, next_image};

/// How long it should take to replace three nodes, one after the other.
const ROLLOUT: Duration = Duration::from_secs(60);
const REPAIR: Duration = Duration::from_secs(30);
const TAKEOVER: Duration = Duration::from_secs(20);

fn images(site: &TestCluster) -> Vec<String> {
    let image = |pod: &Value| pod["spec"]["containers"][0]["image"].as_str().unwrap_or_default().to_owned();
    site.pods().iter().map(image).collect()
}

fn run_by(site: &TestCluster, image: &str) -> bool {
    let images = images(site);
    images.len() == 3 && images.iter().all(|of| of == image)
}

/// Waits until all pods of `before` are replaced and the cluster is Ready. Returns how long that
/// took.
pub fn rolled(site: &TestCluster, before: &[(String, String)]) -> Duration {
    let (_, took) = eventually("every pod is replaced", 4 * ROLLOUT, || {
        let now = site.uids();
        // Only one node may be away at a time.
        let ready = site.seen()["status"]["readyReplicas"].as_u64().unwrap_or_default();
        assert!(ready >= 2, "{ready} nodes are ready in the middle of a rollout");
        let is_done = now.len() == 3 && now.iter().all(|pod| !before.contains(pod));
        if is_done { Ok(()) } else { Err(format!("{now:?}")) }
    });
    took + site.ready(PATIENCE)
}

pub fn rolling_update(_: &Operator) {
    let site = TestCluster::with_cluster("rollout");
    let load = Load::start(&site, "load");
    let before = site.uids();
    site.apply(&next_image(), "");
    wanted("another image on three nodes", rolled(&site, &before), ROLLOUT);
    assert!(run_by(&site, &next_image()));
    let before = site.uids();
    site.apply(&next_image(), "limits: {siblingsMax: 32}");
    wanted("other settings on three nodes", rolled(&site, &before), ROLLOUT);
    let outcome = load.finish();
    outcome.must_not_fail("the rollouts cost requests");
    site.end();
}

/// How long writes should pause at most while the leader changes and the pods are replaced.
const HANDOVER: Duration = Duration::from_secs(1);
/// The StorageClass of the project's own cluster whose volumes are on a tmpfs.
const MEMORY: &str = "memory";

/// The name of the node that leads, as the nodes say.
fn leader(site: &TestCluster) -> String {
    let layout: Value = serde_json::from_str(&plugin(site, &["layout", "show", "-o", "json"])).unwrap_or_default();
    layout["leader"].as_str().unwrap_or_default().to_owned()
}

/// The storage for a scenario in which no request may fail, and whether it is in memory. The pods may share one disk
/// with Kubernetes, and starting a container can stop it for seconds. No store can answer a write then.
pub fn steady_storage() -> (String, bool) {
    let is_in_memory = get(&["storageclass", MEMORY]).is_some();
    let class = if is_in_memory { format!(", className: {MEMORY}") } else { String::new() };
    (format!("{{size: 1Gi{class}}}"), is_in_memory)
}

pub fn rolling_update_with_leader(_: &Operator) {
    let (storage, is_in_memory) = steady_storage();
    let site = TestCluster::new("leader");
    site.apply_with_storage(&image(), &storage, "mode: Leader");
    site.ready(PATIENCE);
    let first = leader(&site);
    assert_eq!(first, "demo-0", "the first node leads at first");
    // A node in the middle must be left out, and so must the last one.
    plugin(&site, &["layout", "lead", "demo-2"]);
    let load = Load::start_with(&site, "load", "--read-mode linearizable");
    let before = site.uids();
    site.apply_with_storage(&next_image(), &storage, "mode: Leader");
    let (last, _) = eventually("only the leader is left to replace", PATIENCE, || {
        let old: Vec<_> = site.uids().into_iter().filter(|pod| before.contains(pod)).collect();
        if let [(last, _)] = old.as_slice() { Ok(last.clone()) } else { Err(format!("{old:?}")) }
    });
    assert_eq!(last, "demo-2", "the leader is replaced last");
    wanted("another image on three nodes, one of which leads", rolled(&site, &before), ROLLOUT);
    assert_ne!(leader(&site), "demo-2", "it has handed over");
    let outcome = load.finish();
    let slowest = outcome.slowest("put");
    report::wanted("the slowest write, while the leader changed", slowest, HANDOVER);
    if is_in_memory {
        assert_eq!(outcome.failed, 0, "the rollout cost requests");
    } else {
        report::skip(&format!("there is no StorageClass `{MEMORY}`, so a failed request may be the fault of the disk"));
    }
    site.end();
}

/// With this template, a node ends as soon as it starts. A low memory limit would not end every build.
const FAILING: &str =
    "templates: {pod: {spec: {containers: [{name: node, env: [{name: DRIFTKV_REAP_AFTER, value: soon}]}]}}}";
const FED: &str = "resources: {requests: {memory: 32Mi}, limits: {memory: 1Gi}}";

/// Why the pod's container is waiting, and why it ended the last time. Empty if it never restarted.
fn trouble(pod: &Value) -> String {
    let container = &pod["status"]["containerStatuses"][0];
    let words = [&container["state"]["waiting"]["reason"], &container["lastState"]["terminated"]["reason"]];
    let restarts = container["restartCount"].as_u64().unwrap_or_default();
    let words: Vec<&str> = words.iter().filter_map(|word| word.as_str()).collect();
    if restarts > 0 { words.join(", ") } else { String::new() }
}

pub fn crash_loop(_: &Operator) {
    let site = TestCluster::with_cluster("crash-loop");
    let (load, before) = (Load::start(&site, "load"), site.uids());
    site.apply(&image(), FAILING);
    let (sick, _) = eventually("a pod is in a crash loop", PATIENCE, || {
        let pods = site.pods();
        let sick = pods.iter().find(|pod| !trouble(pod).is_empty());
        sick.map(|pod| (name(pod), trouble(pod))).ok_or_else(|| format!("{} pods, none of them", pods.len()))
    });
    report::say(format!("{} is in a crash loop: {}", sick.0, sick.1));
    assert_eq!(site.says("Degraded", "True", PATIENCE), "NodeStuck");
    site.says("Available", "True", PATIENCE);
    let kept = site.uids().iter().filter(|pod| before.contains(pod)).count();
    assert_eq!(kept, 2, "the others keep what they have");
    site.apply(&image(), FED);
    wanted("repaired by the spec alone, all nodes replaced", rolled(&site, &before), ROLLOUT);
    let outcome = load.finish();
    outcome.must_not_fail("two nodes serve W=2");
    site.end();
}

pub const BROKEN: &str = "driftkv:does-not-exist";

/// Waits until exactly `expected` pods cannot get their image.
pub fn without_image(site: &TestCluster, expected: usize) {
    let is_stuck = |pod: &&Value| {
        let reason = pod["status"]["containerStatuses"][0]["state"]["waiting"]["reason"].as_str().unwrap_or_default();
        matches!(reason, "ErrImagePull" | "ImagePullBackOff" | "ErrImageNeverPull")
    };
    eventually(&format!("{expected} pods cannot get their image"), PATIENCE, || {
        match site.pods().iter().filter(is_stuck).count() {
            count if count == expected => Ok(()),
            count => Err(format!("{count} cannot")),
        }
    });
}

pub fn broken_image(_: &Operator) {
    let site = TestCluster::with_cluster("broken");
    let load = Load::start(&site, "load");
    site.apply(BROKEN, "");
    without_image(&site, 1);
    site.says("Degraded", "True", PATIENCE);
    assert_eq!(images(&site).iter().filter(|of| **of == image()).count(), 2, "the others keep theirs");
    site.apply(&image(), "");
    wanted("a broken image repaired by the spec alone", site.ready(PATIENCE), REPAIR);
    assert!(run_by(&site, &image()));
    load.finish().must_not_fail("two nodes serve W=2");
    // Two nodes that do not serve must not wait for each other.
    site.apply(BROKEN, "");
    without_image(&site, 1);
    kubectl(&["delete", "pod", &format!("{}-0", site.cluster), "-n", &site.namespace, "--grace-period=1"]);
    without_image(&site, 2);
    site.says("Available", "False", PATIENCE);
    site.apply(&image(), "");
    wanted("two pods with a broken image repaired by the spec alone", site.ready(PATIENCE), REPAIR);
    Load::check_again(&site, "load");
    site.end();
}

pub fn operator_killed(operator: &Operator) {
    let site = TestCluster::with_cluster("takeover");
    let load = Load::start(&site, "load");
    let before = site.uids();
    site.apply(&next_image(), "");
    eventually("the first pod is replaced", PATIENCE, || {
        if site.uids() == before { Err("none is".to_owned()) } else { Ok(()) }
    });
    let holder = lease_holder();
    if !operator.kill(&holder) {
        report::skip("the operator is no process that this user can kill, so it could give its lease back");
    }
    let (next, took) = eventually("another operator holds the lease", PATIENCE, || match lease_holder() {
        next if next != holder && !next.is_empty() => Ok(next),
        same => Err(same),
    });
    wanted("takeover", took, TAKEOVER);
    report::say(format!("{next} took over from {holder}"));
    rolled(&site, &before);
    assert!(run_by(&site, &next_image()));
    let outcome = load.finish();
    outcome.must_not_fail("a rollout with a takeover cost requests");
    site.end();
}

fn lease_holder() -> String {
    let leases = items(&format!("/apis/coordination.k8s.io/v1/namespaces/{HOME}/leases"));
    let ours = leases.iter().find(|lease| name(lease).contains("driftkv"));
    ours.and_then(|lease| lease["spec"]["holderIdentity"].as_str().map(str::to_owned)).unwrap_or_default()
}
