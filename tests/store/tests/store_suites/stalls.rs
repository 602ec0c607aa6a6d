//! Proves that peers avoid a node whose disk stalls, and that such a node ends.
//! It starts `driftkv-node` processes on loopback. `make test T=stalls` also runs the test that takes two minutes.
//! A pipe in the place of a draft stands for the stalled disk: the thread that syncs waits until somebody opens it.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use driftkv_harness::cluster::{Cluster, NodeProcess, Shape, eventually};
use driftkv_harness::numbered::Keys;
use driftkv_harness::page::get;
use driftkv_harness::resp::Connection;
use futures_util::future::join_all;

use crate::store::alone;

const KEYS: Keys = Keys::of("b", 10);

/// Stalls the node when it next repairs the copy of its incarnation, which it does in its first sync and after each
/// pass of scrubbing. Returns the pipe.
fn stall(node: &NodeProcess) -> PathBuf {
    let pipe = node.data.join("log/incarnation.new");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    fs::remove_file(node.data.join("log/incarnation")).unwrap();
    pipe
}

/// Puts one key and increments another through a node that is well, without a retry. Returns whether both succeeded.
async fn write(cluster: &Cluster, number: usize) -> bool {
    let node = 1 + number % 3;
    let is_put = KEYS.put(&cluster.client_of(node).once(), number, 0).await.is_ok();
    let reply = Connection::open(&cluster.redis_address(node)).await.call(&["INCR", &KEYS.key(number)]).await;
    is_put && reply.to_string().trim_start_matches(':').parse::<u64>().is_ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn peers_send_no_writes_to_a_node_whose_disk_stalls_and_it_catches_up_afterwards() {
    let shape = Shape::of(4).with_redis(&["0,bucket=redis,allow=Counters"]);
    let cluster = Cluster::start(shape.with_variable("DRIFTKV_SCRUB_PAUSE_MS", "0")).await;
    cluster.all_reach_each_other().await;
    let pipe = stall(&cluster.nodes[0]);
    let is_unready = async || (get(cluster.nodes[0].metrics, "/readyz").await.unwrap().0 == 503).then_some(());
    eventually("the node is not ready", is_unready).await;
    let all_succeed = async || join_all((0..48).map(|number| write(&cluster, number))).await.iter().all(|it| *it);
    eventually("all writes succeed", async || all_succeed().await.then_some(())).await;

    // Opening a pipe for both directions never waits.
    let _open = fs::File::options().read(true).write(true).open(&pipe).unwrap();
    fs::remove_file(pipe).unwrap();
    cluster.all_reach_each_other().await;
    cluster.hints_drained().await;
    cluster.replicas_identical().await;
}

#[tokio::test]
#[ignore = "takes two minutes: make test T=stalls"]
async fn a_node_whose_first_sync_does_not_return_ends() {
    let mut cluster = Cluster::start(alone()).await;
    let node = &mut cluster.nodes[0];
    assert!(node.stop().success());
    stall(node);
    node.start();
    assert!(!node.ended(Duration::from_secs(300)).success());
    assert!(node.log().contains("a sync of the disk has made no progress"), "{}", node.log());
}
