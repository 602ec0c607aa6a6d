//! Runs both loops over real loopback connections against a fake node. The node answers at once, or
//! stands still when the test says so.
#![allow(clippy::unwrap_used)]

mod fake;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine as _;
use driftkv_judge::history::{Intent, Op, Reader, Record};
use driftkv_judge::judges::Budget;
use driftkv_judge::judges::linearizable::Choice;
use driftkv_judge::run_verdict;
use driftkv_proto::v1::ErrorCode;
use hdrhistogram::Histogram;
use hdrhistogram::serialization::interval_log::{IntervalLogIterator, LogEntry};

use super::{LoadError, LoadSummary, Options, Progress, Sessions, run};
use crate::plan::{Arrivals, Mix, Pace, Plan, Request, Until, Workload, Writes};
use crate::run_dir::RunDir;
use fake::Fake;

/// Only what hangs takes this long.
const DEADLINE: Duration = Duration::from_secs(120);

fn plan(pace: Pace) -> Plan {
    let workload = Workload { keys: 100, workers: 8, sessions: 8, value_bytes: 100, ..Workload::default() };
    Plan { seed: 7, workload, pace, request: Request::default() }
}

fn open(rate: f64, seconds: u64, in_flight: usize) -> Plan {
    plan(Pace::Open { arrivals: Arrivals::Constant { rate }, duration: Duration::from_secs(seconds), in_flight })
}

async fn load(plan: &Plan, fake: &Fake, options: Options) -> LoadSummary {
    run(plan, &[fake.address()], options).await.unwrap()
}

/// Stops the run once `ops` operations have ended. Its plan must last far beyond the deadline.
async fn stopped_after(ops: u64, plan: &Plan, fake: &Fake) -> LoadSummary {
    let stop = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&stop);
    let on_progress = move |progress: &Progress| flag.store(progress.ended >= ops, Ordering::Relaxed);
    let options = Options { stop, on_progress: Some(Box::new(on_progress)), ..Options::default() };
    tokio::time::timeout(DEADLINE, load(plan, fake, options)).await.unwrap()
}

/// An open loop in which a busy machine makes nothing late. It has slots to spare, and is stopped long
/// before its schedule ends.
fn unhurried() -> Plan {
    let mut plan = open(100.0, 600, 10_000);
    plan.request.timeout = DEADLINE;
    plan
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_operations_waited_for_a_stalled_node_counts_in_the_response_and_not_in_the_service() {
    let (fake, home) = (Fake::start().await, tempfile::TempDir::new().unwrap());
    let dir = RunDir::create(&home.path().join("run")).unwrap();
    let mut plan = open(300.0, 3, 4);
    plan.request.timeout = DEADLINE;
    let (on_start, started) = tokio::sync::oneshot::channel();
    fake.stand_still(true);
    let resume = async {
        started.await.unwrap();
        tokio::time::sleep(Duration::from_millis(800)).await;
        fake.stand_still(false);
    };
    let options = Options { out: Some(dir.clone()), on_start: Some(on_start), ..Options::default() };
    let (outcome, ()) = tokio::join!(load(&plan, &fake, options), resume);
    let (response, service) = outcome.stats.all();
    assert_eq!((response.count(), service.count()), (900, 900), "every operation of the plan, and none twice");
    assert_eq!(fake.requests(), 900);
    // A quarter of the operations were due during the stall, and four of them were under way.
    let corrected = response.quantile(0.95).unwrap().us;
    assert!(corrected >= 300_000, "95 % of the responses within {corrected} us");
    // The others were sent after it, and the service time counts from then (see the test of `meter`).
    let sent = Reader::open(&dir.history()).unwrap().map(|record| record.unwrap().sent_ns.unwrap());
    let after_the_stall = sent.filter(|sent_ns| *sent_ns >= 800_000_000).count();
    assert!(after_the_stall >= 896, "{after_the_stall} were sent after the stall");
    assert!(outcome.is_open && !response.max().unwrap().is_at_least);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operations_that_are_never_sent_are_counted_with_what_they_waited_as_a_lower_bound() {
    let fake = Fake::start().await;
    fake.stand_still(true);
    let mut plan = open(100.0, 1, 2);
    plan.request.timeout = Duration::from_millis(300);
    let outcome = load(&plan, &fake, Options::default()).await;
    let (stats, health) = (&outcome.stats, outcome.health.unwrap());
    assert_eq!((stats.ended(), health.due), (100, 100));
    let count = |name| stats.errors().get(name).map_or(0, |errors| errors.count);
    assert!(count("not_sent") > 50 && count("timeout") >= 2, "{:?}", stats.errors());
    assert_eq!(count("not_sent") + count("timeout") + count("deadline_exceeded"), 100, "{:?}", stats.errors());
    let (response, _) = stats.all();
    assert_eq!(response.censored(), 100);
    let (median, max) = (response.quantile(0.5).unwrap(), response.max().unwrap());
    assert!(median.is_at_least && median.to_string().starts_with(">= "));
    assert!(max.us >= 800_000, "the first unsent one waited {max}");
    assert!(health.is_saturated && health.achieved_rate == 0.0 && health.late == 100);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failures_that_come_at_once_are_reported_with_their_message_and_are_no_backlog() {
    let fake = Fake::start().await;
    fake.refuse(ErrorCode::TooLarge, "it holds\nat most 3");
    let outcome = stopped_after(100, &unhurried(), &fake).await;
    let (stats, health) = (&outcome.stats, outcome.health.unwrap());
    let errors = stats.errors().get("too_large").unwrap();
    assert!(errors.count == health.due && errors.first.contains("it holds at most 3"), "{errors:?}");
    assert_eq!((stats.fail(), health.achieved_rate), (health.due, 0.0));
    assert!(!health.is_saturated, "{health:?}");
    let (response, service) = stats.all();
    assert_eq!((response.quantile(0.99), service.max(), response.mean_us()), (None, None, None));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_that_refuses_as_overloaded_is_saturated_though_it_answers_at_once() {
    let fake = Fake::start().await;
    fake.refuse(ErrorCode::Overloaded, "too many wait");
    let outcome = load(&open(100.0, 1, 50), &fake, Options::default()).await;
    let health = outcome.health.unwrap();
    assert!(health.is_saturated && health.late == 100, "{health:?}");
    assert_eq!(outcome.stats.errors().get("overloaded").unwrap().count, 100);
}

/// The timeout is an hour, so the test would not end if an operation waited for it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_token_is_revoked_operations_fail_as_unauthenticated_without_waiting_for_their_timeout() {
    let fake = Fake::start().await;
    let mut plan = plan(Pace::Closed { until: Until::Ops(32) });
    plan.request.timeout = Duration::from_secs(3_600);
    let (on_start, started) = tokio::sync::oneshot::channel();
    fake.stand_still(true);
    let revoke = async {
        started.await.unwrap();
        fake.refuse(ErrorCode::Unauthenticated, "the token was revoked");
        fake.stand_still(false);
    };
    let run = load(&plan, &fake, Options { on_start: Some(on_start), ..Options::default() });
    let (outcome, ()) = tokio::join!(tokio::time::timeout(DEADLINE, run), revoke);
    let errors = outcome.unwrap().stats.errors().clone();
    assert_eq!(errors.get("unauthenticated").map(|errors| errors.count), Some(32), "{errors:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_that_keeps_up_is_not_called_saturated() {
    let fake = Fake::start().await;
    let outcome = stopped_after(200, &unhurried(), &fake).await;
    let health = outcome.health.unwrap();
    assert!(!health.is_saturated, "{health:?}");
    assert_eq!((outcome.stats.ok(), health.late), (health.due, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stop_ends_either_loop_in_order_with_what_was_measured() {
    let fake = Fake::start().await;
    for pace in [
        Pace::Open { arrivals: Arrivals::Constant { rate: 100.0 }, duration: Duration::from_secs(600), in_flight: 9 },
        Pace::Closed { until: Until::After(Duration::from_secs(600)) },
    ] {
        let outcome = stopped_after(1, &plan(pace), &fake).await;
        assert!(outcome.is_stopped && outcome.stats.ok() > 0, "{:?}", outcome.stats.errors());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_closed_loop_asks_exactly_what_was_planned() {
    let fake = Fake::start().await;
    let mut plan = plan(Pace::Closed { until: Until::Ops(1_000) });
    plan.workload.mix = Mix { get: 1, put: 1, delete: 1, rmw: 1, ..Mix::default() };
    let outcome = load(&plan, &fake, Options::default()).await;
    assert_eq!((outcome.stats.ok(), outcome.stats.ended()), (1_000, 1_000));
    let rmws = outcome.stats.op(crate::plan::Action::Rmw).ok;
    assert_eq!(fake.requests(), 1_000 + rmws, "a read-modify-write is two requests");
    assert!(outcome.health.is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_that_cannot_begin_sends_nothing() {
    let fake = Fake::start().await;
    let plan = plan(Pace::Closed { until: Until::Ops(10) });
    let refused = |endpoints: Vec<String>, options| {
        let plan = plan.clone();
        async move { run(&plan, &endpoints, options).await.unwrap_err() }
    };
    assert!(matches!(refused(vec![], Options::default()).await, LoadError::Options(_)));
    let mismatched = Options { sessions: Some(Sessions::new(3)), ..Options::default() };
    assert!(matches!(refused(vec![fake.address()], mismatched).await, LoadError::Options(_)));
    let mut impatient = plan.clone();
    impatient.request.timeout = Duration::ZERO;
    let refused = run(&impatient, &[fake.address()], Options::default()).await;
    assert!(matches!(refused.unwrap_err(), LoadError::Plan(error) if error.field == "timeout"));
    assert_eq!(fake.requests(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_with_a_directory_keeps_every_request_every_second_and_its_plan() {
    let (fake, home) = (Fake::start().await, tempfile::TempDir::new().unwrap());
    let dir = RunDir::create(&home.path().join("runs/1")).unwrap();
    let mut plan = open(200.0, 2, 50);
    plan.workload.mix = Mix { get: 1, put: 1, delete: 1, rmw: 1, ..Mix::default() };
    let outcome = load(&plan, &fake, Options { out: Some(dir.clone()), run: 9, ..Options::default() }).await;
    assert_eq!(outcome.stats.ok(), 400, "{:?}", outcome.stats.errors());

    let kept: Plan = serde_json::from_slice(&std::fs::read(dir.path().join("plan.json")).unwrap()).unwrap();
    assert_eq!(kept, plan);
    let mut reader = Reader::open(&dir.history()).unwrap();
    assert_eq!(
        (Plan::of_history(reader.header(), dir.path()).unwrap(), reader.header().run.as_str()),
        (plan.clone(), "0000000000000009")
    );
    let records: Vec<Record> = reader.by_ref().collect::<Result<_, _>>().unwrap();
    assert_eq!(records.len() as u64, fake.requests());
    assert_eq!(outcome.history.unwrap().records, fake.requests());
    let firsts: BTreeSet<u64> = records.iter().filter(|r| r.op != Op::RmwPut).map(|record| record.seq).collect();
    assert_eq!(firsts, (0..400).collect());
    let is_ordered = |r: &Record| r.intended_ns <= r.sent_ns && r.sent_ns <= Some(r.recv_ns);
    assert!(records.iter().all(is_ordered));
    assert_contexts(&records);

    for name in ["get", "put", "delete", "rmw"] {
        for what in ["response", "service"] {
            let text = std::fs::read(dir.path().join(format!("hdr/{name}-{what}.hlog"))).unwrap();
            let action = crate::plan::Action::ALL.into_iter().find(|action| action.name() == name).unwrap();
            assert_eq!(logged(&text), outcome.stats.op(action).ok, "{name}-{what}");
        }
    }
    assert!(RunDir::create(dir.path()).is_err(), "a run never overwrites another");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contexts_are_handed_on_to_the_next_run() {
    let (fake, home) = (Fake::start().await, tempfile::TempDir::new().unwrap());
    let mut plan = plan(Pace::Closed { until: Until::Ops(20) });
    plan.workload.mix = Mix::gets_and_puts(0, 1);
    (plan.workload.keys, plan.workload.workers, plan.workload.sessions) = (1, 1, 1);
    let mut sessions = None;
    for run in [1, 2] {
        let dir = RunDir::create(&home.path().join(run.to_string())).unwrap();
        let options = Options { run, sessions, out: Some(dir.clone()), ..Options::default() };
        sessions = Some(load(&plan, &fake, options).await.sessions);
        let first = Reader::open(&dir.history()).unwrap().next().unwrap().unwrap().ctx_in.unwrap();
        let expected = if run == 1 { Intent::OverwriteAll } else { Intent::WithContext };
        assert_eq!((first.intent, first.seq), (expected, None), "run {run}: an earlier run's answer has no seq here");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_stale_share_that_is_reported_meanwhile_is_the_one_that_is_judged_afterwards() {
    let (fake, home) = (Fake::start_stale().await, tempfile::TempDir::new().unwrap());
    let dir = RunDir::create(&home.path().join("run")).unwrap();
    let mut plan = plan(Pace::Closed { until: Until::Ops(8_000) });
    plan.workload.mix = Mix { get: 5, put: 4, delete: 0, rmw: 1, ..Mix::default() };
    plan.workload.writes = Writes::Overwrite;
    let reported = Arc::new(Mutex::new((0, 0)));
    let sum = Arc::clone(&reported);
    let on_progress = move |progress: &Progress| {
        let mut sum = sum.lock().unwrap();
        *sum = (sum.0 + progress.stale.0, sum.1 + progress.stale.1);
    };
    let options = Options { out: Some(dir.clone()), on_progress: Some(Box::new(on_progress)), ..Options::default() };
    let outcome = load(&plan, &fake, options).await;
    let (stale, reads) = outcome.stats.stale();
    assert_eq!(*reported.lock().unwrap(), (stale, reads), "each look tells what is new");
    let verdict = run_verdict::judge(dir.path(), None, &Budget::default(), Choice::Fastest).unwrap();
    let judged = verdict.stale_in_real_time;
    assert!(judged.stale > 300, "{judged:?}");
    // The load client learns a moment late that a write is over, so the two counts differ slightly.
    assert!(reads.abs_diff(judged.reads) * 100 <= judged.reads, "{reads} reads, judged {}", judged.reads);
    assert!(stale <= judged.stale && stale * 100 >= judged.stale * 97, "{stale} stale, judged {}", judged.stale);
    let unwatched = load(&plan, &fake, Options::default()).await;
    assert_eq!(unwatched.stats.stale(), (0, 0));
}

/// Checks that every context a write carried came from the answer of the operation that it names.
fn assert_contexts(records: &[Record]) {
    let mut carried = 0;
    for basis in records.iter().filter_map(|record| record.ctx_in.as_ref()) {
        let Some(seq) = basis.seq else { continue };
        carried += 1;
        assert!(records.iter().any(|from| from.seq == seq && from.ctx_out.as_ref() == Some(&basis.ctx)));
    }
    assert!(carried > 100, "{carried} writes carried a context");
}

/// The number of values in an interval log, read as any reader of the format would.
fn logged(text: &[u8]) -> u64 {
    let mut decoder = hdrhistogram::serialization::Deserializer::new();
    let mut count = 0;
    for entry in IntervalLogIterator::new(text) {
        if let LogEntry::Interval(interval) = entry.unwrap() {
            let bytes = base64::engine::general_purpose::STANDARD.decode(interval.encoded_histogram()).unwrap();
            let histogram: Histogram<u64> = decoder.deserialize(&mut bytes.as_slice()).unwrap();
            count += histogram.len();
        }
    }
    count
}
