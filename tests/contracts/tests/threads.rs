//! Tests that every program starts whatever a platform says about the threads of all its programs.
#![allow(clippy::unwrap_used)]

use std::process::Command;

use driftkv_harness::binaries;

const NODE: [&str; 12] = [
    "--name",
    "n",
    "--data",
    "file/data",
    "--listen-client",
    "127.0.0.1:0",
    "--listen-peer",
    "127.0.0.1:0",
    "--listen-admin",
    "127.0.0.1:0",
    "--listen-metrics",
    "127.0.0.1:0",
];

#[test]
fn a_number_of_threads_that_cannot_be_read_stops_no_program() {
    // Each program fails for the reason that its command line gives, which is after its threads began.
    let programs: [(&str, &[&str], i32, &str); 3] = [
        ("driftkv", &["get", "k", "--data", "file"], 1, "file/cluster.json"),
        ("driftkv-node", &NODE, 1, "data directory file/data"),
        ("driftkv-operator", &["--listen", "127.0.0.1:0"], 1, "find the API server"),
    ];
    let home = tempfile::TempDir::new().unwrap();
    std::fs::write(home.path().join("file"), "").unwrap();
    for (name, words, code, reason) in programs {
        for threads in ["", "0", "many"] {
            let mut command = Command::new(binaries::program(name));
            command.args(words).env_clear().env("KUBECONFIG", "file/config").env("TOKIO_WORKER_THREADS", threads);
            let output = command.current_dir(&home).output().unwrap();
            let message = String::from_utf8_lossy(&output.stderr);
            assert_eq!(output.status.code(), Some(code), "{name} with {threads:?}: {message}");
            assert!(message.contains(reason), "{name} with {threads:?}: {message}");
        }
    }
}
