#![allow(clippy::unwrap_used, clippy::indexing_slicing)]
//! Small runs whose verdict is known.

mod concurrent_runs;
mod leaders;
mod maps;

use std::fs;
use std::path::Path;

use serde_json::{Value as Json, json};

use super::measures::wilson;
use super::{Property, RunVerdict, Spread, judge};
use crate::Verdict;
use crate::judges::Budget;
use crate::judges::linearizable::Choice;

/// A record of the key `k` at N=3, R=2, W=2, with the given `changes`.
fn record(seq: u64, op: &str, changes: Json) -> Json {
    let mut record = json!({
        "run": "ab", "worker": 0, "session": 0, "seq": seq, "op": op, "key": "k", "value_id": null, "ctx_in": null, "target": "t",
        "n": 3, "r": 2, "w": 2, "intended_ns": null, "sent_ns": seq * 10, "recv_ns": seq * 10 + 5, "attempts": 1, "status": "ok",
        "error": null, "coordinator": null, "replicas": null, "returned": [], "ctx_out": null, "degraded": false, "truncated": false,
    });
    record.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    record
}

/// A put that carries the context of the answer to `seen`.
fn put(seq: u64, seen: Option<u64>) -> Json {
    let intent = if seen.is_some() { "with_context" } else { "add_sibling" };
    record(
        seq,
        "put",
        json!({ "value_id": format!("0.{seq}"), "ctx_in": { "intent": intent, "seq": seen, "ctx": "" } }),
    )
}

fn get(seq: u64, session: u32, brought: &[&str]) -> Json {
    let brought: Vec<Json> = brought.iter().map(|id| json!({ "value_id": id, "dot": null })).collect();
    record(seq, "get", json!({ "session": session, "returned": brought }))
}

fn with(mut record: Json, changes: Json) -> Json {
    record.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    record
}

fn judged_as(records: &[Json], read_mode: &str, expected: Option<&[Property]>) -> RunVerdict {
    judged_of(records, &json!({}), read_mode, expected, true)
}

/// Judges the history of a load client that was killed, so that nothing marks its end. Everything
/// is expected except `one-leader`. `mix` adds to the mix of the plan.
fn judged_unfinished(records: &[Json], mix: &Json) -> RunVerdict {
    judged_of(records, mix, "eventual", Some(&Property::ALL[..7]), false)
}

fn judged_of(
    records: &[Json],
    mix: &Json,
    read_mode: &str,
    expected: Option<&[Property]>,
    is_finished: bool,
) -> RunVerdict {
    let directory = tempfile::tempdir().unwrap();
    keep(directory.path(), records, mix, read_mode);
    if is_finished {
        fs::write(directory.path().join("history.end"), "{}").unwrap();
    }
    judge(directory.path(), expected, &Budget::default(), Choice::Fastest).unwrap()
}

/// Writes a history to `directory`.
fn keep(directory: &Path, records: &[Json], mix: &Json, read_mode: &str) {
    let pace = json!({ "closed": { "until": { "ops": 5 } } });
    let mut plan = json!({ "seed": 1, "workload": { "bucket": "lab", "mix": { "get": 1, "put": 1 } }, "pace": pace });
    plan["workload"]["mix"].as_object_mut().unwrap().extend(mix.as_object().unwrap().clone());
    let header = json!({
        "driftkv_history": 1, "run": "ab", "started_unix_ms": 1, "plan": plan, "targets": ["t"], "read_mode": read_mode, "timeout_ms": 1,
    });
    let lines: Vec<String> = [&header].into_iter().chain(records).map(Json::to_string).collect();
    fs::write(directory.join("history.jsonl"), lines.join("\n") + "\n").unwrap();
}

fn judged(records: &[Json]) -> RunVerdict {
    judged_as(records, "eventual", None)
}

/// Two writes, of which the second replaces the first, and a read of the second by another session.
fn honest() -> Vec<Json> {
    vec![put(0, None), get(1, 0, &["0.0"]), put(2, Some(1)), get(3, 1, &["0.2"])]
}

fn stale() -> Vec<Json> {
    [&honest()[..3], &[get(3, 1, &["0.0"])]].concat()
}

/// Other stores may have any names.
#[test]
fn a_name_with_line_breaks_cannot_pass_for_a_verdict() {
    let changes = json!({ "key": "k\nrun ab: holds\u{1b}[2J", "target": "t\n" });
    let records: Vec<Json> = stale().into_iter().map(|record| with(record, changes.clone())).collect();
    let text = judged(&records).to_string();
    assert!(text.contains("key k\\nrun ab: holds\\u{1b}[2J: ") && text.contains("(asked t\\n)"), "{text}");
    assert!(!text.contains("\nrun ab: holds") && !text.contains('\u{1b}'), "{text}");
}

fn violations(verdict: &RunVerdict) -> Vec<(Property, u64)> {
    let some = verdict.properties.iter().filter(|judged| judged.violations > 0);
    some.map(|judged| (judged.property, judged.violations)).collect()
}

#[test]
fn an_honest_run_holds_and_a_stale_read_violates_what_overlapping_quorums_promise() {
    let verdict = judged(&honest());
    assert_eq!((verdict.verdict, violations(&verdict)), (Verdict::Holds, vec![]), "{verdict}");
    assert!(verdict.to_string().starts_with("run ab: holds (written, fresh, read-your-writes)\n"), "{verdict}");
    assert_eq!((verdict.registers.by_zones, verdict.distance.positive_keys), (1, 0));

    let verdict = judged(&stale());
    assert_eq!(violations(&verdict), [(Property::Fresh, 1), (Property::Linearizable, 1)], "{verdict}");
    assert_eq!(verdict.verdict, Verdict::Violated);
    let of = |stale: &super::StaleReads| {
        (stale.reads, stale.stale, stale.age_ns.unwrap().max, stale.versions_behind.unwrap().max)
    };
    assert_eq!(of(&verdict.stale_in_real_time), (2, 1, 5, 1));
    assert_eq!(of(&verdict.stale_by_causes), (2, 1, 5, 1));
    // By their lines: what the read returned, the write that it misses, and the read. The header is
    // line 1.
    let lines: Vec<u64> = verdict.stale_in_real_time.examples[0].operations.iter().map(|shown| shown.source).collect();
    assert_eq!(lines, [2, 4, 5]);
    let asked: Vec<&str> =
        verdict.registers.findings[0].witness.iter().map(|shown| shown.asked.as_deref().unwrap()).collect();
    assert!(!asked.is_empty() && asked.iter().all(|node| *node == "t"), "{asked:?}");
    assert!(verdict.to_string().contains("(asked t)"), "{verdict}");
    // Both clusters would meet if all intervals were longer by the time from the end of 0.2's write
    // to the last read of 0.0.
    assert_eq!((verdict.distance.gamma_ns.unwrap().max, verdict.distance.delta_ns.unwrap().max), (5, 5));
}

#[test]
fn what_is_not_promised_is_reported_and_is_no_violation_unless_it_is_expected() {
    let weak: Vec<Json> = stale().into_iter().map(|record| with(record, json!({ "r": 1, "w": 1 }))).collect();
    let verdict = judged(&weak);
    assert_eq!((verdict.verdict, verdict.properties[1].violations), (Verdict::Holds, 1));
    assert!(verdict.to_string().contains("1 of 2 reads; not promised"), "{verdict}");
    assert!(
        verdict.sentence().starts_with("no promise is broken (written); violated without a promise: fresh"),
        "{verdict}"
    );
    assert_eq!(judged_as(&weak, "eventual", Some(&[Property::Fresh])).verdict, Verdict::Violated);
    assert_eq!(judged_as(&weak, "eventual", Some(&[Property::ReadYourWrites])).verdict, Verdict::Holds);

    let mut sloppy = stale();
    sloppy[2] = with(sloppy[2].clone(), json!({ "degraded": true }));
    let verdict = judged(&sloppy);
    assert_eq!(
        (verdict.verdict, verdict.properties[1].excused),
        (Verdict::Holds, 1),
        "the missed write promised nothing"
    );
    let other = with(get(9, 5, &["0.0"]), json!({ "key": "other", "degraded": true, "returned": [] }));
    assert_eq!(judged(&[stale(), vec![other]].concat()).verdict, Verdict::Violated, "this excuses no other read");

    let unrecorded: Vec<Json> = stale().into_iter().map(|record| with(record, json!({ "n": null }))).collect();
    assert_eq!(judged(&unrecorded).verdict, Verdict::Unknown);
    let unrecorded: Vec<Json> = honest().into_iter().map(|record| with(record, json!({ "n": null }))).collect();
    assert_eq!(judged(&unrecorded).verdict, Verdict::Holds, "whatever was promised was kept");
}

#[test]
fn a_session_that_sees_less_than_before_breaks_what_monotonic_reads_promise() {
    let back = [honest(), vec![get(4, 1, &["0.0"])]].concat();
    let weak: Vec<Json> = back.into_iter().map(|record| with(record, json!({ "r": 1, "w": 1 }))).collect();
    assert_eq!(judged(&weak).verdict, Verdict::Holds);
    let verdict = judged_as(&weak, "monotonic", None);
    assert_eq!(verdict.verdict, Verdict::Violated);
    assert!(verdict.sentence().contains("monotonic-reads"), "{verdict}");
    let lines: Vec<u64> = verdict.session_examples[0].operations.iter().map(|shown| shown.source).collect();
    assert_eq!(lines, [4, 5, 6], "the write, the read that showed it, and the one that does not");
}

#[test]
fn what_nobody_wrote_and_what_a_delete_took_away_is_found_whatever_the_quorums() {
    let verdict = judged_as(&[put(0, None), get(1, 0, &["0.7"])], "eventual", None);
    assert_eq!((verdict.verdict, verdict.values.phantom), (Verdict::Violated, 1));
    let gone = json!({ "value_id": "0.2", "ctx_in": { "intent": "with_context", "seq": 1, "ctx": "" } });
    let deleted = |last: &[&str]| [&honest()[..2], &[record(2, "delete", gone.clone()), get(3, 1, last)]].concat();
    assert_eq!(judged(&deleted(&[])).verdict, Verdict::Holds);
    let verdict = judged(&deleted(&["0.0"]));
    assert_eq!((verdict.verdict, verdict.values.revived), (Verdict::Violated, 1), "{verdict}");
    let mut again = deleted(&["0.0"]);
    again[0] = with(again[0].clone(), json!({ "attempts": 2 }));
    let verdict = judged(&again);
    assert_eq!((verdict.verdict, verdict.values.revived), (Verdict::Holds, 1), "its first attempt may come late");
    assert!(verdict.to_string().contains("revived: 1 reads"), "{verdict}");
}

#[test]
fn siblings_are_searched_and_keys_of_others_are_left_out() {
    let beside = vec![put(0, None), put(1, None), get(2, 0, &["0.0", "0.1"])];
    let verdict = judged(&beside);
    assert_eq!(
        (verdict.verdict, verdict.siblings.valid, verdict.values.conflicts),
        (Verdict::Holds, 1, 1),
        "{verdict}"
    );
    let shared = [beside, vec![get(3, 0, &["0.0", "0.1", "cd/0.5"])]].concat();
    let verdict = judged(&shared);
    assert_eq!((verdict.verdict, verdict.left_out.keys_of_others), (Verdict::Unknown, 1), "{verdict}");
    assert!(verdict.to_string().contains("left out: 1 keys with values of other runs"), "{verdict}");
}

/// The strict rule decides the verdict. The lenient one is only reported.
#[test]
fn a_sibling_that_a_read_leaves_out_breaks_the_strict_verdict_and_not_the_lenient_one() {
    let of = |last: &[&str]| {
        let verdict = judged(&[put(0, None), put(1, None), get(2, 0, &["0.0", "0.1"]), get(3, 0, last)]);
        ((verdict.siblings.valid, verdict.siblings_leniently.valid), verdict)
    };
    assert_eq!(of(&["0.0", "0.1"]).0, (1, 1));
    let (valid, verdict) = of(&["0.1"]);
    assert_eq!((valid, verdict.verdict), ((0, 1), Verdict::Violated), "{verdict}");
    assert!(verdict.to_string().contains("only show the newest): 1 keys, 1 linearizable, 0 not"), "{verdict}");
    assert_eq!(of(&[]).0, (0, 0), "the newest is not there");
    // A delete that had seen one of two blind writes leaves the other, whichever came first.
    let gone = json!({ "value_id": "0.3", "ctx_in": { "intent": "with_context", "seq": 1, "ctx": "" } });
    let records = [put(0, None), get(1, 0, &["0.0"]), put(2, None), record(3, "delete", gone), get(4, 0, &["0.2"])];
    let verdict = judged(&records);
    assert_eq!((verdict.siblings.valid, verdict.siblings_leniently.valid), (1, 1), "{verdict}");
}

#[test]
fn spreads_and_intervals_are_those_of_the_textbook() {
    assert_eq!(Spread::new((1..=100).rev().collect()), Some(Spread { p50: 50, p99: 99, max: 100 }));
    assert_eq!(Spread::new(vec![7]), Some(Spread { p50: 7, p99: 7, max: 7 }));
    assert_eq!(Spread::new(vec![900, 1]), Some(Spread { p50: 1, p99: 900, max: 900 }), "half of two is greater than 1");
    assert_eq!(Spread::new(vec![]), None);
    assert_eq!((wilson(0, 1_915).unwrap().0, wilson(7, 7).unwrap().1), (0.0, 1.0), "not 2e-19");
    let (low, high) = wilson(10, 100).unwrap();
    assert!((low - 0.0552).abs() < 1e-4 && (high - 0.1744).abs() < 1e-4, "{low} {high}");
    assert_eq!((wilson(0, 0), wilson(0, 10).unwrap().0), (None, 0.0));
}

/// If a load client is killed, the last half second of its history is missing, though other
/// sessions may have read what was written in it.
#[test]
fn what_has_no_line_in_a_history_without_its_end_is_unknown_and_is_no_violation() {
    let unwritten = [honest(), vec![get(4, 1, &["0.9"])]].concat();
    assert_eq!(judged(&unwritten).verdict, Verdict::Violated, "of a run that came to its end it is a phantom");
    let verdict = judged_unfinished(&unwritten, &json!({}));
    assert_eq!((verdict.verdict, violations(&verdict)), (Verdict::Unknown, vec![]), "{verdict}");
    assert_eq!((verdict.left_out.keys_without_lines, verdict.left_out.is_unfinished), (1, true));
    assert!(verdict.to_string().contains("the history has no end (the loader was killed)"), "{verdict}");
    assert_eq!(judged_unfinished(&honest(), &json!({})).verdict, Verdict::Holds, "as far as it goes");

    // What the lines prove stays proven.
    assert_eq!(judged_unfinished(&stale(), &json!({})).verdict, Verdict::Violated);
    let refused = with(put(4, None), json!({ "status": "fail" }));
    for value in ["0.4", "damaged 0.2"] {
        let verdict = judged_unfinished(&[honest(), vec![refused.clone(), get(5, 1, &[value])]].concat(), &json!({}));
        assert_eq!(verdict.properties[0].violations, 1, "{value}: {verdict}");
    }
}

/// `lab run` gives each run a bucket named after it. People name buckets for their loads.
#[test]
fn a_foreign_value_in_a_bucket_of_the_runs_own_is_a_phantom_and_elsewhere_leaves_it_open() {
    let judged = |bucket: &str, brought: &str| {
        let directory = tempfile::tempdir().unwrap();
        let at_one = |record: Json| with(record, json!({ "r": 1, "w": 1 }));
        let records = [at_one(put(1, None)), at_one(get(2, 0, &[brought]))];
        keep(directory.path(), &records, &json!({}), "eventual");
        let path = directory.path().join("history.jsonl");
        let usual = "\"bucket\":\"lab\"";
        let text = fs::read_to_string(&path).unwrap();
        assert!(text.contains(usual), "{text}");
        fs::write(&path, text.replace(usual, &format!("\"bucket\":{bucket:?}"))).unwrap();
        fs::write(directory.path().join("history.end"), "{}").unwrap();
        judge(directory.path(), None, &Budget::default(), Choice::Fastest).unwrap()
    };
    assert_eq!(judged("lab-ab", "0.1").verdict, Verdict::Holds);
    let (other_run, nobody) = ("00cd/0.1", "unknown 0123456789abcdef");
    for (bucket, foreign_value) in [("lab-ab", other_run), ("lab-ab", nobody), ("shop", nobody)] {
        let own = judged(bucket, foreign_value);
        assert_eq!((own.verdict, own.values.phantom, own.value_examples.len()), (Verdict::Violated, 1, 1), "{own}");
    }
    for (bucket, foreign_value) in [("shop", other_run), ("lab", other_run), ("lab", nobody)] {
        let shared = judged(bucket, foreign_value);
        assert_eq!((shared.verdict, shared.values.phantom), (Verdict::Unknown, 0), "{shared}");
    }
}

#[test]
fn a_history_in_which_nothing_was_done_keeps_nothing() {
    assert_eq!(judged_as(&[], "eventual", None).verdict, Verdict::Unknown);
    let failed = with(get(1, 0, &[]), json!({ "status": "fail" }));
    assert_eq!(judged_as(&[failed], "eventual", None).verdict, Verdict::Unknown);
}

#[test]
fn a_phantom_beside_a_foreign_value_is_shown() {
    let verdict = judged_as(&[put(1, None), get(2, 0, &["0.99", "00cd/0.1"])], "eventual", None);
    assert_eq!((verdict.verdict, verdict.value_examples.len()), (Verdict::Violated, 1), "{verdict}");
}

#[test]
fn a_delete_without_a_line_may_have_emptied_any_key() {
    let empty = [honest(), vec![get(4, 1, &[])]].concat();
    assert_eq!(judged_unfinished(&empty, &json!({})).verdict, Verdict::Violated, "nobody deleted");
    let verdict = judged_unfinished(&empty, &json!({ "delete": 1 }));
    assert_eq!((verdict.verdict, violations(&verdict)), (Verdict::Unknown, vec![]), "{verdict}");
    assert_eq!(verdict.properties[0].outcome, Verdict::Holds, "what was read was written");
}

/// A delete leaves no value by which to recognise the run that sent it.
#[test]
fn who_writes_at_the_same_time_may_also_have_deleted_any_key() {
    let gone = [honest(), vec![get(4, 1, &[])]].concat();
    let other = |record: Json| with(record, json!({ "key": "other" }));
    let (before, later) = (other(get(5, 0, &[])), other(get(6, 0, &["00cd/0.1"])));
    let older = [gone.clone(), vec![later.clone()]].concat();
    assert_eq!(judged(&older).verdict, Verdict::Violated, "the other run may have ended before");
    let verdict = judged(&[gone, vec![before, later]].concat());
    assert_eq!((verdict.verdict, violations(&verdict)), (Verdict::Unknown, vec![]), "{verdict}");
}

/// A delete of everything that got no answer.
fn deleted_at(seq: u64, changes: Json) -> Json {
    let everything = json!({ "intent": "overwrite_all", "seq": null, "ctx": "" });
    let delete = json!({ "value_id": format!("0.{seq}"), "ctx_in": everything, "status": "info", "error": "timeout" });
    with(record(seq, "delete", delete), changes)
}

#[test]
fn a_delete_without_an_answer_takes_effect_once() {
    let gone = |delete: Json| [delete, put(1, None), get(2, 1, &[]), put(3, None), get(4, 1, &[])];
    let verdict = judged(&gone(deleted_at(0, json!({}))));
    assert_eq!((verdict.verdict, verdict.properties[1].violations), (Verdict::Violated, 1), "{verdict}");
    assert_eq!(judged(&gone(deleted_at(0, json!({ "attempts": 2 })))).verdict, Verdict::Holds, "it was sent twice");
    assert_eq!(judged(&gone(deleted_at(0, json!({})))[..3]).verdict, Verdict::Holds, "it explains the first loss");
}

/// A sloppy answer says nothing about other keys, and the read between shows that the value was
/// gone.
#[test]
fn what_a_read_no_longer_returned_is_not_back_later() {
    let other = with(get(9, 0, &[]), json!({ "key": "other", "degraded": true }));
    let gone = with(deleted_at(1, json!({ "status": "ok", "error": null })), json!({ "recv_ns": 15 }));
    let reported =
        |last: &[&str]| judged(&[put(0, None), gone.clone(), get(2, 1, &[]), get(3, 2, last), other.clone()]);
    assert_eq!(reported(&[]).verdict, Verdict::Holds);
    let verdict = reported(&["0.0"]);
    assert_eq!((verdict.verdict, verdict.values.revived_broken), (Verdict::Violated, 1), "{verdict}");
    assert_eq!(verdict.value_examples[0].operations.len(), 4, "the put, the delete, the read without it, and the last");
}

/// The late attempt hides both others from one read, and no owner of the next one has it.
#[test]
fn a_retried_overwrite_may_explain_why_a_value_was_gone_for_one_read() {
    let overwrite = json!({ "ctx_in": { "intent": "overwrite_all", "seq": null, "ctx": "" } });
    let first = |attempts: u64| with(with(put(0, None), overwrite.clone()), json!({ "attempts": attempts }));
    let (slow, beside) = (with(put(1, None), json!({ "recv_ns": 25 })), with(put(2, None), overwrite.clone()));
    let reported = |attempts: u64| {
        let reads = [get(3, 1, &["0.0"]), get(4, 1, &["0.1", "0.2"])];
        judged(&[&[first(attempts), slow.clone(), beside.clone()], &reads[..]].concat()).verdict
    };
    assert_eq!([reported(1), reported(2)], [Verdict::Violated, Verdict::Holds]);
}

/// A monotonic read leaves on most owners that the value was replaced, whoever had replaced it.
#[test]
fn monotonic_reads_return_nothing_again_that_was_gone() {
    let weak = json!({ "r": 1, "w": 1 });
    let gone = [put(0, None), get(1, 0, &["0.0"]), deleted_at(2, json!({})), get(3, 1, &[]), get(4, 1, &["0.0"])];
    let gone = gone.map(|record| with(record, weak.clone()));
    assert_eq!(judged(&gone).verdict, Verdict::Holds, "eventual reads may step back");
    let verdict = judged_as(&gone, "monotonic", None);
    assert_eq!(verdict.verdict, Verdict::Violated);
    assert!(
        verdict.to_string().contains("the read returned 0.0, though an earlier read had found it replaced"),
        "{verdict}"
    );
}

/// Each attempt takes effect at one moment.
#[test]
fn a_delete_that_was_sent_twice_explains_losses_at_two_moments() {
    let delete = deleted_at(0, json!({ "status": "ok", "error": null, "attempts": 2 }));
    let lost = |count: u64| (0..count).flat_map(|number| [put(1 + 2 * number, None), get(2 + 2 * number, 1, &[])]);
    let reported = |count| judged(&[delete.clone()].into_iter().chain(lost(count)).collect::<Vec<_>>()).verdict;
    assert_eq!([reported(1), reported(2), reported(3)], [Verdict::Holds, Verdict::Holds, Verdict::Violated]);
}

/// A load through endpoints alone has no R on the lines of its writes.
#[test]
fn a_deleted_value_that_is_back_is_found_though_no_write_reports_r() {
    let unrecorded = json!({ "r": null });
    let delete = with(deleted_at(1, json!({ "status": "ok", "error": null })), unrecorded.clone());
    let records = [with(put(0, None), unrecorded), delete, get(2, 1, &["0.0"])];
    let verdict = judged(&records);
    assert_eq!((verdict.verdict, verdict.values.revived_broken), (Verdict::Violated, 1), "{verdict}");
}

#[test]
fn one_retried_write_excuses_only_its_own_value() {
    let gone = json!({ "value_id": "0.2", "ctx_in": { "intent": "with_context", "seq": 1, "ctx": "" } });
    let back = [&honest()[..2], &[record(2, "delete", gone), get(3, 1, &["0.0"])]].concat();
    let again = with(put(9, None), json!({ "key": "other", "attempts": 2 }));
    assert_eq!(judged(&[back, vec![again]].concat()).verdict, Verdict::Violated);
}

#[test]
fn what_was_read_and_replaced_is_over_though_its_write_got_no_answer() {
    let late = with(put(0, None), json!({ "status": "info", "error": "timeout" }));
    let records = [late, get(1, 0, &["0.0"]), put(2, Some(1)), get(3, 1, &["0.0", "0.2"])];
    let verdict = judged(&records);
    assert_eq!((verdict.verdict, verdict.values.revived_broken), (Verdict::Violated, 1), "{verdict}");
    assert!(verdict.to_string().contains("the read returned 0.0, which 0.2 had replaced"), "{verdict}");
}

/// A late answer excuses no more than none.
#[test]
fn what_was_read_and_deleted_is_over_though_its_write_was_answered_late() {
    let slow = with(put(0, None), json!({ "recv_ns": 35 }));
    let gone = json!({ "value_id": "0.2", "ctx_in": { "intent": "with_context", "seq": 1, "ctx": "" } });
    let records = [get(1, 0, &["0.0"]), record(2, "delete", gone), slow, get(5, 1, &["0.0"])];
    let verdict = judged(&records);
    assert_eq!((verdict.verdict, verdict.values.revived_broken), (Verdict::Violated, 1), "{verdict}");
}

#[test]
fn monotonic_reads_promise_something_to_all_clients() {
    let records = [honest(), vec![get(4, 7, &["0.0"])]].concat();
    let weak: Vec<Json> = records.into_iter().map(|record| with(record, json!({ "w": 1 }))).collect();
    let verdict = judged_as(&weak, "monotonic", None);
    let broken =
        |property| verdict.properties.iter().any(|judged| judged.property == property && judged.violations > 0);
    assert!(broken(Property::MonotonicForAll) && !broken(Property::MonotonicReads), "{verdict}");
    assert_eq!(verdict.verdict, Verdict::Violated);
    assert_eq!(judged_as(&weak[..3], "monotonic", None).verdict, Verdict::Holds);
}

#[test]
fn a_value_that_is_there_twice_or_with_the_name_of_another_request_was_not_written_like_that() {
    let twice = |put: Json| judged(&[put, get(1, 0, &["0.0", "0.0"])]);
    let verdict = twice(put(0, None));
    assert_eq!((verdict.verdict, verdict.values.odd), (Verdict::Violated, 1), "{verdict}");
    assert!(verdict.to_string().contains("the read returned 0.0 more than once"), "{verdict}");
    assert_eq!(twice(with(put(0, None), json!({ "attempts": 2 }))).verdict, Verdict::Holds, "it was sent twice");
    let mut misnamed = get(1, 0, &["0.0"]);
    misnamed["returned"][0]["request_id"] = "00ff".into();
    let verdict = judged(&[put(0, None), misnamed]);
    assert_eq!((verdict.verdict, verdict.values.odd), (Verdict::Violated, 1), "{verdict}");
}

/// Whoever reads a verdict wants to know what is wrong, and who did it.
#[test]
fn a_value_that_should_not_be_there_is_named_with_its_write() {
    let other = with(put(7, None), json!({ "key": "other" }));
    let refused = with(put(8, None), json!({ "status": "fail", "error": "overloaded" }));
    let reported =
        |value: &str| judged(&[put(0, None), other.clone(), refused.clone(), get(9, 0, &[value])]).to_string();
    for (value, words) in [
        ("0.7", "the read returned 0.7, which was written to another key, other"),
        ("0.8", "the read returned 0.8, though the write of it was refused (line 4)"),
        ("0.99", "the read returned 0.99, which nobody wrote"),
        ("damaged 0.0", "the read returned the value of 0.0 damaged"),
    ] {
        assert!(reported(value).contains(words), "{}", reported(value));
    }
}
