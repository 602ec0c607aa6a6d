//! Runs core's `Node` on the engine thread, makes its commits durable on a sync thread, and lets
//! everyone else in through one [`Handle`].
//!
//! The engine steps a batch of jobs, commits it and delivers the effects that core releases. It
//! steps the next batches while the last commit syncs, and the end of one sync starts the next, so
//! no timer is needed. Core decides which effects must wait for which commit (`docs/design.md`,
//! Durability).
//!
//! The handle's queue holds 8,192 jobs, and half of its places are kept for peers and operators.
//! A client beyond that limit, or beyond those of `admission`, gets `Overloaded` at once.
//!
//! Invariant: a failed sync ends the process at once, without destructors.
//! Not here: the streams between nodes (`peers`) and what clients see (`api`).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use driftkv_core::effect::{AdminReply, AdminRequest, Failure, Health, RegionInput, Reply, Request, Watch, Watched};
use driftkv_core::id::{CommitNo, Incarnation, Process};
use driftkv_core::message::{Envelope, RegionCall};
use driftkv_core::time::Time;
use driftkv_wire::traceparent::Caller;
use tokio::sync::{mpsc, oneshot, watch};

use crate::drain::Drain;
use crate::fairness::{Client, Clients, ReplyReservation, Tenant};
use crate::metrics::{Metrics, Operation};
use crate::regions;
use crate::security::Permitted;
use crate::store::monitor::Monitor;
use crate::store::volume::Volume;

mod admission;
mod engine;
mod liveness;
mod parking;
mod readers;
mod round_trips;
mod sync;
mod waiting_puts;
mod watchdog;
mod watchers;

pub use admission::Budget;
use admission::{Admission, reply_bytes};
pub use engine::{End, Engine, Parts};
pub use liveness::{Liveness, STUCK_AFTER};
pub(crate) use watchdog::Watchdog;
use watchers::Watcher;

/// How many jobs may wait for the engine.
const JOBS_MAX: usize = 8_192;
/// How many places in the queue clients leave to peers and operators. An acknowledgement must not
/// wait behind new work.
const JOBS_FOR_PEERS: usize = JOBS_MAX / 2;

/// The result of a client's request.
pub type Outcome = Result<Reply, Failure>;

/// An outcome on its way to a session, with the number of its request.
pub type Answer = (u64, Outcome, Option<ReplyReservation>);

/// Where the outcome of a client's request goes.
#[derive(Debug)]
pub enum ReplyTo {
    /// To a unary call.
    Once(oneshot::Sender<Outcome>),
    /// To a session. Its channel has capacity for every request that the session allows in flight.
    Session {
        /// The session's own number for the request.
        id: u64,
        /// The channel to the session.
        to: mpsc::Sender<Answer>,
        /// Its connection, among whose unread replies the outcome counts at once.
        client: Option<Client>,
        /// Whether the request only reads, so that its reply may be refused.
        is_read: bool,
    },
}

impl ReplyTo {
    /// Waits until a unary call is cancelled. The requests of a session never are.
    pub async fn cancelled(&mut self) {
        match self {
            ReplyTo::Once(to) => to.closed().await,
            ReplyTo::Session { .. } => std::future::pending().await,
        }
    }

    /// Hands over the outcome. It is dropped if the client has gone.
    pub fn send(self, outcome: Outcome) {
        match self {
            ReplyTo::Once(to) => drop(to.send(outcome)),
            ReplyTo::Session { id, to, client, is_read } => {
                let bytes = outcome.as_ref().map_or(0, reply_bytes);
                let may_refuse = is_read && outcome.is_ok();
                let held = client.map(|client| if may_refuse { client.reserve(bytes) } else { Ok(client.hold(bytes)) });
                drop(to.try_send(match held.transpose() {
                    Ok(held) => (id, outcome, held),
                    Err(why) => (id, Err(Failure::OverShare(why)), None),
                }));
            }
        }
    }
}

/// Something for the engine to do.
#[derive(Debug)]
pub enum Job {
    /// Run a client's request.
    Client {
        /// When the request arrived.
        at: Instant,
        /// The request.
        request: Request,
        /// What the client says about the trace of the request.
        caller: Caller,
        /// Who waits for the outcome.
        to: ReplyTo,
        /// The request's share of the bytes in flight. It is held until the outcome is known.
        budget: Budget,
    },
    /// Begin a client's watch.
    Watch {
        /// When it arrived.
        at: Instant,
        /// The watch.
        watch: Watch,
        /// What the client says about its trace.
        caller: Caller,
        /// Who waits for the answer.
        watcher: Watcher,
    },
    /// Answer an operator's request.
    Admin {
        /// The request.
        request: AdminRequest,
        /// Who waits for the reply.
        to: oneshot::Sender<AdminReply>,
    },
    /// Handle a message from another node.
    Peer {
        /// The node that sent it.
        from: Incarnation,
        /// When the message arrived.
        at: Instant,
        /// The message.
        envelope: Envelope,
    },
    /// Take note that our foreground stream to a peer is open.
    LinkUp {
        /// The peer.
        peer: Incarnation,
        /// The process that answered, from its handshake.
        process: Process,
        /// Its last synced commit, from its handshake.
        synced: CommitNo,
        /// What its program can do with layouts, from its handshake.
        level: u32,
    },
    /// Take note that our foreground stream to a peer is gone.
    LinkDown {
        /// The peer.
        peer: Incarnation,
    },
    /// Answer the call of another region.
    RegionCall {
        /// The call.
        call: Box<RegionCall>,
        /// Who waits for the reply.
        caller: regions::Caller,
    },
    /// Take what has become of our stream to another region.
    Region(Box<RegionInput>),
    /// Refuse new requests, finish those in flight, sync the last commit and end.
    Stop {
        /// When to give up on the requests that are still in flight.
        until: Instant,
    },
}

/// Core's time: the milliseconds since the process opened its store. It follows the monotonic
/// clock, plus an injected skew.
/// Invariant: it never runs backwards. When the skew gets smaller, the time stands still until the
/// real time has caught up.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    start: Instant,
    skew_ms: i64,
    floor: Time,
}

impl Clock {
    /// Starts the clock at 1 ms, so that the time 0 can mean "never".
    pub fn start() -> Clock {
        let now = Instant::now();
        let start = now.checked_sub(Duration::from_millis(1)).unwrap_or(now);
        Clock { start, skew_ms: 0, floor: Time(0) }
    }

    /// Sets how far the clock is off from now on.
    pub fn skew(&mut self, skew_ms: i64, now: Instant) {
        if skew_ms < self.skew_ms {
            self.floor = self.time(now);
        }
        self.skew_ms = skew_ms;
    }

    /// Whether a skew is set.
    pub fn is_skewed(&self) -> bool {
        self.skew_ms != 0
    }

    /// Core's time at the moment `at`.
    pub fn time(&self, at: Instant) -> Time {
        let true_ms = u64::try_from(at.saturating_duration_since(self.start).as_millis()).unwrap_or(u64::MAX);
        Time(true_ms.saturating_add_signed(self.skew_ms)).max(self.floor)
    }

    /// The wall clock when core's time was 0, by what it shows now. It changes when somebody sets the clock, or
    /// when the machine has slept.
    pub fn wall_at_zero_ms(&self) -> u64 {
        crate::config::unix_ms().saturating_sub(u64::try_from(self.start.elapsed().as_millis()).unwrap_or(0))
    }

    /// The moment at which core's time reaches `time`.
    pub fn instant(&self, time: Time) -> Instant {
        let true_ms = time.0.saturating_add_signed(self.skew_ms.saturating_neg());
        let later = self.start.checked_add(Duration::from_millis(true_ms));
        later.unwrap_or_else(|| Instant::now() + Duration::from_secs(3_600))
    }
}

/// The way into the engine for all other parts of the node. Clones share one queue.
#[derive(Clone, Debug)]
pub struct Handle {
    jobs: mpsc::Sender<Job>,
    serving: watch::Receiver<bool>,
    admission: Admission,
    clients: Clients,
    ring_version: Arc<AtomicU64>,
    health: watch::Sender<Health>,
    drain: Drain,
    liveness: Liveness,
    syncing: Liveness,
    volume: Volume,
    monitor: Monitor,
    metrics: Metrics,
}

/// The engine's end of a [`Handle`].
pub struct Inbox {
    jobs: mpsc::Receiver<Job>,
    serving: watch::Sender<bool>,
    ring_version: Arc<AtomicU64>,
    health: watch::Sender<Health>,
    drain: Drain,
    liveness: Liveness,
    syncing: Liveness,
    volume: Volume,
    monitor: Monitor,
    metrics: Metrics,
}

impl Handle {
    /// Makes a handle and the inbox that it fills.
    pub fn new() -> (Handle, Inbox) {
        Handle::with_in_flight_max(usize::MAX)
    }

    /// The same for an engine that takes so many requests at a time.
    pub fn with_in_flight_max(in_flight_max: usize) -> (Handle, Inbox) {
        let (jobs, inbox) = mpsc::channel(JOBS_MAX);
        let (state, serving) = watch::channel(false);
        let handle = Handle {
            jobs,
            serving,
            admission: Admission::new(in_flight_max.min(JOBS_MAX - JOBS_FOR_PEERS)),
            clients: Clients::default(),
            ring_version: Arc::default(),
            health: watch::Sender::default(),
            drain: Drain::default(),
            liveness: Liveness::default(),
            syncing: Liveness::default(),
            volume: Volume::default(),
            monitor: Monitor::default(),
            metrics: Metrics::default(),
        };
        let Handle { ring_version, health, drain, liveness, syncing, volume, monitor, metrics, .. } = handle.clone();
        (
            handle,
            Inbox {
                jobs: inbox,
                serving: state,
                ring_version,
                health,
                drain,
                liveness,
                syncing,
                volume,
                monitor,
                metrics,
            },
        )
    }

    /// Hands over a client's request without waiting.
    ///
    /// Errors: too much is queued already, or the engine has ended. Nothing was done.
    pub fn ask(&self, request: Permitted, caller: Caller, to: ReplyTo) -> Result<(), Failure> {
        let (request, tenant) = request.into_parts();
        let (operation, is_retry) = (Operation::from_request(&request), request.is_retry());
        self.hand_over(request, tenant, caller, to)
            .map_err(|failure| if is_retry { failure.of_retry() } else { failure })
            .inspect_err(|failure| self.metrics.refused(operation, failure))
    }

    fn hand_over(&self, request: Request, tenant: Option<Tenant>, caller: Caller, to: ReplyTo) -> Result<(), Failure> {
        let budget = self.admission.take(&request, tenant)?.ok_or_else(|| overloaded(self.queued()))?;
        self.enqueue(Job::Client { at: Instant::now(), request, caller, to, budget })
    }

    /// Queues a client's job, unless only the places of peers are left.
    fn enqueue(&self, job: Job) -> Result<(), Failure> {
        if self.jobs.capacity() <= JOBS_FOR_PEERS && !self.jobs.is_closed() {
            return Err(overloaded(self.queued()));
        }
        self.jobs.try_send(job).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => overloaded(JOBS_MAX),
            mpsc::error::TrySendError::Closed(_) => Failure::ShuttingDown { maybe_applied: false },
        })
    }

    /// Hands over a client's request and waits for the outcome. If the engine ends without an
    /// answer, the error says that a put may have been applied.
    async fn client(&self, request: Permitted, caller: Caller) -> Outcome {
        let is_put = request.is_put();
        let (to, outcome) = oneshot::channel();
        self.ask(request, caller, ReplyTo::Once(to))?;
        outcome.await.unwrap_or(Err(Failure::ShuttingDown { maybe_applied: is_put }))
    }

    /// Hands over a watch and waits for its answer. Dropping the future ends the watch within a second or two.
    pub async fn watch(&self, watch: Permitted<Watch>, caller: Caller) -> Result<Watched, Failure> {
        let ((watch, tenant), (to, outcome)) = (watch.into_parts(), oneshot::channel());
        let queued = self.admission.take_watch(tenant).and_then(|place| {
            self.enqueue(Job::Watch { at: Instant::now(), watch, caller, watcher: Watcher { to, _place: place } })
        });
        queued.inspect_err(|failure| self.metrics.watch_ended(Some(Err(failure))))?;
        outcome.await.unwrap_or(Err(Failure::ShuttingDown { maybe_applied: false }))
    }

    /// Hands over an operator's request and waits for the reply. `None` means that the engine has
    /// ended.
    pub async fn admin(&self, request: AdminRequest) -> Option<AdminReply> {
        let (to, reply) = oneshot::channel();
        self.jobs.send(Job::Admin { request, to }).await.ok()?;
        reply.await.ok()
    }

    /// Hands over any other job, and waits for a place in the queue. Returns false if the engine
    /// has ended.
    pub async fn send(&self, job: Job) -> bool {
        self.jobs.send(job).await.is_ok()
    }

    /// The metrics that this node records.
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// The last version of the layout that did more than evict, or 0. Clients fetch the ring when it rises.
    pub fn ring_version(&self) -> u64 {
        self.ring_version.load(Ordering::Relaxed)
    }

    /// How well the node can work. This needs no answer of the engine.
    pub fn health(&self) -> Health {
        *self.health.borrow()
    }

    /// Whether the node sends its clients to others.
    pub fn drain(&self) -> &Drain {
        &self.drain
    }

    /// How many jobs wait for the engine.
    pub fn queued(&self) -> usize {
        JOBS_MAX - self.jobs.capacity()
    }

    /// Whether this node takes requests. The receiver sees every change, and it closes when the
    /// engine ends.
    pub fn serving(&self) -> watch::Receiver<bool> {
        self.serving.clone()
    }

    /// Whether the engine's loop still makes progress.
    pub fn liveness(&self) -> &Liveness {
        &self.liveness
    }

    /// Whether the sync thread still gets on.
    pub fn syncing(&self) -> &Liveness {
        &self.syncing
    }

    /// Whether the engine runs and its loop makes progress.
    pub fn is_alive(&self) -> bool {
        self.serving.has_changed().is_ok() && !self.liveness.is_stuck()
    }

    /// Whether this node takes client requests, its disk keeps up with them, and it is not about to fail them.
    pub fn is_ready(&self) -> bool {
        self.is_alive() && !self.syncing.is_stuck() && *self.serving.borrow() && !self.drain.is_urgent()
    }

    /// The connections of the client port.
    pub fn clients(&self) -> &Clients {
        &self.clients
    }

    /// The volume with the data directory.
    pub fn volume(&self) -> &Volume {
        &self.volume
    }

    /// The figures of the log and of its buckets.
    pub fn monitor(&self) -> &Monitor {
        &self.monitor
    }
}

fn overloaded(waiting: usize) -> Failure {
    Failure::Overloaded { in_flight: u32::try_from(waiting).unwrap_or(u32::MAX) }
}

impl Inbox {
    /// The next job. Tests use it to play the engine.
    #[cfg(test)]
    pub async fn next(&mut self) -> Option<Job> {
        self.jobs.recv().await
    }

    /// Sets whether requests are taken. Tests use it to play the engine.
    #[cfg(test)]
    pub fn serves(&self, is_serving: bool) {
        self.serving.send_replace(is_serving);
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::{Clock, Time};

    #[test]
    fn a_skewed_clock_jumps_ahead_stands_still_and_never_runs_back() {
        let begin = Instant::now();
        let mut clock = Clock { start: begin, skew_ms: 0, floor: Time(0) };
        let at = |ms| begin + Duration::from_millis(ms);
        clock.skew(5_000, at(100));
        assert_eq!((clock.time(at(100)), clock.instant(Time(5_200))), (Time(5_100), at(200)));
        clock.skew(2_000, at(200));
        assert_eq!((clock.time(at(200)), clock.time(at(3_200))), (Time(5_200), Time(5_200)));
        assert_eq!((clock.time(at(3_201)), clock.instant(Time(5_201))), (Time(5_201), at(3_201)));
        clock.skew(-1_000, at(4_000));
        assert_eq!((clock.time(at(7_000)), clock.time(at(8_000))), (Time(6_000), Time(7_000)));
        clock.skew(0, at(8_000));
        assert_eq!(clock.time(at(8_000)), Time(8_000));
    }
}
