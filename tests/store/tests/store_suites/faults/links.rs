//! Tests the faults of links: delays by each law, lost, duplicated and reordered messages, and
//! cuts.

use driftkv_harness::cluster::{Cluster, Shape, eventually};
use driftkv_proto::client::PutOptions;

use super::{all_there_once, apply, begin, counters, expired, heal, inject, put_ms, three, values};

#[tokio::test]
async fn a_constant_delay_shows_in_the_median_and_is_gone_after_its_time() {
    let cluster = three().await;
    let client = cluster.client_of(0);
    let delay = "{kind: delay, from: n0, to: '*', mean: 20ms}";
    begin(&cluster, "slow", delay).await;
    let (median, _) = put_ms(&client, "during", 40, 3).await;
    println!("delay, constant 20 ms one way: p50 of a put {median:.1} ms");
    assert!(median >= 20.0 && counters(&cluster, 0, "slow").await.delayed >= 80, "{median}");
    heal(&cluster).await;
    inject(&cluster, "brief", "1s", delay).await;
    expired(&cluster, "brief").await;
    meets_no_message(&cluster, "brief").await;
}

/// Checks that a fault which has ended leaves new puts alone.
async fn meets_no_message(cluster: &Cluster, id: &str) {
    let before = counters(cluster, 0, id).await;
    cluster.all_reach_each_other().await;
    put_ms(&cluster.client_of(0), &format!("after-{id}"), 40, 3).await;
    assert_eq!(counters(cluster, 0, id).await, before, "the fault still met messages after its end");
}

#[tokio::test]
async fn each_law_delays_by_its_mean_and_stops() {
    let cluster = three().await;
    let client = cluster.client_of(0);
    let laws = [
        ("uniform", "law: uniform, min: 5ms, max: 35ms"),
        ("exponential", "law: exponential, mean: 20ms"),
        ("pareto", "law: pareto, mean: 20ms, shape: 3"),
    ];
    for (name, law) in laws {
        // With W=2 of 3, a put does not notice that one link is slow. So the other replica is cut
        // off, and each put waits for exactly one drawn delay.
        let faults = format!("{{kind: delay, from: n0, to: n1, {law}}}, {{kind: partition, from: n0, to: n2}}");
        begin(&cluster, name, &faults).await;
        let (_, mean) = put_ms(&client, name, 100, 2).await;
        heal(&cluster).await;
        println!("delay, {law}: mean of 100 puts {mean:.1} ms");
        // The mean of 100 exponential delays, which vary most, lies within 20 +- 8 ms (four standard errors).
        assert!(mean > 12.0 && counters(&cluster, 0, name).await.delayed >= 100, "{name}: {mean}");
        meets_no_message(&cluster, name).await;
    }
}

#[tokio::test]
async fn losses_are_as_many_as_the_rate_leaves_to_chance_and_every_nth_is_exact() {
    let cluster = three().await;
    let client = cluster.client_of(0);
    begin(&cluster, "rate", "{kind: drop, from: n0, to: n1, rate: 5%}").await;
    begin(&cluster, "nth", "{kind: drop, from: n0, to: n2, every: 4}").await;
    // With W=1, n0 answers by itself, so no loss slows this down. There are so many messages that
    // half or twice the rate would lie far outside the bounds.
    let mut round = 0;
    while counters(&cluster, 0, "rate").await.seen < 2_000 {
        let [a, b, c, d] = ["a", "b", "c", "d"].map(|writer| format!("{writer}-{round}"));
        let put = |name| put_ms(&client, name, 50, 1);
        tokio::join!(put(&a), put(&b), put(&c), put(&d));
        round += 1;
        assert_eq!(
            super::experiment(&cluster, 0, "rate").await.unwrap().state,
            "active",
            "it ended before 2,000 messages"
        );
    }
    heal(&cluster).await;
    let rate = counters(&cluster, 0, "rate").await;
    let (seen, dropped) = (rate.seen as f64, rate.dropped as f64);
    // The seed is fixed, and with it what each link draws, so chance cannot break the bound of
    // three sigma. Half the rate lies five sigma away.
    let spread = 3.0 * (seen * 0.05 * 0.95).sqrt();
    println!(
        "drop 5 %: {dropped} of {seen} lost; 3 sigma of the binomial: {:.0} to {:.0}",
        seen * 0.05 - spread,
        seen * 0.05 + spread
    );
    assert!((dropped - seen * 0.05).abs() <= spread, "{rate:?}");
    let nth = counters(&cluster, 0, "nth").await;
    println!("drop every 4th: {} of {} lost", nth.dropped, nth.seen);
    assert_eq!(nth.dropped, nth.seen / 4, "{nth:?}");
    assert_eq!(counters(&cluster, 1, "nth").await.seen, 0, "n1 does not send on this link");
    put_ms(&client, "after", 100, 3).await;
    assert_eq!(counters(&cluster, 0, "rate").await, rate, "the fault still met messages after its end");
}

#[tokio::test]
async fn doubled_and_overtaking_messages_write_nothing_twice() {
    let cluster = three().await;
    let client = cluster.client_of(0);
    begin(&cluster, "double", "{kind: duplicate, from: '*', to: '*', rate: 30%}").await;
    begin(&cluster, "reorder", "{kind: reorder, from: '*', to: '*', rate: 30%, window: 10ms}").await;
    put_ms(&client, "k", 60, 3).await;
    heal(&cluster).await;
    let (double, reorder) = (counters(&cluster, 0, "double").await, counters(&cluster, 0, "reorder").await);
    println!(
        "duplicate 30 %: {} of {}; reorder 30 %: {} of {}",
        double.duplicated, double.seen, reorder.reordered, reorder.seen
    );
    for (did, seen) in [(double.duplicated, double.seen), (reorder.reordered, reorder.seen)] {
        let (did, seen) = (did as f64, seen as f64);
        assert!(seen >= 100.0 && (did - seen * 0.3).abs() <= 5.0 * (seen * 0.21).sqrt(), "{did} of {seen}");
    }
    all_there_once(&client, "k", 60).await;
    cluster.replicas_identical().await;
    put_ms(&client, "after", 60, 3).await;
    assert_eq!(counters(&cluster, 0, "double").await, double, "the fault still met messages after its end");
    assert_eq!(counters(&cluster, 0, "reorder").await, reorder, "the fault still met messages after its end");
}

#[tokio::test]
async fn a_cut_makes_siblings_that_meet_when_it_heals() {
    let cluster = Cluster::start(Shape::of(5)).await;
    cluster.all_reach_each_other().await;
    let base = cluster.client(0).put("b", "k", "before", PutOptions::default()).await.unwrap();
    let cut = "{kind: partition, groups: [[n0, n1], [n2, n3, n4]]}";
    let text = format!("{{id: cut, for: 10s, faults: [{cut}]}}");
    let refused = apply(&cluster, "n0", &text).await.unwrap_err();
    assert!(
        refused.message().contains("disturbs 2 nodes (n0, n1)") && refused.message().contains("allowQuorumLoss"),
        "{refused}"
    );
    assert!(super::experiment(&cluster, 0, "cut").await.is_none(), "a refused experiment was injected");
    begin(&cluster, "cut", cut).await;
    let covering = || PutOptions { context: base.context.clone(), ..PutOptions::default() };
    cluster.client_of(0).put("b", "k", "left", covering()).await.unwrap();
    cluster.client_of(4).put("b", "k", "right", covering()).await.unwrap();
    heal(&cluster).await;
    let siblings = eventually("both values are siblings", async || {
        let reply = cluster
            .client(0)
            .get("b", "k", driftkv_proto::client::GetOptions { r: 3, ..Default::default() })
            .await
            .ok()?;
        (reply.siblings.len() == 2).then_some(reply.siblings.len())
    })
    .await;
    println!("partition 2|3: {siblings} siblings after both sides wrote");
    cluster.hints_drained().await;
    cluster.replicas_identical().await;
}

#[tokio::test]
async fn a_one_way_cut_loses_only_one_way() {
    let cluster = three().await;
    begin(&cluster, "mute", "{kind: partition, from: n0, to: n1}").await;
    put_ms(&cluster.client_of(0), "k", 10, 2).await;
    put_ms(&cluster.client_of(1), "l", 10, 2).await;
    heal(&cluster).await;
    let (sender, receiver) = (counters(&cluster, 0, "mute").await, counters(&cluster, 1, "mute").await);
    println!("partition n0 -> n1: n0 sent and lost {} messages", sender.dropped);
    assert!(sender.dropped >= 10 && sender.dropped == sender.seen, "{sender:?}");
    assert_eq!(receiver.dropped, receiver.seen, "{receiver:?}");
    assert_eq!(counters(&cluster, 2, "mute").await.seen, 0);
    cluster.all_reach_each_other().await;
    put_ms(&cluster.client_of(0), "after", 10, 3).await;
    assert_eq!(values(&cluster.client_of(1), "after-9", 3).await, ["x"]);
}
