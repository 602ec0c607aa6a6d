//! All that this node keeps for one region with which it exchanges buckets, and what makes a key pending for it.
//!
//! Invariant: a change that finds no room in the backlog begins a full sync in the same commit. So no write is refused
//! and none is forgotten.

mod upkeep;

use std::collections::{BTreeMap, BTreeSet};

use super::backlog::{Backlog, Class, Form, Pending, clock};
use super::checks::Checks;
use super::full_sync::FullSyncs;
use super::labels_of;
use super::sender::Calls;
use crate::base::id::{Incarnation, PartitionId, RegionId};
use crate::base::planted::{Bug, planted};
use crate::base::recent::Recent;
use crate::base::store::{RecordId, Store};
use crate::base::time::Time;
use crate::data::index::walk;
use crate::placement::layout::Layout;
use crate::repair::healing::partition_at;
use crate::serve::replica::Cause;
use crate::shared::Shared;
use crate::shared::message::{Progress, SyncReasons};
pub(super) use upkeep::Upkeep;

/// One linked region.
#[derive(Debug, Default)]
pub(super) struct Partner {
    pub(super) id: RegionId,
    pub(super) name: String,
    /// What the index calls the buckets that are exchanged with it.
    pub(super) labels: BTreeSet<u32>,
    pub(super) backlog: Backlog,
    /// How many keys of one class may be pending.
    pub(super) keys_max: usize,
    pub(super) syncs: FullSyncs,
    /// The reasons for which they were last begun.
    pub(super) reasons: SyncReasons,
    /// The partition at which full syncs go on.
    pub(super) sync_turn: PartitionId,
    /// Whether the log takes what a full sync writes.
    pub(super) has_log_space: bool,
    pub(super) calls: Calls,
    pub(super) checks: Checks,
    /// The item hashes that the region has lately confirmed to this node. They answer most checks without the index.
    pub(super) confirmed: Recent<u64>,
    /// When this node has last coordinated a write or got a hint, by the clock of the backlog. It begins with this
    /// boot, because nobody knows who has written the keys that were pending before.
    written_at: Time,
}

/// The node that sends the keys of a partition, or `None` if this one does not read it.
pub(super) fn sender_of(shared: &Shared, partition: PartitionId) -> Option<Incarnation> {
    let readers = shared.ring.as_ref()?.primaries(partition);
    let present = readers.iter().copied().filter(|reader| shared.is_present(*reader));
    shared
        .healthiest(present.take(if planted(Bug::SickSenderStays) { 1 } else { usize::MAX }))
        .filter(|_| readers.contains(&shared.me()))
}

/// The same for the partition of a record.
pub(super) fn sender_at(shared: &Shared, id: RecordId) -> Option<Incarnation> {
    sender_of(shared, partition_at(shared, id.position))
}

/// Gives each linked region of the layout a partner. Returns those that the layout no longer names.
pub(super) fn follow_layout(
    partners: &mut BTreeMap<RegionId, Partner>,
    store: &dyn Store,
    shared: &Shared,
) -> Vec<Partner> {
    let mut before = std::mem::take(partners);
    let Some(regions) = shared.regions() else { return Vec::new() };
    for (name, id) in regions.partners() {
        let keys_max = shared.settings.pending_keys_max / 2;
        let partner = before.remove(&id).unwrap_or_else(|| Partner {
            id,
            keys_max,
            confirmed: Recent::new(shared.mixed(id.0)),
            written_at: clock(shared),
            reasons: shared.learned.region(id).syncs,
            ..Partner::default()
        });
        partners
            .insert(id, Partner { name: name.clone(), labels: labels_of(store, regions.buckets_of(name)), ..partner });
    }
    before.into_values().collect()
}

impl Partner {
    /// Begins the full syncs for the buckets and partitions that are new since the layout `before`.
    pub(super) fn begin_syncs(&mut self, shared: &Shared, before: Option<&Layout>) {
        let (Some(regions), Some(ring)) = (shared.regions(), &shared.ring) else { return };
        let was_linked = |bucket: &String| {
            before.is_some_and(|before| {
                before.regions.partners_of(bucket.as_bytes()).any(|partner| partner.id == self.id)
            })
        };
        let is_first = !regions.buckets_of(&self.name).all(was_linked);
        for partition in ring.owned_by(shared.me()).iter().copied() {
            let was_read = before
                .is_some_and(|before| before.row(partition).iter().any(|slot| slot.reader() == Some(shared.me())));
            if (is_first && !planted(Bug::NoFullSyncAtLink)) || (!was_read && !planted(Bug::NoFullSyncAfterMove)) {
                self.syncs.begin(partition, 0, clock(shared), is_first);
            }
        }
    }

    /// The record `id` has changed. Only the write of a client is sent at once, because the region may get any other
    /// from somebody else.
    pub(super) fn note_write(&mut self, shared: &Shared, id: RecordId, cause: Cause) {
        let Some(sender) = sender_at(shared, id) else {
            return self.backlog.change(id, |pending| pending.may_differ = true);
        };
        let (is_own, is_fresh) = (sender == shared.me(), matches!(cause, Cause::Client | Cause::Replicated));
        if cause == Cause::Client {
            self.note_own_write(shared);
        }
        if let Some(pending) = self.backlog.get(id) {
            self.backlog.change(id, |pending| pending.may_differ = true);
            if is_own && is_fresh && pending.form == Form::Hash {
                self.backlog.change(id, |pending| pending.form = Form::Fresh);
                self.backlog.hurry(id, false);
            }
            return;
        }
        let class = Class { is_own, is_of_sync: false };
        if self.backlog.count(class) >= self.keys_max {
            if !planted(Bug::FullBacklogForgets) {
                self.syncs.begin(partition_at(shared, id.position), id.position, clock(shared), false);
            }
            return;
        }
        let pending = Pending::new(clock(shared), class, if is_own && is_fresh { Form::Fresh } else { Form::Hash });
        // The region from which a state has come sends it to all others itself, and gets the time for that.
        let waits = !is_own || matches!(cause, Cause::Region { .. });
        self.backlog.enqueue(id, pending, waits.then(|| shared.now().plus(shared.settings.region_interval_ms)));
    }

    /// Any key that is pending now may have been written by a client of this region.
    pub(super) fn note_own_write(&mut self, shared: &Shared) {
        self.written_at = clock(shared);
    }

    /// The region has sent less than the record `id` holds. If that has changed nothing, the sender of the partition
    /// does not notice, and would call the key delivered. So this node sends it.
    pub(super) fn send_back(&mut self, shared: &Shared, id: RecordId, is_changed: bool) {
        let was_pending = self.backlog.get(id).is_some();
        self.note_write(shared, id, Cause::Repair);
        if !is_changed && !was_pending && !planted(Bug::OnlySenderSendsBack) {
            self.backlog.change(id, |pending| pending.is_taken_over = true);
        }
    }

    /// The region asks for the records at these positions.
    pub(super) fn on_want(&mut self, store: &dyn Store, shared: &Shared, positions: &[u64]) {
        for entry in positions.iter().flat_map(|position| walk(store, *position..=*position)) {
            if self.labels.contains(&entry.id.label) {
                self.note_write(shared, entry.id, Cause::Repair);
            }
        }
    }

    /// Puts a taken key back for an interval.
    pub(super) fn postpone(&mut self, shared: &Shared, id: RecordId) {
        self.backlog.wait(id, Some(shared.now().plus(shared.settings.region_interval_ms)));
    }

    /// The region has the state with this item hash, which this node had at the time `since`.
    pub(super) fn confirm(
        &mut self,
        store: &dyn Store,
        shared: &Shared,
        (id, item_hash): (RecordId, u64),
        since: Time,
    ) {
        let is_same = self.backlog.get(id).is_none_or(|pending| !pending.may_differ)
            || store.entry(id).is_none_or(|entry| entry.description.item_hash == item_hash);
        if is_same || planted(Bug::ConfirmationEndsNewerState) {
            return self.backlog.end(id);
        }
        // A busy key is always pending, so its age must begin anew.
        let is_own = sender_at(shared, id) == Some(shared.me());
        let class = Class { is_own, is_of_sync: false };
        self.backlog
            .change(id, |pending| *pending = Pending { is_busy: true, ..Pending::new(since, class, Form::Fresh) });
        if is_own { self.backlog.send(id, false) } else { self.postpone(shared, id) }
    }

    /// Writes what has become pending, in the open batch.
    pub(super) fn save(&mut self, store: &mut dyn Store, shared: &Shared) {
        self.backlog.save(store, shared, self.id);
        self.syncs.save(store, shared, self.id);
    }

    /// What this node has yet to send. It leaves out who this node is.
    pub(super) fn progress(&self, shared: &Shared) -> Progress {
        let age_ms = |since: Option<Time>| since.map_or(0, |since| since.until(clock(shared)));
        let ((syncing, synced_since), lag_ms) = (self.syncs.pending(), age_ms(self.backlog.oldest(true)));
        let oldest_ms = lag_ms.max(age_ms(self.backlog.oldest(false))).max(age_ms(synced_since));
        Progress {
            keys_pending: self.backlog.len() as u64,
            partitions_syncing: syncing as u32,
            is_filling: self.is_filling(),
            is_linking: shared.regions().is_some_and(|regions| regions.is_linking(&self.name)),
            lag_ms,
            oldest_ms,
            is_relaying: oldest_ms < age_ms(Some(self.written_at)),
            syncs: Some(self.reasons),
            ..Progress::default()
        }
    }

    pub(super) fn wake(&self, shared: &Shared) -> Option<Time> {
        [self.syncs.wake(), self.next_check(), self.next_send(shared)].into_iter().flatten().min()
    }
}
