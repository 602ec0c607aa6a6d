//! Starts nodes on what release 0.3.0 stored: logs of format 3 that end as after a crash, with and without a leader.
//! They hold maps, counters with several writers, and values that expire. Also imports its export.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use bytes::Bytes;
use driftkv_client::v1::{ListRequest, ReadMode};
use driftkv_client::{Bucket, GetOptions, MapUpdate};
use driftkv_harness::binaries::program;
use driftkv_harness::cluster::{Cluster, SOON, Shape, unpack};
use serde::Deserialize;

const MERGED: &str = "merged-0.3.0.tar.gz";
const ORDERED: &str = "ordered-0.3.0.tar.gz";
const SESSIONS: &str = "sessions,conflicts=last-write-wins";

/// The map of a key in the bucket `carts`, and its value in `sessions`. `expected.json` lists them from `k0` on.
#[derive(Debug, PartialEq, Deserialize)]
struct Known {
    fields: BTreeMap<String, String>,
    counts: BTreeMap<String, i64>,
    session: Option<String>,
}

fn known(home: &Path) -> Vec<Known> {
    let known: Vec<Known> = serde_json::from_slice(&std::fs::read(home.join("expected.json")).unwrap()).unwrap();
    assert_eq!(known.len(), 60);
    known
}

fn text(bytes: &Bytes) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

fn bucket(cluster: &Cluster, name: &str) -> Bucket {
    let nodes = driftkv_client::connect(&cluster.nodes[0].client.to_string()).unwrap();
    nodes.bucket(name).with_read_mode(ReadMode::Monotonic).with_timeout(SOON)
}

/// Fails unless reads and listings show exactly what is known.
async fn holds(cluster: &Cluster, known: &[Known]) {
    let (carts, sessions) = (bucket(cluster, "carts"), bucket(cluster, "sessions"));
    let (mut maps, mut values) = (BTreeSet::new(), BTreeSet::new());
    for (number, known) in known.iter().enumerate() {
        let key = format!("k{number}");
        let map = carts.map(&key).get().await.unwrap();
        let found = Known {
            fields: map.fields.iter().map(|(name, value)| (text(name), text(value))).collect(),
            counts: map.counts.iter().map(|(name, count)| (text(name), *count)).collect(),
            session: sessions.get(&key).await.unwrap().as_ref().map(text),
        };
        assert_eq!(found, *known, "{key}");
        values.extend(known.session.is_some().then(|| key.clone()));
        maps.insert(key);
    }
    assert_eq!(listed(cluster, "carts").await, maps);
    assert_eq!(listed(cluster, "sessions").await, values);
}

async fn listed(cluster: &Cluster, bucket: &str) -> BTreeSet<String> {
    let mut request = ListRequest { bucket: bucket.to_owned(), with_maps: true, ..ListRequest::default() };
    let mut keys = BTreeSet::new();
    loop {
        let page = cluster.client(0).list(request.clone()).await.unwrap();
        keys.extend(page.keys.iter().map(|listed| text(&listed.key)));
        if page.next_page_token.is_empty() {
            return keys;
        }
        request.page_token = page.next_page_token;
    }
}

/// Fails unless all that every third key holds expires, and nothing else does.
async fn times_to_live_remain(cluster: &Cluster, known: &[Known]) {
    let (client, options) = (cluster.client(0), GetOptions { timeout: Some(SOON), ..cluster.newest() });
    for number in 0..known.len() {
        let key = format!("k{number}");
        let map = client.get_map("carts", key.clone(), options.clone()).await.unwrap();
        let value = client.get("sessions", key.clone(), options.clone()).await.unwrap();
        let of_map = map.entries.iter().map(|entry| entry.expires_at_ms);
        for at_ms in of_map.chain(value.siblings.iter().map(|sibling| sibling.expires_at_ms)) {
            assert_eq!(at_ms > 0, number.is_multiple_of(3), "{key}");
        }
    }
}

/// Goes on counting, removing and replacing, and notes that in `known`.
async fn change(cluster: &Cluster, known: &mut [Known]) {
    let (carts, sessions) = (bucket(cluster, "carts"), bucket(cluster, "sessions"));
    for (number, known) in known.iter_mut().enumerate().step_by(7) {
        let key = format!("k{number}");
        carts.map(&key).change(MapUpdate::new().add("apples", 10).remove("only1")).await.unwrap();
        *known.counts.entry("apples".to_owned()).or_default() += 10;
        known.counts.remove("only1");
        sessions.put(&key, "later").await.unwrap();
        known.session = Some("later".to_owned());
    }
}

async fn serves_and_goes_on(archive: &str, shape: Shape) {
    let (mut cluster, home) = super::stored::resume(archive, Shape { partitions: 16, ..shape });
    let mut known = known(&home);
    cluster.all_serve().await;
    cluster.all_reach_each_other().await;
    holds(&cluster, &known).await;
    times_to_live_remain(&cluster, &known).await;
    change(&cluster, &mut known).await;
    holds(&cluster, &known).await;
    // Each log now has parts of both formats.
    cluster.nodes.iter_mut().for_each(|node| node.kill());
    cluster.nodes.iter_mut().for_each(|node| node.start());
    cluster.all_serve().await;
    cluster.all_reach_each_other().await;
    holds(&cluster, &known).await;
    cluster.replicas_identical().await;
}

#[tokio::test]
async fn a_leaderless_cluster_serves_its_maps_and_values_and_goes_on_counting() {
    serves_and_goes_on(MERGED, Shape::of(4).with("--bucket", SESSIONS)).await;
}

#[tokio::test]
async fn a_cluster_with_a_leader_serves_its_maps_and_values_and_goes_on_counting() {
    serves_and_goes_on(ORDERED, Shape::led(3)).await;
}

#[tokio::test]
async fn its_export_imports_with_all_maps_and_their_times_to_live() {
    let shape = Shape::of(3).with("--sloppy", "false").with("--bucket", SESSIONS);
    let (home, cluster) = (unpack(MERGED), Cluster::start(shape).await);
    cluster.all_reach_each_other().await;
    let mut import = Command::new(program("driftkv"));
    import.args(["import", "-f", "export.jsonl", "--endpoint", &cluster.nodes[0].client.to_string()]);
    let output = import.args(["--admin", &cluster.nodes[0].admin.to_string()]).current_dir(&home).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let known = known(home.path());
    holds(&cluster, &known).await;
    times_to_live_remain(&cluster, &known).await;
}
