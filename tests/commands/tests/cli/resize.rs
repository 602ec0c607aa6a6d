//! Tests `up` on data whose members change: another number of replicas, and nodes that have lost their data.

use std::fs;
use std::path::Path;
use std::process::Command;

use driftkv_harness::command::{Up, copy, free_base_port, manifest, run, signal, wait_for};
use rustix::process::Signal;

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
    let load = up.driftkv(&["lab", "load", "--duration", "1s", "--rate", "50", "--mix", "get=1", "-o", "json"]);
    assert_eq!(load.json()["targets"], 3, "a load leaves out the nodes that leave");
    let up = resized(up, 4);
    up.wait_for_line("moving: ");
    up.driftkv(&["layout", "limit", "32MiB"]).ended(0);
    wait_for_size(&up, 4);
    up.driftkv(&["layout", "history"]).shows(&["t-3: duty leave -> own", "t-4: has left"]);
    wait_for_size(&resized(up, 5), 5);
}

#[test]
fn a_single_node_needs_no_quorums_and_grows_in_several_steps_with_its_one_copy() {
    let up = resized(filled(&manifest(1, "")), 4);
    wait_for_size(&up, 4);
    let preview = |more: &str| up.driftkv_reading(&["up", "-f", "-", "--dry-run"], manifest(4, more).as_bytes());
    preview("").ended(0).reports(&["warning: t has 4 nodes, but its replicationFactor stays 1"]);
    assert_eq!(preview("  replicationFactor: 1\n").ended(0).stderr, "");
    preview("  replicationFactor: 3\n").ended(2).reports(&["the data has 1, now it would be 3"]);
    preview("  readQuorum: 2\n").ended(2).reports(&["spec.readQuorum is 2", "The data has replicationFactor 1"]);
    let up = up.restart(|_| ());
    assert!(up.lines()[0].starts_with("resuming t: 4 nodes, N=1 R=1 W=1"), "{:?}", up.lines());
}

#[test]
fn directories_that_were_deleted_damaged_and_rolled_back_are_replaced_and_no_write_is_lost() {
    let data = |path: &Path, node: &str| path.join(".driftkv").join(node).join("data");
    let up = filled(&manifest(3, ""));
    up.driftkv(&["lab", "load", "--ops", "200", "--keys", "50", "--value-bytes", "100", "-w", "2", "--out", "run"])
        .ended(0);
    fs::rename(up.directory.path().join(".driftkv/t-0"), up.directory.path().join("gone")).unwrap();
    up.kill("t-0");
    wait_for("the empty node", || {
        let status = up.driftkv(&["status"]);
        if status.text().contains("t-0 has lost its data") { Ok(()) } else { Err(status.text().to_owned()) }
    });
    replace(&up, "t-0");

    let up = up.restart(|path| {
        for copy in ["incarnation", "log/incarnation"] {
            fs::write(data(path, "t-1").join(copy), "damaged").unwrap();
        }
        copy(&data(path, "t-2"), &path.join("older"));
    });
    up.wait_for_line("2 of 3 members serve");
    up.wait_for_line("t-1 cannot run on its data");
    replace(&up, "t-1");
    assert!(data(up.directory.path(), "t-1").join("aside-1/log").exists());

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
    run(&["up", "-f", "five.yaml"], path, b"").ended(2).reports(&["replicas cannot change from 3 to 5: with a leader"]);
    fs::remove_dir_all(path.join(".driftkv/t-0")).unwrap();
    let up = Up::start_in(directory, free_base_port());
    up.wait_for_line("t-0 has lost its data");
    up.wait_for_line("t has 3 nodes now");
    // A write waits for the election, which would come between a look at the layout and its change.
    up.driftkv(&["put", "k", "v", "--timeout", "50s"]).ended(0);
    replace(&up, "t-0");
}

#[test]
fn a_replacement_leaves_no_order_for_a_node_that_was_only_slow_however_it_ends() {
    let up = filled(&manifest(3, ""));
    up.wait_for_peers(2);
    let (data, replace) = (up.directory.path().join(".driftkv/t-2/data"), ["layout", "replace", "t-2"]);
    let (order, supervisor) = (data.join("start-anew"), parent(up.pid("t-2")));
    signal(up.pid("t-2"), Signal::STOP);
    let refused = up.driftkv(&replace);

    // While `up` stands still, it starts no node that would obey the order.
    signal(supervisor, Signal::STOP);
    up.kill("t-2");
    let outcome = up.interrupted(&replace, || order.exists());
    signal(supervisor, Signal::CONT);
    refused.ended(4).reports(&["t-2 still runs on", "kill -9"]);
    outcome.ended(1).reports(&["interrupted", "Repeat this command"]);
    up.wait_for_line("t-2 runs again");
    up.wait_for_peers(2);
    assert!(!order.exists() && !data.join("aside-1").exists());
    assert_eq!(sorted(up.driftkv(&["export", "-b", "b"])), records());
}

#[test]
fn after_up_was_killed_the_refusals_lead_to_a_new_start() {
    let mut up = Up::start(&manifest(3, ""));
    up.wait_for_peers(2);
    let nodes = ["t-0", "t-1", "t-2"].map(|node| up.pid(node));
    let supervisor = parent(nodes[0]);
    signal(supervisor, Signal::KILL);
    wait_for("the end of `up`", || (parent(nodes[0]) != supervisor).then_some(()).ok_or("it runs".to_owned()));
    up.kill("t-2");
    let (replace, again) = (up.driftkv(&["layout", "replace", "t-2"]), up.driftkv(&["up", "-f", "cluster.yaml"]));
    nodes[..2].iter().for_each(|node| signal(*node, Signal::TERM));
    replace.ended(4).reports(&["no `driftkv up` runs on", "Nothing was changed"]);
    let again = again.ended(1).reports(&["t-0 still runs on", "Stop the nodes"]);
    assert!(!again.stderr.contains("--base-port"), "{}", again.stderr);
    wait_for("the end of the nodes", || {
        let status = up.driftkv(&["status"]);
        if status.stderr.contains("its cluster is stopped") { Ok(()) } else { Err(status.stderr) }
    });
    let directory = std::mem::replace(&mut up.directory, tempfile::tempdir().unwrap());
    Up::start_in(directory, up.base_port).wait_for_line("all nodes serve");
}

/// The process that has started this one.
fn parent(pid: u32) -> u32 {
    let output = Command::new("ps").args(["-o", "ppid=", "-p", &pid.to_string()]).output().unwrap();
    String::from_utf8(output.stdout).unwrap().trim().parse().unwrap()
}
