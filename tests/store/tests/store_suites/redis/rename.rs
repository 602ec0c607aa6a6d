//! `RENAME` is not atomic, but it loses no write that reaches one of its keys meanwhile.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use driftkv_harness::cluster::{SOON, Shape};
use driftkv_harness::resp::Reply;

use super::{ask, connect, start};

driftkv_harness::in_both_modes! {
    each_increment_of_the_source_is_collected_once(3),
    crossed_renames_leave_a_key(3),
    writes_to_both_keys_stay(3)
}

const ROUNDS: usize = 20;

/// Whether the rename has succeeded. It may fail only for a missing source, or at its limit.
fn is_renamed(reply: &str) -> bool {
    let is_disturbed = reply.starts_with("ERR outcome unknown") && reply.contains("limit of driftkv for RENAME");
    assert!(reply == "OK" || reply == "ERR no such key" || is_disturbed, "{reply}");
    reply == "OK"
}

async fn each_increment_of_the_source_is_collected_once(shape: Shape) {
    let cluster = start(shape).await;
    let (mut counter, mut collector) = (connect(&cluster, 0).await, connect(&cluster, 1).await);
    let (is_counted, mut collected) = (AtomicBool::new(false), 0);
    let count = async {
        for turn in 0..100 {
            assert!(matches!(counter.call(&["INCR", "hits"]).await, Reply::Integer(_)));
            // Pauses of different lengths let some renames succeed at once, and others only after a while.
            for _ in 0..turn % 5 {
                ask(&mut counter, "INCR other").await;
            }
        }
        is_counted.store(true, Relaxed);
    };
    let collect = async {
        let mut is_last = false;
        while !is_last {
            is_last = is_counted.load(Relaxed);
            if is_renamed(&ask(&mut collector, "RENAME hits batch").await) {
                collected += ask(&mut collector, "GET batch").await.parse::<u32>().unwrap();
            }
        }
    };
    tokio::join!(count, collect);
    assert_eq!(collected, 100);
}

async fn crossed_renames_leave_a_key(shape: Shape) {
    let cluster = start(shape).await;
    let (mut first, mut second) = (connect(&cluster, 0).await, connect(&cluster, 1).await);
    for round in 0..ROUNDS {
        assert_eq!(ask(&mut first, "MSET a same b same").await, "OK");
        let replies: [String; 2] = tokio::join!(ask(&mut first, "RENAME a b"), ask(&mut second, "RENAME b a")).into();
        let renamed = replies.each_ref().map(|reply| is_renamed(reply));
        assert_ne!(ask(&mut first, "EXISTS a b").await, "0", "round {round}: {renamed:?}");
    }
}

async fn writes_to_both_keys_stay(shape: Shape) {
    let cluster = start(shape).await;
    let [mut renamer, mut early, mut late] =
        [connect(&cluster, 0).await, connect(&cluster, 1).await, connect(&cluster, 2).await];
    for round in 0..ROUNDS {
        ask(&mut renamer, "DEL old new").await;
        assert_eq!(ask(&mut renamer, "HSET old user ada").await, "1");
        let write_target = async {
            let script = "return redis.call('EXISTS', KEYS[1]) == 1 and redis.call('HSET', KEYS[1], 'cart', 'book')";
            while late.call(&["EVAL", script, "1", "new"]).await == Reply::Nil {}
        };
        let both = async { tokio::join!(ask(&mut renamer, "RENAME old new"), ask(&mut early, "HSET old seen 1")) };
        let ((reply, _), ()) = tokio::time::timeout(SOON, async { tokio::join!(both, write_target) }).await.unwrap();
        let renamed = is_renamed(&reply);
        assert_eq!(ask(&mut late, "HMGET new user cart").await, "[ada, book]", "round {round}: {renamed}");
        let seen = [ask(&mut late, "HGET old seen").await, ask(&mut late, "HGET new seen").await];
        assert!(seen.contains(&"1".to_owned()), "round {round}: {renamed}");
    }
}
