//! Reaping drops the dead writers of a key. A key on which nothing lives so loses its record. See
//! `docs/design.md`, Reaping.
//!
//! 1. A delete is a put of a tombstone. `causality/expiry` says what else no longer lives.
//! 2. Each reader learns from its writes which keys have something to drop (`reap/backlog`), and after a start from
//!    its index (`reap/scan`). It offers them when they are due (`reap/offer`).
//! 3. The first member asks all members about them, under a new *mark* (`reap/round`).
//! 4. Each member says once of which of them it holds no other state (`reap/grant`). From then on it takes
//!    nothing that was sent before the mark (`reap/stamps`).
//! 5. The readers delete the record, and the log's compaction frees its space. If the key lives on, its retries
//!    are still recognised (`covered/reaped`).
//!
//! Of a map that lives, readers also drop the dead items and combine the per-actor counts (`data/map/combine`).
//! One that is never idle (`reap/busy`) is paused for that (`reap/compaction`, `reap/pause`).
//! A key that is shared also needs the grants of the other regions (`reap/regions`, `reap/deferred`, `reap/dropped`).
//!
//! Invariant: when all members have granted a key, older states of it exist only on the network, and nobody
//! takes those. So `node/reaping` must know all that holds a state, and `Message::is_stamped` all that sends one.

mod backlog;
mod blockers;
mod busy;
mod compaction;
mod deferred;
mod dropped;
mod grant;
mod offer;
mod pause;
mod regions;
mod round;
mod scan;
mod stamps;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use crate::base::id::{CommitNo, Incarnation, Key, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::settings::Settings;
use crate::base::store::{Entry, RecordId, Store, StoreError};
use crate::base::time::Time;
use crate::data::applied::{self, AppliedPut};
use crate::data::causality::{Actor, Outline, State};
use crate::data::index::position_of;
use crate::data::item_reaping::ItemReaping;
use crate::data::map::{self, ProvisionalClock};
use crate::data::part::start_of;
use crate::data::record::{Encoded, Record, Stored};
use crate::serve::admission::DiskAdmission;
use crate::serve::replica::{Cause, Content, Observer, Replica, Written, stored};
use crate::shared::Shared;
use crate::shared::effect::Event;
use crate::shared::message::{Candidate, Mark, Message, Reap};
use crate::shared::outbox::Release;
use backlog::Backlog;
use compaction::MapCompaction;
pub(crate) use dropped::Dropped;
pub(crate) use grant::{Busy, InUse};
pub(crate) use offer::Offer;
pub(crate) use pause::Waiting;

/// An offer is full when its records have so many bytes.
const OFFER_BYTES: usize = 4 << 20;

/// The keys that this node has to reap, and its part in the rounds.
#[derive(Debug)]
pub(crate) struct Reaping {
    backlog: Backlog,
    pauses: pause::Pauses,
    /// A restore must not mix this disk with a copy whose mark is lower.
    restore_floor: Mark,
    busy: busy::BusyMaps,
    compaction: Option<MapCompaction>,
    scan: scan::Scan,
    blockers: blockers::Blockers,
    rounds: round::Rounds,
    agreements: regions::Agreements,
    deferred: deferred::Deferred,
    dropped: Dropped,
    refusals: stamps::Refusals,
    grants: stamps::Grants,
    /// What this node has said for its present mark; empty if it was not asked in this boot.
    granted: Vec<bool>,
    /// The age of the backlog at which a member was last seen to block.
    blocked_at: Time,
    /// The provisional increments from before this age are old. They stay so when a member goes away later.
    old_before: Time,
    tick_at: Time,
    /// Whether an offer or a round waits for the disk.
    is_prefetching: bool,
    offer_at: Time,
    /// The keys that the running step has reaped.
    reaped: Vec<Key>,
    keys_removed: u64,
    writers_dropped: u64,
}

impl Reaping {
    pub(crate) fn new(settings: &Settings, now: Time) -> Reaping {
        Reaping {
            backlog: Backlog::new(settings, now),
            pauses: Default::default(),
            restore_floor: Mark::default(),
            busy: Default::default(),
            compaction: None,
            scan: scan::Scan::new(settings, now),
            blockers: Default::default(),
            rounds: Default::default(),
            agreements: Default::default(),
            deferred: Default::default(),
            dropped: Default::default(),
            refusals: Default::default(),
            grants: Default::default(),
            granted: Vec::new(),
            blocked_at: Time(0),
            old_before: Time(0),
            tick_at: now,
            is_prefetching: false,
            offer_at: now,
            reaped: Vec::new(),
            keys_removed: 0,
            writers_dropped: 0,
        }
    }

    /// Sets the partitions of which this node is the first reader. It offers their keys before the others do.
    pub(crate) fn set_first_reader_of(&mut self, partitions: BTreeSet<PartitionId>) {
        self.backlog.first = partitions;
    }

    /// Lets the keys that wait grow older.
    pub(crate) fn begin_batch(&mut self, shared: &Shared) {
        self.backlog.look_at_clocks(shared.now(), shared.wall_ms());
    }

    /// A batch has ended with `commit`.
    pub(crate) fn end_batch(&mut self, shared: &Shared, commit: CommitNo) {
        self.pauses.time_syncs(shared, commit);
    }

    /// Returns the request, unless it must wait because its map is paused.
    pub(crate) fn admit(&mut self, shared: &Shared, request: Waiting) -> Option<Waiting> {
        self.pauses.keep(shared, request)
    }

    /// Takes out the requests whose pause is over.
    pub(crate) fn take_resumed(&mut self, now: Time) -> Vec<Waiting> {
        self.pauses.take_resumed(now)
    }

    /// How many requests wait for the end of a pause.
    pub(crate) fn paused_count(&self) -> usize {
        self.pauses.waiting_count()
    }

    /// Takes out the keys that were reaped since the last call.
    pub(crate) fn take_reaped(&mut self) -> Vec<Key> {
        std::mem::take(&mut self.reaped)
    }

    pub(crate) fn dropped(&self) -> &Dropped {
        &self.dropped
    }

    pub(crate) fn restore_floor(&self) -> Mark {
        self.restore_floor
    }

    /// The clock of this node's provisional increments in the map `key`. One is old when all members
    /// have been reachable for `reap_after_ms` since it was written.
    pub(crate) fn provisional_clock(&self, shared: &Shared, key: &Key) -> ProvisionalClock {
        let is_moving = !shared.moving(shared.partition_of(key)).is_empty();
        let may_lack_attempts = is_moving || (shared.is_shared(key) && !planted(Bug::SharedProvisionalsJoin));
        ProvisionalClock { now: self.backlog.age, old_before: self.old_before, may_lack_attempts }
    }

    /// The record of `key`, which lies at `place`, has a new state.
    fn wrote(&mut self, shared: &Shared, (key, place): (&Key, &[u8]), content: Content, hash: u64) {
        match content {
            Content::Whole(state) => self.backlog.note(place, state, hash),
            Content::Paged(pages) => {
                self.backlog.note_reapable(place, pages.reapable_at(shared.settings.dead_writers_max), hash)
            }
        }
        self.deferred.forget(position_of(place));
        // What map compaction writes does not make a map busy.
        let is_update = is_leaderless_map(shared, key) && !self.pauses.has(key);
        if is_update && !self.busy.touch(key, self.backlog.age) && self.backlog.is_first_to_offer(place) {
            let vector = match content {
                Content::Whole(state) => state.context(),
                Content::Paged(pages) if pages.reapable_at(shared.settings.dead_writers_max) == Some(0) => {
                    pages.context()
                }
                // Its turn would take a pass over all items, and find nothing.
                Content::Paged(_) => return,
            };
            self.busy.track(key, vector, self.backlog.age, shared.settings.reap_after_ms);
        }
    }

    fn take_offer(&mut self, keys: Vec<Candidate>) {
        if keys.iter().any(|candidate| self.pauses.has(&candidate.key)) {
            self.tick_at = Time(0);
        }
        self.rounds.take_offer(keys);
    }

    pub(crate) fn on_message(
        &mut self,
        replica: &mut Replica,
        in_use: &InUse,
        from: Incarnation,
        message: Reap,
    ) -> Result<(), StoreError> {
        // Without space in the log this node is silent, and the round waits for it.
        if replica.shared.not_ready().is_some() || !replica.shared.is_member(from) || !replica.admission.log.takes(0) {
            return Ok(());
        }
        match message {
            Reap::Pause { op, key } => {
                let report = self.pause(replica, in_use, from, op, &key)?;
                replica.shared.outbox.send(Release::Now, from, Message::Reap(Reap::Paused { op, report }));
            }
            Reap::Paused { op, report } => {
                if let Some(compaction) = self.compaction.as_mut().filter(|compaction| compaction.op == op) {
                    compaction.reports.insert(from, report);
                }
            }
            Reap::Resume { op } => self.pauses.end(from, op),
            Reap::Offer(keys) => self.take_offer(keys),
            Reap::Ask { mark, keys } => self.on_ask(replica, in_use, from, mark, &keys)?,
            Reap::Free { mark, granted } => self.on_free(replica, from, mark, &granted)?,
            Reap::Drop(keys) => self.drop_dead_writers(replica, keys)?,
            Reap::OldMark { op, mark } => self.on_old_mark(replica.shared, from, op, mark),
        }
        Ok(())
    }

    /// Does what is due. If it is time for a round, returns what to offer before [`Reaping::tick_round`].
    pub(crate) fn tick(&mut self, replica: &mut Replica, in_use: &InUse) -> Result<Option<Offer>, StoreError> {
        self.scan.add(self.deferred.tick(replica.store, replica.shared));
        self.scan.tick(replica.store, replica.shared, &mut self.backlog, &mut self.deferred)?;
        self.tick_compaction(replica, in_use)?;
        if !std::mem::take(&mut self.is_prefetching) && replica.shared.now() < self.tick_at {
            return Ok(None);
        }
        self.tick_at = replica.shared.now().plus(replica.shared.settings.reap_interval_ms);
        self.backlog.expire();
        self.look_for_blockers(replica.shared);
        if !self.blockers.is_empty() {
            self.blocked_at = self.backlog.age;
        }
        let before = Time(self.backlog.age.0.saturating_sub(replica.shared.settings.reap_after_ms));
        if self.blocked_at < before {
            self.old_before = before;
        }
        if self.may_compact(replica.shared, replica.admission) {
            self.look_at_busy_maps(replica.store, replica.shared)?;
        }
        Ok(Some(if self.may_offer(replica.shared, replica.admission) {
            self.offer(replica)?
        } else {
            Offer::default()
        }))
    }

    /// When reaping wants its next tick, if it has work.
    pub(crate) fn wake(&self, shared: &Shared, admission: &DiskAdmission) -> Option<Time> {
        if shared.not_ready().is_some() {
            return self.pauses.wake();
        }
        let has_work =
            self.may_offer(shared, admission) || self.may_compact(shared, admission) || self.rounds.has_offers();
        has_work
            .then_some(self.tick_at)
            .into_iter()
            .chain(self.compaction.as_ref().map(|compaction| compaction.poll_at))
            .chain(self.stamps_wake())
            .chain(self.scan.wake())
            .chain(self.pauses.wake())
            .min()
    }

    /// Settles the map that this node stores, with the dedup records that it has by now. Returns
    /// whether that changed it.
    fn settle_stored(&mut self, replica: &mut Replica, key: &Key) -> Result<bool, StoreError> {
        // Decoding a large map would take much of its pause.
        let may_settle = |stored: &Stored| Outline::of(&stored.state).is_none_or(|outline| outline.has_provisionals());
        let Some(stored) = stored(replica.store, key)?.ok().flatten().filter(may_settle) else { return Ok(false) };
        let (hash, mut record) = (stored.hash, stored.record()?);
        let is_changed = !planted(Bug::GrantWithoutSettling) && replica.settle(key, &mut record.state)?;
        if is_changed {
            self.save(replica, key, hash, &record);
        }
        Ok(is_changed)
    }

    /// Reaps the keys that still have the state that all members have granted. It does no harm if this is late,
    /// doubled or missed: anti-entropy gives the dead writers back, and they are reaped again.
    fn drop_dead_writers(&mut self, replica: &mut Replica, keys: Vec<Candidate>) -> Result<(), StoreError> {
        for Candidate { key, hash, expires_ms, .. } in keys {
            self.grants.end_pauses(&key, replica.shared.now());
            let may_drop = replica.shared.hold.is_none()
                && replica.shared.is_primary(replica.shared.partition_of(&key), replica.shared.me());
            let Some(stored) =
                stored(replica.store, &key)?.ok().flatten().filter(|stored| may_drop && stored.hash == hash)
            else {
                continue;
            };
            let Record { mut own_epoch, state } = stored.record()?;
            let next = self.reaped(replica.shared, &key, &state, expires_ms);
            if replica.admission.log.admit(&key, next.size()).is_err() {
                continue;
            }
            let staying: BTreeSet<Actor> = next.writers().map(|(writer, _)| writer).collect();
            let dead: Vec<Actor> =
                state.writers().map(|(writer, _)| writer).filter(|writer| !staying.contains(writer)).collect();
            let is_removed = next.is_empty();
            if is_removed {
                replica.covered.forget(replica.store, &key, &state)?;
                self.keys_removed += 1;
            } else {
                // Tombstones and expired values go now, and were never covered. Under a leader they never counted.
                replica.covered.remember(
                    replica.store,
                    &key,
                    state.dots().filter(|_| replica.shared.leader().is_none()),
                    &next,
                );
                replica.covered.keep_receipts(replica.store, &key, &state, &dead)?;
                self.writers_dropped += dead.len() as u64;
            }
            if !dead.is_empty() && map::has_counters(&next) {
                self.raise_restore_floor(replica.store, &key);
            }
            if next.dots().any(|(dot, _)| !state.knows(dot)) {
                replica.shared.outbox.observe(Event::MapCompacted);
            }
            // The counters of the epoch would begin again, below the tops in the contexts of clients.
            own_epoch.take_if(|epoch| {
                dead.contains(&Actor { incarnation: replica.shared.me(), epoch: *epoch })
                    && !planted(Bug::OwnEpochOutlivesReap)
            });
            self.save(replica.because(Cause::Local), &key, hash, &Record { own_epoch, state: next });
            replica.cause = Cause::Repair;
            self.compaction.iter_mut().filter(|it| it.key == key).for_each(|it| it.is_dropped = true);
            self.backlog.was_reaped(hash);
            if replica.shared.is_shared(&key) {
                self.dropped.note(replica.shared, &key, hash, is_removed);
            }
            self.reaped.push(key);
        }
        Ok(())
    }

    /// What remains of a granted state, in which all is dead that expires by `expires_ms`.
    fn reaped(&self, shared: &Shared, key: &Key, state: &State, expires_ms: u64) -> State {
        if let Some(rules) = ItemReaping::of(key.kind(), shared.leader().is_some()) {
            return (rules.reaped)(state, expires_ms, shared.me());
        }
        let mut next = state.clone();
        self.backlog.dead_writers(state, expires_ms).into_iter().for_each(|writer| next.forget(writer));
        next
    }

    /// Stores a record. Reaping must write through this, because it does not observe the replica that it borrows.
    fn save(&mut self, replica: &mut Replica, key: &Key, old_hash: u64, record: &Record) -> Encoded {
        let encoded = replica.save(key, old_hash, record);
        self.wrote(replica.shared, (key, &key.storage_key()), Content::Whole(&record.state), encoded.hash);
        encoded
    }
}

impl Observer for Reaping {
    fn on_write(&mut self, shared: &Shared, written: &Written) {
        self.wrote(shared, (written.key, written.place), written.content, written.hash);
    }

    fn on_discard(&mut self, id: RecordId) {
        self.backlog.remove(&start_of(id.position));
        self.deferred.forget(id.position);
    }
}

/// Nothing can be reaped without this member anyway, so it needs no election.
pub(crate) fn reap_coordinator(shared: &Shared) -> Option<Incarnation> {
    Some(shared.layout.as_ref()?.members.first()?.incarnation)
}

/// Whether `key` is a map or a Redis key with the items of many writers. A leader writes each as one value.
fn is_leaderless_map(shared: &Shared, key: &Key) -> bool {
    key.has_items() && shared.leader().is_none()
}

fn offer_of(key: Key, hash: u64, state: &State, expires_ms: u64) -> Candidate {
    let retries: Vec<_> =
        map::final_retries(state).into_iter().map(|(dot, payload)| AppliedPut::new(dot, payload)).collect();
    Candidate { key, hash, expires_ms, retries: applied::encode_all(&retries) }
}

/// Prefetches as many of these records as an offer holds, and returns whether they are there.
fn prefetch(store: &dyn Store, entries: impl Iterator<Item = Entry>) -> bool {
    let mut bytes = 0;
    let fitting = entries.take_while(|entry| {
        let fits = bytes < OFFER_BYTES;
        bytes += entry.bytes as usize;
        fits
    });
    store.prefetch(&fitting.map(|entry| entry.id).collect::<Vec<_>>())
}
