//! Takes snapshots, restores them and enlarges volumes through CSI. Nothing here plays a part of Kubernetes.
//! The snapshot controller, the sidecars and the CRDs are the real ones, and the driver is that in
//! `tests/e2e/cluster/csi`.

use serde_json::Value;

use crate::kube::{eventually, items, kubectl, run};
use crate::load::Load;
use crate::operator::Operator;
use crate::report::say;
use crate::site::{PATIENCE, TestCluster, image};

fn apply(site: &TestCluster, size: &str, spec: &str) {
    site.apply_with_storage(&image(), &format!("{{size: {size}, className: csi}}"), spec);
}

pub fn restored(_: &Operator) {
    let site = TestCluster::new("csi-backup");
    apply(&site, "1Gi", "");
    site.ready(PATIENCE);
    Load::run_for(&site, "before", 5, "--bucket before");
    let load = Load::start(&site, "load");
    load.warm_up();
    kubectl(&["annotate", "kvcluster", &site.cluster, "-n", &site.namespace, "driftkv.io/backup=monday"]);
    assert_eq!(site.says("BackedUp", "True", PATIENCE), "BackupDone");
    let snapshots = items(&format!("/apis/snapshot.storage.k8s.io/v1/namespaces/{}/volumesnapshots", site.namespace));
    let ready = snapshots.iter().filter(|snapshot| snapshot["status"]["readyToUse"] == true);
    assert_eq!(ready.count(), 3, "{snapshots:?}");

    let copy = TestCluster { namespace: site.namespace.clone(), cluster: "copy".to_owned(), replicas: 3 };
    apply(&copy, "1Gi", "restoreFrom: monday");
    say(format!("restored in {:.1} s", copy.ready(PATIENCE).as_secs_f64()));
    load.finish().must_not_fail("a backup and its restore must not disturb the original");
    let (old, new) = (site.ring(), copy.ring());
    assert!(old.0 == new.0 && new.1.iter().all(|node| !old.1.contains(node)), "{old:?} became {new:?}");
    kubectl(&["delete", "kvcluster", &site.cluster, "-n", &site.namespace]);
    Load::check_again(&copy, "before");
    // Snapshots and their claims have finalizers, which must not wait for each other.
    site.gone();
}

pub fn grown(_: &Operator) {
    let site = TestCluster::new("csi-growth");
    apply(&site, "1Gi", "");
    site.ready(PATIENCE);
    let (load, pods) = (Load::start(&site, "load"), site.uids());
    assert_eq!(file_systems(&site), ["1.0G"; 3]);
    apply(&site, "2Gi", "");
    let (_, took) = eventually("the claims have grown", PATIENCE, || {
        let claims = items(&format!("/api/v1/namespaces/{}/persistentvolumeclaims", site.namespace));
        let statuses: Vec<Value> = claims.iter().map(|claim| claim["status"].clone()).collect();
        let grown = statuses.iter().filter(|status| status["capacity"]["storage"] == "2Gi");
        if grown.count() == 3 { Ok(()) } else { Err(Value::from(statuses).to_string()) }
    });
    say(format!("three volumes grew in {:.1} s", took.as_secs_f64()));
    site.ready(PATIENCE);
    assert_eq!(file_systems(&site), ["2.0G"; 3]);
    assert_eq!(site.uids(), pods, "no pod is replaced");
    load.finish().must_not_fail("volumes grow while the nodes serve");
    site.end();
}

/// The size of each node's file system, as `df` prints it.
fn file_systems(site: &TestCluster) -> [String; 3] {
    [0, 1, 2].map(|ordinal| {
        let volume = site.volume(ordinal);
        let directory = volume["spec"]["csi"]["volumeAttributes"]["directory"].as_str().expect("a directory");
        let said = run("df", &["-h", "--output=size", directory], "");
        said.out.split_whitespace().last().unwrap_or(&said.error).to_owned()
    })
}
