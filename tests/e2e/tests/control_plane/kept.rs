//! Runs `driftkv lab run --kubernetes` where an earlier KVCluster left its volumes on purpose. The
//! command must refuse to start, and delete only volumes that were made for it.
//! Not here: a run that succeeds, because that needs nodes (`make e2e`).

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use driftkv_harness::binaries::program;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::plane::Plane;

const NAMESPACE: &str = "kept";
const WITHIN: Duration = Duration::from_secs(60);
const EXPERIMENT: &str = "name: kept\nquestion: What stays?\ncluster: {replicas: 3, partitions: 64}\nload: {rate: 10}\nphases: [{name: all, for: 1s}]\n";
const EXAMPLE: &str = include_str!("../../../../examples/kubernetes/load.yaml");

/// Runs the command over a volume of somebody else, and once more without it.
pub fn all(plane: &Plane) -> String {
    kubectl(plane, &["create", "namespace", NAMESPACE]);
    let example = plane.write("load.yaml", EXAMPLE).display().to_string();
    kubectl(plane, &["apply", "-n", NAMESPACE, "--dry-run=server", "--validate=strict", "-f", &example]);
    let home = TempDir::new().expect("a directory");
    volume(plane, "data-lab-1");
    let refused = lab(plane, &home, "refused").output().expect("driftkv");
    let reported = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(refused.status.code() == Some(64) && reported.contains("data-lab-1"), "{refused:?}");
    assert!(!home.path().join("refused").exists(), "nothing was started, so there is nothing to continue");
    assert_eq!((list(plane, "kvclusters"), list(plane, "pvc")), (vec![], vec![("data-lab-1".to_owned(), false)]));

    kubectl(plane, &["delete", "pvc", "data-lab-1", "-n", NAMESPACE]);
    let stopped = stopped(plane, &home);
    assert!(stopped.status.code() == Some(2), "{stopped:?}");
    // A deleted volume is there until its controller has removed the finalizer.
    let mut left = list(plane, "pvc");
    left.retain(|(_, is_terminating)| !is_terminating);
    assert_eq!((list(plane, "kvclusters"), left), (vec![], vec![("data-shop-0".to_owned(), false)]));
    "an experiment makes nothing on the volumes of others, and deletes only its own".to_owned()
}

/// Interrupts a run while it waits for its cluster, which has a volume by then.
fn stopped(plane: &Plane, home: &TempDir) -> Output {
    let child = lab(plane, home, "stopped").stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("driftkv");
    let deadline = Instant::now() + WITHIN;
    while list(plane, "kvclusters").is_empty() {
        assert!(Instant::now() < deadline, "it makes no KVCluster");
        std::thread::sleep(Duration::from_millis(100));
    }
    volume(plane, "data-lab-0");
    volume(plane, "data-shop-0");
    let pid = Pid::from_raw(i32::try_from(child.id()).expect("a process id")).expect("a process id");
    kill_process(pid, Signal::INT).expect("the command runs");
    child.wait_with_output().expect("driftkv")
}

fn lab(plane: &Plane, home: &TempDir, out: &str) -> Command {
    let file: PathBuf = home.path().join("kept.yaml");
    fs::write(&file, EXPERIMENT).expect("a file");
    let mut command = Command::new(program("driftkv"));
    command.args(["lab", "run"]).arg(file).arg("--out").arg(home.path().join(out));
    command.args(["--kubernetes", "-n", NAMESPACE]).env("KUBECONFIG", plane.kubeconfig()).stdin(Stdio::null());
    command
}

fn volume(plane: &Plane, name: &str) {
    let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}});
    let file = plane.write("volume.json", &claim.to_string()).display().to_string();
    kubectl(plane, &["apply", "-n", NAMESPACE, "-f", &file]);
}

/// The objects of a kind, and whether each is being deleted.
fn list(plane: &Plane, kind: &str) -> Vec<(String, bool)> {
    let found: Value =
        serde_json::from_str(&kubectl(plane, &["get", kind, "-n", NAMESPACE, "-o", "json"])).expect("JSON");
    let metadata = found["items"].as_array().expect("a list").iter().map(|object| &object["metadata"]);
    metadata
        .map(|of| (of["name"].as_str().unwrap_or_default().to_owned(), !of["deletionTimestamp"].is_null()))
        .collect()
}

fn kubectl(plane: &Plane, words: &[&str]) -> String {
    let output = plane.kubectl().args(words).output().expect("kubectl");
    assert!(output.status.success(), "kubectl {}: {output:?}", words.join(" "));
    String::from_utf8_lossy(&output.stdout).into_owned()
}
