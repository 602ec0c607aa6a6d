//! Keys that lie in pages, together with all that the store does for any key.

use std::collections::BTreeSet;

use driftkv_harness::cluster::{Cluster, Shape, eventually};
use driftkv_harness::page::Page;
use driftkv_harness::reaping::keys_stored;
use driftkv_harness::resp::Connection;
use driftkv_harness::usage::Usage;
use driftkv_harness::{regions, segments};

use super::collections::{begin, blocked, total};
use super::{ask, connect, expect, start};
use crate::faults::{heal, inject};
use crate::store::seal;

const MEMBERS: usize = 3_000;

/// Runs `command` with `count` members, in each of which `#` is its number.
pub async fn fill(connection: &mut Connection, command: &str, member: &str, count: usize) {
    for first in (0..count).step_by(500) {
        let members = (first..count.min(first + 500)).map(|number| member.replace('#', &number.to_string()));
        let reply = ask(connection, &format!("{command} {}", Vec::from_iter(members).join(" "))).await;
        assert!(reply.parse::<u32>().is_ok(), "{command} at {first}: {reply}");
    }
}

/// How often the nodes have gone through all of a large key.
pub async fn passes(cluster: &Cluster) -> f64 {
    total(cluster, "driftkv_large_key_passes_total", &[]).await
}

async fn shows(cluster: &Cluster, node: usize, line: &str, reply: &str) {
    let look = async || (ask(&mut connect(cluster, node).await, line).await == reply).then_some(());
    eventually(&format!("{line} gives {reply}"), look).await;
}

#[tokio::test]
async fn one_member_is_changed_and_read_at_any_node_without_a_pass_and_outlives_a_crash() {
    let mut cluster = start(Shape::of(4)).await;
    let mut connection = connect(&cluster, 0).await;
    fill(&mut connection, "HSET hash", "f# #", MEMBERS).await;
    fill(&mut connection, "SADD set", "m#", MEMBERS).await;
    fill(&mut connection, "RPUSH list", "e#", MEMBERS).await;
    fill(&mut connection, "ZADD board", "# m#", MEMBERS).await;
    cluster.replicas_identical().await;
    let (passed, written) = (passes(&cluster).await, total(&cluster, "driftkv_synced_bytes_total", &[]).await);
    let lines = [
        ("HSET hash f7 seven", "0"),
        ("HINCRBY hash f8 2", "10"),
        ("HDEL hash f9", "1"),
        ("HMGET hash f7 f8 f9", "[seven, 10, nil]"),
        ("EXPIRE hash 1000", "1"),
        ("SREM set m5", "1"),
        ("SISMEMBER set m6", "1"),
        ("LPOP list", "e0"),
        ("BRPOP list 1", "[list, e2999]"),
        ("LINDEX list 1499", "e1500"),
        ("ZADD board -1 m2000", "0"),
        ("ZRANK board m1000", "1001"),
        ("TYPE board", "zset"),
    ];
    for (turn, line) in lines.into_iter().enumerate() {
        expect(&mut connect(&cluster, turn % 4).await, &[line]).await;
    }
    cluster.replicas_identical().await;
    assert_eq!(passes(&cluster).await, passed);
    let written = total(&cluster, "driftkv_synced_bytes_total", &[]).await - written;
    assert!(written < 8.0 * 25_000.0, "eight small writes took {written} bytes");

    cluster.nodes.iter_mut().for_each(|node| node.kill());
    cluster.nodes.iter_mut().for_each(|node| node.start());
    cluster.all_serve().await;
    for (line, reply) in
        [("HLEN hash", "2999"), ("SCARD set", "2999"), ("LLEN list", "2998"), ("ZRANK board m2000", "0")]
    {
        shows(&cluster, 1, line, reply).await;
    }
}

#[tokio::test]
async fn a_node_that_was_away_catches_up_and_a_newcomer_gets_all() {
    let mut cluster = start(Shape::of(3)).await;
    fill(&mut connect(&cluster, 0).await, "HSET hash", "f# #", MEMBERS).await;
    for away in 0..3 {
        assert!(cluster.nodes[away].stop().success());
        let mut connection = connect(&cluster, (away + 1) % 3).await;
        expect(&mut connection, &[(&format!("HDEL hash f{away}"), "1"), (&format!("HSET hash g{away} v"), "1")]).await;
        cluster.nodes[away].start();
        cluster.all_reach_each_other().await;
        cluster.replicas_identical().await;
    }
    let change = cluster.start_successor().await;
    cluster.change(change).await;
    cluster.settled().await;
    cluster.replicas_identical().await;
    shows(&cluster, 3, "HMGET hash f2 f3 g0 g2", "[nil, 3, v, v]").await;
}

#[tokio::test]
async fn a_damaged_page_heals() {
    let mut cluster = start(Shape::of(3).with_variable("DRIFTKV_SCRUB_PAUSE_MS", "0")).await;
    let mut connection = connect(&cluster, 0).await;
    fill(&mut connection, "HSET hash", "f# #", MEMBERS).await;
    expect(&mut connection, &[("HSET hash name remarkable", "1")]).await;
    cluster.replicas_identical().await;
    seal(&cluster).await;
    assert!(cluster.nodes[0].stop().success());
    segments::places(&cluster.nodes[0].data, "remarkable").into_iter().for_each(|(segment, at)| segment.flip(at));
    cluster.nodes[0].start();
    cluster.all_serve().await;
    let healed = async || Page::fetch(&cluster, 0).await.sum("driftkv_damage_resolved_total", &[]);
    eventually("the key heals", async || (healed().await > 0.0).then_some(())).await;
    assert!(cluster.nodes[1].stop().success());
    shows(&cluster, 0, "HMGET hash name f2999", "[remarkable, 2999]").await;
}

#[tokio::test]
async fn deleted_and_expired_keys_leave_no_page_and_a_quota_counts_pages() {
    let cluster = start(Shape::of(3).with("--reap-after", "1s").with("--bucket", "plain,max-bytes=200000")).await;
    let mut connection = connect(&cluster, 0).await;
    for key in ["deleted", "expired"] {
        fill(&mut connection, &format!("SADD {key}"), "member-#", MEMBERS).await;
    }
    expect(&mut connection, &[("DEL deleted", "1"), ("PEXPIRE expired 200", "1")]).await;
    eventually("no key is left", async || (keys_stored(&cluster).await? == 0).then_some(())).await;
    eventually("no page is left", async || {
        let live = Page::fetch(&cluster, 0).await.sum("driftkv_log_bytes", &["state=\"live\""]);
        (live < 100_000.0).then_some(())
    })
    .await;

    expect(&mut connection, &[("SELECT 1", "OK")]).await;
    let mut round = 0;
    eventually("the quota refuses more members", async || {
        round += 1;
        let members = Vec::from_iter((0..50).map(|number| format!("{round}-{number:0100}")));
        ask(&mut connection, &format!("SADD set {}", members.join(" "))).await.contains("quota exceeded").then_some(())
    })
    .await;
    assert!(round < 100, "{round} rounds have passed the quota");
    expect(&mut connection, &[(&format!("SREM set 1-{:0100}", 0), "1")]).await;
}

#[tokio::test]
async fn more_keys_than_the_cache_holds_are_all_served() {
    let cluster = start(Shape::of(3).with("--large-cache-bytes", "2MiB")).await;
    let mut connection = connect(&cluster, 0).await;
    for key in 0..12 {
        fill(&mut connection, &format!("RPUSH list{key}"), "e#", 1_500).await;
    }
    for key in 0..12 {
        expect(&mut connection, &[(&format!("LPOP list{key}"), "e0"), (&format!("LLEN list{key}"), "1499")]).await;
    }
    for node in 0..3 {
        let cached = Page::fetch(&cluster, node).await.sum("driftkv_large_key_cache_bytes", &[]);
        assert!((1.0..=f64::from(2 << 20)).contains(&cached), "{cached}");
    }
}

#[tokio::test]
async fn the_limits_that_a_user_has_set_hold_and_a_leader_keeps_the_old_ones() {
    let cases = [
        (Shape::of(3).with("--names-max", "1000"), 1_000, "more than 1000 fields or members (limits.namesMax)"),
        (Shape::of(3).with("--names-max", "2000"), 2_000, "more than 2000 fields or members (limits.namesMax)"),
        (Shape::of(3).with("--state-bytes-max", "110000"), 1_500, "allowed are 110000 (limits.stateBytesMax)"),
        (Shape::led(3), 1_000, "more than 1000 fields or members (limits.namesMax)"),
    ];
    for (shape, count, why) in cases {
        let cluster = start(shape).await;
        let mut connection = connect(&cluster, 0).await;
        fill(&mut connection, "SADD set", "m#", count).await;
        let refusal = ask(&mut connection, &format!("SADD set {}", "x".repeat(9_000))).await;
        assert!(refusal.contains(why), "{refusal}");
        expect(&mut connection, &[("SREM set m0", "1"), ("SADD set m0", "1")]).await;
    }
}

#[tokio::test]
async fn a_shared_key_crosses_in_patches_and_both_regions_write_it() {
    let shape = Shape::of(3).with_redis(&["0,bucket=shared,allow=none"]);
    let (clusters, link) = regions::start(&shape, "shared").await;
    let (mut eu, mut us) = (connect(&clusters[0], 0).await, connect(&clusters[1], 0).await);
    fill(&mut eu, "HSET hash", &format!("f# {}", "v".repeat(100)), MEMBERS).await;
    regions::delivered(&clusters).await;
    let before = link.bytes();
    expect(&mut eu, &[("HDEL hash f1", "1"), ("HSET hash eu 1", "1")]).await;
    shows(&clusters[1], 1, "HMGET hash f1 eu", "[nil, 1]").await;
    regions::delivered(&clusters).await;
    assert!(link.bytes() - before < 100_000, "{} bytes have crossed", link.bytes() - before);

    link.set_cut(true);
    expect(&mut eu, &[("HDEL hash f2", "1")]).await;
    expect(&mut us, &[("HSET hash us 1", "1")]).await;
    link.set_cut(false);
    for cluster in &clusters {
        shows(cluster, 2, "HMGET hash f2 us", "[nil, 1]").await;
    }
}

#[tokio::test]
async fn all_waiting_pops_are_served_from_one_large_push() {
    let cluster = start(Shape::of(3)).await;
    let mut waiters = Vec::new();
    for number in 0..6 {
        waiters.push(begin(&cluster, number % 2, "BLPOP jobs 0").await);
    }
    for node in 0..2 {
        blocked(&cluster, node, 3).await;
    }
    let jobs = Vec::from_iter((0..MEMBERS).map(|number| number.to_string())).join(" ");
    let mut connection = connect(&cluster, 2).await;
    expect(&mut connection, &[(&format!("RPUSH jobs {jobs}"), "3000")]).await;
    let mut popped = BTreeSet::new();
    for waiter in &mut waiters {
        popped.insert(waiter.receive().await.unwrap().to_string());
    }
    assert_eq!(popped, BTreeSet::from_iter((0..6).map(|number| format!("[jobs, {number}]"))));
}

#[tokio::test]
async fn with_kills_and_cuts_an_acknowledged_push_vanishes_only_by_a_pop() {
    let mut cluster = start(Shape::of(3).with("--request-timeout", "2s")).await;
    fill(&mut connect(&cluster, 0).await, "RPUSH jobs", "#", MEMBERS).await;
    let (mut waiting, mut next, mut doubtful_pops) = (BTreeSet::from_iter(0..MEMBERS), MEMBERS, 0);
    for (victim, is_cut) in [(0, false), (1, true), (2, false), (0, true), (1, false), (2, true)] {
        let mut connection = connect(&cluster, (victim + 1) % 3).await;
        for turn in 0..40 {
            if turn == 10 && is_cut {
                let groups = format!("[[n{victim}], [n{}, n{}]]", (victim + 1) % 3, (victim + 2) % 3);
                inject(&cluster, &format!("cut{victim}"), "10m", &format!("{{kind: partition, groups: {groups}}}"))
                    .await;
            } else if turn == 10 {
                cluster.nodes[victim].kill();
            }
            next += 1;
            waiting.extend(ask(&mut connection, &format!("RPUSH jobs {next}")).await.parse::<usize>().map(|_| next));
            match ask(&mut connection, if turn % 2 == 0 { "LPOP jobs" } else { "RPOP jobs" }).await {
                error if error.starts_with("ERR") => doubtful_pops += usize::from(error.contains("outcome unknown")),
                job => drop(waiting.remove(&job.parse().unwrap())),
            }
        }
        if is_cut {
            heal(&cluster).await
        } else {
            cluster.nodes[victim].start()
        }
        cluster.all_serve().await;
        cluster.all_reach_each_other().await;
    }
    cluster.replicas_identical().await;
    let left = ask(&mut connect(&cluster, 0).await, "LRANGE jobs 0 -1").await;
    let left = BTreeSet::from_iter(left.trim_matches(['[', ']']).split(", ").map(|job| job.parse::<usize>().unwrap()));
    let lost = Vec::from_iter(waiting.difference(&left));
    assert!(lost.len() <= doubtful_pops, "{lost:?} are lost, with {doubtful_pops} pops in doubt");
    assert!(left.iter().filter(|job| **job > MEMBERS).count() > 50, "hardly a push has succeeded");
}

#[tokio::test]
async fn counts_fill_the_limit_of_a_state_by_their_real_size() {
    let cluster = start(Shape::of(3).with("--state-bytes-max", "100000")).await;
    let mut connection = connect(&cluster, 0).await;
    // The first list ends the way back, so that the hash lies in pages early.
    expect(&mut connection, &[("RPUSH list a", "1")]).await;
    connection.pipeline((0..800).map(|number| format!("HINCRBY hash f{number} 1"))).await;
    // As many fields would take only 72,000 bytes.
    for number in 800..1_000 {
        if ask(&mut connection, &format!("HINCRBY hash f{number} 1")).await.contains("limits.stateBytesMax") {
            return assert!(number > 800);
        }
    }
    panic!("a thousand counts have passed the limit");
}

#[tokio::test]
async fn a_key_with_few_and_long_members_is_scanned_in_pages() {
    let cluster = start(Shape::of(1).replicated(1).with("--read-quorum", "1").with("--write-quorum", "1")).await;
    let (mut connection, long) = (connect(&cluster, 0).await, "v".repeat(1_000_000));
    for number in 0..34 {
        expect(&mut connection, &[(&format!("HSET hash f{number} {long}"), "1")]).await;
    }
    assert!(ask(&mut connection, "HGETALL hash").await.contains("read it in pages with HSCAN"));
    let (mut cursor, mut count) = ("0".to_owned(), 0);
    loop {
        let page = ask(&mut connection, &format!("HSCAN hash {cursor}")).await;
        (cursor, count) = (page[1..page.find(',').unwrap()].to_owned(), count + page.matches('f').count());
        if cursor == "0" {
            return assert_eq!(count, 34);
        }
    }
}

#[tokio::test]
async fn writes_that_need_a_fallback_hold_only_a_few_whole_copies() {
    let mut cluster = start(Shape::of(4).with("--request-timeout", "10s")).await;
    fill(&mut connect(&cluster, 0).await, "HSET hash", &format!("f# {}", "v".repeat(2_000)), 2_000).await;
    cluster.replicas_identical().await;
    let mut owners = Vec::new();
    for node in 0..4 {
        let cached = Page::fetch(&cluster, node).await.sum("driftkv_large_key_cache_bytes", &[]);
        owners.extend((cached > 0.0).then_some(node));
    }
    owners[1..].iter().for_each(|node| assert!(cluster.nodes[*node].stop().success()));
    shows(&cluster, owners[0], "HSET hash f0 v", "0").await;
    let mut writers = Vec::new();
    for number in 0..100 {
        writers.push(begin(&cluster, owners[0], &format!("HSET hash f{number} new")).await);
    }
    let (pid, mut written) = (cluster.nodes[owners[0]].pid(), 0);
    for writer in &mut writers {
        let reply = writer.receive().await.unwrap().to_string();
        written += usize::from(reply == "0");
        assert!(Usage::read(pid).resident_bytes < 400 << 20, "a hundred copies take 400 MiB");
    }
    assert!(written > 0);
}

#[tokio::test]
async fn listings_do_not_read_a_key_whole_to_learn_its_type_or_whether_it_has_expired() {
    let cluster = start(Shape::of(4)).await;
    let mut connection = connect(&cluster, 0).await;
    fill(&mut connection, "HSET hash", &format!("f# {}", "v".repeat(2_000)), MEMBERS).await;
    fill(&mut connection, "SADD expired", "m#", MEMBERS).await;
    expect(&mut connection, &[("EXPIRE hash 1000", "1"), ("PEXPIRE expired 50", "1")]).await;
    shows(&cluster, 0, "EXISTS expired", "0").await;
    cluster.replicas_identical().await;
    // Compaction and scrubbing read too, so one round without them is enough.
    eventually("the listings read less than one copy of the key", async || {
        let before = Usage::read_all(&cluster.pids());
        expect(&mut connection, &[("DBSIZE", "1"), ("KEYS *", "[hash]")]).await;
        let mut pages = Vec::new();
        for kind in ["hash", "set"] {
            pages.push(ask(&mut connection, &format!("SCAN 0 TYPE {kind}")).await);
        }
        let read = (Usage::read_all(&cluster.pids()) - before).asked_bytes;
        (read < 6_000_000 && pages[0].ends_with(" [hash]]") && pages[1].ends_with(" []]")).then_some(())
    })
    .await;
}

#[tokio::test]
async fn counting_keys_loads_none_that_has_time_left_and_needs_no_first_owner() {
    let cluster = start(Shape::of(3).with("--large-cache-bytes", "2MiB")).await;
    let mut connection = connect(&cluster, 0).await;
    for key in 0..6 {
        fill(&mut connection, &format!("SADD set{key}"), "m#", MEMBERS).await;
        expect(&mut connection, &[(&format!("EXPIRE set{key} 1000"), "1")]).await;
    }
    cluster.replicas_identical().await;
    let passed = passes(&cluster).await;
    expect(&mut connection, &[("DBSIZE", "6")]).await;
    assert_eq!(passes(&cluster).await, passed);

    for key in 0..6 {
        expect(&mut connection, &[(&format!("PEXPIRE set{key} 100"), "1")]).await;
    }
    shows(&cluster, 0, "DBSIZE", "0").await;
    inject(&cluster, "cut", "10m", "{kind: partition, groups: [[n0, n1], [n2]]}").await;
    expect(&mut connection, &[("DBSIZE", "0")]).await;
}
