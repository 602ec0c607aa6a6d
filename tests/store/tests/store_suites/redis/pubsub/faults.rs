//! What subscribers get when messages between nodes are lost, repeated or late, and what a flood costs.

use std::time::{Duration, Instant};

use driftkv_harness::cluster::{Shape, eventually};
use driftkv_harness::command::signal;
use driftkv_harness::usage::Usage;
use rustix::process::Signal;

use super::{all_await_each_other, at_each_node, gets, gets_no_more, linked, metric, patient, setting, subscriber};
use crate::faults::{heal, inject};
use crate::redis::{ask, connect, expect};

fn impatient() -> Shape {
    Shape::of(3).with("--replica-timeout", "1s")
}

#[tokio::test]
async fn after_a_healed_cut_each_subscriber_has_all_messages_or_is_closed() {
    let cluster = linked(impatient()).await;
    let (mut subscribers, mut publishers) = at_each_node(&cluster).await;
    let mut elsewhere = connect(&cluster, 2).await;
    expect(&mut elsewhere, &[("SELECT 1", "OK"), ("SUBSCRIBE news", "[subscribe, news, 1]")]).await;
    inject(&cluster, "cut", "10m", "{kind: partition, groups: [[n0, n1], [n2]]}").await;
    expect(
        &mut publishers[0],
        &[("PUBLISH news 1", "2"), ("PUBLISH news 2", "2"), ("PUBSUB NUMSUB news", "[news, 2]")],
    )
    .await;
    assert_eq!(metric(&cluster, 0, "peers", &["state=\"late\""]).await, 1);
    gets_no_more(&mut subscribers[2]).await;
    let mut later = subscriber(&cluster, 2, "news").await;

    heal(&cluster).await;
    let healed = Instant::now();
    assert!(subscribers[2].receive().await.is_err(), "no further message is needed to show the loss");
    println!("the subscriber was closed {:.1?} after the cut had healed", healed.elapsed());
    assert_eq!(metric(&cluster, 2, "subscribers_closed_total", &["reason=\"gap\""]).await, 1);
    all_await_each_other(&cluster).await;
    expect(&mut publishers[0], &[("PUBLISH news 3", "3")]).await;
    for number in 1..=3 {
        gets(&mut subscribers[0], number).await;
        gets(&mut subscribers[1], number).await;
    }
    gets(&mut later, 3).await;
    gets_no_more(&mut elsewhere).await;
}

#[tokio::test]
async fn delays_and_duplicates_change_neither_the_order_nor_the_counts() {
    let cluster = linked(patient(3)).await;
    let (mut subscribers, mut publishers) = at_each_node(&cluster).await;
    let faults = "{kind: delay, from: n0, to: n2, mean: 20ms}, {kind: duplicate, from: '*', to: '*', rate: 0.5}";
    inject(&cluster, "noise", "10m", faults).await;
    for number in 0..30 {
        assert_eq!(ask(&mut publishers[number % 3], &format!("PUBLISH news {number}")).await, "3");
    }
    for subscriber in &mut subscribers {
        for number in 0..30 {
            gets(subscriber, number).await;
        }
        gets_no_more(subscriber).await;
    }
}

#[tokio::test]
async fn a_subscriber_gets_nothing_after_a_lost_message() {
    let cluster = linked(impatient()).await;
    let (mut listener, mut publisher) = (subscriber(&cluster, 1, "news").await, connect(&cluster, 0).await);
    inject(&cluster, "loss", "10m", "{kind: drop, from: n0, to: n1, rate: 0.2}").await;
    let mut count = 0;
    while metric(&cluster, 1, "subscribers_closed_total", &["reason=\"gap\""]).await == 0 {
        ask(&mut publisher, &format!("PUBLISH news {count}")).await;
        count += 1;
    }
    let mut received = 0;
    while let Ok(message) = listener.receive().await {
        assert_eq!(message.to_string(), format!("[message, news, {received}]"));
        received += 1;
    }
    assert!(received < count);
}

#[tokio::test]
async fn a_peer_that_pauses_briefly_gets_all_messages_late() {
    let cluster = linked(impatient()).await;
    let (mut listener, mut publisher) = (subscriber(&cluster, 2, "news").await, connect(&cluster, 0).await);
    inject(&cluster, "pause", "10m", "{kind: pause, node: n2, down: 5m}").await;
    expect(&mut publisher, &[("PUBLISH news 1", "0"), ("PUBLISH news 2", "0")]).await;
    heal(&cluster).await;
    all_await_each_other(&cluster).await;
    expect(&mut publisher, &[("PUBLISH news 3", "1")]).await;
    for number in 1..=3 {
        gets(&mut listener, number).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flood_with_a_stalled_subscriber_and_a_paused_peer_takes_little_memory_and_spares_the_healthy() {
    const PUBLISHERS: usize = 8;
    const PAYLOAD_BYTES: usize = 64 << 10;
    let _alone = crate::HEAVY.lock().await;
    let cluster = linked(Shape::of(3).with("--replica-timeout", "2s")).await;
    let (mut stalled, pids) = (subscriber(&cluster, 1, "flood").await, cluster.pids());
    let (mut healthy, mut paused) = (subscriber(&cluster, 1, "news").await, subscriber(&cluster, 2, "news").await);
    let resident = || [0, 1].map(|node| Usage::read(pids[node]).resident_bytes);
    let (before, began, mebibytes) = (resident(), Instant::now(), setting("PUBSUB_FLOOD_MIB", 256));
    signal(pids[2], Signal::STOP);
    let mut floods = tokio::task::JoinSet::new();
    for _ in 0..PUBLISHERS {
        let (mut publisher, payload) = (connect(&cluster, 0).await, "x".repeat(PAYLOAD_BYTES));
        floods.spawn(async move {
            for _ in 0..(mebibytes << 20) / PAYLOAD_BYTES / PUBLISHERS {
                publisher.call(&["PUBLISH", "flood", &payload]).await.to_string().parse::<u8>().unwrap();
            }
        });
    }
    let (mut publisher, mut added, mut looks) =
        (connect(&cluster, 0).await, [0; 2], tokio::time::interval(Duration::from_millis(50)));
    while !floods.is_empty() {
        looks.tick().await;
        let now = resident();
        added = [0, 1].map(|node| added[node].max(now[node].saturating_sub(before[node]) >> 20));
        expect(&mut publisher, &[("PUBLISH news on", "1")]).await;
        gets(&mut healthy, "on").await;
        while let Some(flood) = floods.try_join_next() {
            flood.unwrap();
        }
    }
    println!("a flood of {mebibytes} MiB took {:.1?}, and added {added:?} MiB to the two nodes", began.elapsed());
    assert!(added.iter().all(|added| *added < 128), "{added:?}");
    for (node, other) in [(0, "n1"), (1, "n0")] {
        let peers = cluster.nodes[node].status().await.unwrap().peers;
        let peer = peers.iter().find(|peer| peer.name == other).unwrap();
        assert!(peer.is_reachable && peer.missed_deadlines == 0 && peer.rumour == "alive", "{peer:?}");
    }
    assert_eq!(metric(&cluster, 1, "subscribers_closed_total", &["reason=\"slow\""]).await, 1);
    assert!(metric(&cluster, 0, "unsent_total", &[]).await > 0);
    eventually("the stalled subscriber is closed", async || stalled.send(b"PING\r\n").await.err()).await;

    signal(pids[2], Signal::CONT);
    while paused.receive().await.is_ok() {}
    assert_eq!(metric(&cluster, 2, "subscribers_closed_total", &["reason=\"gap\""]).await, 1);
}
