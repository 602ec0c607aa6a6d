//! Takes pods and machines away under load.

use std::panic::{UnwindSafe, catch_unwind, resume_unwind};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::kube::{condition, eventually, get, kubectl};
use crate::load::Load;
use crate::operator::Operator;
use crate::report::{skip, wanted};
use crate::site::{PATIENCE, TestCluster, name};

const AGAIN: Duration = Duration::from_secs(15);

/// The shortest time that Kubernetes gives a pod to end. `--force` would only forget the pod, and
/// its process would run on for the whole grace period.
const KILL: &str = "--grace-period=1";

/// Waits until another pod than `uid` has the name `pod` and is Ready. Returns how long that took.
fn replaced(site: &TestCluster, pod: &str, uid: &str) -> Duration {
    let (_, took) = eventually(&format!("{pod} is Ready again"), PATIENCE, || {
        let pods = site.pods();
        let found = pods.iter().find(|candidate| name(candidate) == pod).ok_or("there is no such pod")?;
        let is_new = found["metadata"]["uid"] != uid;
        let ready = condition(found, "Ready").is_some_and(|(status, _)| status == "True");
        if is_new && ready { Ok(()) } else { Err(found["status"]["phase"].to_string()) }
    });
    took
}

pub fn killed_pod(_: &Operator) {
    let site = TestCluster::with_cluster("kill");
    let load = Load::start(&site, "load");
    let (pod, uid) = site.uids()[1].clone();
    kubectl(&["delete", "pod", &pod, "-n", &site.namespace, KILL, "--wait=false"]);
    wanted("a killed pod is Ready again", replaced(&site, &pod, &uid), AGAIN);
    site.ready(PATIENCE);
    load.finish();
    site.end();
}

pub fn all_killed(_: &Operator) {
    let site = TestCluster::with_cluster("kill-all");
    let ring = site.ring();
    let load = Load::start(&site, "load");
    load.warm_up();
    let before = site.uids();
    let mut words = vec!["delete", "pods", "-n", &site.namespace, KILL, "--wait=false"];
    words.extend(before.iter().map(|(pod, _)| pod.as_str()));
    let began = Instant::now();
    kubectl(&words);
    for (pod, uid) in &before {
        replaced(&site, pod, uid);
    }
    site.ready(PATIENCE);
    wanted("all pods killed at once, Ready again", began.elapsed(), 2 * AGAIN);
    assert_eq!(site.ring(), ring, "one ring, the same one");
    load.finish();
    site.end();
}

/// Drains the machine of the first pod. `meanwhile` gets the name and the UID of that pod, and runs
/// before the machine takes pods again.
fn drain(site: &TestCluster, meanwhile: impl FnOnce(&str, &str) + UnwindSafe) {
    let pod = site.pods()[0].clone();
    let (host, uid) = (pod["spec"]["nodeName"].as_str().unwrap(), pod["metadata"]["uid"].as_str().unwrap());
    // The machine also runs the operator and the load. Drain only the pods of this cluster.
    let selector = format!("--pod-selector=driftkv.io/cluster={}", site.cluster);
    let outcome = catch_unwind(|| {
        kubectl(&["drain", host, &selector, "--delete-emptydir-data", "--ignore-daemonsets", "--timeout=90s"]);
        meanwhile(&name(&pod), uid);
    });
    kubectl(&["uncordon", host]);
    outcome.unwrap_or_else(|panic| resume_unwind(panic));
}

pub fn drained_with_volume(_: &Operator) {
    let site = TestCluster::with_cluster("drain");
    let machine = || site.pods()[0]["spec"]["nodeName"].clone();
    if !site.volume(0)["spec"]["nodeAffinity"].to_string().contains("kubernetes.io/hostname") {
        skip("the default StorageClass does not bind volumes to a machine");
        return site.end();
    }
    let (load, before) = (Load::start(&site, "load"), machine());
    drain(&site, |pod, _| {
        eventually("the pod waits for its machine", PATIENCE, || match condition(&site.pod(pod), "PodScheduled") {
            Some((_, reason)) if reason == "Unschedulable" => Ok(()),
            other => Err(format!("{other:?}")),
        });
        site.says("Ready", "False", PATIENCE);
        site.says("Available", "True", PATIENCE);
    });
    wanted("Ready after the machine came back", site.ready(PATIENCE), 2 * AGAIN);
    load.finish().must_not_fail("a drain cost requests");
    assert_eq!(machine(), before, "the pod stays with its volume");
    assert_eq!(site.seen()["status"]["layoutVersion"], 1, "nothing has moved");
    site.end();
}

pub fn drained_and_moved(_: &Operator) {
    let Some(site) = TestCluster::with_roaming_cluster("move") else { return };
    let (load, began) = (Load::start(&site, "load"), Instant::now());
    drain(&site, |pod, uid| {
        replaced(&site, pod, uid);
    });
    wanted("drained, and Ready on another machine", began.elapsed(), 2 * AGAIN);
    site.ready(PATIENCE);
    let (version, took) = eventually("the layout has the zones of the machines", PATIENCE, || {
        let status = site.seen()["status"].clone();
        let nodes = status["nodes"].as_array().cloned().unwrap_or_default();
        let wrong = nodes.iter().find(|node| zone_of(&site, node) != node["zone"]);
        wrong.map_or(Ok(status["layoutVersion"].clone()), |node| Err(node.to_string()))
    });
    assert_eq!(version, 2, "the move is one change of the layout");
    wanted("the layout has the zone of the new machine", took, AGAIN);
    load.finish().must_not_fail("a drain cost requests");
    site.end();
}

/// The zone of the machine on which the pod of `node` runs.
fn zone_of(site: &TestCluster, node: &Value) -> Value {
    let pod = get(&["pod", node["name"].as_str().unwrap(), "-n", &site.namespace]);
    let machine = pod.and_then(|pod| get(&["node", pod["spec"]["nodeName"].as_str()?]));
    machine.map_or(Value::Null, |machine| machine["metadata"]["labels"]["topology.kubernetes.io/zone"].clone())
}
