//! Runs with maps: honest ones, and ones that are spoiled in one place.

use std::collections::BTreeMap;
use std::fs;

use serde_json::{Value as Json, json};

use super::{keep, record, violations, with};
use crate::Verdict;
use crate::judges::Budget;
use crate::judges::linearizable::Choice;
use crate::judges::maps::Wrong;
use crate::run_verdict::{End, MapRun, Property, RunVerdict, judge};

fn count(seq: u64, digit: u32) -> Json {
    record(seq, "count", json!({ "change": { "name": "c", "amount": 1_i64 << (2 * digit) } }))
}

fn add(seq: u64, name: &str) -> Json {
    record(seq, "add", json!({ "change": { "name": name } }))
}

fn remove(seq: u64, name: &str) -> Json {
    record(seq, "remove", json!({ "change": { "name": name } }))
}

fn entries(members: &[&str], count: i64) -> Json {
    json!({ "members": members, "counts": { "c": count } })
}

fn get(seq: u64, members: &[&str], count: i64) -> Json {
    record(seq, "get", json!({ "entries": entries(members, count) }))
}

fn retried(record: Json, attempts: u32) -> Json {
    with(record, json!({ "attempts": attempts }))
}

fn during(record: Json, sent_ns: u64, recv_ns: u64) -> Json {
    with(record, json!({ "sent_ns": sent_ns, "recv_ns": recv_ns }))
}

/// The record as a leader answers it. An increment returns `count`.
fn led(record: Json, count: Option<i64>) -> Json {
    let returned = count.map_or(json!({}), |count| json!({ "entries": entries(&[], count) }));
    with(with(record, json!({ "term": 1, "coordinator": "a" })), returned)
}

#[derive(Default)]
struct Run<'a> {
    last: Option<Json>,
    expected: Option<&'a [Property]>,
    is_unfinished: bool,
    budget: Budget,
}

impl Run<'_> {
    fn judge(&self, records: &[Json]) -> RunVerdict {
        let directory = tempfile::tempdir().unwrap();
        keep(directory.path(), records, &json!({ "put": 0, "count": 1, "add": 1, "remove": 1 }), "eventual");
        if !self.is_unfinished {
            fs::write(directory.path().join("history.end"), "{}").unwrap();
        }
        if let Some(last) = &self.last {
            fs::write(directory.path().join("final.json"), json!({ "k": last }).to_string()).unwrap();
        }
        judge(directory.path(), self.expected, &self.budget, Choice::Fastest).unwrap()
    }
}

fn judged(records: &[Json]) -> RunVerdict {
    Run::default().judge(records)
}

fn ended(records: &[Json], last: Json) -> RunVerdict {
    Run { last: Some(last), ..Run::default() }.judge(records)
}

/// Asserts that `property` alone is violated, once, and that these lines prove it. Operation 0 is in line 2.
#[track_caller]
fn assert_violated(verdict: &RunVerdict, property: Property, message: &str, lines: &[u64]) {
    assert_eq!((verdict.verdict, violations(verdict)), (Verdict::Violated, vec![(property, 1)]), "{verdict}");
    let example = verdict.maps.as_ref().unwrap().examples.iter().find(|one| one.property == property).unwrap();
    assert_eq!(example.operations.iter().map(|shown| shown.source).collect::<Vec<_>>(), lines, "{verdict}");
    assert!(example.why.contains(message) && verdict.to_string().contains(message), "{verdict}");
}

#[track_caller]
fn assert_holds(verdict: &RunVerdict) {
    assert_eq!((verdict.verdict, violations(verdict)), (Verdict::Holds, vec![]), "{verdict}");
}

#[test]
fn a_remove_must_have_seen_only_the_changes_of_its_own_region() {
    let broken = |added_at: &str| {
        let (directory, mix) = (tempfile::tempdir().unwrap(), json!({ "put": 0, "add": 1, "remove": 1 }));
        let records =
            [with(add(0, "a"), json!({ "target": added_at })), remove(1, "a"), add(2, "b"), get(3, &["b"], 0)];
        keep(directory.path(), &records, &mix, "eventual");
        let run = MapRun::read(directory.path(), Some(&["t".to_owned()])).unwrap().unwrap();
        run.judge(&serde_json::from_value(json!({ "k": { "members": ["a", "b"] } })).unwrap()).count(Wrong::Revived)
    };
    assert_eq!([broken("t"), broken("far")], [[1, 1], [1, 0]]);
}

#[test]
fn an_honest_map_holds_and_once_needs_a_final_read() {
    let records = [count(0, 0), add(1, "a"), count(2, 1), get(3, &["a"], 5), remove(4, "a"), get(5, &[], 5)];
    let verdict = ended(&records, entries(&[], 5));
    assert!(
        verdict.to_string().starts_with("run ab: holds (written, fresh, revived, once)\n6 operations of 1 keys"),
        "{verdict}"
    );
    let text = judged(&records).to_string();
    assert!(
        text.starts_with("run ab: holds (written, fresh, revived)\n") && text.contains("has no final read"),
        "{text}"
    );
    for property in [Property::Once, Property::MonotonicReads] {
        let verdict = Run { expected: Some(&[property]), ..Run::default() }.judge(&records);
        assert_eq!(verdict.verdict, Verdict::Unknown, "{verdict}");
    }
    assert_eq!(judged(&[with(add(0, "a"), json!({ "status": "fail" }))]).verdict, Verdict::Unknown, "nothing was done");
    assert_eq!(super::judged_as(&super::honest(), "eventual", Some(&[Property::Once])).verdict, Verdict::Unknown);
}

#[test]
fn a_read_holds_only_what_was_sent_and_no_more_often() {
    let wrong =
        |records: &[Json], message, lines: &[u64]| assert_violated(&judged(records), Property::Written, message, lines);
    wrong(&[add(0, "a"), get(1, &["a", "b"], 0)], "shows b, which nobody sent", &[3]);
    wrong(&[count(0, 0), get(1, &[], 5)], "no sum of the increments", &[3]);
    wrong(&[count(0, 0), get(1, &[], -1)], "no sum of the increments", &[3]);
    wrong(&[count(0, 1), get(1, &[], 8)], "counts increment 1 of c 2 times", &[2, 3]);
    wrong(&[retried(count(0, 1), 2), get(1, &[], 12)], "3 times", &[2, 3]);
    wrong(&[retried(add(0, "a"), 2), get(1, &["a", "a"], 0)], "member a 2 times", &[2, 3]);
    wrong(&[with(add(0, "a"), json!({ "status": "fail" })), add(1, "b"), get(2, &["a", "b"], 0)], "refused", &[2, 4]);
    wrong(&[get(0, &["a"], 0), add(1, "a")], "sent only later", &[3, 2]);
    assert_violated(&ended(&[add(0, "a")], entries(&["a", "b"], 0)), Property::Written, "the final read shows b", &[]);
}

#[test]
fn a_read_misses_a_change_only_if_a_remove_can_have_seen_it() {
    let missed = [count(0, 0), count(1, 1), get(2, &[], 4)];
    assert_violated(&judged(&missed), Property::Fresh, "misses increment 0 of c", &[2, 4]);
    let removed_before = [remove(0, "a"), add(1, "a"), get(2, &[], 0)];
    assert_violated(&judged(&removed_before), Property::Fresh, "misses member a", &[3, 4]);
    assert_violated(&judged(&[add(0, "a"), get(1, &[], 0), remove(2, "a")]), Property::Fresh, "misses", &[2, 3]);
    let refused = with(remove(1, "a"), json!({ "status": "fail" }));
    assert_violated(&judged(&[add(0, "a"), refused, get(2, &[], 0)]), Property::Fresh, "misses", &[2, 4]);
    let unknown = |record| with(record, json!({ "status": "info" }));
    for remove in [during(remove(0, "a"), 0, 12), unknown(remove(0, "a")), retried(remove(0, "a"), 2)] {
        assert_holds(&judged(&[remove, add(1, "a"), get(2, &[], 0)]));
    }
    assert_holds(&judged(&[unknown(add(0, "a")), get(1, &[], 0), get(2, &["a"], 0)]));
    let sloppy = judged(&[add(0, "a"), with(get(1, &[], 0), json!({ "degraded": true })), get(2, &["a"], 0)]);
    assert_holds(&sloppy);
    assert_eq!(sloppy.maps.unwrap().stale, 1);
}

#[test]
fn what_a_remove_must_have_seen_never_returns() {
    assert_violated(
        &judged(&[add(0, "a"), remove(1, "a"), get(2, &["a"], 0)]),
        Property::Revived,
        "shows member a",
        &[2, 3, 4],
    );
    let whole = [count(0, 0), remove(1, "c"), count(2, 1), get(3, &[], 5)];
    assert_violated(&judged(&whole), Property::Revived, "shows increment 0 of c", &[2, 3, 5]);
    let records = [add(0, "a"), remove(1, "a"), get(2, &[], 0)];
    assert_violated(&ended(&records, entries(&["a"], 0)), Property::Revived, "the final read shows", &[2, 3]);
    assert_holds(&judged(&[during(add(0, "a"), 0, 11), remove(1, "a"), get(2, &["a"], 0)]));
    assert_holds(&judged(&[retried(add(0, "a"), 2), remove(1, "a"), get(2, &["a"], 0)]));
    let sloppy = |record| with(record, json!({ "degraded": true }));
    assert_holds(&judged(&[add(0, "a"), sloppy(remove(1, "a")), get(2, &["a"], 0)]));
    let beside_sloppy = [add(0, "a"), remove(1, "a"), get(2, &["a"], 0), sloppy(add(3, "b"))];
    assert_violated(&judged(&beside_sloppy), Property::Revived, "shows member a", &[2, 3, 4]);
    let blind = judged(&[add(0, "a"), with(remove(1, "a"), json!({ "r": 1 })), get(2, &["a"], 0)]);
    assert_eq!(
        (blind.verdict, violations(&blind)),
        (Verdict::Holds, vec![(Property::Revived, 1)]),
        "R=1 promises nothing"
    );
}

#[test]
fn reads_may_count_a_retry_twice_but_the_final_one_may_not() {
    let records = [retried(count(0, 1), 2), get(1, &[], 8), get(2, &[], 8), get(3, &[], 4)];
    let verdict = ended(&records, entries(&[], 4));
    assert_holds(&verdict);
    let twice = verdict.maps.unwrap().twice.unwrap();
    assert_eq!((twice.retried, twice.increments, twice.reads, twice.for_ns.unwrap().max), (1, 1, 2, 15));
    assert_violated(
        &ended(&records, entries(&[], 8)),
        Property::Once,
        "the final read counts increment 1 of c 2 times",
        &[2],
    );
    assert_eq!(ended(&records, entries(&[], 0)).maps.unwrap().end, Some(End { lost: 1, back: 0, twice: 0 }));
}

#[test]
fn what_a_correct_store_could_explain_is_unknown() {
    let is_unknown = |verdict: RunVerdict| {
        assert_eq!((verdict.verdict, violations(&verdict)), (Verdict::Unknown, vec![]), "{verdict}");
        assert!(verdict.to_string().contains("1 keys not judged"), "{verdict}");
    };
    // Four attempts of one increment look like the next increment.
    is_unknown(judged(&[retried(count(0, 0), 4), get(1, &[], 4)]));
    is_unknown(judged(&[retried(count(0, 0), 4), get(1, &[], 4), count(2, 1)]));
    is_unknown(judged(&[count(0, 0), count(1, 0), get(2, &[], 2)]));
    let sloppy = with(get(2, &[], 4), json!({ "degraded": true }));
    assert_holds(&judged(&[retried(count(0, 0), 4), count(1, 1), sloppy, get(3, &[], 5)]));
    let unfinished = Run { is_unfinished: true, ..Run::default() };
    is_unknown(unfinished.judge(&[add(0, "a"), get(1, &["a", "b"], 0)]));
    is_unknown(unfinished.judge(&[add(0, "a"), get(1, &[], 0)]));
    let hurried = Run { budget: Budget { time: std::time::Duration::ZERO, ..Budget::default() }, ..Run::default() };
    is_unknown(hurried.judge(&[add(0, "a"), get(1, &[], 0)]));
}

#[test]
fn under_a_leader_the_returned_counts_are_linearizable() {
    let both =
        |first, second| [led(during(count(0, 0), 0, 9), Some(first)), led(during(count(1, 1), 1, 8), Some(second))];
    assert!(judged(&both(1, 5)).to_string().contains("linearizable         holds     0 of 1 counters"));
    assert_holds(&judged(&both(5, 4)));
    assert_violated(&judged(&both(1, 4)), Property::Linearizable, "not linearizable", &[3, 2]);
    assert_violated(&judged(&both(5, 5)), Property::Linearizable, "not linearizable", &[3, 2]);
    let slow = led(during(count(0, 0), 0, 90), Some(1));
    let backwards = [slow.clone(), led(get(1, &[], 1), None), led(get(2, &[], 0), None)];
    assert_violated(&judged(&backwards), Property::Linearizable, "ends at 1", &[2, 4]);
    assert_holds(&judged(&[slow, led(get(1, &[], 1), None), get(2, &[], 0)]));
    // A retry returns the present count, which may include a later increment.
    assert_holds(&judged(&[led(retried(during(count(0, 0), 0, 90), 2), Some(5)), led(count(1, 1), Some(5))]));
    let cramped = Run { budget: Budget { memory_bytes: 0, ..Budget::default() }, ..Run::default() };
    assert_eq!(cramped.judge(&both(1, 4)).verdict, Verdict::Unknown);
}

/// The history of a correct leader, with requests that overlap, and some without an answer.
fn honest_leader(seed: u64) -> Vec<Json> {
    let mut state = seed;
    let mut below = |bound: u64| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % bound
    };
    let (mut sum, mut digit, mut records) = (0, 0, BTreeMap::new());
    for seq in 0..60 {
        let is_answered = below(8) > 0;
        let is_applied = is_answered || below(2) == 0;
        let record = match below(8) {
            0 => {
                sum = if is_applied { 0 } else { sum };
                remove(seq, "c")
            }
            1..4 if digit < 26 => {
                sum += i64::from(is_applied) << (2 * digit);
                digit += 1;
                count(seq, digit - 1)
            }
            _ if is_answered => get(seq, &[], sum),
            _ => continue,
        };
        let returned = (record["op"] == "count").then_some(sum);
        let record = if is_answered { led(record, returned) } else { with(record, json!({ "status": "info" })) };
        let (sent, recv) = (100 + seq * 10 - below(40), 100 + seq * 10 + below(40));
        records.insert((recv, seq), during(record, sent, recv));
    }
    records.into_values().collect()
}

#[test]
fn random_runs_of_a_correct_leader_hold_and_none_does_if_an_increment_misses_itself() {
    for seed in 0..100 {
        let mut records = honest_leader(seed);
        assert_holds(&judged(&records));
        let answered = records.iter_mut().rfind(|record| record["op"] == "count" && record["status"] == "ok").unwrap();
        let without =
            answered["entries"]["counts"]["c"].as_i64().unwrap() - answered["change"]["amount"].as_i64().unwrap();
        answered["entries"] = entries(&[], without);
        assert_eq!(violations(&judged(&records)), [(Property::Linearizable, 1)], "seed {seed}");
    }
}

#[test]
fn a_change_that_no_read_could_show_is_a_damaged_history() {
    for (record, message) in [
        (record(0, "count", json!({ "change": { "name": "c", "amount": 2 } })), "power of 4"),
        (record(0, "add", json!({})), "must have a change"),
    ] {
        let directory = tempfile::tempdir().unwrap();
        keep(directory.path(), &[record], &json!({ "count": 1 }), "eventual");
        let error = judge(directory.path(), None, &Budget::default(), Choice::Fastest).unwrap_err().to_string();
        assert!(error.contains("history.jsonl:2: ") && error.contains(message), "{error}");
    }
}
