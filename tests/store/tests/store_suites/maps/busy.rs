//! Each restart leaves a per-actor count in each counter. A map that is never idle must become small again all the same.
//! `MAP_ROLLOUTS` (6) says how often all nodes restart.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use driftkv_client::MapUpdate;
use driftkv_harness::cluster::{Cluster, Shape, eventually, within};
use driftkv_harness::page::Page;
use driftkv_harness::workload::Workload;

use super::{read, start, update};
use crate::storm::setting;

const COUNTERS: usize = 100;
const REAP_AFTER_SECONDS: u64 = 8;

pub async fn largest_record_bytes(cluster: &Cluster) -> f64 {
    let mut largest = 0.0;
    for node in 0..3 {
        largest = Page::fetch(cluster, node).await.sum("driftkv_largest_record_bytes", &[]).max(largest);
    }
    largest
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leaderboard_that_never_pauses_is_small_and_exact_after_rollouts() {
    let _alone = crate::HEAVY.lock().await;
    let mut cluster = start(Shape::of(3).with("--reap-after", &format!("{REAP_AFTER_SECONDS}s"))).await;
    let count = AtomicI64::new(0);
    let all = || (0..COUNTERS).fold(MapUpdate::new(), |all, player| all.add(format!("player{player}"), 1));
    let increment = async |cluster: &Cluster, node| {
        update(&cluster.client_of(node), "board", all()).await;
        count.fetch_add(1, Ordering::Relaxed);
    };
    for node in 0..3 {
        increment(&cluster, node).await;
    }
    let first = largest_record_bytes(&cluster).await;
    let writers = Workload::start(3, |node, progress| {
        let client = cluster.client(node);
        async move {
            let mut counts = [0; COUNTERS];
            for player in (0..COUNTERS).cycle().take_while(|_| progress.is_running()) {
                update(&client, "board", MapUpdate::new().add(format!("player{player}"), 1)).await;
                counts[player] += 1;
            }
            counts
        }
    });
    let (rollouts, mut peak) = (setting("MAP_ROLLOUTS", 6), first);
    for node in (0..3).cycle().take(3 * rollouts as usize) {
        cluster.nodes[node].stop();
        cluster.nodes[node].start();
        cluster.all_serve().await;
        increment(&cluster, node).await;
        peak = largest_record_bytes(&cluster).await.max(peak);
    }
    assert!(peak > 3.0 * first, "{peak} bytes leave nothing to prove");
    let last = within(Duration::from_secs(3 * REAP_AFTER_SECONDS), "the map is small", async || {
        Some(largest_record_bytes(&cluster).await).filter(|bytes| *bytes <= 3.0 * first)
    })
    .await;
    let mut sent = [count.load(Ordering::Relaxed); COUNTERS];
    for counts in writers.finish().await {
        sent.iter_mut().zip(counts).for_each(|(sum, more)| *sum += more);
    }
    println!("{first} bytes at first, up to {peak} during {rollouts} rollouts, and then {last}");
    eventually("the counts are exact", async || {
        let board = read(&cluster, "board").await;
        (0..COUNTERS).all(|player| board.count(format!("player{player}")) == sent[player]).then_some(())
    })
    .await;
}
