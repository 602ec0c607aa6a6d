//! The calls for maps as an application makes them, in a healthy cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use driftkv_client::v1::{ErrorCode, ListRequest};
use driftkv_client::{Connector, GetOptions, MapUpdate, PutOptions};
use driftkv_harness::cluster::{Cluster, SOON, Shape, eventually};
use driftkv_harness::page::Page;
use futures_util::future::join_all;

use super::{BUCKET, add, list, named, patient, read, start, text, update};

const HOUR: Duration = Duration::from_secs(3_600);
const COUNT_MAX: i64 = 1 << 53;

#[tokio::test]
async fn maps_work_without_a_leader() {
    // One of four nodes does not own a key, and forwards its updates.
    everything(Shape::of(4).with("--sloppy", "false")).await;
}

#[tokio::test]
async fn maps_work_under_a_leader_whose_counts_are_exact() {
    let cluster = everything(Shape::led(3)).await;
    let next = async |number: usize| update(&cluster.client_of(number % 3), "numbers", add("", 1)).await.count("");
    let numbers: BTreeSet<i64> = join_all((0..30).map(next)).await.into_iter().collect();
    assert_eq!(numbers, (1..=30).collect());
}

/// The parts share one cluster, because starting it takes longer than they do.
async fn everything(shape: Shape) -> Cluster {
    let cluster = start(shape.with("--names-max", "4").with("--value-bytes-max", "2048")).await;
    listings_show_maps_on_request(&cluster).await;
    every_node_changes_a_map_and_leaves_the_value_of_its_key_alone(&cluster).await;
    a_retry_counts_once_at_every_node(&cluster).await;
    a_session_has_both_calls(&cluster).await;
    limits_refuse_whole_updates(&cluster).await;
    entries_expire_one_by_one(&cluster).await;
    let page = Page::fetch(&cluster, 0).await;
    for labels in [["\"update\"", "\"ok\""], ["\"get_map\"", "\"ok\""], ["\"update\"", "\"too_large\""]] {
        assert!(page.sum("driftkv_operations_total", &labels) > 0.0, "{labels:?}");
    }
    cluster
}

async fn listings_show_maps_on_request(cluster: &Cluster) {
    let client = cluster.client(0);
    update(&client, "both", add("n", 3).put("f", "v")).await;
    update(&client, "map", add("", 1)).await;
    update(&client, "emptied", add("", 1)).await;
    update(&client, "emptied", MapUpdate::clear()).await;
    for (bucket, key) in [(BUCKET, "both"), (BUCKET, "value"), ("plain", "k")] {
        client.put(bucket, key, "v", patient()).await.unwrap();
    }
    let shown = async |request: ListRequest| {
        let line = |listed: driftkv_client::v1::ListedKey| {
            let kind = if listed.is_map { "map" } else { "value" };
            format!(
                "{}/{} {kind} {}{}",
                listed.bucket,
                listed.key.escape_ascii(),
                listed.values.len(),
                text(&listed.entries)
            )
        };
        list(&client, request).await.map(|keys| keys.into_iter().map(line).collect::<Vec<_>>())
    };
    let keys = ListRequest { bucket: BUCKET.to_owned(), limit: 1, ..ListRequest::default() };
    assert_eq!(shown(keys.clone()).await.unwrap(), ["b/both value 0", "b/value value 0"]);
    let values = ListRequest { with_values: true, ..keys };
    let refusal = shown(values.clone()).await.unwrap_err();
    assert!(refusal.code == ErrorCode::InvalidArgument && refusal.message.starts_with("with_maps"), "{refusal}");
    let all = shown(ListRequest { with_maps: true, ..values.clone() }).await.unwrap();
    assert_eq!(all, ["b/both value 1", "b/both map 0f=v n:3", "b/map map 0:1", "b/value value 1"]);
    assert_eq!(shown(ListRequest { prefix: "v".into(), ..values.clone() }).await.unwrap(), ["b/value value 1"]);
    assert_eq!(shown(ListRequest { bucket: "plain".to_owned(), ..values }).await.unwrap(), ["plain/k value 1"]);
}

async fn every_node_changes_a_map_and_leaves_the_value_of_its_key_alone(cluster: &Cluster) {
    let client = cluster.client(0);
    assert_eq!(read(cluster, "cart").await.entries, []);
    client.put(BUCKET, "cart", "plain", patient()).await.unwrap();
    for node in 0..cluster.nodes.len() {
        let reply = update(&cluster.client_of(node), "cart", add("apples", 2).put("note", node.to_string())).await;
        assert_eq!(text(&reply.entries), format!("apples:{}", 2 * node + 2));
        assert!(reply.achieved.unwrap().strict && reply.request_id.len() == 16 && !reply.was_applied, "{reply:?}");
    }
    let (cart, nodes) = (read(cluster, "cart").await, cluster.nodes.len());
    assert_eq!((cart.count("apples"), cart.field("note")), (2 * nodes as i64, Some(&(nodes - 1).to_string().into())));
    update(&cluster.client_of(1), "cart", add("bread", -1).remove("apples").remove("absent").put("note", "")).await;
    assert_eq!(text(&read(cluster, "cart").await.entries), "bread:-1 note=");
    assert_eq!(update(&cluster.client_of(2), "cart", add("apples", 1)).await.count("apples"), 1);
    update(&client, "cart", MapUpdate::clear()).await;
    assert_eq!(read(cluster, "cart").await.entries, []);
    assert_eq!(client.get(BUCKET, "cart", cluster.newest()).await.unwrap().siblings[0].value, "plain");
}

async fn a_retry_counts_once_at_every_node(cluster: &Cluster) {
    let first = named(SOON);
    cluster.client_of(0).update_map(BUCKET, "once", add("", 5), first.clone()).await.unwrap();
    let retry = PutOptions { is_retry: true, ..first };
    for node in 0..cluster.nodes.len() {
        let reply = cluster.client_of(node).update_map(BUCKET, "once", add("", 5), retry.clone()).await.unwrap();
        assert_eq!((reply.was_applied, reply.count("")), (true, 5), "at n{node}");
    }
    let other = cluster.client_of(1).update_map(BUCKET, "once", add("", 6), retry).await.unwrap_err();
    assert_eq!((other.code, other.maybe_applied), (ErrorCode::RequestIdReused, false));
    assert_eq!(read(cluster, "once").await.count(""), 5);
}

async fn a_session_has_both_calls(cluster: &Cluster) {
    let session = Connector::default().session(&cluster.nodes[1].client.to_string(), 16).await.unwrap();
    for reply in join_all((0..50).map(|_| session.update_map(BUCKET, "hits", add("", 1), patient()))).await {
        reply.unwrap();
    }
    let refusal = session.update_map(BUCKET, "hits", MapUpdate::clear().add("", 1), patient()).await.unwrap_err();
    assert_eq!(refusal.code, ErrorCode::InvalidArgument);
    assert_eq!(session.get_map(BUCKET, "hits", cluster.newest()).await.unwrap().count(""), 50);
    let (small, unary) = (session.limited(8), cluster.client(0).limited(8));
    assert_eq!(small.get_map(BUCKET, "hits", GetOptions::default()).await.unwrap_err().code, ErrorCode::ReplyTooLarge);
    assert_eq!(unary.get_map(BUCKET, "hits", GetOptions::default()).await.unwrap_err().code, ErrorCode::ReplyTooLarge);
    assert_eq!(small.update_map(BUCKET, "hits", add("", 1), patient()).await.unwrap().count(""), 51);
}

async fn limits_refuse_whole_updates(cluster: &Cluster) {
    let client = cluster.client(0);
    update(&client, "full", add("a", COUNT_MAX).put("b", "").put("c", "").put("d", "")).await;
    let before = read(cluster, "full").await.entries;
    let removes = (0..1_001).fold(MapUpdate::new(), |all, name| all.remove(name.to_string()));
    let wrong = [
        (add("a", -1).put("e", ""), ErrorCode::TooLarge),
        (add("a", -1).put("b", vec![0; 2_048]), ErrorCode::TooLarge),
        (MapUpdate::new().remove("b").put(vec![b'n'; 1_025], ""), ErrorCode::TooLarge),
        (add("a", 1).remove("b"), ErrorCode::InvalidArgument),
        (add("b", i64::MIN), ErrorCode::InvalidArgument),
        (add("a", -1).remove("a"), ErrorCode::InvalidArgument),
        (MapUpdate::new(), ErrorCode::InvalidArgument),
        (removes, ErrorCode::InvalidArgument),
    ];
    for (index, (wrong, code)) in wrong.into_iter().enumerate() {
        for node in 0..cluster.nodes.len() {
            let error = cluster.client_of(node).update_map(BUCKET, "full", wrong.clone(), patient()).await.unwrap_err();
            assert_eq!((error.code, error.maybe_applied), (code, false), "update {index} at n{node}: {error}");
        }
    }
    assert_eq!(read(cluster, "full").await.entries, before);
    update(&client, "full", add("a", -COUNT_MAX).remove("b").put("e", "new")).await;
    assert_eq!(text(&read(cluster, "full").await.entries), "a:0 c= d= e=new");
}

async fn entries_expire_one_by_one(cluster: &Cluster) {
    let client = cluster.client(0);
    update(&client, "timed", MapUpdate::new().put("stays", "")).await;
    let window = update(&client.with_ttl(HOUR), "timed", add("window", 1)).await.entries[0].expires_at_ms;
    let later = update(&cluster.client_of(1).with_ttl(2 * HOUR), "timed", add("window", 1)).await;
    assert!(window > 0 && later.entries[0].expires_at_ms == window, "a counter keeps its expiry: {later:?}");
    update(&client.with_ttl(Duration::from_millis(200)), "timed", add("brief", 7).put("short", "")).await;
    eventually("the brief entries are hidden", async || {
        (text(&read(cluster, "timed").await.entries) == "stays= window:2").then_some(())
    })
    .await;
    assert_eq!(update(&client, "timed", add("brief", 1)).await.count("brief"), 1);
}
