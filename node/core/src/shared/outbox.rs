//! Through the outbox the protocols of a node send and report. It numbers their operations, counts
//! their events, and collects the effects of the running batch.
//!
//! A protocol that is handed the outbox needs no `Node`. It can own its state, and a test can read
//! here what it wants to send.
//!
//! Invariant: an operation number is used once in the life of a data directory.
//! Not here: when an effect leaves (`node`).

use std::collections::{BTreeMap, BTreeSet};

use crate::base::id::{CommitNo, Incarnation, Process};
use crate::base::planted::{Bug, planted};
use crate::base::time::Time;
use crate::shared::effect::{Effect, Event, Failure, HealthReport, Reply};
use crate::shared::message::{Envelope, Mark, Message};
use crate::shared::operation::{Operation, Owner};
use crate::shared::rows::Rows;

/// An empty outbox keeps the room for so many effects.
const EFFECTS_KEPT: usize = 1_024;

/// When an effect may leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Release {
    /// At once, because it reveals nothing that is not synced.
    Now,
    /// When the newest commit at the end of this batch is synced.
    AfterSync,
    /// When this commit is synced.
    After(CommitNo),
}

/// What all protocols of one node share.
#[derive(Debug)]
pub(crate) struct Outbox {
    pub(crate) now: Time,
    /// The newest commit that is durable. Every message names it.
    pub(crate) synced: CommitNo,
    /// The version of this node's layout; 0 if it has none yet. Every message names it.
    pub(crate) layout_version: u64,
    /// Says by which row of the layout a request goes.
    pub(crate) rows: Rows,
    /// The newest mark of reaping that this node has taken, and the commit that holds it.
    pub(crate) mark: Mark,
    pub(crate) mark_commit: CommitNo,
    /// How well this node can work. Every message names it.
    pub(crate) health: HealthReport,
    /// How often each event has happened in this boot.
    pub(crate) counters: BTreeMap<&'static str, u64>,
    process: Process,
    last_op: u64,
    effects: Vec<(Release, Effect)>,
    /// The clients that wait for a put of which an earlier attempt may have been applied.
    unknown_outcomes: BTreeSet<u64>,
}

impl Outbox {
    /// An empty outbox for this process. `synced`: the newest commit at its start.
    pub(crate) fn new(process: Process, synced: CommitNo, now: Time) -> Outbox {
        Outbox {
            now,
            synced,
            layout_version: 0,
            rows: Rows::default(),
            mark: Mark::default(),
            mark_commit: synced,
            health: HealthReport::default(),
            counters: BTreeMap::new(),
            process,
            last_op: u64::from(process.boot) << 40,
            effects: Vec::new(),
            unknown_outcomes: BTreeSet::new(),
        }
    }

    /// Numbers an operation. There is no other way to get a number, so each operation has an owner.
    pub(crate) fn new_op(&mut self, owner: Owner) -> Operation {
        self.last_op += 1;
        owner.op(self.last_op)
    }

    /// The number that the next operation gets.
    pub(crate) fn next_op(&self) -> u64 {
        self.last_op + 1
    }

    pub(crate) fn push(&mut self, release: Release, effect: Effect) {
        self.effects.push((release, effect));
    }

    pub(crate) fn observe(&mut self, event: Event) {
        *self.counters.entry(event.counter()).or_default() += 1;
        self.push(Release::Now, Effect::Observe(event));
    }

    /// An attempt of this client's put has an unknown outcome. Whatever fails later will say so.
    pub(crate) fn mark_outcome_unknown(&mut self, token: u64) {
        self.unknown_outcomes.insert(token);
    }

    pub(crate) fn reply(&mut self, release: Release, token: u64, outcome: Result<Reply, Failure>) {
        let outcome = if self.unknown_outcomes.remove(&token) { outcome.map_err(Failure::of_retry) } else { outcome };
        self.push(release, Effect::Reply { token, outcome });
    }

    pub(crate) fn send(&mut self, release: Release, to: Incarnation, message: Message) {
        let is_stamped = message.is_stamped();
        // A mark that a crash could take back must not leave.
        let release = if is_stamped && self.synced < self.mark_commit { Release::AfterSync } else { release };
        let envelope = Envelope {
            stamp: if is_stamped { self.mark } else { Mark::default() },
            layout_version: self.layout_version,
            boot: self.process.boot,
            nonce: self.process.nonce,
            synced: CommitNo(self.synced.0 + u64::from(planted(Bug::AnnouncesUnsynced))),
            health: self.health,
            trace: None,
            row: self.rows.of(&message),
            message,
        };
        self.push(release, Effect::Send { to, class: envelope.message.class(), envelope });
    }

    /// Takes out all effects, in the order in which they were pushed.
    pub(crate) fn take(&mut self) -> impl ExactSizeIterator<Item = (Release, Effect)> {
        // The buffer stays, because effects are large and growing it in each batch would copy them.
        self.effects.shrink_to(EFFECTS_KEPT);
        self.effects.drain(..)
    }
}
