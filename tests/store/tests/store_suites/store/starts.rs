//! A start reads summaries in place of the sealed segments. What once relied on reading them still works.

use std::time::Duration;

use driftkv_harness::cluster::{Cluster, SOON, Shape, eventually, within};
use driftkv_harness::numbered::Keys;
use driftkv_harness::reaping::keys_stored;
use driftkv_harness::segments;

use super::{alone, read_bytes, seal, strict, unscrubbed};

driftkv_harness::in_both_modes!(tombstones_and_expiring_values_from_before_a_restart_are_reaped(3));

async fn holds(cluster: &Cluster, copies: usize) {
    let is_so = async || (keys_stored(cluster).await? == copies as u64).then_some(());
    within(Duration::from_secs(90), &format!("the hash trees have {copies} records"), is_so).await;
}

/// Restarts a node with `count` keys. Returns what it read until its hash trees were built, without the open
/// segment, and the size of the sealed ones.
async fn read_by_a_start(keys: Keys, count: usize) -> (usize, usize) {
    let mut cluster = Cluster::start(unscrubbed(alone())).await;
    keys.put_all(&cluster.client(0), 0..count, 0).await;
    let node = &mut cluster.nodes[0];
    assert!(node.stop().success());
    let sealed = segments::sealed(&node.data).iter().map(|segment| segment.end).sum();
    let open = segments::open(&node.data).unwrap().end;
    node.start();
    cluster.all_serve().await;
    holds(&cluster, count).await;
    let read = read_bytes(&cluster.nodes[0]);
    println!("a start read {read} bytes; the sealed segments have {sealed}, and the open one has {open}");
    keys.check_all(&cluster.client(0), (0..count).step_by(count / 100), 0).await;
    (read.saturating_sub(open), sealed)
}

#[tokio::test]
async fn a_start_and_its_hash_trees_read_at_most_a_twentieth_of_segments_with_values_of_a_kibibyte() {
    let _alone = crate::HEAVY.lock().await;
    let (read, sealed) = read_by_a_start(Keys::of("b", 1 << 10), 12_000).await;
    assert!(read * 20 <= sealed, "it read {read} of {sealed} bytes");
}

#[tokio::test]
async fn a_start_reads_next_to_nothing_of_large_values() {
    let (read, sealed) = read_by_a_start(Keys::of("b", 100_000), 300).await;
    assert!(read * 50 <= sealed, "it read {read} of {sealed} bytes");
}

async fn tombstones_and_expiring_values_from_before_a_restart_are_reaped(shape: Shape) {
    const COUNT: usize = 20;
    let mut cluster = Cluster::start(strict(shape)).await;
    cluster.all_reach_each_other().await;
    let client = cluster.client(0);
    let [deleted, expired, expiring, lasting] = ["deleted", "expired", "expiring", "lasting"].map(|b| Keys::of(b, 100));
    deleted.put_all(&client, 0..COUNT, 0).await;
    for number in 0..COUNT {
        deleted.delete(&client, number).await.unwrap();
    }
    for (keys, ttl_ms) in [(expired, 1), (lasting, 3_600_000), (expiring, 8_000)] {
        keys.put_all(&client.with_ttl(Duration::from_millis(ttl_ms)), 0..COUNT, 0).await;
    }
    cluster.replicas_identical().await;
    let others = seal(&cluster).await;
    holds(&cluster, 3 * (4 * COUNT + others)).await;

    cluster.nodes.iter_mut().for_each(|node| node.kill());
    cluster.nodes.iter_mut().for_each(|node| node.start_with(&["--reap-after", "1s"]));
    cluster.all_serve().await;
    holds(&cluster, 3 * (COUNT + others)).await;
    lasting.check_all(&cluster.client(0), 0..COUNT, 0).await;
}

#[tokio::test]
async fn a_restore_checks_every_segment() {
    let mut cluster = Cluster::start(unscrubbed(alone())).await;
    Keys::of("b", 20_000).put_all(&cluster.client(0), 0..60, 0).await;
    let node = &mut cluster.nodes[0];
    assert!(node.stop().success());
    let sealed = segments::sealed(&node.data);
    assert!(sealed.len() >= 4, "{sealed:?}");
    for (index, segment) in sealed.iter().enumerate() {
        let (at, said) = (segment.find(" 0000000>")[0], node.log().len());
        segment.flip(at);
        node.start_with(if index == 0 { &["--restore", "monday"] } else { &[] });
        assert!(!node.ended(SOON).success());
        let (log, name) = (node.log().split_off(said), segment.path.file_name().unwrap().to_str().unwrap());
        assert!([name, "damaged", "cannot be restored"].iter().all(|words| log.contains(words)), "{log}");
        segment.flip(at);
    }
    node.start();
    eventually("the mended copy is accepted", async || node.status().await.filter(|it| it.state == "restoring")).await;
}
