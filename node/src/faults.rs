//! Injects the faults of an experiment into this node. The vocabulary is in `proto/src/faults.rs`.
//!
//! # Life of a fault
//! `driftkv chaos apply` parses an experiment, checks that a quorum survives, and sends it to every node. On
//! Kubernetes, the operator does so for an annotation, after it has written the fault plan into the status.
//!
//! It arrives as `Admin.ApplyFaults` (`api/admin`). It is parsed again, its names are compared with the members,
//! and its effect on the quorum is checked together with the experiments that are already active.
//! Then `register` keeps it until its end. The other parts of the node ask for its effects:
//! - The streams to peers ask [`Faults::outgoing`] about each message, and keep delayed copies in a
//!   [`DelayLine`].
//! - The streams between regions ask the same about each message in either direction (`regions`).
//! - The readers of streams ask [`Faults::loses_incoming`], so that a cut holds at both ends.
//! - The engine waits while [`Faults::paused`] is true, and moves its clock by [`Faults::skew_ms`].
//! - The sync thread asks [`Faults::before_sync`] and [`Faults::hold_sync`].
//! - [`Faults::run`] ends experiments and pauses, and carries out crashes.
//!
//! Invariants: nothing is injected unless the node was started with `--allow-faults`. An experiment
//! is injected as a whole or refused. It ends by itself, by this node's monotonic clock, even if
//! the program that started it dies. The same seed has the same effects on each link.
//!
//! A restart forgets all experiments, so a node that `crash` has ended does not crash again.

mod delay_line;
mod disk;
mod error;
mod fate;
mod injected;
mod register;
mod schedule;
#[cfg(test)]
mod tests;

use std::{
    future,
    sync::{
        Arc, Condvar, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use driftkv_proto::{
    faults::{Experiment, Refusal},
    v1,
};
use tokio::{
    sync::{Notify, watch},
    time::{self, Instant},
};

pub use delay_line::DelayLine;
pub use error::FaultError;
pub use fate::{Copy, Fate};
use register::Register;

/// How many experiments may be active at once.
const ACTIVE_MAX: usize = 8;

/// The faults of one node. Clones share them.
#[derive(Debug, Clone)]
pub struct Faults(Arc<Shared>);

/// The nodes that an experiment may name, and the quorums that it must preserve.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Membership {
    /// The names of all members, including this node.
    pub names: Vec<String>,
    /// How many replicas a key has.
    pub n: u32,
    /// The read quorum.
    pub r: u32,
    /// The write quorum.
    pub w: u32,
}

#[derive(Debug)]
struct Shared {
    is_allowed: bool,
    /// Whether a message may meet an active fault. This copies what the register knows, so that
    /// messages need no lock.
    meets_messages: AtomicBool,
    /// Whether a sync may meet an active fault. This is a copy for the same reason.
    meets_disk: AtomicBool,
    /// How far the clock is off. This is a copy for the same reason.
    skew_ms: AtomicI64,
    active_count: AtomicUsize,
    state: Mutex<State>,
    /// Wakes a delayed sync when experiments end.
    disk_freed: Condvar,
    /// Wakes `run` when experiments begin or end.
    changed: Notify,
    paused: watch::Sender<bool>,
}

#[derive(Debug)]
struct State {
    members: Option<Membership>,
    /// The names of the other regions.
    regions: Vec<String>,
    register: Register,
}

impl Faults {
    /// The faults of the node `name`. At first there are none, and unless `is_allowed`, there never
    /// will be.
    pub fn new(name: &str, is_allowed: bool) -> Self {
        Self(Arc::new(Shared {
            is_allowed,
            meets_messages: AtomicBool::new(false),
            meets_disk: AtomicBool::new(false),
            skew_ms: AtomicI64::new(0),
            active_count: AtomicUsize::new(0),
            disk_freed: Condvar::new(),
            state: Mutex::new(State { members: None, regions: Vec::new(), register: Register::new(name) }),
            changed: Notify::new(),
            paused: watch::Sender::new(false),
        }))
    }

    /// Whether this node was started with permission to inject faults.
    pub fn is_allowed(&self) -> bool {
        self.0.is_allowed
    }

    /// Sets the members. Until then every experiment is refused, because it cannot be checked.
    pub fn set_members(&self, members: Membership) {
        self.lock().members = Some(members);
    }

    /// Sets the other regions, which an experiment may name.
    pub fn set_regions(&self, regions: Vec<String>) {
        self.lock().regions = regions;
    }

    /// Starts the experiment in `text` and returns the status of all experiments.
    ///
    /// An experiment that is still in the status does not start again, and the answer is the same
    /// as the first time. Later its id is refused.
    ///
    /// Errors: why nothing was injected. The active experiments go on unchanged.
    pub fn apply(&self, text: &str) -> Result<v1::FaultStatus, FaultError> {
        self.apply_within(text, Duration::MAX)
    }

    /// Does the same as [`Faults::apply`] for an experiment that began on other nodes earlier. It
    /// ends after `left`, or after its own duration if that is shorter.
    pub fn apply_within(&self, text: &str, left: Duration) -> Result<v1::FaultStatus, FaultError> {
        if !self.0.is_allowed {
            return Err(FaultError::NotAllowed);
        }
        let experiment = Experiment::parse(text)?;
        if let Some(why) = experiment.unsupported() {
            return Err(FaultError::Unsupported(why));
        }
        let now = Instant::now();
        let mut state = self.lock();
        self.settle(&mut state.register, now);
        if !state.register.knows(&experiment)? {
            check_quorum(&state, &experiment)?;
            state.register.start(experiment, text, left, now)?;
            self.settle(&mut state.register, now);
            self.0.changed.notify_one();
        }
        Ok(self.report(&state.register, now))
    }

    /// Ends the experiment `id` now, or all of them if `id` is empty. Returns the status of all
    /// experiments. If it has already ended, nothing changes.
    ///
    /// Errors: this node does not know the id.
    pub fn clear(&self, id: &str) -> Result<v1::FaultStatus, FaultError> {
        let now = Instant::now();
        let mut state = self.lock();
        self.settle(&mut state.register, now);
        state.register.clear(id)?;
        self.settle(&mut state.register, now);
        self.0.disk_freed.notify_all();
        self.0.changed.notify_one();
        Ok(self.report(&state.register, now))
    }

    /// The active experiments and then the ones that ended last, the newest first. Each fault has
    /// counters of what it did here.
    pub fn status(&self) -> v1::FaultStatus {
        let now = Instant::now();
        let mut state = self.lock();
        self.settle(&mut state.register, now);
        self.report(&state.register, now)
    }

    /// What happens to one message from this node to the node `to`.
    ///
    /// Cost: one relaxed load if no fault is on any link of this node. Otherwise a lock, and memory
    /// for the copies.
    pub fn outgoing(&self, to: &str) -> Fate {
        if !self.0.meets_messages.load(Ordering::Relaxed) {
            return Fate::Pass;
        }
        self.lock().register.outgoing(to, Instant::now())
    }

    /// Whether a message that came from the node `from` is lost.
    ///
    /// Both ends of a link enforce a cut, so a node that did not get the experiment cannot break
    /// it. All other faults act at the sender.
    ///
    /// Cost: the same as for [`Faults::outgoing`].
    pub fn loses_incoming(&self, from: &str) -> bool {
        if !self.0.meets_messages.load(Ordering::Relaxed) {
            return false;
        }
        self.lock().register.loses_incoming(from, Instant::now())
    }

    /// How far the engine's clock should be ahead of the real one, in milliseconds. A negative
    /// value means behind.
    ///
    /// Cost: one relaxed load. The value changes only while [`Faults::run`] runs.
    pub fn skew_ms(&self) -> i64 {
        self.0.skew_ms.load(Ordering::Relaxed)
    }

    /// How many experiments are active. The number changes only while [`Faults::run`] runs.
    /// [`Faults::status`] has their counters.
    pub fn active_count(&self) -> usize {
        self.0.active_count.load(Ordering::Relaxed)
    }

    /// How many active faults of each kind affect this node. Kinds without any are left out.
    pub fn active_kinds(&self) -> Vec<(&'static str, u64)> {
        let mut state = self.lock();
        self.settle(&mut state.register, Instant::now());
        state.register.kinds_here().into_iter().collect()
    }

    /// Whether this node should stand still. The engine processes nothing while this is true. The
    /// value changes only while [`Faults::run`] runs.
    pub fn paused(&self) -> watch::Receiver<bool> {
        self.0.paused.subscribe()
    }

    /// Ends experiments and pauses when their time is up, and begins pauses and crashes. It never
    /// returns.
    ///
    /// It calls `crash` with the text of a fault that wants the process to end now. If `crash`
    /// returns, the node goes on.
    pub async fn run(self, crash: impl Fn(&str) + Send + 'static) {
        loop {
            let (crashes, next_turn) = self.turn();
            for fault in crashes {
                crash(&fault);
            }
            let timer = async {
                match next_turn {
                    Some(at) => time::sleep_until(at).await,
                    None => future::pending().await,
                }
            };
            tokio::select! {
                () = timer => {}
                () = self.0.changed.notified() => {}
            }
        }
    }

    /// The crashes that are due, each of them once, and when to look again.
    fn turn(&self) -> (Vec<String>, Option<Instant>) {
        let now = Instant::now();
        let mut state = self.lock();
        self.settle(&mut state.register, now);
        (state.register.take_crashes(now), state.register.next_turn(now))
    }

    /// Updates the copies of what the register knows, as of `now`.
    fn settle(&self, register: &mut Register, now: Instant) {
        register.expire(now);
        self.0.meets_messages.store(register.meets_messages(), Ordering::Relaxed);
        self.0.meets_disk.store(register.meets_disk(), Ordering::Relaxed);
        self.0.skew_ms.store(register.skew_ms(), Ordering::Relaxed);
        self.0.active_count.store(register.active_count(), Ordering::Relaxed);
        let is_paused = register.is_paused(now);
        let was_changed = self.0.paused.send_if_modified(|held| std::mem::replace(held, is_paused) != is_paused);
        if was_changed {
            tracing::info!(is_paused, "a fault pauses this node, or ends its pause");
        }
    }

    fn report(&self, register: &Register, now: Instant) -> v1::FaultStatus {
        v1::FaultStatus { is_allowed: self.0.is_allowed, experiments: register.report(now) }
    }

    /// Locks the state even after a panic in another thread. At worst, one counter is then too
    /// small by one, and that is no reason to lose the experiments.
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Checks the new experiment together with the active ones, because two experiments that each
/// preserve the quorum may break it together. An experiment that disturbs no node passes in any
/// case.
fn check_quorum(state: &State, experiment: &Experiment) -> Result<(), FaultError> {
    let Membership { names, n, r, w } = state.members.as_ref().ok_or(FaultError::NoMembers)?;
    let mut regions = experiment.faults.iter().filter_map(|fault| fault.region());
    if let Some(name) = regions.find(|name| state.regions.iter().all(|known| known != name)) {
        return Err(FaultError::NoRegion { name: name.to_owned() });
    }
    let check = |experiment: &Experiment| experiment.quorum_check(names, *n as usize, *r as usize, *w as usize);
    check(experiment).map_err(|refusal| FaultError::Refused { refusal, others: Vec::new() })?;
    if experiment.disturbed(names).is_empty() {
        return Ok(());
    }
    let (others, mut faults) = state.register.active();
    faults.extend_from_slice(&experiment.faults);
    let refuse = |refusal: Refusal| FaultError::Refused { refusal, others };
    check(&Experiment { faults, ..experiment.clone() }).map_err(refuse)
}
