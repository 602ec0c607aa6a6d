//! Tests the faults of nodes: pauses, crashes, slow and failing disks, and wrong clocks. Also tests
//! which experiments are refused.

use std::pin::pin;
use std::time::Duration;

use driftkv_harness::cluster::{Cluster, SOON, Shape, eventually};
use driftkv_proto::client::admin;
use driftkv_proto::error::{KvError, from_status};
use driftkv_proto::v1::kv_client::KvClient;
use driftkv_proto::v1::{ClearFaultsRequest, ErrorCode, Options, PutRequest};
use tokio::time::{sleep, timeout};

use super::{all_there_once, apply, begin, counters, experiment, expired, heal, inject, put_ms, three, w};

#[tokio::test]
async fn a_pause_makes_hints_that_drain_when_it_is_over() {
    let cluster = Cluster::start(Shape::of(4)).await;
    cluster.all_reach_each_other().await;
    begin(&cluster, "sleep", "{kind: pause, node: n3, down: 60s}").await;
    let client = cluster.client_of(0);
    for n in 0..40 {
        client.put("b", format!("k-{n}"), "x", w(2)).await.unwrap();
    }
    let owed = eventually("hints are held for the sleeper", async || {
        let status = cluster.nodes[0].status().await?;
        status.hints.iter().find(|hint| hint.name == "n3").map(|hint| hint.hints)
    })
    .await;
    heal(&cluster).await;
    cluster.hints_drained().await;
    println!("pause: {owed} hints at n0 for the sleeper, 0 after its end");
    assert_eq!(cluster.replicas_identical().await, 120);
    assert_eq!(counters(&cluster, 3, "sleep").await.activations, 1);
}

#[tokio::test]
async fn a_crash_is_answered_first_then_ends_the_process_and_a_restart_recovers() {
    let mut cluster = three().await;
    put_ms(&cluster.client_of(1), "k", 20, 3).await;
    let crash = "{id: bang, for: 5s, faults: [{kind: crash, node: n1}]}";
    for name in ["n0", "n1", "n2"] {
        apply(&cluster, name, crash).await.unwrap();
    }
    assert!(!cluster.nodes[1].ended(SOON).success());
    assert!(cluster.nodes[1].log().contains("injected crash, as {kind: crash, node: n1"), "{}", cluster.nodes[1].log());
    put_ms(&cluster.client_of(0), "without", 10, 2).await;
    cluster.nodes[1].start();
    cluster.all_serve().await;
    cluster.all_reach_each_other().await;
    expired(&cluster, "bang").await;
    all_there_once(&cluster.client_of(1), "k", 20).await;
    assert_eq!(cluster.nodes[1].status().await.unwrap().boot, 2, "the crash struck again after the restart");
}

#[tokio::test]
async fn a_slow_disk_shows_in_puts_that_need_it_and_only_in_its_time() {
    let cluster = three().await;
    let client = cluster.client_of(0);
    begin(&cluster, "slow", "{kind: slow-disk, node: n2, mean: 50ms}").await;
    let (median, _) = put_ms(&client, "with", 20, 3).await;
    heal(&cluster).await;
    let seen = counters(&cluster, 2, "slow").await;
    println!("slow disk 50 ms at one of three: p50 of a put with W=3 {median:.1} ms; {} syncs delayed", seen.delayed);
    assert!(median >= 50.0 && seen.delayed >= 20 && seen.delayed == seen.seen, "{median} {seen:?}");
    assert_eq!(counters(&cluster, 0, "slow").await.seen, 0);
    put_ms(&client, "after", 30, 3).await;
    assert_eq!(counters(&cluster, 2, "slow").await, seen, "the fault still met syncs after its end");
    // A put that waited for this disk would miss its deadline.
    begin(&cluster, "stuck", "{kind: slow-disk, node: n2, mean: 60s}").await;
    put_ms(&client, "without", 30, 2).await;
}

#[tokio::test]
async fn a_sync_under_way_is_released_when_the_experiment_ends() {
    let cluster = three().await;
    let client = cluster.client_of(0);
    inject(&cluster, "stuck", "2s", "{kind: slow-disk, node: n2, mean: 60s}").await;
    let began = std::time::Instant::now();
    client.put("b", "k", "x", w(3)).await.unwrap();
    println!("slow disk 60 s for 2 s: the put with W=3 took {:.1} s", began.elapsed().as_secs_f64());
    assert!(began.elapsed() < std::time::Duration::from_secs(20));
    expired(&cluster, "stuck").await;
    assert!(counters(&cluster, 2, "stuck").await.delayed >= 1);
}

#[tokio::test]
async fn a_disk_error_ends_the_process_and_every_acknowledged_write_is_there_after_a_restart() {
    let mut cluster = three().await;
    begin(&cluster, "bad", "{kind: disk-error, node: n2, rate: 20%}").await;
    let client = cluster.client_of(0);
    // With W=2, every write is on n0 and n1. It is also on n2 as long as the disk of n2 works.
    put_ms(&client, "k", 60, 2).await;
    assert!(!cluster.nodes[2].ended(SOON).success());
    let log = cluster.nodes[2].log();
    assert!(
        log.contains("the store failed")
            && log.contains("injected disk error: {kind: disk-error, node: n2, rate: 20%}"),
        "{log}"
    );
    cluster.nodes[2].start();
    cluster.all_serve().await;
    cluster.all_reach_each_other().await;
    heal(&cluster).await;
    // All three must answer, so n2 has also got back what it lost.
    all_there_once(&cluster.client_of(2), "k", 60).await;
    put_ms(&client, "after", 40, 3).await;
    println!("disk error 20 %: the process ended; 60 of 60 acknowledged writes at R=3 after its restart");
    assert_eq!(cluster.nodes[2].status().await.unwrap().boot, 2, "the disk error struck again after the restart");
}

#[tokio::test]
async fn wrong_clocks_lose_no_write() {
    let cluster = three().await;
    let faults = "{kind: clock-skew, node: n0, by: 30s}, {kind: clock-skew, node: n1, by: -30s}";
    inject(&cluster, "clocks", "3s", faults).await;
    // A jump of the clock can end the deadline of requests in flight, so a failed put is tried
    // again.
    for n in 0..40 {
        eventually("the put is acknowledged", async || {
            cluster.client_of(n % 3).put("b", format!("k-{n}"), "x", w(2)).await.ok()
        })
        .await;
    }
    expired(&cluster, "clocks").await;
    let (ahead, behind) =
        (experiment(&cluster, 0, "clocks").await.unwrap(), experiment(&cluster, 1, "clocks").await.unwrap());
    assert_eq!((ahead.faults[0].activations, ahead.faults[1].activations), (1, 0));
    assert_eq!((behind.faults[0].activations, behind.faults[1].activations), (0, 1));
    cluster.all_reach_each_other().await;
    for n in 0..40 {
        assert!(super::values(&cluster.client_of(0), &format!("k-{n}"), 3).await.contains(&"x".to_owned()), "k-{n}");
    }
    put_ms(&cluster.client_of(1), "after", 10, 3).await;
    println!("clock skew +30 s and -30 s: 40 of 40 acknowledged writes there");
}

/// Sends a put to n0 that needs all three owners, and returns the error with which it ends.
async fn failing_put(cluster: &Cluster, key: &'static str, timeout_ms: u32) -> KvError {
    let mut kv = KvClient::connect(format!("http://{}", cluster.nodes[0].client)).await.unwrap();
    let request = PutRequest {
        bucket: "b".to_owned(),
        key: key.into(),
        value: "x".into(),
        options: Some(Options { w: 3, timeout_ms, ..Options::default() }),
        ..PutRequest::default()
    };
    from_status(&kv.put(request).await.unwrap_err(), true)
}

async fn put_is_under_way(cluster: &Cluster) {
    eventually("the put is under way", async || {
        let status = cluster.nodes[0].status().await?;
        (status.operations_in_flight > 0).then_some(())
    })
    .await;
}

/// The put waits for owners that are cut off. Its timeout is twice as long as the test waits for it.
#[tokio::test]
async fn a_clock_that_jumps_ahead_ends_what_waits_for_a_deadline() {
    let cluster = three().await;
    begin(&cluster, "cut", "{kind: partition, groups: [[n0], [n1, n2]]}").await;
    let jump = async {
        put_is_under_way(&cluster).await;
        begin(&cluster, "jump", "{kind: clock-skew, node: n0, by: 90s}").await;
    };
    let (error, ()) = tokio::join!(timeout(SOON, failing_put(&cluster, "k", 60_000)), jump);
    let error = error.expect("the jump ends the put");
    assert_eq!(error.code, ErrorCode::DeadlineExceeded, "{error}");
}

/// The put waits for answers that never come. Its timeout of 1 s runs out only when the experiment
/// ends and the clock goes on. No message comes then to wake the node. The next put ends too.
#[tokio::test]
async fn a_clock_that_stands_still_ends_no_deadline_until_its_experiment_is_over() {
    let cluster = three().await;
    begin(&cluster, "cut", "{kind: partition, groups: [[n0], [n1, n2]]}").await;
    begin(&cluster, "still", "{kind: clock-skew, node: n0, by: -600s}").await;
    let mut put = pin!(failing_put(&cluster, "still", 1_000));
    let overdue = async {
        put_is_under_way(&cluster).await;
        sleep(Duration::from_secs(3)).await;
    };
    tokio::select! {
        biased;
        error = &mut put => panic!("the put ended while the clock stood still: {error}"),
        () = overdue => {}
    }
    // The cut stays, so only its deadline can end the put.
    let mut node = admin(&cluster.nodes[0].admin.to_string()).unwrap();
    node.clear_faults(ClearFaultsRequest { id: "still".to_owned() }).await.unwrap();
    let error = timeout(SOON, put).await.expect("the put ends when the clock goes on");
    assert_eq!(error.code, ErrorCode::DeadlineExceeded, "{error}");
    // By now n0 may know that the others are out of reach, and then it refuses without waiting for them.
    let error = timeout(SOON, failing_put(&cluster, "after", 1_000)).await.expect("the clock runs again");
    assert!(matches!(error.code, ErrorCode::DeadlineExceeded | ErrorCode::QuorumNotReached), "{error}");
}

#[tokio::test]
async fn what_cannot_be_read_or_is_unknown_injects_nothing_and_names_its_place() {
    let cluster = three().await;
    let cases = [
        ("for: 5s\nfaults:\n- {kind: explode}\n", "line 3, column 10: unknown kind `explode`"),
        ("for: 5s\nfaults:\n- {kind: pause, node: n0, down: 5}\n", "line 3, column 33: `down`: `5` is not a duration"),
        (
            "for: 5s\nfaults:\n- {kind: pause, node: n0, down: 1s}\n- {kind: pause, node: n9, down: 1s}\n",
            "line 4, column 23: no such node: n9",
        ),
        ("for: 5s\nfaults:\n- {kind: disk-error, node: '*', rate: 1%}\n", "disturbs 3 nodes (n0, n1, n2)"),
        ("for: 5s\nfaults:\n- {kind: wipe, node: n0}\n", "kind wipe is not supported"),
    ];
    for (text, reported) in cases {
        let refused = apply(&cluster, "n0", text).await.unwrap_err();
        assert!(refused.message().contains(reported), "{refused}\n  should say: {reported}");
    }
    let faults = cluster.nodes[0].status().await.unwrap().faults.unwrap();
    assert_eq!(faults.experiments, []);
}
