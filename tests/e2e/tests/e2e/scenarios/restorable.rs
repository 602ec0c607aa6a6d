//! Backups that meet other operations, with the real snapshot controller and real nodes.
//! Invariant: each backup that is completed here is restored, and has the writes from before it.

use serde_json::{Value, json};

use super::plugin::plugin;
use crate::kube::{apply, eventually, get, kubectl, list, try_kubectl};
use crate::load::Load;
use crate::operator::Operator;
use crate::report::say;
use crate::site::{PATIENCE, TestCluster, image, name};

fn serving(namespace: &str, storage: &str) -> TestCluster {
    let site = TestCluster::new(namespace);
    site.apply_with_storage(&image(), &format!("{{size: 1Gi, className: csi, {storage}}}"), "");
    site.ready(PATIENCE);
    site
}

fn change(site: &TestCluster, spec: &Value) {
    let patch = json!({"spec": spec}).to_string();
    kubectl(&["patch", "kvcluster", &site.cluster, "-n", &site.namespace, "--type=merge", "-p", &patch]);
}

fn command(site: &TestCluster, words: &str) -> String {
    plugin(site, &format!("{words} -c {} --timeout 3m", site.cluster).split(' ').collect::<Vec<_>>())
}

fn copy_of(site: &TestCluster) -> TestCluster {
    TestCluster { namespace: site.namespace.clone(), cluster: "copy".to_owned(), replicas: 3 }
}

fn await_names(site: &TestCluster, kind: &str, is_it: impl Fn(&[String]) -> bool) -> Vec<String> {
    let look = || {
        let names: Vec<String> = list(&[kind, "-n", &site.namespace]).iter().map(name).collect();
        if is_it(&names) { Ok(names) } else { Err(format!("{names:?}")) }
    };
    eventually(&format!("the right {kind} exist"), PATIENCE, look).0
}

/// A backup is given up, another is made just before a move, and its name comes back after its restore.
pub fn around_a_move(_: &Operator) {
    let site = serving("csi-move", "snapshotClassName: cis");
    let (copy, namespace) = (copy_of(&site), &site.namespace);
    Load::run_for(&site, "before", 3, "--bucket before");
    command(&site, "backup typo --no-wait");
    await_names(&site, "volumesnapshots", |names| names.len() == 3);
    kubectl(&["delete", "kvbackup", "typo", "-n", namespace]);
    change(&site, &json!({"storage": {"snapshotClassName": "csi", "className": "standard"}}));
    command(&site, "backup monday");
    kubectl(&["annotate", "kvcluster/demo", "-n", namespace, "driftkv.io/replace-volumes=standard"]);
    command(&copy, "restore monday");

    change(&copy, &json!({"restoreFrom": null}));
    copy.ready(PATIENCE);
    kubectl(&["delete", "kvbackups,volumesnapshots", "--all", "-n", namespace]);
    command(&copy, "backup monday");
    let old = copy.ring().1;
    kubectl(&["delete", "kvcluster/copy", "volumesnapshot/monday-2", "-n", namespace]);
    kubectl(&["delete", "pvc", "-l", "driftkv.io/cluster=copy", "-n", namespace]);
    command(&copy, "restore monday --accept-loss");
    assert!(copy.ring().1.iter().all(|node| !old.contains(node)), "the copies run as their originals");
    Load::check_in(&site, "before", &copy);

    site.ready(PATIENCE);
    assert!((0..3).all(|ordinal| site.volume(ordinal)["spec"]["storageClassName"] == "standard"));
    site.gone();
}

pub fn retention_during_a_restore(_: &Operator) {
    let site = serving("csi-retention", "");
    let (copy, namespace) = (copy_of(&site), &site.namespace);
    Load::run_for(&site, "before", 3, "--bucket before");
    change(&site, &json!({"backups": {"schedule": "* * * * *", "keep": 100}}));
    let oldest = await_names(&site, "kvbackups", |names| !names.is_empty()).remove(0);
    kubectl(&["wait", "--for=condition=Ready", "kvbackup", &oldest, "-n", namespace, "--timeout=3m"]);
    let mut manifest: Value = serde_saphyr::from_str(&command(&copy, &format!("restore {oldest} --print"))).unwrap();
    manifest["spec"]["pods"] = json!({"nodeSelector": {"pool": "restore"}});
    apply(namespace, &manifest.to_string());
    change(&site, &json!({"backups": {"keep": 1}}));
    eventually("retention spares the backup", PATIENCE, || {
        let said = site.seen()["status"]["conditions"].to_string();
        if said.contains(&format!("Backup {oldest} stays")) { Ok(()) } else { Err(said) }
    });
    change(&copy, &json!({"replicas": 4}));
    kubectl(&["label", "nodes", "--all", "pool=restore"]);
    copy.ready(PATIENCE);
    assert_eq!(copy.ring().1.len(), 4, "the copy grows after its restore");
    await_names(&site, "volumesnapshots", |names| !names.iter().any(|name| name.starts_with(&oldest)));
    Load::check_in(&site, "before", &copy);
    kubectl(&["label", "nodes", "--all", "pool-"]);
    site.gone();
}

/// The cluster is shrunk just after the operator has kept the volume of its last node.
pub fn shrunk_during_a_move(_: &Operator) {
    let site = serving("csi-shrink", "");
    change(&site, &json!({"replicas": 4}));
    site.ready(PATIENCE);
    // That moment is too short to hit, so the volume is kept here as the operator would keep it.
    let (volume, (id, nodes)) = (name(&site.volume(3)), site.ring());
    let kept = json!({"spec": {"persistentVolumeReclaimPolicy": "Retain"}, "metadata": {
        "labels": {"driftkv.io/kept-for": id},
        "annotations": {"driftkv.io/reclaim-policy": "Delete", "driftkv.io/incarnation": nodes[3]},
    }});
    kubectl(&["patch", "pv", &volume, "--type=merge", "-p", &kept.to_string()]);
    change(&site, &json!({"replicas": 3, "storage": {"className": "standard"}}));
    kubectl(&["annotate", "kvcluster/demo", "-n", &site.namespace, "driftkv.io/replace-volumes=standard"]);
    site.ready(2 * PATIENCE);
    assert_eq!(site.volume(3)["spec"]["persistentVolumeReclaimPolicy"], "Delete");
    site.gone();
}

pub fn after_the_namespace(_: &Operator) {
    let mut class = get(&["volumesnapshotclass", "csi"]).expect("the class");
    (class["metadata"], class["deletionPolicy"]) = (json!({"name": "retained"}), json!("Retain"));
    apply("default", &class.to_string());
    let site = serving("csi-retained", "snapshotClassName: retained");
    let may = |verb: &str, what: &[&str]| {
        try_kubectl(&[&["auth", "can-i", verb, "-n", &site.namespace, "--as=tenant"], what].concat()).is_ok
    };
    kubectl(&["create", "rolebinding", "tenant", "--clusterrole=admin", "--user=tenant", "-n", &site.namespace]);
    plugin(&site, &["put", "greeting", "hello"]);
    command(&site, "backup monday");
    assert!(may("list", &["kvclusters"]) && may("create", &["kvbackups"]));
    assert!(!may("patch", &["kvbackups", "--subresource=status"]));
    site.gone();
    for namespace in ["csi-elsewhere", "csi-retained"] {
        let copy = TestCluster::new(namespace);
        say(command(&copy, &format!("restore monday --from-namespace {}", site.namespace)));
        assert!(plugin(&copy, &["get", "greeting"]).contains("hello"));
        copy.gone();
        kubectl(&["delete", "volumesnapshotcontents", "-l", "driftkv.io/backup", "--wait=false"]);
    }
}
