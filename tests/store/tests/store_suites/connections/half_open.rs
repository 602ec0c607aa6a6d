//! A peer whose socket accepts connections but never answers. A crashed switch or a stopped machine
//! leaves such a peer.

use std::time::{Duration, Instant};

use driftkv_harness::cluster::{Cluster, SOON, Shape};
use driftkv_harness::relay::{Flow, Relay};
use driftkv_proto::client::{GetOptions, PutOptions};
use tokio::time::{self, sleep};

use super::{DEADLINE, serves};

/// The first time is short. The second is long enough that keepalives give the streams up, and that
/// new connections run into the silence.
const FROZEN: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(18)];

/// How long it takes until all owners acknowledge puts through the healed node, without a fallback.
/// There are enough keys that each pair of nodes owns some of them.
async fn recovered(cluster: &Cluster, name: &str) -> Duration {
    let (began, client) = (Instant::now(), cluster.client_of(2));
    let options = || PutOptions { w: 3, timeout: Some(Duration::from_secs(1)), ..PutOptions::default() };
    for n in 0..12 {
        loop {
            let said = client.put("b", format!("{name}-{n}"), "x", options()).await;
            if said.as_ref().is_ok_and(|reply| reply.achieved.as_ref().is_some_and(|achieved| achieved.strict)) {
                break;
            }
            assert!(began.elapsed() < SOON, "not recovered {SOON:?} after the heal: {said:?}");
            sleep(Duration::from_millis(20)).await;
        }
    }
    began.elapsed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_half_open_peer_costs_nobody_a_deadline_and_is_back_after_the_heal() {
    // The fourth node is the fallback that takes the silent one's place when all three replicas are
    // needed.
    let mut cluster = Cluster::launch(Shape::of(4));
    let relay = Relay::default();
    cluster.nodes[2].announced = relay.route(cluster.nodes[2].peer);
    cluster.form().await;
    cluster.all_reach_each_other().await;
    for frozen in FROZEN {
        relay.set_flow(Flow::Frozen);
        let (began, mut slowest, mut round) = (Instant::now(), Duration::ZERO, 0);
        let replaced = all_three_acknowledge(&cluster, frozen.as_secs()).await;
        while began.elapsed() < frozen {
            let name = format!("frozen-{}-{round}", frozen.as_secs());
            for node in 0..2 {
                slowest = slowest.max(serves(&cluster.client_of(node), &format!("{name}-{node}"), 2).await);
            }
            answers(&cluster, &name).await;
            round += 1;
        }
        relay.set_flow(Flow::Open);
        let back = recovered(&cluster, &format!("healed-{}", frozen.as_secs())).await;
        println!(
            "half open for {frozen:?}: the slowest put at W=3 {replaced:?}, put and get {slowest:?}; whole again after {back:?}"
        );
        cluster.all_reach_each_other().await;
    }
    cluster.hints_drained().await;
    cluster.replicas_identical().await;
}

/// Checks that puts with W=3 succeed, because a fallback replaces a replica that is late
/// (`replica_timeout`). Some of these keys belong to the silent node, and the fallback takes over
/// long before the streams to that node are given up. Returns how long the slowest put took.
async fn all_three_acknowledge(cluster: &Cluster, name: u64) -> Duration {
    let (client, mut slowest) = (cluster.client_of(0), Duration::ZERO);
    for n in 0..8 {
        let began = Instant::now();
        let options = PutOptions { w: 3, timeout: Some(DEADLINE), ..PutOptions::default() };
        client
            .put("b", format!("replaced-{name}-{n}"), "x", options)
            .await
            .expect("a fallback acknowledges for the silent replica");
        slowest = slowest.max(began.elapsed());
    }
    slowest
}

/// Checks that clients of the half-open node get an answer, whatever it is. The
/// others hear this node over the streams that it dialled, but it hears nothing of them.
async fn answers(cluster: &Cluster, key: &str) {
    let client = cluster.client_of(2);
    let timeout = Some(Duration::from_secs(1));
    let both = async {
        let _ = client.put("b", key.to_owned(), "x", PutOptions { timeout, ..PutOptions::default() }).await;
        let _ = client.get("b", key.to_owned(), GetOptions { timeout, ..GetOptions::default() }).await;
    };
    time::timeout(SOON, both).await.expect("two requests with a timeout of 1 s each end");
}
