//! Proves that nodes go on with reads and deletes while their disk is full, refuse puts with a code
//! of their own, and take them again once there is space.
//! It starts `driftkv-node` processes on loopback, which share a small file system. Run it with
//! `make test T=full_disk`.
//! Another file on the volume stands for whatever else uses it. Removing it makes space.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use driftkv_harness::cluster::{Cluster, SOON, Shape, eventually, unpack, within};
use driftkv_harness::page::Page;
use driftkv_harness::small_disk;
use driftkv_harness::workload::{Progress, Workload};
use driftkv_proto::client::{GetOptions, PutOptions};
use driftkv_proto::error::{KvError, from_status};
use driftkv_proto::v1::kv_client::KvClient;
use driftkv_proto::v1::{DiskStatus, ErrorCode, Intent, Options, PutRequest};
use rustix::fs::{FallocateFlags, fallocate};
use tokio::runtime::Runtime;
use tonic::transport::Channel;

const OTHER_FILE_BYTES: usize = 8 << 20;
const VALUE_BYTES: usize = 100 << 10;
/// How long the load may take to fill a disk. A debug build needs about 25 s for the largest one.
const FILLING_MAX: Duration = Duration::from_secs(180);
/// How long the load goes on once the disk is full.
const FULL_FOR: Duration = Duration::from_secs(60);

/// What the load on the nodes came to.
#[derive(Default)]
struct Counts {
    reads: AtomicU64,
    reads_failed: AtomicU64,
    puts: AtomicU64,
    refused: AtomicU64,
}

fn count(of: &AtomicU64) -> u64 {
    of.load(Ordering::Relaxed)
}

/// One attempt to put a value that no compression makes smaller. The client of driftkv would try
/// again.
async fn put(kv: &mut KvClient<Channel>, key: String) -> Result<(), KvError> {
    let mut value = vec![0_u8; VALUE_BYTES];
    rand::fill(&mut value[..]);
    put_value(kv, key, value).await
}

async fn put_value(kv: &mut KvClient<Channel>, key: String, value: Vec<u8>) -> Result<(), KvError> {
    let options = Some(Options { timeout_ms: 2_000, ..Options::default() });
    let (key, value, intent) = (key.into(), value.into(), Intent::AddSibling.into());
    let request = PutRequest { key, value, intent, options, ..PutRequest::default() };
    kv.put(request).await.map(drop).map_err(|status| from_status(&status, true))
}

async fn kv(cluster: &Cluster, node: usize) -> KvClient<Channel> {
    KvClient::connect(format!("http://{}", cluster.nodes[node].client)).await.unwrap()
}

/// Writes new keys through one node, as fast as it takes or refuses them.
async fn write_on(mut kv: KvClient<Channel>, name: String, counts: Arc<Counts>, progress: Progress) {
    for n in (0..).take_while(|_| progress.is_running()) {
        match put(&mut kv, format!("{name}-{n}")).await {
            Ok(()) => counts.puts.fetch_add(1, Ordering::Relaxed),
            Err(error) if error.code == ErrorCode::DiskFull => counts.refused.fetch_add(1, Ordering::Relaxed),
            Err(_) => 0,
        };
    }
}

async fn read_on(client: driftkv_proto::client::Client, counts: Arc<Counts>, progress: Progress) {
    let options = GetOptions { timeout: Some(Duration::from_millis(500)), ..GetOptions::default() };
    while progress.is_running() {
        let read = client.get("b", "small", options.clone()).await;
        let is_there = read.is_ok_and(|read| read.siblings.len() == 1);
        counts.reads.fetch_add(1, Ordering::Relaxed);
        counts.reads_failed.fetch_add(u64::from(!is_there), Ordering::Relaxed);
    }
}

async fn disk(cluster: &Cluster, node: usize) -> Option<DiskStatus> {
    cluster.nodes[node].status().await?.disk
}

/// Loads all nodes until their disk is full and has borne the load for a while.
async fn fill(cluster: &Cluster) -> Arc<Counts> {
    let counts = Arc::new(Counts::default());
    let mut load = Workload::start(cluster.nodes.len(), |node, progress| {
        read_on(cluster.client_of(node), Arc::clone(&counts), progress)
    });
    for node in 0..cluster.nodes.len() {
        for writer in 0..2 {
            let kv = kv(cluster, node).await;
            load.add(|progress| write_on(kv, format!("k-{node}-{writer}"), Arc::clone(&counts), progress));
        }
    }
    for node in 0..cluster.nodes.len() {
        let is_full = async || disk(cluster, node).await?.is_full.then_some(());
        within(FILLING_MAX, "the node says that its disk is full", is_full).await;
    }
    let (reads, refused) = (count(&counts.reads), count(&counts.refused));
    load.go_on_for(FULL_FOR).await;
    assert!(count(&counts.reads) > reads && count(&counts.refused) > refused, "all is answered on a full disk");
    load.finish().await;
    counts
}

#[test]
fn reads_go_on_while_the_disk_is_full_and_puts_resume_once_there_is_space() {
    let name = "full_disk::reads_go_on_while_the_disk_is_full_and_puts_resume_once_there_is_space";
    let Some(place) = small_disk::enter(name, "24m") else { return };
    Runtime::new().unwrap().block_on(fill_and_free(&place.join("other")));
}

async fn fill_and_free(other: &Path) {
    fs::write(other, vec![1; OTHER_FILE_BYTES]).unwrap();
    let mut cluster = Cluster::start(Shape::of(3)).await;
    cluster.all_reach_each_other().await;
    let client = cluster.client(0);
    for key in ["small", "doomed"] {
        client.put("b", key, "v", PutOptions::default()).await.unwrap();
    }

    let counts = fill(&cluster).await;
    let (reads, failed) = (count(&counts.reads), count(&counts.reads_failed));
    println!(
        "{} puts taken, {} refused, {failed} of {reads} reads failed",
        count(&counts.puts),
        count(&counts.refused)
    );
    assert!(count(&counts.puts) > 0 && failed * 20 <= reads, "{failed} of {reads} reads failed");

    for node in 0..3 {
        let refused = put(&mut kv(&cluster, node).await, "more".to_owned()).await.unwrap_err();
        assert_eq!((refused.code, refused.maybe_applied), (ErrorCode::DiskFull, false), "{refused}");
        let disk = disk(&cluster, node).await.unwrap();
        assert!(disk.bytes_free < disk.bytes_reserved && disk.bytes_free > 0, "{disk:?}");
        assert_eq!(disk.path, cluster.nodes[node].data.display().to_string());
        assert_eq!(Page::fetch(&cluster, node).await.sum("driftkv_disk_full", &[disk.path.as_str()]), 1.0);
    }
    let context = client.get("b", "doomed", GetOptions::default()).await.unwrap().context;
    client.delete("b", "doomed", PutOptions { context, ..PutOptions::default() }).await.unwrap();
    assert!(client.get("b", "doomed", GetOptions::default()).await.unwrap().siblings.is_empty());
    assert!(cluster.nodes[2].stop().success(), "a node with a full disk stops cleanly");
    cluster.nodes[2].start();
    cluster.all_serve().await;

    fs::remove_file(other).unwrap();
    for node in 0..3 {
        let mut kv = kv(&cluster, node).await;
        eventually("puts are taken again", async || put(&mut kv, format!("again-{node}")).await.ok()).await;
        let boots = cluster.nodes[node].status().await.unwrap().boot;
        assert_eq!(boots, if node == 2 { 2 } else { 1 }, "no node ended by itself");
    }
}

#[test]
fn a_full_disk_with_larger_segments_has_room_for_them() {
    let name = "full_disk::a_full_disk_with_larger_segments_has_room_for_them";
    let Some(place) = small_disk::enter(name, "200m") else { return };
    Runtime::new().unwrap().block_on(fill_alone(&place.join("other")));
}

async fn fill_alone(other: &Path) {
    fs::write(other, vec![1; 8 * OTHER_FILE_BYTES]).unwrap();
    let shape = Shape::of(1).replicated(1).with("--read-quorum", "1").with("--write-quorum", "1");
    let cluster = Cluster::start(shape).await;
    cluster.client(0).put("b", "small", "v", PutOptions::default()).await.unwrap();

    let counts = fill(&cluster).await;
    let (reads, failed) = (count(&counts.reads), count(&counts.reads_failed));
    assert!(failed * 20 <= reads, "{failed} of {reads} reads failed");
    fs::remove_file(other).unwrap();
    let mut kv = kv(&cluster, 0).await;
    eventually("puts are taken again", async || put(&mut kv, "again".to_owned()).await.ok()).await;
    assert_eq!(cluster.nodes[0].status().await.unwrap().boot, 1, "the node did not end by itself");
}

#[test]
fn deletes_go_on_when_another_program_takes_all_space_until_they_are_refused_with_the_reason() {
    let name = "full_disk::deletes_go_on_when_another_program_takes_all_space_until_they_are_refused_with_the_reason";
    let Some(place) = small_disk::enter(name, "24m") else { return };
    Runtime::new().unwrap().block_on(take_all(&place.join("other")));
}

async fn take_all(other: &Path) {
    let shape = Shape::of(1).replicated(1).with("--read-quorum", "1").with("--write-quorum", "1");
    let mut cluster = Cluster::start(shape).await;
    let client = cluster.client(0);
    client.put("b", "small", "v", PutOptions::default()).await.unwrap();
    // The log is on the same disk. It must have room for what a failed test shows.
    let log = File::options().write(true).open(cluster.nodes[0].data.with_extension("log")).unwrap();
    fallocate(&log, FallocateFlags::KEEP_SIZE, 0, 1 << 20).unwrap();
    let mut file = File::create(other).unwrap();
    while file.write_all(&[1; 4_096]).is_ok() {}
    // An open file keeps its space after it was removed.
    drop(file);

    let quick = PutOptions { timeout: Some(Duration::from_secs(2)), ..PutOptions::default() };
    for n in 0..50 {
        client.delete("b", format!("k-{n}"), quick.clone()).await.unwrap();
    }
    assert!(cluster.nodes[0].stop().success());
    cluster.nodes[0].start();
    cluster.all_serve().await;
    assert_eq!(client.get("b", "small", GetOptions::default()).await.unwrap().siblings.len(), 1);

    let client = client.once();
    for n in 0.. {
        if let Err(refused) = client.delete("b", format!("more-{n}-{}", "k".repeat(500)), PutOptions::default()).await {
            assert_eq!((refused.code, refused.maybe_applied), (ErrorCode::DiskFull, false), "{refused}");
            break;
        }
    }
    assert_eq!(client.get("b", "small", GetOptions::default()).await.unwrap().siblings.len(), 1);
    fs::remove_file(other).unwrap();
    eventually("puts are taken again", async || client.put("b", "again", "v", quick.clone()).await.ok()).await;
    assert_eq!(cluster.nodes[0].status().await.unwrap().boot, 2, "the node did not end by itself");
    assert_eq!(client.get("b", "small", GetOptions::default()).await.unwrap().siblings.len(), 1);
}

#[test]
fn deleting_some_keys_of_a_full_disk_frees_their_space_and_puts_resume() {
    let name = "full_disk::deleting_some_keys_of_a_full_disk_frees_their_space_and_puts_resume";
    if small_disk::enter(name, "400m").is_some() {
        Runtime::new().unwrap().block_on(fill_and_delete());
    }
}

/// What stays is several times the free space, so it cannot be copied at once.
async fn fill_and_delete() {
    let mut cluster =
        Cluster::start(Shape::of(1).replicated(1).with("--read-quorum", "1").with("--write-quorum", "1")).await;
    let (mut kv, client, mut keys, mut taken_at) = (kv(&cluster, 0).await, cluster.client(0), 0, Instant::now());
    let value: Vec<u8> = (0..VALUE_BYTES).map(|_| rand::random()).collect();
    within(5 * FULL_FOR, "the node frees nothing more by itself", async || {
        while put_value(&mut kv, format!("k{keys}"), value.clone()).await.is_ok() {
            (keys, taken_at) = (keys + 1, Instant::now());
        }
        (taken_at.elapsed() > FULL_FOR / 6 && disk(&cluster, 0).await?.is_full).then_some(())
    })
    .await;
    let full = disk(&cluster, 0).await.unwrap().bytes_free;
    for number in (0..keys).step_by(3) {
        let all = PutOptions { intent: Intent::OverwriteAll, ..PutOptions::default() };
        client.delete("", format!("k{number}"), all).await.unwrap();
    }
    let (began, deleted) = (Instant::now(), keys / 3 * VALUE_BYTES as u64);
    // Compaction stops before twice the reserve is free.
    let is_freed = |disk: &DiskStatus| !disk.is_full && disk.bytes_free > disk.bytes_total / 10 * 3 / 2;
    let free =
        within(FULL_FOR, "there is enough room", async || disk(&cluster, 0).await.filter(is_freed)).await.bytes_free;
    println!(
        "{} MiB deleted of {keys} keys; {} MiB more are free after {:.0?}",
        deleted >> 20,
        (free - full) >> 20,
        began.elapsed()
    );
    eventually("puts are taken again", async || put(&mut kv, "again".to_owned()).await.ok()).await;
    cluster.nodes[0].kill();
    cluster.nodes[0].start();
    cluster.all_serve().await;
    for number in 0..keys {
        let read = client.get("", format!("k{number}"), GetOptions::default()).await.unwrap();
        assert_eq!(read.siblings.is_empty(), number % 3 == 0, "k{number}");
    }
}

#[test]
fn data_that_has_no_room_for_its_conversion_stays_as_it_is_until_there_is_room() {
    let name = "full_disk::data_that_has_no_room_for_its_conversion_stays_as_it_is_until_there_is_room";
    let Some(place) = small_disk::enter(name, "100m") else { return };
    Runtime::new().unwrap().block_on(convert_without_room(&place.join("other")));
}

/// The node has a cluster of its own in its data, so it calls nobody.
async fn convert_without_room(other: &Path) {
    let (home, mut cluster) = (
        unpack("journal-0.1.0.tar.gz"),
        Cluster::launch(Shape::of(1).replicated(1).with("--read-quorum", "1").with("--write-quorum", "1")),
    );
    let node = &mut cluster.nodes[0];
    node.member().await;
    node.kill();
    fs::remove_dir_all(&node.data).unwrap();
    fs::rename(home.path().join("n0"), &node.data).unwrap();
    let free = driftkv_node::store::volume::size(&node.data).unwrap().1;
    fs::write(other, vec![1; free as usize - (700 << 10)]).unwrap();
    node.start_with(&["--start-anew"]);
    assert_eq!(node.ended(SOON).code(), Some(4));
    assert!(node.log().contains("KiB of free space") && node.log().contains("layout replace"), "{}", node.log());
    assert!(node.data.join("db").exists() && node.data.join("LOCK").is_file() && !node.data.join("log").exists());

    fs::remove_file(other).unwrap();
    node.start();
    within(SOON, "the data is converted", async || (!node.data.join("db").exists()).then_some(())).await;
    assert!(node.data.join("log/anchor").exists() && !node.data.join("aside-1").exists());
}
