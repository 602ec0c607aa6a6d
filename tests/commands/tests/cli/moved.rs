//! Tests nodes that come back at other addresses, and copies of them.

use driftkv_harness::command::{Outcome, Up, copy, driftkv, free_base_port, manifest, run, wait_for};

use crate::members::Site;
use crate::node::Node;
use crate::transfer::{records, sorted};

fn bootstrap(nodes: &[&str], timeout: &str) -> Outcome {
    driftkv(&["bootstrap", "--timeout", timeout, "--endpoint", &nodes.join(",")])
}

#[test]
fn a_node_that_has_moved_is_taken_back_although_another_one_is_away() {
    let (directory, port) = (tempfile::tempdir().unwrap(), free_base_port());
    let start = |name: &str, offset: u16| Node::start(directory.path(), name, port + offset, &[]);
    let (n0, n1, n2) = (start("n0", 0), start("n1", 10), start("n2", 20));
    let away = n1.client.clone();
    bootstrap(&[&n0.client, &away, &n2.client], "60s").ended(0);
    driftkv(&["put", "k", "kept", "--endpoint", &n0.client]).ended(0);
    drop((n1, n2));

    let n2 = start("n2", 30);
    let outcome = bootstrap(&[&n0.client, &away, &n2.client], "5s").ended(4);
    let admin = format!("127.0.0.1:{}: waited 5 s in vain", port + 12);
    outcome.reports(&[&admin, "The others know each other and serve"]);
    assert_eq!(driftkv(&["get", "k", "--endpoint", &n2.client]).ended(0).text(), "kept");

    let n1 = start("n1", 10);
    let outcome = bootstrap(&[&n0.client, &n1.client, &n2.client], "60s").ended(0);
    assert!(outcome.text().contains("the new places of 1 node"), "{}", outcome.text());
    let status = driftkv(&["status", "--endpoint", &n0.client]).ended(0);
    assert!(status.text().contains("layout 2"), "{}", status.text());
}

#[test]
fn a_cluster_that_a_wrong_address_has_cost_its_majority_is_freed_by_the_advised_bootstrap() {
    let pair = ["--replication-factor", "2"];
    let (site, [_n0, n1]) = Site::start_with(&pair);
    site.driftkv("layout limit 8MiB").ended(0);
    site.driftkv("bootstrap").ended(0).reports(&["not named, and so not asked: n1"]);
    drop(n1);
    let peer = format!("localhost:{}", site.port + 21);
    let n1 =
        Node::start(site.directory.path(), "n1", site.port + 20, &[&pair[..], &["--advertise-peer", &peer]].concat());
    let stuck = site.driftkv(&format!("layout set n1 --peer-address {peer}")).ended(4);
    stuck.reports(&["These do not serve: n1", "run `driftkv bootstrap` with all nodes"]);
    site.driftkv(&format!("bootstrap --endpoint {}", n1.client)).ended(0).shows(&["the new places of 1 node"]);
    site.driftkv("layout limit 16MiB").ended(0);
    assert_eq!(sorted(site.driftkv("export")), records());
}

fn wait_for_status(node: &Node, words: &str) {
    wait_for(words, || {
        let status = driftkv(&["status", "--endpoint", &node.client]);
        let text = status.text().split_whitespace().collect::<Vec<_>>().join(" ");
        if text.contains(words) { Ok(()) } else { Err(text) }
    });
}

fn wait_for_put(node: &Node, key: &str) {
    wait_for("a put on all three nodes", || {
        let put = driftkv(&["put", key, "v", "-w", "3", "--endpoint", &node.client]);
        if put.code == 0 { Ok(()) } else { Err(put.stderr) }
    });
}

#[test]
fn a_copy_says_what_it_is_and_takes_the_place_of_its_original_only_when_that_is_down() {
    let (originals, copies, port) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap(), free_base_port());
    let start = |name: &str, offset: u16| Node::start(originals.path(), name, port + offset, &[]);
    let save = |name: &str| {
        let _ = std::fs::remove_dir_all(copies.path().join(name));
        copy(&originals.path().join(name), &copies.path().join(name));
    };
    let (n0, n1, n2) = (start("n0", 0), start("n1", 10), start("n2", 20));
    bootstrap(&[&n0.client, &n1.client, &n2.client], "60s").ended(0);
    drop(n2);
    save("n2");

    let twin = Node::start(copies.path(), "n2", port + 30, &[]);
    wait_for_status(&twin, "n2 is a copy or has moved");
    let n2 = start("n2", 20);
    wait_for_put(&n2, "beside");
    wait_for_status(&twin, &format!("n2 is a copy of the member that runs at 127.0.0.1:{}", port + 21));
    driftkv(&["get", "beside", "--timeout", "1s", "--endpoint", &twin.client])
        .ended(4)
        .reports(&["a copy of a member"]);
    driftkv(&["layout", "set", "n0", "--zone", "z", "--endpoint", &twin.client]).ended(1).reports(&["is a copy"]);
    assert_eq!(driftkv(&["chaos", "clear", "--endpoint", &twin.client]).ended(0).text().trim(), "n2  cleared");
    bootstrap(&[&n0.client, &n1.client, &twin.client], "60s").ended(1).reports(&["n2 still runs at", "--restore"]);
    drop(twin);

    // This copy has even the flags of its original.
    let twin = Node::start(copies.path(), "n2", port + 30, &["--advertise-peer", &format!("127.0.0.1:{}", port + 21)]);
    wait_for_status(&twin, "n2 is a copy of the member");
    bootstrap(&[&n0.client, &n1.client, &twin.client], "60s").ended(1).reports(&["is a copy of the member"]);
    drop((twin, n2));
    // While its original is down, such a copy cannot know what it is.
    let twin = Node::start(copies.path(), "n2", port + 30, &["--advertise-peer", &format!("127.0.0.1:{}", port + 21)]);
    wait_for_status(&twin, "If it is a copy, stop it");
    driftkv(&["layout", "set", "n0", "--zone", "z", "--endpoint", &twin.client]).ended(4);
    driftkv(&["status", "--endpoint", &n0.client]).shows(&["layout 1"]);
    drop(twin);
    let n2 = start("n2", 20);
    wait_for_put(&n2, "restarted");

    drop(n2);
    save("n2");
    let heir = Node::start(copies.path(), "n2", port + 30, &[]);
    bootstrap(&[&n0.client, &n1.client, &heir.client], "60s").ended(0).shows(&["the new places of 1 node"]);
    assert_eq!(driftkv(&["get", "beside", "-r", "3", "--endpoint", &heir.client]).ended(0).text(), "v");
    let n2 = start("n2", 20);
    wait_for_put(&heir, "moved");
    driftkv(&["get", "moved", "--timeout", "1s", "--endpoint", &n2.client]).ended(4);
}

#[test]
fn up_leaves_a_copy_as_it_is_while_its_original_runs() {
    let up = Up::start(&manifest(1, "  replicationFactor: 1\n  readQuorum: 1\n  writeQuorum: 1\n"));
    let (other, port) = (tempfile::tempdir().unwrap(), free_base_port().to_string());
    let file = |directory: &std::path::Path| std::fs::read(directory.join(".driftkv/cluster.json")).unwrap();
    for name in ["cluster.yaml", ".driftkv"] {
        copy(&up.directory.path().join(name), &other.path().join(name));
    }
    let refused = run(&["up", "-f", "cluster.yaml", "--base-port", &port], other.path(), b"");
    refused.ended(1).reports(&["is a copy", "--restore"]);
    assert_eq!(file(other.path()), file(up.directory.path()));
}

#[test]
fn a_move_that_a_hold_refuses_leaves_a_copy_recognisable_and_names_the_way_out() {
    let up = Up::start(&manifest(1, "  replicationFactor: 1\n  readQuorum: 1\n  writeQuorum: 1\n"));
    up.driftkv(&["backup", "hold"]).ended(0);
    let (old_port, port, other) = (up.base_port, free_base_port(), tempfile::tempdir().unwrap());
    let (_, _, directory) = up.stop();
    for name in ["cluster.yaml", ".driftkv"] {
        copy(&directory.path().join(name), &other.path().join(name));
    }
    for place in [other.path(), directory.path()] {
        let refused = run(&["up", "-f", "cluster.yaml", "--base-port", &port.to_string()], place, b"");
        refused.ended(1).reports(&["release the hold", "without --base-port", "--restore"]);
    }
    run(&["get", "k"], other.path(), b"").ended(4).reports(&["it is a copy of"]);
    let up = Up::start_in(directory, old_port);
    up.driftkv(&["backup", "release"]).ended(0);
    Up::start_in(up.stop().2, port).driftkv(&["put", "k", "v"]).ended(0);
}
