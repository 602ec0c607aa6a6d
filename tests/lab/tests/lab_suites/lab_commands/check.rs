//! Tests `driftkv lab check` while reads still lack acknowledged writes, and on histories that are
//! not complete.

use std::fs;

use driftkv_harness::command::{Up, manifest};
use serde_json::Value;

use super::load::load;

/// A node that is cut off takes writes with W=1. The others get them only after the cut, when hints
/// are handed over. Such writes are late, not lost.
#[test]
fn a_write_that_is_handed_over_later_is_late_and_not_lost() {
    let up = Up::start(&manifest(3, ""));
    let cut = "id: cut\nfor: 15s\nallowQuorumLoss: true\nfaults: [{kind: partition, groups: [[t-0], ['*']]}]\n";
    fs::write(up.directory.path().join("cut.yaml"), cut).unwrap();
    let client = |node: u16| format!("127.0.0.1:{}", up.base_port + 10 * node);
    let [taking, other] = [0, 1].map(client);
    up.driftkv(&["chaos", "apply", "-f", "cut.yaml"]).ended(0);
    let words = [
        "--ops", "100", "--keys", "100", "-w", "1", "--writes", "blind", "--mix", "put=1", "--out", "run", "-o", "json",
    ];
    let results = up.driftkv(&load(&[&words[..], &["--value-bytes", "100", "--endpoint", &taking]].concat()));
    assert_eq!(results.ended(0).json()["ok"], 100);

    let check =
        |words: &[&str]| up.driftkv(&[&["lab", "check", "run", "--endpoint", &other, "-r", "1"], words].concat());
    check(&["--settle", "0s"]).ended(1).reports(&["lost: 100 acknowledged writes"]);
    let message = check(&["--settle", "50s"]).ended(0);
    let text = message.text();
    assert!(text.contains("late: 100 acknowledged writes missing at first, the last of them there after "), "{text}");
    assert!(text.ends_with("no acknowledged write is lost\n"), "{text}");
}

/// Runs a load of overwrites to its end and stores it in the directory `out`.
fn overwrites(up: &Up, out: &str) {
    let words = "--ops 600 --keys 20 --workers 4 --value-bytes 100 --writes overwrite --mix put=2,get=1 -r 2 -w 2 -o json --out";
    let words: Vec<&str> = words.split_whitespace().chain([out]).collect();
    assert_eq!(up.driftkv(&load(&words)).ended(0).json()["ok"], 600);
}

/// A history is written up to half a second late. So a killed loader may have sent operations that
/// its history lacks.
#[test]
fn a_loader_that_was_killed_convicts_no_store() {
    let up = Up::start(&manifest(3, ""));
    overwrites(&up, "run");
    let run = up.directory.path().join("run");
    let history = fs::read_to_string(run.join("history.jsonl")).unwrap();
    let offline = |code| up.driftkv(&["lab", "check", "run"]).ended(code);
    let store = |code| up.driftkv(&["lab", "check", "run", "--data", ".driftkv", "--settle", "0s"]).ended(code);
    offline(0);
    store(0);

    // This history ends with a torn line. It also lacks the line of a put whose value had been read
    // before that line was written.
    let lines: Vec<Value> = history.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let read = (300..lines.len()).find(|place| lines[*place]["returned"][0].is_object()).unwrap();
    let unwritten = &lines[read]["returned"][0]["value_id"];
    let lines = history.lines().zip(&lines).take(read + 1).filter(|(_, message)| message["value_id"] != *unwritten);
    let kept: Vec<&str> = lines.map(|(line, _)| line).collect();
    fs::write(run.join("history.end"), "{}").unwrap();
    fs::write(run.join("history.jsonl"), kept.join("\n") + "\n{\"run\":").unwrap();
    let message = offline(2).reports(&["unknown (written"]);
    assert!(message.text().contains("the history has no end (the loader was killed)"), "{}", message.text());
    let message = store(2).reports(&["not judged: ", "A loader was killed"]);
    assert!(!message.text().contains("lost"), "{}", message.text());

    // With the mark of the end, a value without a line was written by nobody. Without the mark, the
    // loader may have been killed, even if all lines are whole.
    fs::write(run.join("history.jsonl"), kept.join("\n") + "\n").unwrap();
    offline(1).reports(&["violated (written"]);
    fs::remove_file(run.join("results.json")).unwrap();
    offline(1);
    fs::remove_file(run.join("history.end")).unwrap();
    offline(2).reports(&["unknown (written"]);
    store(2).reports(&["A loader was killed"]);
}

#[test]
fn a_second_run_on_the_same_keys_makes_no_loss_of_the_first() {
    let up = Up::start(&manifest(3, ""));
    overwrites(&up, "first");
    overwrites(&up, "second");
    let check = |words: &[&str]| up.driftkv(&[&["lab", "check", "--data", ".driftkv"], words].concat());
    let message = check(&["first"]).ended(2).reports(&["not judged: ", "Name all runs that wrote to the bucket"]);
    assert!(!message.text().contains("lost"), "{}", message.text());
    check(&["second"]).ended(0);
    check(&["first", "second"]).ended(0);

    // A write that the history names and no node has is lost all the same if nobody else wrote to
    // its key.
    let history = up.directory.path().join("second/history.jsonl");
    let text = fs::read_to_string(&history).unwrap();
    let mut forged: Value =
        serde_json::from_str(text.lines().rfind(|line| line.contains("\"op\":\"put\"")).unwrap()).unwrap();
    (forged["value_id"], forged["key"]) = ("0.999999999".into(), "key-of-nobody-else".into());
    forged["seq"] = 999_999_999.into();
    fs::write(&history, format!("{text}{forged}\n")).unwrap();
    fs::write(history.with_file_name("history.end"), "{}").unwrap();
    check(&["second", "--settle", "0s"]).ended(1).reports(&["lost: 1 acknowledged write;"]);
}

#[test]
fn values_that_lose_where_the_last_write_wins_are_neither_stale_nor_lost() {
    let up =
        Up::start(&manifest(3, "  sloppy: false\n  buckets: [{name: newest, conflicts: LastWriteWins, maxKeys: 5}]\n"));
    let words = "--ops 600 --keys 4 --workers 8 --value-bytes 100 --mix put=1,get=1 --bucket newest --out run";
    up.driftkv(&load(&Vec::from_iter(words.split(' ')))).ended(0);
    up.driftkv(&["status"]).shows(&["the bucket newest is near its quota: 4 of 5 keys"]);
    let check = || {
        let offline = driftkv_harness::command::run(&["lab", "check", "run"], up.directory.path(), b"");
        [offline.code, up.driftkv(&["lab", "check", "run", "--data", ".driftkv", "--settle", "0s"]).code]
    };
    assert_eq!(check(), [0, 0]);
    let path = up.directory.path().join("run/history.jsonl");
    let history = fs::read_to_string(&path).unwrap();
    fs::write(path, history.replacen(",\"last_write_wins\":true", &" ".repeat(23), 1)).unwrap();
    assert_eq!(check(), [1, 1], "a bucket with siblings must not behave so");
}
