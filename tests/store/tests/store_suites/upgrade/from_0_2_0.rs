//! Starts nodes on what release 0.2.0 stored: a cluster that was stopped in the middle of a move,
//! and one that has had three leaders. Both have values that expire. Also imports its export.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use bytes::Bytes;
use driftkv_harness::binaries::program;
use driftkv_harness::cluster::{Cluster, SOON, Shape, unpack};
use driftkv_proto::client::{GetOptions, PutOptions};
use driftkv_proto::v1::{ErrorCode, ListRequest};
use serde::Deserialize;

use super::{bytes, sorted};

const GROWN: &str = "grown-0.2.0.tar.gz";

/// A key of the stored data, as `expected.json` describes it.
#[derive(Deserialize)]
struct Known {
    bucket: String,
    key: String,
    /// Each value with the time at which it expires, or 0.
    values: Vec<(String, u64)>,
    /// The context of the last read.
    context: String,
}

fn known(home: &Path) -> Vec<Known> {
    let known: Vec<Known> = serde_json::from_slice(&std::fs::read(home.join("expected.json")).unwrap()).unwrap();
    assert_eq!(known.len(), 150);
    known
}

fn live(known: &[Known]) -> impl Iterator<Item = &Known> {
    known.iter().filter(|known| !known.values.is_empty())
}

async fn resume(archive: &str, shape: Shape) -> (Cluster, PathBuf) {
    let (cluster, home) = super::stored::resume(archive, Shape { partitions: 16, ..shape });
    cluster.all_serve().await;
    cluster.all_reach_each_other().await;
    (cluster, home)
}

/// The values of a key, each with the time at which it expires.
async fn read(cluster: &Cluster, known: &Known) -> Vec<(Bytes, u64)> {
    let options = GetOptions { timeout: Some(SOON), ..cluster.newest() };
    let read = cluster.client(0).get(&known.bucket, bytes(&known.key), options).await.unwrap();
    sorted(read.siblings.into_iter().map(|sibling| (sibling.value, sibling.expires_at_ms)))
}

/// Fails unless reads and the listing show exactly what is known.
async fn holds_exactly(cluster: &Cluster, known: &[Known]) {
    holds(cluster, known, Duration::ZERO).await;
}

/// The same, except that a value which expires may do so up to `delay_max` later.
async fn holds(cluster: &Cluster, known: &[Known], delay_max: Duration) {
    for known in known {
        let values = sorted(known.values.iter().map(|(value, expires_at_ms)| (bytes(value), *expires_at_ms)));
        let found = read(cluster, known).await;
        let is_same = |((value, at_ms), (known, known_ms)): (&(Bytes, u64), &(Bytes, u64))| {
            value == known && at_ms.checked_sub(*known_ms).is_some_and(|ms| Duration::from_millis(ms) <= delay_max)
        };
        let is_right = found.len() == values.len() && found.iter().zip(&values).all(is_same);
        assert!(is_right, "{} has {found:?} instead of {values:?}", known.key);
    }
    let (mut request, mut listed) = (ListRequest { all_buckets: true, ..ListRequest::default() }, Vec::new());
    loop {
        let page = cluster.client(0).list(request.clone()).await.unwrap();
        listed.extend(page.keys.into_iter().map(|listed| listed.key));
        if page.next_page_token.is_empty() {
            break;
        }
        request.page_token = page.next_page_token;
    }
    assert_eq!(sorted(listed.into_iter()), sorted(live(known).map(|known| bytes(&known.key))));
}

fn with_old_context(known: &Known) -> PutOptions {
    PutOptions { context: bytes(&known.context), timeout: Some(SOON), ..PutOptions::default() }
}

/// Fails unless a put with the old context replaces all that a key holds.
async fn old_contexts_replace(cluster: &Cluster, known: &[Known]) {
    let client = cluster.client(0);
    for known in known {
        client.put(&known.bucket, bytes(&known.key), "later", with_old_context(known)).await.unwrap();
        assert_eq!(read(cluster, known).await, [(Bytes::from("later"), 0)], "{}", known.key);
    }
}

#[tokio::test]
async fn a_move_that_was_stopped_ends_and_no_key_is_missing_before_or_after() {
    let (cluster, home) = resume(GROWN, Shape::of(4).with("--reap-after", "1s")).await;
    let known = known(&home);
    // Four copies are left to move, at 1 KiB a second. That takes some seconds, in which these reads run.
    holds_exactly(&cluster, &known).await;
    assert_eq!(cluster.settled().await.members.len(), 4);
    cluster.replicas_identical().await;
    holds_exactly(&cluster, &known).await;
    old_contexts_replace(&cluster, &known).await;
}

#[tokio::test]
async fn a_cluster_with_a_leader_serves_its_keys_and_compares_with_its_old_contexts() {
    let (cluster, home) = resume("led-0.2.0.tar.gz", Shape::led(3)).await;
    let known = known(&home);
    holds_exactly(&cluster, &known).await;
    old_contexts_replace(&cluster, &known).await;
    for known in live(&known) {
        let again = cluster.client(0).put(&known.bucket, bytes(&known.key), "too late", with_old_context(known)).await;
        assert_eq!(again.unwrap_err().code, ErrorCode::Conflict, "{}", known.key);
    }
}

#[tokio::test]
async fn its_export_imports_with_all_siblings_and_their_times_to_live() {
    let (home, cluster) = (unpack(GROWN), Cluster::start(Shape::of(3).with("--sloppy", "false")).await);
    cluster.all_reach_each_other().await;
    let mut import = Command::new(program("driftkv"));
    import.args(["import", "-f", "export.jsonl", "--endpoint", &cluster.nodes[0].client.to_string()]);
    let output = import.args(["--admin", &cluster.nodes[0].admin.to_string()]).current_dir(&home).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    // An import sends the time that a value has left, which counts from the arrival of the put.
    holds(&cluster, &known(home.path()), SOON).await;
}

#[tokio::test]
async fn a_start_that_is_refused_for_its_flags_converts_nothing() {
    let (home, mut cluster) = (unpack("led-0.2.0.tar.gz"), Cluster::launch(Shape::of(3)));
    let node = &mut cluster.nodes[0];
    node.member().await;
    node.kill();
    std::fs::remove_dir_all(&node.data).unwrap();
    std::fs::rename(home.path().join("n0"), &node.data).unwrap();
    node.start();
    assert!(node.ended(SOON).code() == Some(1) && node.log().contains("--mode is"), "{}", node.log());
    assert!(node.data.join("db").exists() && !node.data.join("LOCK").is_dir() && !node.data.join("log").exists());
}
