//! What the ring is for, without taps: the nodes' own metrics say that no put is forwarded, and no request
//! fails while the members change.

use std::cell::Cell;
use std::time::{Duration, Instant};

use driftkv_client::v1::{ApplyFaultsRequest, EditLayoutRequest};
use driftkv_harness::cluster::{Cluster, eventually};
use driftkv_harness::drivers::{Driver, Program};
use driftkv_harness::page::Page;
use driftkv_load::client::{self, Options};
use driftkv_load::plan::{Pace, Plan, Request, Routing, Until, Workload};
use serde_json::json;

use crate::scenario::Mode;
use crate::stage::{BUCKET, Setting, Stage};

const KEYS: usize = 30;

async fn direct(nodes: usize, closed: bool) -> Stage {
    Stage::start(&Setting { nodes: Some(nodes), closed, is_direct: true, ..Setting::default() }, Mode::Leaderless).await
}

async fn forwarded(cluster: &Cluster) -> f64 {
    let mut sum = 0.0;
    for node in 0..cluster.nodes.len() {
        sum +=
            Page::fetch(cluster, node).await.samples("driftkv_events_total", &["puts_forwarded"]).iter().sum::<f64>();
    }
    sum
}

/// Makes each kind of write on some keys, and returns how many of them the nodes forwarded.
async fn forwarded_of_a_round(cluster: &Cluster, driver: &mut Driver) -> f64 {
    let before = forwarded(cluster).await;
    let pairs = Vec::from_iter((0..KEYS).map(|key| (format!("k{key}"), "v")));
    for (key, value) in &pairs {
        driver.ok(&json!({"op": "put", "bucket": BUCKET, "key": key, "value": value})).await;
        driver.ok(&json!({"op": "counter_add", "bucket": BUCKET, "key": key, "amount": 1})).await;
    }
    let results = driver.ok(&json!({"op": "put_many", "bucket": BUCKET, "pairs": pairs})).await;
    assert_eq!(results, json!(vec![json!({"ok": null}); KEYS]));
    forwarded(cluster).await - before
}

async fn knows_the_ring(cluster: &Cluster, driver: &mut Driver) {
    let is_direct = async || (forwarded_of_a_round(cluster, driver).await == 0.0).then_some(());
    eventually("the client knows the ring", is_direct).await;
}

pub async fn no_put_is_forwarded(program: &Program, is_closed: bool) {
    let (mut driver, stage) = (program.start(&[]), direct(5, is_closed).await);
    let mut connect = stage.connect(Some(1));
    driver.ok(&connect).await;
    knows_the_ring(&stage.cluster, &mut driver).await;
    assert_eq!(forwarded_of_a_round(&stage.cluster, &mut driver).await, 0.0);
    connect["routing"] = false.into();
    driver.ok(&connect).await;
    assert!(forwarded_of_a_round(&stage.cluster, &mut driver).await > 0.0, "the metric counts nothing");
}

pub async fn the_load_forwards_no_put() {
    let cluster = direct(5, false).await.cluster;
    let endpoints = Vec::from_iter(cluster.nodes.iter().map(|node| node.client.to_string()));
    for routing in [Routing::Ring, Routing::Sticky] {
        let workload = Workload { routing, workers: 5, sessions: 5, ..Workload::default() };
        let plan =
            Plan { seed: 1, workload, pace: Pace::Closed { until: Until::Ops(200) }, request: Request::default() };
        client::run(&plan, &endpoints, Options { run: rand::random(), ..Options::default() }).await.unwrap();
        assert_eq!(forwarded(&cluster).await > 0.0, routing == Routing::Sticky, "{routing:?}");
    }
}

/// The client is given one address, and that node is the one that is lost.
pub async fn no_request_fails_while_members_change(program: &Program) {
    let (mut driver, mut stage) = (program.start(&[]), direct(3, false).await);
    driver.ok(&stage.connect(Some(1))).await;
    let cluster = &mut stage.cluster;
    under_load(&mut driver, async {
        let newcomers = vec![cluster.start_another().await, cluster.start_another().await];
        cluster.change(EditLayoutRequest { newcomers, ..EditLayoutRequest::default() }).await;
        assert_eq!(cluster.settled().await.members.len(), 5);
    })
    .await;
    knows_the_ring(cluster, &mut driver).await;
    under_load(&mut driver, async { cluster.nodes[2].kill() }).await;
}

/// Faults that make the last node sick. A full one needs nothing of its clients, because it passes their writes on.
pub const SICKNESSES: [(&str, &str); 3] = [
    ("cut_off", r#"{kind: partition, groups: [[n2], ["*"]]}"#),
    ("stalled", "{kind: slow-disk, node: n2, mean: 60s}"),
    ("silent", "{kind: pause, node: n2, down: 5m}"),
];

/// No request fails, and the client does not return to the node for longer than its longest pause between probes.
pub async fn a_sick_node_is_left_alone(program: &Program, kind: &str, fault: &str) {
    let (mut driver, stage) = (program.start(&[]), direct(3, false).await);
    driver.ok(&stage.connect(Some(1))).await;
    let cluster = &stage.cluster;
    let requests = async || Page::fetch(cluster, 2).await.samples("driftkv_operations_total", &[]).iter().sum::<f64>();
    under_load(&mut driver, async {
        eventually("the client uses the node", async || (requests().await > 0.0).then_some(())).await;
        for node in &cluster.nodes {
            let experiment = format!("{{id: sick, for: 10m, allowQuorumLoss: true, faults: [{fault}]}}");
            node.operator().apply_faults(ApplyFaultsRequest { experiment, left_ms: 0 }).await.unwrap();
        }
        let began = Instant::now();
        let mut last = (requests().await, began);
        eventually("the node gets no more requests", async || {
            let count = requests().await;
            last = if count > last.0 { (count, Instant::now()) } else { last };
            (last.1.elapsed() > Duration::from_secs(11)).then_some(())
        })
        .await;
        println!("{kind}: the node has answered its last request after {:.1?}", last.1 - began);
    })
    .await;
}

/// Writes and reads before, during and after `change`. Every request must succeed.
async fn under_load(driver: &mut Driver, change: impl Future<Output = ()>) {
    let (rounds, last) = (Cell::new(0), Cell::new(usize::MAX));
    let load = async {
        while rounds.get() < last.get() {
            let (key, value) = (format!("load{}", rounds.get() % KEYS), rounds.get().to_string());
            driver.ok(&json!({"op": "put", "bucket": BUCKET, "key": key, "value": value})).await;
            driver.ok(&json!({"op": "siblings", "bucket": BUCKET, "key": key})).await;
            let results = driver.ok(&json!({"op": "put_many", "bucket": BUCKET, "pairs": [[key, value]]})).await;
            assert_eq!(results, json!([{"ok": null}]));
            rounds.set(rounds.get() + 1);
        }
    };
    let change = async {
        eventually("the load runs", async || (rounds.get() > 5).then_some(())).await;
        change.await;
        last.set(rounds.get() + KEYS);
    };
    tokio::join!(load, change);
}
