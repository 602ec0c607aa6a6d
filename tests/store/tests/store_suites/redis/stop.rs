//! What a node that stops does with its connections.

use driftkv_harness::cluster::{SOON, Shape};
use driftkv_harness::command::signal;
use rustix::process::Signal;

use super::{connect, expect, start};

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
    queueing.send(b"INCR q\r\nEXEC\r\n").await.unwrap();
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
