//! A full sync stands for all shared keys of a partition. It is a cursor on disk that makes a few keys pending at a
//! time, and all keys beyond it count as pending. So a new region fills itself, and no cut loses a change.
//!
//! Invariant: the cursor is committed with the pending keys that it has passed.
//! Not here: when one begins (`partner`, `refill`).

use std::collections::{BTreeMap, BTreeSet};

use bytes::{BufMut, Bytes, BytesMut};

use super::backlog::{Class, Form, Pending, clock, from_wall_ms, to_wall_ms};
use super::partner::{Partner, sender_of};
use crate::base::codec::{Malformed, Reader};
use crate::base::id::{PartitionId, RegionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Pair, RecordId, Space, Store};
use crate::base::time::Time;
use crate::data::index::{positions, visit};
use crate::data::tree::partition_range;
use crate::shared::Shared;

/// The records are at `PREFIX | partition (4) | region (8)`, and all lie before `PREFIX_END`.
pub(super) const PREFIX: &[u8] = b"fullsync";
pub(super) const PREFIX_END: &[u8] = b"fullsynd";
/// How many keys of full syncs may be pending here. That is enough to fill a long link.
const PENDING_MAX: usize = 2_048;
/// The work of one step. Passing over an entry costs 1.
const STEP_COST: usize = 8 << 10;
const KEY_COST: usize = 16;
const PARTITION_COST: usize = 128;
/// The time between two steps.
const STEP_MS: u64 = 2;

/// The full syncs for one region.
#[derive(Debug, Default)]
pub(super) struct FullSyncs {
    of: BTreeMap<PartitionId, FullSync>,
    unsaved: BTreeSet<PartitionId>,
    /// When the next step is due; `None` while the pending keys leave no room for one.
    step_at: Option<Time>,
    /// Whether the pending keys of full syncs may include those of a first one.
    was_filling: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct FullSync {
    /// The position at which it goes on.
    cursor: u64,
    /// Since when the keys from the cursor on are pending; `None` if it only looks for what lost disks have taken.
    since: Option<Time>,
    /// Since when keys before the cursor are pending. Another pass then follows.
    again_since: Option<Time>,
    /// Whether it is the first one for a bucket, or the first after a loss.
    is_first: bool,
}

impl FullSyncs {
    /// Makes the keys of a partition pending from `position` on.
    pub(super) fn begin(&mut self, partition: PartitionId, position: u64, now: Time, is_first: bool) {
        let sync = self.of.entry(partition).or_default();
        let before = *sync;
        sync.since.get_or_insert(now);
        sync.is_first |= is_first;
        if position < sync.cursor {
            sync.again_since.get_or_insert(now);
        }
        self.unsaved.extend((*sync != before).then_some(partition));
    }

    /// Has a partition compared, although nothing is known to be missing.
    pub(super) fn verify(&mut self, partition: PartitionId) {
        self.of.entry(partition).or_default();
        self.unsaved.insert(partition);
    }

    /// Whether the key at this position counts as pending.
    pub(super) fn covers(&self, partition: PartitionId, position: u64) -> bool {
        self.of
            .get(&partition)
            .is_some_and(|sync| sync.again_since.is_some() || (sync.since.is_some() && position >= sync.cursor))
    }

    /// How many partitions have pending keys, and the earliest time of these.
    pub(super) fn pending(&self) -> (usize, Option<Time>) {
        let times = || self.of.values().filter_map(|sync| sync.since);
        (times().count(), times().min())
    }

    /// Pending keys may have made room for the next step.
    pub(super) fn resume(&mut self, now: Time) {
        self.step_at.get_or_insert(now);
    }

    pub(super) fn wake(&self) -> Option<Time> {
        self.step_at.filter(|_| !self.of.is_empty())
    }

    /// Writes what has changed, in the open batch.
    pub(super) fn save(&mut self, store: &mut dyn Store, shared: &Shared, region: RegionId) {
        for partition in std::mem::take(&mut self.unsaved) {
            let Some(sync) = self.of.get(&partition) else {
                store.delete(Space::Meta, place_of(region, partition));
                continue;
            };
            let mut out = BytesMut::new();
            out.put_u64(sync.cursor);
            for time in [sync.since, sync.again_since] {
                out.put_u64(time.map_or(0, |time| to_wall_ms(shared, time).max(1)));
            }
            out.put_u8(sync.is_first.into());
            store.put(Space::Meta, place_of(region, partition), out.freeze());
        }
    }

    /// Where its records are.
    pub(super) fn places(&self, region: RegionId) -> impl Iterator<Item = Bytes> {
        self.of.keys().chain(&self.unsaved).map(move |partition| place_of(region, *partition))
    }

    /// Goes on with a stored full sync.
    pub(super) fn restore(&mut self, shared: &Shared, (place, value): Pair) -> Result<(), Malformed> {
        let (partition, mut r) = (PartitionId(Reader::new(place.slice(PREFIX.len()..)).u32()?), Reader::new(value));
        let time = |wall_ms| (wall_ms > 0).then(|| from_wall_ms(shared, wall_ms));
        let sync =
            FullSync { cursor: r.u64()?, since: time(r.u64()?), again_since: time(r.u64()?), is_first: r.flag()? };
        self.of.insert(partition, sync);
        Ok(())
    }
}

impl Partner {
    /// Whether the first full sync of a bucket is not over.
    pub(super) fn is_filling(&self) -> bool {
        let has_keys = |is_own| self.backlog.count(Class { is_own, is_of_sync: true }) > 0;
        self.syncs.of.values().any(|sync| sync.is_first)
            || (self.syncs.was_filling && (has_keys(true) || has_keys(false)))
    }

    /// Takes a step if one is due and has room. The keys that this node sends itself have a room of their own.
    /// Otherwise two owners could each wait for the other.
    pub(super) fn sync(&mut self, store: &dyn Store, shared: &Shared) {
        if self.syncs.of.is_empty() {
            self.syncs.was_filling &= self.is_filling();
            return;
        }
        if self.syncs.step_at.is_some_and(|at| shared.now() < at) || !self.has_log_space {
            self.syncs.step_at.take_if(|_| !self.has_log_space);
            return;
        }
        let mut cost = 0;
        while cost < STEP_COST
            && let Some((partition, is_own)) = self.next_to_sync(shared)
        {
            cost += PARTITION_COST + self.sync_part(store, shared, partition, is_own, STEP_COST - cost);
        }
        self.syncs.step_at = (cost > 0).then(|| shared.now().plus(STEP_MS));
    }

    fn next_to_sync(&self, shared: &Shared) -> Option<(PartitionId, Option<bool>)> {
        let has_room = |is_own| self.backlog.count(Class { is_own, is_of_sync: true }) < PENDING_MAX.min(self.keys_max);
        if !has_room(true) && !has_room(false) {
            return None;
        }
        let duty = |partition| sender_of(shared, partition).map(|sender| sender == shared.me());
        let all = self.syncs.of.keys().map(|partition| (*partition, duty(*partition)));
        // A partition whose sync has to begin again goes last, so that a busy one holds up no other.
        let (early, late) =
            (all.clone().filter(|(it, _)| *it < self.sync_turn), all.filter(|(it, _)| *it >= self.sync_turn));
        late.chain(early).find(|(_, is_own)| is_own.is_none_or(has_room))
    }

    /// Makes the next keys of a partition pending, and returns what that has cost. `is_own`: whether this node sends
    /// them, or `None` if it no longer reads the partition.
    fn sync_part(
        &mut self,
        store: &dyn Store,
        shared: &Shared,
        partition: PartitionId,
        is_own: Option<bool>,
        cost_max: usize,
    ) -> usize {
        self.syncs.unsaved.insert(partition);
        let (Some(sync), Some(is_own)) = (self.syncs.of.remove(&partition), is_own) else { return 0 };
        let (first, last) = positions(partition_range(partition, shared.settings.cluster.partitions)).into_inner();
        let (class, since, mut cost) = (Class { is_own, is_of_sync: true }, sync.since.unwrap_or(clock(shared)), 0);
        self.syncs.was_filling |= sync.is_first;
        let next = visit(store, sync.cursor.max(first)..=last, |entry| {
            cost += 1;
            if self.labels.contains(&entry.id.label) || planted(Bug::EveryBucketOffered) {
                cost += KEY_COST;
                self.note_synced(entry.id, Pending::new(since, class, Form::Hash));
            }
            cost < cost_max && self.backlog.count(class) < PENDING_MAX.min(self.keys_max)
        });
        match (next, sync.again_since) {
            (Some(cursor), _) => drop(self.syncs.of.insert(partition, FullSync { cursor, ..sync })),
            (None, Some(again)) => {
                self.syncs.of.insert(partition, FullSync { cursor: 0, since: Some(again), again_since: None, ..sync });
                self.sync_turn = PartitionId(partition.0 + 1);
            }
            (None, None) => self.sync_turn = PartitionId(partition.0 + 1),
        }
        cost
    }

    fn note_synced(&mut self, id: RecordId, pending: Pending) {
        if self.backlog.get(id).is_some() {
            return self.backlog.change(id, |known| known.since = known.since.min(pending.since));
        }
        self.backlog.add(id, pending);
        if pending.class.is_own { self.backlog.send(id, false) } else { self.backlog.wait(id, None) }
    }
}

fn place_of(region: RegionId, partition: PartitionId) -> Bytes {
    [PREFIX, &partition.0.to_be_bytes(), &region.0.to_be_bytes()].concat().into()
}

/// The region of the record at `place`.
pub(super) fn region_at(place: &[u8]) -> RegionId {
    RegionId(place.last_chunk().map_or(0, |id| u64::from_be_bytes(*id)))
}
