//! Upgrades a serving cluster from the real operator, chart and nodes of the last release, with the
//! command of the manual, and goes back.
//! `tests/e2e/run --released` builds that release, and loads its image under the name that its chart expects.

use std::path::PathBuf;

use serde_json::Value;

use crate::kube::{apply, eventually, helm, kubectl, try_kubectl};
use crate::load::Load;
use crate::operator::{self, HOME, Operator, RELEASE};
use crate::report::say;
use crate::site::{PATIENCE, Site, image, name};

/// The version that the programs of the release report.
const RELEASED: &str = "0.1.0";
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
    operator.uninstall();
    helm(&["install", RELEASE, &chart, "-n", HOME, "--take-ownership", "--wait"]);
    let site = Site::new("released");
    apply(&site.namespace, CLUSTER);
    run_by(&site, RELEASED);
    let (ring, pods, load) = (site.ring(), site.uids(), Load::start(&site, "load"));
    helm(&["upgrade", RELEASE, &operator::chart(), "-n", HOME, "--reset-then-reuse-values", "--wait"]);
    run_by(&site, CURRENT);
    assert!(site.uids().iter().all(|pod| !pods.contains(pod)), "every pod was replaced");
    assert_eq!(site.ring(), ring, "the same nodes and data");
    assert_eq!(load.finish().failed, 0, "the upgrade cost requests");
    say(format!("three nodes went from {RELEASED} to {CURRENT}"));
    go_back(&site);
    site.end();
    operator.install();
}

/// The first pod is slow and may not take enough memory for its index. Then it gets what it asks for.
pub fn refused_conversion(_: &Operator) {
    let site = Site::new("cramped");
    site.apply(&format!("driftkv:{RELEASED}"), "");
    run_by(&site, RELEASED);
    Load::run_for(&site, "before", 20, "");
    let (ring, pods) = (site.ring(), site.uids());
    let limited = |bytes: &str| {
        let variable = format!("{{name: DRIFTKV_INDEX_BYTES_MAX, value: {bytes}}}");
        format!("templates: {{pod: {{spec: {{containers: [{{name: node, env: [{variable}]}}]}}}}}}")
    };
    site.apply(&image(), &format!("resources: {{limits: {{cpu: 30m}}}}\n{}", limited("1KiB")));
    let said = |words: &str| {
        let look = || {
            let conditions = site.seen()["status"]["conditions"].clone();
            let mut messages = conditions.as_array().into_iter().flatten().filter_map(|it| it["message"].as_str());
            messages.find(|message| message.contains(words)).map(str::to_owned).ok_or_else(|| conditions.to_string())
        };
        say(eventually(&format!("the status says {words:?}"), PATIENCE, look).0);
    };
    said("%");
    said("cannot convert its data");
    assert_eq!(site.says("Degraded", "True", PATIENCE), "CannotConvert");
    said("The rollout has stopped");
    site.says("Available", "True", PATIENCE);
    assert_eq!(site.uids().iter().filter(|pod| pods.contains(pod)).count(), 2, "the other pods stay");
    site.apply(&image(), &limited("64MiB"));
    run_by(&site, CURRENT);
    assert_eq!(site.ring(), ring, "the same nodes and data");
    Load::check_again(&site, "before");
    site.end();
}

/// Follows the manual: each pod that the old release cannot start loses its claim.
fn go_back(site: &Site) {
    let (load, namespace) = (Load::start_with(site, "back", "--bucket back"), &site.namespace);
    load.warm_up();
    helm(&["rollback", RELEASE, "-n", HOME, "--wait"]);
    for _ in 0..3 {
        let (pod, _) = eventually("the old release refuses a directory", PATIENCE, || {
            let has_refused =
                |pod: &String| try_kubectl(&["logs", pod, "-n", namespace]).out.contains("Is a directory");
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
    run_by(site, RELEASED);
    load.finish().must_not_fail("two nodes serve W=2");
    Load::check_again(site, "load");
    say(format!("and back to {RELEASED}"));
}

/// Waits until the cluster is Ready, and all nodes report `version`.
fn run_by(site: &Site, version: &str) {
    eventually(&format!("all nodes run {version}"), PATIENCE, || {
        let nodes = site.seen()["status"]["nodes"].as_array().cloned().unwrap_or_default();
        let is_done = nodes.len() == 3 && nodes.iter().all(|node| node["version"] == version);
        if is_done { Ok(()) } else { Err(Value::from(nodes).to_string()) }
    });
    site.ready(PATIENCE);
}
