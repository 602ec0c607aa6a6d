//! Pub/sub between real nodes: order, transactions, limits and restarts. `faults` has cuts and floods.
//! `PUBSUB_MESSAGES=100000` publishes the full number of messages, and `PUBSUB_FLOOD_MIB=2000` makes a long flood.

mod faults;

use std::time::Instant;

use driftkv_harness::cluster::{Cluster, Shape, eventually};
use driftkv_harness::page::Page;
use driftkv_harness::resp::Connection;

use super::{ask, connect, expect, start};

/// No node of a busy machine may pass for a late one.
fn patient(nodes: usize) -> Shape {
    Shape::of(nodes).with("--replica-timeout", "4s")
}

fn setting(name: &str, default: usize) -> usize {
    std::env::var(name).map_or(default, |value| value.parse().unwrap())
}

async fn metric(cluster: &Cluster, node: usize, name: &str, labels: &[&str]) -> usize {
    Page::fetch(cluster, node).await.sum(&format!("driftkv_pubsub_{name}"), labels) as usize
}

/// Waits until each running node awaits all other running ones.
pub async fn all_await_each_other(cluster: &Cluster) {
    let running = Vec::from_iter((0..cluster.nodes.len()).filter(|node| cluster.nodes[*node].is_running()));
    for &node in &running {
        eventually("the node awaits its peers", async || {
            (metric(cluster, node, "peers", &["state=\"awaited\""]).await == running.len() - 1).then_some(())
        })
        .await;
    }
}

async fn linked(shape: Shape) -> Cluster {
    let cluster = start(shape).await;
    all_await_each_other(&cluster).await;
    cluster
}

async fn subscriber(cluster: &Cluster, node: usize, channel: &str) -> Connection {
    let mut connection = connect(cluster, node).await;
    expect(&mut connection, &[(&format!("SUBSCRIBE {channel}"), &format!("[subscribe, {channel}, 1]"))]).await;
    connection
}

/// One subscriber of `news` and one publisher at each of three nodes.
async fn at_each_node(cluster: &Cluster) -> (Vec<Connection>, Vec<Connection>) {
    let (mut subscribers, mut publishers) = (Vec::new(), Vec::new());
    for node in 0..3 {
        subscribers.push(subscriber(cluster, node, "news").await);
        publishers.push(connect(cluster, node).await);
    }
    (subscribers, publishers)
}

async fn gets(subscriber: &mut Connection, payload: impl std::fmt::Display) {
    assert_eq!(subscriber.receive().await.unwrap().to_string(), format!("[message, news, {payload}]"));
}

/// The reply to `PING` follows all messages that were counted before it.
async fn gets_no_more(subscriber: &mut Connection) {
    expect(subscriber, &[("PING", "[pong, ]")]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_that_are_published_one_after_another_through_changing_nodes_arrive_once_and_in_order() {
    let (cluster, count) = (linked(patient(3)).await, setting("PUBSUB_MESSAGES", 1_000));
    let (subscribers, mut publishers) = at_each_node(&cluster).await;
    let read = |mut subscriber: Connection| async move {
        for number in 0..2 * count {
            gets(&mut subscriber, number).await;
        }
        gets_no_more(&mut subscriber).await;
    };
    let (readers, began) = (Vec::from_iter(subscribers.into_iter().map(read).map(tokio::spawn)), Instant::now());
    for number in 0..count {
        assert_eq!(ask(&mut publishers[number % 3], &format!("PUBLISH news {number}")).await, "3");
    }
    println!("{count} messages one after another: {:.1?}", began.elapsed());
    let began = Instant::now();
    for first in (count..2 * count).step_by(100) {
        let lines = (first..(first + 100).min(2 * count)).map(|number| format!("PUBLISH news {number}"));
        assert!(publishers[first % 3].pipeline(lines).await.iter().all(|reply| reply.to_string() == "3"));
    }
    println!("{count} messages in pipelines of 100: {:.1?}", began.elapsed());
    for reader in readers {
        reader.await.unwrap();
    }
    let mut published = 0;
    for node in 0..3 {
        published += metric(&cluster, node, "published_total", &[]).await;
        assert_eq!(metric(&cluster, node, "delivered_total", &[]).await, 2 * count);
    }
    assert_eq!(published, 2 * count);
}

#[tokio::test]
async fn channels_belong_to_their_database_and_pubsub_counts_the_subscribers_of_all_nodes() {
    let cluster = linked(patient(3)).await;
    let (mut subscribers, mut publishers) = at_each_node(&cluster).await;
    let mut other = connect(&cluster, 1).await;
    expect(&mut other, &[("SELECT 1", "OK"), ("SUBSCRIBE news", "[subscribe, news, 1]"), ("GET k", "ERR Can't*")])
        .await;
    for subscriber in &mut subscribers[1..] {
        expect(subscriber, &[("PSUBSCRIBE n*", "[psubscribe, n*, 2]"), ("SSUBSCRIBE s", "[ssubscribe, s, 1]")]).await;
    }
    let counts = [
        ("PUBSUB NUMSUB news s", "[news, 3, s, 0]"),
        ("PUBSUB SHARDNUMSUB news s", "[news, 0, s, 2]"),
        ("PUBSUB CHANNELS", "[news]"),
        ("PUBSUB SHARDCHANNELS ?", "[s]"),
        ("PUBSUB NUMPAT", "1"),
        ("SELECT 1", "OK"),
        ("PUBSUB NUMPAT", "0"),
        ("PUBLISH news plain", "1"),
    ];
    expect(&mut publishers[0], &counts).await;
    gets(&mut other, "plain").await;
    gets_no_more(&mut subscribers[1]).await;
    let info = ask(&mut publishers[1], "INFO clients stats").await;
    for line in ["pubsub_clients:2", "pubsub_channels:2", "pubsub_patterns:1", "pubsubshard_channels:1"] {
        assert!(info.lines().any(|found| found == line), "{line} in {info}");
    }
    expect(&mut other, &[("RESET", "RESET"), ("PUBSUB NUMPAT", "1")]).await;
    drop(subscribers);
    eventually("the subscriptions end with their connections", async || {
        (ask(&mut other, "PUBLISH news x").await == "0").then_some(())
    })
    .await;
    assert_eq!(metric(&cluster, 1, "subscriptions", &[]).await, 0);
}

#[tokio::test]
async fn a_message_of_a_block_or_a_script_leaves_after_the_write_and_never_without_it() {
    let cluster = linked(patient(3).with("--names-max", "2")).await;
    let (mut subscribers, mut publishers) = at_each_node(&cluster).await;
    crate::faults::inject(&cluster, "slow", "10m", "{kind: slow-disk, node: '*', mean: 50ms}").await;
    let script = "local count = redis.call('PUBLISH', 'news', 2) redis.call('SET', KEYS[1], 2) return count";
    let [writer, _, reader] = &mut publishers[..] else { unreachable!() };
    let write = async {
        expect(writer, &[("MULTI", "OK"), ("PUBLISH news 1", "QUEUED"), ("SET k1 1", "QUEUED"), ("EXEC", "[3, OK]")])
            .await;
        let mut call = async || writer.call(&["EVAL", script, "1", "k2"]).await.to_string();
        let reply = eventually("all members have said their release", async || {
            Some(call().await).filter(|reply| !reply.contains("not available yet"))
        });
        assert_eq!(reply.await, "0");
    };
    let read = async {
        for number in [1, 2] {
            gets(&mut subscribers[2], number).await;
            assert_eq!(ask(reader, &format!("GET k{number}")).await, number.to_string());
        }
    };
    tokio::join!(write, read);

    let refused =
        [("MULTI", "OK"), ("PUBLISH news 3", "QUEUED"), ("SADD s a b c", "QUEUED"), ("EXEC", "ERR not applied*")];
    expect(writer, &refused).await;
    expect(writer, &[("MULTI", "OK"), ("PUBLISH news 4", "QUEUED"), ("DISCARD", "OK")]).await;
    for last in ["redis.call('SADD', KEYS[1], 1, 2, 3)", "redis.pcall('PUBLISH', ('x'):rep(2000), 1)"] {
        let script = format!("redis.call('SADD', KEYS[1], 0) redis.call('PUBLISH', 'news', 5) {last}");
        let reply = writer.call(&["EVAL", &script, "1", "s"]).await.to_string();
        assert!(reply.starts_with("ERR not applied"), "{reply}");
    }
    expect(writer, &[("EXISTS s", "0")]).await;
    gets_no_more(&mut subscribers[2]).await;
}

#[tokio::test]
async fn a_rolling_restart_closes_only_the_subscribers_of_the_stopping_node() {
    let mut cluster = linked(patient(3)).await;
    let (mut subscribers, mut publishers) = at_each_node(&cluster).await;
    let mut number = 0;
    for node in 0..3 {
        assert!(cluster.nodes[node].stop().success());
        assert!(subscribers[node].receive().await.is_err());
        for is_back in [false, true] {
            let mut running = vec![(node + 1) % 3, (node + 2) % 3];
            if is_back {
                // Clients come as soon as the port is open, and nothing here waits for the streams between the nodes.
                cluster.nodes[node].start();
                subscribers[node] = subscriber(&cluster, node, "news").await;
                publishers[node] = connect(&cluster, node).await;
                running.insert(0, node);
            }
            for &from in &running {
                number += 1;
                assert_eq!(
                    ask(&mut publishers[from], &format!("PUBLISH news {number}")).await,
                    running.len().to_string()
                );
                for &to in &running {
                    gets(&mut subscribers[to], number).await;
                }
            }
        }
    }
    for (node, subscriber) in subscribers.iter_mut().enumerate() {
        gets_no_more(subscriber).await;
        assert_eq!(metric(&cluster, node, "subscribers_closed_total", &[]).await, 0);
    }
}

#[tokio::test]
async fn a_new_member_gets_the_messages_of_the_others_and_closes_none_of_their_subscribers() {
    let mut cluster = linked(patient(3)).await;
    let (mut old, mut publisher) = (subscriber(&cluster, 1, "news").await, connect(&cluster, 1).await);
    expect(&mut publisher, &[("PUBLISH news 1", "1")]).await;
    let change = cluster.start_successor().await;
    cluster.change(change).await;
    let mut new = subscriber(&cluster, 3, "news").await;
    expect(&mut publisher, &[("PUBLISH news 2", "2")]).await;
    expect(&mut connect(&cluster, 3).await, &[("PUBLISH news 3", "2")]).await;
    for (subscriber, first) in [(&mut old, 1), (&mut new, 2)] {
        for number in first..=3 {
            gets(subscriber, number).await;
        }
    }
}
