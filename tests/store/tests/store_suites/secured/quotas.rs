//! Quotas of buckets and users.

use driftkv_client::v1::Intent;
use driftkv_client::{Client, KvError, MapUpdate, PutOptions};
use driftkv_harness::cluster::keyring::Keyring;
use driftkv_harness::cluster::{Cluster, SOON, Shape, eventually};
use driftkv_harness::page::Page;
use driftkv_operator::spec::{SecuritySpec, UserSpec};

use super::user;

driftkv_harness::in_both_modes! { a_full_bucket_takes_overwrites_and_deletes_and_stays_full_after_a_restart(3) }

fn everywhere() -> PutOptions {
    PutOptions { intent: Intent::OverwriteAll, w: 3, timeout: Some(SOON), ..PutOptions::default() }
}

async fn put(client: &Client, bucket: &str, key: usize, bytes: usize) -> Result<(), KvError> {
    client.put(bucket, key.to_string(), vec![0; bytes], everywhere()).await.map(drop)
}

async fn a_full_bucket_takes_overwrites_and_deletes_and_stays_full_after_a_restart(shape: Shape) {
    let mut cluster = Cluster::start(shape.with("--bucket", "small,max-keys=3,max-bytes=10Ki")).await;
    let client = cluster.client(0);
    let long_key = client.put("small", "k".repeat(900), vec![0; 10_000], everywhere()).await;
    assert!(long_key.unwrap_err().is_over_quota());
    for key in 0..3 {
        put(&client, "small", key, 3_000).await.unwrap();
    }
    let refusal = put(&client, "small", 3, 0).await.unwrap_err();
    assert!(refusal.message.contains("the bucket small may have 3 keys") && !refusal.is_retriable(), "{refusal}");
    assert!(put(&client, "small", 0, 5_000).await.unwrap_err().message.contains("10240 bytes (maxBytes)"));
    put(&client, "small", 0, 3_000).await.unwrap();
    put(&client, "other", 3, 50_000).await.unwrap();
    client.delete("small", "0", everywhere()).await.unwrap();
    let options = PutOptions { intent: Intent::WithContext, ..everywhere() };
    client.update_map("small", "map", MapUpdate::new().add("", 1), options).await.unwrap();
    cluster.replicas_identical().await;
    for node in &mut cluster.nodes {
        node.stop();
        node.start();
    }
    cluster.all_serve().await;
    for node in 0..3 {
        let used = async || Page::fetch(&cluster, node).await.sum("driftkv_quota_used_ratio", &[]);
        eventually("the node has counted", async || (used().await == 1.0).then_some(())).await;
    }
    assert!(put(&client, "small", 0, 0).await.unwrap_err().is_over_quota());
}

#[tokio::test]
async fn a_users_quota_spans_its_buckets_and_the_nodes_and_binds_nobody_else() {
    let users = vec![UserSpec { max_keys: Some(200), ..user("shop", &[], &["orders-*"]) }, user("other", &[], &["*"])];
    let mut keyring = Keyring::new(SecuritySpec { users, ..SecuritySpec::default() });
    let cluster = Cluster::start(keyring.secure(Shape::of(5))).await;
    let [shop, other] = ["shop", "other"]
        .map(|name| keyring.connector(name).client(vec![cluster.nodes[0].client.to_string()]).unwrap());
    let mut refused = Vec::new();
    for key in 0..500 {
        let refusal = put(&shop, &format!("orders-{key}"), key, 1).await.err();
        refused.extend(refusal.inspect(|it| assert!(it.message.contains("the user shop may"), "{it}")).map(|_| key));
    }
    let stored = 500 - refused.len();
    assert!(refused[0] > 140 && stored < 300, "the first refusal at {}, and {stored} keys", refused[0]);
    put(&other, &format!("orders-{}", refused[0]), refused[0], 1).await.unwrap();
    keyring.spec.users[0].max_keys = Some(1_000);
    keyring.settle(&cluster).await;
    put(&shop, &format!("orders-{}", refused[1]), refused[1], 1).await.unwrap();
}
