//! Each crash leaves a tally in a counter. When the counter pauses, reaping must make it small again.
//! `COUNTER_INCREMENTS` (1500) and `COUNTER_CRASHES` (15) say how much happens before. `COUNTER_NODE` names
//! another `driftkv-node` than that of this build, because a million increments want a release build.

use std::cell::Cell;
use std::fs;

use driftkv_client::{Client, Connector, PutOptions, Session};
use driftkv_core::id::Key;
use driftkv_core::store::{Space, Store};
use driftkv_node::store::dir::DataDir;
use driftkv_node::store::disk::{self, Limits};
use driftkv_node::store::progress::Progress;
use driftkv_tests::cluster::{Cluster, NodeProcess, SOON, Shape, eventually, within};
use driftkv_tests::page::Page;
use futures_util::future::join_all;

use super::{BUCKET, add, named, read, start, update};
use crate::members::snapshot;
use crate::storm::setting;

const KEY: &str = "hits";
const WORKERS: usize = 24;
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
        let mut largest = 0;
        for (index, node) in cluster.nodes.iter().enumerate() {
            let combined = Page::fetch(&cluster, index).await.sum("driftkv_events_total", &["tallies_combined"]);
            largest = (combined > 0.0).then(|| record_bytes(node))?.max(largest);
        }
        (largest < BYTES_MAX).then_some(largest)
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
            let mut open = sessions.iter().cycle().skip(worker).take(3).filter(|session| !session.is_closed());
            increment(open.next().expect("only one node is killed"), &client).await;
        }
    };
    let crash = async {
        eventually("half of the increments are sent", async || (left.get() <= share / 2).then_some(())).await;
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
