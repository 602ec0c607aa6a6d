//! Tests `backup`, `restore` and `up --restore`. A node that is stopped while its directory is copied stands in
//! for a snapshot.

use std::fs;
use std::process::Command;

use driftkv_harness::command::{Up, copy, driftkv, free_base_port, manifest, run, signal, wait_for};
use rustix::process::Signal;
use tempfile::TempDir;

use crate::node::Node;
use crate::redis;
use crate::transfer::{filled, import, records, sorted};

const NODES: [&str; 3] = ["t-0", "t-1", "t-2"];

/// Copies the directory of `up` node by node, with writes in between.
pub fn snapshots(up: &Up) -> TempDir {
    let backup = tempfile::tempdir().unwrap();
    let save = |name: &str| copy(&up.directory.path().join(name), &backup.path().join(name));
    fs::create_dir(backup.path().join(".driftkv")).unwrap();
    ["cluster.yaml", ".driftkv/cluster.json", ".driftkv/up.lock"].into_iter().for_each(save);
    for node in NODES {
        let pid = up.pid(node);
        signal(pid, Signal::STOP);
        wait_for("the node to stand still", || {
            let state = Command::new("ps").args(["-o", "stat=", "-p", &pid.to_string()]).output().unwrap().stdout;
            if state.contains(&b'T') { Ok(()) } else { Err(String::from_utf8_lossy(&state).into_owned()) }
        });
        save(&format!(".driftkv/{node}"));
        signal(pid, Signal::CONT);
        up.driftkv(&["put", node, "later", "--timeout", "50s"]).ended(0);
    }
    backup
}

#[test]
fn copies_from_different_moments_are_restored_beside_the_original() {
    let up = filled(&manifest(3, ""));
    import(&up, redis::KEYS, &[]).ended(0);
    let hold = up.driftkv(&["backup", "hold"]).ended(0);
    let id = hold.text().trim();
    up.driftkv(&["backup", "hold"]).ended(1).reports(&[id]);
    up.driftkv(&["status"]).shows(&[id, "at 3 of 3 members"]);
    up.driftkv(&["layout", "set", "t-0", "--zone", "z"]).ended(1).reports(&["backup"]);
    let backup = snapshots(&up);
    up.driftkv(&["backup", "release", id]).ended(0).shows(&["it lasted at all members"]);
    up.driftkv(&["backup", "release", id]).ended(1).reports(&["was not found at t-0, t-1, t-2"]);

    let (machines, port) = (tempfile::tempdir().unwrap(), free_base_port());
    let nodes = [0, 1, 2].map(|index| {
        let name = NODES[index];
        copy(&backup.path().join(format!(".driftkv/{name}/data")), &machines.path().join(name));
        Node::start(machines.path(), name, port + 10 * index as u16, &["--restore", "monday"])
    });
    let all = nodes.each_ref().map(|node| node.client.as_str()).join(",");
    // The layout of a copy has the addresses of the original.
    driftkv(&["layout", "set", "t-0", "--zone", "z", "--endpoint", &all]).ended(1).reports(&["waits to be restored"]);
    driftkv(&["bootstrap", "--endpoint", &all]).ended(1).reports(&["waits to be restored", "`driftkv restore`"]);
    let asked = driftkv(&["chaos", "clear", "--endpoint", &nodes[0].client]).ended(0);
    assert_eq!(asked.text().trim(), "t-0  cleared");
    let status = driftkv(&["status", "-o", "json", "--endpoint", &nodes[0].client]).ended(0).json();
    assert_eq!(status["nodes"].as_array().unwrap().len(), 1, "{status}");
    driftkv(&["restore", "--endpoint", &nodes[0].client]).ended(1).reports(&["there is no copy of", "--accept-loss"]);
    driftkv(&["restore", "--endpoint", &all]).ended(0).shows(&["restored cluster", "3 members"]);
    driftkv(&["restore", "--endpoint", &all]).ended(0).shows(&["nothing waits"]);
    assert_eq!(sorted(driftkv(&["export", "-b", "b", "--endpoint", &all])), records());
    drop(nodes);

    let restored = Up::start_with(backup, port, &["--restore"]);
    restored.driftkv(&["put", "only", "here"]).ended(0);
    restored.driftkv(&["backup", "release"]).ended(1).reports(&["no node that answers has a hold"]);
    let restored = restored.restart(|_| ());
    assert_eq!(sorted(restored.driftkv(&["export", "-b", "b"])), records());
    assert_eq!(sorted(restored.driftkv(&["export", "-b", "r"])), redis::KEYS);
    restored.driftkv(&["layout", "history"]).shows(&["restored with 3 members"]);
    up.driftkv(&["get", "only"]).ended(3);
}

#[test]
fn the_last_node_is_exported_and_becomes_a_cluster_again() {
    let up = filled(&manifest(3, "  writeQuorum: 3\n")).restart(|path| {
        NODES[1..].iter().for_each(|node| fs::remove_dir_all(path.join(".driftkv").join(node)).unwrap());
    });
    up.wait_for_line("the cluster cannot serve");
    assert_eq!(sorted(up.driftkv(&["export", "--node", "t-0"])), records());
    up.driftkv(&["layout", "replace", "t-1"]).ended(4).reports(&["majority"]);
    let port = up.base_port;
    let (_, _, directory) = up.stop();
    run(&["up", "-f", "cluster.yaml", "--restore"], directory.path(), b"").ended(1).reports(&["--accept-loss"]);
    let up = Up::start_with(directory, port, &["--restore", "--accept-loss"]);
    wait_for("the copy at t-2", || {
        let export = sorted(up.driftkv(&["export", "--node", "t-2"]));
        if export == records() { Ok(()) } else { Err(up.lines().join("\n")) }
    });
}
