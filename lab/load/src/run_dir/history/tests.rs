#![allow(clippy::unwrap_used)]
use std::fs::{self, File};
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use driftkv_judge::history::{ContextIn, Header, Intent, Op, Reader, Record, Replicas, Returned, Status, VERSION};
use serde_json::json;
use tempfile::TempDir;

use super::{QUEUE_MAX, Writer};

fn header() -> Header {
    Header {
        driftkv_history: VERSION,
        run: "00000000000000ab".to_owned(),
        started_unix_ms: 1,
        plan: json!({ "seed": 3, "workload": { "bucket": "lab", "mix": { "get": 1, "put": 1 } } }),
        targets: vec!["127.0.0.1:7400".to_owned()],
        read_mode: "eventual".to_owned(),
        last_write_wins: false,
        timeout_ms: 5_000,
    }
}

fn record(seq: u64) -> Record {
    Record {
        run: header().run,
        worker: 1,
        session: 1,
        seq,
        op: Op::Put,
        key: "key-0000000001".to_owned(),
        value_id: Some(format!("1.{seq}")),
        ctx_in: Some(ContextIn { intent: Intent::WithContext, seq: Some(0), ctx: "AQ".to_owned() }),
        target: "127.0.0.1:7400".to_owned(),
        n: Some(3),
        r: None,
        w: Some(2),
        intended_ns: Some(10),
        sent_ns: Some(11),
        recv_ns: 12,
        attempts: 1,
        status: Status::Ok,
        error: None,
        coordinator: None,
        age_ms: None,
        term: None,
        replicas: Some(Replicas { primaries: 2, fallbacks: 0 }),
        returned: vec![Returned { value_id: "0.0".to_owned(), dot: None, request_id: None }],
        change: None,
        entries: None,
        ctx_out: Some("Ag".to_owned()),
        degraded: Some(false),
        truncated: false,
    }
}

async fn write(dir: &TempDir, records: u64) -> std::path::PathBuf {
    let path = dir.path().join("history.jsonl");
    let writer = Writer::create(&path, &header(), Arc::default()).unwrap();
    for seq in 0..records {
        writer.push(record(seq)).await;
    }
    let written = writer.end().await.unwrap();
    assert_eq!((written.records, written.bytes), (records, fs::metadata(&path).unwrap().len()));
    path
}

fn seqs(path: &Path) -> (Vec<u64>, Option<u64>) {
    let mut reader = Reader::open(path).unwrap();
    assert_eq!(reader.header(), &header());
    let seqs = reader.by_ref().map(|record| record.unwrap().seq).collect();
    (seqs, reader.torn_bytes())
}

#[test]
fn a_program_that_ends_at_once_does_not_break_the_writer() {
    let dir = TempDir::new().unwrap();
    let runtime = || tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
    let program = runtime();
    let writer = program.block_on(async {
        let writer = Writer::create(&dir.path().join("history.jsonl"), &header(), Arc::default()).unwrap();
        // The last one finds room only after the writer has begun to work.
        for seq in 0..=QUEUE_MAX as u64 {
            writer.push(record(seq)).await;
        }
        writer
    });
    program.shutdown_background();
    let written = runtime().block_on(writer.end()).unwrap();
    assert_eq!(written.records, QUEUE_MAX as u64 + 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_written_is_read_again() {
    let dir = TempDir::new().unwrap();
    let path = write(&dir, 20_000).await;
    assert_eq!(Reader::open(&path).unwrap().next().unwrap().unwrap(), record(0));
    assert_eq!(seqs(&path), ((0..20_000).collect(), None));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_record_is_on_the_file_soon_although_the_run_goes_on() {
    let dir = TempDir::new().unwrap();
    let path = dir.path().join("history.jsonl");
    let writer = Writer::create(&path, &header(), Arc::default()).unwrap();
    writer.push(record(0)).await;
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(20);
    while seqs(&path).0.is_empty() {
        assert!(std::time::Instant::now() < deadline, "nothing was flushed");
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
    writer.end().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_history_never_overwrites_another() {
    let dir = TempDir::new().unwrap();
    let path = write(&dir, 1).await;
    assert!(Writer::create(&path, &header(), Arc::default()).is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_history_that_cannot_be_written_stops_the_run_and_says_why() {
    let (reader, pipe) = std::io::pipe().unwrap();
    let stop = Arc::new(AtomicBool::new(false));
    let writer = Writer::begin(File::from(OwnedFd::from(pipe)), &header(), Arc::clone(&stop)).unwrap();
    drop(reader);
    writer.push(record(0)).await;
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(20);
    while !stop.load(Ordering::Relaxed) {
        assert!(std::time::Instant::now() < deadline, "the run goes on without a history");
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
    writer.push(record(1)).await;
    assert_eq!(writer.end().await.unwrap_err().kind(), std::io::ErrorKind::BrokenPipe);
}
