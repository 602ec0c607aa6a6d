//! Proves what a node does while its start takes long, and with which threads it runs.
//! It starts `driftkv-node` processes on loopback. Run it with `make test T=starts`.
//! A pipe in the place of the file `incarnation` stands for a slow disk: the opening waits until it is fed.

use std::fs;
use std::process::Command;

use driftkv_harness::cluster::{Cluster, NodeProcess, Shape, eventually};
use driftkv_harness::http::{Http, VERSIONS};
use driftkv_harness::page::get;
use driftkv_proto::Opening;
use driftkv_proto::client::admin;
use driftkv_proto::v1::StatusRequest;

/// Starts the node so that its opening waits. Returns what the pipe must be fed.
async fn start_slowly(node: &mut NodeProcess) -> Vec<u8> {
    assert!(node.stop().success());
    let file = node.data.join("incarnation");
    let incarnation = fs::read(&file).unwrap();
    fs::remove_file(&file).unwrap();
    assert!(Command::new("mkfifo").arg(&file).status().unwrap().success());
    node.start();
    eventually("the node says that it is opening its data", async || {
        let refusal = admin(&node.admin.to_string()).ok()?.status(StatusRequest {}).await.err()?;
        Opening::in_error(refusal.message()).filter(|opening| matches!(opening, Opening::UnderWay(_)))
    })
    .await;
    incarnation
}

#[tokio::test]
async fn a_node_that_opens_its_data_is_alive_and_not_ready_and_serves_afterwards() {
    let mut cluster = Cluster::start(Shape::of(3)).await;
    let incarnation = start_slowly(&mut cluster.nodes[0]).await;
    let node = &cluster.nodes[0];
    assert_eq!(get(node.metrics, "/livez").await.unwrap().0, 200);
    assert_eq!(get(node.metrics, "/readyz").await.unwrap().0, 503);
    for version in VERSIONS {
        let early = Http::open(node.client, version).await.send("PUT /v1/buckets/b/keys/k", &[], "v").await;
        assert!(early.problem(503, "NOT_READY").contains("still starting: "), "{early:?}");
        assert_eq!((early.header("retry-after"), &early.json()["maybeApplied"]), (Some("1"), &false.into()));
        for mark in [("driftkv-retry", "true"), ("x-envoy-attempt-count", "2")] {
            let (mut http, headers) = (Http::open(node.client, version).await, [("idempotency-key", "order-1"), mark]);
            let again = http.send("PATCH /v1/buckets/b/maps/k", &headers, "").await;
            assert_eq!((again.status, &again.json()["maybeApplied"]), (503, &true.into()), "{mark:?}");
        }
    }
    cluster.client(0).put("b", "k", "v", Default::default()).await.expect("the client turns to another node");
    eventually("the progress is logged", async || node.log().contains("still starting: ").then_some(())).await;
    fs::write(node.data.join("incarnation"), incarnation).unwrap();
    cluster.all_serve().await;
}

#[tokio::test]
async fn a_signal_ends_a_node_that_opens_its_data() {
    let mut cluster = Cluster::start(Shape::of(3)).await;
    start_slowly(&mut cluster.nodes[0]).await;
    // Nobody feeds the pipe, so a node that waited for its opening would never end.
    assert!(cluster.nodes[0].stop().success());
}

#[tokio::test]
async fn the_settings_of_the_earlier_storage_engine_cause_one_warning() {
    let shape = Shape::of(3).with("--memtable-bytes", "8MiB").with_variable("DRIFTKV_CACHE_BYTES", "8MiB");
    let log = Cluster::start(shape).await.nodes[0].log();
    let warnings: Vec<&str> = log.lines().filter(|line| line.contains("have no effect")).collect();
    assert!(matches!(warnings[..], [line] if line.contains("--memtable-bytes, --cache-bytes")), "{log}");
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn the_engine_has_its_own_thread_only_with_many_processors_or_on_request() {
    let is_large = std::thread::available_parallelism().unwrap().get() > 2;
    for (workers, expected) in [("", is_large), ("1", true)] {
        let cluster = Cluster::start(Shape::of(3).with_variable("TOKIO_WORKER_THREADS", workers)).await;
        cluster.client(0).put("b", "k", "v", Default::default()).await.unwrap();
        let threads = fs::read_dir(format!("/proc/{}/task", cluster.nodes[0].pid())).unwrap();
        let mut names = threads.filter_map(|thread| fs::read_to_string(thread.ok()?.path().join("comm")).ok());
        assert_eq!(names.any(|name| name.trim() == "driftkv-engine"), expected, "with {workers:?} workers");
    }
}
