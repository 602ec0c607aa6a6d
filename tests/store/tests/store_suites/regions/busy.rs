//! A map that both regions increment without a pause must become small again after rollouts in both.
//! `MAP_ROLLOUTS` (3) says how often all nodes restart. `COUNTER_NODE` names another `driftkv-node` than that of this
//! build. Fifty rollouts make a map of 3 MB, which only a release build exchanges within one pause.

use std::time::Duration;

use driftkv_client::{Client, GetOptions, MapUpdate};
use driftkv_harness::cluster::{Cluster, Shape, eventually, within};
use driftkv_harness::regions::{delivered, start};
use driftkv_harness::workload::{Progress, Workload};

use super::patient;
use crate::maps::busy::largest_record_bytes;
use crate::storm::setting;

const COUNTERS: usize = 100;
const REAP_AFTER_SECONDS: u64 = 8;

async fn add_to_all(cluster: &Cluster, node: usize) {
    let all = (0..COUNTERS).fold(MapUpdate::new(), |all, player| all.add(format!("player{player}"), 1));
    cluster.client_of(node).update_map("b", "board", all, patient()).await.unwrap();
}

/// Returns how much it has added to each counter.
async fn keep_adding(client: Client, progress: Progress) -> [i64; COUNTERS] {
    let (mut counts, mut ticks) = ([0; COUNTERS], tokio::time::interval(Duration::from_millis(100)));
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    for player in (0..COUNTERS).cycle().take_while(|_| progress.is_running()) {
        ticks.tick().await;
        client.update_map("b", "board", MapUpdate::new().add(format!("player{player}"), 1), patient()).await.unwrap();
        counts[player] += 1;
    }
    counts
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leaderboard_of_two_regions_is_small_and_exact_after_rollouts() {
    let _alone = crate::HEAVY.lock().await;
    let shape = Shape::of(3).with("--reap-after", &format!("{REAP_AFTER_SECONDS}s")).with("--region-delay", "20ms");
    let shape = Shape { program: std::env::var_os("COUNTER_NODE").map(Into::into), ..shape };
    let (mut clusters, _link) = start(&shape, "b").await;
    let all_nodes = || (0..6).map(|turn| (turn % 2, turn / 2));
    for (side, node) in all_nodes() {
        add_to_all(&clusters[side], node).await;
    }
    delivered(&clusters).await;
    let first = largest_record_bytes(&clusters[0]).await;
    let writers = Workload::start(2, |side, progress| keep_adding(clusters[side].client(0), progress));
    let (rollouts, mut peak) = (setting("MAP_ROLLOUTS", 3), first);
    for (side, node) in (0..rollouts).flat_map(|_| all_nodes()) {
        clusters[side].nodes[node].stop();
        clusters[side].nodes[node].start();
        clusters[side].all_serve().await;
        add_to_all(&clusters[side], node).await;
        peak = largest_record_bytes(&clusters[side]).await.max(peak);
    }
    assert!(peak > 2.0 * first, "{peak} bytes leave nothing to prove");
    let last = within(Duration::from_secs(10 * REAP_AFTER_SECONDS), "the map is small", async || {
        let bytes = largest_record_bytes(&clusters[0]).await.max(largest_record_bytes(&clusters[1]).await);
        (bytes <= 2.0 * first).then_some(bytes)
    })
    .await;
    let mut sent = [6 * (1 + rollouts as i64); COUNTERS];
    for counts in writers.finish().await {
        sent.iter_mut().zip(counts).for_each(|(sum, more)| *sum += more);
    }
    println!("{first} bytes at first, up to {peak} during {rollouts} rollouts, and then {last}");
    for cluster in &clusters {
        eventually("the counts are exact", async || {
            let board = cluster.client(0).get_map("b", "board", GetOptions::default()).await.ok()?;
            (0..COUNTERS).all(|player| board.count(format!("player{player}")) == sent[player]).then_some(())
        })
        .await;
    }
}
