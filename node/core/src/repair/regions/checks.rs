//! A reader that is not the sender of a partition asks the sender what has become of its pending keys. So a value
//! crosses once. It sends a key itself if the sender cannot confirm it, for example because the key is never at rest.
//!
//! Invariant: a key is only called delivered by a reader that has nothing pending for it, and that holds the same state
//! or has had it confirmed.

use std::collections::BTreeMap;

use super::backlog::{Pending, clock};
use super::partner::{Partner, sender_at};
use crate::base::id::Incarnation;
use crate::base::store::{RecordId, Store};
use crate::base::time::Time;
use crate::data::index::walk;
use crate::repair::healing::partition_at;
use crate::shared::Shared;
use crate::shared::message::{Checked, Fingerprint, Message, Relay, RelayKind};
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;

/// The most keys that one step looks at.
const STEP_KEYS: usize = 2_048;
/// Keys are gathered for this part of an interval.
const GATHER_SHARE: u64 = 10;
/// After so many intervals, a key is sent by any reader that has it pending.
const TAKE_OVER_INTERVALS: u64 = 3;

/// The questions about the keys for one region.
#[derive(Debug, Default)]
pub(super) struct Checks {
    open: BTreeMap<u64, Check>,
    check_at: Time,
    /// Whether the last step has left keys that were due.
    has_more: bool,
}

#[derive(Debug)]
struct Check {
    asked_at: Time,
    /// The same by the clock of the backlog.
    read_at: Time,
    keys: Vec<(RecordId, u64)>,
}

impl Partner {
    pub(super) fn next_check(&self) -> Option<Time> {
        self.backlog.next_due().filter(|_| self.checks.open.is_empty()).map(|due| due.max(self.checks.check_at))
    }

    /// Looks at the waiting keys that are due.
    pub(super) fn check(&mut self, store: &dyn Store, shared: &mut Shared) {
        let now = shared.now();
        let late = self.checks.open.iter().filter(|(_, check)| check.asked_at.until(now) >= shared.region_timeout_ms());
        for op in late.map(|(op, _)| *op).collect::<Vec<_>>() {
            self.on_checked(store, shared, op, &[]);
        }
        if self.next_check().is_none_or(|at| now < at) {
            return;
        }
        let mut asked: BTreeMap<Incarnation, Vec<(RecordId, u64)>> = BTreeMap::new();
        for _ in 0..STEP_KEYS {
            let Some((id, pending)) = self.backlog.take_due(now) else { break };
            match sender_at(shared, id).zip(store.entry(id)) {
                None => self.backlog.end(id),
                Some(_) if pending.rests > 0 => {
                    self.backlog.change(id, |pending| pending.rests -= 1);
                    self.postpone(shared, id);
                }
                Some((sender, _)) if sender == shared.me() || pending.is_taken_over => self.backlog.send(id, false),
                Some((sender, entry)) => asked.entry(sender).or_default().push((id, entry.description.item_hash)),
            }
        }
        self.checks.has_more = self.backlog.next_due().is_some_and(|due| due <= now);
        // In a cut the keys are many, and it is unlikely that the sender can do more than this node.
        let share = if shared.live_link(self.id).is_some() { GATHER_SHARE } else { 1 };
        self.checks.check_at = now.plus(shared.settings.region_interval_ms / share);
        for (sender, keys) in asked {
            let records =
                keys.iter().map(|(id, item_hash)| Fingerprint { position: id.position, item_hash: *item_hash });
            let op = shared.outbox.new_op(Owner::Region).number;
            let kind = RelayKind::Check(layout_version(shared), records.collect());
            shared.outbox.send(Release::Now, sender, Message::Relay(Relay { op, region: self.id, kind }));
            self.checks.open.insert(op, Check { asked_at: now, read_at: clock(shared), keys });
        }
    }

    pub(super) fn on_checked(&mut self, store: &dyn Store, shared: &Shared, op: u64, answers: &[Checked]) {
        let Some(check) = self.checks.open.remove(&op) else { return };
        self.syncs.resume(shared.now());
        let delivered = answers.iter().filter(|answer| **answer == Checked::Delivered).count();
        if self.checks.has_more && delivered * 2 > check.keys.len() {
            self.checks.check_at = shared.now();
        }
        for (key, answer) in
            check.keys.into_iter().zip(answers.iter().copied().chain(std::iter::repeat(Checked::Unknown)))
        {
            let Some(pending) = self.backlog.get(key.0) else { continue };
            if answer == Checked::Delivered {
                self.confirm(store, shared, key, check.read_at);
            } else if pending.is_taken_over || (answer == Checked::Unknown && self.may_take_over(shared, pending)) {
                self.backlog.change(key.0, |pending| pending.is_taken_over = true);
                self.backlog.send(key.0, false);
            } else {
                self.postpone(shared, key.0);
            }
        }
    }

    /// No answer to an open question counts.
    pub(super) fn fail_checks(&mut self, store: &dyn Store, shared: &Shared) {
        while let Some(op) = self.checks.open.keys().next().copied() {
            self.on_checked(store, shared, op, &[]);
        }
    }

    /// After a cut, the sender's own link may return a little later than this one.
    fn may_take_over(&self, shared: &Shared, pending: Pending) -> bool {
        let is_steady = shared
            .live_link(self.id)
            .is_some_and(|link| link.steady_since.until(shared.now()) >= shared.region_timeout_ms());
        is_steady && pending.since.until(clock(shared)) >= TAKE_OVER_INTERVALS * shared.settings.region_interval_ms
    }

    /// What has become of a record that another reader holds.
    fn fate(&self, store: &dyn Store, shared: &Shared, Fingerprint { position, item_hash }: Fingerprint) -> Checked {
        let (partition, link) = (partition_at(shared, position), shared.live_link(self.id));
        let is_syncing = self.syncs.covers(partition, position);
        if self.confirmed.contains(item_hash) && !is_syncing && !self.backlog.has_at(position) {
            return Checked::Delivered;
        }
        let entries = walk(store, position..=position);
        let Some(entry) = entries.max_by_key(|entry| entry.description.item_hash == item_hash) else {
            return Checked::Unknown;
        };
        if entry.is_damaged || !shared.is_primary(partition, shared.me()) {
            return Checked::Unknown;
        }
        // A key that is confirmed again and again may never be at rest when the other reader asks.
        let waits_its_turn = |pending: Pending| {
            let usual_ms = shared.settings.region_interval_ms + 2 * link.map_or(0, |link| link.round_trip_ms);
            !pending.is_busy && (pending.class.is_of_sync || pending.since.until(clock(shared)) >= usual_ms)
        };
        // No answer comes while a large state crosses a slow link. Further copies would only slow it down.
        let is_sending = link.is_some() || !self.calls.is_idle();
        match (self.backlog.get(entry.id), is_syncing) {
            (None, false) if entry.description.item_hash == item_hash => Checked::Delivered,
            (None, true) if is_sending => Checked::Pending,
            (Some(pending), _) if is_sending && waits_its_turn(pending) => Checked::Pending,
            _ => Checked::Unknown,
        }
    }
}

/// Answers a reader that asks under `version`. Under another one, the two may not share the same buckets yet.
pub(super) fn answer(
    partner: Option<&Partner>,
    store: &dyn Store,
    shared: &Shared,
    version: u64,
    records: &[Fingerprint],
) -> Vec<Checked> {
    let partner = partner.filter(|_| version == layout_version(shared));
    records
        .iter()
        .map(|record| partner.map_or(Checked::Pending, |partner| partner.fate(store, shared, *record)))
        .collect()
}

fn layout_version(shared: &Shared) -> u64 {
    shared.layout.as_ref().map_or(0, |layout| layout.version)
}
