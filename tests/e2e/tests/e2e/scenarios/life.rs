//! Follows clusters from the first apply to their end: what they become, what they leave behind,
//! and that a settled one is not written.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use crate::kube::{counted, eventually, get, kubectl, list};
use crate::load::Load;
use crate::operator::Operator;
use crate::report::{self, wanted};
use crate::site::{PATIENCE, TestCluster, image, name};

const READY: Duration = Duration::from_secs(20);
const GONE: Duration = Duration::from_secs(60);
const REVERTED: Duration = Duration::from_secs(10);
const PASSES: u64 = 100;

pub fn apply_to_ready(_: &Operator) {
    let site = TestCluster::new("ready");
    site.apply(&image(), "");
    wanted("apply to Ready", site.ready(PATIENCE), READY);
    let status = site.seen()["status"].clone();
    let nodes = status["nodes"].as_array().unwrap();
    let zones: std::collections::BTreeSet<&str> = nodes.iter().filter_map(|node| node["zone"].as_str()).collect();
    assert_eq!((nodes.len(), zones.len()), (3, 3), "a node in each zone: {status}");
    Load::run_for(&site, "first", 5, "").must_not_fail("nothing happens to the cluster");
    println!("{}", kubectl(&["get", "kvcluster,statefulset,pods,services,pdb,networkpolicies", "-n", &site.namespace]));
    site.end();
}

pub fn two_clusters(_: &Operator) {
    let one = TestCluster::with_cluster("two");
    let two = TestCluster { cluster: "other".to_owned(), namespace: one.namespace.clone(), replicas: 3 };
    two.apply(&image(), "");
    two.ready(PATIENCE);
    let uids = two.uids();
    kubectl(&["delete", "kvcluster", &one.cluster, "-n", &one.namespace, "--wait=true", "--timeout=60s"]);
    eventually("the pods of the deleted cluster are gone", PATIENCE, || match one.pods().len() {
        0 => Ok(()),
        left => Err(format!("{left} pods")),
    });
    assert_eq!(two.uids(), uids, "the other cluster's pods stay");
    two.ready(PATIENCE);
    one.end();
}

/// The version of every object of the cluster, except pods and endpoints, which others write.
fn versions(site: &TestCluster) -> BTreeMap<String, String> {
    let label = format!("driftkv.io/cluster={}", site.cluster);
    let kinds = "statefulsets,services,configmaps,serviceaccounts,networkpolicies,poddisruptionbudgets";
    let objects = list(&[kinds, "-n", &site.namespace, "-l", &label]);
    let key = |object: &Value| format!("{} {}", object["kind"].as_str().unwrap_or_default(), name(object));
    let version = |object: &Value| object["metadata"]["resourceVersion"].as_str().unwrap_or_default().to_owned();
    objects.iter().map(|object| (key(object), version(object))).collect()
}

/// How many server-side applies the API server has counted.
///
/// The operator writes objects and status only in this way, and nobody else here uses it.
fn applies() -> u64 {
    counted(&kubectl(&["get", "--raw", "/metrics"]), "apiserver_request_total{", "verb=\"APPLY\"")
}

pub fn settled(operator: &Operator) {
    let site = TestCluster::with_cluster("settled");
    site.alone();
    // Wait until two looks agree. The operator may still write after the cluster became Ready.
    let look = || (versions(&site), applies());
    let mut before = look();
    eventually("the cluster is settled", PATIENCE, || {
        std::thread::sleep(Duration::from_secs(3));
        let last = std::mem::replace(&mut before, look());
        if last == before { Ok(()) } else { Err(format!("still written: {last:?}, then {before:?}")) }
    });
    assert!(before.0.len() >= 6, "{before:?}");
    let earlier = operator.passes();
    // A changed annotation triggers a pass, unless one is running.
    let (passes, _) = eventually("100 passes are over", PATIENCE, || {
        for mark in ["e2e/mark=odd", "e2e/mark=even"] {
            kubectl(&["annotate", "--overwrite", "kvcluster", &site.cluster, "-n", &site.namespace, mark]);
        }
        let passes = operator.passes().saturating_sub(earlier);
        if passes >= PASSES { Ok(passes) } else { Err(format!("{passes} passes")) }
    });
    let after = look();
    assert_eq!(after, before, "a pass over a settled cluster wrote");
    report::say(format!("{passes} passes over {} objects, no request that writes", after.0.len()));
    site.end();
}

pub fn drift(_: &Operator) {
    let site = TestCluster::with_cluster("drift");
    let namespace = site.namespace.as_str();
    kubectl(&["scale", "statefulset", &site.cluster, "-n", namespace, "--replicas=2"]);
    kubectl(&["delete", "pdb", &site.cluster, "-n", namespace]);
    let patch = r#"{"spec":{"publishNotReadyAddresses":false}}"#;
    let service = format!("{}-nodes", site.cluster);
    kubectl(&["patch", "service", &service, "-n", namespace, "--type=merge", "-p", patch]);
    kubectl(&["label", "service", &service, "-n", namespace, "of=somebody-else"]);
    let (_, took) = eventually("all is as it was", PATIENCE, || {
        let set = get(&["statefulset", &site.cluster, "-n", namespace]).unwrap();
        let service = get(&["service", &service, "-n", namespace]).unwrap();
        let budget = get(&["pdb", &site.cluster, "-n", namespace]);
        let is_back =
            set["spec"]["replicas"] == 3 && service["spec"]["publishNotReadyAddresses"] == true && budget.is_some();
        let foreign = &service["metadata"]["labels"]["of"];
        if is_back && foreign == "somebody-else" {
            Ok(())
        } else {
            Err(format!("{} {service}", set["spec"]["replicas"]))
        }
    });
    site.ready(PATIENCE);
    wanted("replicas, a budget and a service put back, a foreign label kept", took, REVERTED);
    site.end();
}

pub fn delete_and_reapply(_: &Operator) {
    let site = TestCluster::with_cluster("again");
    Load::run_for(&site, "before", 5, "");
    let ring = site.ring();
    assert!(!ring.1.is_empty() && ring.1.iter().all(Value::is_string), "{ring:?}");
    kubectl(&["delete", "kvcluster", &site.cluster, "-n", &site.namespace, "--timeout=60s"]);
    eventually("the pods are gone", PATIENCE, || match site.pods().len() {
        0 => Ok(()),
        left => Err(format!("{left} pods")),
    });
    assert_eq!(site.claims(), 3, "the data stays");
    site.apply(&image(), "");
    site.ready(PATIENCE);
    assert_eq!(site.ring(), ring, "the same nodes and data");
    report::say(format!("cluster {} of nodes {} again", ring.0, Value::from(ring.1)));
    // Check again what the first load wrote.
    Load::check_again(&site, "before");
    site.end();
}

pub fn deleted_without_operator(operator: &Operator) {
    let site = TestCluster::with_cluster("orphan");
    operator.scale(0);
    kubectl(&["delete", "kvcluster", &site.cluster, "-n", &site.namespace, "--timeout=60s"]);
    let (_, took) = eventually("everything but the data is gone", PATIENCE, || {
        let label = format!("driftkv.io/cluster={}", site.cluster);
        let left = list(&["statefulsets,services,configmaps,pods,pdb", "-n", &site.namespace, "-l", &label]);
        if left.is_empty() { Ok(()) } else { Err(left.iter().map(name).collect::<Vec<_>>().join(", ")) }
    });
    wanted("deleted without an operator", took, GONE);
    assert_eq!(site.claims(), 3, "the data stays");
    operator.resume();
    site.end();
}

/// The pods have no owner at that moment. The command in docs/operator.md removes them.
pub fn deleted_without_stateful_set(operator: &Operator) {
    let site = TestCluster::with_cluster("ownerless");
    let delete = |words: &[&str]| kubectl(&[&["delete", "-n", &site.namespace, "--timeout=3m"], words].concat());
    // The moment is too short to hit, so the StatefulSet is deleted here as the operator would delete it.
    operator.scale(0);
    delete(&["statefulset", "demo", "--cascade=orphan"]);
    delete(&["kvcluster", "demo", "--cascade=foreground"]);
    operator.resume();
    assert_eq!(site.pods().len(), 3);
    delete(&["pods", "-l", "driftkv.io/cluster=demo"]);
    assert_eq!((site.pods().len(), site.claims()), (0, 3), "the pods go, and the data stays");
    site.end();
}

pub fn namespace_deleted(_: &Operator) {
    let site = TestCluster::with_cluster("gone");
    wanted("a namespace with a cluster is gone", site.gone(), GONE);
}

/// An alert about a cluster needs one of these metrics, or one of its pods.
pub fn metrics_end(operator: &Operator) {
    eventually("the operators have forgotten the clusters of all scenarios", PATIENCE, || {
        let page = operator.metrics();
        let left = page.lines().find(|line| line.contains("namespace=\"e2e-"));
        let silence = (!page.contains("driftkv_operator_leader 1")).then_some("no leader answers");
        left.or(silence).map_or(Ok(()), |line| Err(line.to_owned()))
    });
}
