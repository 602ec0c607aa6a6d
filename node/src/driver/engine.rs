//! The engine thread. It takes up to 256 jobs, steps them as one batch, delivers the effects and
//! keeps the sync thread busy.
//! Invariants: it takes no job while more than 64 MiB are committed but not durable. It steps
//! nothing while an injected pause lasts.
//! Not here: inputs that must wait for the disk (`parking`), and which effects must wait for a commit, which core decides (`docs/design.md`,
//! Durability).

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use driftkv_core::effect::{AdminReply, Effect, Event, Failure, Health, Input, RegionInput};
use driftkv_core::id::CommitNo;
use driftkv_core::node::Node;
use driftkv_core::quota::UserQuota;
use driftkv_core::store::{Store, StoreError};
use driftkv_core::time::Time;
use tokio::sync::{mpsc, oneshot, watch};

use super::parking::Parking;
use super::round_trips::RoundTrips;
use super::sync::{Sync, die};
use super::watchdog::Watchdog;
use super::watchers::Watchers;
use super::{Budget, Clock, Inbox, Job, Liveness, Outcome, ReplyTo};
use crate::drain::Drain;
use crate::faults::Faults;
use crate::metrics::{Metrics, Operation, Stage};
use crate::peers::Peers;
use crate::regions::Regions;
use crate::store::disk::{DiskStore, Headroom, Syncer};
use crate::store::volume::{Space, Volume};
use crate::telemetry;
use crate::traces::Spans;

/// How many jobs one batch may have.
const BATCH_MAX: usize = 256;
/// How many bytes may be committed and not yet durable. Beyond that, the engine takes no job.
const UNSYNCED_BYTES_MAX: usize = 64 << 20;
/// How often a stopping node checks whether it is idle.
const STOP_POLL: Duration = Duration::from_millis(10);
/// How long a stopping node waits for space on a full disk.
const FULL_DISK_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a node with a skewed clock checks whether the skew has changed.
const SKEW_POLL: Duration = Duration::from_millis(50);

/// How the engine ended.
#[derive(Debug, PartialEq, Eq)]
pub enum End {
    /// It was told to stop, and all that it has acknowledged is durable.
    Stopped,
    /// The rollback fence found that this incarnation must not serve again. The text says why.
    Halted(String),
}

/// The parts that an engine is made of.
pub struct Parts {
    /// The opened node.
    pub node: Node,
    /// The engine's half of the store.
    pub store: DiskStore,
    /// The sync thread's half of the store.
    pub syncer: Syncer,
    /// Core's clock.
    pub clock: Clock,
    /// The inbox from [`super::Handle::new`].
    pub inbox: Inbox,
    /// The streams to other nodes.
    pub peers: Peers,
    /// The streams to other regions.
    pub regions: Regions,
    /// The injected faults, of which the engine needs pauses, slow or failing syncs, and skewed
    /// clocks.
    pub faults: Faults,
    /// The recorder of traces, or `None` if no traces are recorded.
    pub spans: Option<Spans>,
    /// How much memory the index of the store may take.
    pub index_bytes_max: u64,
    /// The quotas of the users, or `None` on an unsecured node.
    pub quotas: Option<watch::Receiver<Vec<UserQuota>>>,
}

struct Client {
    to: ReplyTo,
    at: Instant,
    operation: Operation,
    budget: Budget,
}

/// The engine. [`Engine::run`] has a thread of its own, or shares one with the sockets.
pub struct Engine {
    node: Node,
    store: DiskStore,
    sync: Sync,
    parking: Parking,
    synced: CommitNo,
    clock: Clock,
    jobs: mpsc::Receiver<Job>,
    serving: watch::Sender<bool>,
    ring_version: Arc<AtomicU64>,
    /// That of the last layout in the log. A cache can make a new version each second, which is not worth a line.
    logged_ring_version: u64,
    health: watch::Sender<Health>,
    drain: Drain,
    liveness: Liveness,
    volume: Volume,
    index_bytes_max: u64,
    quotas: Option<watch::Receiver<Vec<UserQuota>>>,
    peers: Peers,
    regions: Regions,
    faults: Faults,
    metrics: Metrics,
    round_trips: RoundTrips,
    spans: Option<Spans>,
    paused: watch::Receiver<bool>,
    clients: HashMap<u64, Client>,
    watchers: Watchers,
    operators: HashMap<u64, oneshot::Sender<AdminReply>>,
    next_token: u64,
    /// When core's housekeeping is due, however busy the loop is.
    tick_due: Time,
    stop_at: Option<Instant>,
    halted: Option<String>,
    _watchdog: Watchdog,
}

/// Why the engine woke.
enum Wake {
    Jobs,
    Read,
    Synced(CommitNo),
    Tick,
    Closed,
}

impl Engine {
    /// Makes the node's boot durable and delivers its first effects.
    ///
    /// Errors: the store failed, and nothing was served.
    pub fn start(parts: Parts) -> Result<Engine, StoreError> {
        let Parts { node, store, mut syncer, clock, inbox, peers, regions, faults, spans, index_bytes_max, quotas } =
            parts;
        let Inbox { jobs, serving, ring_version, health, drain, liveness, syncing, volume, monitor, metrics } = inbox;
        let no_thread = |error| StoreError(format!("cannot start the threads of the store: {error}"));
        let watchdog = Watchdog::start(liveness.clone(), syncing.clone()).map_err(no_thread)?;
        syncing.work();
        let synced = syncer.sync()?;
        syncing.rest();
        let sync = Sync::start(syncer, faults.clone(), metrics.clone(), syncing, volume.clone(), monitor);
        let (sync, parking) = (sync.map_err(no_thread)?, Parking::start(&store).map_err(no_thread)?);
        let mut engine = Engine {
            node,
            store,
            sync,
            parking,
            synced,
            clock,
            jobs,
            serving,
            ring_version,
            logged_ring_version: 0,
            health,
            drain,
            liveness,
            volume,
            index_bytes_max,
            quotas,
            peers,
            regions,
            paused: faults.paused(),
            faults,
            watchers: Watchers::new(metrics.clone()),
            metrics,
            round_trips: RoundTrips::default(),
            spans,
            clients: HashMap::new(),
            operators: HashMap::new(),
            next_token: 0,
            tick_due: Time(0),
            stop_at: None,
            halted: None,
            _watchdog: watchdog,
        };
        engine.on_synced(synced);
        Ok(engine)
    }

    /// Runs until the engine is told to stop or must not go on. It blocks its thread during the few reads
    /// that could not be foreseen.
    pub async fn run(mut self) -> End {
        let mut jobs = Vec::with_capacity(BATCH_MAX);
        let mut may_go_on_at_once = false;
        loop {
            self.liveness.rest();
            // The sockets may share this thread. They get their turn whenever the loop waits, and here if it
            // might not have to.
            if may_go_on_at_once {
                tokio::task::yield_now().await;
            }
            let wake = self.wake(&mut jobs).await;
            may_go_on_at_once = jobs.len() == BATCH_MAX || matches!(wake, Wake::Tick | Wake::Read);
            // A paused loop stands still and what arrives waits, as if the process got no processor
            // time.
            let _ = self.paused.wait_for(|paused| !paused).await;
            self.liveness.work();
            match wake {
                Wake::Synced(commit) => {
                    self.on_synced(commit);
                    if self.parking.waits_for_space() {
                        self.step(&mut jobs);
                    }
                }
                Wake::Jobs | Wake::Read | Wake::Tick => self.step(&mut jobs),
                Wake::Closed => self.stop_at = Some(Instant::now()),
            }
            self.serving.send_if_modified(|serving| {
                let is_serving = self.node.is_serving();
                std::mem::replace(serving, is_serving) != is_serving
            });
            if let Some(why) = self.halted.take() {
                return End::Halted(why);
            }
            if self.may_stop() {
                self.finish().await;
                return End::Stopped;
            }
        }
    }

    async fn wake(&mut self, jobs: &mut Vec<Job>) -> Wake {
        let at = self.clock.instant(self.tick_due.min(self.node.next_wake()));
        let at = if self.stop_at.is_some() { at.min(Instant::now() + STOP_POLL) } else { at };
        // While a skewed clock stands still, nothing becomes due, and no job arrives when it goes
        // on. So the loop must wake by itself.
        let at = if self.clock.is_skewed() { at.min(Instant::now() + SKEW_POLL) } else { at };
        let has_space = self.store.unsynced_bytes() + self.parking.unwritten_bytes() < UNSYNCED_BYTES_MAX;
        tokio::select! {
            biased;
            commit = self.sync.done() => Wake::Synced(commit),
            taken = self.jobs.recv_many(jobs, BATCH_MAX), if has_space => {
                if taken > 0 { Wake::Jobs } else { Wake::Closed }
            }
            () = self.parking.read(), if has_space => Wake::Read,
            () = tokio::time::sleep_until(at.into()) => Wake::Tick,
        }
    }

    /// Steps the jobs as one batch, with a tick if one is due.
    fn step(&mut self, jobs: &mut Vec<Job>) {
        let at = Instant::now();
        self.look_at_disk();
        self.look_at_index();
        if let Some(quotas) = self.quotas.as_mut().filter(|quotas| quotas.has_changed().unwrap_or(false)) {
            self.node.set_user_quotas(&quotas.borrow_and_update());
        }
        self.node.set_displaced(self.peers.is_displaced());
        self.clock.skew(self.faults.skew_ms(), at);
        let now = self.clock.time(at);
        // The last place is for a tick.
        let mut arrived = Vec::with_capacity(jobs.len() + 1);
        arrived.extend(jobs.drain(..).filter_map(|job| self.input(job, at)));
        let (mut inputs, headroom) = self.parking.admit(arrived, &mut self.node, &mut self.store);
        self.look_at_log(headroom);
        let has_jobs = !inputs.is_empty();
        let is_tick = now >= self.tick_due.min(self.node.next_wake());
        for token in self.watchers.take_abandoned(at) {
            self.spans.iter_mut().for_each(|spans| spans.watched(token, None, at));
            inputs.push(Input::Unwatch { token });
        }
        if is_tick {
            inputs.push(Input::Tick);
            self.node.set_wall_at_zero(self.clock.wall_at_zero_ms());
        }
        match self.node.run_batch(&mut self.store, now, inputs) {
            Ok((effects, commit)) => {
                if has_jobs {
                    self.metrics.stage(Stage::Store, at.elapsed());
                    if let Some(spans) = &mut self.spans {
                        spans.stepped(at, Instant::now(), commit, self.synced);
                    }
                }
                self.deliver(effects);
                self.parking.prefetch(&mut self.store);
                if commit > self.synced || self.parking.waits_for_space() {
                    self.sync.ask();
                }
                if self.node.admission().is_outdated() {
                    self.volume.look_soon();
                }
            }
            Err(error) => die(&error),
        }
        if is_tick {
            self.tick_due = self.node.next_wake();
            if let Some(spans) = &mut self.spans {
                self.metrics.spans_dropped(spans.sweep(at));
            }
        }
    }

    /// Tells core how much space is left, if there is a newer look at the volume.
    fn look_at_disk(&mut self) {
        let Some(Space { free, limit, .. }) = self.volume.take_update() else { return };
        let was_full = self.node.admission().is_full();
        // The look did not see what is still to be written.
        self.node.look_at_disk(free.saturating_sub(self.store.unsynced_bytes() as u64), limit);
        let (is_full, needed) = (self.node.admission().is_full(), self.node.admission().needed());
        self.volume.judged(is_full, needed);
        match (was_full, is_full) {
            (false, true) => tracing::error!(free, needed, "the disk is full: puts are passed on or refused"),
            (true, false) => tracing::info!(free, needed, "the disk has space again: puts are taken"),
            _ => {}
        }
    }

    /// Tells core how much the log still takes, if the disk has refused it more space.
    fn look_at_log(&mut self, headroom: Headroom) {
        let (reserved, free) = match headroom {
            Headroom::Short { reserved, free } => (reserved, Some(free)),
            Headroom::Reserved | Headroom::Wanted { .. } => (u64::MAX, None),
        };
        self.node.look_at_log(reserved);
        self.volume.cap(free);
        self.look_at_disk();
    }

    /// Tells core how much memory the index takes.
    fn look_at_index(&mut self) {
        let (bytes, limit) = (self.store.index_bytes(), self.index_bytes_max);
        let was_full = self.node.admission().index.status().is_full;
        self.node.look_at_index(bytes, limit);
        match (was_full, self.node.admission().index.status().is_full) {
            (false, true) => tracing::error!(bytes, limit, "the index is full: new keys are passed on or refused"),
            (true, false) => tracing::info!(bytes, limit, "the index has room again: new keys are taken"),
            _ => {}
        }
    }

    fn on_synced(&mut self, commit: CommitNo) {
        self.synced = self.synced.max(commit);
        self.peers.set_synced(self.synced);
        if let Some(spans) = &mut self.spans {
            spans.synced(commit);
        }
        let effects = self.node.synced(commit);
        self.deliver(effects);
        if self.store.last_commit() > self.synced {
            self.sync.ask();
        }
    }

    /// Turns a job into an input for core. `now` is the time at which the batch is stepped.
    fn input(&mut self, job: Job, now: Instant) -> Option<Input> {
        self.next_token += 1;
        let token = self.next_token;
        match job {
            Job::Client { at, request, caller, to, mut budget } => {
                self.metrics.stage(Stage::Queue, now.saturating_duration_since(at));
                let operation = Operation::from_request(&request);
                if let Err(failure) = budget.add_record(&request, &self.node, &self.store) {
                    self.metrics.refused(operation, &failure);
                    to.send(Err(failure));
                    return None;
                }
                if let Some(spans) = &mut self.spans {
                    spans.client(token, operation, caller, at, now);
                }
                let has_priority = budget.has_priority();
                self.clients.insert(token, Client { to, at, operation, budget });
                Some(Input::Client { token, has_priority, at: self.clock.time(at), request })
            }
            Job::Watch { at, watch, caller, watcher } => {
                self.spans.iter_mut().for_each(|spans| spans.watch(token, caller, at, now));
                self.watchers.add(token, watcher);
                Some(Input::Watch { token, at: self.clock.time(at), watch })
            }
            Job::Admin { request, to } => {
                self.operators.insert(token, to);
                Some(Input::Admin { token, request })
            }
            Job::Peer { envelope, .. } if self.sync.must_ignore(&envelope.message) => None,
            Job::Peer { from, at, envelope } => {
                self.metrics.stage(Stage::Queue, now.saturating_duration_since(at));
                if let Some(answered) = self.round_trips.answered(from, &envelope.message, at) {
                    self.metrics.stage(Stage::Peers, answered.took);
                    if answered.is_fresh_put {
                        self.metrics.replicated(answered.took);
                    }
                }
                if let Some(spans) = &mut self.spans {
                    spans.heard(from, &envelope, at, now);
                }
                Some(Input::Peer { from, at: self.clock.time(at), envelope })
            }
            Job::LinkUp { peer, process, synced, level } => Some(Input::LinkUp { peer, process, synced, level }),
            Job::LinkDown { peer } => {
                self.round_trips.lost(peer);
                if let Some(spans) = &mut self.spans {
                    spans.lost(peer);
                }
                Some(Input::LinkDown { peer })
            }
            Job::RegionCall { call, caller } => {
                let input = RegionInput::Call { token, caller: caller.region.clone(), call: *call };
                self.regions.expect(token, caller);
                Some(Input::Region(Box::new(input)))
            }
            Job::Region(input) => Some(Input::Region(input)),
            Job::Stop { until } => {
                self.node.begin_stop();
                self.stop_at = Some(until);
                None
            }
        }
    }

    fn observe(&mut self, event: Event) {
        self.metrics.event(&event);
        let ring_version = self.node.ring_version();
        let is_horizon = matches!(event, Event::LayoutAdopted(_))
            && std::mem::replace(&mut self.logged_ring_version, ring_version) == ring_version;
        if !is_horizon {
            telemetry::event(event, |incarnation| self.peers.name(incarnation));
        }
    }

    fn deliver(&mut self, effects: Vec<Effect>) {
        // Order: this comes before the replies, which would otherwise name the version before their own.
        self.ring_version.store(self.node.ring_version(), Ordering::Relaxed);
        self.health.send_if_modified(|health| std::mem::replace(health, self.node.health()) != *health);
        self.drain.follow(self.node.should_drain(), self.node.is_leaving(), self.node.health());
        let now = Instant::now();
        for effect in effects {
            match effect {
                Effect::Send { to, class, mut envelope } => {
                    self.metrics.sent_to_peer();
                    self.round_trips.sent(to, &envelope.message, now);
                    if let Some(spans) = &mut self.spans {
                        spans.leaves(to, &mut envelope, now, || self.peers.name(to));
                    }
                    self.peers.send(to, class, envelope);
                }
                Effect::Reply { token, outcome } => {
                    if let Some(client) = self.clients.remove(&token) {
                        self.answer(token, client, outcome, now);
                    }
                }
                Effect::Watched { token, outcome } => {
                    self.spans.iter_mut().for_each(|spans| spans.watched(token, Some(outcome.as_ref()), now));
                    self.watchers.answer(token, outcome);
                }
                Effect::Runs { origin, op } => {
                    if let Some(spans) = &mut self.spans {
                        spans.runs(origin, op);
                    }
                }
                Effect::AdminReply { token, reply } => {
                    if let Some(to) = self.operators.remove(&token) {
                        drop(to.send(reply));
                    }
                }
                Effect::Observe(event) => self.observe(event),
                Effect::Region(effect) => self.regions.deliver(*effect),
                Effect::Connect(layout) => {
                    self.peers.connect(&layout);
                    self.regions.connect(&layout);
                }
                Effect::Halt(why) => self.halted = Some(why),
            }
        }
    }

    fn answer(&mut self, token: u64, client: Client, outcome: Outcome, now: Instant) {
        if let Some(spans) = &mut self.spans {
            spans.answered(token, &outcome, now);
        }
        self.metrics.answered(client.operation, now.saturating_duration_since(client.at), &outcome);
        outcome.iter().for_each(|reply| client.budget.answered(reply));
        client.to.send(outcome);
    }

    fn may_stop(&self) -> bool {
        self.stop_at.is_some_and(|until| (self.node.is_idle() && self.parking.is_empty()) || Instant::now() >= until)
    }

    /// Refuses the requests that are still in flight. Then it makes everything durable.
    /// Acknowledgements that waited for these syncs still leave.
    async fn finish(&mut self) {
        let now = Instant::now();
        for (token, client) in std::mem::take(&mut self.clients) {
            self.answer(token, client, Err(Failure::ShuttingDown { maybe_applied: true }), now);
        }
        let last = match self.node.finish(&mut self.store) {
            Ok(last) => last,
            Err(error) => die(&error),
        };
        // The loop only waits from here on. Whether the disk gets on, the sync thread records itself.
        self.liveness.rest();
        while self.synced < last {
            self.sync.ask();
            match tokio::time::timeout(FULL_DISK_TIMEOUT, self.sync.done()).await {
                Ok(commit) => self.on_synced(commit),
                Err(_) if matches!(self.store.headroom_for(0), Headroom::Short { .. }) => {
                    return tracing::warn!("the disk has no room for the last commit, of which nobody was told");
                }
                Err(_) => {}
            }
        }
        self.sync.close().await;
    }
}
