//! Injects the faults of a run. They begin and end with their phase, and we check that they take
//! effect.
//! Invariants: records contain the times at which something was observed, not the scheduled ones.
//! Faults that did not begin are not ended, and make the run inconclusive.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use driftkv_load::faults::{FaultRecord, nanos};
use driftkv_load::run_dir::RunDir;
use driftkv_load::target::{Answers, Target, heal, inject};
use driftkv_proto::faults::Fault;
use driftkv_proto::v1;

use super::super::schedule::Window;

/// Pause between two looks at whether the run was stopped.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A node that needs longer than this to report its status is standing still. This must be shorter
/// than every pause that we look for ([`PAUSE_SEEN_MS`]).
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// What all faults of a run share.
pub(super) struct Shared<'a> {
    pub(super) dir: &'a RunDir,
    pub(super) say: &'a (dyn Fn(&str) + Sync),
    pub(super) stop: &'a AtomicBool,
    pub(super) open: &'a Open,
}

/// The faults that are open now. All clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct Open(Arc<Mutex<BTreeMap<String, Vec<String>>>>);

impl Open {
    fn begin(&self, id: &str, faults: &[String]) {
        self.lock().insert(id.to_owned(), faults.to_vec());
    }

    fn end(&self, id: &str) {
        self.lock().remove(id);
    }

    /// The open faults in words.
    pub(super) fn now(&self) -> Vec<String> {
        self.lock().values().flatten().cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Vec<String>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The records of all faults, and what went wrong.
#[derive(Debug, Default)]
pub(super) struct Injected {
    pub(super) records: Vec<FaultRecord>,
    pub(super) trouble: Vec<String>,
}

/// Injects each of `windows` at its time after `started`.
pub(super) async fn all<T: Target>(target: &T, started: Instant, windows: &[Window], shared: &Shared<'_>) -> Injected {
    let mut injected = Injected::default();
    for window in windows {
        if !sleep_until(started + window.from, shared.stop).await {
            return injected;
        }
        if injected.begin(target, started, window, shared).await {
            injected.probe(target, started, window, shared).await;
            sleep_until(started + window.to, shared.stop).await;
            injected.heal(target, started, window, shared).await;
        }
    }
    injected
}

/// Sleeps until `moment`. Returns false if the run is stopped first.
async fn sleep_until(moment: Instant, stop: &AtomicBool) -> bool {
    loop {
        let now = Instant::now();
        if stop.load(Ordering::Relaxed) {
            return false;
        }
        if now >= moment {
            return true;
        }
        tokio::time::sleep((moment - now).min(POLL_INTERVAL)).await;
    }
}

impl Injected {
    fn add(&mut self, record: FaultRecord, shared: &Shared<'_>) {
        if let Err(error) = shared.dir.add_fault(&record) {
            self.trouble.push(error.to_string());
        }
        self.records.push(record);
    }

    async fn begin<T: Target>(&mut self, target: &T, started: Instant, window: &Window, shared: &Shared<'_>) -> bool {
        let (record, refusal) = inject(target, &window.experiment, &window.text, started).await;
        match &refusal {
            None => {
                let faults: Vec<String> = window.experiment.faults.iter().map(Fault::describe).collect();
                (shared.say)(&format!("{}: {}", window.phase, faults.join("; ")));
                shared.open.begin(&window.experiment.id, &faults);
            }
            Some(why) => self.trouble.push(format!("phase {}: its faults did not begin: {why}", window.phase)),
        }
        self.add(record, shared);
        refusal.is_none()
    }

    /// Asks the nodes during the phase which others they reach, until every cut and long pause of
    /// the phase shows. Records for each whether it took effect.
    async fn probe<T: Target>(&mut self, target: &T, started: Instant, window: &Window, shared: &Shared<'_>) {
        let mut left: Vec<(usize, &Fault)> = window.experiment.faults.iter().enumerate().filter(isolates).collect();
        let last = started + window.from + (window.to - window.from).mul_f64(0.9);
        while !left.is_empty() {
            let seen = Seen::from_answers(target.statuses_within(STATUS_TIMEOUT).await);
            let is_over = Instant::now() >= last || shared.stop.load(Ordering::Relaxed);
            for (fault, is_effective) in left.iter().map(|(index, fault)| (*index, seen.shows(fault))) {
                if is_effective || is_over {
                    let (id, at_ns, saw) = (window.experiment.id.clone(), nanos(started.elapsed()), seen.sentence());
                    self.add(FaultRecord::Probed { id, fault, at_ns, is_effective, saw }, shared);
                }
            }
            left.retain(|(_, fault)| !is_over && !seen.shows(fault));
            tokio::time::sleep(POLL_INTERVAL * 2).await;
        }
    }

    async fn heal<T: Target>(&mut self, target: &T, started: Instant, window: &Window, shared: &Shared<'_>) {
        let on_unknown = |node: &str, why: &str| {
            self.trouble.push(format!("phase {}: {node} did not say whether its faults ended: {why}", window.phase));
        };
        let record = heal(target, &window.experiment, &self.records, started, on_unknown).await;
        shared.open.end(&window.experiment.id);
        self.add(record, shared);
    }
}

/// We do not look for shorter pauses, because they may be over before another node notices.
const PAUSE_SEEN_MS: u64 = 3_000;

/// Whether the fault should make a node unreachable for others.
fn isolates((_, fault): &(usize, &Fault)) -> bool {
    match fault {
        Fault::Partition(_) => true,
        Fault::Pause { down_ms, .. } => *down_ms >= PAUSE_SEEN_MS,
        _ => false,
    }
}

/// The nodes that do not answer, and the pairs of which the first does not reach the second.
struct Seen {
    silent: Vec<String>,
    unreachable: Vec<(String, String)>,
}

impl Seen {
    fn from_answers(answers: Answers<v1::StatusReply>) -> Self {
        let mut seen = Self { silent: Vec::new(), unreachable: Vec::new() };
        for (node, answer) in answers {
            let Ok(status) = answer else {
                seen.silent.push(node);
                continue;
            };
            let gone = status.peers.into_iter().filter(|peer| !peer.is_reachable);
            seen.unreachable.extend(gone.map(|peer| (node.clone(), peer.name)));
        }
        seen
    }

    fn shows(&self, fault: &Fault) -> bool {
        match fault {
            Fault::Pause { node, .. } => {
                self.silent.contains(node) || self.unreachable.iter().any(|(_, gone)| gone == node)
            }
            // A node may be unreachable for another reason. Only a pair that the fault separates,
            // in either direction, proves the cut.
            fault => {
                self.unreachable.iter().any(|(from, to)| fault.matches_link(from, to) || fault.matches_link(to, from))
            }
        }
    }

    fn sentence(&self) -> String {
        let pairs: Vec<String> =
            self.unreachable.iter().map(|(from, to)| format!("{from} does not reach {to}")).collect();
        let silent: Vec<String> = self.silent.iter().map(|node| format!("{node} does not answer")).collect();
        match pairs.is_empty() && silent.is_empty() {
            true => "all nodes reach each other".to_owned(),
            false => [silent, pairs].concat().join(", "),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]
    use super::*;
    use driftkv_load::client::Quorums;
    use driftkv_load::faults::Evidence;
    use driftkv_load::target::TargetNode;

    /// A target without nodes. It notes which faults are open at each request.
    struct SpyTarget {
        open: Open,
        seen: Mutex<Vec<Vec<String>>>,
    }

    impl SpyTarget {
        fn look(&self) {
            self.seen.lock().unwrap().push(self.open.now());
        }
    }

    impl Target for SpyTarget {
        type Error = String;

        fn connector(&self) -> driftkv_client::Connector {
            Default::default()
        }

        fn nodes(&self) -> &[TargetNode] {
            &[]
        }

        fn quorums(&self) -> Quorums {
            Quorums::default()
        }

        async fn apply(&self, experiment: &str) -> Result<String, String> {
            self.look();
            if experiment.contains("refused") { Err("no".to_owned()) } else { Ok(String::new()) }
        }

        async fn clear(&self, _: &str) -> Vec<Evidence> {
            self.look();
            Vec::new()
        }

        async fn statuses(&self) -> Answers<v1::StatusReply> {
            Vec::new()
        }

        /// Answers like two nodes, of which the second stands still for three seconds.
        async fn statuses_within(&self, time_limit: Duration) -> Answers<v1::StatusReply> {
            let pause = Duration::from_secs(3);
            tokio::time::sleep(time_limit.min(pause)).await;
            let second = if time_limit < pause { Err("no answer".to_owned()) } else { Ok(v1::StatusReply::default()) };
            vec![("a".to_owned(), Ok(v1::StatusReply::default())), ("b".to_owned(), second)]
        }

        async fn lead(&self, _: &str) -> Result<(), String> {
            Ok(())
        }

        async fn digests(&self) -> Answers<v1::DigestsReply> {
            Vec::new()
        }

        async fn peek(&self, _: &str, _: &[String]) -> Answers<v1::PeekReply> {
            Vec::new()
        }
    }

    fn window(id: &str, from_ms: u64, to_ms: u64) -> Window {
        let text =
            format!("{{id: {id}, for: 1s, faults: [{{kind: slow-disk, node: a, law: exponential, mean: 9ms}}]}}");
        let experiment = driftkv_proto::faults::Experiment::parse(&text).unwrap();
        let (from, to) = (Duration::from_millis(from_ms), Duration::from_millis(to_ms));
        Window { phase: "slow".to_owned(), from, to, text, experiment }
    }

    #[test]
    fn a_cut_is_seen_only_where_it_cuts() {
        let text = "{id: cut, for: 1s, faults: [{kind: partition, groups: [[a], [b]]}]}";
        let experiment = driftkv_proto::faults::Experiment::parse(text).unwrap();
        let seen =
            |from: &str, to: &str| Seen { silent: Vec::new(), unreachable: vec![(from.to_owned(), to.to_owned())] };
        assert!(seen("a", "b").shows(&experiment.faults[0]) && seen("b", "a").shows(&experiment.faults[0]));
        assert!(!seen("a", "c").shows(&experiment.faults[0]), "c is away for a reason of its own");
    }

    #[tokio::test]
    async fn a_fault_is_open_from_when_it_was_applied_until_it_is_healed_and_one_that_was_refused_never() {
        let home = tempfile::tempdir().unwrap();
        let dir = RunDir::create(&home.path().join("run")).unwrap();
        let (open, stop) = (Open::default(), AtomicBool::new(false));
        let shared = Shared { dir: &dir, say: &|_| {}, stop: &stop, open: &open };
        let windows = [window("first", 0, 10), window("refused", 20, 30)];
        let target = SpyTarget { open: open.clone(), seen: Mutex::default() };
        let injected = all(&target, Instant::now(), &windows, &shared).await;
        let fault = "slow-disk a: exponential, mean 9ms".to_owned();
        assert_eq!(*target.seen.lock().unwrap(), [vec![], vec![fault], vec![]], "applied, cleared, refused");
        assert_eq!(open.now(), Vec::<String>::new());
        assert_eq!(injected.trouble, ["phase slow: its faults did not begin: no"]);
    }

    #[tokio::test]
    async fn a_pause_is_seen_while_it_lasts() {
        let home = tempfile::tempdir().unwrap();
        let dir = RunDir::create(&home.path().join("run")).unwrap();
        let (open, stop) = (Open::default(), AtomicBool::new(false));
        let shared = Shared { dir: &dir, say: &|_| {}, stop: &stop, open: &open };
        let text = "{id: sleep, for: 3s, faults: [{kind: pause, node: b, down: 3s}]}".to_owned();
        let experiment = driftkv_proto::faults::Experiment::parse(&text).unwrap();
        let (from, to) = (Duration::ZERO, Duration::from_secs(3));
        let window = Window { phase: "sleep".to_owned(), from, to, text, experiment };
        let target = SpyTarget { open: open.clone(), seen: Mutex::default() };
        let mut injected = Injected::default();
        injected.probe(&target, Instant::now(), &window, &shared).await;
        let [FaultRecord::Probed { is_effective, saw, .. }] = injected.records.as_slice() else { unreachable!() };
        assert_eq!((*is_effective, saw.as_str()), (true, "b does not answer"));
    }
}
