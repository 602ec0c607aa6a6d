//! A node that is started without `up`, as on a machine of its own.
//! Invariant: every node ends with its value.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use driftkv_harness::binaries::program;
use driftkv_harness::command::{driftkv, wait_for};
use tempfile::NamedTempFile;

/// A running node.
pub struct Node {
    pub process: Child,
    pub client: String,
    pub admin: String,
}

impl Node {
    /// Starts a node on `directory/name` with the ports from `port` on, and waits until it answers.
    /// If it ends instead, the test fails with the node's log.
    pub fn start(directory: &Path, name: &str, port: u16, flags: &[&str]) -> Node {
        let at = |offset: u16| format!("127.0.0.1:{}", port + offset);
        let (data, log) = (directory.join(name), NamedTempFile::new().unwrap());
        let process = Command::new(program("driftkv-node"))
            .args(["--name", name, "--data", data.to_str().unwrap(), "--partitions", "16"])
            .args(["--listen-client", &at(0), "--listen-peer", &at(1)])
            .args(["--listen-admin", &at(2), "--listen-metrics", &at(3)])
            .args(flags)
            .stdout(Stdio::null())
            .stderr(log.reopen().unwrap())
            .spawn()
            .unwrap();
        let mut node = Node::of(process, port);
        wait_for("an answer of the node", || {
            if let Some(end) = node.process.try_wait().unwrap() {
                panic!("{name} has ended with {end}: {}", fs::read_to_string(&log).unwrap());
            }
            let status = driftkv(&["status", "--endpoint", &node.client]);
            if status.code == 0 { Ok(()) } else { Err(status.stderr) }
        });
        node
    }

    /// The node in `process`, whose ports begin at `port`.
    pub fn of(process: Child, port: u16) -> Node {
        Node { process, client: format!("127.0.0.1:{port}"), admin: format!("127.0.0.1:{}", port + 2) }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
