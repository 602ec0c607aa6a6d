//! Tests `driftkv lab load --chaos` when the experiment does not go as planned: what is printed and
//! stored, and how the command ends.

use std::fs;

use driftkv_harness::command::{Up, manifest};
use serde_json::Value;

use super::load::load;

fn words(text: &str) -> Vec<&str> {
    load(&text.split_whitespace().collect::<Vec<_>>())
}

fn kept(up: &Up, file: &str) -> String {
    fs::read_to_string(up.directory.path().join("run").join(file)).unwrap()
}

#[test]
fn an_experiment_that_did_not_begin_fails_the_load_and_says_why_once() {
    let up = Up::start(&manifest(3, "").replace("allowFaults: true", "allowFaults: false"));
    fs::write(
        up.directory.path().join("pause.yaml"),
        "id: nap\nfor: 3s\nfaults: [{kind: pause, node: t-0, down: 1s}]\n",
    )
    .unwrap();

    // The load is over before the experiment is due. The nodes are asked for nothing, not even to
    // end it.
    let outcome = up.driftkv(&words("--ops 20 --chaos pause.yaml --chaos-at 30m -o json"));
    let results = outcome.ended(1).reports(&["experiment nap did not begin: the run was over", "--chaos-at"]);
    assert!(!results.stderr.contains("may go on"), "{}", results.stderr);
    let results = results.json();
    assert_eq!((&results["ok"], &results["faults"][0]["began_s"]), (&20.into(), &Value::Null));
    let known = up.driftkv(&words("--duration 1s --chaos pause.yaml"));
    known.ended(2).reports(&["--chaos-at", "Nothing was sent"]);

    // The nodes refuse the experiment. Their reason is printed once, when it is due, and is in the
    // files.
    let refused = up.driftkv(&words("--rate 50 --duration 2s --chaos pause.yaml --chaos-at 500ms --out run"));
    let message = refused.stderr.as_str();
    assert!(refused.code != 0 && message.matches("did not begin: ").count() == 1, "{message}");
    assert!(!message.contains("may go on") && refused.text().contains("experiment nap did not begin: "), "{message}");
    assert!(kept(&up, "faults.jsonl").starts_with("{\"event\":\"refused\",\"id\":\"nap\""));
    assert!(kept(&up, "summary.txt").contains("did not begin: "));
}

#[test]
fn a_node_that_crashed_has_forgotten_the_experiment_which_ended_it() {
    let up = Up::start(&manifest(3, ""));
    fs::write(up.directory.path().join("crash.yaml"), "id: bang\nfor: 60s\nfaults: [{kind: crash, node: t-2}]\n")
        .unwrap();
    let (first, client) = (up.pid("t-2"), format!("127.0.0.1:{}", up.base_port + 20));
    // A node opens its ports long before it answers on them.
    let is_back = || up.pid("t-2") != first && up.driftkv(&["status", "--endpoint", &client]).code == 0;
    let words = words("--rate 50 --duration 30m --chaos crash.yaml --chaos-at 500ms --out run -o json");
    let outcome = up.interrupted(&words, is_back).ended(0).reports(&["experiment bang began on 3 nodes"]);
    assert!(!outcome.stderr.contains("may go on"), "{}", outcome.stderr);
    let fault = outcome.json()["faults"][0].clone();
    assert!(fault["is_evident"] == true && fault["ended_s"].as_f64() > fault["began_s"].as_f64(), "{fault}");
    let lines = kept(&up, "faults.jsonl");
    assert!(
        lines.contains("\"node\":\"t-2\",\"state\":\"forgotten\"") && lines.contains("\"state\":\"cleared\""),
        "{lines}"
    );
}
