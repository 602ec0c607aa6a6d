//! Lists and sorted sets across nodes, and the pops that wait.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use driftkv_harness::cluster::{Cluster, SOON, Shape, eventually};
use driftkv_harness::page::Page;
use driftkv_harness::resp::Connection;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use super::{ask, connect, expect, start};

/// Sends a line to a node without waiting for its reply.
pub(super) async fn begin(cluster: &Cluster, node: usize, line: &str) -> Connection {
    let mut connection = connect(cluster, node).await;
    connection.send(format!("{line}\r\n").as_bytes()).await.unwrap();
    connection
}

pub(super) async fn blocked(cluster: &Cluster, node: usize, count: usize) {
    let (mut connection, line) = (connect(cluster, node).await, format!("blocked_clients:{count}"));
    eventually(&line, async || ask(&mut connection, "INFO clients").await.lines().any(|it| it == line).then_some(()))
        .await;
}

pub(super) async fn total(cluster: &Cluster, metric: &str, labels: &[&str]) -> f64 {
    let mut sum = 0.0;
    for node in 0..cluster.nodes.len() {
        sum += Page::fetch(cluster, node).await.sum(metric, labels);
    }
    sum
}

#[tokio::test]
async fn lists_and_sorted_sets_are_the_same_at_each_node_and_after_a_crash() {
    for shape in [Shape::of(3), Shape::led(3)] {
        let mut cluster = start(shape).await;
        let lines = [
            ("RPUSH list b c", "2"),
            ("LPUSH list a", "3"),
            ("RPUSH list a", "4"),
            ("LPOP list", "a"),
            ("ZADD board 2 ann 1 bob 2 cy", "3"),
            ("ZINCRBY board 1.5 bob", "2.5"),
            ("ZPOPMIN board", "[ann, 2]"),
            ("ZADD list 1 a", "WRONGTYPE *"),
            ("SADD names bob dee", "2"),
            ("ZINTER 2 board names WITHSCORES", "[bob, 3.5]"),
            ("ZUNION 1 names WEIGHTS -0 WITHSCORES", "[bob, -0, dee, -0]"),
        ];
        for (turn, line) in lines.into_iter().enumerate() {
            expect(&mut connect(&cluster, turn % 3).await, &[line]).await;
        }
        cluster.nodes.iter_mut().for_each(|node| node.kill());
        cluster.nodes.iter_mut().for_each(|node| node.start());
        cluster.all_serve().await;
        for node in 0..3 {
            let mut connection = connect(&cluster, node).await;
            eventually("the list is back", async || {
                (ask(&mut connection, "LRANGE list 0 -1").await == "[b, c, a]").then_some(())
            })
            .await;
            expect(&mut connection, &[("ZRANGE board 0 -1 WITHSCORES", "[cy, 2, bob, 2.5]")]).await;
        }
    }
}

#[tokio::test]
async fn with_a_hundred_waiters_a_push_causes_at_most_three_pops_and_each_gets_one_element() {
    const WAITERS: usize = 100;
    let cluster = start(Shape::of(3)).await;
    let mut waiters = JoinSet::new();
    for number in 0..WAITERS {
        let mut connection = begin(&cluster, number % 3, "BLPOP jobs 0").await;
        waiters.spawn(async move { connection.receive().await.unwrap().to_string() });
    }
    for (node, count) in [34, 33, 33].into_iter().enumerate() {
        blocked(&cluster, node, count).await;
    }
    let writes = async || total(&cluster, "driftkv_operations_total", &["operation=\"redis_write\""]).await;
    let (before, mut pusher) = (writes().await, connect(&cluster, 0).await);
    for job in 0..10 {
        expect(&mut pusher, &[(&format!("RPUSH jobs {job}"), "1")]).await;
        assert_eq!(waiters.join_next().await.unwrap().unwrap(), format!("[jobs, {job}]"));
    }
    let pops = writes().await - before - 10.0;
    println!("10 pushes caused {pops} pops");
    assert!((10.0..=30.0).contains(&pops), "{pops}");

    let rest = String::from_iter((10..WAITERS).map(|job| format!(" {job}")));
    expect(&mut pusher, &[(&format!("RPUSH jobs{rest}"), "90")]).await;
    let wanted = BTreeSet::from_iter((10..WAITERS).map(|job| format!("[jobs, {job}]")));
    assert_eq!(BTreeSet::from_iter(waiters.join_all().await), wanted);
    eventually("no watch is left", async || (total(&cluster, "driftkv_watches", &[]).await == 0.0).then_some(())).await;
}

#[tokio::test]
async fn a_pop_takes_nothing_once_it_is_closed_stopped_or_timed_out() {
    for shape in [Shape::of(3), Shape::led(3)] {
        let mut cluster = start(shape).await;
        let (mut connection, began) = (connect(&cluster, 0).await, Instant::now());
        expect(&mut connection, &[("BZPOPMIN a b 0.2", "nil")]).await;
        assert!(began.elapsed() >= Duration::from_millis(200));

        let closed = begin(&cluster, 1, "BRPOP a b 0").await;
        blocked(&cluster, 1, 1).await;
        let mut next = begin(&cluster, 1, "BRPOP b 0").await;
        blocked(&cluster, 1, 2).await;
        drop(closed);
        blocked(&cluster, 1, 1).await;
        expect(&mut connection, &[("RPUSH a 1", "1"), ("RPUSH b 2", "1")]).await;
        assert_eq!(next.receive().await.unwrap().to_string(), "[b, 2]");
        expect(&mut connection, &[("LLEN a", "1")]).await;

        let mut stopped = begin(&cluster, 2, "BLPOP c 0").await;
        let mut staying = begin(&cluster, 1, "BLPOP c 0").await;
        for node in [1, 2] {
            blocked(&cluster, node, 1).await;
        }
        assert!(cluster.nodes[2].stop().success());
        assert!(stopped.receive().await.is_err());
        expect(&mut connection, &[("RPUSH c 3", "1")]).await;
        assert_eq!(staying.receive().await.unwrap().to_string(), "[c, 3]");
    }
}

#[tokio::test]
async fn a_new_pop_does_not_overtake_one_that_waits_at_its_node() {
    let cluster = start(Shape::of(3)).await;
    let mut pusher = connect(&cluster, 0).await;
    for _ in 0..10 {
        let mut first = begin(&cluster, 0, "BLPOP jobs 0").await;
        blocked(&cluster, 0, 1).await;
        let mut second = begin(&cluster, 0, "RPUSH jobs a\r\nBLPOP jobs 0").await;
        assert_eq!(first.receive().await.unwrap().to_string(), "[jobs, a]");
        expect(&mut pusher, &[("RPUSH jobs b", "1")]).await;
        for reply in ["1", "[jobs, b]"] {
            assert_eq!(second.receive().await.unwrap().to_string(), reply);
        }
    }
}

#[tokio::test]
async fn a_script_that_names_its_key_thousands_of_times_is_refused_for_the_size_of_the_replies() {
    let cluster = start(Shape::of(3)).await;
    let mut connection = connect(&cluster, 0).await;
    expect(&mut connection, &[(&format!("SADD s {}", "x".repeat(100_000)), "1")]).await;
    let script = "local t = {} for i = 1, 100 do t[i] = KEYS[1] end return #redis.call('SUNION', unpack(t))";
    let reply = connection.call(&["EVAL", script, "1", "s"]).await.to_string();
    assert!(reply.contains("the reply of a call is beyond the limit"), "{reply}");
}

#[tokio::test]
async fn a_subscriber_that_waits_in_a_pop_gets_its_messages_and_keeps_its_place() {
    let cluster = start(Shape::of(3)).await;
    let mut other = connect(&cluster, 0).await;
    // The connections of the harness read no RESP3.
    let mut first = TcpStream::connect(cluster.redis_address(0)).await.unwrap();
    first.write_all(b"HELLO 3\r\nSUBSCRIBE news\r\nBLPOP jobs 0\r\n").await.unwrap();
    let mut lines = BufReader::new(first).lines();
    let mut first_gets = async |wanted: &str| {
        let read = async { while lines.next_line().await.unwrap().unwrap() != wanted {} };
        tokio::time::timeout(SOON, read).await.expect(wanted);
    };
    blocked(&cluster, 0, 1).await;
    let mut second = begin(&cluster, 0, "BLPOP jobs 0").await;
    blocked(&cluster, 0, 2).await;
    expect(&mut other, &[("PUBLISH news hello", "1")]).await;
    first_gets("hello").await;
    expect(&mut other, &[("RPUSH jobs a b", "2")]).await;
    first_gets("a").await;
    assert_eq!(second.receive().await.unwrap().to_string(), "[jobs, b]");
}
