//! Records what several drivers see while replies are lost, a node is killed and a node is cut off, and gives
//! that to the laboratory's judges. Values must be linearizable, and each increment must count once.
//!
//! Without a leader, quorums are strict, reads are monotonic and each value has one writer, which makes it a register.

use std::cell::{Cell, RefCell};
use std::time::Instant;

use driftkv_harness::cluster::{SOON, within};
use driftkv_harness::drivers::{Driver, Program};
use driftkv_judge::Verdict;
use driftkv_judge::history::{Entries, FinalRead, INCREMENTS_MAX, Record};
use driftkv_judge::import::{self, Format};
use driftkv_judge::judges::Budget;
use driftkv_judge::judges::linearizable::Model;
use driftkv_judge::judges::linearizable::{self, Choice, Report};
use driftkv_judge::judges::maps::{Gaps, Maps, Wrong};
use driftkv_judge::judges::promise::Always;
use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::scenario::Mode;
use crate::stage::{BUCKET, Setting, Stage};
use crate::tap::Spoil;

const WORKERS: usize = 3;
/// How many calls must succeed in each phase.
const PHASE_CALLS: usize = 60;
const TIMEOUT_MS: u64 = 1_500;

/// One call with its answer. Times are nanoseconds since the run began.
struct Event {
    worker: usize,
    call: Value,
    answer: Value,
    start: u64,
    end: u64,
}

struct Run {
    mode: Mode,
    began: Instant,
    events: RefCell<Vec<Event>>,
    increments: Cell<u32>,
    is_over: Cell<bool>,
}

pub async fn histories_pass_the_judges(program: &Program, mode: Mode) {
    let mut drivers = Vec::from_iter((0..WORKERS).map(|_| program.start(&[])));
    let setting = Setting { flags: vec!["--sloppy".to_owned(), "false".to_owned()], ..Setting::default() };
    let mut stage = Stage::start(&setting, mode).await;
    for driver in &mut drivers {
        driver.ok(&stage.connect(None)).await;
    }
    let (events, increments, is_over) = Default::default();
    let run = Run { mode, began: Instant::now(), events, increments, is_over };
    let workers = join_all(drivers.iter_mut().enumerate().map(|(worker, driver)| run.work(worker, driver)));
    tokio::join!(workers, run.disturb(&mut stage));
    let events = run.events.into_inner();
    judge_values(&events);
    stage.cluster.replicas_identical().await;
    judge_counters(&events, mode, &mut drivers[0]).await;
}

impl Run {
    async fn work(&self, worker: usize, driver: &mut Driver) {
        for number in (0..).take_while(|_| !self.is_over.get()) {
            let mut call = self.next_call(worker, format!("{worker}.{number}"));
            (call["bucket"], call["timeout_ms"], call["mode"]) = (json!(BUCKET), json!(TIMEOUT_MS), json!("monotonic"));
            let start = self.began.elapsed().as_nanos() as u64;
            let answer = driver.call(&call).await;
            let end = self.began.elapsed().as_nanos() as u64;
            self.events.borrow_mut().push(Event { worker, call, answer, start, end });
        }
    }

    fn next_call(&self, worker: usize, value: String) -> Value {
        let any = rand::random_range(0..WORKERS);
        let own = if self.mode == Mode::Leader { any } else { worker };
        let (counter, digit) = (self.increments.get() / INCREMENTS_MAX, self.increments.get() % INCREMENTS_MAX);
        match rand::random_range(0..6) {
            0 => json!({"op": "put", "key": format!("v{own}"), "value": value}),
            1 => json!({"op": "update", "key": format!("v{own}"), "value": value, "merge": true}),
            2 | 3 => json!({"op": "get", "key": format!("v{any}")}),
            4 => json!({"op": "counter_get", "key": format!("c{counter}")}),
            _ => {
                self.increments.set(self.increments.get() + 1);
                json!({"op": "counter_add", "key": format!("c{counter}"), "amount": 1_i64 << (2 * digit)})
            }
        }
    }

    async fn disturb(&self, stage: &mut Stage) {
        self.phase(stage).await;
        let node = stage.busiest().await;
        stage.cluster.nodes[node].kill();
        self.phase(stage).await;
        stage.restart().await;
        stage.cut(stage.busiest().await).await;
        self.phase(stage).await;
        stage.heal().await;
        self.phase(stage).await;
        self.is_over.set(true);
    }

    /// Loses some replies, and waits until enough calls have succeeded.
    async fn phase(&self, stage: &Stage) {
        let succeeded = || self.events.borrow().iter().filter(|event| event.answer.get("ok").is_some()).count();
        for _ in 0..3 {
            stage.taps.script().next.extend([Spoil::Lose; 2]);
            let goal = succeeded() + PHASE_CALLS / 3;
            within(2 * SOON, "calls succeed", async || (succeeded() >= goal).then_some(())).await;
        }
    }
}

impl Event {
    /// `ok`, `info` if it may have been applied, or `fail`.
    fn status(&self) -> &'static str {
        match self.answer.get("error") {
            None => "ok",
            Some(error) if error["maybe_applied"] == true => "info",
            Some(_) => "fail",
        }
    }

    /// The call as an operation on a register, in the format `porcupine-json`. `None` if it says nothing of one.
    fn as_operation(&self) -> Option<Value> {
        let (key, value) = (&self.call["key"], &self.call["value"]);
        let seen = self.answer["ok"].as_array().and_then(|seen| seen.last());
        let is_merged = seen.and_then(Value::as_str).is_some_and(|seen| seen.contains('+'));
        let (input, output) = match (self.call["op"].as_str()?, self.status()) {
            ("get", "ok") => (json!({"op": "read", "key": key}), json!({"value": self.answer["ok"]})),
            ("update", "ok") if !is_merged => {
                (json!({"op": "cas", "key": key, "from": seen, "to": value}), json!({"ok": true}))
            }
            ("put" | "update", status @ ("ok" | "info")) => {
                (json!({"op": "write", "key": key, "value": value}), json!({"unknown": status == "info"}))
            }
            _ => return None,
        };
        Some(json!({"ClientId": self.worker, "Input": input, "Call": self.start, "Output": output, "Return": self.end}))
    }

    /// The call as a line of a history with maps. The driver does not say whether it retried, so it may have.
    fn as_record(&self, seq: usize, mode: Mode) -> Option<Record> {
        let is_add = self.call["op"].as_str()?.strip_prefix("counter_")? == "add";
        let count = self.answer["ok"].as_i64();
        let record = json!({
            "run": "", "worker": self.worker, "session": self.worker, "seq": seq, "key": self.call["key"], "target": "",
            "op": if is_add { "count" } else { "get" }, "sent_ns": self.start, "recv_ns": self.end, "attempts": 2,
            "status": self.status(), "returned": [], "truncated": false,
            "term": count.filter(|_| mode == Mode::Leader).map(|_| 1),
            "change": is_add.then(|| json!({"name": "c", "amount": self.call["amount"]})),
            "entries": count.map(entries),
        });
        Some(serde_json::from_value(record).unwrap())
    }
}

fn entries(count: i64) -> Entries {
    Entries { counts: (count != 0).then(|| ("c".to_owned(), count)).into_iter().collect(), ..Entries::default() }
}

fn judge_values(events: &[Event]) {
    let judge = |operations: &[Value]| -> Report {
        let history = import::read(&json!(operations).to_string(), Format::PorcupineJson, Model::CasRegister, None);
        linearizable::check(&history.unwrap().account, Model::CasRegister, &Budget::default(), Choice::Fastest)
    };
    let mut operations = Vec::from_iter(events.iter().filter_map(Event::as_operation));
    let report = judge(&operations);
    assert!(report.verdict == Verdict::Holds && report.operations > PHASE_CALLS, "{report:#?}");
    // The judge must notice a client that has lost a key.
    let end = events.iter().map(|event| event.end).max().unwrap();
    let read = json!({"op": "read", "key": "v0"});
    operations.push(json!({"ClientId": WORKERS, "Input": read, "Call": end + 1, "Output": null, "Return": end + 2}));
    assert_eq!(judge(&operations).verdict, Verdict::Violated);
}

async fn judge_counters(events: &[Event], mode: Mode, driver: &mut Driver) {
    let (mut maps, budget) = (Maps::default(), Budget::default());
    let records = events.iter().enumerate().filter_map(|(seq, event)| event.as_record(seq, mode));
    records.for_each(|record| maps.add(record.seq + 1, &record));
    let found = maps.judge_reads(&Always, Gaps::default(), Instant::now() + budget.time);
    let wrongs = [Wrong::Unwritten, Wrong::Missed].map(|wrong| found.count(wrong)[0]);
    assert!(wrongs == [0, 0] && found.reads > 0 && found.undecided_keys == 0, "{found:#?}");
    if mode == Mode::Leader {
        let order = maps.judge_order(true, Instant::now() + budget.time, budget.memory_bytes);
        assert!(order.valid > 0 && order.invalid + order.unknown == 0, "{order:#?}");
    }
    let mut last = FinalRead::new();
    for key in maps.keys() {
        let count = driver.ok(&json!({"op": "counter_get", "bucket": BUCKET, "key": key, "mode": "monotonic"})).await;
        last.insert(key.clone(), entries(count.as_i64().unwrap()));
    }
    let ending = maps.judge_end(&Always, Gaps::default(), &last);
    assert!(ending.findings.is_empty() && ending.increments > 0 && ending.undecided_keys == 0, "{ending:#?}");
}
