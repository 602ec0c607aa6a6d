//! Tests that a start of `driftkv-node` with a wrong flag, or on a system that refuses it, costs no data.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

use driftkv_harness::binaries::program;
use driftkv_harness::command::{driftkv, free_base_port, wait_for};

use crate::node::Node;

const ALONE: [&str; 8] = ["--replicas", "1", "--replication-factor", "1", "--read-quorum", "1", "--write-quorum", "1"];

#[test]
fn a_node_has_its_data_after_a_refused_restore_and_after_errors_of_the_system() {
    let (directory, port) = (tempfile::tempdir().unwrap(), free_base_port());
    let data = directory.path().join("n0");
    let start = |flags: &[&str]| Node::start(directory.path(), "n0", port, &[&ALONE[..], flags].concat());
    let read = |node: &Node| driftkv(&["get", "k", "--endpoint", &node.client]).ended(0).stdout;
    let incarnation = || fs::read_to_string(data.join("incarnation")).unwrap();
    let node = start(&[]);
    driftkv(&["bootstrap", "--endpoint", &node.client]).ended(0);
    driftkv(&["put", "k", "kept", "--endpoint", &node.client]).ended(0);
    assert_eq!(fs::metadata(&data).unwrap().permissions().mode() & 0o027, 0);
    let first = incarnation();
    drop(node);

    // Returns what a start with so many open files has said, if it ends by itself.
    let attempt = |files: u32, flags: &[&str]| {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", &format!("ulimit -n {files}; exec \"$0\" \"$@\"")]).arg(program("driftkv-node"));
        command.args(["--name", "n0", "--data", data.to_str().unwrap()]).args(ALONE).args(flags);
        for (offset, name) in (0..).zip(["client", "peer", "admin", "metrics"]) {
            command.args([format!("--listen-{name}"), format!("127.0.0.1:{}", port + offset)]);
        }
        let output = command.stdin(Stdio::null()).output().unwrap();
        assert!(!output.status.success());
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    // The wrong number of partitions ends each start that comes as far as to compare it.
    let said: Vec<String> =
        (12..32).map(|files| attempt(files, &["--partitions", "32", "--start-anew", "--restore", "slip"])).collect();
    assert!(said.iter().any(|said| said.contains("says nothing about the data")), "{said:?}");
    assert!(attempt(1_024, &["--partitions", "32", "--restore", "slip"]).contains("--partitions is 32"));
    assert!(["aside-1", "restored", "restoring"].iter().all(|name| !data.join(name).exists()), "{said:?}");

    let node = start(&["--restore", "slip"]);
    driftkv(&["restore", "--endpoint", &node.client]).ended(1).reports(&["one hold", "as before without --restore"]);
    drop(node);
    let node = start(&[]);
    assert_eq!((read(&node), incarnation()), (b"kept".to_vec(), first.clone()));
    drop(node);

    let node = start(&["--restore", "meant"]);
    driftkv(&["restore", "--accept-loss", "--endpoint", &node.client]).ended(0);
    let trial = data.join("restoring");
    wait_for("the restore to be final", || if trial.exists() { Err(incarnation()) } else { Ok(()) });
    drop(node);
    // This is what a crash leaves between the new layout and its note.
    let second = incarnation();
    fs::write(&trial, format!("{} meant\n", second.trim())).unwrap();
    fs::write(data.join("incarnation"), &first).unwrap();
    ["restored", "log/restored", "log/incarnation"].iter().for_each(|name| fs::remove_file(data.join(name)).unwrap());
    for flags in [&[][..], &["--restore", "meant"]] {
        assert_eq!((read(&start(flags)), incarnation()), (b"kept".to_vec(), second.clone()));
    }
    assert_ne!(first, second);
    let restored = fs::read(data.join("restored")).unwrap();
    for damaged in [&b"0 meanx"[..], b"\xf9"] {
        fs::write(data.join("restored"), damaged).unwrap();
        assert_eq!(read(&start(&["--restore", "meant"])), b"kept");
        assert_eq!(fs::read(data.join("restored")).unwrap(), restored);
    }

    fs::write(data.join("start-anew"), "").unwrap();
    let _empty = start(&[]);
    assert_eq!(fs::read_to_string(data.join("aside-1/incarnation")).unwrap(), second);
}

#[test]
fn a_node_leaves_a_directory_alone_whose_db_is_none_of_its_own() {
    let (directory, port) = (tempfile::tempdir().unwrap(), free_base_port());
    fs::create_dir(directory.path().join("db")).unwrap();
    fs::write(directory.path().join("db/schema.sql"), "mine").unwrap();
    let mut command = Command::new(program("driftkv-node"));
    command.args(["--name", "n0", "--start-anew", "--data"]).arg(directory.path()).stderr(Stdio::piped());
    for (offset, name) in (0..).zip(["client", "peer", "admin", "metrics"]) {
        command.args([format!("--listen-{name}"), format!("127.0.0.1:{}", port + offset)]);
    }
    let mut node = Node::of(command.spawn().unwrap(), port);
    let end = wait_for("the end of the node", || node.process.try_wait().unwrap().ok_or("it runs".to_owned()));
    let said = std::io::read_to_string(node.process.stderr.take().unwrap()).unwrap();
    assert!(end.code() == Some(1) && said.contains("Choose another directory"), "{said}");
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    assert_eq!(fs::read_to_string(directory.path().join("db/schema.sql")).unwrap(), "mine");
}

#[test]
fn a_damaged_copy_gets_other_advice_than_a_damaged_member() {
    let directory = tempfile::tempdir().unwrap();
    let (names, ports) = (["n0", "n1", "n2"], [(); 3].map(|()| free_base_port()));
    let start = |at: usize, flags: &[&str]| Node::start(directory.path(), names[at], ports[at], flags);
    let all = ports.map(|port| format!("127.0.0.1:{port}")).join(",");
    let succeeds = |words: &[&str]| {
        wait_for("the command to succeed", || {
            let ran = driftkv(&[words, &["--endpoint", &all]].concat());
            if ran.code == 0 { Ok(ran.stdout) } else { Err(ran.stderr) }
        })
    };
    let failure_without_a_log = |at: usize| {
        let data = directory.path().join(names[at]);
        fs::remove_dir_all(data.join("log")).unwrap();
        let mut command = Command::new(program("driftkv-node"));
        command.args(["--name", names[at], "--partitions", "16", "--restore", "monday", "--data"]).arg(data);
        for (offset, name) in (0..).zip(["client", "peer", "admin", "metrics"]) {
            command.args([format!("--listen-{name}"), format!("127.0.0.1:{}", ports[at] + offset)]);
        }
        let output = command.output().unwrap();
        assert_eq!(output.status.code(), Some(1));
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    let nodes = [0, 1, 2].map(|at| start(at, &[]));
    for words in [&["bootstrap"][..], &["put", "k", "kept"], &["backup", "hold"]] {
        succeeds(words);
    }
    drop(nodes);
    let said = failure_without_a_log(2);
    assert!(said.contains("empty directory and run `driftkv restore --accept-loss`"), "{said}");
    assert!(!said.contains("--start-anew") && !said.contains("layout replace"), "{said}");

    fs::remove_dir_all(directory.path().join("n2")).unwrap();
    let nodes = [0, 1, 2].map(|at| start(at, &["--restore", "monday"]));
    succeeds(&["restore", "--accept-loss"]);
    assert_eq!(succeeds(&["get", "k"]), b"kept");
    let done = directory.path().join("n0/restored");
    wait_for("the restore to be final", || if done.exists() { Ok(()) } else { Err("it is on trial".to_owned()) });
    drop(nodes);
    assert!(failure_without_a_log(0).contains("Start it with --start-anew"), "the flag may stay after a restore");
}
