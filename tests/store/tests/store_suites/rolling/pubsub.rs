//! Pub/sub works between the upgraded nodes of a cluster, and those of release 0.4.0 count as having no subscribers.

use driftkv_harness::cluster::{Cluster, Shape, eventually};

use super::{old, upgrade_node};
use crate::redis::{connect, expect};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the programs of release 0.4.0: make test T=rolling"]
async fn messages_pass_between_new_nodes_and_those_of_scripts_wait_for_the_last_old_one() {
    let shape = Shape::of(3).with("--replica-timeout", "4s").with_redis(&["0,bucket=redis,allow=Scripts"]);
    let mut cluster = Cluster::start(old(shape)).await;
    for node in 0..2 {
        upgrade_node(&mut cluster, node).await;
    }
    let (mut publisher, mut subscriber) = (connect(&cluster, 0).await, connect(&cluster, 1).await);
    expect(&mut subscriber, &[("SUBSCRIBE news", "[subscribe, news, 1]")]).await;
    let script = ["EVAL", "return redis.call('PUBLISH', 'news', 2)", "0"];
    expect(&mut publisher, &[("PUBLISH news 1", "1"), ("PUBSUB NUMSUB news", "[news, 1]")]).await;
    let refusal = publisher.call(&script).await.to_string();
    assert!(refusal.starts_with("ERR"), "{refusal}");
    upgrade_node(&mut cluster, 2).await;
    eventually("a script publishes", async || (publisher.call(&script).await.to_string() == "0").then_some(())).await;
    for number in [1, 2] {
        assert_eq!(subscriber.receive().await.unwrap().to_string(), format!("[message, news, {number}]"));
    }
}
