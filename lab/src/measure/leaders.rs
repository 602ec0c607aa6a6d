//! What a store with leaders cost its clients: how long nobody led, how long two nodes did, and which writes
//! were harmed by that.
//! A *failover* lasts from the last answer of one leader to the first answer of the next.
//! Not here: the verdict on the leaders, which the judges give (docs/verdicts.md).

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use driftkv_judge::history::{self, ReadError};
use driftkv_judge::leadership::{self, Answer, Role};
use driftkv_judge::run_verdict::Spread;

use super::{Run, seconds};
use crate::metrics::{Metric, Metrics};
use crate::report::model::{Lane, Span};

/// When clients got the first and the last answer of a term.
#[derive(Clone, Copy, Debug)]
pub(super) struct Answered {
    first_ns: u64,
    last_ns: u64,
}

/// The answers by term.
pub(super) type Terms = BTreeMap<u64, Answered>;

/// Notes an answer of a leader.
pub(super) fn note(terms: &mut Terms, term: u64, at_ns: u64) {
    let answered = terms.entry(term).or_insert(Answered { first_ns: at_ns, last_ns: at_ns });
    answered.first_ns = answered.first_ns.min(at_ns);
    answered.last_ns = answered.last_ns.max(at_ns);
}

/// How long clients waited for each new leader, in the order of the terms. It is 0 if the old one still
/// answered.
fn failovers(terms: &Terms) -> Vec<u64> {
    let pairs = terms.values().zip(terms.values().skip(1));
    pairs.map(|(old, new)| new.first_ns.saturating_sub(old.last_ns)).collect()
}

/// Two equal answers of a node that are further apart say nothing about the time in between, in nanoseconds.
const APART: u64 = 1_000_000_000;
/// The same for two answers that differ. A shorter gap is the usual time between two questions.
const CHANGE: u64 = 250_000_000;

/// A lane for each of `nodes` that led or may have led until `end_ns`, with the times when it said so and those
/// for which it gave no answer. `run` is the run in `directory`. If no node ever answered, there are lanes only
/// if the cluster `has_leader`.
/// Errors: the answers of the nodes cannot be read.
pub fn who_led(
    directory: &Path,
    run: &str,
    nodes: &[&str],
    has_leader: bool,
    end_ns: u64,
) -> Result<Vec<Lane>, ReadError> {
    let answers = leadership::read(&leadership::beside(&directory.join(history::FILE)), run)?.unwrap_or_default();
    let answers: Vec<Answer> = answers.into_iter().map(|(_, answer)| answer).collect();
    Ok(if has_leader || !answers.is_empty() { lanes(&answers, nodes, end_ns) } else { Vec::new() })
}

fn lanes(answers: &[Answer], nodes: &[&str], end_ns: u64) -> Vec<Lane> {
    let names: BTreeSet<&str> =
        answers.iter().map(|answer| answer.node.as_str()).chain(nodes.iter().copied()).collect();
    let may_have_led = |lane: &Lane| lane.unknown.iter().any(|span| span.to - span.from >= seconds(APART));
    let lanes = names.into_iter().map(|name| lane(name, answers, end_ns));
    lanes.filter(|lane| !lane.spans.is_empty() || may_have_led(lane)).collect()
}

fn lane(name: &str, answers: &[Answer], end_ns: u64) -> Lane {
    let span = |from: u64, to: u64| Span { from: seconds(from), to: seconds(to), share: 1.0, of: 1 };
    let mut lane = Lane { name: name.to_owned(), ..Lane::default() };
    let (mut last_ns, mut has_led) = (0, None);
    for answer in answers.iter().filter(|answer| answer.node == name) {
        let is_same = has_led == Some(leads(answer));
        let is_gap = answer.sent_ns.saturating_sub(last_ns) >= if is_same { APART } else { CHANGE };
        lane.unknown.extend(is_gap.then(|| span(last_ns, answer.sent_ns)));
        match lane.spans.last_mut().filter(|_| is_same && !is_gap) {
            _ if !leads(answer) => {}
            Some(led) => led.to = seconds(answer.recv_ns),
            None => lane.spans.push(span(answer.sent_ns, answer.recv_ns)),
        }
        (last_ns, has_led) = (answer.recv_ns, Some(leads(answer)));
    }
    lane.unknown.extend((end_ns.saturating_sub(last_ns) >= CHANGE).then(|| span(last_ns, end_ns)));
    lane
}

fn leads(answer: &Answer) -> bool {
    answer.role == Role::Leader
}

/// Adds the metrics of a store with leaders. Others have none.
pub(super) fn metrics(run: &Run<'_>, metrics: &mut Metrics) {
    let Some(found) = &run.verdict.leaders else { return };
    let counts = [
        ("failovers", run.samples.terms.len().saturating_sub(1) as u64),
        ("lost", found.lost_writes),
        ("late", found.late_writes),
        ("harmed", found.harmed_writes),
        ("stale_reads", found.stale_reads),
    ];
    metrics.extend(counts.map(|(word, count)| (format!("leaders.{word}.count"), Metric::count(count))));
    if !found.is_client_only {
        metrics.insert("leaders.together.max_s".to_owned(), Metric::new(seconds(found.together_ns)));
    }
    if let Some(Spread { p50, p99, max }) = Spread::new(run.samples.ages_ms.clone()) {
        let ages = [("p50_ms", p50), ("p99_ms", p99), ("max_ms", max)];
        metrics.extend(ages.map(|(word, age)| (format!("leaders.told_age.{word}"), Metric::new(age as f64))));
    }
    if let Some(Spread { p50, max, .. }) = Spread::new(failovers(&run.samples.terms)) {
        let times = [("p50_s", p50), ("max_s", max)];
        metrics.extend(times.map(|(word, ns)| (format!("leaders.failover.{word}"), Metric::new(seconds(ns)))));
    }
}

#[cfg(test)]
mod tests {
    use super::{Answer, Role, Span, Terms, failovers, lanes, note};

    #[test]
    fn a_time_without_answers_is_unknown_and_not_one_in_which_the_node_did_not_lead() {
        let answer = |node: &str, tenths: u64, role| {
            let at_ns = tenths * 100_000_000;
            Answer { node: node.to_owned(), sent_ns: at_ns, recv_ns: at_ns, role, term: 1, commit: 0 }
        };
        let leader = [5, 10, 30, 35, 39, 40].map(|at| answer("a", at, Role::Leader));
        let follower = [37, 41, 45].map(|at| answer("a", at, Role::Follower));
        let steady = [1, 9, 18, 27, 36, 45, 54, 60].map(|at| answer("b", at, Role::Follower));
        let mut answers = [leader.as_slice(), &follower, &steady].concat();
        answers.sort_by_key(|answer| answer.sent_ns);
        let times = |spans: &[Span]| spans.iter().map(|span| (span.from, span.to)).collect::<Vec<_>>();
        let lanes = lanes(&answers, &["a", "b", "c"], 6_500_000_000);
        let [lane, silent] = lanes.as_slice() else { unreachable!("b has certainly not led: {lanes:?}") };
        assert_eq!((silent.name.as_str(), times(&silent.unknown)), ("c", vec![(0.0, 6.5)]));
        assert_eq!(times(&lane.spans), [(0.5, 1.0), (3.0, 3.5), (3.9, 4.0)]);
        assert_eq!(times(&lane.unknown), [(0.0, 0.5), (1.0, 3.0), (4.5, 6.5)]);
    }

    #[test]
    fn a_failover_lasts_from_the_last_answer_to_the_next_first_one() {
        let mut terms = Terms::new();
        for (term, at) in [(1, 5), (1, 10), (4, 40), (4, 25), (7, 39), (1, 12)] {
            note(&mut terms, term, at);
        }
        assert_eq!(failovers(&terms), [13, 0], "the leader of term 4 still answered when that of term 7 began");
    }
}
