//! What all protocols of a node share, and the general questions that they ask of it. A protocol that
//! borrows [`Shared`] needs no `Node`, so it can own its state.
//!
//! - `message`: each protocol, with arrows
//! - `effect`: every input and every effect
//! - `outbox`, `operation`: what every protocol sends and reports through, and whose each operation is
//! - `standing`, `members`, `partitions`, `peers`: whether this node may serve, who else is there, who owns
//!   what, and who is reachable
//! - `health`: who can work, and who gets a job
//! - `features`: what the releases of the other members and regions can do
//! - `learned`: what this node remembers of them on its disk
//! - `clocks`, `caches`: which time the members agree on, and what is evicted
//! - `large_keys`: which keys are near a limit
//! - `paged`: which large keys are in memory
//! - `links`: which other regions answer
//! - `respond`, `pace`: how requests are answered, and how fast
//! - `rows`, `forwarded`: by which row of the layout a request goes, and the bytes of a forwarded one
//!
//! Invariant: nothing here calls a protocol.

mod caches;
pub(crate) mod clocks;
pub mod effect;
mod features;
pub(crate) mod forwarded;
mod health;
mod large_keys;
pub(crate) mod learned;
pub(crate) mod links;
mod members;
pub mod message;
pub(crate) mod operation;
pub(crate) mod outbox;
pub(crate) mod pace;
pub(crate) mod paged;
mod partitions;
pub(crate) mod peers;
mod respond;
pub(crate) mod rows;
mod standing;

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::base::id::{CommitNo, Incarnation, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::settings::Settings;
use crate::base::store::{RecordId, Store};
use crate::base::time::Time;
use crate::base::timers::Timers;
use crate::placement::layout::{Layout, Leader};
use crate::placement::ring::Ring;
use caches::CacheActivity;
use clocks::ClockReading;
use effect::{BackupHold, Effect, Origin};
use health::HealthMonitor;
use large_keys::LargeKeys;
use learned::Learned;
use links::Links;
use operation::Operation;
use outbox::{Outbox, Release};
use pace::Pace;
use peers::Peers;

/// The part of a node that belongs to no single protocol.
pub(crate) struct Shared {
    pub(crate) settings: Settings,
    pub(crate) outbox: Outbox,
    pub(crate) peers: Peers,
    pub(crate) monitor: HealthMonitor,
    pub(crate) links: Links,
    pub(crate) learned: Learned,
    pub(crate) clocks: BTreeMap<Incarnation, ClockReading>,
    pub(crate) caches: BTreeMap<String, CacheActivity>,
    /// How many transactions have popped in each bucket that other regions share.
    pub(crate) shared_pops: BTreeMap<Bytes, u64>,
    /// The protocol level that a write has missed in the layout (`features`).
    wanted_level: u32,
    pub(crate) layout: Option<Layout>,
    pub(crate) ring: Option<Ring>,
    /// [`Layout::ring_version`].
    pub(crate) ring_version: u64,
    pub(crate) timers: Timers<Operation>,
    /// Operations that read or wrote the store in this batch. They must not answer before the
    /// commit that they name is synced, or else that of the batch.
    pub(crate) opened: Vec<(Operation, Option<CommitNo>)>,
    /// The commit that holds the layout.
    pub(crate) layout_commit: CommitNo,
    /// The commit that holds the boot count. Nothing leaves before it is synced.
    pub(crate) boot_commit: CommitNo,
    pub(crate) pace: Pace,
    large_keys: LargeKeys,
    pub(crate) paged: paged::PagedCache,
    pub(crate) has_passed_fence: bool,
    /// Whether this node is shutting down, and takes no more requests.
    pub(crate) is_stopping: bool,
    /// The backup that keeps this node from deleting anything (`backup`).
    pub(crate) hold: Option<BackupHold>,
    /// Whether this node is not at the address of its member. It may be a copy.
    pub(crate) is_displaced: bool,
    /// Why this incarnation must not serve again (`fence`).
    pub(crate) halted: Option<String>,
    /// The leader that this node has chosen without a vote (`lead/unvoted`).
    pub(crate) unvoted: Option<Leader>,
    /// The partitions to delete, each with the key at which that goes on (`rebalancing/cleanup`).
    pub(crate) leftovers: BTreeMap<PartitionId, Bytes>,
}

impl Shared {
    /// The state at the start of a boot, before the layout is read.
    pub(crate) fn new(settings: Settings, outbox: Outbox, peers: Peers) -> Shared {
        Shared {
            settings,
            outbox,
            peers,
            monitor: HealthMonitor::default(),
            links: Links::default(),
            learned: Learned::default(),
            clocks: BTreeMap::new(),
            caches: BTreeMap::new(),
            shared_pops: BTreeMap::new(),
            wanted_level: 0,
            layout: None,
            ring: None,
            ring_version: 0,
            timers: Timers::default(),
            opened: Vec::new(),
            layout_commit: CommitNo(0),
            boot_commit: CommitNo(u64::MAX),
            pace: Pace::default(),
            large_keys: LargeKeys::default(),
            paged: Default::default(),
            has_passed_fence: false,
            is_stopping: false,
            hold: None,
            is_displaced: false,
            halted: None,
            unvoted: None,
            leftovers: BTreeMap::new(),
        }
    }

    pub(crate) fn me(&self) -> Incarnation {
        self.settings.incarnation
    }

    /// The time of the running step.
    pub(crate) fn now(&self) -> Time {
        self.outbox.now
    }

    /// The wall clock, in milliseconds since 1970. Values expire by it, and no other promise rests on it.
    pub(crate) fn wall_ms(&self) -> u64 {
        self.settings.wall_at_zero_ms.saturating_add(self.now().0)
    }

    /// How far another wall clock is at least ahead, or behind if negative. It has shown `wall_ms` at some time since
    /// `asked_at`, so a slow answer is never taken for a wrong clock.
    pub(crate) fn clock_offset_ms(&self, asked_at: Time, wall_ms: u64) -> i64 {
        let nearest = wall_ms.clamp(self.wall_ms().saturating_sub(asked_at.until(self.now())), self.wall_ms());
        wall_ms.wrapping_sub(nearest) as i64
    }

    pub(crate) fn deadline(&self, at: Time, timeout_ms: u32) -> Time {
        let timeout = if timeout_ms == 0 { self.settings.timeout_ms } else { timeout_ms };
        at.plus(u64::from(timeout.min(self.settings.timeout_ms_max)))
    }

    /// Until when a request with this deadline waits for a damaged record. Its client must still hear why it fails.
    pub(crate) fn healing_deadline(&self, deadline: Time) -> Time {
        self.now().plus(self.settings.replica_timeout_ms.min(self.now().until(deadline) / 2))
    }

    /// The time left for a message, in milliseconds. It is at least 1, because 0 means no limit.
    pub(crate) fn remaining(&self, deadline: Time) -> u32 {
        u32::try_from(self.now().until(deadline)).unwrap_or(u32::MAX).max(1)
    }

    pub(crate) fn is_expired(&self, at: Time, remaining_ms: u32) -> bool {
        remaining_ms > 0 && at.plus(u64::from(remaining_ms)) < self.now()
    }

    /// A number that differs from node to node, from boot to boot, and with `number`.
    pub(crate) fn mixed(&self, number: u64) -> u64 {
        let bytes = [self.settings.seed ^ self.me().0, number].map(u64::to_be_bytes);
        twox_hash::XxHash3_64::oneshot(bytes.as_flattened())
    }

    /// Notes that `op` read or wrote the store in this batch. Its answer and its local
    /// acknowledgement then wait for the commit of the batch.
    pub(crate) fn opened_in_batch(&mut self, op: Operation) {
        self.opened.push((op, None));
    }

    /// The commit that must be synced before a read may show the record `id`, or that it is absent. The layout counts,
    /// because it says who owns the record and what of it is evicted.
    pub(crate) fn read_gate(&self, store: &dyn Store, id: RecordId) -> CommitNo {
        let record = if planted(Bug::ReadSkipsItsSync) { CommitNo(0) } else { store.last_change(id) };
        if planted(Bug::ReadSkipsLayoutSync) { record } else { record.max(self.layout_commit) }
    }

    /// Whether the commit that an operation read from, or wrote in, is synced. Only then may it
    /// answer. So an operation on a disk that stalls fails at its deadline.
    pub(crate) fn is_synced(&self, gate: Option<CommitNo>) -> bool {
        gate.is_some_and(|gate| gate <= self.outbox.synced || planted(Bug::EffectBeforeSync))
    }

    /// Reports that the messages of `op` serve `origin`, if tracing is on.
    pub(crate) fn runs(&mut self, origin: Origin, op: u64) {
        if self.settings.is_traced && matches!(origin, Origin::Client(_) | Origin::Forwarded { .. }) {
            self.outbox.push(Release::Now, Effect::Runs { origin, op });
        }
    }
}
