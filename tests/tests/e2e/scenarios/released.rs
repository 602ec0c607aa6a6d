//! Upgrades a serving cluster from the real operator, chart and nodes of the last release, with the
//! command of the manual, and goes back. On the way, it restores a backup that the released operator has made,
//! and closes the cluster and opens it again.
//! `tests/e2e/run --released` builds that release, and loads its image under the name that its chart expects.

use std::path::PathBuf;

use serde_json::Value;

use super::{backup, keys};
use crate::kube::{apply, eventually, helm, kubectl, run, try_kubectl};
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
    let copies = backup::back_up(&site, &directories(&site));
    let (ring, pods, load) = (site.ring(), site.uids(), Load::start(&site, "load"));
    helm(&["upgrade", RELEASE, &operator::chart(), "-n", HOME, "--reset-then-reuse-values", "--wait"]);
    run_by(&site, CURRENT);
    assert!(site.uids().iter().all(|pod| !pods.contains(pod)), "every pod was replaced");
    assert_eq!(site.ring(), ring, "the same nodes and data");
    assert_eq!(load.finish().failed, 0, "the upgrade cost requests");
    say(format!("three nodes went from {RELEASED} to {CURRENT}"));
    let copy = backup::restore(&site, &copies);
    Load::check_in(&site, "before", &copy);
    kubectl(&["delete", "kvcluster", &copy.cluster, "-n", &copy.namespace]);
    say(format!("and a backup of {RELEASED} was restored"));
    keys::close(&site);
    assert_eq!(site.ring(), ring, "the same nodes and data");
    Load::check_again(&site, "load");
    keys::open(&site);
    go_back(&site);
    change_only_the_image(&site, &chart);
    site.end();
    operator.install();
}

/// The first pod may not take enough memory for its index. Then it gets what it asks for, and converts its data.
pub fn refused_conversion(_: &Operator) {
    let site = Site::new("cramped");
    site.apply(&format!("driftkv:{RELEASED}"), "");
    run_by(&site, RELEASED);
    Load::run_for(&site, "before", 5, "");
    let (ring, pods) = (site.ring(), site.uids());
    let limited = |bytes: &str| {
        let variable = format!("{{name: DRIFTKV_INDEX_BYTES_MAX, value: {bytes}}}");
        format!("templates: {{pod: {{spec: {{containers: [{{name: node, env: [{variable}]}}]}}}}}}")
    };
    site.apply(&image(), &limited("1KiB"));
    let said = |words: &str| {
        let look = || {
            let conditions = site.seen()["status"]["conditions"].clone();
            let mut messages = conditions.as_array().into_iter().flatten().filter_map(|it| it["message"].as_str());
            messages.find(|message| message.contains(words)).map(str::to_owned).ok_or_else(|| conditions.to_string())
        };
        say(eventually(&format!("the status says {words:?}"), PATIENCE, look).0);
    };
    let old_pods = || site.uids().iter().filter(|pod| pods.contains(pod)).count();
    said("cannot convert its data");
    said("raise --index-bytes-max (DRIFTKV_INDEX_BYTES_MAX)");
    assert_eq!(site.says("Degraded", "True", PATIENCE), "CannotConvert");
    said("The rollout has stopped");
    site.says("Available", "True", PATIENCE);
    assert_eq!(old_pods(), 2, "the other pods stay");

    let pipe = stall_conversion(&directories(&site)[2]);
    site.apply(&image(), &limited("64MiB"));
    said("demo-2 is not ready (converting the data: comparing, 100%)");
    assert_eq!(site.says("Degraded", "False", PATIENCE), "AsSpecified");
    assert_eq!(old_pods(), 2, "the other pods wait for the conversion");
    std::fs::remove_file(pipe).expect("no pipe");
    // The node still waits for the pipe. Its successor begins the conversion anew.
    kubectl(&["delete", "pod", "demo-2", "-n", &site.namespace]);
    run_by(&site, CURRENT);
    assert_eq!(site.ring(), ring, "the same nodes and data");
    Load::check_again(&site, "before");
    site.end();
}

fn directories(site: &Site) -> [String; 3] {
    backup::directories(site).expect("these scenarios run on a cluster of their own")
}

/// Keeps the next conversion on this volume from ending, however fast the machine is. After it has compared the data,
/// it creates a file, and waits for ever if that is a pipe which nobody reads. Returns the path of the pipe.
fn stall_conversion(volume: &str) -> String {
    let (folder, pipe) = (format!("{volume}/data/LOCK.new"), format!("{volume}/data/LOCK.new/format-3"));
    for (program, path) in [("mkdir", &folder), ("mkfifo", &pipe)] {
        let made = run(program, &["-m", "777", path], "");
        assert!(made.is_ok, "{made:?}");
    }
    pipe
}

/// Runs this operator with the rights and the CRD of the released chart. It must update the nodes.
fn change_only_the_image(site: &Site, chart: &str) {
    let (ring, image) = (site.ring(), image());
    let (repository, tag) = image.rsplit_once(':').expect("E2E_IMAGE has a tag");
    let values = format!("image.repository={repository},image.tag={tag}");
    helm(&["upgrade", RELEASE, chart, "-n", HOME, "--set", &values, "--wait"]);
    let crd = kubectl(&["get", "crd", "kvclusters.driftkv.io", "-o", "jsonpath={.spec}"]);
    assert!(!crd.contains("restoreAcceptsLoss"), "the CRD is not the released one");
    let account = format!("system:serviceaccount:{HOME}:driftkv-operator");
    let may_list = |what| try_kubectl(&["auth", "can-i", "list", what, "-n", &site.namespace, "--as", &account]).is_ok;
    assert_eq!(["pods", "kvbackups.driftkv.io"].map(may_list), [true, false], "the rights are not the released ones");
    run_by(site, CURRENT);
    assert_eq!(site.ring(), ring, "the same nodes and data");
    say(format!("and to {CURRENT} again, under the released chart"));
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
