//! Asks the nodes of a cluster with a leader who leads, again and again while a run goes on. The judges use
//! the answers to see when two nodes led at once (docs/histories.md, leadership.jsonl).
//! Invariant: the questions go to the admin ports, which faults do not cut.

use std::time::{Duration, Instant};

use driftkv_judge::leadership::{Answer, FILE, Header, Role, VERSION};
use driftkv_load::faults::nanos;
use driftkv_load::run_dir::{FileError, RunDir};
use driftkv_load::target::Target;
use driftkv_proto::v1::{Mode, StatusReply};

/// The time between two rounds of questions.
const ASK: Duration = Duration::from_millis(50);
/// How long a node may take to answer. A paused one must not hold up the others for long.
const STATUS_TIMEOUT: Duration = Duration::from_millis(100);

/// How long a new leader may take to be chosen before a run begins.
const CHOICE_MAX: Duration = Duration::from_secs(20);

/// Has the first node lead, so that all runs begin alike. Does nothing if there is no leader, or no vote.
/// Errors: it does not lead in time.
pub(super) async fn begin<T: Target>(target: &T) -> Result<(), String> {
    let Some(first) = target.nodes().first().map(|node| node.name.clone()) else { return Ok(()) };
    let began = Instant::now();
    loop {
        let reported = target.statuses_within(STATUS_TIMEOUT).await;
        let newest = reported.iter().filter_map(|(_, status)| status.as_ref().ok()?.leadership.as_ref());
        match newest.max_by_key(|leadership| leadership.term) {
            Some(led) if led.mode() == Mode::Leader && led.name != first => {}
            _ => return Ok(()),
        }
        let asked = target.lead(&first).await;
        match asked {
            Err(why) if began.elapsed() > CHOICE_MAX => return Err(format!("{first} does not lead: {why}")),
            _ => tokio::time::sleep(ASK).await,
        }
    }
}

/// Asks all nodes until `is_over`. A cluster without a leader is asked once.
pub(super) async fn watch<T: Target>(target: &T, started: Instant, is_over: impl Fn() -> bool) -> Vec<Answer> {
    let mut answers = Vec::new();
    while !is_over() {
        let sent_ns = nanos(started.elapsed());
        let reported = target.statuses_within(STATUS_TIMEOUT).await;
        let recv_ns = nanos(started.elapsed());
        let is_leaderless = reported.iter().any(|(_, status)| status.as_ref().is_ok_and(|s| s.leadership.is_none()));
        if is_leaderless {
            return Vec::new();
        }
        let known = reported.iter().filter_map(|(node, status)| Some((node, status.as_ref().ok()?)));
        answers.extend(known.filter_map(|(node, status)| answer(node, status, sent_ns, recv_ns)));
        tokio::time::sleep(ASK).await;
    }
    answers
}

fn answer(node: &str, status: &StatusReply, sent_ns: u64, recv_ns: u64) -> Option<Answer> {
    let reported = status.leadership.as_ref()?;
    let role = if reported.leads { Role::Leader } else { Role::Follower };
    Some(Answer { node: node.to_owned(), sent_ns, recv_ns, role, term: reported.term, commit: status.synced_commit })
}

/// Writes the answers beside the history of `run`. Without any, there is no file.
pub(super) fn write(dir: &RunDir, run: &str, answers: &[Answer]) -> Result<(), FileError> {
    if answers.is_empty() {
        return Ok(());
    }
    let header = Header { driftkv_leadership: VERSION, run: run.to_owned() };
    let lines = std::iter::once(serde_json::to_value(&header)).chain(answers.iter().map(serde_json::to_value));
    dir.write_lines(FILE, lines.filter_map(Result::ok))
}
