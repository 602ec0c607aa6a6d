//! Connections that never say a word. A client that comes after them must not have to wait until
//! the node closes them.

use std::time::{Duration, Instant};

use driftkv_harness::cluster::{Cluster, NodeProcess, Shape, eventually};
use driftkv_harness::usage::Usage;
use tokio::net::TcpStream;

use super::{allow_many_files, open_files, serves};

const SILENT: usize = 1_500;
/// How long the node's use of the processor is measured.
const WATCHED: Duration = Duration::from_secs(1);

/// Opens silent connections one after another, because the system tries those that overflow its
/// queue again only after seconds. Waits until the node has accepted 1,024. The others may still be
/// in the queue.
async fn open_silent(node: &NodeProcess) -> Vec<TcpStream> {
    let files = open_files(node);
    let mut silent = Vec::new();
    for _ in 0..SILENT {
        silent.push(TcpStream::connect(node.client).await.expect("somebody listens"));
    }
    eventually("1,024 connections are accepted", async || (open_files(node) >= files + 1_024).then_some(())).await;
    silent
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_client_is_served_at_once_behind_a_thousand_that_say_nothing() {
    allow_many_files(SILENT);
    let cluster = Cluster::start(Shape::of(3)).await;
    cluster.all_reach_each_other().await;
    let node = &cluster.nodes[0];
    let silent = open_silent(node).await;
    let began = Instant::now();
    // A request that had to wait until the node closes silent connections would miss its deadline.
    serves(&cluster.client_of(0), "behind", 1).await;
    let served = began.elapsed();
    let (before, began) = (Usage::read(node.pid()), Instant::now());
    tokio::time::sleep(WATCHED).await;
    let used = Usage::read(node.pid()) - before;
    let share = used.cpu_us as f64 / began.elapsed().as_micros() as f64;
    println!("behind {SILENT} silent connections a new client waits {served:?}; the node uses {share:.2} of a core");
    assert!(share < 0.5, "the node uses {share:.2} of a core, so it spins");
    drop(silent);
}
