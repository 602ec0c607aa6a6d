//! Reaping drops the dead writers of a key. A key on which nothing lives so loses its record. See
//! `docs/design.md`, Reaping.
//!
//! - Each reader knows which of its keys have something to drop (`reap/backlog`), and offers them.
//! - The first member asks all members about them, under a new *mark* (`reap/round`).
//! - Each member says once of which of them it holds no other state (`reap/grant`). From then on it takes
//!   nothing that was sent before the mark (`reap/stamps`).
//!
//! Invariant: when all members have granted a key, older states of it exist only on the network, and nobody
//! takes those.

mod backlog;
mod blockers;
mod grant;
mod round;
mod stamps;

use crate::base::id::{Incarnation, Key};
use crate::base::planted::{Bug, planted};
use crate::base::settings::Settings;
use crate::base::store::{Space, Store, StoreError};
use crate::base::time::Time;
use crate::data::causality::State;
use crate::data::record::{Record, Stored};
use crate::node::Node;
use crate::shared::message::{Candidate, Message, Reap};
use crate::shared::outbox::Hold;
use backlog::Backlog;

/// The fewest and the most keys that a full offer has. Requests wait while a round is stepped, so offers grow
/// only with the backlog.
const OFFER_KEYS: (usize, usize) = (64, 512);
/// An offer is also full when its records have so many bytes.
const OFFER_BYTES: usize = 4 << 20;
/// After an offer that was not full, keys are gathered for this part of `reap_after_ms`. Each round costs every
/// member a sync, however few its keys are.
const GATHER_SHARE: u64 = 24;

/// The keys that this node has to reap, and its part in the rounds.
#[derive(Debug)]
pub(crate) struct Reaping {
    pub(crate) backlog: Backlog,
    blockers: blockers::Blockers,
    rounds: round::Rounds,
    refusals: stamps::Refusals,
    grants: stamps::Grants,
    /// What this node has said for its present mark; empty if it was not asked in this boot.
    granted: Vec<bool>,
    tick_at: Time,
    offer_at: Time,
    keys_removed: u64,
    writers_dropped: u64,
}

impl Reaping {
    pub(crate) fn new(settings: &Settings, now: Time) -> Reaping {
        Reaping {
            backlog: Backlog::new(settings, now),
            blockers: Default::default(),
            rounds: Default::default(),
            refusals: Default::default(),
            grants: Default::default(),
            granted: Vec::new(),
            tick_at: now,
            offer_at: now,
            keys_removed: 0,
            writers_dropped: 0,
        }
    }
}

impl Node {
    pub(crate) fn on_reap(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        message: Reap,
    ) -> Result<(), StoreError> {
        if self.shared.not_ready().is_some() || !self.shared.is_member(from) {
            return Ok(());
        }
        match message {
            Reap::Offer(keys) => self.reaping.rounds.take_offer(keys),
            Reap::Ask { mark, keys } => self.on_reap_ask(store, from, mark, &keys)?,
            Reap::Free { mark, granted } => self.on_reap_free(store, from, mark, &granted)?,
            Reap::Drop(keys) => self.drop_dead_writers(store, keys)?,
            Reap::OldMark { op, mark } => self.on_old_mark(from, op, mark),
        }
        Ok(())
    }

    pub(crate) fn tick_reaping(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        if self.shared.now() < self.reaping.tick_at {
            return Ok(());
        }
        self.reaping.tick_at = self.shared.now().plus(self.shared.settings.reap_interval_ms);
        self.reaping.backlog.expire();
        if self.antientropy.trees.next_pending().is_none()
            && let Some(partition) = self.reaping.backlog.take_missed()
        {
            self.antientropy.trees.read_again(partition);
        }
        self.look_for_blockers();
        if self.may_offer() {
            self.offer(store)?;
        }
        self.tick_round(store)
    }

    /// When reaping wants its next tick, if it has work.
    pub(crate) fn reap_wake(&self) -> Option<Time> {
        self.shared.not_ready().is_none().then_some(())?;
        let has_work = self.may_offer() || self.reaping.rounds.has_offers();
        has_work.then_some(self.reaping.tick_at).into_iter().chain(self.stamps_wake()).min()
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
        while left > 0
            && bytes < OFFER_BYTES
            && let Some(position) = self.reaping.backlog.take_due()
        {
            left -= 1;
            let end = position.checked_add(1).map(u64::to_be_bytes);
            for (place, record) in
                store.scan(Space::Data, &position.to_be_bytes(), end.as_ref().map(|end| &end[..]), 8)?
            {
                // A key counts more than a value, because it travels in all messages of the round.
                bytes += place.len() * 64 + record.len();
                if let Some(key) = Key::from_storage_key(&place) {
                    keys.extend(self.candidate(store, key, Stored::read(&place, record)?)?);
                }
            }
        }
        if !self.reaping.backlog.has_due() {
            self.reaping.offer_at = self.shared.now().plus(self.shared.settings.reap_after_ms / GATHER_SHARE);
        }
        match self.first_member().filter(|_| !keys.is_empty()) {
            Some(first) if first != self.shared.me() => {
                self.shared.outbox.send(Hold::Batch, first, Message::Reap(Reap::Offer(keys)))
            }
            _ => self.reaping.rounds.take_offer(keys),
        }
        Ok(())
    }

    /// What is to be offered of a key that is due, if anything.
    fn candidate(&mut self, store: &mut dyn Store, key: Key, stored: Stored) -> Result<Option<Candidate>, StoreError> {
        let (hash, state) = (stored.hash, stored.record()?.state);
        if !self.reaping.backlog.put_back(&key.storage_key(), &state)
            || !self.shared.is_primary(self.shared.partition_of(&key), self.shared.me())
        {
            return Ok(None);
        }
        if self.shared.leader().is_some() && self.tombstone_for(&state).is_some() {
            return self.bury(store, key).map(|()| None);
        }
        let deaths = state.writers().map(|(_, dies_ms)| dies_ms);
        let expires_ms = deaths.filter(|dies_ms| *dies_ms <= self.shared.wall_ms()).max().unwrap_or(0);
        let candidate = Candidate { key, hash, expires_ms };
        Ok(self.is_still(&candidate.key).then_some(candidate))
    }

    /// Reaps the keys that still have the state that all members have granted. It does no harm if this is late,
    /// doubled or missed: anti-entropy gives the dead writers back, and they are reaped again.
    fn drop_dead_writers(&mut self, store: &mut dyn Store, keys: Vec<Candidate>) -> Result<(), StoreError> {
        for Candidate { key, hash, expires_ms } in keys {
            let may_drop =
                self.hold.is_none() && self.shared.is_primary(self.shared.partition_of(&key), self.shared.me());
            let Some(stored) = self.stored(store, &key)?.filter(|stored| may_drop && stored.hash == hash) else {
                continue;
            };
            let Record { mut own_epoch, mut state } = stored.record()?;
            let dead = self.reaping.backlog.dead_writers(&state, expires_ms);
            if dead.len() == state.writers().count() {
                self.covered.forget(store, &key, &state)?;
                self.reaping.keys_removed += 1;
            } else {
                // Tombstones and expired values go now, and were never covered. Under a leader they never counted.
                let gone = state.dots().filter(|(dot, _)| dead.contains(&dot.actor) && self.shared.leader().is_none());
                self.covered.note(store, &key, gone, &State::default());
                self.covered.keep_receipts(store, &key, &state, &dead)?;
                self.reaping.writers_dropped += dead.len() as u64;
            }
            for writer in dead {
                state.forget(writer);
                // The counters of the epoch would begin again, below the floors in the contexts of clients.
                own_epoch.take_if(|epoch| {
                    (self.shared.me(), *epoch) == (writer.incarnation, writer.epoch)
                        && !planted(Bug::OwnEpochOutlivesReap)
                });
            }
            self.save(store, &key, hash, &Record { own_epoch, state });
            self.reaping.backlog.was_reaped(hash);
            self.lead.forget(&key);
        }
        Ok(())
    }
}
