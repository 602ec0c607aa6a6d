//! Reaping drops the dead writers of a key. A key on which nothing lives so loses its record. See
//! `docs/design.md`, Reaping.
//!
//! - Each reader knows which of its keys have something to drop (`reap/backlog`, `reap/scan`), and offers them.
//! - The first member asks all members about them, under a new *mark* (`reap/round`).
//! - Each member says once of which of them it holds no other state (`reap/grant`). From then on it takes
//!   nothing that was sent before the mark (`reap/stamps`).
//!
//! Of a map that lives, readers also drop the dead items and combine the tallies (`data/map/combine`). One that
//! is never idle (`reap/busy`) is paused for that (`reap/tidying`, `reap/pause`).
//!
//! Invariant: when all members have granted a key, older states of it exist only on the network, and nobody
//! takes those.

mod backlog;
mod blockers;
mod busy;
mod grant;
mod pause;
mod round;
mod scan;
mod stamps;
#[cfg(test)]
mod tests;
mod tidying;

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::base::id::{Incarnation, Key};
use crate::base::planted::{Bug, planted};
use crate::base::settings::Settings;
use crate::base::store::{Entry, Found, RecordId, Store, StoreError};
use crate::base::time::Time;
use crate::data::applied::{self, AppliedPut};
use crate::data::causality::{Actor, State};
use crate::data::index::walk;
use crate::data::map::{self, Doubting, checkpoint};
use crate::data::part::start_of;
use crate::data::record::{Record, Stored};
use crate::data::tree::item_hash;
use crate::node::Node;
use crate::serve::lead;
use crate::serve::replica::{Observer, Written, load, replica, stored};
use crate::shared::Shared;
use crate::shared::effect::Event;
use crate::shared::message::{Candidate, Mark, Message, PauseReport, Purpose, Reap, Replicate};
use crate::shared::outbox::Hold;
use backlog::Backlog;
pub(crate) use pause::Waiting;
use tidying::{Step, Tidying};

/// The fewest and the most keys that a full offer has. Requests wait while a round is stepped, so offers grow
/// only with the backlog.
const OFFER_KEYS: (usize, usize) = (64, 512);
/// An offer is also full when its records have so many bytes.
const OFFER_BYTES: usize = 4 << 20;
/// After an offer that was not full, keys are gathered for this part of `reap_after_ms`. Each round costs every
/// member a sync, however few its keys are.
const GATHER_SHARE: u64 = 24;
/// How many busy maps one tick looks at.
const BUSY_LOOKS: usize = 16;
/// A round leaves the writers of all owners behind, and fewer than so many more. That must not cause the next pause.
const BUSY_GARBAGE_FREE: usize = 4;

/// The keys that this node has to reap, and its part in the rounds.
#[derive(Debug)]
pub(crate) struct Reaping {
    pub(crate) backlog: Backlog,
    pub(crate) pauses: pause::Pauses,
    /// A restore must not mix this disk with a copy whose mark is lower.
    pub(crate) restore_floor: Mark,
    busy: busy::BusyMaps,
    tidying: Option<Tidying>,
    scan: scan::Scan,
    blockers: blockers::Blockers,
    rounds: round::Rounds,
    refusals: stamps::Refusals,
    grants: stamps::Grants,
    /// What this node has said for its present mark; empty if it was not asked in this boot.
    granted: Vec<bool>,
    /// The age of the backlog at which a member was last seen to block.
    blocked_at: Time,
    /// The doubts from before this age are old. They stay so when a member goes away later.
    old_before: Time,
    tick_at: Time,
    /// Whether an offer or a round waits for the disk.
    is_prefetching: bool,
    offer_at: Time,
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
            tidying: None,
            scan: scan::Scan::new(settings, now),
            blockers: Default::default(),
            rounds: Default::default(),
            refusals: Default::default(),
            grants: Default::default(),
            granted: Vec::new(),
            blocked_at: Time(0),
            old_before: Time(0),
            tick_at: now,
            is_prefetching: false,
            offer_at: now,
            keys_removed: 0,
            writers_dropped: 0,
        }
    }

    /// The clock of this node's doubts in the map `key`. One is old when all members have been reachable for
    /// `reap_after_ms` since it was written.
    pub(crate) fn doubting(&self, shared: &Shared, key: &Key) -> Doubting {
        let is_moving = !shared.moving(shared.partition_of(key)).is_empty();
        Doubting { now: self.backlog.age, old_before: self.old_before, is_moving }
    }

    /// The record of `key`, which lies at `place`, has a new state.
    fn wrote(&mut self, shared: &Shared, (key, place): (&Key, &[u8]), state: &State, hash: u64) {
        self.backlog.note(place, state, hash);
        // What tidying writes does not make a map busy.
        let is_update = key.is_map() && shared.leader().is_none() && !self.pauses.has(key);
        if is_update && !self.busy.touch(key, self.backlog.age) && self.backlog.is_first_to_offer(place) {
            self.busy.watch(key, state, self.backlog.age, shared.settings.reap_after_ms);
        }
    }

    fn take_offer(&mut self, keys: Vec<Candidate>) {
        if keys.iter().any(|candidate| self.pauses.has(&candidate.key)) {
            self.tick_at = Time(0);
        }
        self.rounds.take_offer(keys);
    }
}

impl Observer for Reaping {
    fn on_write(&mut self, shared: &Shared, written: &Written) {
        self.wrote(shared, (written.key, written.place), written.state, written.hash);
    }

    fn on_discard(&mut self, id: RecordId) {
        self.backlog.remove(&start_of(id.position));
    }
}

impl Node {
    pub(crate) fn on_reap(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        message: Reap,
    ) -> Result<(), StoreError> {
        // Without room in the log this node is silent, and the round waits for it.
        if self.shared.not_ready().is_some() || !self.shared.is_member(from) || !self.room.log.takes(0) {
            return Ok(());
        }
        match message {
            Reap::Pause { op, key } => {
                let report = self.pause(store, from, op, &key)?;
                self.shared.outbox.send(Hold::Now, from, Message::Reap(Reap::Paused { op, report }));
            }
            Reap::Paused { op, report } => {
                if let Some(tidying) = self.reaping.tidying.as_mut().filter(|tidying| tidying.op == op) {
                    tidying.reports.insert(from, report);
                }
            }
            Reap::Resume { op } => self.reaping.pauses.end(from, op),
            Reap::Offer(keys) => self.reaping.take_offer(keys),
            Reap::Ask { mark, keys } => self.on_reap_ask(store, from, mark, &keys)?,
            Reap::Free { mark, granted } => self.on_reap_free(store, from, mark, &granted)?,
            Reap::Drop(keys) => self.drop_dead_writers(store, keys)?,
            Reap::OldMark { op, mark } => self.on_old_mark(from, op, mark),
        }
        Ok(())
    }

    pub(crate) fn tick_reaping(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        self.reaping.scan.tick(store, &self.shared, &mut self.reaping.backlog)?;
        self.tick_tidying(store)?;
        if !std::mem::take(&mut self.reaping.is_prefetching) && self.shared.now() < self.reaping.tick_at {
            return Ok(());
        }
        self.reaping.tick_at = self.shared.now().plus(self.shared.settings.reap_interval_ms);
        self.reaping.backlog.expire();
        self.look_for_blockers();
        if !self.reaping.blockers.is_empty() {
            self.reaping.blocked_at = self.reaping.backlog.age;
        }
        let before = Time(self.reaping.backlog.age.0.saturating_sub(self.shared.settings.reap_after_ms));
        if self.reaping.blocked_at < before {
            self.reaping.old_before = before;
        }
        if self.may_tidy() {
            self.look_at_busy_maps(store)?;
        }
        if self.may_offer() {
            self.offer(store)?;
        }
        self.tick_round(store)
    }

    /// When reaping wants its next tick, if it has work.
    pub(crate) fn reap_wake(&self) -> Option<Time> {
        self.shared.not_ready().is_none().then_some(())?;
        let has_work = self.may_offer() || self.may_tidy() || self.reaping.rounds.has_offers();
        has_work
            .then_some(self.reaping.tick_at)
            .into_iter()
            .chain(self.reaping.tidying.as_ref().map(|tidying| tidying.poll_at))
            .chain(self.stamps_wake())
            .chain(self.reaping.scan.wake())
            .min()
    }

    fn may_offer(&self) -> bool {
        self.shared.now() >= self.reaping.offer_at && self.reaping.backlog.has_due() && self.may_reap()
    }

    /// Nothing can be reaped without this member anyway, so it needs no election.
    fn first_member(&self) -> Option<Incarnation> {
        Some(self.shared.layout.as_ref()?.members.first()?.incarnation)
    }

    /// Offers the keys that have been unchanged for long enough. They stay in the backlog until they are reaped.
    fn offer(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        let (mut keys, mut bytes) = (Vec::new(), 0);
        let mut left = (self.reaping.backlog.count() / 1_024).clamp(OFFER_KEYS.0, OFFER_KEYS.1);
        let due = self.reaping.backlog.due().take(left).flat_map(|position| walk(store, position..=position));
        if !prefetch(store, due) {
            self.reaping.is_prefetching = true;
            return Ok(());
        }
        while left > 0
            && bytes < OFFER_BYTES
            && let Some(position) = self.reaping.backlog.take_due()
        {
            left -= 1;
            for entry in walk(store, position..=position).collect::<Vec<_>>() {
                // A damaged record comes back into the backlog when it is healed.
                let Found::Whole((place, record)) = store.read(entry.id)? else { continue };
                // A key counts more than a value, because it travels in all messages of the round.
                bytes += place.len() * 64 + record.len();
                if let Some(key) = Key::from_storage_key(&place)
                    && let Some(candidate) = self.candidate(store, key, Stored::read(&place, record)?)?
                {
                    bytes += candidate.retries.len() * 64;
                    keys.push(candidate);
                }
            }
        }
        if !self.reaping.backlog.has_due() {
            self.reaping.offer_at = self.shared.now().plus(self.shared.settings.reap_after_ms / GATHER_SHARE);
        }
        self.send_offer(keys);
        Ok(())
    }

    fn send_offer(&mut self, keys: Vec<Candidate>) {
        match self.first_member().filter(|_| !keys.is_empty()) {
            Some(first) if first != self.shared.me() => {
                self.shared.outbox.send(Hold::Batch, first, Message::Reap(Reap::Offer(keys)))
            }
            _ => self.reaping.take_offer(keys),
        }
    }

    fn may_tidy(&self) -> bool {
        self.reaping.busy.due(self.reaping.backlog.age).next().is_some()
            && self.reaping.tidying.is_none()
            && self.may_reap()
            && self.shared.is_upgraded()
            && !planted(Bug::BusyMapNeverTidied)
    }

    /// Begins to tidy the first of the watched maps that is due and worth it.
    fn look_at_busy_maps(&mut self, store: &dyn Store) -> Result<(), StoreError> {
        let (age, settings) = (self.reaping.backlog.age, &self.shared.settings);
        let least = settings.dead_writers_max.min(settings.cluster.replication_factor as usize + BUSY_GARBAGE_FREE);
        let keys: Vec<Key> = self.reaping.busy.due(age).take(BUSY_LOOKS).cloned().collect();
        if !prefetch(store, keys.iter().filter_map(|key| store.entry(store.id_of(&key.storage_key())))) {
            self.reaping.is_prefetching = true;
            return Ok(());
        }
        for key in keys {
            if let Some(old) = self.reaping.busy.take_due(age, settings.reap_after_ms)
                && self.is_still(&key)
                && load(store, &key)?.is_ok_and(|local| map::is_worth_a_pause(&local.record.state, &old, least))
            {
                self.reaping.tidying = Some(Tidying::new(&mut self.shared, key, old));
                break;
            }
            self.reaping.busy.forget(&key);
        }
        Ok(())
    }

    fn tick_tidying(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        let (me, now) = (self.shared.me(), self.shared.now());
        let Some(mut tidying) = self.reaping.tidying.take_if(|tidying| tidying.poll_at <= now) else { return Ok(()) };
        let key = tidying.key.clone();
        let own =
            if self.shared.is_owner(&key) { self.pause(store, me, tidying.op, &key)? } else { PauseReport::Refused };
        match tidying.poll(&mut self.shared, own) {
            Step::Wait => {}
            Step::WriteCheckpoint => tidying.checkpoint = self.write_checkpoint(store, &tidying)?,
            Step::Offer => {
                let local = load(store, &key)?.ok();
                self.send_offer(Vec::from_iter(local.map(|local| offer_of(key, local.hash, &local.record.state, 0))));
            }
            Step::End { is_reaped } => {
                self.reaping.pauses.end(me, tidying.op);
                if !is_reaped {
                    self.shared.outbox.observe(Event::TidyingFailed);
                }
                // A member that has gone away says nothing about the next attempt.
                let has_failed = !is_reaped && self.may_reap() && tidying.was_costly(now);
                self.reaping.busy.put_back(key, self.reaping.backlog.age, self.reaping.backlog.again_ms(), has_failed);
                return Ok(());
            }
        }
        self.reaping.tidying = Some(tidying);
        Ok(())
    }

    /// Gives a paused map its checkpoint, and sends it to the other readers. Returns its new item hash.
    fn write_checkpoint(&mut self, store: &mut dyn Store, tidying: &Tidying) -> Result<Option<u64>, StoreError> {
        let Tidying { key, old, .. } = tidying;
        let local = load(store, key)?.ok().filter(|local| local.is_present);
        let Some(mut local) = local.filter(|local| self.room.log.admit(key, local.record.state.size()).is_ok()) else {
            return Ok(None);
        };
        replica!(self, store).settle(key, &mut local.record.state)?;
        checkpoint::write(&mut local.record.state, old);
        let encoded = replica!(self, store).save(key, local.hash, &local.record);
        let (me, state, purpose, applied) = (self.shared.me(), encoded.state, Purpose::Repair, Bytes::new());
        let copy = Replicate { op: 0, key: key.clone(), state, hint_for: None, remaining_ms: 0, purpose, applied };
        for reader in self.shared.primaries(self.shared.partition_of(key)).into_iter().filter(|reader| *reader != me) {
            self.shared.outbox.send(Hold::Batch, reader, Message::Replicate(copy.clone()));
        }
        Ok(Some(item_hash(&key.storage_key(), encoded.hash)))
    }

    /// What is to be offered of a key that is due, if anything.
    fn candidate(&mut self, store: &mut dyn Store, key: Key, stored: Stored) -> Result<Option<Candidate>, StoreError> {
        let (hash, state) = (stored.hash, stored.record()?.state);
        if self.combines(&key) && (!self.is_still(&key) || self.settle_stored(store, &key)?) {
            // The map waits again, for the notes that the move brings, or for repair to spread what has changed.
            let Ok(local) = load(store, &key)? else { return Ok(None) };
            self.reaping.backlog.note(&key.storage_key(), &local.record.state, local.hash);
            return Ok(None);
        }
        if !self.reaping.backlog.put_back(&key.storage_key(), &state)
            || !self.shared.is_primary(self.shared.partition_of(&key), self.shared.me())
        {
            return Ok(None);
        }
        if self.shared.leader().is_some() && lead::tombstone_for(&self.shared, &state).is_some() {
            if !self.is_overloaded() {
                self.lead.bury(&mut replica!(self, store), key)?;
            }
            return Ok(None);
        }
        let deaths = state.writers().map(|(_, dies_ms)| dies_ms);
        let expires_ms = deaths.filter(|dies_ms| *dies_ms <= self.shared.wall_ms()).max().unwrap_or(0);
        let expires_ms = if self.combines(&key) { map::expired_by(&state, self.shared.wall_ms()) } else { expires_ms };
        let candidate = offer_of(key, hash, &state, expires_ms);
        Ok(self.is_still(&candidate.key).then_some(candidate))
    }

    /// Whether `key` is a map with tallies of many writers. A leader writes a map as one value.
    fn combines(&self, key: &Key) -> bool {
        key.is_map() && self.shared.leader().is_none()
    }

    /// Settles the map that this node stores, with the notes that it has by now. Returns whether that changed it.
    fn settle_stored(&mut self, store: &mut dyn Store, key: &Key) -> Result<bool, StoreError> {
        let Ok(mut local) = load(store, key)? else { return Ok(false) };
        let is_changed =
            !planted(Bug::GrantWithoutSettling) && replica!(self, store).settle(key, &mut local.record.state)?;
        if is_changed {
            replica!(self, store).save(key, local.hash, &local.record);
        }
        Ok(is_changed)
    }

    /// Reaps the keys that still have the state that all members have granted. It does no harm if this is late,
    /// doubled or missed: anti-entropy gives the dead writers back, and they are reaped again.
    fn drop_dead_writers(&mut self, store: &mut dyn Store, keys: Vec<Candidate>) -> Result<(), StoreError> {
        for Candidate { key, hash, expires_ms, .. } in keys {
            self.reaping.grants.end_pauses(&key, self.shared.now());
            let may_drop =
                self.shared.hold.is_none() && self.shared.is_primary(self.shared.partition_of(&key), self.shared.me());
            let Some(stored) = stored(store, &key)?.ok().flatten().filter(|stored| may_drop && stored.hash == hash)
            else {
                continue;
            };
            let Record { mut own_epoch, state } = stored.record()?;
            let next = self.reaped(&key, &state, expires_ms);
            if self.room.log.admit(&key, next.size()).is_err() {
                continue;
            }
            let staying: BTreeSet<Actor> = next.writers().map(|(writer, _)| writer).collect();
            let dead: Vec<Actor> =
                state.writers().map(|(writer, _)| writer).filter(|writer| !staying.contains(writer)).collect();
            if next.is_empty() {
                self.covered.forget(store, &key, &state)?;
                self.reaping.keys_removed += 1;
            } else {
                // Tombstones and expired values go now, and were never covered. Under a leader they never counted.
                self.covered.note(store, &key, state.dots().filter(|_| self.shared.leader().is_none()), &next);
                self.covered.keep_receipts(store, &key, &state, &dead)?;
                self.reaping.writers_dropped += dead.len() as u64;
            }
            if !dead.is_empty() && map::has_counters(&next) {
                self.raise_restore_floor(store, &key);
            }
            if next.dots().any(|(dot, _)| !state.knows(dot)) {
                self.shared.outbox.observe(Event::TalliesCombined);
            }
            // The counters of the epoch would begin again, below the tops in the contexts of clients.
            own_epoch.take_if(|epoch| {
                dead.contains(&Actor { incarnation: self.shared.me(), epoch: *epoch })
                    && !planted(Bug::OwnEpochOutlivesReap)
            });
            replica!(self, store).save(&key, hash, &Record { own_epoch, state: next });
            self.reaping.backlog.was_reaped(hash);
            self.lead.forget(&key);
        }
        Ok(())
    }

    /// What remains of a granted state, in which all is dead that expires by `expires_ms`.
    fn reaped(&self, key: &Key, state: &State, expires_ms: u64) -> State {
        if self.combines(key) {
            return map::reaped(state, expires_ms, self.shared.me());
        }
        let mut next = state.clone();
        self.reaping.backlog.dead_writers(state, expires_ms).into_iter().for_each(|writer| next.forget(writer));
        next
    }
}

fn offer_of(key: Key, hash: u64, state: &State, expires_ms: u64) -> Candidate {
    // An update has a doubt for each of its counters, and one of them is enough to name it.
    let mut named = BTreeSet::new();
    let retries = map::old_doubts(state).filter(|(_, payload)| named.insert(payload.request));
    let retries: Vec<_> = retries.map(|(dot, payload)| AppliedPut::new(dot, payload)).collect();
    Candidate { key, hash, expires_ms, retries: applied::encode(&retries) }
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
