//! A driver watches values and maps, without taps, while another client writes and deletes them. A node is killed,
//! one is cut off, and without a leader one joins.
//!
//! No watcher may show a value that nobody wrote, or one state twice in a row, and each must end with the final
//! state. The deleted keys must be reaped while their watches wait.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use driftkv_client::v1::EditLayoutRequest;
use driftkv_client::{Bucket, ConnectOptions, Error, MapUpdate};
use driftkv_harness::cluster::{SOON, within};
use driftkv_harness::drivers::{Driver, Program};
use driftkv_harness::reaping::keys_stored;
use serde_json::{Value, json};
use tokio::time::{MissedTickBehavior, interval};

use crate::scenario::Mode;
use crate::stage::{BUCKET, Setting, Stage};

/// Each key has a value and a map.
const KEYS: usize = 4;
/// Each value and each map has one watcher in each of these.
const READ_MODES: [&str; 2] = ["eventual", "monotonic"];
const REPLICAS: u32 = 3;
const FIELD: &str = "field";
const COUNTER: &str = "counter";
/// How many writes must succeed in each phase.
const PHASE_WRITES: usize = 60;
/// Faster writes would only be skipped, because a node reads a watched key at most 20 times a second.
const WRITE_INTERVAL: Duration = Duration::from_millis(10);
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a state may take. A watch whose reads are behind needs a whole wait of 30 s.
const STATE_MS: u64 = 60_000;

/// The value or the map of one key.
struct Subject {
    key: String,
    is_map: bool,
    /// The values of all puts, also of those that failed.
    written: RefCell<BTreeSet<String>>,
}

struct Watcher<'a> {
    id: String,
    subject: &'a Subject,
    shown: Vec<Value>,
}

/// The writes under faults.
#[derive(Default)]
struct Churn {
    successes: Cell<usize>,
    is_over: Cell<bool>,
}

pub async fn end_with_the_final_state(program: &Program, mode: Mode) {
    let mut driver = program.start(&[]);
    let flags = ["--sloppy", "false", "--reap-after", "1s"].map(str::to_owned).to_vec();
    let mut stage = Stage::start(&Setting { flags, is_direct: true, ..Setting::default() }, mode).await;
    driver.ok(&stage.connect(None)).await;
    let addresses = Vec::from_iter(stage.cluster.nodes.iter().map(|node| node.client.to_string()));
    let bucket = ConnectOptions::default().with_addresses(addresses).connect().unwrap().bucket(BUCKET);
    let subjects = Vec::from_iter((0..2 * KEYS).map(Subject::new));
    let mut watchers = Vec::new();
    for subject in &subjects {
        for read_mode in READ_MODES {
            watchers.push(Watcher::start(&mut driver, subject, read_mode).await);
        }
    }

    let (churn, hasty) = (Churn::default(), bucket.with_timeout(WRITE_TIMEOUT));
    tokio::join!(churn.write(&hasty, &subjects), churn.disturb(&mut stage, mode));

    // These writes read all replicas, so they also replace what failed writes have left on a single one.
    let thorough = bucket.with_r(REPLICAS).with_w(REPLICAS).with_timeout(SOON);
    settle(&thorough, &mut driver, &mut watchers, Some("settled")).await;
    for watcher in &watchers {
        assert!(watcher.shown.len() > 3, "{} has shown next to none of the writes: {:?}", watcher.id, watcher.shown);
    }
    let half = watchers.len() / 2;
    settle(&thorough, &mut driver, &mut watchers[half..], None).await;
    let copies = u64::from(REPLICAS) * (subjects.len() / 2) as u64;
    let is_reaped = async || (keys_stored(&stage.cluster).await? == copies).then_some(());
    within(3 * SOON, "the deleted keys are reaped", is_reaped).await;
    for watcher in &mut watchers {
        let last = watcher.shown.last().cloned();
        while watcher.next(&mut driver, 20).await {}
        assert_eq!(watcher.shown.last(), last.as_ref(), "{} has left the final state", watcher.id);
    }
    // This proves that the watches were still waiting, and that their bookmarks outlive the reaping.
    settle(&thorough, &mut driver, &mut watchers, Some("again")).await;
}

/// Gives the subjects of `watchers` the value with this label, or deletes them, and waits until all show that.
async fn settle(bucket: &Bucket, driver: &mut Driver, watchers: &mut [Watcher<'_>], label: Option<&str>) {
    for of_subject in watchers.chunks_mut(READ_MODES.len()) {
        let subject = of_subject[0].subject;
        match label {
            Some(label) => subject.put(bucket, label, MapUpdate::new().remove(COUNTER)).await.unwrap(),
            None => subject.delete(bucket).await.unwrap(),
        }
        for watcher in of_subject {
            watcher.reach(driver, label).await;
        }
    }
}

impl Churn {
    async fn write(&self, bucket: &Bucket, subjects: &[Subject]) {
        let mut pace = interval(WRITE_INTERVAL);
        pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for number in (0_u64..).take_while(|_| !self.is_over.get()) {
            pace.tick().await;
            let subject = &subjects[rand::random_range(0..subjects.len())];
            let result = match rand::random_range(0..4) {
                0 => subject.delete(bucket).await,
                _ => subject.put(bucket, &number.to_string(), MapUpdate::new().add(COUNTER, 1)).await,
            };
            self.successes.set(self.successes.get() + usize::from(result.is_ok()));
        }
    }

    async fn disturb(&self, stage: &mut Stage, mode: Mode) {
        self.phase().await;
        let node = stage.busiest().await;
        stage.cluster.nodes[node].kill();
        self.phase().await;
        stage.restart().await;
        stage.cut(stage.busiest().await).await;
        self.phase().await;
        stage.heal().await;
        if mode == Mode::Leaderless {
            let newcomers = vec![stage.cluster.start_another().await];
            stage.cluster.change(EditLayoutRequest { newcomers, ..EditLayoutRequest::default() }).await;
            assert_eq!(stage.cluster.settled().await.members.len(), 4);
        }
        self.phase().await;
        self.is_over.set(true);
    }

    async fn phase(&self) {
        let goal = self.successes.get() + PHASE_WRITES;
        within(2 * SOON, "writes succeed", async || (self.successes.get() >= goal).then_some(())).await;
    }
}

impl Subject {
    fn new(number: usize) -> Subject {
        Subject { key: format!("k{}", number / 2), is_map: number % 2 == 1, written: RefCell::default() }
    }

    fn kind(&self) -> &'static str {
        if self.is_map { "map" } else { "value" }
    }

    /// No other subject ever has this value.
    fn value(&self, label: &str) -> String {
        format!("{} {} {label}", self.kind(), self.key)
    }

    /// A map gets the value as a field, in one update with `more`.
    async fn put(&self, bucket: &Bucket, label: &str, more: MapUpdate) -> Result<(), Error> {
        let value = self.value(label);
        self.written.borrow_mut().insert(value.clone());
        match self.is_map {
            true => bucket.map(&self.key).change(more.put(FIELD, value)).await.map(drop),
            false => bucket.put(&self.key, value).await,
        }
    }

    async fn delete(&self, bucket: &Bucket) -> Result<(), Error> {
        if self.is_map { bucket.map(&self.key).clear().await } else { bucket.delete(&self.key).await }
    }

    /// What a driver shows if the subject has only the value with this label, or nothing.
    fn state(&self, label: Option<&str>) -> Value {
        match (self.is_map, label.map(|label| self.value(label))) {
            (true, Some(value)) => json!({"fields": {FIELD: value}, "counts": {}}),
            (true, None) => json!({"fields": {}, "counts": {}}),
            (false, value) => json!(Vec::from_iter(value)),
        }
    }

    /// Whether each value of `state` was put, and its count is not above the number of puts.
    fn could_show(&self, state: &Value) -> bool {
        let written = self.written.borrow();
        let is_written = |value: &Value| value.as_str().is_some_and(|value| written.contains(value));
        if !self.is_map {
            return state.as_array().unwrap().iter().all(is_written);
        }
        let is_counted = |count: &Value| count.as_u64().is_some_and(|count| count <= written.len() as u64);
        state["fields"].as_object().unwrap().iter().all(|(name, value)| name == FIELD && is_written(value))
            && state["counts"].as_object().unwrap().iter().all(|(name, count)| name == COUNTER && is_counted(count))
    }
}

impl<'a> Watcher<'a> {
    /// Returns when the watch has shown that its subject is empty.
    async fn start(driver: &mut Driver, subject: &'a Subject, mode: &str) -> Watcher<'a> {
        let (key, kind) = (&subject.key, subject.kind());
        let id = format!("the {mode} watch of the {kind} {key}");
        driver.ok(&json!({"op": "watch", "bucket": BUCKET, "id": id, "key": key, "kind": kind, "mode": mode})).await;
        let mut watcher = Watcher { id, subject, shown: Vec::new() };
        watcher.reach(driver, None).await;
        watcher
    }

    /// Takes states until the last one has only the value with this label, or nothing.
    async fn reach(&mut self, driver: &mut Driver, label: Option<&str>) {
        let goal = self.subject.state(label);
        while self.shown.last() != Some(&goal) {
            let has_next = self.next(driver, STATE_MS).await;
            assert!(has_next, "{} should end with {goal}, but has shown {:?}", self.id, self.shown);
        }
    }

    /// Takes the oldest state that the driver has queued, and checks it. Returns whether one came in time.
    async fn next(&mut self, driver: &mut Driver, wait_ms: u64) -> bool {
        let answer = driver.ok(&json!({"op": "watch_next", "id": self.id, "wait_ms": wait_ms})).await;
        let Some(state) = answer.get("state") else { return false };
        assert!(self.subject.could_show(state), "{} shows {state}, which nobody wrote", self.id);
        assert!(self.shown.last() != Some(state), "{} shows {state} twice in a row", self.id);
        self.shown.push(state.clone());
        true
    }
}
