//! Tests `driftkv lab load --redis`: what it records, and what the judges make of that.

use std::fs;

use driftkv_harness::cluster::{Cluster, Shape, eventually, free_address};
use driftkv_harness::command::run;
use driftkv_judge::history::{Reader, Record, Status};
use driftkv_load::resp::Connection;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::TcpListener;

fn words(text: &str) -> Vec<&str> {
    text.split_whitespace().collect()
}

fn records(home: &TempDir) -> Vec<Record> {
    Reader::open(&home.path().join("run/history.jsonl")).unwrap().collect::<Result<_, _>>().unwrap()
}

#[tokio::test]
async fn a_load_on_the_redis_api_of_a_leader_is_recorded_and_linearizable() {
    let cluster = Cluster::start(Shape::led(3).with_redis(&["0,bucket=lab,allow=none"])).await;
    let addresses = [0, 1, 2].map(|node| cluster.redis_address(node));
    for address in &addresses {
        eventually("the Redis API listens", async || Connection::open(address).await.ok()).await;
    }
    let home = TempDir::new().unwrap();
    let driftkv = |text: &str| run(&words(text), home.path(), b"");
    let flags = "--ops 300 --keys 5 --workers 6 --mix get=4,put=3,delete=1 --retry 20s --timeout 20s --out run";
    driftkv(&format!("lab load {flags} --redis {}", addresses.join(","))).ended(0).shows(&["Redis API"]);
    let records = records(&home);
    assert!(records.len() == 300 && records.iter().any(|record| !record.returned.is_empty()));
    driftkv("lab check run --expect linearizable").ended(0);

    // Neither of these may use the client port, where the keys of the run are missing.
    let client = cluster.nodes[0].client;
    driftkv(&format!("lab check run --endpoint {client}")).ended(64).reports(&["Redis API", "without a cluster"]);
    driftkv(&format!("lab load --plan run/plan.json --endpoint {client}")).ended(2).reports(&["--redis"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_without_a_reply_is_unknown_and_never_sent_again() {
    let (home, address) = (TempDir::new().unwrap(), free_address());
    let listener = TcpListener::bind(address).await.unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let _ = BufReader::new(stream).read_line(&mut String::new()).await;
        }
    });
    let text = format!("lab load --ops 3 --workers 1 --mix put=1 --retry 5s --out run --redis {address}");
    run(&words(&text), home.path(), b"").ended(4);
    let outcomes: Vec<_> = records(&home).iter().map(|record| (record.status, record.attempts)).collect();
    assert_eq!(outcomes, [(Status::Info, 1); 3]);
    assert!(fs::read_to_string(home.path().join("run/summary.txt")).unwrap().contains("connection_lost"));
}
