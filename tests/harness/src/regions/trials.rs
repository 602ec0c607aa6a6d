//! What two regions must get through. Each trial panics if a request fails or a write is lost, and returns its figures.

use std::time::{Duration, Instant};

use driftkv_proto::client::{GetOptions, MapUpdate, PutOptions};
use driftkv_proto::v1::{EditLayoutRequest, Member};

use super::{Link, PRIVATE, delivered, start, states_sent};
use crate::cluster::{Cluster, SOON, Shape, eventually, within};
use crate::numbered::Keys;
use crate::reaping::keys_stored;

/// The keys of the bucket that the trials share.
pub const SHARED: Keys = Keys::of("shared", 1_024);
const LOCAL: Keys = Keys::of(PRIVATE, 100);

/// What it has taken to bring a region up to date.
#[derive(Clone, Copy, Debug)]
pub struct CatchUp {
    /// The states that have crossed, divided by the keys that the regions lacked.
    pub states_per_key: f64,
    /// All bytes that have crossed in either direction, divided by those of these keys and their values.
    pub bytes_per_byte: f64,
    /// Until no node had anything left to send.
    pub took: Duration,
}

fn catch_up(keys: usize, states: u64, bytes: u64, began: Instant) -> CatchUp {
    let bytes_per_byte = bytes as f64 / (keys * (SHARED.key_bytes + SHARED.value_bytes)) as f64;
    CatchUp { states_per_key: states as f64 / keys as f64, bytes_per_byte, took: began.elapsed() }
}

/// Cuts two regions apart for at least `length`. Each overwrites `keys` of its own again and again and counts, while it
/// restarts, adds and replaces a node, and reaps a bucket that it does not share.
pub async fn cut(shape: &Shape, keys: usize, length: Duration) -> CatchUp {
    let (mut clusters, link) = start(&shape.clone().with("--reap-after", "1s"), SHARED.bucket).await;
    link.set_cut(true);
    let (began, mut version) = (Instant::now(), 0);
    while version < 4 || began.elapsed() < length {
        version += 1;
        for (side, cluster) in clusters.iter_mut().enumerate() {
            SHARED.put_all(&cluster.client(0), side * keys..(side + 1) * keys, version).await;
            let counted =
                cluster.client(0).update_map(SHARED.bucket, "hits", MapUpdate::new().add("", 1), patient()).await;
            counted.expect("an increment");
            upkeep(cluster, version, keys).await;
        }
    }
    link.follow(&clusters);
    let states = async || states_sent(&clusters[0]).await + states_sent(&clusters[1]).await;
    let (before, healed) = ((states().await, link.bytes()), Instant::now());
    link.set_cut(false);
    delivered(&clusters).await;
    let figures = catch_up(2 * keys, states().await - before.0, link.bytes() - before.1, healed);
    for cluster in &clusters {
        SHARED.check_all(&cluster.client(0), 0..2 * keys, version).await;
        let options = GetOptions { timeout: Some(SOON), ..GetOptions::default() };
        let hits = cluster.client(0).get_map(SHARED.bucket, "hits", options).await.expect("a read");
        assert_eq!(hits.count(""), 2 * version as i64);
    }
    assert!(!link.has_leaked(), "a bucket that is not shared has crossed");
    figures
}

fn patient() -> PutOptions {
    PutOptions { timeout: Some(SOON), ..PutOptions::default() }
}

/// What a region does alone in the first steps of a cut.
async fn upkeep(cluster: &mut Cluster, step: usize, keys: usize) {
    match step {
        1 => {
            cluster.nodes[1].kill();
            cluster.nodes[1].start();
            cluster.all_serve().await;
        }
        2 => {
            let newcomers = vec![cluster.start_another().await];
            cluster.change(EditLayoutRequest { newcomers, ..EditLayoutRequest::default() }).await;
            cluster.settled().await;
        }
        3 => {
            let lost = cluster.nodes[2].member().await;
            cluster.nodes[2].kill();
            let newcomers = vec![Member { name: lost.name, ..cluster.start_another().await }];
            cluster.change(EditLayoutRequest { lost: vec![lost.incarnation], newcomers, ..Default::default() }).await;
            cluster.settled().await;
        }
        4 => {
            LOCAL.put_all(&cluster.client(0), 0..10, 1).await;
            for number in 0..10 {
                LOCAL.delete(&cluster.client(0), number).await.expect("a delete");
            }
            // The one more key is the counter.
            let is_reaped = async || (keys_stored(cluster).await? == 3 * (keys as u64 + 1)).then_some(());
            within(2 * SOON, "the keys that are not shared are reaped", is_reaped).await;
        }
        _ => {}
    }
}

/// Links an empty region to one with `keys`, which takes further puts meanwhile. One of its nodes is killed halfway.
pub async fn fill(shape: &Shape, keys: usize) -> CatchUp {
    let mut clusters = [Cluster::start(shape.clone()).await, Cluster::start(shape.clone()).await];
    let client = clusters[0].client(0);
    SHARED.put_all(&client, 0..keys, 1).await;
    LOCAL.put_all(&client, 0..100, 1).await;
    let (link, began) = (Link::declare(clusters.each_ref(), SHARED.bucket).await, Instant::now());
    let (mut written, mut states_of_killed) = (keys, None);
    while keys_stored(&clusters[1]).await.unwrap_or(0) < 3 * keys as u64 * 9 / 10 {
        SHARED.put_all(&client, written..written + 10, 1).await;
        written += 10;
        if states_of_killed.is_none() && states_sent(&clusters[0]).await >= keys as u64 / 3 {
            let before = states_sent(&clusters[0]).await;
            clusters[0].nodes[1].kill();
            states_of_killed = Some(before.saturating_sub(states_sent(&clusters[0]).await));
            clusters[0].nodes[1].start();
            clusters[0].all_serve().await;
        }
    }
    delivered(&clusters).await;
    let states = states_of_killed.unwrap_or(0) + states_sent(&clusters[0]).await + states_sent(&clusters[1]).await;
    let figures = catch_up(written, states, link.bytes(), began);
    SHARED.check_all(&clusters[1].client(0), 0..written, 1).await;
    assert!(!link.has_leaked(), "a bucket that is not shared has crossed");
    figures
}

/// Deletes `keys` that both regions have. Returns how long after the last delete they have left all disks.
pub async fn reap(clusters: &[Cluster; 2], keys: usize, limit: Duration) -> Duration {
    SHARED.put_all(&clusters[0].client(0), 0..keys, 1).await;
    delivered(clusters).await;
    for number in 0..keys {
        SHARED.delete(&clusters[number % 2].client(0), number).await.expect("a delete");
    }
    let began = Instant::now();
    for cluster in clusters {
        within(limit, "the deleted keys are reaped", async || (keys_stored(cluster).await? == 0).then_some(())).await;
    }
    began.elapsed()
}

/// Waits until all nodes of a cluster find the other region unreachable.
pub async fn unreachable(cluster: &Cluster) {
    eventually("the other region is unreachable", async || {
        super::statuses(cluster).await?.iter().all(|status| !status.is_reachable).then_some(())
    })
    .await;
}
