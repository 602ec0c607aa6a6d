//! Tests `up --single`: what it prints, what it takes from a manifest, and that no end of it leaves anything behind.

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;

use driftkv_harness::command::{Outcome, command, driftkv, free_base_port, manifest, run, signal, wait_for};
use rustix::process::Signal;
use tempfile::TempDir;

use crate::running::Running;

/// An `up --single --stop-on-eof`. Its working directory is also its place for temporary files.
pub struct Single {
    up: Running,
    home: TempDir,
    pub address: String,
}

impl Single {
    /// Starts the command, and waits until its node serves.
    pub fn start(flags: &[&str]) -> Single {
        Single::spawn(flags).served()
    }

    fn spawn(flags: &[&str]) -> Single {
        let home = tempfile::tempdir().unwrap();
        let mut up = command(&["up", "--single", "--stop-on-eof"], home.path());
        Single { up: Running::start(up.args(flags).env("TMPDIR", home.path())), home, address: String::new() }
    }

    fn served(mut self) -> Single {
        self.address = self.up.line();
        self
    }

    /// Runs a command for this node.
    pub fn driftkv(&self, words: &[&str]) -> Outcome {
        driftkv(&[words, &["--endpoint", &self.address]].concat())
    }

    /// The address for Redis clients, as stderr has it. It works once.
    pub fn redis_address(&self) -> String {
        self.up.remark("Redis API: ").rsplit(' ').next().unwrap().to_owned()
    }

    /// Kills the node, which `up` then starts again. It works once.
    pub fn kill_node(&self) {
        let line = self.up.remark("process ");
        signal(line.rsplit(' ').next().unwrap().parse().unwrap(), Signal::KILL);
    }

    fn leftovers(&self) -> Result<(), String> {
        if TcpStream::connect(&self.address).is_ok() {
            return Err(format!("a node listens on {}", self.address));
        }
        emptiness(self.home.path())
    }
}

fn emptiness(directory: &Path) -> Result<(), String> {
    fs::read_dir(directory).unwrap().next().map_or(Ok(()), |entry| Err(format!("{entry:?}")))
}

#[test]
fn several_start_at_once_and_each_way_to_stop_one_deletes_its_data() {
    // SIGHUP is left out, because the command ignores it if this suite runs under `nohup`.
    let ends = [Some(Signal::INT), Some(Signal::TERM), None];
    let nodes = ends.map(|_| Single::spawn(&[])).map(Single::served);
    assert_eq!(nodes.iter().map(|node| &node.address).collect::<BTreeSet<_>>().len(), ends.len());
    for (mut node, end) in nodes.into_iter().zip(ends) {
        assert!(node.address.starts_with("127.0.0.1:"), "{}", node.address);
        node.driftkv(&["put", "k", "v", "--intent", "create-only"]).ended(0);
        node.driftkv(&["status"]).ended(0).shows(&["single-0", "serving"]);
        assert_eq!(fs::read_dir(node.home.path()).unwrap().count(), 1);
        match end {
            Some(end) => signal(node.up.id(), end),
            None => node.up.close_stdin(),
        }
        assert_eq!(node.up.end(), (Some(0), Vec::new()), "{end:?}");
        assert_eq!(node.leftovers(), Ok(()), "{end:?}");
    }
}

/// Other systems have no /proc, in which the guard finds the node.
#[cfg(target_os = "linux")]
#[test]
fn nothing_stays_behind_a_command_that_is_killed() {
    let node = Single::start(&[]);
    signal(node.up.id(), Signal::KILL);
    wait_for("the guard to clean up", || node.leftovers());
}

#[test]
fn a_stdin_that_has_ended_before_the_start_leaves_nothing_either() {
    let mut node = Single::spawn(&[]);
    node.up.close_stdin();
    assert_eq!(node.up.end().0, Some(0));
    node.up.remark("stdin has ended");
    assert_eq!(emptiness(node.home.path()), Ok(()));
}

#[test]
fn a_manifest_of_several_nodes_runs_as_one_with_its_other_settings() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let more = "  writeQuorum: 3\n  limits: {valueBytesMax: 4}\n  security:\n  \
                buckets: [{name: s, conflicts: LastWriteWins, readQuorum: 3}]\n";
    fs::write(&file, manifest(5, more)).unwrap();
    let node = Single::start(&["-f", file.path().to_str().unwrap()]);
    node.up.remark("`security:` has no value");
    node.up.remark("one node instead of 5");
    for value in ["old", "new"] {
        node.driftkv(&["put", "-b", "s", "k", value]).ended(0);
    }
    assert_eq!(node.driftkv(&["get", "-b", "s", "k"]).ended(0).text(), "new");
    node.driftkv(&["put", "k", "too long"]).ended(2);
}

/// Another address of loopback stands for the address of a container.
#[cfg(target_os = "linux")]
#[test]
fn with_listen_the_node_answers_under_the_name_of_a_compose_service_and_starts_again_on_its_port() {
    let port = free_base_port();
    for _ in 0..2 {
        let mut node = Single::start(&["--listen", &format!("0.0.0.0:{port}")]);
        assert_eq!(node.address, format!("127.0.0.1:{port}"));
        node.driftkv(&["status"]).ended(0).shows(&["serving"]);
        let outside = format!("127.0.0.2:{port}");
        driftkv(&["put", "k", "v", "--intent", "create-only", "--endpoint", &outside]).ended(0);
        let (mut http, mut answer) = (TcpStream::connect(&outside).unwrap(), String::new());
        http.write_all(b"GET /v1/buckets/default/keys/k HTTP/1.1\r\nHost: driftkv:7400\r\nConnection: close\r\n\r\n")
            .unwrap();
        http.read_to_string(&mut answer).unwrap();
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
        node.up.close_stdin();
        assert_eq!(node.up.end().0, Some(0));
    }
}

#[test]
fn what_contradicts_a_throwaway_node_is_refused_before_anything_starts() {
    let home = tempfile::tempdir().unwrap();
    let up = |words: &str, input: &str| {
        let outcome = run(&words.split(' ').collect::<Vec<_>>(), home.path(), input.as_bytes());
        assert!(outcome.stdout.is_empty() && emptiness(home.path()).is_ok(), "{words}");
        outcome
    };
    for (words, why) in [
        ("up --single --data d", "--data"),
        ("up --single --base-port 1", "--base-port"),
        ("up --single --dashboard-port 1", "--dashboard-port"),
        ("up --single --dry-run", "--dry-run"),
        ("up --single --restore", "--restore"),
        ("up --single --accept-loss", "--accept-loss"),
        ("up --single --listen localhost", "an IP address and a port"),
        ("up --single --listen 127.0.0.1:0", "leave out --listen"),
        ("up --single --stop-on-eof -f -", "Give -f a file"),
        ("up --single -f absent.yaml", "absent.yaml"),
        ("up --stop-on-eof", "--single"),
        ("up --stop-on-eof --dry-run", "--stop-on-eof"),
        ("up --listen 127.0.0.1:1 --dry-run", "--listen"),
    ] {
        up(words, "").ended(2).reports(&[why]);
    }
    up("up --single -f -", &manifest(1, "  security: {}\n")).ended(2).reports(&["runs an unsecured node"]);
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap();
    up(&format!("up --single --listen {address}"), "").ended(1).reports(&[&format!("cannot listen on {address}")]);
    let mut homeless = Running::start(command(&["up", "--single"], home.path()).env("TMPDIR", home.path().join("no")));
    assert_eq!(homeless.end(), (Some(1), Vec::new()));
    homeless.remark("Set TMPDIR");
}
