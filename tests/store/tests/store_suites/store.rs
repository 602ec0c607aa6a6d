//! Proves that the work of a start, a listing and a repair follows the keys, and not the bytes of the values.
//! The tests count bytes and memory as Linux reports them in `/proc`. They measure no times.
//! It starts `driftkv-node` processes on loopback. Run it with `make test T=store`. `STORE_NODE` names another
//! `driftkv-node` than that of this build, also for the suites `damage` and `file_systems`.

mod listings;
mod starts;

use std::fs;
use std::time::Duration;

use driftkv_harness::cluster::{Cluster, NodeProcess, Shape, eventually, within};
use driftkv_harness::numbered::Keys;
use driftkv_harness::segments;

/// The same shape with strict quorums, few partitions, and the program that `STORE_NODE` names.
pub fn strict(shape: Shape) -> Shape {
    Shape { program: std::env::var_os("STORE_NODE").map(Into::into), partitions: 16, ..shape }.with("--sloppy", "false")
}

/// A cluster of one node.
pub fn alone() -> Shape {
    strict(Shape::of(1).replicated(1).with("--read-quorum", "1").with("--write-quorum", "1"))
}

/// The same shape without scrubbing, whose reads would be counted.
fn unscrubbed(shape: Shape) -> Shape {
    shape.with_variable("DRIFTKV_SCRUB_PAUSE_MS", "86400000")
}

/// Writes other keys until all that the running nodes hold is in sealed segments. Returns how many keys that took.
pub async fn seal(cluster: &Cluster) -> usize {
    let (filler, client, mut count) = (Keys::of("filler", 50_000), cluster.client(0), 0);
    let running = cluster.nodes.iter().filter(|node| node.is_running());
    let sequence = |node: &NodeProcess| segments::open(&node.data).map(|open| open.sequence);
    let before: Vec<_> = running.map(|node| (node, sequence(node))).collect();
    eventually("each node has begun a new segment", async || {
        filler.put(&client, count, 0).await.unwrap();
        count += 1;
        before.iter().all(|(node, before)| sequence(node) > *before).then_some(())
    })
    .await;
    // A start may read the last frame again, so that is one of the new segment.
    filler.put(&client, count, 0).await.unwrap();
    count + 1
}

/// The number behind `name` in a file of the node's folder in `/proc`.
fn counted(node: &NodeProcess, file: &str, name: &str) -> usize {
    let text = fs::read_to_string(format!("/proc/{}/{file}", node.pid())).unwrap();
    text.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next()?.parse().ok()).unwrap()
}

/// What the node has read from files, whether or not the system had it in its cache.
fn read_bytes(node: &NodeProcess) -> usize {
    counted(node, "io", "rchar:")
}

#[tokio::test]
async fn a_repair_of_large_values_neither_holds_them_in_memory_nor_reads_them_in_each_round() {
    const COUNT: usize = 128;
    let _alone = crate::HEAVY.lock().await;
    let shape = unscrubbed(strict(Shape::of(3))).with("--read-quorum", "1").with("--write-quorum", "1");
    let mut cluster = Cluster::start(Shape { partitions: 1, ..shape.with("--hint-bytes-max", "1MiB") }).await;
    cluster.nodes[1..].iter_mut().for_each(|node| assert!(node.stop().success()));
    let keys = Keys::of("b", 1 << 20);
    keys.put_all(&cluster.client_of(0), 0..COUNT, 0).await;
    let used = |node: &NodeProcess| [counted(node, "status", "VmHWM:") >> 10, read_bytes(node) >> 20];
    let before = used(&cluster.nodes[0]);

    cluster.nodes[1].start();
    let has_all = async || (cluster.nodes[1].status().await?.keys == COUNT as u64).then_some(());
    within(Duration::from_secs(180), "the second node has all keys", has_all).await;
    let after = used(&cluster.nodes[0]);
    let (grown, read) = (after[0].saturating_sub(before[0]), after[1] - before[1]);
    println!("to send {COUNT} MiB, the node read {read} MiB, and its peak of memory grew by {grown} MiB");
    assert!(grown < COUNT / 2 && read < 5 * COUNT, "it read {read} MiB, and its memory grew by {grown} MiB");
}

#[tokio::test]
async fn deletes_of_absent_keys_succeed_and_do_not_take_the_index_beyond_its_limit() {
    let cluster = Cluster::start(alone().with("--index-bytes-max", "20000")).await;
    let (keys, client) = (Keys::of("b", 100), cluster.client(0));
    for first in (0..2_000).step_by(20) {
        let deletes = (first..first + 20).map(|number| keys.delete(&client, number));
        futures_util::future::try_join_all(deletes).await.unwrap();
    }
    let index = cluster.nodes[0].status().await.unwrap().index.unwrap();
    assert!(index.bytes <= 25_000, "{index:?}");
}
