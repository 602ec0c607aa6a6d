//! Proves that a serving cluster of the real programs of release 0.4.0 can be upgraded node by node.
//! No request fails, no acknowledged write is lost, and the old command works with the new nodes.
//! Quorums are strict, so every read must see every write.
//! It starts `driftkv-node` processes on loopback. `make test T=rolling` builds that release with
//! `tests/released/build`, and runs this suite.

mod counters;
mod levels;
mod pubsub;
mod regions;

use std::path::{Path, PathBuf};
use std::process::Command;

use driftkv_harness::binaries;
use driftkv_harness::cluster::{Cluster, Shape};
use serde_json::Value;

use crate::members::load::{Load, listed};

const OLD: &str = "0.4.0";
pub const NEW: &str = env!("CARGO_PKG_VERSION");
/// How many writes the load makes in each state of the cluster.
pub const WRITES: usize = 300;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the programs of release 0.4.0: make test T=rolling"]
async fn a_leaderless_cluster_is_upgraded_under_load() {
    upgrade(OLD, Shape::of(3)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the programs of release 0.4.0: make test T=rolling"]
async fn a_cluster_with_a_leader_is_upgraded_under_load() {
    upgrade(OLD, Shape::led(3)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the programs of release 0.4.0: make test T=rolling"]
async fn an_upgraded_cluster_goes_back_on_the_same_data_under_load() {
    let _alone = crate::HEAVY.lock().await;
    let mut cluster = Cluster::start(old(Shape::of(3))).await;
    cluster.all_reach_each_other().await;
    let load = Load::start(&cluster);
    for index in 0..3 {
        upgrade_node(&mut cluster, index).await;
    }
    for index in 0..3 {
        load.more(WRITES).await;
        assert!(cluster.nodes[index].stop().success());
        start_as(&mut cluster, index, Some(released("driftkv-node"))).await;
    }
    shows_versions(&cluster, &[OLD; 3]);
    let keys = load.finish().await;
    assert_eq!(listed(&cluster.client(0)).await, keys);
}

/// Upgrades a cluster whose nodes report `old_version`, and checks it after each node.
pub async fn upgrade(old_version: &str, shape: Shape) {
    let _alone = crate::HEAVY.lock().await;
    let mut cluster = Cluster::start(old(shape)).await;
    cluster.all_reach_each_other().await;
    let (load, mut expected) = (Load::start(&cluster), [old_version; 3]);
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
pub fn old(shape: Shape) -> Shape {
    Shape { program: Some(released("driftkv-node")), ..shape.with("--sloppy", "false") }
}

/// Stops a node, and starts it with the new program.
pub async fn upgrade_node(cluster: &mut Cluster, index: usize) {
    assert!(cluster.nodes[index].stop().success());
    start_new(cluster, index).await;
}

/// Starts a stopped node with the new program, and waits until it is back in its cluster.
pub async fn start_new(cluster: &mut Cluster, index: usize) {
    start_as(cluster, index, None).await;
}

async fn start_as(cluster: &mut Cluster, index: usize, program: Option<PathBuf>) {
    cluster.nodes[index].program = program;
    cluster.nodes[index].start();
    cluster.all_serve().await;
    cluster.all_reach_each_other().await;
}

/// Fails unless the status has these versions, both with the old command and with the new one.
pub fn shows_versions(cluster: &Cluster, expected: &[&str]) {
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
pub fn run(command: &Path, cluster: &Cluster, words: &[&str]) -> String {
    let mut command = Command::new(command);
    command.args(words);
    for node in &cluster.nodes {
        command.args(["--endpoint", &node.client.to_string(), "--admin", &node.admin.to_string()]);
    }
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

pub fn released(program: &str) -> PathBuf {
    let folder = std::env::var_os("DRIFTKV_RELEASED").expect("`make test T=rolling` sets DRIFTKV_RELEASED");
    Path::new(&folder).join("bin").join(program)
}
