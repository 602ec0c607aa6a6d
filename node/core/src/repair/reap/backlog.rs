//! Which keys of this node have something to reap, and when they are offered.
//!
//! Writes keep the backlog up to date. After a start it is filled from the marks in the store's index
//! (`scan`). A key is known by the first 64 bits of its position.
//!
//! Invariants: memory is limited. A partition whose keys do not all fit is read again later. No key is due
//! before it has been unchanged for `reap_after_ms`, even if the clock jumps.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::base::config::Mode;
use crate::base::data_kind::DataKind;
use crate::base::id::PartitionId;
use crate::base::planted::{Bug, planted};
use crate::base::recent::Recent;
use crate::base::settings::Settings;
use crate::base::time::Time;
use crate::base::timers::Timers;
use crate::data::causality::{Actor, State};
use crate::data::item_reaping::ItemReaping;
use crate::data::map;
use crate::data::record::Record;
use crate::data::winner::winner;

/// The most by which one look at the clock makes keys older.
const STEP_MS_MAX: u64 = 1_000;
/// A key that was offered and is still here is due again after this part of `reap_after_ms`.
const AGAIN_SHARE: u64 = 8;
/// The keys that have yet to expire may be this part of `reap_keys_max`.
const EXPIRING_SHARE: usize = 4;
/// How many keys expire in one step.
const EXPIRED_MAX: usize = 2_048;

/// The keys that wait.
#[derive(Debug)]
pub(super) struct Backlog {
    settings: Settings,
    /// The partitions of which this node is the first reader. Of the others it offers only what stays twice as
    /// long, because their first reader may have no space for it.
    pub(super) first: BTreeSet<PartitionId>,
    /// The keys that have something to drop, by the `age` at which they are due.
    dead: Timers<u64>,
    /// The keys that will have, by the wall clock.
    expiring: Timers<u64>,
    /// The partitions with keys that had no space, and from when on these have something to drop.
    missed: BTreeMap<PartitionId, u64>,
    /// The hashes of the states that were reaped lately.
    reaped: Recent<u64>,
    /// How long this boot has run, without the jumps of the clock.
    pub(super) age: Time,
    looked_at: Time,
    wall_ms: u64,
    read_again_at: Time,
}

impl Backlog {
    pub(super) fn new(settings: &Settings, now: Time) -> Backlog {
        Backlog {
            settings: settings.clone(),
            first: BTreeSet::new(),
            dead: Timers::default(),
            expiring: Timers::default(),
            missed: BTreeMap::new(),
            reaped: Recent::default(),
            age: Time(0),
            looked_at: now,
            wall_ms: 0,
            read_again_at: Time(0),
        }
    }

    pub(super) fn look_at_clocks(&mut self, now: Time, wall_ms: u64) {
        self.age = self.age.plus(self.looked_at.until(now).min(STEP_MS_MAX));
        (self.looked_at, self.wall_ms) = (now, wall_ms);
    }

    /// How many keys are known to have something to drop.
    pub(super) fn count(&self) -> usize {
        self.dead.len()
    }

    /// Whether there may be more on the disk.
    pub(super) fn has_missed(&self) -> bool {
        self.missed.values().any(|at| *at <= self.wall_ms)
    }

    /// The record at `place` has a new state.
    pub(super) fn note(&mut self, place: &[u8], state: &State, hash: u64) {
        // Dedup records that a move brings later may resolve a provisional increment, so each one gets another look.
        let has_provisionals = DataKind::at(place).has_provisionals() && !map::awaited_attempts(state).is_empty();
        self.note_reapable(place, if has_provisionals { Some(0) } else { self.reapable_at(place, state) }, hash);
    }

    /// The same for a state that is worth a look from this time on.
    pub(super) fn note_reapable(&mut self, place: &[u8], reapable_ms: Option<u64>, hash: u64) {
        self.remove(place);
        if let Some(reapable_ms) = reapable_ms {
            // A state that another reader gives back has waited before.
            let wait_ms = if self.reaped.contains(hash) { self.again_ms() } else { self.wait_ms(position(place)) };
            self.insert(position(place), reapable_ms, wait_ms);
        }
    }

    /// Whether the record at `place` has something to drop, and this node is its first reader.
    pub(super) fn is_first_to_offer(&self, place: &[u8]) -> bool {
        self.dead.has(position(place)) && self.first.contains(&self.partition_of(position(place)))
    }

    /// Whether a key at this position waits or will expire.
    pub(super) fn has(&self, position: u64) -> bool {
        self.dead.has(position) || self.expiring.has(position)
    }

    /// A record was found on the disk.
    pub(super) fn find(&mut self, place: &[u8], record: &Bytes) {
        if !self.has(position(place))
            && let Some(state) = Record::glance(record)
        {
            self.note(place, &state, Record::hash_of(record));
        }
    }

    pub(super) fn remove(&mut self, place: &[u8]) {
        self.dead.remove(position(place));
        self.expiring.remove(position(place));
    }

    pub(super) fn was_reaped(&mut self, hash: u64) {
        self.reaped.insert(hash);
    }

    pub(super) fn has_due(&self) -> bool {
        self.dead.next().is_some_and(|at| at <= self.age)
    }

    /// The positions of the keys that are due.
    pub(super) fn due(&self) -> impl Iterator<Item = u64> {
        self.dead.due(self.age)
    }

    /// Takes out the position of a key that is due.
    pub(super) fn take_due(&mut self) -> Option<u64> {
        self.dead.pop(self.age)
    }

    /// Keeps a key that was due, in case its round fails. Returns whether it has something to drop.
    pub(super) fn put_back(&mut self, place: &[u8], state: &State) -> bool {
        let Some(reapable_ms) = self.reapable_at(place, state) else { return false };
        self.insert(position(place), reapable_ms, self.again_ms());
        reapable_ms <= self.wall_ms
    }

    /// Lets the keys that have expired wait like deleted ones. A leader first has to write their tombstones.
    pub(super) fn expire(&mut self) {
        for _ in 0..EXPIRED_MAX {
            let Some(position) = self.expiring.pop(Time(self.wall_ms)) else { return };
            self.insert(position, 0, if self.is_leader_mode() { 0 } else { self.wait_ms(position) });
        }
    }

    /// The partition that should be read again now, if any.
    pub(super) fn take_missed(&mut self) -> Option<PartitionId> {
        if self.age < self.read_again_at || self.count() > self.settings.reap_keys_max / 2 {
            return None;
        }
        self.read_again_at = self.age.plus(self.settings.reap_interval_ms * 5);
        let (&partition, _) = self.missed.iter().filter(|(_, at)| **at <= self.wall_ms).min_by_key(|(_, at)| **at)?;
        self.missed.remove(&partition).map(|_| partition)
    }

    /// The writers that reaping drops if values are dead that expire by `expires_ms`.
    pub(super) fn dead_writers(&self, state: &State, expires_ms: u64) -> Vec<Actor> {
        self.deaths(state)
            .filter(|(_, dies_ms)| *dies_ms <= expires_ms && *dies_ms < u64::MAX)
            .map(|(writer, _)| writer)
            .collect()
    }

    /// When each writer dies. Under a leader only the winner lives. If the values that it has beaten were kept,
    /// one of them would win once its tombstone is gone.
    fn deaths<'a>(&self, state: &'a State) -> impl Iterator<Item = (Actor, u64)> + 'a {
        let winner = (self.is_leader_mode() && !planted(Bug::BeatenValueOutlivesReap)).then(|| winner(state)).flatten();
        state.writers().map(move |(writer, dies_ms)| {
            (writer, if winner.is_none_or(|(dot, _)| dot.actor == writer) { dies_ms } else { 0 })
        })
    }

    /// From when on a state is worth a round, by the wall clock: when nothing lives, when many writers are dead,
    /// or when a writer has died that takes values with it.
    fn reapable_at(&self, place: &[u8], state: &State) -> Option<u64> {
        if let Some(rules) = ItemReaping::of(DataKind::at(place), self.is_leader_mode()).filter(|_| !state.is_empty()) {
            return (rules.reapable_at)(state, self.settings.dead_writers_max);
        }
        let (mut dead, mut next) = (0, None);
        for (_, dies_ms) in self.deaths(state) {
            match dies_ms {
                0 => dead += 1,
                _ => next = Some(next.map_or(dies_ms, |next: u64| next.min(dies_ms))),
            }
        }
        let is_reapable = dead >= self.settings.dead_writers_max || (dead > 0 && next.is_none());
        if is_reapable { Some(0) } else { next.filter(|at| *at < u64::MAX) }
    }

    fn insert(&mut self, position: u64, reapable_ms: u64, wait_ms: u64) {
        let shed = if reapable_ms <= self.wall_ms {
            self.dead.set(position, self.age.plus(wait_ms));
            self.dead.shed(self.settings.reap_keys_max).map(|(_, position)| (Time(self.wall_ms), position))
        } else {
            self.expiring.set(position, Time(reapable_ms));
            self.expiring.shed(self.settings.reap_keys_max / EXPIRING_SHARE)
        };
        if let Some((Time(at), position)) = shed {
            self.missed.entry(self.partition_of(position)).and_modify(|known| *known = at.min(*known)).or_insert(at);
        }
    }

    fn wait_ms(&self, position: u64) -> u64 {
        let is_first = self.first.contains(&self.partition_of(position));
        self.settings.reap_after_ms.saturating_mul(if is_first { 1 } else { 2 })
    }

    pub(super) fn again_ms(&self) -> u64 {
        let interval_ms = self.settings.reap_interval_ms;
        (self.settings.reap_after_ms / AGAIN_SHARE).clamp(interval_ms * 5, interval_ms * 600)
    }

    fn partition_of(&self, position: u64) -> PartitionId {
        PartitionId::at((position >> 32) as u32, self.settings.cluster.partitions)
    }

    fn is_leader_mode(&self) -> bool {
        self.settings.cluster.mode != Mode::Leaderless
    }
}

fn position(place: &[u8]) -> u64 {
    place.first_chunk().map_or(0, |start| u64::from_be_bytes(*start))
}
