//! Tests the program's settings: what the environment does, the exit codes, and which output gets
//! the text.
//! Every command line here is wrong in some way, so that no node ever starts.

use std::path::Path;
use std::process::{Command, Output};

fn node(args: &[&str], environment: &[(&str, &str)]) -> Output {
    let mut command = Command::new(driftkv_harness::binaries::program("driftkv-node"));
    command.env_clear().args(args).envs(environment.iter().copied()).output().unwrap()
}

fn refusal(args: &[&str], environment: &[(&str, &str)]) -> String {
    let output = node(args, environment);
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    assert!(output.stdout.is_empty(), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

fn file(dir: &Path, text: &str) -> String {
    let path = dir.join("node.yaml");
    std::fs::write(&path, text).unwrap();
    path.to_str().unwrap().to_owned()
}

#[test]
fn a_flag_wins_over_the_environment_and_the_environment_over_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = file(dir.path(), "name: a\nread-quorum: 4\nwrite-quorum: 4\nin-flight-max: 0\n");
    let environment = [("DRIFTKV_READ_QUORUM", "5"), ("DRIFTKV_WRITE_QUORUM", "5"), ("DRIFTKV_DATA", "d")];
    let reported = refusal(&["--config", &path, "--read-quorum", "6"], &environment);
    assert!(reported.starts_with("error: --read-quorum is 6; allowed is at most --replication-factor"), "{reported}");
    assert!(reported.contains("--write-quorum is 5; allowed"), "{reported}");
    assert!(reported.contains("--in-flight-max is 0; allowed"), "{reported}");
    assert!(reported.ends_with("For all settings, try 'driftkv-node --help'. Nothing was started.\n"), "{reported}");
}

#[test]
fn the_environment_names_the_file_too() {
    let dir = tempfile::tempdir().unwrap();
    let path = file(dir.path(), "name: a\ndata: d\nreplica: 3\n");
    let reported = refusal(&[], &[("DRIFTKV_CONFIG", &path)]);
    assert!(reported.starts_with(&format!("error: {path}:3:1: ")) && reported.contains("replica"), "{reported}");
}

#[test]
fn a_variable_that_cannot_be_read_is_told_by_its_flag() {
    let reported = refusal(&["--name", "a", "--data", "d"], &[("DRIFTKV_SLOPPY", "maybe")]);
    assert!(reported.contains("invalid value 'maybe' for '--sloppy <BOOL>'"), "{reported}");
    let reported = refusal(&["--name", "a", "--data", "d"], &[("DRIFTKV_REPLICA_TIMEOUT", "20")]);
    assert!(reported.contains("`20` is not a duration: write numbers with ms, s, m, h or d"), "{reported}");
}

#[test]
fn a_misspelt_variable_is_refused_with_the_nearest_one_and_those_of_the_command_are_not() {
    let reported = refusal(&["--name", "a", "--data", "d"], &[("DRIFTKV_READ_QOURUM", "2")]);
    assert!(reported.contains("DRIFTKV_READ_QOURUM is no setting; do you mean DRIFTKV_READ_QUORUM?"), "{reported}");
    let reported =
        refusal(&["--name", "a", "--read-quorum", "9"], &[("DRIFTKV_ENDPOINTS", "x:1"), ("DRIFTKV_PORT", "y")]);
    assert!(reported.contains("--read-quorum is 9") && !reported.contains("DRIFTKV_"), "{reported}");
}

#[test]
fn variables_of_other_software_are_no_reason_to_refuse() {
    let others = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "https://my-api-endpoint:443"),
        ("OTEL_TRACES_SAMPLER", "nonsense"),
        ("DRIFTKV_LOG_PORT", "tcp://10.0.0.1:80"),
        ("DRIFTKV_LOG_SERVICE_HOST", "10.0.0.1"),
        // Compose files and templates leave such variables.
        ("DRIFTKV_ZONE", ""),
        ("DRIFTKV_READ_QUORUM", ""),
    ];
    let reported = refusal(&["--name", "a", "--data", "d", "--read-quorum", "6"], &others);
    let reason = "error: --read-quorum is 6; allowed is at most --replication-factor, which is 3\n";
    assert!(reported.starts_with(reason) && !reported.contains("OTEL") && !reported.contains("DRIFTKV"), "{reported}");
}

#[test]
fn an_unknown_flag_is_refused_with_the_nearest_one() {
    let reported = refusal(&["--replica", "3"], &[]);
    assert!(reported.contains("unexpected argument '--replica' found"), "{reported}");
    assert!(reported.contains("--replicas"), "{reported}");
}

#[test]
fn help_and_version_go_to_stdout_and_are_no_failure() {
    let help = node(&["--help"], &[]);
    assert_eq!(help.status.code(), Some(0));
    let help = String::from_utf8(help.stdout).unwrap();
    assert!(help.contains("DRIFTKV_READ_QUORUM=]") && help.contains("Example:"), "{help}");
    let version = node(&["--version"], &[]);
    assert_eq!(version.status.code(), Some(0));
    assert_eq!(String::from_utf8(version.stdout).unwrap(), concat!("driftkv-node ", env!("CARGO_PKG_VERSION"), "\n"));
}
