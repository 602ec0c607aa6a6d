//! Proves that clients and peers which hold connections without using them harm nobody else. There
//! are ten thousand idle connections, some that never say a word, readers that do not read, and a
//! peer whose socket accepts but never answers. Other clients are served meanwhile, and soon
//! afterwards all is well again.
//! It starts `driftkv-node` processes on loopback. It needs Linux and a hard limit above 12,048
//! open files. Run it with `make test T=connections`.

mod half_open;
mod half_sent;
mod idle;
mod one_way;
mod resting;
mod silent;
mod slow;
mod unary;

use std::time::{Duration, Instant};

use driftkv_harness::cluster::{Cluster, NodeProcess, Shape};
use driftkv_harness::usage::Usage;
use driftkv_proto::client::{Client, GetOptions, PutOptions};
use rustix::process::{Resource, getrlimit, setrlimit};

/// The deadline of every request. It is long, because the machine may be busy.
const DEADLINE: Duration = Duration::from_secs(5);

/// Writes and reads `count` keys, each request within the deadline. Returns how long the slowest
/// key took.
async fn serves(client: &Client, name: &str, count: usize) -> Duration {
    let mut slowest = Duration::ZERO;
    for n in 0..count {
        let (key, timeout) = (format!("{name}-{n}"), Some(DEADLINE));
        let began = Instant::now();
        client.put("b", key.clone(), "x", PutOptions { timeout, ..PutOptions::default() }).await.unwrap();
        let read = client.get("b", key, GetOptions { timeout, ..GetOptions::default() }).await.unwrap();
        assert_eq!(read.siblings.len(), 1);
        slowest = slowest.max(began.elapsed());
    }
    slowest
}

/// Starts three nodes, stores a value of `bytes` bytes at key `large` of bucket `b`, and lets the
/// nodes do their first work. Returns the cluster, a client of its first node, and how much memory
/// that node uses.
async fn with_large_value(bytes: usize) -> (Cluster, Client, u64) {
    let cluster = Cluster::start(Shape::of(3)).await;
    cluster.all_reach_each_other().await;
    let client = cluster.client_of(0);
    client.put("b", "large", vec![7; bytes], PutOptions::default()).await.unwrap();
    serves(&client, "before", 5).await;
    let before = Usage::read(cluster.nodes[0].pid()).resident_bytes;
    (cluster, client, before)
}

/// How much more memory than `before` a node holds.
fn growth_bytes(node: &NodeProcess, before: u64) -> u64 {
    Usage::read(node.pid()).resident_bytes.saturating_sub(before)
}

/// Raises the limit on open files of this process and of the nodes that it starts. Panics if that
/// leaves no room for `count` connections and what else is open.
pub(crate) fn allow_many_files(count: usize) {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    setrlimit(Resource::Nofile, limit).unwrap();
    let files = limit.current.unwrap_or(u64::MAX);
    assert!(files > count as u64 + 2_048, "this system allows {files} open files; the test needs more");
}

fn open_files(node: &NodeProcess) -> usize {
    std::fs::read_dir(format!("/proc/{}/fd", node.pid())).expect("Linux lists a process's files").count()
}
