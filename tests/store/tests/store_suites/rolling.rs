//! Proves that a serving cluster of the real programs of release 0.3.0 can be upgraded node by node.
//! No request fails, no acknowledged write is lost, and the old command works with the new nodes.
//! Quorums are strict, so every read must see every write.
//! It starts `driftkv-node` processes on loopback. `make test-long` runs it, and so does
//! `make test T=rolling`. Both first build that release with `tests/released/build`.

mod back;
mod formats;
mod maps;
mod redis;
mod regions;
mod repair;
mod secured;
mod watches;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use driftkv_harness::binaries;
use driftkv_harness::cluster::{Cluster, Shape};
use serde_json::Value;

use crate::members::load::{Load, listed};

const OLD: &str = "0.3.0";
const NEW: &str = env!("CARGO_PKG_VERSION");
/// How many writes the load makes in each state of the cluster.
const WRITES: usize = 300;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the programs of release 0.3.0: make test T=rolling"]
async fn a_leaderless_cluster_is_upgraded_under_load() {
    upgrade(Shape::of(3)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the programs of release 0.3.0: make test T=rolling"]
async fn a_cluster_with_a_leader_is_upgraded_under_load() {
    upgrade(Shape::led(3)).await;
}

async fn upgrade(shape: Shape) {
    let _alone = crate::HEAVY.lock().await;
    let mut cluster = Cluster::start(old(shape)).await;
    cluster.all_reach_each_other().await;
    let (load, mut expected) = (Load::start(&cluster), [OLD; 3]);
    load.more(WRITES).await;
    shows_versions(&cluster, &expected);
    for index in 0..expected.len() {
        assert!(cluster.nodes[index].stop().success());
        load.more(WRITES).await;
        start_new(&mut cluster, index).await;
        load.more(WRITES).await;
        expected[index] = NEW;
        shows_versions(&cluster, &expected);
        for node in 0..expected.len() {
            let acknowledged = load.keys();
            assert!(listed(&cluster.client_of(node)).await.is_superset(&acknowledged), "n{node} of {expected:?}");
        }
    }
    let p99 = load.p99(0);
    let keys = load.finish().await;
    println!("{} writes were acknowledged, 99 % of them within {p99:.1?}", keys.len());
    cluster.hints_drained().await;
    assert_eq!(cluster.replicas_identical().await, 3 * keys.len() as u64);
    assert_eq!(listed(&cluster.client(0)).await, keys);
    the_old_command_works(&cluster, keys.len());
}

/// The same shape with the old program and strict quorums.
fn old(shape: Shape) -> Shape {
    Shape { program: Some(released("driftkv-node")), ..shape.with("--sloppy", "false") }
}

/// One node of the old program that has the only copy of each key.
fn old_and_alone() -> Shape {
    old(Shape::of(1).replicated(1).with("--read-quorum", "1").with("--write-quorum", "1"))
}

/// Stops a node, and starts it with the new program.
async fn upgrade_node(cluster: &mut Cluster, index: usize) {
    assert!(cluster.nodes[index].stop().success());
    start_new(cluster, index).await;
}

/// Starts a stopped node with the new program, and waits until it is back in its cluster.
async fn start_new(cluster: &mut Cluster, index: usize) {
    cluster.nodes[index].program = None;
    cluster.nodes[index].start();
    cluster.all_serve().await;
    cluster.all_reach_each_other().await;
}

/// Every file below `path` with its content.
fn files(path: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let Ok(entries) = fs::read_dir(path) else { return BTreeMap::from([(path.to_owned(), fs::read(path).unwrap())]) };
    entries.flat_map(|entry| files(&entry.unwrap().path())).collect()
}

/// The offsets at which `mark` stands in `bytes`.
fn places(bytes: &[u8], mark: &str) -> Vec<usize> {
    let mark = mark.as_bytes();
    (0..bytes.len()).filter(|at| bytes[*at] == mark[0] && bytes[*at..].starts_with(mark)).collect()
}

/// Fails unless the status has these versions, both with the old command and with the new one.
fn shows_versions(cluster: &Cluster, expected: &[&str]) {
    for command in [released("driftkv"), binaries::program("driftkv")] {
        let status: Value = serde_json::from_str(&run(&command, cluster, &["status", "-o", "json"])).unwrap();
        let version = |name: &str| {
            let node = status["nodes"].as_array()?.iter().find(|node| node["name"] == name)?;
            node["version"].as_str()
        };
        let shown: Vec<&str> = cluster.nodes.iter().filter_map(|node| version(&node.name)).collect();
        assert_eq!(shown, expected, "{}: {status}", command.display());
    }
}

fn the_old_command_works(cluster: &Cluster, keys_count: usize) {
    let old = |words: &[&str]| run(&released("driftkv"), cluster, words);
    old(&["put", "greeting", "hello", "-w", "3"]);
    assert!(old(&["get", "greeting"]).contains("hello"));
    assert_eq!(old(&["keys"]), "greeting\n");
    old(&["delete", "greeting", "-w", "3"]);
    assert_eq!(old(&["keys"]), "");
    assert_eq!(old(&["export", "-b", "b"]).lines().count(), keys_count);
    old(&["layout", "set", "n1", "--zone", "upgraded"]);
    assert!(old(&["layout", "show"]).contains("upgraded"));
}

/// Runs a `driftkv` against the cluster, and returns what it prints. Fails the test if it fails.
fn run(command: &Path, cluster: &Cluster, words: &[&str]) -> String {
    let mut command = Command::new(command);
    command.args(words);
    for node in &cluster.nodes {
        command.args(["--endpoint", &node.client.to_string(), "--admin", &node.admin.to_string()]);
    }
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn released(program: &str) -> PathBuf {
    let folder = std::env::var_os("DRIFTKV_RELEASED").expect("`make test T=rolling` sets DRIFTKV_RELEASED");
    Path::new(&folder).join("bin").join(program)
}
