//! Maps on their way to another node, and into a backup and out of it.

use std::cell::Cell;

use driftkv_client::MapUpdate;
use driftkv_client::v1::{HoldRequest, ListRequest};
use driftkv_harness::cluster::{Cluster, Shape, eventually};

use super::{BUCKET, add, list, read, start, text, update};
use crate::members::{restore_copies, snapshot};

const MAPS: usize = 24;

driftkv_harness::in_both_modes! {
    maps_are_restored_from_a_backup_and_go_on_counting(3),
}

/// Leaves `gone:1 n:3 note=kept` in each map. Three nodes write it, and a remove lies in between.
async fn fill(cluster: &Cluster) {
    for key in (0..MAPS).map(|number| number.to_string()) {
        update(&cluster.client_of(0), &key, add("n", 1).add("gone", 9).put("note", "replaced")).await;
        update(&cluster.client_of(1), &key, add("n", 1).remove("gone").put("note", "kept")).await;
        update(&cluster.client_of(2), &key, add("n", 1).add("gone", 1)).await;
    }
}

async fn shown(cluster: &Cluster, node: usize, this_node_only: bool) -> Vec<String> {
    let request = ListRequest {
        bucket: BUCKET.to_owned(),
        with_values: true,
        with_maps: true,
        this_node_only,
        ..ListRequest::default()
    };
    let maps = list(&cluster.client_of(node), request).await.unwrap();
    maps.iter().filter(|listed| listed.key != "busy").map(|listed| text(&listed.entries)).collect()
}

#[tokio::test]
async fn maps_move_to_another_node_while_they_count() {
    let _alone = crate::HEAVY.lock().await;
    let mut cluster = start(Shape::of(3).with("--sloppy", "false")).await;
    fill(&cluster).await;
    let (order, has_moved) = (cluster.start_successor().await, Cell::new(false));
    let moving = async {
        cluster.change(order).await;
        cluster.settled().await;
        has_moved.set(true);
    };
    let counting = async {
        let (clients, mut sent) = ([0, 1, 2].map(|node| cluster.client(node)), 0);
        while !has_moved.get() {
            update(&clients[sent % 3], "busy", add("", 1)).await;
            sent += 1;
        }
        sent as i64
    };
    let ((), sent) = tokio::join!(moving, counting);
    assert_eq!(cluster.replicas_identical().await, 3 * (MAPS as u64 + 1));
    assert_eq!(shown(&cluster, 3, true).await, ["gone:1 n:3 note=kept"; MAPS]);
    eventually(&format!("the counter shows {sent}"), async || {
        (read(&cluster, "busy").await.count("") == sent).then_some(())
    })
    .await;
    assert_eq!(update(&cluster.client_of(3), "0", add("n", 1)).await.count("n"), 4);
}

async fn maps_are_restored_from_a_backup_and_go_on_counting(shape: Shape) {
    let mut cluster = start(shape.with("--sloppy", "false")).await;
    fill(&cluster).await;
    for node in &cluster.nodes {
        node.operator().hold(HoldRequest { id: 7, for_ms: 600_000 }).await.unwrap();
    }
    cluster.nodes.iter().for_each(snapshot);
    update(&cluster.client(0), "0", MapUpdate::clear()).await;
    update(&cluster.client(0), "1", add("n", 100)).await;
    restore_copies(&mut cluster).await;
    assert_eq!(shown(&cluster, 0, false).await, ["gone:1 n:3 note=kept"; MAPS]);
    for node in 0..3 {
        assert_eq!(update(&cluster.client_of(node), "1", add("n", 1)).await.count("n"), 4 + node as i64);
    }
}
