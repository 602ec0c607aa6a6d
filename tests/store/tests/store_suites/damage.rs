//! Proves that damage in a sealed segment costs a record at most, that other copies heal it, and that no node shows
//! a wrong or older value meanwhile.
//! It starts `driftkv-node` processes on loopback, and changes their files. Run it with `make test T=damage`.

mod sectors;

use std::fs;
use std::time::Duration;

use driftkv_harness::cluster::{Cluster, NodeProcess, Shape, eventually};
use driftkv_harness::numbered::{Keys, overwriting};
use driftkv_harness::regions;
use driftkv_harness::segments::{self, Segment};
use driftkv_proto::client::GetOptions;
use driftkv_proto::error::KvError;
use driftkv_proto::v1::{ErrorCode, ListRequest, ListedKey};

use crate::store::{alone, seal, strict};

driftkv_harness::in_both_modes!(
    flipped_bits_in_overwritten_values_on_two_nodes_are_compacted_away(3),
    one_stale_owner_does_not_heal_a_record_even_after_a_restart(3),
);

/// Keys that no test damages.
const OTHERS: Keys = Keys::of("others", 10_000);

/// The same shape with nodes that scrub from their start on.
fn scrubbed(shape: Shape) -> Shape {
    shape.with_variable("DRIFTKV_SCRUB_PAUSE_MS", "0")
}

async fn put(cluster: &Cluster, key: &'static str, value: &'static str) {
    cluster.client(0).put("b", key, value, overwriting()).await.unwrap();
}

/// One attempt to read the newest values through `node`.
async fn get(cluster: &Cluster, node: usize, key: &'static str) -> Result<Vec<bytes::Bytes>, KvError> {
    let options = GetOptions { timeout: Some(Duration::from_secs(2)), ..cluster.newest() };
    let read = cluster.client_of(node).once().get("b", key, options).await?;
    Ok(read.siblings.into_iter().map(|sibling| sibling.value).collect())
}

/// Flips a bit wherever `text` stands in the sealed segments of a stopped node, and returns these.
fn flip(node: &NodeProcess, text: &str) -> Vec<Segment> {
    let places = segments::places(&node.data, text);
    assert!(!places.is_empty(), "no sealed segment of {} has {text}", node.name);
    places.iter().for_each(|(segment, at)| segment.flip(at + 2));
    places.into_iter().map(|(segment, _)| segment).collect()
}

async fn are_compacted(damaged: &[Segment]) {
    for segment in damaged {
        eventually(&format!("{segment:?} is compacted away"), async || segment.is_compacted().then_some(())).await;
    }
}

/// What one node's own disk has in a bucket. Waits until the node can read all of it.
async fn held_by(cluster: &Cluster, node: usize, bucket: &str) -> Vec<ListedKey> {
    let first =
        ListRequest { bucket: bucket.to_owned(), with_values: true, this_node_only: true, ..Default::default() };
    let (client, mut request, mut held) = (cluster.client_of(node), first, Vec::new());
    loop {
        let list = async || client.list(request.clone()).await.inspect_err(|error| println!("{error}")).ok();
        let page = eventually("the node lists its own keys", list).await;
        held.extend(page.keys);
        if page.next_page_token.is_empty() {
            return held;
        }
        request.page_token = page.next_page_token;
    }
}

/// Whether the node has logged a warning or an error with these words.
fn has_warned(node: &NodeProcess, words: &str) -> bool {
    node.log().lines().any(|line| (line.contains("WARN") || line.contains("ERROR")) && line.contains(words))
}

async fn flipped_bits_in_overwritten_values_on_two_nodes_are_compacted_away(shape: Shape) {
    let mut cluster = Cluster::start(scrubbed(strict(shape))).await;
    cluster.all_reach_each_other().await;
    let old = [("a", "OLD-VALUE-OF-A"), ("b", "OLD-VALUE-OF-B")];
    for (key, value) in old {
        put(&cluster, key, value).await;
    }
    cluster.replicas_identical().await;
    OTHERS.put_all(&cluster.client(0), 0..60, 0).await;
    for (key, _) in old {
        put(&cluster, key, "new").await;
    }
    cluster.replicas_identical().await;
    cluster.nodes.iter_mut().for_each(|node| assert!(node.stop().success()));
    let damaged = [0, 1].map(|node| flip(&cluster.nodes[node], old[node].1)).concat();

    cluster.nodes.iter_mut().for_each(NodeProcess::start);
    cluster.all_serve().await;
    are_compacted(&damaged).await;
    OTHERS.check_all(&cluster.client(2), 0..60, 0).await;
    for node in 0..2 {
        let held = held_by(&cluster, node, "b").await;
        assert!(held.len() == 2 && held.iter().all(|listed| listed.values == ["new"]), "{held:?}");
        assert!(has_warned(&cluster.nodes[node], "damaged"));
    }
}

async fn one_stale_owner_does_not_heal_a_record_even_after_a_restart(shape: Shape) {
    let mut cluster = Cluster::start(scrubbed(strict(shape))).await;
    cluster.all_reach_each_other().await;
    put(&cluster, "k", "STALE").await;
    put(&cluster, "sound", "v").await;
    cluster.replicas_identical().await;
    assert!(cluster.nodes[2].stop().success());
    put(&cluster, "k", "THE-NEWEST-VALUE").await;
    seal(&cluster).await;
    cluster.nodes[..2].iter_mut().for_each(NodeProcess::kill);
    let damaged = flip(&cluster.nodes[0], "THE-NEWEST-VALUE");

    cluster.nodes[2].start();
    for _ in 0..2 {
        cluster.nodes[0].kill();
        cluster.nodes[0].start();
        cluster.all_serve().await;
        cluster.all_reach_each_other().await;
        // After this, only the node's own note says that it had a newer value.
        are_compacted(&damaged).await;
        for node in [0, 2] {
            assert_eq!(
                eventually("other keys are read", async || get(&cluster, node, "sound").await.ok()).await,
                ["v"]
            );
            let read = get(&cluster, node, "k").await;
            assert!(read.is_err(), "the only good copy is away, but n{node} answers {read:?}");
        }
    }

    cluster.nodes[1].start();
    let read = eventually("the key is read", async || get(&cluster, 0, "k").await.ok()).await;
    assert_eq!(read, ["THE-NEWEST-VALUE"]);
    cluster.replicas_identical().await;
    for node in 0..3 {
        let held = held_by(&cluster, node, "b").await;
        assert!(held.iter().any(|listed| listed.key == "k" && listed.values == read), "{held:?}");
    }
}

#[tokio::test]
async fn a_single_node_says_that_a_value_or_a_tombstone_is_damaged_and_serves_its_other_keys() {
    let mut cluster = Cluster::start(scrubbed(alone())).await;
    for key in ["overwritten", "A-DELETED-KEY"] {
        put(&cluster, key, "older").await;
    }
    OTHERS.put_all(&cluster.client(0), 0..30, 0).await;
    put(&cluster, "overwritten", "THE-NEWEST-VALUE").await;
    cluster.client(0).delete("b", "A-DELETED-KEY", overwriting()).await.unwrap();
    OTHERS.put_all(&cluster.client(0), 30..60, 0).await;
    seal(&cluster).await;
    assert!(cluster.nodes[0].stop().success());
    let mut damaged = flip(&cluster.nodes[0], "THE-NEWEST-VALUE");
    let (segment, tombstone) = segments::places(&cluster.nodes[0].data, "A-DELETED-KEY").pop().unwrap();
    segment.flip(tombstone);
    damaged.push(segment);

    for _ in 0..2 {
        cluster.nodes[0].kill();
        cluster.nodes[0].start();
        cluster.all_serve().await;
        for key in ["overwritten", "A-DELETED-KEY"] {
            let error = get(&cluster, 0, key).await.unwrap_err();
            assert_eq!(error.code, ErrorCode::QuorumNotReached, "{error}");
            assert!(error.message.contains("damaged") && error.message.contains("driftkv damage"), "{error}");
        }
        are_compacted(&damaged).await;
        OTHERS.check_all(&cluster.client(0), 0..60, 0).await;
        put(&cluster, "more", "v").await;
    }
}

/// Harms the log of a running node, and waits until it warns of the file whose name `harm` returns.
async fn noticed(harm: impl FnOnce(&NodeProcess, &Segment) -> String) -> Cluster {
    let cluster = Cluster::start(scrubbed(alone())).await;
    OTHERS.put_all(&cluster.client(0), 0..60, 0).await;
    let node = &cluster.nodes[0];
    let name = harm(node, segments::sealed(&node.data).first().expect("a sealed segment"));
    eventually(&format!("the node warns of {name}"), async || has_warned(node, &name).then_some(())).await;
    cluster
}

fn name(segment: &Segment) -> String {
    segment.path.file_stem().unwrap().to_str().unwrap().to_owned() + ".s"
}

async fn restarts_with_all_keys(mut cluster: Cluster) {
    cluster.nodes[0].kill();
    cluster.nodes[0].start();
    cluster.all_serve().await;
    OTHERS.check_all(&cluster.client(0), 0..60, 0).await;
}

#[tokio::test]
async fn scrubbing_notices_a_damaged_header_which_costs_nothing() {
    let harm = |_: &NodeProcess, oldest: &Segment| {
        oldest.flip(100);
        name(oldest)
    };
    restarts_with_all_keys(noticed(harm).await).await;
}

#[tokio::test]
async fn scrubbing_notices_a_deleted_segment() {
    noticed(|_, oldest| fs::remove_file(&oldest.path).map(|()| name(oldest)).unwrap()).await;
}

#[tokio::test]
async fn scrubbing_notices_a_deleted_anchor() {
    noticed(|node, _| fs::remove_file(node.data.join("log/anchor")).map(|()| "anchor".to_owned()).unwrap()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn shared_keys_heal_from_another_region_however_many_others_are_lost() {
    let (mut clusters, _link) = regions::start(&scrubbed(alone()), "shared").await;
    let (client, keys) = (clusters[0].client(0), Vec::from_iter((0..30).map(|number| format!("key-{number}"))));
    for key in &keys {
        client.put("shared", key.clone(), "IN-BOTH-REGIONS", overwriting()).await.unwrap();
    }
    Keys::of("ONLY-HERE", 10).put_all(&client, 0..2_500, 0).await;
    regions::delivered(&clusters).await;
    seal(&clusters[0]).await;
    clusters[1].nodes[0].kill();
    let node = &mut clusters[0].nodes[0];
    assert!(node.stop().success());
    let damaged = [flip(node, "IN-BOTH-REGIONS"), flip(node, "ONLY-HERE")].concat();
    // Compaction may have moved some of the keys to the open segment, which has a summary after a stop.
    let open = segments::open(&node.data).unwrap();
    ["IN-BOTH-REGIONS", "ONLY-HERE"].iter().flat_map(|text| open.find(text)).for_each(|at| open.flip(at + 2));
    node.start();
    are_compacted(&damaged).await;
    let is_lost = async || (node.status().await?.store?.keys_lost == 2_530).then_some(());
    eventually("no key has a good copy in this region", is_lost).await;

    clusters[1].nodes[0].start();
    for key in keys {
        let read = async || client.once().get("shared", key.clone(), GetOptions::default()).await.ok();
        assert_eq!(eventually("the key heals", read).await.siblings[0].value, "IN-BOTH-REGIONS");
    }
}
