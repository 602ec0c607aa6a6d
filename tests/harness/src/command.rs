//! Runs the command, and keeps a cluster up for it.
//! Invariant: everything that a test starts ends with the test, even if the test panics. Processes
//! are ended by their ids.
#![allow(clippy::unwrap_used)]

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::binaries;
pub use crate::ports::free_base_port;

/// The deadline for anything that should happen soon. It is long, because the machine may be busy.
pub const SOON: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(20);

/// How one run of the command ended, and what it printed.
pub struct Outcome {
    /// The exit code.
    pub code: i32,
    /// Its results.
    pub stdout: Vec<u8>,
    /// Its errors and remarks.
    pub stderr: String,
}

impl Outcome {
    /// Stdout as text.
    pub fn text(&self) -> &str {
        std::str::from_utf8(&self.stdout).unwrap()
    }

    /// Stdout as the one JSON value that it must be.
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_slice(&self.stdout).unwrap_or_else(|error| panic!("{error}: {}", self.text()))
    }

    /// Returns itself. Panics if the command did not end with `code`.
    #[track_caller]
    pub fn ended(self, code: i32) -> Self {
        let out = String::from_utf8_lossy(&self.stdout);
        assert_eq!(self.code, code, "stdout: {out}\nstderr: {}", self.stderr);
        self
    }

    /// Returns itself. Panics if stdout lacks one of `parts`.
    #[track_caller]
    pub fn shows(self, parts: &[&str]) -> Self {
        for part in parts {
            assert!(self.text().contains(part), "`{part}` is not in: {}", self.text());
        }
        self
    }

    /// Returns itself. Panics if stderr lacks one of `parts`.
    #[track_caller]
    pub fn reports(self, parts: &[&str]) -> Self {
        for part in parts {
            assert!(self.stderr.contains(part), "`{part}` is not in: {}", self.stderr);
        }
        self
    }
}

/// Runs the command in a directory without a cluster.
pub fn driftkv(words: &[&str]) -> Outcome {
    run(words, Path::new("/"), b"")
}

/// Runs the command with `input` as its stdin.
pub fn run(words: &[&str], directory: &Path, input: &[u8]) -> Outcome {
    let mut child = spawn(words, directory);
    // A command that does not read its stdin may already have ended.
    let _ = child.stdin.take().unwrap().write_all(input);
    finish(child, words)
}

fn spawn(words: &[&str], directory: &Path) -> Child {
    command(words, directory).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

fn spawn_up(directory: &Path, base_port: u16, flags: &[&str], stdout: Stdio) -> Child {
    let words = ["up", "-f", "cluster.yaml", "--base-port", &base_port.to_string()];
    command(&words, directory).args(flags).stdin(Stdio::null()).stdout(stdout).stderr(Stdio::inherit()).spawn().unwrap()
}

fn finish(child: Child, words: &[&str]) -> Outcome {
    let pid = child.id();
    let (sender, receiver) = std::sync::mpsc::channel();
    let waiter = std::thread::spawn(move || {
        let _ = sender.send(child.wait_with_output());
    });
    let output = receiver.recv_timeout(SOON).unwrap_or_else(|_| {
        signal(pid, Signal::KILL);
        panic!("driftkv {} did not end in {} s", words.join(" "), SOON.as_secs())
    });
    waiter.join().unwrap();
    let output = output.unwrap();
    Outcome {
        code: output.status.code().unwrap_or(-1),
        stdout: output.stdout,
        stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
    }
}

/// Runs the command and interrupts it with [`ctrl_c`] once `is_time` returns true.
pub fn interrupted(words: &[&str], directory: &Path, is_time: impl Fn() -> bool) -> Outcome {
    let child = spawn(words, directory);
    let pid = child.id();
    let deadline = Instant::now() + SOON;
    while !is_time() && Instant::now() < deadline {
        std::thread::sleep(POLL);
    }
    ctrl_c(pid);
    finish(child, words)
}

/// The command with its arguments, ready to be started.
pub fn command(words: &[&str], directory: &Path) -> Command {
    let mut command = Command::new(binaries::program("driftkv"));
    command.args(words).current_dir(directory).env_remove("DRIFTKV_ENDPOINTS").env_remove("DRIFTKV_CREDENTIALS");
    command
}

/// A manifest of `replicas` nodes named t-0, t-1, … with `more` lines in its spec.
pub fn manifest(replicas: u32, more: &str) -> String {
    let head = "apiVersion: driftkv.io/v1alpha1\nkind: KVCluster\nmetadata:\n  name: t\nspec:\n";
    format!("{head}  replicas: {replicas}\n  partitions: 16\n  allowFaults: true\n{more}")
}

/// A running `driftkv up` in a directory of its own.
pub struct Up {
    /// Where its manifest and its data are.
    pub directory: TempDir,
    /// The client port of the first node.
    pub base_port: u16,
    child: Child,
    lines: Arc<Mutex<Vec<String>>>,
}

impl Up {
    /// Starts a cluster of this manifest and waits until it serves.
    pub fn start(manifest: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("cluster.yaml"), manifest).unwrap();
        Self::start_in(directory, free_base_port())
    }

    /// The same in a directory that already has a `cluster.yaml`.
    pub fn start_in(directory: TempDir, base_port: u16) -> Self {
        Self::start_with(directory, base_port, &[])
    }

    /// Stops the cluster, has `change` work on its directory, and starts it again.
    pub fn restart(self, change: impl FnOnce(&Path)) -> Self {
        let base_port = self.base_port;
        let (code, lines, directory) = self.stop();
        assert_eq!(code, 0, "{lines:?}");
        change(directory.path());
        Self::start_in(directory, base_port)
    }

    /// Like `start_in`, with more flags.
    pub fn start_with(directory: TempDir, base_port: u16, flags: &[&str]) -> Self {
        let mut child = spawn_up(directory.path(), base_port, flags, Stdio::piped());
        let stdout = BufReader::new(child.stdout.take().unwrap());
        let lines = Arc::new(Mutex::new(Vec::new()));
        let sink = Arc::clone(&lines);
        std::thread::spawn(move || {
            for line in stdout.lines().map_while(Result::ok) {
                sink.lock().unwrap().push(line);
            }
        });
        let up = Self { directory, base_port, child, lines };
        up.wait_for_line("Ctrl-C stops all nodes");
        up
    }

    /// Starts a cluster of this manifest and waits until it serves. From then on `up` cannot write to
    /// its stdout, as if its terminal were gone.
    pub fn start_unread(manifest: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("cluster.yaml"), manifest).unwrap();
        let (base_port, listener) = (free_base_port(), TcpListener::bind("127.0.0.1:0").unwrap());
        let stdout = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let child = spawn_up(directory.path(), base_port, &[], OwnedFd::from(stdout).into());
        let up = Self { directory, base_port, child, lines: Arc::default() };
        let mut reader = listener.accept().unwrap().0;
        reader.set_read_timeout(Some(SOON)).unwrap();
        let mut text = Vec::new();
        // The end of the text stays unread. That resets the connection when the reader goes.
        while !text.ends_with(b"Ctrl-C") {
            let mut next = [0];
            reader.read_exact(&mut next).unwrap();
            text.extend(next);
        }
        *up.lines.lock().unwrap() = String::from_utf8(text).unwrap().lines().map(str::to_owned).collect();
        up
    }

    /// Runs the command in the cluster's directory, where it finds the cluster by itself.
    pub fn driftkv(&self, words: &[&str]) -> Outcome {
        run(words, self.directory.path(), b"")
    }

    /// The same with `input` as its stdin.
    pub fn driftkv_reading(&self, words: &[&str], input: &[u8]) -> Outcome {
        run(words, self.directory.path(), input)
    }

    /// Runs the command and interrupts it with [`ctrl_c`] once `is_time` returns true.
    pub fn interrupted(&self, words: &[&str], is_time: impl Fn() -> bool) -> Outcome {
        interrupted(words, self.directory.path(), is_time)
    }

    /// Waits until each node that serves is linked to so many peers, which changes of members need.
    pub fn wait_for_peers(&self, count: usize) {
        wait_for_peers(count, || self.driftkv(&["status", "-o", "json"]));
    }

    /// The lines that `up` has printed so far.
    pub fn lines(&self) -> Vec<String> {
        self.lines.lock().unwrap().clone()
    }

    /// Waits until `up` prints a line that contains `part`.
    #[track_caller]
    pub fn wait_for_line(&self, part: &str) -> String {
        wait_for(&format!("a line with `{part}`"), || {
            self.lines().into_iter().rev().find(|line| line.contains(part)).ok_or_else(|| self.lines().join("\n"))
        })
    }

    /// The process id of a node, as `up` printed it last.
    pub fn pid(&self, node: &str) -> u32 {
        let of_line = |line: &String| {
            let words: Vec<&str> = line.split_whitespace().collect();
            match words.as_slice() {
                [name, "runs", "again,", "process", pid] if *name == node => pid.parse().ok(),
                [name, _client, _admin, _metrics, pid, _log] if *name == node => pid.parse().ok(),
                _ => None,
            }
        };
        self.lines().iter().rev().find_map(of_line).unwrap_or_else(|| panic!("{node} has no process"))
    }

    /// Kills a node with SIGKILL.
    pub fn kill(&self, node: &str) {
        signal(self.pid(node), Signal::KILL);
    }

    /// Stops the cluster with [`ctrl_c`]. Returns the exit code, what `up` printed, and the
    /// directory for the next start.
    pub fn stop(mut self) -> (i32, Vec<String>, TempDir) {
        ctrl_c(self.child.id());
        let code = self.wait_for_end().unwrap_or_else(|| panic!("`up` does not stop: {}", self.lines().join("\n")));
        wait_for("the last line", || {
            let lines = self.lines();
            lines.last().filter(|line| line.contains("stopped")).map(|_| ()).ok_or_else(|| lines.join("\n"))
        });
        let lines = self.lines();
        let directory = std::mem::replace(&mut self.directory, tempfile::tempdir().unwrap());
        (code, lines, directory)
    }

    fn wait_for_end(&mut self) -> Option<i32> {
        let deadline = Instant::now() + SOON;
        while Instant::now() < deadline {
            if let Some(status) = self.child.try_wait().unwrap() {
                return Some(status.code().unwrap_or(-1));
            }
            std::thread::sleep(POLL);
        }
        None
    }
}

impl Drop for Up {
    fn drop(&mut self) {
        if !matches!(self.child.try_wait(), Ok(None)) {
            return;
        }
        signal(self.child.id(), Signal::TERM);
        if self.wait_for_end().is_none() {
            let _ = self.child.kill();
        }
    }
}

/// Waits until each node that serves is linked to `count` peers in the JSON of `status`.
pub fn wait_for_peers(count: usize, status: impl Fn() -> Outcome) {
    wait_for("the nodes to reach each other", || {
        let status = status().json();
        let is_linked = |peer: &&serde_json::Value| peer["isConnected"] == true && peer["isReachable"] == true;
        let serving = status["nodes"].as_array().unwrap().iter().filter(|node| node["state"] == "serving");
        let counts: Vec<_> =
            serving.map(|node| node["peers"].as_array().unwrap().iter().filter(is_linked).count()).collect();
        if counts == vec![count; count + 1] { Ok(()) } else { Err(status.to_string()) }
    });
}

/// The words after `driftkv` in the first command that `text` advises on a line of its own.
#[track_caller]
pub fn advised(text: &str) -> Vec<&str> {
    let line = text.lines().find_map(|line| line.strip_prefix("    driftkv "));
    line.unwrap_or_else(|| panic!("no command is advised: {text}")).split(' ').collect()
}

/// Copies a file or a directory with all in it.
pub fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-R").args([from, to]).status().unwrap().success());
}

/// Sends one Ctrl-C as npm and timeout deliver it: the program gets it from the terminal, and once
/// more from them. The second signal differs, because a system may merge two of a kind.
pub fn ctrl_c(pid: u32) {
    signal(pid, Signal::INT);
    signal(pid, Signal::TERM);
}

/// Sends a signal to a process of ours.
pub fn signal(pid: u32, signal: Signal) {
    let pid = Pid::from_raw(i32::try_from(pid).unwrap()).unwrap();
    let _ = kill_process(pid, signal);
}

/// Calls `probe` until it returns an answer. If none comes in time, the test fails with the last
/// refusal.
#[track_caller]
pub fn wait_for<T>(what: &str, mut probe: impl FnMut() -> Result<T, String>) -> T {
    let deadline = Instant::now() + SOON;
    loop {
        match probe() {
            Ok(answer) => return answer,
            Err(why) if Instant::now() >= deadline => panic!("waited in vain for {what}; last seen: {why}"),
            Err(_) => std::thread::sleep(POLL),
        }
    }
}
