//! Caches evict, and expired values give up their quota, also while a node or a region is away.
//!
//! The writers wait whenever a cache is well above its target. With `CACHE_TENTH_SECONDS=60`, they write a tenth of the
//! target each minute whatever its size, which must then stay within bounds. That takes 100 minutes.

use std::ops::Range;
use std::time::Duration;

use driftkv_harness::cluster::{Cluster, Shape, eventually};
use driftkv_harness::page::Page;
use driftkv_harness::regions::{self, delivered};
use driftkv_harness::resp::Reply;
use driftkv_proto::v1::{CacheEdit, CacheStatus, CacheTarget, EditLayoutRequest};

use crate::redis::connect;

const DATABASES: [&str; 2] =
    ["0,bucket=cache,allow=none", "1,bucket=sessions,allow=Counters+ManyKeys,default-expiry=1h"];
const TARGET: u64 = 400;

async fn declare(cluster: &Cluster) {
    cluster.all_reach_each_other().await;
    let edit = CacheEdit {
        bucket: "cache".into(),
        target: Some(CacheTarget { keys: TARGET, bytes: 0 }),
        ..Default::default()
    };
    cluster.change(EditLayoutRequest { caches: vec![edit], ..Default::default() }).await;
}

async fn send(cluster: &Cluster, node: usize, keys: Range<u64>, command: impl Fn(u64) -> String) -> Vec<Reply> {
    let replies = connect(cluster, node).await.pipeline(keys.map(command)).await;
    assert_eq!(replies.iter().find(|reply| matches!(reply, Reply::Error(_))), None);
    replies
}

/// Waits until the cache is so small at a node that it would wait for the whole interval.
async fn shrunk(cluster: &Cluster, node: usize) -> CacheStatus {
    let look = async || cluster.nodes[node].status().await?.caches.pop().filter(|it| it.keys <= TARGET * 9 / 8);
    eventually("the cache is near its target", look).await
}

/// Writes so many targets of new keys.
async fn churn(cluster: &Cluster, targets: Range<u64>) {
    if let Ok(seconds) = std::env::var("CACHE_TENTH_SECONDS") {
        return churn_steadily(cluster, targets, Duration::from_secs(seconds.parse().unwrap())).await;
    }
    for first in (targets.start * TARGET..targets.end * TARGET).step_by(100) {
        send(cluster, 0, first..first + 100, |key| format!("SET k{key} new")).await;
        if (first + 100) % TARGET == 0 {
            shrunk(cluster, 0).await;
        }
    }
}

async fn churn_steadily(cluster: &Cluster, targets: Range<u64>, tenth: Duration) {
    let (mut ticks, mut sizes) = (tokio::time::interval(tenth * 10 / TARGET as u32), Vec::new());
    for key in targets.start * TARGET..targets.end * TARGET {
        ticks.tick().await;
        send(cluster, 0, key..key + 1, |key| format!("SET k{key} new")).await;
        let cache = eventually("the node reports", async || cluster.nodes[0].status().await?.caches.pop()).await;
        if key >= (targets.start + 1) * TARGET {
            assert!((TARGET * 8 / 10..TARGET * 13 / 10).contains(&cache.keys), "{cache:?}");
            sizes.push(cache.keys);
        }
    }
    sizes.sort_unstable();
    println!("the cache had {} to {} records, and its target is {TARGET}", sizes[0], sizes[sizes.len() - 1]);
}

/// Replaces half of the first hundred keys, and deletes the others.
async fn replace_old_keys(cluster: &Cluster) {
    send(cluster, 0, 0..100, |key| if key < 50 { format!("SET k{key} new") } else { format!("DEL k{key}") }).await;
}

async fn has_only_new_keys(cluster: &Cluster, node: usize, end: u64) {
    assert_eq!(send(cluster, node, 0..100, |key| format!("GET k{key}")).await, vec![Reply::Nil; 100]);
    let newest = send(cluster, node, end - 100..end, |key| format!("GET k{key}")).await;
    assert!(newest.iter().all(|reply| reply.text() == Some("new")), "{newest:?}");
}

#[tokio::test]
async fn ten_targets_are_written_while_a_node_is_down_and_it_revives_nothing() {
    let mut cluster = Cluster::start(Shape::of(3).with_redis(&DATABASES)).await;
    declare(&cluster).await;
    // A listing would not read such large records in another bucket.
    send(&cluster, 0, 0..100, |key| format!("SET k{key} {}", "old".repeat(2_000))).await;
    cluster.replicas_identical().await;
    cluster.nodes[2].kill();
    replace_old_keys(&cluster).await;
    churn(&cluster, 1..11).await;
    eventually("the hints are evicted too", async || {
        (cluster.nodes[0].status().await?.hints.iter().map(|it| it.hints).sum::<u64>() < TARGET * 13 / 10).then_some(())
    })
    .await;
    cluster.nodes[2].start();
    cluster.all_serve().await;
    assert_eq!(connect(&cluster, 2).await.call(&["KEYS", "k??"]).await, Reply::Array(Vec::new()));
    has_only_new_keys(&cluster, 2, 11 * TARGET).await;
    cluster.replicas_identical().await;

    let cache = shrunk(&cluster, 2).await;
    assert!(cache.keys >= TARGET * 3 / 4 && cache.age_ms.is_some(), "{cache:?}");
    assert_eq!((cache.hits, cache.misses), (100, 100));
    assert!(Page::fetch(&cluster, 0).await.sum("driftkv_cache_evicted_keys_total", &[]) > 8.0 * TARGET as f64);
    let adoptions = cluster.nodes[0].log().matches("layout adopted").count();
    assert_eq!(adoptions, 2, "the bootstrap and the target are logged, and no horizon is");
    let mut redis = connect(&cluster, 0).await;
    for (database, policy) in [("0", "allkeys-fifo"), ("1", "noeviction")] {
        redis.call(&["SELECT", database]).await;
        assert!(redis.call(&["INFO", "memory"]).await.to_string().contains(&format!("maxmemory_policy:{policy}")));
        assert!(redis.call(&["CONFIG", "GET", "maxmemory-policy"]).await.to_string().contains(policy));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_region_evicts_through_a_cut_and_the_other_revives_nothing() {
    let ([eu, us], link) = regions::start(&Shape::of(3).with_redis(&DATABASES), "cache").await;
    declare(&eu).await;
    declare(&us).await;
    send(&eu, 0, 0..100, |key| format!("SET k{key} old")).await;
    delivered([&eu, &us]).await;
    eventually("eu knows the target of us", async || shrunk(&eu, 0).await.problem.is_empty().then_some(())).await;
    link.set_cut(true);
    replace_old_keys(&eu).await;
    churn(&eu, 1..11).await;
    link.set_cut(false);
    delivered([&eu, &us]).await;
    has_only_new_keys(&us, 1, 11 * TARGET).await;
    shrunk(&us, 1).await;
}

#[tokio::test]
async fn a_move_and_reaping_end_under_steady_eviction() {
    let mut cluster = Cluster::start(Shape::of(3).with_redis(&DATABASES).with("--reap-after", "2s")).await;
    declare(&cluster).await;
    churn(&cluster, 0..2).await;
    let newcomers = vec![cluster.start_another().await];
    let work = async {
        cluster.change(EditLayoutRequest { newcomers, ..Default::default() }).await;
        cluster.settled().await;
        send(&cluster, 0, 0..50, |key| if key == 0 { "SELECT 1".into() } else { format!("SET s{key} v PX 1") }).await;
        eventually("keys are reaped", async || {
            cluster.nodes[0].status().await?.reaping.filter(|it| it.keys_removed >= 20)
        })
        .await;
    };
    tokio::select! {
        () = work => {}
        () = churn(&cluster, 2..1_000_000) => unreachable!(),
    }
}

#[tokio::test]
async fn ten_quotas_of_short_lived_keys_are_written_while_a_node_is_down() {
    for shape in [Shape::of(3), Shape::led(3)] {
        let shape = shape.with_redis(&DATABASES).with("--reap-after", "1s").with("--bucket", "cache,max-keys=200");
        let mut cluster = Cluster::start(shape).await;
        cluster.all_reach_each_other().await;
        send(&cluster, 0, 0..1, |_| "SET lasting v EX 3600".into()).await;
        cluster.nodes[2].kill();
        for first in (0..2_000).step_by(50) {
            for node in &cluster.nodes[..2] {
                eventually("a quarter is free", async || node.status().await?.quotas.pop().filter(|it| it.keys < 150))
                    .await;
            }
            send(&cluster, 0, first..first + 50, |key| format!("SET k{key} v PX 100")).await;
        }
        assert_eq!(connect(&cluster, 1).await.call(&["GET", "lasting"]).await.text(), Some("v"));
    }
}

#[tokio::test]
async fn the_default_expiry_goes_only_to_new_keys_that_have_none() {
    for shape in [Shape::of(3), Shape::led(3)] {
        let cluster = Cluster::start(shape.with_redis(&DATABASES)).await;
        let mut redis = connect(&cluster, 1).await;
        redis.call(&["SELECT", "1"]).await;
        let (hour, never) = (3_000..=3_600, -1..=-1);
        let steps = [
            ("SET k 1", &hour),
            ("PERSIST k", &never),
            ("INCR k", &never),
            ("RENAME k other", &(-2..=-2)),
            ("RENAME other k", &never),
            ("SET k 1 EX 900", &(1..=900)),
            ("SET k 2 KEEPTTL", &(1..=900)),
            ("SET k 3", &hour),
            ("DEL k", &(-2..=-2)),
            ("HSET k a b", &hour),
        ];
        for (command, expected) in steps {
            redis.call(&Vec::from_iter(command.split(' '))).await;
            let ttl = redis.call(&["TTL", "k"]).await;
            assert!(matches!(ttl, Reply::Integer(ttl) if expected.contains(&ttl)), "{ttl:?} after {command}");
        }
        for (number, (second, expected)) in
            [("PERSIST k", &never), ("EXPIRE k 9000 GT", &(8_000..=9_000))].into_iter().enumerate()
        {
            let commands = ["INCR k", second, "TTL k"].map(|command| command.replace('k', &format!("k{number}")));
            let replies = redis.pipeline(commands.into_iter()).await;
            assert!(
                matches!(replies[1..], [Reply::Integer(1), Reply::Integer(ttl)] if expected.contains(&ttl)),
                "{replies:?}"
            );
        }
    }
}
