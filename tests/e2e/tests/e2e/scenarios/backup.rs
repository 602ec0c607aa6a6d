//! Backs a cluster up under load, and restores it under another name. Also copies one to another namespace.
//! The test cluster has no storage driver that takes snapshots, so these scenarios play one. They stop a node
//! for as long as it takes to copy its directory.

use std::path::Path;
use std::sync::Once;
use std::time::Duration;

use serde_json::{Value, json};

use crate::kube::{apply, condition, eventually, get, kubectl, run};
use crate::load::Load;
use crate::operator::Operator;
use crate::report::{skip, wanted};
use crate::site::{PATIENCE, TestCluster, image, signalled};

/// The time between two snapshots, in which the nodes go on writing.
const APART: Duration = Duration::from_secs(2);
const RESTORE: Duration = Duration::from_secs(30);

pub fn restored(_: &Operator) {
    let site = TestCluster::with_cluster("backup");
    let Some(directories) = directories(&site) else { return site.end() };
    let copy = restore(&site, &back_up(&site, &directories));
    kubectl(&["delete", "kvcluster", &site.cluster, "-n", &site.namespace]);
    Load::check_again(&copy, "before");
    site.end();
}

/// Runs the load `before`, and makes the backup `monday` under another load. Returns the directories of its copies.
pub fn back_up(site: &TestCluster, directories: &[String; 3]) -> [String; 3] {
    know_snapshots();
    Load::run_for(site, "before", 5, "--bucket before");
    let load = Load::start_with(site, "meanwhile", "--bucket meanwhile");
    kubectl(&["annotate", "kvcluster", &site.cluster, "-n", &site.namespace, "driftkv.io/backup=monday"]);
    let copies = [0, 1, 2].map(|ordinal| take(site, ordinal, &directories[ordinal as usize]));
    assert_eq!(site.says("BackedUp", "True", PATIENCE), "BackupDone");
    load.finish();
    copies
}

/// Restores that backup beside its original, as the cluster `copy`.
pub fn restore(site: &TestCluster, copies: &[String; 3]) -> TestCluster {
    let copy = TestCluster { namespace: site.namespace.clone(), cluster: "copy".to_owned(), replicas: 3 };
    let storage = json!({"size": "1Gi", "className": played_class()});
    let spec = json!({"replicas": 3, "partitions": 64, "image": image(), "restoreFrom": "monday", "storage": storage});
    let object =
        json!({"apiVersion": "driftkv.io/v1alpha1", "kind": "KVCluster", "metadata": {"name": "copy"}, "spec": spec});
    apply(&copy.namespace, &object.to_string());
    (0..).zip(copies).for_each(|(ordinal, directory)| provide(&copy, ordinal, directory));
    wanted("restored from snapshots", copy.ready(PATIENCE), RESTORE);
    let (old, new) = (site.ring(), copy.ring());
    assert!(old.0 == new.0 && new.1.iter().all(|node| !old.1.contains(node)), "{old:?} became {new:?}");
    copy
}

pub fn copied_to_another_namespace(_: &Operator) {
    let site = TestCluster::with_cluster("original");
    let Some(directories) = directories(&site) else { return site.end() };
    let nodes = [0, 1, 2].map(|ordinal| environment_of(&site, ordinal));
    assert!(nodes.iter().all(|node| signalled("-STOP", node)));
    let copied = directories.each_ref().map(|from| run("cp", &["-a", from, &format!("{from}-copy")], "").is_ok);
    assert!(nodes.iter().all(|node| signalled("-CONT", node)) && copied == [true; 3]);

    let copy = TestCluster::new("copy");
    let storage = json!({"size": "1Gi", "className": "played"});
    let spec = json!({"replicas": 3, "partitions": 64, "image": image(), "storage": storage});
    let object =
        json!({"apiVersion": "driftkv.io/v1alpha1", "kind": "KVCluster", "metadata": {"name": "demo"}, "spec": spec});
    apply(&copy.namespace, &object.to_string());
    (0..).zip(&directories).for_each(|(ordinal, directory)| bind(&copy, ordinal, &format!("{directory}-copy")));
    let (advice, _) = eventually("the copy says what it is", PATIENCE, || {
        let seen = copy.seen();
        let all = seen["status"]["nodes"].as_array().into_iter().flatten().filter(|node| node["state"] == "displaced");
        match condition(&seen, "Ready") {
            Some((_, reason)) if reason == "CopiedVolumes" && all.count() == 3 => {
                Ok(seen["status"]["conditions"].clone())
            }
            _ => Err(seen["status"].to_string()),
        }
    });
    // The originals now get the boot count that their copies have.
    kubectl(&["delete", "pods", "--all", "-n", &site.namespace]);
    eventually("the original serves again", PATIENCE, || {
        let pods = site.pods();
        let is_ready = |pod: &&Value| condition(pod, "Ready").is_some_and(|(status, _)| status == "True");
        if pods.iter().filter(is_ready).count() == 3 { Ok(()) } else { Err(site.seen()["status"].to_string()) }
    });
    let ring = site.ring();
    site.gone();

    let mut messages = advice.as_array().into_iter().flatten().filter_map(|condition| condition["message"].as_str());
    let (_, command) = messages.find_map(|message| message.split_once(": kubectl ")).expect("advice");
    kubectl(&command.split(' ').collect::<Vec<_>>());
    copy.ready(PATIENCE);
    assert_eq!(copy.ring(), ring);
    // Pods that run in other zones than their originals cause a further change.
    assert!(copy.seen()["status"]["layoutVersion"].as_u64() > Some(1), "the layout has the new addresses");
    copy.end();
}

/// The StorageClass whose volumes the scenarios provide. It exists afterwards.
pub fn played_class() -> &'static str {
    static ONCE: Once = Once::new();
    let class = json!({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "played"},
        "provisioner": "e2e.driftkv.io/played"});
    ONCE.call_once(|| apply("default", &class.to_string()));
    "played"
}

/// Makes Kubernetes know VolumeSnapshots, unless it does.
pub fn know_snapshots() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        if get(&["crd", "volumesnapshots.snapshot.storage.k8s.io"]).is_none() {
            apply("default", include_str!("../../../fixtures/volumesnapshots.yaml"));
        }
    });
}

/// The directories of the volumes. If they are not on this machine, the scenario is skipped.
pub fn directories(site: &TestCluster) -> Option<[String; 3]> {
    let directory = |ordinal| site.volume(ordinal)["spec"]["hostPath"]["path"].as_str().unwrap_or_default().to_owned();
    let directories = [0, 1, 2].map(directory);
    if !Path::new(&directories[0]).exists() {
        skip("the volumes are not directories of this machine, so they cannot be copied");
        return None;
    }
    Some(directories)
}

/// A variable that only the process of this node has.
fn environment_of(site: &TestCluster, ordinal: u32) -> String {
    format!("DRIFTKV_ADVERTISE_PEER=demo-{ordinal}.demo-nodes.{}.svc:7401", site.namespace)
}

fn made(site: &TestCluster, kind: &str, name: &str) -> Value {
    let look = || get(&[kind, name, "-n", &site.namespace]).ok_or_else(|| site.seen()["status"].to_string());
    eventually(&format!("{kind} {name} exists"), PATIENCE, look).0
}

/// Takes the snapshot that the operator asks for. Returns the directory of the copy.
pub fn take(site: &TestCluster, ordinal: u32, directory: &str) -> String {
    let (name, copy) = (format!("monday-{ordinal}"), format!("{directory}-copy"));
    let source = made(site, "volumesnapshot", &name)["spec"]["source"].clone();
    assert_eq!(source["persistentVolumeClaimName"], format!("data-demo-{ordinal}"));
    std::thread::sleep(APART);
    let node = environment_of(site, ordinal);
    assert!(signalled("-STOP", &node));
    let copied = run("cp", &["-a", directory, &copy], "");
    assert!(signalled("-CONT", &node) && copied.is_ok, "{copied:?}");
    let ready = json!({"status": {"readyToUse": true}}).to_string();
    kubectl(&["patch", "volumesnapshot", &name, "-n", &site.namespace, "--type=merge", "-p", &ready]);
    copy
}

/// Gives a claim of the restored cluster the copy that it asks for.
pub fn provide(site: &TestCluster, ordinal: u32, directory: &str) {
    let claim = made(site, "pvc", &format!("data-{}-{ordinal}", site.cluster));
    assert_eq!(claim["spec"]["dataSource"]["name"], format!("monday-{ordinal}"));
    bind(site, ordinal, directory);
}

/// Makes `directory` the volume of a node.
fn bind(site: &TestCluster, ordinal: u32, directory: &str) {
    let name = format!("data-{}-{ordinal}", site.cluster);
    let claim = made(site, "pvc", &name);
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
