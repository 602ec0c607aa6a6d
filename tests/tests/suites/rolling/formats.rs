//! The conversion of what release 0.2.0 has stored, and the way back that `docs/upgrade.md` describes.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use driftkv_proto::client::{GetOptions, PutOptions};
use driftkv_tests::binaries::program;
use driftkv_tests::cluster::{Cluster, SOON, Shape};

use super::{NEW, OLD, WRITES, released, run, shows_versions};
use crate::members::load::{Load, listed};

fn old(shape: Shape) -> Shape {
    Shape { program: Some(released("driftkv-node")), ..shape.with("--sloppy", "false") }
}

/// Every file below `path` with its content.
fn files(path: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let Ok(entries) = fs::read_dir(path) else { return BTreeMap::from([(path.to_owned(), fs::read(path).unwrap())]) };
    entries.flat_map(|entry| files(&entry.unwrap().path())).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the programs of release 0.2.0: make test T=rolling"]
async fn the_old_program_leaves_a_log_alone_and_the_cluster_goes_back_node_by_node_under_load() {
    let _alone = crate::HEAVY.lock().await;
    let mut cluster = Cluster::start(old(Shape::of(3))).await;
    cluster.all_reach_each_other().await;
    let load = Load::start(&cluster);
    for index in 0..3 {
        load.more(WRITES).await;
        assert!(cluster.nodes[index].stop().success());
        cluster.nodes[index].program = None;
        cluster.nodes[index].start();
        cluster.all_serve().await;
        cluster.all_reach_each_other().await;
    }
    shows_versions(&cluster, &[NEW; 3]);
    for index in 0..3 {
        load.more(WRITES).await;
        cluster.hints_drained().await;
        let node = &mut cluster.nodes[index];
        assert!(node.stop().success());
        node.program = Some(released("driftkv-node"));
        let before = files(&node.data);
        for flags in [&[][..], &["--start-anew"]] {
            node.start_with(flags);
            assert!(!node.ended(SOON).success() && node.log().contains("Is a directory"));
            assert!(files(&node.data) == before, "the directory was changed");
        }
        fs::rename(&node.data, node.data.with_extension("new")).unwrap();
        node.start();
        let name = node.member().await.name;
        run(&program("driftkv"), &cluster, &["layout", "replace", &name]);
        cluster.settled().await;
        cluster.all_serve().await;
        cluster.all_reach_each_other().await;
    }
    shows_versions(&cluster, &[OLD; 3]);
    let keys = load.finish().await;
    assert_eq!(listed(&cluster.client(0)).await, keys);
}

#[tokio::test]
#[ignore = "needs the programs of release 0.2.0: make test T=rolling"]
async fn a_conversion_that_is_killed_again_and_again_loses_nothing() {
    const KEYS: usize = 200;
    let _alone = crate::HEAVY.lock().await;
    let shape = Shape::of(1).replicated(1).with("--read-quorum", "1").with("--write-quorum", "1");
    let mut cluster = Cluster::start(old(shape)).await;
    let value = |key: usize| format!("{key:08}").repeat(10_000);
    for key in 0..KEYS {
        cluster.client(0).put("b", key.to_string(), value(key), PutOptions::default()).await.unwrap();
    }
    let holds_all = async |cluster: &Cluster| {
        cluster.all_serve().await;
        for key in 0..KEYS {
            let read = cluster.client(0).get("b", key.to_string(), GetOptions::default()).await.unwrap();
            assert!(read.siblings.len() == 1 && read.siblings[0].value == value(key), "key {key}");
        }
    };
    let (data, mut returns) = (cluster.nodes[0].data.clone(), 0);
    let has = |name: &str| data.join(name).exists();
    let moments: [&dyn Fn() -> bool; 6] = [
        &|| has("log/anchor"),
        &|| has("log/000008.segment"),
        &|| has("log/000016.segment"),
        &|| has("LOCK.new") || has("LOCK/format-3"),
        &|| has("LOCK/format-3"),
        &|| !has("db"),
    ];
    for has_come in moments {
        let node = &mut cluster.nodes[0];
        node.kill();
        node.program = None;
        node.start();
        let deadline = Instant::now() + 4 * SOON;
        while !has_come() && has("db") {
            assert!(Instant::now() < deadline, "the conversion does not get on");
            std::thread::yield_now();
        }
        node.kill();
        if !has("LOCK/format-3") {
            node.program = Some(released("driftkv-node"));
            node.start();
            holds_all(&cluster).await;
            returns += 1;
        }
    }
    assert!(returns > 0, "no kill came in time");
    cluster.nodes[0].start();
    holds_all(&cluster).await;
    assert!(!has("db") && !has("db.converted"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the programs of release 0.2.0: make test T=rolling"]
async fn snapshots_of_the_old_release_are_restored_by_the_new_one() {
    let _alone = crate::HEAVY.lock().await;
    let mut original = Cluster::start(old(Shape::of(3))).await;
    let mut copy = Cluster::launch(Shape::of(3).with("--sloppy", "false"));
    original.all_reach_each_other().await;
    let load = Load::start(&original);
    load.more(WRITES).await;
    let keys = load.finish().await;
    run(&released("driftkv"), &original, &["backup", "hold"]);
    for (from, to) in original.nodes.iter_mut().zip(&mut copy.nodes) {
        from.kill();
        to.member().await;
        to.kill();
        fs::remove_dir_all(&to.data).unwrap();
        assert!(Command::new("cp").arg("-a").args([&from.data, &to.data]).status().unwrap().success());
        to.start_with(&["--restore", "monday"]);
        to.member().await;
    }
    run(&program("driftkv"), &copy, &["restore"]);
    copy.all_serve().await;
    assert_eq!(listed(&copy.client(0)).await, keys);
}
