//! Each crash leaves a per-actor count in a counter. When the counter pauses, reaping must make it small again.
//! `COUNTER_INCREMENTS` (1500) and `COUNTER_CRASHES` (15) say how much happens before. `COUNTER_NODE` names
//! another `driftkv-node` than that of this build, because a million increments want a release build.

use std::cell::Cell;
use std::fs;

use driftkv_client::{Client, Connector, PutOptions, Session};
use driftkv_core::id::Key;
use driftkv_core::store::{Space, Store};
use driftkv_harness::cluster::{Cluster, NodeProcess, SOON, Shape, eventually, within};
use driftkv_harness::page;
use driftkv_node::store::dir::DataDir;
use driftkv_node::store::disk::{self, Limits};
use driftkv_node::store::progress::Progress;
use futures_util::future::join_all;

use super::{BUCKET, add, named, read, start, update};
use crate::members::snapshot;
use crate::storm::setting;

const KEY: &str = "hits";
const WORKERS: usize = 24;
/// So many increments are in doubt after each crash. Every later update carries their provisional increments, so more would be slow.
const WORKERS_AT_VICTIM: usize = 2;
const BYTES_MAX: usize = 1_024;

#[tokio::test]
async fn a_counter_that_pauses_after_many_crashes_is_smaller_than_a_kibibyte() {
    let _alone = crate::HEAVY.lock().await;
    let (increments, crashes) = (setting("COUNTER_INCREMENTS", 1_500), setting("COUNTER_CRASHES", 15));
    let program = std::env::var_os("COUNTER_NODE").map(Into::into);
    let mut cluster = start(Shape { program, ..Shape::of(3) }).await;
    for crash in 0..crashes {
        let share = increments * (crash + 1) / crashes - increments * crash / crashes;
        count_through_a_crash(&mut cluster, share, crash as usize % 3).await;
    }
    cluster.replicas_identical().await;
    let before = record_bytes(&cluster.nodes[0]);
    assert!(before > BYTES_MAX, "{before} bytes leave nothing to prove");
    for node in &mut cluster.nodes {
        node.stop();
        node.start_with(&["--reap-after", "1s"]);
    }
    cluster.all_serve().await;
    let after = within(3 * SOON, "the counter is small at all nodes", async || {
        // A copy makes its node stand still, so none is made before there is reason to look.
        has_combined(&cluster).await.then_some(())?;
        cluster.nodes.iter().map(record_bytes).max().filter(|bytes| *bytes < BYTES_MAX)
    })
    .await;
    println!("after {increments} increments and {crashes} crashes: {before} bytes, and {after} after a pause");
    assert_eq!(read(&cluster, KEY).await.count(""), increments as i64);
    assert_eq!(update(&cluster.client(0), KEY, add("", 1)).await.count(""), increments as i64 + 1);
}

/// Adds `share` through all nodes, and kills the node `victim` in the middle of that.
async fn count_through_a_crash(cluster: &mut Cluster, share: u64, victim: usize) {
    let mut sessions = Vec::new();
    for node in &cluster.nodes {
        sessions.push(Connector::default().session(&node.client.to_string(), WORKERS).await.unwrap());
    }
    let (client, left) = (cluster.client((victim + 1) % 3), Cell::new(share));
    let work = async |worker: usize| {
        while left.get() > 0 {
            left.set(left.get() - 1);
            let first = if worker < WORKERS_AT_VICTIM { victim } else { victim + 1 + worker % 2 };
            let mut open = sessions.iter().cycle().skip(first).take(3).filter(|session| !session.is_closed());
            increment(open.next().expect("only one node is killed"), &client).await;
        }
    };
    let crash = async {
        while left.get() > share / 2 {
            let before = left.get();
            eventually("more increments are sent", async || (left.get() < before).then_some(())).await;
        }
        cluster.nodes[victim].kill();
        cluster.nodes[victim].start();
    };
    tokio::join!(join_all((0..WORKERS).map(work)), crash);
    cluster.all_serve().await;
    cluster.all_reach_each_other().await;
}

async fn increment(session: &Session, client: &Client) {
    let options = named(SOON);
    if let Err(error) = session.update_map(BUCKET, KEY, add("", 1), options.clone()).await {
        let again = PutOptions { is_retry: error.maybe_applied, ..options };
        client.update_map(BUCKET, KEY, add("", 1), again).await.unwrap();
    }
}

/// Whether a node has combined tallies, and one has dropped their writers.
async fn has_combined(cluster: &Cluster) -> bool {
    let (mut has_combined, mut has_dropped) = (false, false);
    for node in &cluster.nodes {
        let (_, metrics) = page::get(node.metrics, "/metrics").await.unwrap();
        has_combined |= metrics.contains("driftkv_events_total{event=\"tallies_combined\"}");
        has_dropped |= node.status().await.and_then(|status| status.reaping).is_some_and(|it| it.writers_dropped > 0);
    }
    has_combined && has_dropped
}

/// The size of the counter's record, read from a copy of the node's directory.
fn record_bytes(node: &NodeProcess) -> usize {
    snapshot(node);
    let copy = node.data.with_extension("copy");
    let dir = DataDir::open(&copy).unwrap();
    let (store, _syncer) = disk::open(&dir, Limits::default(), &Progress::default()).unwrap();
    let record = store.get(Space::Data, &Key::map(BUCKET, KEY).storage_key()).unwrap().expect("the counter");
    fs::remove_dir_all(copy).unwrap();
    record.len()
}
