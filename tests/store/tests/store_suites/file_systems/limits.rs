//! A node meets the other limits of its volume: a lock on a shared one, open files, and old data that is in the way.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use driftkv_harness::binaries;
use driftkv_harness::cluster::{Cluster, SOON, Shape, eventually};
use driftkv_harness::mounts::{Kind, Volume};
use driftkv_harness::numbered::Keys;
use driftkv_proto::v1::{EditLayoutRequest, ListRequest};
use rustix::fs::{Advice, fadvise};
use tempfile::TempDir;

use super::{restart, start_on};
use crate::store::{alone, strict};

mounting!(fuse:
    a_second_machine_is_locked_out_of_a_shared_volume(),
    a_node_does_not_go_on_in_a_copy_that_replaces_its_directory_beneath_the_mount(),
    a_writeback_cache_does_not_hide_a_copy_beneath_the_mount(),
);
mounting!(ext4: a_node_with_more_segments_than_open_files_reads_them_from_a_cold_cache());
mounting!(tmpfs: status_names_the_data_that_was_put_aside_when_it_blocks_a_replacement());

async fn a_second_machine_is_locked_out_of_a_shared_volume() {
    let server = TempDir::new().unwrap();
    let (Some(here), Some(there)) = (Volume::shared(server.path()), Volume::shared(server.path())) else { return };
    let (mut first, mut second) = (start_on(&here, alone()).await, Cluster::prepare(alone()));
    let (keys, client) = (Keys::of("b", 100), first.client(0));
    keys.put_all(&client, 0..20, 0).await;
    // The first start of a directory takes its lock in another way than later ones.
    for _ in 0..2 {
        let intruder = &mut second.nodes[0];
        let said = intruder.log().len();
        intruder.data = there.path.join("n0");
        intruder.start();
        assert!(!intruder.ended(SOON).success() && intruder.log()[said..].contains("is locked"));
        assert!(first.nodes[0].stop().success());
        restart(&mut first).await;
    }
    keys.check_all(&client, 0..20, 0).await;
}

async fn a_node_does_not_go_on_in_a_copy_that_replaces_its_directory_beneath_the_mount() {
    swap_beneath(Volume::shared).await;
}

async fn a_writeback_cache_does_not_hide_a_copy_beneath_the_mount() {
    swap_beneath(Volume::with_writeback).await;
}

async fn swap_beneath(mount: fn(&Path) -> Option<Volume>) {
    let server = TempDir::new().unwrap();
    let Some(volume) = mount(server.path()) else { return };
    let mut cluster = start_on(&volume, alone()).await;
    let (keys, client) = (Keys::of("b", 500_000), cluster.client(0).once());
    keys.put_all(&client, 0..10, 0).await;
    let [place, copy, original] = ["n0", "copy", "original"].map(|name| server.path().join(name));
    assert!(Command::new("cp").arg("-a").args([&place, &copy]).status().unwrap().success());
    fs::rename(&place, &original).and_then(|()| fs::rename(&copy, &place)).unwrap();
    let mut taken = 10;
    while keys.put(&client, taken, 0).await.is_ok() {
        taken += 1;
        assert!(taken < 400, "the node goes on");
    }
    assert!(!cluster.nodes[0].ended(SOON).success());
    assert!(cluster.nodes[0].log().contains("leads to another folder"), "{}", cluster.nodes[0].log());
    fs::rename(&place, &copy).and_then(|()| fs::rename(&original, &place)).unwrap();
    restart(&mut cluster).await;
    keys.check_all(&cluster.client(0), 0..taken, 0).await;
}

/// Drops the log's files from the system's cache, as a log that is larger than the cache would.
fn evict(data: &Path) {
    for entry in fs::read_dir(data.join("log")).unwrap() {
        let Ok(file) = File::open(entry.unwrap().path()) else { continue };
        fadvise(file, 0, None, Advice::DontNeed).unwrap();
    }
}

/// The volume is small, so its segments are, and two values fill one.
async fn a_node_with_more_segments_than_open_files_reads_them_from_a_cold_cache() {
    const FILES_MAX: usize = 128;
    const COUNT: usize = 330;
    let Some(volume) = Volume::new(Kind::Ext4, None) else { return };
    let mut cluster = start_on(&volume, Shape { files_max: Some(FILES_MAX as u64), partitions: 2, ..alone() }).await;
    let (keys, client) = (Keys::of("b", 240_000), cluster.client(0));
    for number in 0..COUNT {
        keys.put(&client, number, 0).await.unwrap();
    }
    assert!(cluster.nodes[0].stop().success());
    let segments = driftkv_harness::segments::sealed(&cluster.nodes[0].data).len();
    assert!(segments > FILES_MAX, "there are only {segments} segments");
    volume.remount();
    restart(&mut cluster).await;

    let (client, data) = (cluster.client(0), &cluster.nodes[0].data);
    for with_values in [false, true] {
        let mut request = ListRequest { bucket: "b".to_owned(), with_values, ..ListRequest::default() };
        let mut listed = 0;
        while listed < COUNT {
            evict(data);
            let page = client.list(request.clone()).await.unwrap();
            (listed, request.page_token) = (listed + page.keys.len(), page.next_page_token);
            assert!(listed == COUNT || !request.page_token.is_empty(), "{listed} keys were listed");
        }
    }
    evict(data);
    futures_util::future::join_all((0..COUNT).map(|number| keys.check_all(&client, [number], 0))).await;
}

/// Live records take more than half of the volume, so a second copy does not fit.
async fn status_names_the_data_that_was_put_aside_when_it_blocks_a_replacement() {
    let (volume, keys) = (Volume::tmpfs(20), Keys::of("b", 45_000));
    let mut cluster = start_on(&volume, strict(Shape::of(3))).await;
    keys.put_all(&cluster.client(1), 0..240, 0).await;
    cluster.replicas_identical().await;
    // The first node is the one that is asked for changes.
    cluster.nodes.swap(0, 2);
    let node = &mut cluster.nodes[2];
    let (lost, aside) = (vec![node.member().await.incarnation], node.data.join("aside-1"));
    assert!(node.stop().success());
    fs::remove_file(node.data.join("log/anchor")).unwrap();
    node.start_with(&["--start-anew"]);
    let newcomers = vec![node.member().await];
    cluster.change(EditLayoutRequest { lost, newcomers, ..EditLayoutRequest::default() }).await;

    let is_full = async || cluster.nodes[2].status().await?.disk?.is_full.then_some(());
    eventually("the copy fills the volume", is_full).await;
    eventually("the status names the folder and its size", async || {
        let mut status = Command::new(binaries::program("driftkv"));
        let reported = status.args(["status", "--endpoint", &cluster.nodes[0].client.to_string()]).output().unwrap();
        let reported = String::from_utf8([reported.stdout, reported.stderr].concat()).unwrap();
        (reported.contains("aside-1") && reported.contains("MiB")).then_some(())
    })
    .await;
    fs::remove_dir_all(aside).unwrap();
    cluster.settled().await;
    assert_eq!(cluster.replicas_identical().await, 3 * 240);
}
