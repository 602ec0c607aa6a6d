//! What Valkey would have accepted fails with a code and is counted by name, and large keys are reported in time.

use driftkv_harness::cluster::{Cluster, Shape, eventually};
use driftkv_harness::page::Page;
use tokio::task::JoinSet;

use super::{ask, connect, expect, start};

fn with_codes(shape: Shape) -> Shape {
    shape.with_variable("DRIFTKV_REDIS_ERROR_CODES", "true")
}

fn with_small_keys(shape: Shape) -> Shape {
    shape.with("--names-max", "8").with("--value-bytes-max", "1000")
}

async fn counted(cluster: &Cluster, name: &str) -> u64 {
    let errors = cluster.nodes[0].status().await.unwrap().redis_errors;
    errors.iter().filter(|errors| name == "*" || errors.name == name).map(|errors| errors.count).sum()
}

fn subscribe_to_long_patterns(count: usize, first: char) -> String {
    format!("PSUBSCRIBE{}", String::from_iter((0..count).map(|number| format!(" {first}{number:0999}"))))
}

/// The last reply to these lines on a new connection.
async fn last_reply(cluster: &Cluster, lines: &str) -> String {
    let (mut connection, mut reply) = (connect(cluster, 0).await, String::new());
    for line in lines.split(", ") {
        reply = ask(&mut connection, line).await;
    }
    reply
}

#[tokio::test]
async fn each_refusal_is_counted_once_by_name_and_only_its_first_word_depends_on_the_setting() {
    let shape = || with_small_keys(Shape::of(3));
    let (coded, plain) = tokio::join!(start(with_codes(shape())), start(shape()));
    let long = "x".repeat(2_000);
    for (lines, code, name) in [
        ("xadd k * a 1", "UNSUPPORTED", "XADD"),
        ("JSON.GET k", "UNSUPPORTED", "JSON.*"),
        ("FUNCTION LOAD f", "UNSUPPORTED", "FUNCTION|LOAD"),
        ("WATCH k", "UNSUPPORTED", "WATCH"),
        ("WATCH k, MULTI, EXEC", "EXECABORT", "WATCH"),
        ("MULTI, LINSERT k BEFORE a b", "UNSUPPORTED", "LINSERT"),
        ("EVAL pcall(redis.call,'pfadd',KEYS[1],1) 1 k", "UNSUPPORTED", "PFADD"),
        ("EVAL return(cmsgpack) 0", "UNSUPPORTED", "cmsgpack"),
        ("EVAL string.gsub() 0", "UNSUPPORTED", "string.gsub"),
        ("EVAL redis.setresp(3) 0", "UNSUPPORTED", "redis.setresp"),
        ("SELECT 1, INCR k", "NOTALLOWED", "INCR"),
        ("SELECT 1, BLPOP k 0", "NOTALLOWED", "BLPOP"),
        ("SELECT 1, EVAL return 0", "NOTALLOWED", "EVAL"),
        ("SELECT 1, MULTI, GET a, GET b, EXEC", "EXECABORT", "MULTI"),
        ("SELECT 2", "LIMIT", "databases"),
        (&format!("GET {long}"), "LIMIT", "keyBytesMax"),
        (&format!("SET k {long}"), "LIMIT", "valueBytesMax"),
        ("MULTI, SADD k 1 2 3 4 5 6 7 8 9, EXEC", "LIMIT", "namesMax"),
        ("EVAL redis.pcall('sadd',KEYS[1],1,2,3,4,5,6,7,8,9) 1 k", "LIMIT", "namesMax"),
        ("INCRBY k 9007199254740999", "LIMIT", "countRange"),
        ("MSETNX a 1 b 1", "LIMIT", "msetnxKeys"),
        ("MULTI, BLPOP a b 0", "LIMIT", "popKeys"),
        ("RPOPLPUSH a b", "LIMIT", "moveKeys"),
        ("MULTI, DBSIZE", "LIMIT", "transactionCommands"),
        (&format!("KEYS {}", long.repeat(40)), "LIMIT", "pattern"),
        (&format!("HSET h f 1, MULTI, HSCAN h 0 MATCH {}, EXEC", long.repeat(40)), "LIMIT", "pattern"),
        (&format!("DEL{}", format!(" {long}").repeat(4_000)), "LIMIT", "requestSize"),
        (&format!("SUBSCRIBE {long}"), "LIMIT", "channelName"),
        (&format!("EVAL redis.call('publish','{long}',1) 0"), "LIMIT", "channelName"),
        (&format!("PUBLISH c {}", "x".repeat((4 << 20) + 1)), "LIMIT", "messageSize"),
        (&format!("PSUBSCRIBE {long}"), "LIMIT", "pattern"),
        (&subscribe_to_long_patterns(70, '*'), "LIMIT", "subscribedPatterns"),
        (&subscribe_to_long_patterns(3_000, 'x'), "LIMIT", "subscriptions"),
        (&format!("PUBSUB NUMSUB{}", " c".repeat(70_000)), "LIMIT", "channelsListed"),
        ("EVAL return 2 a b", "LIMIT", "scriptKeys"),
        ("EVAL redis.call('get','other') 1 k", "LIMIT", "scriptKeys"),
        ("EVAL redis.call('dbsize') 1 k", "LIMIT", "scriptCommands"),
        ("EVAL #!lua 0", "LIMIT", "scriptText"),
        ("EVAL unpack({},1,1e6) 0", "LIMIT", "scriptInstructions"),
        ("EVAL return{set={}} 0", "UNSUPPORTED", "redis.setresp"),
        ("CLIENT TRACKING on", "ERR", "CLIENT|TRACKING"),
        ("CLIENT MAINT_NOTIFICATIONS on", "ERR", "CLIENT"),
        ("EVALSHA_RO a 0", "ERR", "EVALSHA_RO"),
        ("(limits.namesMax)", "ERR", "other"),
    ] {
        let mut replies = Vec::new();
        for cluster in [&coded, &plain] {
            let before = [counted(cluster, name).await + 1, counted(cluster, "*").await + 1];
            let reply = last_reply(cluster, lines).await;
            assert_eq!([counted(cluster, name).await, counted(cluster, "*").await], before, "{name}: {reply}");
            replies.push(reply.trim_start_matches('[').to_owned());
        }
        assert!(replies[0].starts_with(code) && replies[0] == replies[1].replacen("ERR", code, 1), "{replies:?}");
        assert!(replies[1].starts_with("ERR ") || code == "EXECABORT", "{replies:?}");
        assert_eq!(replies[0].contains("BatchStrategies.scan"), lines.starts_with("DEL"));
    }
    let before = counted(&coded, "*").await;
    let mistakes = ["GET", "SET k v EX 0", "INCRBY k x", "SELECT -1", "EVAL error('no') 0", "EVAL ( 0", "RENAME a b"];
    expect(&mut connect(&coded, 0).await, &mistakes.map(|line| (line, "ERR *"))).await;
    assert_eq!(counted(&coded, "*").await, before);
    let mut connection = connect(&coded, 0).await;
    connection.send(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$99000000\r\n").await.unwrap();
    assert!(connection.receive().await.unwrap().to_string().starts_with("LIMIT Protocol error"));
}

#[tokio::test]
async fn made_up_commands_reach_neither_metrics_nor_log_and_an_outage_has_its_code() {
    let mut cluster = start(with_codes(Shape::of(3).with("--request-timeout", "1s"))).await;
    let mut connection = connect(&cluster, 0).await;
    for number in 0..100 {
        expect(&mut connection, &[(&format!("hunter{number}"), "ERR *"), ("GEOADD k 1 2 a", "UNSUPPORTED *")]).await;
    }
    let (page, log) = (Page::fetch(&cluster, 0).await, cluster.nodes[0].log());
    assert_eq!(
        ["GEOADD", "other"].map(|name| page.sum("driftkv_redis_errors_total", &[&format!("name=\"{name}\"")])),
        [100.0; 2]
    );
    assert_eq!(["GEOADD", "hunter"].map(|word| log.lines().filter(|line| line.contains(word)).count()), [1, 0]);

    (1..3).for_each(|node| assert!(cluster.nodes[node].stop().success()));
    let lines = ["GET k", "INCR k", "EVAL return 1 k", "SCAN 0"];
    expect(&mut connection, &lines.map(|line| (line, "UNAVAILABLE not applied: *"))).await;
    expect(&mut connection, &[("FLUSHDB", "UNCERTAIN outcome unknown: *"), ("INFO", "# Server*")]).await;
}

/// Waits until each node reports exactly these keys as near a limit.
async fn near_limits(cluster: &Cluster, wanted: &[&str]) {
    for node in &cluster.nodes {
        eventually(&format!("{wanted:?} are near a limit"), async || {
            let keys = node.status().await?.large_keys;
            let shown = keys.iter().map(|it| format!("{} {} {}", it.key.escape_ascii(), it.limit, it.used));
            (Vec::from_iter(shown) == wanted).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn a_key_is_reported_for_as_long_as_it_is_near_a_limit() {
    for shape in [Shape::of(3), Shape::led(3)] {
        let cluster = start(with_small_keys(shape)).await;
        let mut connection = connect(&cluster, 0).await;
        let text = format!("SET text {}", "x".repeat(800));
        expect(&mut connection, &[("SADD small 1 2 3 4 5 6", "6"), ("SADD set 1 2 3 4 5 6 7", "7"), (&text, "OK")])
            .await;
        near_limits(&cluster, &["set namesMax 7", "text valueBytesMax 800"]).await;
        assert_eq!(Page::fetch(&cluster, 1).await.sum("driftkv_keys_near_limit", &["limit=\"namesMax\""]), 1.0);
        assert!(cluster.nodes[1].log().contains("a key is near a limit"));
        expect(&mut connection, &[("SREM set 7", "1"), ("PEXPIRE text 200", "1")]).await;
        near_limits(&cluster, &[]).await;
        for key in 0..20 {
            expect(&mut connection, &[(&format!("SADD {key} 1 2 3 4 5 6 7"), "7")]).await;
        }
        cluster.replicas_identical().await;
        assert_eq!(cluster.nodes[0].status().await.unwrap().large_keys.len(), 16);
        expect(&mut connection, &[("FLUSHDB", "OK")]).await;
        near_limits(&cluster, &[]).await;
    }
}

#[tokio::test]
async fn info_counts_the_living_redis_keys_of_the_whole_cluster() {
    let cluster = start(Shape::of(3)).await;
    let mut connection = connect(&cluster, 0).await;
    cluster.client(0).put("all", "value", "v", Default::default()).await.unwrap();
    expect(&mut connection, &["SET a 1", "SET b 1 EX 900", "SET c 1 PX 1", "READONLY"].map(|line| (line, "OK"))).await;
    expect(&mut connection, &[("MGET a b none", "[1, 1, nil]")]).await;
    let info = eventually("INFO has the keys", async || {
        Some(ask(&mut connection, "INFO").await).filter(|info| info.contains("db0:keys=2,expires=1,avg_ttl=8"))
    })
    .await;
    for line in ["connected_clients:1", "keyspace_hits:2", "keyspace_misses:1"] {
        assert!(info.lines().any(|found| found == line) && !info.contains("db1"), "{line} in {info}");
    }

    let cluster = start(Shape::of(5)).await;
    let mut connection = connect(&cluster, 0).await;
    let pairs: String = (0..1_000).map(|key| format!(" {key} 1")).collect();
    expect(&mut connection, &[(&format!("MSET{pairs}"), "OK")]).await;
    eventually("a node with a part of the keys estimates all", async || {
        let count: u32 = ask(&mut connection, "INFO keyspace").await.split(['=', ',']).nth(1)?.parse().ok()?;
        (850..1_150).contains(&count).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_burst_of_scripts_is_applied_or_refused_and_no_outcome_is_unknown() {
    let cluster = start(Shape::of(3)).await;
    let script = "local s = ('x'):rep(1e6) for i = 1, 100 do local _ = s < s end return redis.call('INCR', KEYS[1])";
    let (mut connections, mut burst) = (Vec::new(), JoinSet::new());
    for _ in 0..900 {
        connections.push(connect(&cluster, 0).await);
    }
    for (key, mut connection) in connections.into_iter().enumerate() {
        burst.spawn(async move { connection.call(&["EVAL", script, "1", &key.to_string()]).await.to_string() });
    }
    let (applied, refused): (Vec<_>, Vec<_>) = burst.join_all().await.into_iter().partition(|reply| reply == "1");
    assert!(!applied.is_empty() && counted(&cluster, "scriptLoad").await > 0, "{} were applied", applied.len());
    assert_eq!(refused.iter().find(|reply| !reply.starts_with("ERR not applied: ")), None);
    assert_eq!(last_reply(&cluster, "DBSIZE").await, applied.len().to_string());
}
