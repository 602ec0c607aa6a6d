//! Backs a cluster up under load, and restores it under another name.
//! The test cluster has no storage driver that takes snapshots, so this scenario plays one. It stops a node
//! for as long as it takes to copy its directory.

use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};

use crate::kube::{apply, eventually, get, kubectl, run};
use crate::load::Load;
use crate::operator::Operator;
use crate::report::skip;
use crate::site::{PATIENCE, Site, image, signalled};
use crate::wanted;

/// The time between two snapshots, in which the nodes go on writing.
const APART: Duration = Duration::from_secs(2);
const RESTORE: Duration = Duration::from_secs(30);

pub fn restored(_: &Operator) {
    let site = Site::with_cluster("backup");
    let directory = |ordinal| site.volume(ordinal)["spec"]["hostPath"]["path"].as_str().unwrap_or_default().to_owned();
    if !Path::new(&directory(0)).exists() {
        skip("the volumes are not directories of this machine, so they cannot be copied");
        return site.end();
    }
    if get(&["crd", "volumesnapshots.snapshot.storage.k8s.io"]).is_none() {
        apply("default", include_str!("../../../e2e/fixtures/volumesnapshots.yaml"));
    }
    Load::run_for(&site, "before", 5, "--bucket before");
    let load = Load::start(&site, "load");
    kubectl(&["annotate", "kvcluster", &site.cluster, "-n", &site.namespace, "driftkv.io/backup=monday"]);
    let copies = [0, 1, 2].map(|ordinal| take(&site, ordinal, &directory(ordinal)));
    assert_eq!(site.says("BackedUp", "True", PATIENCE), "BackupDone");
    load.finish();

    let copy = Site { namespace: site.namespace.clone(), cluster: "copy".to_owned(), replicas: 3 };
    let storage = json!({"size": "1Gi", "className": "played"});
    let spec = json!({"replicas": 3, "partitions": 64, "image": image(), "restoreFrom": "monday", "storage": storage});
    let object =
        json!({"apiVersion": "driftkv.io/v1alpha1", "kind": "KVCluster", "metadata": {"name": "copy"}, "spec": spec});
    apply(&copy.namespace, &object.to_string());
    (0..).zip(&copies).for_each(|(ordinal, directory)| provide(&copy, ordinal, directory));
    wanted("restored from snapshots", copy.ready(PATIENCE), RESTORE);
    let (old, new) = (site.ring(), copy.ring());
    assert!(old.0 == new.0 && new.1.iter().all(|node| !old.1.contains(node)), "{old:?} became {new:?}");
    kubectl(&["delete", "kvcluster", &site.cluster, "-n", &site.namespace]);
    Load::check_again(&copy, "before");
    site.end();
}

fn made(site: &Site, kind: &str, name: &str) -> Value {
    let look = || get(&[kind, name, "-n", &site.namespace]).ok_or_else(|| site.seen()["status"].to_string());
    eventually(&format!("{kind} {name} exists"), PATIENCE, look).0
}

/// Takes the snapshot that the operator asks for. Returns the directory of the copy.
fn take(site: &Site, ordinal: u32, directory: &str) -> String {
    let (name, copy) = (format!("monday-{ordinal}"), format!("{directory}-copy"));
    let source = made(site, "volumesnapshot", &name)["spec"]["source"].clone();
    assert_eq!(source["persistentVolumeClaimName"], format!("data-demo-{ordinal}"));
    std::thread::sleep(APART);
    let node = format!("DRIFTKV_ADVERTISE_PEER=demo-{ordinal}.demo-nodes.{}.svc:7401", site.namespace);
    assert!(signalled("-STOP", &node));
    let copied = run("cp", &["-a", directory, &copy], "");
    assert!(signalled("-CONT", &node) && copied.is_ok, "{copied:?}");
    let ready = json!({"status": {"readyToUse": true}}).to_string();
    kubectl(&["patch", "volumesnapshot", &name, "-n", &site.namespace, "--type=merge", "-p", &ready]);
    copy
}

/// Gives a claim of the restored cluster the copy that it asks for.
fn provide(site: &Site, ordinal: u32, directory: &str) {
    let name = format!("data-{}-{ordinal}", site.cluster);
    let claim = made(site, "pvc", &name);
    assert_eq!(claim["spec"]["dataSource"]["name"], format!("monday-{ordinal}"));
    let volume = json!({
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": claim["metadata"]["uid"]},
        "spec": {
            "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": "played",
            "hostPath": {"path": directory}, "persistentVolumeReclaimPolicy": "Delete",
            "claimRef": {"namespace": site.namespace, "name": name, "uid": claim["metadata"]["uid"]},
        },
    });
    apply(&site.namespace, &volume.to_string());
}
