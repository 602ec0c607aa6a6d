//! Tests what commands leave behind if a signal ends them in the middle, and that their advice then helps.
//! A node that stands still, or a port that never answers, holds a command at the right moment.

use std::fs::{self, File};
use std::net::TcpListener;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, ExitStatus, Stdio};

use driftkv_harness::command::{Up, command, manifest, signal, wait_for};
use rustix::process::Signal;
use tempfile::NamedTempFile;

const DELAY: &str = "faults: [{kind: delay, from: t-0, to: t-1, mean: 1ms}]";

/// A command that is under way. It is killed when it is dropped.
struct Running {
    child: Child,
    stderr: NamedTempFile,
}

impl Running {
    fn start(words: &str, directory: &Path) -> Running {
        let stderr = NamedTempFile::new().unwrap();
        let mut command = command(&Vec::from_iter(words.split(' ')), directory);
        command.env("TMPDIR", directory).stdout(Stdio::null()).stderr(File::create(&stderr).unwrap());
        Running { child: command.spawn().unwrap(), stderr }
    }

    /// Waits until stderr has `part`, and returns all of it.
    #[track_caller]
    fn tells(&self, part: &str) -> String {
        wait_for_text(self.stderr.path(), part)
    }

    fn send(&self, which: Signal) {
        signal(self.child.id(), which);
    }

    /// Presses Ctrl-C until the command has ended.
    fn insist(&mut self) -> ExitStatus {
        wait_for("the end of the command", || {
            self.child.try_wait().unwrap().ok_or_else(|| {
                self.send(Signal::INT);
                "it runs".to_owned()
            })
        })
    }

    fn end(&mut self) -> ExitStatus {
        wait_for("the end of the command", || self.child.try_wait().unwrap().ok_or("it runs".to_owned()))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[track_caller]
fn wait_for_text(file: &Path, part: &str) -> String {
    wait_for(part, || {
        let text = fs::read_to_string(file).unwrap_or_default();
        if text.contains(part) { Ok(text) } else { Err(text) }
    })
}

/// The number of nodes at which an experiment is active, summed over all experiments.
fn active(up: &Up) -> usize {
    let status = up.driftkv(&["chaos", "status", "-o", "json"]).ended(0).json();
    let experiments = status["nodes"].as_array().unwrap().iter().flat_map(|node| node["experiments"].as_array());
    experiments.flatten().filter(|experiment| experiment["state"] == "active").count()
}

/// Runs the last `chaos clear` that `text` advises, and returns what is still [`active`].
#[track_caller]
fn left_after_advice(up: &Up, text: &str) -> usize {
    let line = text.lines().map(str::trim).rfind(|line| line.starts_with("driftkv chaos clear"));
    let line = line.unwrap_or_else(|| panic!("no command is advised: {text}"));
    up.driftkv(&Vec::from_iter(line.split(' ').skip(1).map(|word| word.trim_matches('\'')))).ended(0);
    active(up)
}

fn save_plan(up: &Up, id: &str) {
    fs::write(up.directory.path().join("plan.yaml"), format!("{{id: {id}, for: 30m, {DELAY}}}")).unwrap();
}

/// Stops t-2, and starts a `chaos apply`. Returns when the others have begun the experiment.
fn apply_halfway(up: &Up, id: &str) -> Running {
    save_plan(up, id);
    signal(up.pid("t-2"), Signal::STOP);
    let apply = Running::start("chaos apply -f plan.yaml", up.directory.path());
    for node in ["t-0", "t-1"] {
        wait_for_text(&up.directory.path().join(".driftkv").join(node).join("log"), id);
    }
    apply
}

#[test]
fn an_interrupted_chaos_apply_is_taken_back_or_names_the_command_that_ends_it() {
    let up = Up::start(&manifest(3, ""));
    let wake = || signal(up.pid("t-2"), Signal::CONT);

    let mut apply = apply_halfway(&up, "taken-back");
    apply.send(Signal::INT);
    apply.tells("clearing experiment");
    wake();
    assert_eq!(apply.end().code(), Some(1));
    apply.tells("cleared at all nodes");
    assert_eq!(active(&up), 0);

    let mut apply = apply_halfway(&up, "left-in-doubt");
    apply.send(Signal::TERM);
    assert_eq!(apply.end().code(), Some(1));
    wake();
    assert_eq!(left_after_advice(&up, &apply.tells("may go on at t-2")), 0);

    drop(apply_halfway(&up, "killed-halfway"));
    let again = up.driftkv(&["chaos", "apply", "-f", "plan.yaml"]);
    wake();
    assert_eq!(
        left_after_advice(&up, &again.ended(2).reports(&["t-0 (active), t-1 (active)", "still runs"]).stderr),
        0
    );

    up.driftkv(&["chaos", "apply", "-f", "plan.yaml", "--id", "whole"]).ended(0);
    signal(up.pid("t-2"), Signal::STOP);
    let partly = up.driftkv(&["chaos", "clear"]);
    wake();
    assert_eq!(left_after_advice(&up, &partly.ended(4).reports(&["may go on at t-2"]).stderr), 0);
}

#[test]
fn a_laboratory_names_the_faults_that_it_leaves_and_keeps_its_folder_to_itself() {
    let up = Up::start(&manifest(3, ""));
    let (home, standing) = (up.directory.path(), up.pid("t-2"));
    save_plan(&up, "under-load");
    let mut load = Running::start("lab load --rate 10 --duration 30m --chaos plan.yaml --chaos-at 100ms", home);
    load.tells("began on 3 nodes");
    signal(standing, Signal::STOP);
    load.insist();
    signal(standing, Signal::CONT);
    assert_eq!(left_after_advice(&up, &load.tells("experiment under-load may go on")), 0);

    let endpoints = [0, 10, 20].map(|offset| format!("127.0.0.1:{}", up.base_port + offset)).join(", ");
    let experiment = format!(
        "name: slow\nquestion: What is left?\nworkload: {{keys: 10, workers: 2}}\nload: {{rate: 10}}\n\
         cluster: {{endpoints: [{endpoints}], replicationFactor: 3, readQuorum: 2, writeQuorum: 2}}\n\
         phases: [{{name: slow, for: 10m, {DELAY}}}]\n"
    );
    fs::write(home.join("x.yaml"), experiment).unwrap();
    let killed = Running::start("lab run x.yaml -o out", home);
    killed.tells("slow: delay");
    up.driftkv(&["lab", "run", "--resume", "out"]).ended(64).reports(&["another `lab run`", "Nothing was started"]);
    drop(killed);

    let mut resumed = Running::start("lab run --resume out", home);
    let message = resumed.tells("slow: delay");
    assert!(message.contains("is active already, and affects the results"), "{message}");
    signal(standing, Signal::STOP);
    resumed.insist();
    signal(standing, Signal::CONT);
    assert_eq!(left_after_advice(&up, &resumed.tells("may go on")), 3, "the faults of the killed run are left");
    assert_eq!(left_after_advice(&up, &message), 0);
}

/// Starts a command against a port that never answers, and sends it a signal when it waits there.
fn signalled_while_waiting(up: &Up, words: &str, which: Signal) -> Running {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    silent.set_nonblocking(true).unwrap();
    let words = format!("{words} --endpoint {}", silent.local_addr().unwrap());
    let mut running = Running::start(&words, up.directory.path());
    let _connection = wait_for("a connection", || silent.accept().map_err(|error| error.to_string()));
    running.send(which);
    assert_eq!(running.end().signal(), Some(which.as_raw()), "after an exit code, a shell goes on with its script");
    running
}

#[test]
fn an_interrupted_write_can_be_repeated_and_a_killed_export_leaves_nothing_for_long() {
    let up = Up::start(&manifest(1, "  replicationFactor: 1\n  readQuorum: 1\n  writeQuorum: 1\n"));
    for (words, which, found) in [("delete k -o json", Signal::TERM, 3), ("put k v", Signal::INT, 0)] {
        let message =
            signalled_while_waiting(&up, &format!("{words} --timeout 50s"), which).tells("may still be applied");
        let again = format!("{words} {}", message.trim_end().split_once("run it again with ").unwrap().1);
        for _ in 0..2 {
            up.driftkv(&Vec::from_iter(again.split(' '))).ended(0);
        }
        up.driftkv(&["get", "k"]).ended(found);
    }

    let files = || fs::read_dir(&up.directory).unwrap().count();
    let before = files();
    signalled_while_waiting(&up, "export -f saved", Signal::KILL);
    assert!(!up.directory.path().join("saved").exists());
    up.driftkv(&["export", "-f", "saved"]).ended(0);
    assert_eq!(files(), before + 1);
}

#[test]
#[cfg(target_os = "linux")]
fn a_demo_that_is_killed_leaves_no_node_and_no_data_behind() {
    let home = tempfile::tempdir().unwrap();
    let name = home.path().to_str().unwrap();
    let processes = || {
        let commands = fs::read_dir("/proc").unwrap().flat_map(|entry| fs::read(entry.unwrap().path().join("cmdline")));
        commands.filter(|command| String::from_utf8_lossy(command).contains(name)).count()
    };
    let demo = Running::start("demo", home.path());
    wait_for("five nodes and their guard", || if processes() >= 6 { Ok(()) } else { Err(processes().to_string()) });
    drop(demo);
    wait_for("the end of them", || if processes() == 0 { Ok(()) } else { Err(processes().to_string()) });
    assert_eq!(fs::read_dir(&home).unwrap().count(), 0);
}
