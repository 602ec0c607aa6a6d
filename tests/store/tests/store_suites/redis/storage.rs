//! Redis keys together with what the store does for all keys: quotas, reaping, restarts and the repair of damage.

use driftkv_harness::cluster::{Shape, eventually};
use driftkv_harness::page::Page;
use driftkv_harness::reaping::keys_stored;
use driftkv_harness::segments;

use super::{ask, connect, expect, start};
use crate::store::seal;

#[tokio::test]
async fn deleted_and_expired_keys_are_reaped_in_both_modes() {
    for shape in [Shape::of(3), Shape::led(3)] {
        let cluster = start(shape.with("--reap-after", "1s").with("--default-ttl", "1s")).await;
        let mut connection = connect(&cluster, 0).await;
        let lines = [
            ("SET stays v", "OK"),
            ("SET brief v PX 300", "OK"),
            ("INCR window", "1"),
            ("PEXPIRE window 300", "1"),
            ("HSET deleted a 1", "1"),
            ("HDEL deleted a", "1"),
            ("DEL never", "0"),
        ];
        expect(&mut connection, &lines).await;
        eventually("one key is left on each node", async || (keys_stored(&cluster).await? == 3).then_some(())).await;
        expect(&mut connection, &[("KEYS *", "[stays]"), ("TTL stays", "-1"), ("INCR window", "1")]).await;
    }
}

#[tokio::test]
async fn a_quota_refuses_new_keys_and_nothing_else() {
    let cluster = start(Shape::of(3).with("--bucket", "all,max-keys=1")).await;
    let mut connection = connect(&cluster, 0).await;
    assert_eq!(ask(&mut connection, "SET a 1").await, "OK");
    cluster.replicas_identical().await;
    let lines = [
        ("SET b 1", "OOM not applied: quota exceeded*"),
        ("SET a 22", "OK"),
        ("INCR a", "23"),
        ("EXPIRE a 100", "1"),
        ("DEL a", "1"),
        ("SET b 1", "OK"),
    ];
    expect(&mut connection, &lines).await;
}

#[tokio::test]
async fn a_damaged_key_heals_and_a_node_alone_applies_nothing() {
    let mut cluster = start(Shape::of(3).with("--request-timeout", "3s")).await;
    let mut connection = connect(&cluster, 0).await;
    expect(&mut connection, &[("HSET h name remarkable", "1"), ("HINCRBY h n 2", "2"), ("EXPIRE h 1000", "1")]).await;
    cluster.replicas_identical().await;
    seal(&cluster).await;
    let places = segments::places(&cluster.nodes[0].data, "remarkable");
    places.into_iter().for_each(|(segment, at)| segment.flip(at));
    expect(&mut connection, &[("HINCRBY h n 1", "3"), ("HGETALL h", "[n, 3, name, remarkable]")]).await;
    let healed = async || Page::fetch(&cluster, 0).await.sum("driftkv_damage_resolved_total", &[]);
    eventually("the record heals", async || (healed().await > 0.0).then_some(())).await;

    (1..3).for_each(|node| assert!(cluster.nodes[node].stop().success()));
    expect(&mut connection, &[("DEL h", "ERR not applied: *"), ("GET h", "ERR not applied: *")]).await;
    cluster.nodes[1].start();
    assert_eq!(ask(&mut connect(&cluster, 1).await, "HGET h n").await, "3");
}
