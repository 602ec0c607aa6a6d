//! Tests `up`: nothing starts after a mistake, a node that dies is started again, and a data
//! directory resumes.

use std::cell::Cell;
use std::fs;
use std::net::TcpListener;
use std::process::Command;

use driftkv_harness::command::{Up, free_base_port, interrupted, manifest, run, wait_for};

#[test]
fn a_bad_manifest_is_refused_with_its_place_before_anything_starts() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    let refused = |text: &str| {
        fs::write(path.join("bad.yaml"), text).unwrap();
        let outcome = run(&["up", "-f", "bad.yaml", "--data", "made"], path, b"").ended(2);
        assert!(!path.join("made").exists(), "{}", outcome.stderr);
        outcome
    };
    refused(&manifest(3, "  replica: 4\n")).reports(&["bad.yaml:9:3: ", "replica"]);
    refused(&manifest(3, "  sloppy: maybe\n")).reports(&["bad.yaml:9:11: expected true or false"]);
    refused(&manifest(3, "  readQuorum: 4\n")).reports(&["bad.yaml: spec.readQuorum is 4", "replicationFactor"]);
    refused("kind: Pod\n").reports(&["KVCluster"]);
    refused("").reports(&["bad.yaml: is empty"]);
    run(&["up", "-f", "absent.yaml"], path, b"").ended(2).reports(&["absent.yaml"]);
}

#[test]
fn security_without_a_value_earns_a_warning() {
    let directory = tempfile::tempdir().unwrap();
    let preview = |more: &str| run(&["up", "-f", "-", "--dry-run"], directory.path(), manifest(2, more).as_bytes());
    preview("  security:\n").ended(0).reports(&["warning: `security:` has no value", "`security: {}`"]);
    assert_eq!(preview("  security: {}\n").ended(0).stderr, "");
}

#[test]
fn a_port_in_use_is_named_before_anything_starts() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("cluster.yaml"), manifest(3, "")).unwrap();
    let base_port = free_base_port();
    let _taken = TcpListener::bind(("127.0.0.1", base_port + 12)).unwrap();
    let words = ["up", "-f", "cluster.yaml", "--base-port", &base_port.to_string()];
    let outcome = run(&words, directory.path(), b"").ended(1);
    let message = format!("port {} (admin of t-1)", base_port + 12);
    outcome.reports(&[&message, "--base-port", "Nothing was started"]);
    assert!(!directory.path().join(".driftkv").exists());
}

#[test]
fn the_suggested_commands_run_in_a_shell_that_has_no_driftkv() {
    let up = Up::start(&manifest(1, ""));
    let suggested = up.lines().into_iter().skip_while(|line| line != "try in another terminal:").skip(1);
    let script: Vec<String> = suggested.take_while(|line| line.starts_with("  ")).collect();
    let mut shell = Command::new("sh");
    shell.args(["-ec", &script.join("\n")]).current_dir(up.directory.path());
    let output = shell.env_remove("DRIFTKV_ENDPOINTS").env_remove("DRIFTKV_CREDENTIALS").output().unwrap();
    assert!(output.status.success(), "{script:?}: {output:?}");
    assert_eq!(up.driftkv(&["get", "greeting"]).ended(0).stdout, b"hello");
}

#[test]
fn the_same_directory_resumes_with_its_data_and_its_identity() {
    let up = Up::start(&manifest(3, ""));
    assert!(up.lines()[0].starts_with("starting t: 3 nodes, N=3 R=2 W=2 sloppy"), "{:?}", up.lines());
    up.driftkv(&["put", "k", "kept"]).ended(0);
    let cluster = |up: &Up| up.driftkv(&["ring", "-o", "json"]).ended(0).json()["clusterId"].clone();
    let before = cluster(&up);
    let base_port = up.base_port;
    let other = run(&["up", "-f", "cluster.yaml"], up.directory.path(), b"").ended(2);
    other.reports(&["another `driftkv up` runs on this data directory"]);

    let (code, lines, directory) = up.stop();
    assert_eq!(code, 0, "{lines:?}");
    assert_eq!(lines.last().unwrap(), "all nodes stopped");
    assert!(!lines.iter().any(|line| line.contains("was killed")), "one Ctrl-C must stop the nodes cleanly: {lines:?}");
    fs::write(directory.path().join("more.yaml"), manifest(4, "  replicationFactor: 4\n")).unwrap();
    let changed = run(&["up", "-f", "more.yaml"], directory.path(), b"").ended(2);
    changed.reports(&["replicationFactor: the data has 3, now it would be 4", "Nothing was started"]);

    let up = Up::start_in(directory, base_port);
    assert!(up.lines()[0].starts_with("resuming t"), "{:?}", up.lines());
    assert_eq!(cluster(&up), before);
    assert_eq!(up.driftkv(&["get", "k"]).ended(0).stdout, b"kept");
}

#[test]
fn a_cluster_moves_to_other_ports_and_keeps_its_data() {
    let up = Up::start(&manifest(3, ""));
    up.driftkv(&["put", "k", "kept"]).ended(0);
    let (code, lines, directory) = up.stop();
    assert_eq!(code, 0, "{lines:?}");
    let up = Up::start_in(directory, free_base_port());
    assert_eq!(up.driftkv(&["get", "k"]).ended(0).stdout, b"kept");
    let layout = up.driftkv(&["layout", "show", "-o", "json"]).ended(0).json();
    assert_eq!(layout["version"], 2);
    assert_eq!(layout["members"][0]["peerAddress"].as_str().unwrap().split(':').next(), Some("127.0.0.1"));
    let said = |words: &[&str]| String::from_utf8(up.driftkv(words).ended(0).stdout).unwrap();
    assert_eq!(said(&["layout", "set", "t-1", "--zone", "attic"]), "the layout has version 3 now\n");
    let history = said(&["layout", "history"]);
    assert!(
        history.contains("t-0: client address 127.0.0.1:") && history.contains("t-1: zone (none) -> attic"),
        "{history}"
    );
    up.driftkv(&["layout", "set", "t-1", "--peer-address", "attic"]).ended(2).reports(&["peer_address", "HOST:PORT"]);
    up.driftkv(&["layout", "set", "t-9", "--zone", "attic"]).ended(2).reports(&["no member \"t-9\"", "t-0"]);
    up.driftkv(&["layout", "set", "t-1", "--zone", "x", "--expected-version", "2"])
        .ended(5)
        .reports(&["version 3 now"]);
}

#[test]
fn without_its_cluster_file_a_directory_still_takes_only_the_manifest_of_its_data() {
    let up = Up::start(&manifest(3, ""));
    up.driftkv(&["put", "k", "kept"]).ended(0);
    let port = up.base_port.to_string();
    let up = up.restart(|path| {
        let file = path.join(".driftkv/cluster.json");
        let start = |text: String| {
            fs::write(path.join("wrong.yaml"), text).unwrap();
            run(&["up", "-f", "wrong.yaml", "--base-port", &port], path, b"")
        };
        fs::write(&file, "damaged").unwrap();
        start(manifest(3, "")).ended(1).reports(&["cluster.json aside"]);
        fs::remove_file(&file).unwrap();
        start(manifest(3, "").replace("name: t", "name: u"))
            .ended(2)
            .reports(&["another cluster than u: t-0, t-1, t-2"]);
        start(manifest(3, "  mode: Leader\n")).ended(1).reports(&["but the data has leaderless", "keep their data"]);
        assert!(!file.exists() && !path.join(".driftkv/u-0").exists());
        run(&["up", "--data", ".", "--dry-run"], path, b"").ended(2).reports(&["other things than a cluster"]);
    });
    assert_eq!(up.driftkv(&["get", "k"]).ended(0).stdout, b"kept");
}

#[test]
fn a_new_zone_reaches_the_layout_although_its_first_start_was_interrupted() {
    let one_copy = "  replicationFactor: 1\n  readQuorum: 1\n  writeQuorum: 1\n";
    let zone = |up: &Up| up.driftkv(&["layout", "show", "-o", "json"]).ended(0).json()["members"][0]["zone"].clone();
    let up = Up::start(&manifest(1, one_copy)).restart(|path| {
        fs::write(path.join("cluster.yaml"), manifest(1, &format!("{one_copy}  zones: [attic]\n"))).unwrap();
        let is_noted = || fs::read_to_string(path.join(".driftkv/cluster.json")).unwrap().contains("attic");
        interrupted(&["up", "-f", "cluster.yaml"], path, is_noted).ended(0);
    });
    assert_eq!(zone(&up), "attic");
    up.driftkv(&["layout", "set", "t-0", "--zone", "cellar"]).ended(0);
    assert_eq!(zone(&up.restart(|_| ())), "cellar", "a zone of the manifest counts only once");
}

fn wait_for_second_boot(up: &Up, name: &str) {
    wait_for(&format!("{name} to serve in its second boot"), || {
        let status = up.driftkv(&["status", "-o", "json"]).ended(0).json();
        let node = status["nodes"].as_array().unwrap().iter().find(|node| node["name"] == name).unwrap().clone();
        if node["state"] == "serving" && node["boot"] == 2 { Ok(()) } else { Err(node.to_string()) }
    });
}

#[test]
fn the_nodes_run_on_when_up_can_print_no_more() {
    let up = Up::start_unread(&manifest(3, ""));
    up.kill("t-1");
    wait_for_second_boot(&up, "t-1");
}

#[test]
fn a_killed_node_is_started_again_on_its_disk() {
    let up = Up::start(&manifest(3, ""));
    up.driftkv(&["put", "k", "before"]).ended(0);
    let first = up.pid("t-1");
    up.kill("t-1");
    up.wait_for_line("t-1 ended (killed by signal 9)");
    // R=W=2 of three nodes, so the other two can go on.
    up.driftkv(&["put", "k", "meanwhile", "--intent", "overwrite-all"]).ended(0);
    up.wait_for_line("t-1 runs again");
    assert_ne!(up.pid("t-1"), first);
    wait_for_second_boot(&up, "t-1");
    let endpoint = format!("127.0.0.1:{}", up.base_port + 10);
    wait_for("the value at t-1", || {
        let get = up.driftkv(&["get", "k", "--endpoint", &endpoint]);
        if get.stdout == b"meanwhile" { Ok(()) } else { Err(get.stderr) }
    });
    let (code, lines, _) = up.stop();
    assert_eq!((code, lines.last().map(String::as_str)), (0, Some("all nodes stopped")));
}

#[test]
fn without_a_manifest_five_nodes_run() {
    let directory = tempfile::tempdir().unwrap();
    let (port, path) = (free_base_port().to_string(), directory.path());
    let have_served = Cell::new(false);
    let serve = || {
        let status = run(&["status", "-o", "json"], path, b"");
        let serves = |node: &serde_json::Value| node["state"] == "serving";
        let nodes = if status.code == 0 { status.json()["nodes"].as_array().cloned() } else { None };
        have_served.set(nodes.is_some_and(|nodes| nodes.len() == 5 && nodes.iter().all(serves)));
        have_served.get()
    };
    interrupted(&["up", "--base-port", &port], path, serve).ended(0);
    assert!(have_served.get(), "five nodes did not serve in time");
}

#[test]
fn the_example_goes_on_while_two_of_its_five_nodes_are_killed() {
    let up = Up::start(include_str!("../../../../examples/local.yaml"));
    for (round, pair) in [["demo-0", "demo-3"], ["demo-1", "demo-4"]].into_iter().enumerate() {
        let before = pair.map(|node| up.pid(node));
        pair.iter().for_each(|node| up.kill(node));
        for number in 0..10 {
            let (key, value) = (format!("{round}-{number}"), number.to_string());
            up.driftkv(&["put", &key, &value, "-w", "2"]).ended(0);
            // Quorums are sloppy here. So two owners may answer first that are back but have not
            // got their hints yet.
            wait_for("the value that was put", || {
                let get = up.driftkv(&["get", &key, "-r", "2"]);
                if get.stdout == value.as_bytes() { Ok(()) } else { Err(get.stderr) }
            });
        }
        wait_for("both nodes to run again", || {
            let is_back = pair.iter().zip(before).all(|(node, pid)| up.pid(node) != pid);
            if is_back { Ok(()) } else { Err(up.lines().join("\n")) }
        });
        wait_for("all nodes to serve and hand over their hints", || {
            let status = up.driftkv(&["status", "-o", "json"]).ended(0).json();
            let is_calm = |node: &serde_json::Value| {
                let hints = node["hints"].as_array();
                node["state"] == "serving" && hints.is_some_and(|hints| hints.iter().all(|hint| hint["hints"] == 0))
            };
            let nodes = status["nodes"].as_array().unwrap();
            if nodes.iter().all(is_calm) { Ok(()) } else { Err(status.to_string()) }
        });
    }
    for key in ["0-9", "1-9"] {
        assert_eq!(up.driftkv(&["get", key, "-r", "3"]).ended(0).stdout, b"9");
    }
}
