//! Tests `watch`: which states it prints, what it outlasts, and how it ends.

use std::io::Read;
use std::path::Path;
use std::process::{Command, Stdio};

use driftkv_harness::command::{command, ctrl_c, driftkv, free_base_port};
use serde_json::Value;

use crate::running::{Running, exit_code};
use crate::single::Single;

fn watch(node: &Single, words: &[&str]) -> Command {
    command(&[&["watch", "--endpoint", &node.address], words].concat(), Path::new("/"))
}

#[test]
fn a_missing_key_a_value_and_siblings_are_states_and_a_killed_node_is_outlasted() {
    let node = Single::start(&[]);
    let mut json = Running::start(&mut watch(&node, &["-b", "b", "k", "-o", "json"]));
    let values = || {
        let state: Value = serde_json::from_str(&json.line()).unwrap();
        let siblings = state["siblings"].as_array().unwrap().iter();
        let mut values: Vec<String> = siblings.map(|it| it["value"].as_str().unwrap().to_owned()).collect();
        values.sort();
        values.join("+")
    };
    assert_eq!(values(), "");
    node.driftkv(&["put", "-b", "b", "k", "one"]).ended(0);
    assert_eq!(values(), "one");
    node.kill_node();
    node.driftkv(&["put", "-b", "b", "k", "two", "--timeout", "1m"]).ended(0);
    assert_eq!(values(), "one+two");
    node.driftkv(&["watch", "-b", "b", "k", "--count", "1"]).ended(0).shows(&["2 siblings", "one", "two"]);
    node.driftkv(&["delete", "-b", "b", "k"]).ended(0);
    assert_eq!(values(), "");
    ctrl_c(json.id());
    assert_eq!(json.end(), (Some(0), Vec::new()));
}

#[test]
fn a_pipe_gets_a_newline_after_each_state_of_a_value_or_a_map_until_the_count() {
    let node = Single::start(&[]);
    let mut value = Running::start(&mut watch(&node, &["k", "--count", "2", "--mode", "monotonic", "-r", "1"]));
    let mut map = Running::start(&mut watch(&node, &["k", "--map", "--count", "2"]));
    for watch in [&value, &map] {
        assert_eq!(watch.line(), "");
        watch.remark("not found");
    }
    node.driftkv(&["map", "put", "k", "colour", "red"]).ended(0);
    assert_eq!(map.end(), (Some(0), vec!["colour\tfield\tred".to_owned(), String::new()]));
    node.driftkv(&["watch", "k", "--count", "1"]).ended(0).reports(&["driftkv watch --map k"]);
    node.driftkv(&["put", "k", "v"]).ended(0);
    assert_eq!(value.end(), (Some(0), vec!["v".to_owned()]));
    for (get, watch) in [(&["get"][..], &["watch"][..]), (&["map", "get"][..], &["watch", "--map"][..])] {
        let read = node.driftkv(&[get, &["k", "-o", "json"]].concat()).ended(0).json();
        assert_eq!(node.driftkv(&[watch, &["k", "-o", "json", "--count", "1"]].concat()).ended(0).json(), read);
    }
}

/// Other systems tell a writer only at its next write that the reader has gone.
#[cfg(target_os = "linux")]
#[test]
fn a_watch_ends_without_a_change_when_its_reader_goes_away_and_with_ctrl_c_when_that_is_stuck() {
    let node = Single::start(&[]);
    let file = tempfile::NamedTempFile::new().unwrap();
    // This is more than a pipe holds.
    std::fs::write(&file, "x".repeat(1 << 20)).unwrap();
    node.driftkv(&["put", "large", "-f", file.path().to_str().unwrap()]).ended(0);
    let begun = |key: &str| {
        let mut child = watch(&node, &[key]).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        child
    };
    let mut unread = begun("missing");
    drop(unread.stdout.take());
    assert_eq!(exit_code(&mut unread), Some(0));
    let mut stuck = begun("large");
    ctrl_c(stuck.id());
    assert_eq!(exit_code(&mut stuck), Some(0));
}

#[test]
fn wrong_flags_and_a_cluster_that_does_not_answer_end_a_watch_as_they_end_a_get() {
    let node = Single::start(&[]);
    node.driftkv(&["watch"]).ended(2).reports(&["<KEY>"]);
    node.driftkv(&["watch", "k", "--count", "0"]).ended(2).reports(&["--count"]);
    node.driftkv(&["watch", "k", "-r", "2"]).ended(2);
    let nobody = format!("127.0.0.1:{}", free_base_port());
    driftkv(&["watch", "k", "--endpoint", &nobody, "--timeout", "100ms"]).ended(4).reports(&["Is the cluster up?"]);
}
