//! One simulated machine: a node while it runs, its disk, its clock, and the inputs that wait for
//! the next step.
//! Clocks differ between machines, jump forward and stand still. They never run backward, because a
//! monotonic clock does not.

use std::collections::BTreeSet;

use driftkv_core::buckets::Bucket;
use driftkv_core::effect::{Effect, Input};
use driftkv_core::id::CommitNo;
use driftkv_core::node::{Node, Settings};
use driftkv_core::time::Time;

use super::disk::{Disk, Write};
use super::timers::Timer;

/// The clock of one machine.
#[derive(Clone, Copy, Debug, Default)]
pub struct Clock {
    ahead: u64,
    stopped_at: Option<Time>,
    /// Whether it has ever stood still. What the node measured then is shorter than it was.
    pub has_stopped: bool,
}

impl Clock {
    /// The time that this clock shows when the clock of the world shows `now`.
    pub fn read(&self, now: Time) -> Time {
        self.stopped_at.unwrap_or_else(|| now.plus(self.ahead))
    }

    /// Moves the clock forward.
    pub fn jump(&mut self, ms: u64) {
        self.ahead += ms;
        self.stopped_at = self.stopped_at.map(|at| at.plus(ms));
    }

    /// Stops the clock.
    pub fn stop(&mut self, now: Time) {
        self.stopped_at.get_or_insert(now.plus(self.ahead));
        self.has_stopped = true;
    }

    /// Lets the clock run again. It jumps to the time that it would show without the stop.
    pub fn go(&mut self) {
        self.stopped_at = None;
    }
}

/// One machine.
#[derive(Default)]
pub struct Machine {
    /// The index of its cluster.
    pub cluster: usize,
    /// When the node gets its next tick.
    pub timer: Timer,
    /// The node, or `None` while it is down.
    pub node: Option<Node>,
    /// The disk. A crash keeps its synced commits.
    pub disk: Disk,
    /// How many times the node was started.
    pub boot: u32,
    /// The clock.
    pub clock: Clock,
    /// The inputs that wait for the next step.
    pub inbox: Vec<Input>,
    /// Whether a step is already scheduled.
    pub has_step: bool,
    /// Whether the node is paused. A paused node neither steps nor ticks, and everything that
    /// arrives waits.
    pub is_paused: bool,
    /// Whether the node still runs a release that cannot change the layout.
    pub is_old: bool,
    /// The level that its handshakes name, if a script has chosen one.
    pub level: Option<u32>,
    /// The settings of its bucket, in runs with maps or regions.
    pub bucket: Bucket,
    /// How much longer each sync takes than usual.
    pub sync_delay_ms: u64,
    /// When the slow syncs that are running or waiting will have ended.
    pub syncs_end_at: Time,
    /// Whether no sync ends.
    pub is_stalled: bool,
    /// Whether the node has said that it may be switched off, or that it must never serve again.
    pub is_spent: bool,
    /// Whether the machine is gone for good.
    pub is_gone: bool,
    /// The disk as it was before the running boot.
    pub snapshot: Disk,
    /// The node whose disk this one has from a backup.
    pub restored_from: Option<usize>,
    /// The nodes to which this node believes it has a link.
    pub links: BTreeSet<usize>,
    /// The newest commit that was synced, if the node does not know of it yet. This happens while
    /// the node is paused.
    pub unreported: Option<CommitNo>,
}

impl Machine {
    /// Starts the node and syncs the record of its boot before the node serves. Returns the writes
    /// that became durable, and the effects that may now leave.
    pub fn start(&mut self, settings: Settings, now: Time) -> (Vec<Write>, Vec<Effect>) {
        self.snapshot = self.disk.clone();
        let mut node = Node::open(settings, &mut self.disk, self.clock.read(now)).expect("the store opens");
        let commit = driftkv_core::store::Store::last_commit(&self.disk);
        let durable = self.disk.sync_to(commit);
        let effects = node.synced(commit);
        self.node = Some(node);
        self.boot += 1;
        self.is_paused = false;
        (durable, effects)
    }

    /// Stops the node and loses its memory. The first `keep` unsynced commits survive.
    pub fn crash(&mut self, keep: usize) -> Vec<Write> {
        self.node = None;
        self.forget();
        self.disk.crash(keep)
    }

    /// Shuts the node down cleanly. All commits are synced. No further effect leaves the node.
    pub fn stop(&mut self) -> Vec<Write> {
        let Some(mut node) = self.node.take() else { return Vec::new() };
        let commit = node.finish(&mut self.disk).expect("the store works");
        self.forget();
        self.disk.sync_to(commit)
    }

    fn forget(&mut self) {
        self.timer = Timer::default();
        self.inbox.clear();
        self.links.clear();
        self.unreported = None;
        self.is_stalled = false;
    }
}
