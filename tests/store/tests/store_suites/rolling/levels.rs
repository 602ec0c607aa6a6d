//! Keeps real nodes and regions of release 0.4.0 away from the fractions and types that they would destroy, and from nothing else.

use driftkv_client::{GetOptions, PutOptions};
use driftkv_harness::binaries;
use driftkv_harness::cluster::{Cluster, SOON, Shape, eventually};
use driftkv_harness::regions::{Link, delivered};
use driftkv_harness::resp::Connection;

use super::{old, released, run, start_as, upgrade_node};
use crate::redis::large::fill;

const DATABASE: &str = "0,bucket=redis,allow=Counters+Conditions+PerRegion";
const ADD: [&str; 3] = ["INCRBYFLOAT", "price", "0.5"];
const GET: [&str; 2] = ["GET", "price"];

fn alone() -> Shape {
    Shape::of(1).replicated(1).with("--read-quorum", "1").with("--write-quorum", "1").with_redis(&[DATABASE])
}

async fn ask(cluster: &Cluster, words: &[&str]) -> String {
    Connection::open(&cluster.redis_address(0)).await.call(words).await.to_string()
}

async fn replies(cluster: &Cluster, words: &[&str], reply: &str) {
    eventually(&format!("{words:?} gives {reply}"), async || (ask(cluster, words).await == reply).then_some(())).await;
}

async fn status_says(cluster: &Cluster, part: &str) {
    eventually(part, async || run(&binaries::program("driftkv"), cluster, &["status"]).contains(part).then_some(()))
        .await;
}

async fn a_plain_value_crosses(from: &Cluster, to: &Cluster, key: &'static str) {
    from.client(0).put("b", key, "v", PutOptions { timeout: Some(SOON), ..PutOptions::default() }).await.unwrap();
    eventually("the value crosses", async || {
        to.client(0).get("b", key, GetOptions::default()).await.ok()?.siblings.pop()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the programs of release 0.4.0: make test T=rolling"]
async fn fractions_wait_for_an_older_region_and_not_for_one_that_is_away() {
    let (mut eu, mut us) = (Cluster::start(alone()).await, Cluster::start(old(alone())).await);
    let _link = Link::declare([&eu, &us], "redis").await;
    delivered([&eu, &us]).await;
    let refusal = ask(&eu, &ADD).await;
    assert!(refusal.contains("the region us runs an older release"), "{refusal}");
    status_says(&eu, "us runs an older release, so newer features stay off").await;
    for command in ["sync", "wait"] {
        run(&binaries::program("driftkv"), &eu, &["region", command, "us"]);
    }
    upgrade_node(&mut us, 0).await;
    replies(&eu, &ADD, "0.5").await;
    us.nodes[0].kill();
    upgrade_node(&mut eu, 0).await;
    assert_eq!(ask(&eu, &ADD).await, "1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the programs of release 0.4.0: make test T=rolling"]
async fn an_older_region_shares_plain_values_but_no_bucket_with_fractions() {
    let (eu, mut us) = (Cluster::start(alone()).await, Cluster::start(old(alone())).await);
    replies(&eu, &ADD, "0.5").await;
    let _link = Link::declare_all([&eu, &us], &["b", "redis"]).await;
    a_plain_value_crosses(&eu, &us, "first").await;
    status_says(&eu, "in the bucket redis, so that is not linked; upgrade all nodes of us").await;
    upgrade_node(&mut us, 0).await;
    replies(&us, &GET, "0.5").await;

    cannot_go_back(&mut us, 0).await;
    replies(&us, &GET, "0.5").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the programs of release 0.4.0: make test T=rolling"]
async fn a_region_that_goes_back_before_its_first_fraction_exchanges_only_other_buckets() {
    let (eu, mut us) = (Cluster::start(alone()).await, Cluster::start(alone()).await);
    let _link = Link::declare_all([&eu, &us], &["b", "redis"]).await;
    delivered([&eu, &us]).await;
    assert!(us.nodes[0].stop().success());
    replies(&eu, &ADD, "0.5").await;
    start_as(&mut us, 0, Some(released("driftkv-node"))).await;
    status_says(&eu, "in the bucket redis, so that is not exchanged").await;
    assert_eq!(ask(&us, &["INCR", "hits"]).await, "1");
    status_says(&us, "upgrade all nodes of this region").await;
    a_plain_value_crosses(&us, &eu, "second").await;
    assert_eq!(ask(&eu, &["EXISTS", "hits"]).await, "0");
    upgrade_node(&mut us, 0).await;
    replies(&eu, &["GET", "hits"], "1").await;
    replies(&us, &GET, "0.5").await;
}

async fn cannot_go_back(cluster: &mut Cluster, index: usize) {
    status_says(cluster, "release 0.4.0 can no longer open this data").await;
    let node = &mut cluster.nodes[index];
    assert!(node.stop().success());
    node.program = Some(released("driftkv-node"));
    node.start();
    assert!(!node.ended(SOON).success());
    assert!(node.log().contains("a newer release of driftkv wrote it"), "{}", node.log());
    start_as(cluster, index, None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the programs of release 0.4.0: make test T=rolling"]
async fn the_way_back_ends_with_the_first_cache_and_not_with_the_upgrade() {
    let mut cluster = Cluster::start(old(alone())).await;
    upgrade_node(&mut cluster, 0).await;
    assert_eq!(ask(&cluster, &["HSET", "h", "a", "1", "b", "2"]).await, "2");
    assert_eq!(ask(&cluster, &["HDEL", "h", "a"]).await, "1");
    status_says(&cluster, "release 0.4.0 can still open this data").await;
    assert!(cluster.nodes[0].stop().success());
    start_as(&mut cluster, 0, Some(released("driftkv-node"))).await;
    assert_eq!(ask(&cluster, &["HLEN", "h"]).await, "1");
    upgrade_node(&mut cluster, 0).await;
    run(&binaries::program("driftkv"), &cluster, &["cache", "set", "pages", "--keys", "10"]);
    cannot_go_back(&mut cluster, 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the programs of release 0.4.0: make test T=rolling"]
async fn a_member_that_goes_back_after_a_fraction_is_refused_until_it_is_upgraded() {
    let mut cluster = Cluster::start(Shape::of(3).with_redis(&[DATABASE])).await;
    cluster.all_reach_each_other().await;
    assert!(cluster.nodes[2].stop().success());
    assert_eq!(ask(&cluster, &ADD).await, "0.5");
    cluster.nodes[2].program = Some(released("driftkv-node"));
    cluster.nodes[2].start();
    status_says(&cluster, "n2 is refused, because its older release would destroy data").await;
    assert_eq!(ask(&cluster, &ADD).await, "1");
    assert_eq!(cluster.nodes[2].status().await.unwrap().state, "fencing");
    upgrade_node(&mut cluster, 2).await;
    replies(&cluster, &GET, "1").await;
    cluster.replicas_identical().await;
    cannot_go_back(&mut cluster, 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the programs of release 0.4.0: make test T=rolling"]
async fn lists_and_sorted_sets_wait_for_the_last_older_member_and_then_end_the_way_back() {
    for shape in [Shape::of(3), Shape::led(3)] {
        let mut cluster = Cluster::start(old(shape.with_redis(&[DATABASE]))).await;
        for node in 0..2 {
            upgrade_node(&mut cluster, node).await;
        }
        replies(&cluster, &["EXISTS", "jobs"], "0").await;
        for words in [&["RPUSH", "jobs", "a"][..], &["ZADD", "board", "1", "a"]] {
            let refusal = ask(&cluster, words).await;
            assert!(refusal.contains("older release"), "{refusal}");
        }
        upgrade_node(&mut cluster, 2).await;
        status_says(&cluster, "release 0.4.0 can still open this data").await;
        replies(&cluster, &["ZADD", "board", "1", "a"], "1").await;
        assert_eq!(ask(&cluster, &["RPUSH", "jobs", "a"]).await, "1");
        cluster.replicas_identical().await;
        cannot_go_back(&mut cluster, 2).await;
        replies(&cluster, &["LRANGE", "jobs", "0", "-1"], "[a]").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the programs of release 0.4.0: make test T=rolling"]
async fn lists_wait_for_an_older_region_and_the_status_warns_of_their_pops() {
    let (eu, mut us) = (Cluster::start(alone()).await, Cluster::start(old(alone())).await);
    let _link = Link::declare([&eu, &us], "redis").await;
    delivered([&eu, &us]).await;
    let push = ["RPUSH", "jobs", "a", "b"];
    let refusal = ask(&eu, &push).await;
    assert!(refusal.contains("the region us runs an older release"), "{refusal}");
    upgrade_node(&mut us, 0).await;
    replies(&eu, &push, "2").await;
    replies(&us, &["LRANGE", "jobs", "0", "-1"], "[a, b]").await;
    assert!(!run(&binaries::program("driftkv"), &us, &["status"]).contains("pop"));
    assert_eq!(ask(&us, &["LPOP", "jobs"]).await, "a");
    status_says(&us, "pop").await;
    replies(&eu, &["LRANGE", "jobs", "0", "-1"], "[b]").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the programs of release 0.4.0: make test T=rolling"]
async fn a_key_of_the_old_release_grows_once_all_members_and_regions_are_new() {
    let (mut eu, mut us) =
        (Cluster::start(old(Shape::of(3).with_redis(&[DATABASE]))).await, Cluster::start(old(alone())).await);
    let _link = Link::declare([&eu, &us], "redis").await;
    delivered([&eu, &us]).await;
    fill(&mut Connection::open(&eu.redis_address(0)).await, "SADD tags", "tag-#", 1_000).await;
    let more = ["SADD", "tags", "more"];
    for node in 0..3 {
        upgrade_node(&mut eu, node).await;
        replies(&eu, &["SCARD", "tags"], "1000").await;
        eventually("the old limit holds", async || ask(&eu, &more).await.contains("limits.namesMax").then_some(()))
            .await;
    }
    upgrade_node(&mut us, 0).await;
    replies(&eu, &["SREM", "tags", "tag-0"], "1").await;
    replies(&eu, &["SADD", "tags", "tag-0"], "1").await;
    status_says(&eu, "release 0.4.0 can still open this data").await;
    replies(&eu, &more, "1").await;
    replies(&us, &["SCARD", "tags"], "1001").await;
    cannot_go_back(&mut eu, 2).await;
    cannot_go_back(&mut us, 0).await;
}
