//! Proves that every kind of fault has its effect on real processes, and has none after its
//! end. A fault that ends a process (crash, disk error) must not strike again after the
//! restart.
//! It starts `driftkv-node` processes on loopback. Run it with `make test T=faults`.
//! It checks counters and lower bounds of times, which a busy machine cannot break.
//! Not here: exact delays and ends, which `node/src/faults/tests` proves on a paused clock.

mod links;
mod nodes;

use std::time::{Duration, Instant};

use driftkv_harness::cluster::{Cluster, Shape, eventually};
use driftkv_proto::client::{Client, GetOptions, PutOptions, admin};
use driftkv_proto::v1::{ActiveExperiment, ApplyFaultsRequest, ClearFaultsRequest, FaultCounters, GetFaultsRequest};

/// Three nodes that reach each other, so each of them owns every key. Quorums are strict, so only
/// owners count towards W.
async fn three() -> Cluster {
    let cluster = Cluster::start(Shape::of(3).with("--sloppy", "false").with("--replica-timeout", "2s")).await;
    cluster.all_reach_each_other().await;
    cluster
}

/// Applies `faults` to all running nodes for the time `lasts`. They may cost requests their quorum.
pub async fn inject(cluster: &Cluster, id: &str, lasts: &str, faults: &str) {
    let text = format!("{{id: {id}, for: {lasts}, seed: 7, allowQuorumLoss: true, faults: [{faults}]}}");
    for node in cluster.nodes.iter().filter(|node| node.is_running()) {
        apply(cluster, &node.name, &text).await.unwrap();
    }
}

async fn apply(cluster: &Cluster, name: &str, text: &str) -> Result<(), tonic::Status> {
    let node = cluster.nodes.iter().find(|node| node.name == name).unwrap();
    let mut client = admin(&node.admin.to_string()).unwrap();
    client.apply_faults(ApplyFaultsRequest { experiment: text.to_owned(), ..Default::default() }).await.map(|_| ())
}

async fn experiment(cluster: &Cluster, node: usize, id: &str) -> Option<ActiveExperiment> {
    let mut client = admin(&cluster.nodes[node].admin.to_string()).ok()?;
    let status = client.get_faults(GetFaultsRequest {}).await.ok()?.into_inner();
    status.experiments.into_iter().find(|experiment| experiment.id == id)
}

/// What the first fault of experiment `id` did at one node.
async fn counters(cluster: &Cluster, node: usize, id: &str) -> FaultCounters {
    experiment(cluster, node, id).await.unwrap().faults[0].clone()
}

/// Waits until every running node reports that the experiment's time is up. Nobody clears the
/// experiment.
pub async fn expired(cluster: &Cluster, id: &str) {
    for node in (0..cluster.nodes.len()).filter(|node| cluster.nodes[*node].is_running()) {
        eventually(&format!("{id} has expired at n{node}"), async || {
            let experiment = experiment(cluster, node, id).await;
            experiment.is_none_or(|experiment| experiment.state == "expired").then_some(())
        })
        .await;
    }
}

/// Applies `faults` until [`heal`] ends them, so that a busy machine cannot outlast them.
async fn begin(cluster: &Cluster, id: &str, faults: &str) {
    inject(cluster, id, "10m", faults).await;
}

/// Ends all faults at all running nodes.
pub async fn heal(cluster: &Cluster) {
    for node in cluster.nodes.iter().filter(|node| node.is_running()) {
        admin(&node.admin.to_string()).unwrap().clear_faults(ClearFaultsRequest::default()).await.unwrap();
    }
}

fn w(w: u32) -> PutOptions {
    PutOptions { w, timeout: Some(Duration::from_secs(20)), ..PutOptions::default() }
}

/// The median and the mean time in milliseconds of `count` puts, one after another.
async fn put_ms(client: &Client, name: &str, count: usize, w_of: u32) -> (f64, f64) {
    let mut times = Vec::new();
    for n in 0..count {
        let began = Instant::now();
        client.put("b", format!("{name}-{n}"), "x", w(w_of)).await.unwrap();
        times.push(began.elapsed().as_secs_f64() * 1_000.0);
    }
    times.sort_by(f64::total_cmp);
    (times[count / 2], times.iter().sum::<f64>() / count as f64)
}

async fn values(client: &Client, key: &str, r: u32) -> Vec<String> {
    let reply = client.get("b", key.to_owned(), GetOptions { r, ..GetOptions::default() }).await.unwrap();
    reply.siblings.iter().map(|sibling| String::from_utf8_lossy(&sibling.value).into_owned()).collect()
}

/// Checks that each key from `name-0` to `name-(count-1)` holds exactly one value at all three
/// owners.
async fn all_there_once(client: &Client, name: &str, count: usize) {
    for n in 0..count {
        assert_eq!(values(client, &format!("{name}-{n}"), 3).await, ["x"], "{name}-{n}");
    }
}
