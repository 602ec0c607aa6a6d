//! Stories of small histories. Node `a` is on one side of each cut, and `b` and `c` are on the other.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use std::fs;

use driftkv_judge::history::Entries;
use driftkv_judge::judges::Budget;
use driftkv_judge::judges::linearizable::Choice;
use driftkv_judge::run_verdict::judge;
use serde_json::{Value as Json, json};

use super::{Evidence, lost_write};
use crate::check::{Place, WriteAudit};
use crate::report::Kind;
use crate::report::model::{Act, Lane, Span, Story, Subject, Wall};

const S: u64 = 1_000_000_000;

/// A request to `node` that is answered at `second`, which is also its number.
fn op(second: u64, node: &str, changes: Json) -> Json {
    let mut record = json!({
        "run": "ab", "worker": 0, "session": second, "seq": second, "op": "get", "key": "k", "value_id": null, "ctx_in": null,
        "target": format!("{node}:1"), "n": 3, "r": 1, "w": 1, "intended_ns": null, "sent_ns": second * S - 1_000, "recv_ns": second * S,
        "attempts": 1, "status": "ok", "error": null, "coordinator": null, "replicas": { "primaries": 1, "fallbacks": 0 },
        "returned": [], "ctx_out": "C", "degraded": false, "truncated": false,
    });
    record.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    record
}

/// Writes the value `0.SECOND` with the context of the answer at the second `over`.
fn put(second: u64, node: &str, over: Option<u64>) -> Json {
    let (intent, ctx) = if over.is_some() { ("with_context", "C") } else { ("add_sibling", "") };
    let context = json!({ "intent": intent, "seq": over, "ctx": ctx });
    op(second, node, json!({ "op": "put", "value_id": format!("0.{second}"), "ctx_in": context }))
}

fn get(second: u64, node: &str, values: &[u64]) -> Json {
    let returned: Vec<Json> = values.iter().map(|at| json!({ "value_id": format!("0.{at}"), "dot": null })).collect();
    op(second, node, json!({ "returned": returned }))
}

fn led_by(leader: &str, term: u64, mut record: Json) -> Json {
    (record["coordinator"], record["term"]) = (leader.into(), term.into());
    record
}

/// The final read found `there`, and called the writes at the seconds `lost` lost.
fn audit(lost: &[u64], there: &[u64]) -> WriteAudit {
    let name = |second: &u64| format!("ab/0.{second}");
    let place = |second| Place { key: "k".to_owned(), value_id: name(second), why: String::new() };
    let instead = [("k".to_owned(), there.iter().map(name).collect())].into();
    WriteAudit { lost: lost.iter().map(place).collect(), instead, ..WriteAudit::default() }
}

/// A fault from the second 2 to the second 10.
fn faults(fault: &Json) -> String {
    let text = json!({ "id": "f", "for": "8s", "faults": [fault] }).to_string();
    let began = json!({
        "event": "began", "id": "f", "requested_ns": 2 * S, "applied_ns": 2 * S, "faults": ["wipe a"], "targets": ["a", "b", "c"], "text": text,
    });
    let healed = json!({ "event": "healed", "id": "f", "requested_ns": 10 * S, "healed_ns": 10 * S, "is_evident": true, "evidence": [] });
    format!("{began}\n{healed}\n")
}

fn cut() -> Json {
    json!({ "kind": "partition", "groups": [["b", "c"], ["a"]] })
}

fn story_of(records: &[Json], fault: Option<Json>, led: &[Lane], audit: Option<&WriteAudit>) -> Option<Story> {
    let directory = tempfile::tempdir().unwrap();
    let mut plan = json!({ "seed": 1, "workload": driftkv_load::plan::Workload::default(), "pace": { "closed": { "until": { "ops": 5 } } } });
    if records.iter().any(|record| record["change"].is_object()) {
        plan["workload"]["mix"] = json!({ "get": 1, "add": 1, "count": 1 });
    }
    let header = json!({
        "driftkv_history": 1, "run": "ab", "started_unix_ms": 1, "plan": plan, "targets": ["a:1", "b:1", "c:1"], "read_mode": "monotonic", "timeout_ms": 1,
    });
    let lines: String = [&header].into_iter().chain(records).map(|line| format!("{line}\n")).collect();
    fs::write(directory.path().join("history.jsonl"), lines).unwrap();
    fs::write(directory.path().join("faults.jsonl"), fault.as_ref().map(faults).unwrap_or_default()).unwrap();
    let verdict = judge(directory.path(), None, &Budget::default(), Choice::default()).unwrap();
    let nodes = ["a", "b", "c"].map(|name| (name.to_owned(), format!("{name}:1")));
    let figure = lost_write(directory.path(), Evidence { nodes: &nodes, led, audit, verdict: &verdict }).unwrap()?;
    let Kind::Story(story) = figure.kind else { unreachable!() };
    Some(story)
}

fn steps(story: &Story) -> Vec<&str> {
    story.events.iter().map(|event| event.says.as_str()).filter(|says| !says.is_empty()).collect()
}

/// The time of the step with this label.
fn at(story: &Story, label: &str) -> Option<f64> {
    story.events.iter().find(|event| event.label == label)?.at
}

/// `b` takes the writes 3 and 5 while `a`, which wins, takes 6.
fn two_leaders() -> Vec<Json> {
    let (old, new) = (|record| led_by("a", 1, record), |record| led_by("b", 2, record));
    vec![
        old(put(1, "a", None)),
        new(put(3, "c", Some(1))),
        new(get(4, "b", &[3])),
        new(put(5, "c", Some(4))),
        old(put(6, "a", Some(1))),
        new(get(7, "c", &[5])),
        new(get(8, "c", &[5])),
        old(get(9, "a", &[6])),
        led_by("a", 3, get(11, "c", &[6])),
        led_by("a", 3, get(12, "c", &[6])),
    ]
}

#[test]
fn a_write_of_the_losing_leader_is_followed_from_its_acknowledgement_to_the_read_that_misses_it() {
    let lane = |name: &str, from, to| Lane {
        name: name.to_owned(),
        spans: vec![Span { from, to, share: 1.0, of: 1 }],
        unknown: Vec::new(),
    };
    let led = [lane("a", 0.0, 12.0), lane("b", 2.5, 10.0)];
    let story = story_of(&two_leaders(), Some(cut()), &led, Some(&audit(&[3, 5], &[6]))).unwrap();
    assert_eq!(
        steps(&story),
        [
            "At 2.00 s, the network is cut, with b, c on one side and a on another. There is no evidence that this took effect.",
            "At 5.00 s, b tells a client that write A is safe. It has waited for 1 of the key's 3 copies. It answers as the leader, but a also says that it leads.",
            "At 6.00 s, a tells a client that write B is safe. B is on the other side of the cut, and knows nothing of A.",
            "Clients see A in 2 reads. b answers the last of them at 8.00 s.",
            "At 10.00 s, the cut heals, and messages can cross again.",
            "At 11.00 s, a answers a read with B and without A, so B has won. No later read shows A.",
            "After the run, the key is read once more, and A is still missing.",
        ],
        "the write 3 has an heir, and the read at 9 s is only on the other side"
    );
    assert_eq!(story.lanes.iter().map(|lane| lane.name.as_str()).collect::<Vec<_>>(), ["b", "c", "a"]);
    assert_eq!((&story.lanes[0], &story.walls), (&led[1], &vec![Wall { below: 1, from: 2.0, to: 10.0 }]));
    let marks = story.events.iter().filter(|event| event.act == Act::Read && event.label.is_empty());
    let marks: Vec<_> = marks.map(|event| (event.at, event.lane, event.subject)).collect();
    assert_eq!(marks, [(Some(7.0), Some(0), Some(Subject::Lost)), (Some(9.0), Some(2), Some(Subject::Winner))]);
}

#[test]
fn without_a_final_read_the_judge_of_leaders_names_the_write() {
    let old = |record| led_by("a", 1, record);
    let records =
        [old(put(1, "a", None)), old(put(3, "a", Some(1))), old(get(4, "a", &[3])), led_by("b", 2, get(11, "a", &[1]))];
    let story = story_of(&records, Some(cut()), &[], None).unwrap();
    assert_eq!((at(&story, "A is acknowledged"), at(&story, "a read misses A")), (Some(3.0), Some(11.0)));
    assert!(story.events.iter().all(|event| event.at.is_some()), "no final read is made up: {story:?}");
}

#[test]
fn a_read_that_shows_a_successor_of_the_write_is_not_the_one_that_misses_it() {
    let overwrite = json!({ "intent": "overwrite_all", "seq": null, "ctx": "" });
    let blind = op(3, "a", json!({ "op": "put", "value_id": "0.3", "ctx_in": overwrite }));
    for (successor, is_known) in [(put(3, "a", Some(1)), true), (blind, false)] {
        let records = [put(1, "a", None), put(2, "b", None), successor, get(4, "a", &[3]), get(5, "a", &[2])];
        let story = story_of(&records, None, &[], Some(&audit(&[1], &[2]))).unwrap();
        assert_eq!((at(&story, "B is acknowledged"), at(&story, "a read misses A")), (Some(2.0), Some(5.0)));
        assert_eq!(steps(&story)[0].contains("One later write builds on A"), is_known);
    }
}

#[test]
fn after_a_lost_disk_the_older_value_is_back_or_none_is_left() {
    let wipe = || Some(json!({ "kind": "wipe", "node": "a" }));
    let story = |after: &[u64]| {
        let records = [put(1, "a", None), put(3, "a", Some(1)), get(11, "a", after)];
        steps(&story_of(&records, wipe(), &[], Some(&audit(&[3], after))).unwrap()).join("\n")
    };
    let (older, empty) = (story(&[1]), story(&[]));
    for part in ["A replaces B.", "a fault begins: wipe a.", "No read ever shows A.", "with the older B again"] {
        assert!(older.contains(part), "{part} in {older}");
    }
    assert!(empty.contains("a answers a read without any value.") && !empty.contains('B'), "{empty}");
}

#[test]
fn if_no_client_reads_again_only_the_final_read_shows_the_loss() {
    let records = [put(3, "a", None), put(4, "b", None), get(5, "b", &[4])];
    let story = story_of(&records, Some(cut()), &[], Some(&audit(&[3], &[4]))).unwrap();
    assert_eq!(at(&story, "a read misses A"), None, "the read at 5 s was on the other side");
    let last = story.events.last().unwrap();
    assert_eq!((last.at, last.subject), (None, Some(Subject::Winner)));
    assert!(last.says.contains("with B and without A"), "{}", last.says);
}

#[test]
fn a_lost_item_of_a_cart_loses_to_one_that_the_other_side_added_meanwhile() {
    let add = |second: u64, node| {
        let name = format!("0.{second}");
        op(second, node, json!({ "op": "add", "value_id": name, "change": { "name": name } }))
    };
    let read = |second, node, members: &[&str]| op(second, node, json!({ "entries": { "members": members } }));
    let records = [
        add(1, "b"),
        add(3, "a"),
        add(4, "b"),
        read(5, "a", &["0.1", "0.3"]),
        add(11, "b"),
        read(12, "a", &["0.1", "0.4", "0.11"]),
    ];
    let maps = [("k".to_owned(), Entries { members: vec!["0.4".to_owned()], ..Entries::default() })].into();
    let audit = WriteAudit { maps, lost_changes: vec![("k".to_owned(), 3)], ..WriteAudit::default() };
    let story = story_of(&records, Some(cut()), &[], Some(&audit)).unwrap();
    let times =
        ["A is acknowledged", "B is acknowledged", "A is read", "a read misses A"].map(|label| at(&story, label));
    assert_eq!(times, [3.0, 4.0, 5.0, 12.0].map(Some));
}

#[test]
fn a_lost_increment_is_recognised_by_its_digit() {
    let count = |second: u64, amount: i64| {
        let change = json!({ "name": "c", "amount": amount });
        op(second, "a", json!({ "op": "count", "value_id": format!("0.{second}"), "change": change }))
    };
    let read = |second, count: i64| op(second, "a", json!({ "entries": { "counts": { "c": count } } }));
    let records = [count(1, 1), count(2, 4), count(3, 16), read(4, 21), read(5, 17)];
    let maps = [("k".to_owned(), Entries::default())].into();
    let audit = WriteAudit { maps, lost_changes: vec![("k".to_owned(), 3)], ..WriteAudit::default() };
    let story = story_of(&records, None, &[], Some(&audit)).unwrap();
    let times = ["A is acknowledged", "A is read", "a read misses A"].map(|label| at(&story, label));
    assert_eq!(times, [2.0, 4.0, 5.0].map(Some));
}

#[test]
fn a_run_that_lost_nothing_has_no_story() {
    let records = [put(1, "a", None), get(3, "b", &[]), get(11, "b", &[1])];
    assert_eq!(story_of(&records, Some(cut()), &[], Some(&audit(&[], &[1]))), None);
    assert_eq!(story_of(&records, Some(cut()), &[], None), None);
}

#[test]
fn a_write_that_a_cut_has_lost_is_reported_rather_than_one_that_lost_a_race() {
    let records = [put(3, "a", None), put(11, "a", None), get(12, "a", &[11]), put(13, "b", None), get(14, "a", &[13])];
    let story = story_of(&records, Some(cut()), &[], Some(&audit(&[11, 3], &[13]))).unwrap();
    assert_eq!(at(&story, "A is acknowledged"), Some(3.0));
}
