//! What a connection may send, and what its database refuses.

use std::collections::BTreeSet;

use driftkv_harness::cluster::{SOON, Shape};
use driftkv_harness::page::Page;
use driftkv_harness::resp::Reply;

use super::{ask, connect, expect, start};

#[tokio::test]
async fn a_refusal_names_its_setting_and_shows_in_log_metrics_and_status() {
    let cluster = start(Shape::of(3)).await;
    let refusals = async || Page::fetch(&cluster, 0).await.samples("driftkv_redis_refusals_total", &[]);
    let mut connection = connect(&cluster, 0).await;
    assert_eq!(refusals().await, [0.0; 4]);
    let lines = [
        ("SELECT 2", "ERR DB index is out of range; spec.redis.databases declares 0, 1"),
        ("SELECT 1", "OK"),
        ("INCR n", "ERR INCR needs the allowance Counters; add it to `allow` of database 1 in spec.redis.databases"),
        ("SET n 1 NX", "ERR SET needs the allowance Conditions*"),
        ("EVAL return(1) 0", "ERR EVAL needs the allowance Scripts*"),
        ("MULTI", "OK"),
        ("SET n 1", "QUEUED"),
        ("SET m 1", "QUEUED"),
        ("EXEC", "EXECABORT Transaction discarded because a transaction of several keys needs the allowance ManyKeys*"),
        ("WATCH n", "ERR WATCH needs a cluster with a leader*"),
        ("XADD n 1", "ERR unknown command 'XADD'*"),
        ("CONFIG SET notify-keyspace-events Egx", "ERR*"),
        ("CLIENT TRACKING on", "ERR*"),
        ("COMMAND LIST FILTERBY PATTERN get*", "ERR COMMAND with a filter*"),
        ("AUTH old", "ERR AUTH called without any password configured for the default user*"),
        ("EXISTS n m", "0"),
    ];
    expect(&mut connection, &lines).await;
    assert_eq!(refusals().await, [1.0; 4]);
    assert_eq!(cluster.nodes[0].status().await.unwrap().redis_refusals.len(), 4);
    assert!(cluster.nodes[0].log().contains("INCR needs the allowance Counters"));
}

#[tokio::test]
async fn a_leader_needs_no_allowance_for_counters_and_aborts_a_block_whose_key_has_changed() {
    let cluster = start(Shape::led(3)).await;
    let (mut first, mut second) = (connect(&cluster, 0).await, connect(&cluster, 1).await);
    expect(&mut second, &[("SELECT 1", "OK"), ("INCR n", "1"), ("SET n 5 NX", "nil")]).await;
    expect(&mut first, &[("SELECT 1", "OK"), ("WATCH n", "OK"), ("MULTI", "OK"), ("INCR n", "QUEUED")]).await;
    expect(&mut second, &[("SET n 1", "OK")]).await;
    expect(&mut first, &[("EXEC", "nil"), ("WATCH n", "OK"), ("MULTI", "OK"), ("INCR n", "QUEUED")]).await;
    expect(&mut second, &[("SET n 5 NX", "nil")]).await;
    expect(&mut first, &[("EXEC", "[2]"), ("WATCH n m", "ERR WATCH of several keys*")]).await;
}

#[tokio::test]
async fn a_pipeline_keeps_its_order_and_bad_input_ends_only_its_own_connection() {
    let cluster = start(Shape::of(3)).await;
    let mut connection = connect(&cluster, 0).await;
    let pipeline: String =
        (0..300).map(|turn| format!("INCR a\r\nSET b {turn}\r\nGET b\r\nGET a\r\nPING\r\n")).collect();
    connection.send(pipeline.as_bytes()).await.unwrap();
    for turn in 0..300 {
        for wanted in
            [(turn + 1).to_string(), "OK".to_owned(), turn.to_string(), (turn + 1).to_string(), "PONG".to_owned()]
        {
            assert_eq!(connection.receive().await.unwrap().to_string(), wanted);
        }
    }
    for (bytes, wanted) in [
        ("*2\r\n$3\r\nGET\r\n$999999999\r\n", Some("beyond the limit")),
        ("*999999999\r\n", Some("beyond the limit")),
        ("*1\r\n*1\r\n*1\r\n", Some("expected '$'")),
        ("POST / HTTP/1.1\r\nHost: x\r\n\r\nDEL a\r\n", None),
    ] {
        let mut other = connect(&cluster, 0).await;
        other.send(bytes.as_bytes()).await.unwrap();
        if let Some(wanted) = wanted {
            assert!(other.receive().await.unwrap().to_string().contains(wanted), "{bytes}");
        }
        assert!(other.receive().await.is_err(), "{bytes}");
    }
    let large = connection.call(&["SET", "a", &"x".repeat((1 << 20) + 1)]).await.to_string();
    assert!(large.contains("limits.valueBytesMax"), "{large}");
    assert_eq!(
        connection.call(&["x\r\n+OK"]).await.to_string(),
        "ERR unknown command 'x  +OK': driftkv has strings, counters, hashes, sets, lists and sorted sets"
    );
    assert_eq!(ask(&mut connection, "GET a").await, "300");
}

#[tokio::test]
async fn a_pipeline_that_is_sent_before_any_reply_is_read_gets_all_of_them() {
    let cluster = start(Shape::of(3)).await;
    let (mut connection, value) = (connect(&cluster, 0).await, "x".repeat(100_000));
    let pair = format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$100000\r\n{value}\r\nGET k\r\n");
    tokio::time::timeout(2 * SOON, connection.send(pair.repeat(200).as_bytes())).await.unwrap().unwrap();
    for wanted in ["OK", &value].into_iter().cycle().take(400) {
        assert!(connection.receive().await.unwrap().to_string() == wanted);
    }
    connection.send(format!("MULTI\r\n{}EXEC\r\n", "COMMAND\r\n".repeat(2_000)).as_bytes()).await.unwrap();
    for _ in 0..2_001 {
        connection.receive().await.unwrap();
    }
    assert!(connection.receive().await.unwrap().to_string().starts_with("EXECABORT"));
}

#[tokio::test]
async fn a_plain_set_is_not_lost_to_a_condition_at_another_node() {
    let cluster = start(Shape::of(3).with("--replica-timeout", "4s")).await;
    let (mut first, mut second) = (connect(&cluster, 0).await, connect(&cluster, 1).await);
    for key in 0..100 {
        let (plain, conditional) = (format!("SET {key} fresh"), format!("SET {key} stale NX"));
        tokio::join!(ask(&mut first, &plain), ask(&mut second, &conditional));
        assert_eq!(ask(&mut second, &format!("GET {key}")).await, "fresh");
    }
}

#[tokio::test]
async fn a_script_is_found_at_every_node_and_writes_nothing_beyond_its_budget() {
    let cluster = start(Shape::of(3)).await;
    let (mut first, mut second) = (connect(&cluster, 0).await, connect(&cluster, 1).await);
    let sha1 = first.call(&["SCRIPT", "LOAD", "return redis.call('INCRBY', KEYS[1], ARGV[1])"]).await.to_string();
    assert_eq!(second.call(&["EVALSHA", &sha1, "1", "n", "5"]).await, Reply::Integer(5));
    for (script, wanted) in [
        ("redis.call('DEL', KEYS[1]) while true do end", "ERR not applied: the script is beyond the limit"),
        ("return redis.call('SET', 'other', 1)", "only the one key"),
        ("return redis.call('FLUSHALL')", "unknown command"),
        ("local at = ('a'):match('a')", "user_script:1: string.match is beyond the limit"),
    ] {
        let reply = first.call(&["EVAL", script, "1", "n"]).await.to_string();
        assert!(reply.contains(wanted), "{script}: {reply}");
    }
    expect(&mut first, &[("MULTI", "OK"), ("DEL n", "QUEUED")]).await;
    expect(&mut first, &[("EVAL #!lua 1 n", "ERR a script with #!*"), ("EXEC", "EXECABORT*")]).await;
    expect(&mut first, &[("MULTI", "OK"), ("DEL n", "QUEUED")]).await;
    expect(&mut first, &[("SCRIPT LOAD #!lua", "ERR a script with #!*"), ("EXEC", "EXECABORT*")]).await;
    expect(&mut first, &[("MGET n other", "[5, nil]"), ("SCRIPT FLUSH", "OK")]).await;
    assert!(second.call(&["EVALSHA", &sha1, "1", "n", "5"]).await.to_string().starts_with("NOSCRIPT"));
}

#[tokio::test]
async fn any_node_continues_a_scan_which_shows_each_key_of_its_database_once() {
    let mut shape = Shape::of(3);
    shape.partitions = 4;
    let cluster = start(shape).await;
    let mut connections = [connect(&cluster, 0).await, connect(&cluster, 1).await];
    let keys: BTreeSet<String> = (0..3_000).map(|number| format!("key-{number}")).collect();
    let pairs = keys.iter().flat_map(|key| [key.as_str(), "value"]);
    connections[0].call(&Vec::from_iter(["MSET"].into_iter().chain(pairs))).await;
    cluster.client(0).put("all", "key-value", "v", Default::default()).await.unwrap();
    let (mut cursor, mut found, mut pages) = ("0".to_owned(), Vec::new(), 0);
    while pages == 0 || cursor != "0" {
        let Reply::Array(page) = connections[pages % 2].call(&["SCAN", &cursor]).await else { panic!("no page") };
        let Reply::Array(names) = &page[1] else { panic!("no keys") };
        found.extend(names.iter().map(Reply::to_string));
        (cursor, pages) = (page[0].to_string(), pages + 1);
        assert!(cursor.parse::<u64>().unwrap() < 1 << 53);
    }
    found.sort();
    assert!(pages > 4 && found.iter().eq(&keys), "{pages} pages, {} keys", found.len());
    let lines = [("DBSIZE", "3000"), ("KEYS key-299[9]", "[key-2999]"), ("FLUSHDB", "OK"), ("KEYS *", "[]")];
    expect(&mut connections[1], &lines).await;
    assert_eq!(cluster.client(0).get("all", "key-value", Default::default()).await.unwrap().siblings.len(), 1);
}

#[tokio::test]
async fn new_nodes_give_their_scripts_different_random_numbers() {
    let draw = async || {
        let cluster = start(Shape::of(3)).await;
        ask(&mut connect(&cluster, 0).await, "EVAL return(math.random(1e9)) 1 k").await.parse::<u32>().unwrap()
    };
    assert_ne!(draw().await, draw().await);
}
