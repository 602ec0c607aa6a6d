//! Tests `up` on data whose members change: another number of replicas, and nodes that have lost their data.

use std::fs;
use std::path::Path;

use rustix::process::Signal;

use crate::harness::{Up, copy, free_base_port, manifest, run, signal, wait_for};
use crate::load::load;
use crate::transfer::{filled, records, sorted};

fn resized(up: Up, replicas: u32) -> Up {
    up.restart(|path| fs::write(path.join("cluster.yaml"), manifest(replicas, "")).unwrap())
}

fn wait_for_size(up: &Up, replicas: usize) {
    up.wait_for_line(&format!("t has {replicas} nodes now"));
    let status = up.driftkv(&["status", "-o", "json"]).ended(0).json();
    let states: Vec<_> = status["nodes"].as_array().unwrap().iter().map(|node| node["state"].clone()).collect();
    assert_eq!(states, vec!["serving"; replicas]);
    assert_eq!(sorted(up.driftkv(&["export"])), records());
}

fn replace(up: &Up, node: &str) {
    up.wait_for_peers(1);
    up.driftkv(&["layout", "replace", node]).ended(0).shows(&[&format!("{node} owns 16 partitions")]);
    assert_eq!(sorted(up.driftkv(&["export", "--node", node, "-b", "b"])), records());
}

#[test]
fn a_cluster_grows_changes_its_mind_shrinks_and_grows_over_retired_directories() {
    let up = filled(&manifest(3, ""));
    fs::write(up.directory.path().join("five.yaml"), manifest(5, "")).unwrap();
    up.driftkv(&["up", "-f", "five.yaml", "--dry-run"]).ended(0).shows(&["t-3, t-4 would join", "19 copies"]);
    assert!(!up.directory.path().join(".driftkv/t-3").exists());
    let up = resized(up, 5);
    wait_for_size(&up, 5);

    // At this rate the nodes cannot leave before they are interrupted.
    up.driftkv(&["layout", "limit", "1KiB"]).ended(0);
    let up = resized(up, 3);
    wait_for("the nodes to be leaving", || {
        let layout = up.driftkv(&["layout", "show", "-o", "json"]).json();
        if layout["members"][3]["duty"] == "leave" { Ok(()) } else { Err(layout.to_string()) }
    });
    let up = resized(up, 4);
    up.wait_for_line("moving: ");
    up.driftkv(&["layout", "limit", "32MiB"]).ended(0);
    wait_for_size(&up, 4);
    up.driftkv(&["layout", "history"]).shows(&["t-3: duty leave -> own", "t-4: has left"]);
    wait_for_size(&resized(up, 5), 5);
}

#[test]
fn a_single_node_grows_in_several_steps() {
    let one_copy = "  replicationFactor: 1\n  readQuorum: 1\n  writeQuorum: 1\n";
    let up = filled(&manifest(1, one_copy));
    wait_for_size(&up.restart(|path| fs::write(path.join("cluster.yaml"), manifest(4, one_copy)).unwrap()), 4);
}

#[test]
fn directories_that_were_deleted_damaged_and_rolled_back_are_replaced_and_no_write_is_lost() {
    let data = |path: &Path, node: &str| path.join(".driftkv").join(node).join("data");
    let up = filled(&manifest(3, ""));
    up.driftkv(&load(&["--ops", "200", "--keys", "50", "--value-bytes", "100", "-w", "2", "--out", "run"])).ended(0);
    fs::rename(up.directory.path().join(".driftkv/t-0"), up.directory.path().join("gone")).unwrap();
    up.kill("t-0");
    wait_for("the empty node", || {
        let status = up.driftkv(&["status"]);
        if status.text().contains("t-0 has lost its data") { Ok(()) } else { Err(status.text().to_owned()) }
    });
    replace(&up, "t-0");

    let up = up.restart(|path| {
        fs::write(data(path, "t-1").join("incarnation"), "damaged").unwrap();
        copy(&data(path, "t-2"), &path.join("older"));
    });
    up.wait_for_line("2 of 3 members serve");
    up.wait_for_line("t-1 cannot run on its data");
    replace(&up, "t-1");
    assert!(data(up.directory.path(), "t-1").join("aside-1/db").exists());

    let up = up.restart(|path| {
        fs::remove_dir_all(data(path, "t-2")).unwrap();
        fs::rename(path.join("older"), data(path, "t-2")).unwrap();
    });
    up.wait_for_line("driftkv layout replace t-2");
    replace(&up, "t-2");
    up.driftkv(&["lab", "check", "run", "--data", ".driftkv"]).ended(0).shows(&["no acknowledged write is lost"]);
}

#[test]
fn a_cluster_with_a_leader_keeps_its_size_and_replaces_a_node_at_other_ports() {
    let (_, _, directory) = filled(&manifest(3, "  mode: Leader\n")).stop();
    let path = directory.path();
    fs::write(path.join("five.yaml"), manifest(5, "  mode: Leader\n  replicationFactor: 5\n")).unwrap();
    run(&["up", "-f", "five.yaml"], path, b"").ended(2).told(&["replicas cannot change from 3 to 5: with a leader"]);
    fs::remove_dir_all(path.join(".driftkv/t-0")).unwrap();
    let up = Up::start_in(directory, free_base_port());
    up.wait_for_line("t-0 has lost its data");
    up.wait_for_line("t has 3 nodes now");
    // A write waits for the election, which would come between a look at the layout and its change.
    up.driftkv(&["put", "k", "v", "--timeout", "50s"]).ended(0);
    replace(&up, "t-0");
}

#[test]
fn an_interrupted_replacement_leaves_no_order_for_a_node_that_was_only_slow() {
    let up = Up::start(&manifest(3, ""));
    up.wait_for_peers(2);
    let order = up.directory.path().join(".driftkv/t-2/data/start-anew");
    signal(up.pid("t-2"), Signal::STOP);
    let outcome = up.interrupted(&["layout", "replace", "t-2"], || order.exists());
    signal(up.pid("t-2"), Signal::CONT);
    assert!(!order.exists());
    outcome.ended(1).told(&["interrupted"]);
}
