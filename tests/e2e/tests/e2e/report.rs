//! The table at the end: which scenarios ran, how long they took, what was measured, and what
//! was skipped or failed.
//! A scenario has its thread to itself, so what it says is collected by thread.

use std::cell::RefCell;
use std::fmt::Write;
use std::sync::Mutex;
use std::time::Duration;

thread_local! {
    static NOTES: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
    static SKIPPED: RefCell<Option<String>> = const { RefCell::new(None) };
}

static ROWS: Mutex<Vec<Row>> = Mutex::new(Vec::new());

/// How a scenario ended.
#[derive(Clone)]
pub enum Verdict {
    Ok,
    Skipped(String),
    Failed(String),
}

struct Row {
    name: &'static str,
    took: Duration,
    notes: Vec<String>,
    verdict: Verdict,
}

/// Adds a time to the table, beside the wanted one.
pub fn wanted(what: &str, took: Duration, wanted: Duration) {
    say(format!("{what}: {:.1} s (wanted {} s)", took.as_secs_f64(), wanted.as_secs()));
}

/// Adds a line to the table.
pub fn say(line: String) {
    NOTES.with_borrow_mut(|notes| notes.push(line));
}

/// Says that this Kubernetes cannot show the subject of the scenario. The scenario may go on with
/// the rest, but it no longer counts as passed.
///
/// If E2E_SKIPS is set, the scenario fails unless `why` contains one of its lines.
pub fn skip(why: &str) {
    if let Ok(accepted) = std::env::var("E2E_SKIPS") {
        let is_accepted = accepted.lines().any(|line| !line.is_empty() && why.contains(line));
        assert!(is_accepted, "this Kubernetes has no excuse for skipping: {why}");
    }
    SKIPPED.set(Some(why.to_owned()));
}

/// Adds the scenario of this thread to the table. With REQUIRE_ALL, one that was skipped has failed.
pub fn end(name: &'static str, took: Duration, failure: Option<String>) -> Verdict {
    let is_required = std::env::var_os("REQUIRE_ALL").is_some_and(|value| !value.is_empty());
    let verdict = match (failure, SKIPPED.take()) {
        (Some(why), _) => Verdict::Failed(why),
        (None, Some(why)) if is_required => Verdict::Failed(format!("skipped, although REQUIRE_ALL is set: {why}")),
        (None, Some(why)) => Verdict::Skipped(why),
        (None, None) => Verdict::Ok,
    };
    ROWS.lock().unwrap().push(Row { name, took, notes: NOTES.take(), verdict: verdict.clone() });
    verdict
}

/// Prints the table, and writes it to the file that E2E_SUMMARY names, if it is set.
pub fn print() {
    let rows = ROWS.lock().unwrap();
    let mut text = format!("{:<66}    TIME  RESULT\n", "SCENARIO");
    for row in rows.iter() {
        let (result, why) = match &row.verdict {
            Verdict::Ok => ("ok", None),
            Verdict::Skipped(why) => ("skipped", Some(why)),
            Verdict::Failed(why) => ("FAILED", Some(why)),
        };
        let _ = writeln!(text, "{:<66}{:>6.1} s  {result}", row.name, row.took.as_secs_f64());
        for line in row.notes.iter().chain(why) {
            let _ = writeln!(text, "    {line}");
        }
    }
    let failed = rows.iter().filter(|row| matches!(row.verdict, Verdict::Failed(_))).count();
    let skipped = rows.iter().filter(|row| matches!(row.verdict, Verdict::Skipped(_))).count();
    let _ = writeln!(text, "{} scenarios, {failed} failed, {skipped} skipped", rows.len());
    print!("{text}");
    if let Ok(path) = std::env::var("E2E_SUMMARY") {
        std::fs::write(path, text).expect("the summary is written");
    }
}
