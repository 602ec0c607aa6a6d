//! Keeps the backlogs on disk in order, and makes up for what disks have lost.
//!
//! - It reads them at a start, and deletes the keys that have ended and those of regions that were given up.
//! - A damaged entry of a backlog begins full syncs. So does the end of each week, which finds losses that nobody knows of.
//! - A record without a good copy in this region is asked for in the others.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::Partner;
use crate::base::id::{PartitionId, RegionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Pair, RecordId, Space, Store, StoreError, after};
use crate::base::time::Time;
use crate::repair::healing::{Healing, partition_at};
use crate::repair::regions::backlog::{self, Class, Form, Pending, clock, from_wall_ms};
use crate::repair::regions::full_sync::{PREFIX, PREFIX_END, region_at};
use crate::repair::regions::refill;
use crate::serve::admission::DiskAdmission;
use crate::shared::Shared;
use crate::shared::message::RegionRequest;
use crate::shared::outbox::Release;

/// Where the wall clock of the last weekly full sync is.
const VERIFIED: &[u8] = b"regions_verified";
/// How many entries one step reads or deletes.
const STEP_KEYS: usize = 2_048;
/// About the most that one step writes.
const STEP_BYTES: usize = 256 << 10;
/// How many keys of one class may be pending while the index is three quarters full.
const KEYS_MAX_IF_CROWDED: usize = 4_096;
/// How many records are asked for at a time, and how often one that was given up is.
const WANTED_MAX: usize = 1_024;
const WANTS_MAX: u32 = 8;

/// What is left to do.
#[derive(Debug, Default)]
pub(in crate::repair::regions) struct Upkeep {
    due_at: Time,
    /// Whether the last step has left keys to delete.
    has_more: bool,
    /// The regions that were given up, and still have keys on disk.
    retired: BTreeSet<RegionId>,
    /// The records of their full syncs.
    obsolete: Vec<Bytes>,
    /// How many entries the store had lost at the last look.
    lost_count: u64,
    verified_ms: Option<u64>,
    /// The damaged records that were replaced by less than they may have held, and how often each was asked for.
    wanted: BTreeMap<RecordId, u32>,
    /// Whether the open batch has given up such a record.
    has_new_wants: bool,
    /// The lost record with which the next question begins, so that those which never heal keep no others waiting.
    lost_cursor: RecordId,
}

impl Upkeep {
    pub(in crate::repair::regions) fn load(
        &mut self,
        partners: &mut BTreeMap<RegionId, Partner>,
        store: &dyn Store,
        shared: &Shared,
    ) -> Result<(), StoreError> {
        let damaged = |_| StoreError("damaged backlog of a region".to_owned());
        let verified = store.get(Space::Meta, VERIFIED)?;
        self.verified_ms = verified.and_then(|bytes| bytes.first_chunk().copied()).map(u64::from_be_bytes);
        each(store, Space::Meta, PREFIX, Some(PREFIX_END), |pair| match partners.get_mut(&region_at(&pair.0)) {
            Some(partner) => partner.syncs.restore(shared, pair).map_err(damaged),
            None => Ok(()),
        })?;
        each(store, Space::Backlog, &[], None, |pair| {
            let (region, id, wall_ms) = backlog::read(pair).map_err(damaged)?;
            let Some(partner) = partners.get_mut(&region) else {
                self.retired.insert(region);
                return Ok(());
            };
            let is_own = shared.primaries(partition_at(shared, id.position)).first() == Some(&shared.me());
            let class = Class { is_own, is_of_sync: false };
            partner.backlog.restore(id, Pending::new(from_wall_ms(shared, wall_ms), class, Form::Hash));
            // Until this node has reached the other owners, it would take itself for the sender of all keys.
            if is_own {
                partner.backlog.send(id, false)
            } else {
                partner.postpone(shared, id)
            }
            Ok(())
        })?;
        // Order: before any member asks, because a key that is not pending counts as delivered.
        if !planted(Bug::LostBacklogNoticedLate) {
            self.sync_after_loss(partners, store, shared);
        }
        Ok(())
    }

    /// These regions were given up.
    pub(in crate::repair::regions) fn retire(&mut self, partners: Vec<Partner>) {
        for partner in partners {
            self.retired.insert(partner.id);
            self.obsolete.extend(partner.syncs.places(partner.id));
        }
    }

    /// Has the other regions asked for a record.
    pub(in crate::repair::regions) fn want(&mut self, id: RecordId) {
        if self.wanted.len() < WANTED_MAX {
            self.wanted.insert(id, 0);
        }
        self.has_new_wants = true;
    }

    /// Those records are only in memory. So a full sync fetches them if they are too many, or if a region is away.
    pub(in crate::repair::regions) fn secure_wants(
        &mut self,
        partners: &BTreeMap<RegionId, Partner>,
        shared: &mut Shared,
    ) {
        if !std::mem::take(&mut self.has_new_wants) || planted(Bug::WantsEndWithBoot) {
            return;
        }
        for region in partners.keys().copied() {
            if self.wanted.len() >= WANTED_MAX || shared.live_link(region).is_none() {
                refill::ask(shared, region);
            }
        }
    }

    /// Writes what must be in the commit of a new layout.
    pub(in crate::repair::regions) fn save(&mut self, store: &mut dyn Store) {
        self.obsolete.drain(..).for_each(|place| store.delete(Space::Meta, place));
    }

    pub(in crate::repair::regions) fn tick(
        &mut self,
        partners: &mut BTreeMap<RegionId, Partner>,
        store: &mut dyn Store,
        shared: &mut Shared,
        admission: &DiskAdmission,
        healing: &Healing,
    ) {
        let (index, is_due, has_log_space) =
            (admission.index.status(), shared.now() >= self.due_at, admission.log.takes(STEP_BYTES));
        let room = if index.bytes < index.bytes_max / 4 * 3 { usize::MAX } else { KEYS_MAX_IF_CROWDED };
        for partner in partners.values_mut() {
            (partner.keys_max, partner.has_log_space) = (room.min(shared.settings.pending_keys_max / 2), has_log_space);
        }
        if (is_due || self.has_more) && has_log_space {
            self.delete_ended(partners, store);
        }
        if is_due {
            self.due_at = shared.now().plus(shared.settings.region_interval_ms);
            let now = shared.now();
            shared.links.paused.retain(|_, until| *until > now);
            self.sync_after_loss(partners, store, shared);
            self.verify_weekly(partners, store, shared);
            self.ask_for_lost(partners, shared, healing);
        }
    }

    fn delete_ended(&mut self, partners: &mut BTreeMap<RegionId, Partner>, store: &mut dyn Store) {
        self.has_more = false;
        for partner in partners.values_mut() {
            self.has_more |= partner.backlog.delete_ended(store, partner.id, STEP_KEYS);
        }
        if let Some(region) = self.retired.pop_first() {
            let [from, to] = [region.0, region.0.saturating_add(1)].map(u64::to_be_bytes);
            self.retired.extend((store.delete_range(Space::Backlog, &from, &to, STEP_KEYS) > 0).then_some(region));
            self.has_more = true;
        }
    }

    fn sync_after_loss(&mut self, partners: &mut BTreeMap<RegionId, Partner>, store: &dyn Store, shared: &Shared) {
        let lost_count = store.lost_pending_keys();
        if std::mem::replace(&mut self.lost_count, lost_count) != lost_count && !planted(Bug::LostBacklogIgnored) {
            for partition in owned(shared) {
                partners.values_mut().for_each(|partner| partner.syncs.begin(partition, 0, clock(shared), false));
            }
        }
    }

    fn verify_weekly(&mut self, partners: &mut BTreeMap<RegionId, Partner>, store: &mut dyn Store, shared: &Shared) {
        // A wall clock that was set back by more than the interval must not put the next one off.
        let is_week_over = |at_ms: u64| shared.wall_ms().abs_diff(at_ms) >= shared.settings.full_sync_interval_ms;
        if partners.is_empty() || !self.verified_ms.is_none_or(is_week_over) {
            return;
        }
        store.put(Space::Meta, Bytes::from_static(VERIFIED), Bytes::copy_from_slice(&shared.wall_ms().to_be_bytes()));
        if self.verified_ms.replace(shared.wall_ms()).is_some() {
            for partition in owned(shared) {
                partners.values_mut().for_each(|partner| partner.syncs.verify(partition));
            }
        }
    }

    fn ask_for_lost(&mut self, partners: &BTreeMap<RegionId, Partner>, shared: &mut Shared, healing: &Healing) {
        let is_shared = |id: &RecordId| partners.values().any(|partner| partner.labels.contains(&id.label));
        let cursor = self.lost_cursor;
        let mut lost = healing.lost().filter(|id| *id >= cursor && is_shared(id));
        let ids: Vec<RecordId> = lost.by_ref().take(WANTED_MAX).chain(self.wanted.keys().copied()).collect();
        self.lost_cursor = lost.next().unwrap_or_default();
        for partner in partners.values().filter(|_| !planted(Bug::LostRecordNotFetched)) {
            let positions: Vec<u64> =
                ids.iter().filter(|id| partner.labels.contains(&id.label)).map(|id| id.position).collect();
            if !positions.is_empty() && shared.live_link(partner.id).is_some() {
                shared.call_region(Release::Now, partner.id, RegionRequest::Want(positions));
            }
        }
        if partners.keys().all(|region| shared.live_link(*region).is_some()) {
            self.wanted.values_mut().for_each(|count| *count += 1);
            self.wanted.retain(|_, count| *count < WANTS_MAX);
        }
    }
}

fn owned(shared: &Shared) -> impl Iterator<Item = PartitionId> {
    shared.ring.iter().flat_map(|ring| ring.owned_by(shared.me())).copied()
}

/// Shows `take` all pairs of a range, without holding them in memory together.
fn each(
    store: &dyn Store,
    space: Space,
    from: &[u8],
    to: Option<&[u8]>,
    mut take: impl FnMut(Pair) -> Result<(), StoreError>,
) -> Result<(), StoreError> {
    let mut from = Bytes::copy_from_slice(from);
    loop {
        let pairs = store.scan(space, &from, to, STEP_KEYS)?;
        let Some((last, _)) = pairs.last() else { return Ok(()) };
        from = after(last);
        pairs.into_iter().try_for_each(&mut take)?;
    }
}
