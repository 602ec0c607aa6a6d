//! Keeps the picture of the cluster current while a page asks for it, and notes what happens once a second.
//!
//! Each node has a task of its own (`node`), so a silent one delays nothing. All pages share these tasks.
//! Invariant: no node is asked before the first call, or later than `REST_AFTER` after the last one.

mod node;
mod roster;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use driftkv_client::Client;
use rand::seq::IteratorRandom;
use tokio::sync::Notify;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, sleep, timeout, timeout_at};

use crate::api::{Level, Load, Problem, Sentence, Snapshot};
use crate::differences::Differences;
use crate::events::Events;
use crate::history::History;
use crate::picture::ClusterView;
use crate::{Cluster, Line, Settings, Trouble, regions, sentence, snapshot};
pub use node::ANSWER_MAX;
use roster::Roster;

const PERIOD: Duration = Duration::from_secs(1);
/// Browsers let a hidden tab ask only once a minute.
const REST_AFTER: Duration = Duration::from_secs(120);
const LIST_EVERY: Duration = Duration::from_secs(2);
const LIST_MAX: Duration = Duration::from_secs(30);
/// How long a call waits for the first answers of the nodes.
const FIRST_LOOK_MAX: Duration = Duration::from_secs(10);

pub struct Watcher {
    pub cluster: Arc<dyn Cluster>,
    pub settings: Settings,
    state: Mutex<State>,
    /// A page has asked.
    wanted: Notify,
    /// The nodes to watch may have changed.
    changed: Notify,
    /// Something was heard that a waiting call may need.
    heard: Notify,
}

#[derive(Default)]
struct State {
    wanted_at: Option<Instant>,
    roster: Roster,
    /// Whether the program has answered since the last rest. Until then, the nodes that it named are not asked.
    is_listed: bool,
    /// Why the program could not name the nodes.
    trouble: Option<Trouble>,
    differences: Differences,
    history: History,
    events: Events,
}

impl Watcher {
    pub fn new(settings: Settings, cluster: Arc<dyn Cluster>) -> Watcher {
        let [wanted, changed, heard] = std::array::from_fn(|_| Notify::new());
        Watcher { cluster, settings, state: Mutex::default(), wanted, changed, heard }
    }

    /// Watches whenever a page asks, for ever.
    pub async fn run(self: Arc<Self>) {
        loop {
            self.wanted.notified().await;
            if !self.is_wanted() {
                continue;
            }
            tokio::select! {
                () = self.list_nodes() => {}
                () = self.watch() => {}
            }
            let mut state = self.state();
            state.is_listed = false;
            state.roster.rest();
            state.history.rest();
            state.events.rest();
            state.differences = Differences::default();
        }
    }

    /// What is known now. It asks nobody, and waits for nothing.
    pub fn snapshot(&self, load: Option<Load>) -> Snapshot {
        self.want();
        let (mut state, cluster) = (self.state(), &*self.cluster);
        let picture = self.picture_of(&state);
        state.history.forget(picture.now_ms);
        let mut sentence = match &state.trouble {
            Some(trouble) if picture.answers().next().is_none() => troubled(trouble),
            None if state.is_listed && state.roster.named.is_empty() && picture.nodes.is_empty() => sentence::silence(),
            _ => sentence::of(&picture, state.differences.differing.len()),
        };
        sentence.command = sentence.command.map(|words| cluster.command(Line::Cluster(&words)));
        Snapshot {
            now_ms: picture.now_ms,
            cluster: snapshot::facts(&picture, &self.settings.name, cluster),
            sentence,
            nodes: picture.nodes.iter().map(|node| snapshot::node(&picture, node)).collect(),
            ring: snapshot::ring(&picture, &state.differences),
            regions: regions::shown(&picture),
            notices: snapshot::notices(&picture),
            plans: snapshot::plans(&picture, cluster),
            load,
            history: state.history.points.iter().cloned().collect(),
            bands: state.history.bands.clone(),
            events: state.events.list.iter().cloned().collect(),
        }
    }

    /// A picture with a layout. Only a call that wakes the watcher has to wait for it.
    pub async fn picture(&self) -> Result<ClusterView, Problem> {
        self.want();
        let until = Instant::now() + FIRST_LOOK_MAX;
        loop {
            let heard = self.heard.notified();
            let (picture, has_none) = {
                let state = self.state();
                (self.picture_of(&state), state.is_listed && state.roster.named.is_empty())
            };
            let is_ready = picture.layout.is_some() && picture.answers().next().is_some();
            let is_final = has_none || !(picture.is_awaited() || picture.nodes.is_empty());
            if is_ready || is_final || timeout_at(until, heard).await.is_err() {
                return if picture.layout.is_some() { Ok(picture) } else { Err(Problem::no_layout()) };
            }
        }
    }

    /// The client of a member that is drawn at random.
    pub fn any_client(&self) -> Option<Client> {
        self.want();
        self.cluster.check_nodes().ok()?;
        self.state().roster.clients().choose(&mut rand::rng()).cloned()
    }

    /// Adds an event that the dashboard itself has caused.
    pub fn add_event(&self, level: Level, text: String) {
        self.state().events.add(now_ms(), level, text);
    }

    async fn list_nodes(&self) {
        loop {
            let late = Trouble { message: "the search for the nodes takes too long".to_owned(), advice: String::new() };
            let listed = timeout(LIST_MAX, self.cluster.nodes()).await.unwrap_or(Err(late));
            {
                let mut state = self.state();
                state.trouble = listed.map(|nodes| state.roster.named = nodes).err();
                state.is_listed = true;
            }
            self.changed.notify_one();
            sleep(LIST_EVERY).await;
        }
    }

    /// Returns when no page has asked for a while.
    async fn watch(self: &Arc<Self>) {
        // All nodes are asked at the same instants, and their answers are noted half a period later.
        let start = Instant::now();
        let mut seconds = ticks(start + PERIOD / 2);
        let mut tasks = node::Tasks::default();
        while self.is_wanted() {
            tokio::select! {
                _ = seconds.tick() => self.note(),
                () = self.changed.notified() => {}
            }
            if self.state().is_listed {
                let endpoints = self.state().roster.update(self.settings.others.as_ref());
                tasks.keep(self, endpoints, start);
            }
            self.heard.notify_waiters();
        }
    }

    fn note(&self) {
        let state = &mut *self.state();
        let picture = self.picture_of(state);
        state.differences.note(&picture);
        state.history.note(&picture, &state.differences);
        state.events.note(&picture, &state.differences);
    }

    fn picture_of(&self, state: &State) -> ClusterView {
        ClusterView { default_quorums: self.settings.quorums, ..state.roster.picture(now_ms()) }
    }

    fn want(&self) {
        self.state().wanted_at = Some(Instant::now());
        self.wanted.notify_one();
    }

    fn is_wanted(&self) -> bool {
        self.state().wanted_at.is_some_and(|at| at.elapsed() < REST_AFTER)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn troubled(trouble: &Trouble) -> Sentence {
    let text = format!("The nodes cannot be found: {}.", trouble.message.trim_end_matches('.'));
    Sentence {
        advice: Some(trouble.advice.clone()).filter(|it| !it.is_empty()),
        ..sentence::say(Level::Critical, text)
    }
}

/// Ticks once a period, in step with `start`.
fn ticks(start: Instant) -> Interval {
    let mut ticks = interval_at(start, PERIOD);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}

fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering;

    use driftkv_proto::v1::HintStatus;

    use super::{Arc, LIST_EVERY, PERIOD, REST_AFTER, Watcher, now_ms, sleep};
    use crate::api::Point;
    use crate::picture::scene::{Nowhere, Scene, settings};

    /// The clock of this test is simulated, so it waits for nothing.
    #[tokio::test(start_paused = true)]
    async fn it_watches_only_while_pages_ask_and_once_for_all_of_them() {
        let cluster = Arc::new(Nowhere::default());
        let watcher = Arc::new(Watcher::new(settings(), cluster.clone()));
        tokio::spawn(Arc::clone(&watcher).run());
        let searches = || cluster.0.swap(0, Ordering::Relaxed);
        for _ in 0..2 {
            sleep(REST_AFTER).await;
            assert_eq!(searches(), 0);
            (0..10).for_each(|_| drop(watcher.snapshot(None)));
            sleep(LIST_EVERY / 2).await;
            assert_eq!(searches(), 1);
            sleep(REST_AFTER + PERIOD).await;
            assert!(searches() > 1);
        }
    }

    #[test]
    fn the_snapshot_of_a_large_cluster_in_trouble_is_small() {
        let (watcher, mut scene) = (Watcher::new(settings(), Arc::new(Nowhere::default())), Scene::new(50, 1_024));
        let side: Vec<String> = (0..25).map(|index| format!("n{index}")).collect();
        scene.cut(&side.iter().map(String::as_str).collect::<Vec<_>>());
        for status in &mut scene.statuses {
            let away = status.peers.iter().filter(|peer| !peer.is_reachable);
            status.hints =
                away.map(|it| HintStatus { name: it.name.clone(), hints: 100, bytes: 10_000, target: 0 }).collect();
        }
        let picture = scene.next();
        let mut state = watcher.state();
        state.roster.adopt(scene.layout.clone(), &scene.statuses[0]);
        state.roster.watched_nodes = picture.nodes.into_iter().map(|node| (node.name.clone(), node)).collect();
        drop(state);
        let (number, at_ms) = (Some(1_234.5), now_ms());
        let point = Point {
            at_ms,
            requests: number,
            errors: number,
            p50_ms: number,
            p99_ms: number,
            hints: Some(1_000),
            differing: Some(1_000),
            lag_out_ms: None,
            lag_in_ms: None,
        };
        watcher.state().history.points = vec![point; 300].into();
        let bytes = serde_json::to_vec(&watcher.snapshot(None)).unwrap().len();
        assert!(bytes < 150_000, "{bytes}");
    }
}
