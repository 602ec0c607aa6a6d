//! A run whose value is gone, and another run that may have deleted it.

use super::*;
use crate::run_verdict::{beside_deletes, judge_beside};

/// Judges the first run beside a deleter. `changes` replace texts in the deleter's history.
fn beside_deleter(changes: &[(&str, &str)]) -> Verdict {
    let directory = tempfile::tempdir().unwrap();
    let runs = ["mixed", "deleter"].map(|name| directory.path().join(name));
    let delete = record(1, "delete", json!({ "value_id": "0.1" }));
    let histories = [([honest(), vec![get(4, 1, &[])]].concat(), json!({})), (vec![delete], json!({ "delete": 1 }))];
    for (run, (records, mix)) in runs.iter().zip(histories) {
        fs::create_dir(run).unwrap();
        keep(run, &records, &mix, "eventual");
        fs::write(run.join("history.end"), "{}").unwrap();
    }
    let file = runs[1].join("history.jsonl");
    let text = fs::read_to_string(&file).unwrap().replace(r#""run":"ab""#, r#""run":"cd""#);
    fs::write(file, changes.iter().fold(text, |text, (old, new)| text.replace(old, new))).unwrap();
    let beside = beside_deletes(&runs).unwrap();
    assert!(!beside[1], "nobody deletes beside the deleter");
    judge_beside(&runs[0], beside[0], None, &Budget::default(), Choice::Fastest).unwrap().verdict
}

#[test]
fn a_named_run_excuses_a_missing_value_only_if_it_deleted_in_that_bucket_at_that_time() {
    assert_eq!(beside_deleter(&[]), Verdict::Unknown);
    assert_eq!(beside_deleter(&[(r#""bucket":"lab""#, r#""bucket":"other""#)]), Verdict::Violated);
    assert_eq!(beside_deleter(&[(r#""started_unix_ms":1"#, r#""started_unix_ms":9"#)]), Verdict::Violated);
}
