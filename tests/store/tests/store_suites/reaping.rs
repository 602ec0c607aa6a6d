//! Proves that deleted keys and expired values leave the disks, and that a node which was away revives none.
//! It starts `driftkv-node` processes on loopback. Run it with `make test T=reaping`.

use std::time::Duration;

use driftkv_harness::cluster::{Cluster, Shape, eventually, within};
use driftkv_harness::page::Page;
use driftkv_harness::reaping::keys_stored;
use driftkv_proto::client::{GetOptions, PutOptions};
use driftkv_proto::v1::Intent;

async fn start(shape: Shape) -> Cluster {
    let cluster = Cluster::start(shape.with("--reap-after", "1s")).await;
    cluster.all_reach_each_other().await;
    cluster
}

async fn holds(cluster: &Cluster, copies: u64) {
    let is_so = async || (keys_stored(cluster).await? == copies).then_some(());
    within(Duration::from_secs(90), &format!("the nodes store {copies} records"), is_so).await;
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn deleted_keys_give_their_space_back_and_the_nodes_start_again() {
    let mut cluster = start(Shape::of(3)).await;
    let found = driftkv_harness::reaping::reaped(&cluster, 8_000, Duration::from_secs(1)).await;
    println!("{found}");
    assert!(found.bytes[2] * 2 < found.bytes[1], "{found}");
    cluster.client(0).put("b", "later", "v", PutOptions { w: 3, ..PutOptions::default() }).await.unwrap();
    for node in &mut cluster.nodes {
        node.kill();
        node.start();
    }
    cluster.all_serve().await;
    holds(&cluster, 3).await;
}

#[tokio::test]
async fn a_node_that_is_down_is_named_and_its_old_hints_and_copies_revive_nothing() {
    let mut cluster = start(Shape::of(4)).await;
    let (client, keys) = (cluster.client_of(0), || (0..60).map(|number| format!("k{number}")));
    cluster.nodes[2].kill();
    for key in keys() {
        client.put("b", key, "old", PutOptions { w: 3, ..PutOptions::default() }).await.unwrap();
    }
    let away = cluster.nodes[3].status().await.unwrap();
    assert!(!away.hints.is_empty(), "{away:?}");
    cluster.nodes[3].kill();
    cluster.nodes[2].start();
    for key in keys() {
        let read = async || {
            client.get("b", key.clone(), GetOptions::default()).await.ok().filter(|read| !read.siblings.is_empty())
        };
        let context = eventually("the value is read", read).await.context;
        client.delete("b", key, PutOptions { context, ..PutOptions::default() }).await.unwrap();
    }
    let blocked = async || {
        cluster.nodes[0]
            .status()
            .await?
            .reaping
            .filter(|it| it.blocked_by.iter().any(|by| by.name == away.name && by.for_ms > 6_000))
    };
    let reaping = eventually("the keys are long overdue", blocked).await;
    assert!(reaping.keys_waiting > 0 && reaping.keys_removed == 0, "{reaping:?}");
    assert_eq!(Page::fetch(&cluster, 0).await.sum("driftkv_reap_blocked", &[away.name.as_str()]), 1.0);

    cluster.nodes[3].start();
    cluster.all_serve().await;
    cluster.hints_drained().await;
    holds(&cluster, 0).await;
    for key in keys() {
        let read = cluster.client_of(3).get("b", key, GetOptions { r: 3, ..GetOptions::default() }).await.unwrap();
        assert!(read.siblings.is_empty() && read.context.is_empty(), "{read:?}");
    }
}

#[tokio::test]
async fn values_expire_by_their_put_or_by_the_default_with_and_without_a_leader() {
    for shape in [Shape::of(4), Shape::led(3)] {
        let cluster = start(shape.with("--default-ttl", "300ms")).await;
        let create = || PutOptions { intent: Intent::CreateOnly, ..PutOptions::default() };
        let nodes = cluster.nodes.len();
        for node in 0..nodes {
            let client = cluster.client_of(node);
            client.put("unread", node.to_string(), "v", create()).await.unwrap();
            for (bucket, seconds) in [("hour", 3_600), ("never", 0)] {
                client
                    .with_ttl(Duration::from_secs(seconds))
                    .put(bucket, node.to_string(), "v", create())
                    .await
                    .unwrap();
                let read = client.get(bucket, node.to_string(), cluster.newest()).await.unwrap();
                assert_eq!(read.siblings[0].expires_at_ms > 0, seconds > 0, "{read:?}");
            }
            // Each node in turn creates the same key, so some of them forward the put.
            client.put("b", "lease", "v", create()).await.unwrap();
            eventually("the value is hidden", async || {
                client.get("b", "lease", cluster.newest()).await.ok()?.siblings.is_empty().then_some(())
            })
            .await;
        }
        holds(&cluster, 2 * 3 * nodes as u64).await;
    }
}
