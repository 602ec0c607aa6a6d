//! Maps that lie in pages.

use driftkv_client::{GetOptions, MapUpdate, NameRange};
use driftkv_harness::cluster::{SOON, Shape};

use super::{BUCKET, add, named, read, start, text, update};
use crate::redis::large::passes;

#[tokio::test]
async fn any_node_updates_one_name_and_reads_a_page_without_a_pass() {
    let cluster = start(Shape::of(4)).await;
    for first in (0..5_000).step_by(1_000) {
        let fields = (first..first + 1_000).fold(MapUpdate::new(), |all, n| all.put(format!("{n:04}"), "v"));
        update(&cluster.client_of(0), "log", fields).await;
    }
    cluster.replicas_identical().await;
    let page = async |node: usize, range: NameRange, options: GetOptions| {
        let options = GetOptions { timeout: Some(SOON), ..options };
        cluster.client_of(node).get_map_range(BUCKET, "log", &range, options).await.unwrap()
    };
    // Each owner makes its index with its first slice.
    for node in 0..4 {
        page(node, NameRange::new().limit(1), GetOptions::default()).await;
    }
    let passed = passes(&cluster).await;
    for node in 0..4 {
        let changes = add("hits", 1).remove(format!("200{node}"));
        assert_eq!(update(&cluster.client_of(node), "log", changes).await.count("hits"), node as i64 + 1);
    }
    cluster.replicas_identical().await;
    for node in 0..4 {
        let first = page(node, NameRange::new().start("1999").limit(2), GetOptions::default()).await;
        assert_eq!((text(&first.entries).as_str(), &first.next[..]), ("1999=v 2004=v", &b"2005"[..]));
        let last = page(node, NameRange::new().reverse().limit(2), cluster.newest()).await;
        assert_eq!(text(&last.entries), "hits:4 4999=v");
    }
    assert_eq!(passes(&cluster).await, passed);

    let options = named(SOON);
    for (node, is_retry) in [(0, false), (1, true)] {
        let options = driftkv_client::PutOptions { is_retry, ..options.clone() };
        let reply = cluster.client_of(node).update_map(BUCKET, "log", add("hits", 1), options).await.unwrap();
        assert_eq!((reply.count("hits"), reply.was_applied), (5, is_retry));
    }
    assert_eq!(read(&cluster, "log").await.entries.len(), 4_997);
    update(&cluster.client_of(2), "log", MapUpdate::clear()).await;
    assert_eq!(read(&cluster, "log").await.entries, []);
}

#[tokio::test]
async fn a_low_limit_of_the_state_holds_for_a_map_with_few_names() {
    let cluster = start(Shape::of(3).with("--state-bytes-max", "15000")).await;
    let put = |name: &'static str| MapUpdate::new().put(name, vec![b'v'; 10_000]);
    update(&cluster.client(0), "notes", put("a")).await;
    let refusal = cluster.client(0).update_map(BUCKET, "notes", put("b"), named(SOON)).await.unwrap_err();
    assert!(refusal.message.contains("limits.stateBytesMax"), "{refusal}");
}
