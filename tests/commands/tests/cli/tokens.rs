//! Tests nodes whose admin ports require a token. The command sends the token that it was given,
//! and says what to do if it has none.

use std::path::Path;

use driftkv_harness::cluster::{Cluster, Shape};
use driftkv_harness::command::{Outcome, command, driftkv};

/// Runs the command with `token` in its environment.
fn with_variable(words: &[&str], token: &str) -> Outcome {
    let output = command(words, Path::new("/")).env("DRIFTKV_ADMIN_TOKEN", token).output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    Outcome { code: output.status.code().unwrap_or(-1), stdout: output.stdout, stderr }
}

#[test]
fn the_command_shows_its_token_and_says_what_to_do_without_one() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), "s3cret-of-today\ns3cret-of-yesterday\n").unwrap();
    let path = file.path().to_str().unwrap();
    let shape = Shape::of(1).with("--admin-token-file", path).with("--replication-factor", "1");
    let cluster = Cluster::launch(shape.with("--read-quorum", "1").with("--write-quorum", "1"));
    let node = &cluster.nodes[0];
    let (client, admin) = (node.client.to_string(), node.admin.to_string());
    let of = |first: &[&'static str], more: &[&str]| -> Vec<String> {
        let place = ["--endpoint", &client, "--admin", &admin];
        first.iter().chain(&place).chain(more).map(|word| (*word).to_owned()).collect()
    };
    let bootstrap = of(&["bootstrap", "--timeout", "30s"], &["--admin-token-file", path]);
    driftkv(&bootstrap.iter().map(String::as_str).collect::<Vec<_>>()).ended(0);
    let status = of(&["status"], &[]);
    let status: Vec<&str> = status.iter().map(String::as_str).collect();
    with_variable(&status, "s3cret-of-yesterday").ended(0);
    for refused in [driftkv(&status), with_variable(&status, "s3cret-of-tomorrow")] {
        assert_eq!(refused.code, 1, "as in the earlier releases");
        let said = format!("{}{}", refused.text(), refused.stderr);
        assert!(said.contains("token") && !said.contains("s3cret"), "{said}");
    }
    with_variable(&status, "two words").ended(2).reports(&["DRIFTKV_ADMIN_TOKEN", "one line of visible ASCII"]);
}
