//! What a node that stops does with its connections.

use driftkv_harness::cluster::{SOON, Shape, eventually};
use driftkv_harness::command::signal;
use rustix::process::Signal;

use super::{ask, connect, expect, start};
use crate::faults::inject;

#[tokio::test]
async fn a_stop_lets_open_transactions_end_and_does_not_wait_for_an_abandoned_one() {
    let mut cluster = start(Shape::led(3).with("--replica-timeout", "4s")).await;
    let (mut idle, mut abandoned) = (connect(&cluster, 0).await, connect(&cluster, 0).await);
    let (mut queueing, mut watching) = (connect(&cluster, 0).await, connect(&cluster, 0).await);
    expect(&mut idle, &[("PING", "PONG")]).await;
    expect(&mut abandoned, &[("MULTI", "OK"), ("INCR a", "QUEUED")]).await;
    expect(&mut queueing, &[("MULTI", "OK"), ("INCR q", "QUEUED")]).await;
    expect(&mut watching, &[("WATCH w", "OK")]).await;
    let mut refused = connect(&cluster, 0).await;
    expect(&mut refused, &[("WATCH a b", "ERR*")]).await;

    signal(cluster.nodes[0].pid(), Signal::TERM);
    assert!(idle.receive().await.is_err());
    queueing.send(b"INCR q\r\nEXEC\r\nMULTI\r\nINCR q\r\n").await.unwrap();
    watching.send(b"MULTI\r\nINCR w\r\nEXEC\r\n").await.unwrap();
    expect(&mut refused, &[("MULTI", "OK"), ("INCR a", "QUEUED"), ("EXEC", "EXECABORT*")]).await;
    for (connection, replies) in [(&mut queueing, &["QUEUED", "[1, 2]"][..]), (&mut watching, &["OK", "QUEUED", "[1]"])]
    {
        for wanted in replies {
            assert_eq!(connection.receive().await.unwrap().to_string(), *wanted);
        }
        assert!(connection.receive().await.is_err());
    }
    assert!(abandoned.receive().await.is_err());
    assert!(cluster.nodes[0].ended(SOON).success());
    expect(&mut connect(&cluster, 1).await, &[("MGET a q w", "[nil, 2, 1]")]).await;
}

#[tokio::test]
async fn a_stop_answers_all_that_it_has_run_of_a_long_pipeline() {
    let mut cluster = start(Shape::of(3).with("--replica-timeout", "4s")).await;
    inject(&cluster, "slow", "10m", "{kind: slow-disk, node: '*', mean: 20ms}").await;
    let (mut busy, mut other) = (connect(&cluster, 0).await, connect(&cluster, 1).await);
    expect(&mut busy, &[("SELECT 1", "OK")]).await;
    expect(&mut other, &[("SELECT 1", "OK")]).await;
    let pipeline = Vec::from_iter((0..1_000).map(|number| format!("SET k{number} v\r\n")));
    busy.send(pipeline.concat().as_bytes()).await.unwrap();
    eventually("the pipeline runs", async || (ask(&mut other, "EXISTS k0").await == "1").then_some(())).await;

    signal(cluster.nodes[0].pid(), Signal::TERM);
    let mut answered = 0;
    while busy.receive().await.is_ok() {
        answered += 1;
    }
    assert!(cluster.nodes[0].ended(SOON).success());
    assert_eq!(ask(&mut other, &format!("EXISTS k{answered}")).await, "0");
}

#[tokio::test]
async fn a_stop_finishes_a_short_pipeline_of_transactions_and_answers_a_long_one_under_a_watch() {
    let mut cluster = start(Shape::of(3).with("--replica-timeout", "4s")).await;
    inject(&cluster, "slow", "10m", "{kind: slow-disk, node: '*', mean: 20ms}").await;
    let (mut short, mut long) = (connect(&cluster, 0).await, connect(&cluster, 0).await);
    let mut other = connect(&cluster, 1).await;
    expect(&mut short, &[("PING", "PONG")]).await;
    expect(&mut long, &[("SELECT 1", "OK"), ("WATCH w", "ERR*")]).await;
    expect(&mut other, &[("SELECT 1", "OK")]).await;
    let pipeline = Vec::from_iter((0..1_000).map(|number| format!("SET k{number} v\r\n")));
    long.send(pipeline.concat().as_bytes()).await.unwrap();
    eventually("the pipeline runs", async || (ask(&mut other, "EXISTS k0").await == "1").then_some(())).await;
    short.send("MULTI\r\nINCR n\r\nEXEC\r\n".repeat(3).as_bytes()).await.unwrap();
    // Unlike its replies, the first write of a pipeline shows at once.
    expect(&mut other, &[("SELECT 0", "OK")]).await;
    eventually("the transactions run", async || (ask(&mut other, "EXISTS n").await == "1").then_some(())).await;

    signal(cluster.nodes[0].pid(), Signal::TERM);
    let mut answered = [0; 2];
    for (connection, count) in [&mut short, &mut long].into_iter().zip(&mut answered) {
        while connection.receive().await.is_ok() {
            *count += 1;
        }
    }
    assert_eq!(answered[0], 9);
    assert!(cluster.nodes[0].ended(SOON).success());
    expect(&mut other, &[("SELECT 1", "OK"), (&format!("EXISTS k{}", answered[1] + 1), "0")]).await;
}

#[tokio::test]
async fn a_stop_answers_a_block_that_it_cannot_finish() {
    let mut cluster = start(Shape::of(3).with("--replica-timeout", "4s")).await;
    inject(&cluster, "slow", "10m", "{kind: slow-disk, node: '*', mean: 20ms}").await;
    let (mut busy, mut other) = (connect(&cluster, 0).await, connect(&cluster, 1).await);
    expect(&mut busy, &[("MULTI", "OK")]).await;
    for number in 0..2_000 {
        expect(&mut busy, &[(&format!("SETNX k{number} v"), "QUEUED")]).await;
    }
    busy.send(b"EXEC\r\n").await.unwrap();
    eventually("the block runs", async || (ask(&mut other, "EXISTS k0").await == "1").then_some(())).await;

    signal(cluster.nodes[0].pid(), Signal::TERM);
    let reply = busy.receive().await.unwrap().to_string();
    assert!(reply.starts_with("ERR outcome unknown: the node stops"), "{reply}");
    assert!(cluster.nodes[0].ended(SOON).success());
}
