//! Who may mint which dot: the boot count and epochs. See `docs/design.md`, Causality.
//!
//! Invariant: no dot is minted twice. This includes a dot that left the node before its sync and
//! was lost in a crash, and one that a rollback of the disk has taken away.
//!
//! - An epoch names a boot and a number in that boot's memory. The boot count is raised and synced
//!   before the node serves. A rollback can repeat a count, so the numbers begin at random.
//! - A record stores `own_epoch`, the only epoch under which this node may mint for the key. The
//!   next counter is then the highest known one plus 1.
//! - The node takes a fresh epoch if the key has no record, if the record has no epoch, or if the
//!   client's context shows more of our events than the record does. It also does so if the epoch
//!   is of an earlier boot, because a crash or a rollback may have lost dots that others have seen.
//! - A fallback mints on the merge of its hints. These vanish when they are handed over, so it
//!   remembers the epoch and the last counter in memory, and reuses the epoch only while the merge
//!   shows exactly that counter.
//! - A fresh epoch is one that the key's state does not mention yet. A forged context may have put a
//!   future epoch there, and would otherwise cover the new write.

use bytes::Bytes;

use crate::base::id::{Incarnation, Key, RequestId};
use crate::base::planted::{Bug, planted};
use crate::base::recent::Recent;
use crate::base::store::{Space, Store, StoreError};
use crate::data::causality::{Actor, Context, Dot, Epoch, Payload, State};
use crate::data::record::Record;
use crate::data::winner::{TERM_SHIFT, term_of, winner};

mod fallback;
use fallback::FallbackEpochs;

/// The numbers of a boot begin below this. That leaves at least half a trillion for each term.
const FIRST_NUMBER_MAX: u64 = 1 << (TERM_SHIFT - 1);
/// How many of the next epochs a context must not name.
const COMING_EPOCHS: u64 = 1 << 20;
const BOOT: &[u8] = b"boot";
/// No counter grows this far by minting. A context that names a higher one is forged, and an epoch
/// that shows a higher one is no longer used.
pub(crate) const COUNTER_MAX: u64 = 1 << 48;

/// Mints the dots of one boot.
#[derive(Debug)]
pub(crate) struct Minting {
    pub(crate) incarnation: Incarnation,
    pub(crate) boot: u32,
    /// Where the numbers of this boot begin in each term.
    first_number: u64,
    next_epoch: u64,
    /// The highest term in any write that this node has seen. It matters only if leaders are not elected by vote.
    pub(crate) seen_term: u64,
    pub(crate) fallback: FallbackEpochs,
    /// The newest requests that this node minted for or took from others.
    pub(crate) recent: Recent<RequestId>,
}

impl Minting {
    /// Starts a new boot in the open batch. `nonce` is random, and another one in each boot.
    pub(crate) fn boot(incarnation: Incarnation, nonce: u64, store: &mut dyn Store) -> Result<Minting, StoreError> {
        let boot = last_boot(store)? + 1;
        store.put(Space::Meta, Bytes::from_static(BOOT), Bytes::copy_from_slice(&boot.to_be_bytes()));
        let random = twox_hash::XxHash3_64::oneshot(&nonce.to_be_bytes()) % FIRST_NUMBER_MAX;
        let first_number = if planted(Bug::EpochsBeginAtOne) { 1 } else { random };
        Ok(Minting {
            incarnation,
            boot,
            first_number,
            next_epoch: first_number,
            seen_term: 0,
            fallback: FallbackEpochs::default(),
            recent: Recent::new(nonce),
        })
    }

    /// From now on, epochs carry this term.
    pub(crate) fn begin_term(&mut self, term: u64) {
        self.next_epoch = self.next_epoch.max(term << TERM_SHIFT | self.first_number);
    }

    /// Notes the term of a write that another leader may have made.
    pub(crate) fn see_term(&mut self, state: &State) {
        let seen = winner(state).map_or(0, |(dot, _)| term_of(dot.actor.epoch));
        self.seen_term = self.seen_term.max(seen);
    }

    /// Notes the requests in a state that another node has just written.
    pub(crate) fn note_requests(&mut self, key: &Key, state: &State) {
        // The older items of a large map would crowd out all other requests.
        for (_, payload) in state.dots().filter(|(dot, _)| !key.has_items() || state.top(dot.actor) == dot.counter) {
            self.recent.insert(payload.request);
        }
    }

    /// Whether `actor` is this node in its current boot and in `term`.
    pub(crate) fn is_of(&self, actor: Actor, term: u64) -> bool {
        (actor.incarnation, actor.epoch.boot, term_of(actor.epoch)) == (self.incarnation, self.boot, term)
    }

    /// Covers what `cover` has seen, and adds `payload` under a new dot. Returns whether this took
    /// a fresh epoch. `is_present`: whether the key has a record.
    pub(crate) fn mint(&mut self, record: &mut Record, is_present: bool, cover: &Context, payload: Payload) -> bool {
        let valid = self.own_epoch(record, is_present, cover);
        record.state.cover(cover);
        let epoch = valid.unwrap_or_else(|| self.fresh_epoch(&record.state, is_present));
        self.add(record, epoch, payload);
        record.own_epoch = Some(epoch);
        valid.is_none()
    }

    /// Does the same on the merge of this node's hints, which may vanish when they are handed over.
    /// The epoch is therefore kept in memory, and used only while the merge shows exactly what was
    /// minted last.
    pub(crate) fn mint_as_fallback(&mut self, key: &Key, record: &mut Record, cover: &Context, payload: Payload) {
        let is_present = !record.state.is_empty();
        record.state.cover(cover);
        let valid = self.fallback_epoch(key, &record.state);
        let epoch = valid.unwrap_or_else(|| self.fresh_epoch(&record.state, is_present));
        let dot = self.add(record, epoch, payload);
        self.fallback.set(key, epoch, dot.counter);
    }

    /// The actor that may mint the next dots of an update. The caller must note how far it came: a primary in the
    /// record, and a fallback in [`Minting::fallback`].
    pub(crate) fn actor_for(&mut self, key: &Key, record: &Record, is_fallback: bool) -> Actor {
        let is_present = !record.state.is_empty();
        let valid = match is_fallback {
            true => self.fallback_epoch(key, &record.state),
            false => self.own_epoch(record, is_present, &Context::default()),
        };
        let epoch = valid.unwrap_or_else(|| self.fresh_epoch(&record.state, is_present));
        self.actor(epoch)
    }

    fn own_epoch(&self, record: &Record, is_present: bool, cover: &Context) -> Option<Epoch> {
        record.own_epoch.filter(|epoch| {
            let actor = self.actor(*epoch);
            let top = record.state.top(actor);
            let is_known = cover.0.get(&actor).is_none_or(|seen| *seen <= top) && top < COUNTER_MAX;
            let is_of_this_boot = epoch.boot == self.boot || planted(Bug::EpochSurvivesCrash);
            is_present && is_known && is_of_this_boot
        })
    }

    fn fallback_epoch(&self, key: &Key, state: &State) -> Option<Epoch> {
        let (epoch, counter) = self.fallback.get(key)?;
        (state.top(self.actor(epoch)) == counter).then_some(epoch)
    }

    fn add(&mut self, record: &mut Record, epoch: Epoch, mut payload: Payload) -> Dot {
        let actor = self.actor(epoch);
        let dot = Dot { actor, counter: record.state.top(actor) + 1 };
        self.recent.insert(payload.request);
        if planted(Bug::RequestIdLost) {
            payload.request = RequestId(u128::from(dot.counter) << 64 | u128::from(self.incarnation.0));
        }
        record.state.add(dot, payload);
        dot
    }

    fn actor(&self, epoch: Epoch) -> Actor {
        Actor { incarnation: self.incarnation, epoch }
    }

    /// Returns a new epoch of which `state` shows nothing. Only a forged context can show something
    /// of an epoch that was not made yet. Each such epoch is skipped once.
    fn fresh_epoch(&mut self, state: &State, is_present: bool) -> Epoch {
        if !is_present && planted(Bug::NoFreshEpochOnAbsentKey) {
            return Epoch { boot: self.boot, number: 0 };
        }
        loop {
            let epoch = Epoch { boot: self.boot, number: self.next_epoch };
            self.next_epoch += 1;
            if state.top(self.actor(epoch)) == 0 {
                return epoch;
            }
        }
    }

    /// Whether this node is about to mint under `epoch`. Any other one may be real, even if this node
    /// does not know it, because a rollback may have taken its boot away.
    pub(crate) fn is_coming(&self, epoch: Epoch) -> bool {
        epoch.boot == self.boot && (self.next_epoch..self.next_epoch + COMING_EPOCHS).contains(&epoch.number)
    }

    /// The epoch that this node takes next.
    #[cfg(test)]
    pub(crate) fn next(&self) -> Epoch {
        Epoch { boot: self.boot, number: self.next_epoch }
    }
}

fn last_boot(store: &dyn Store) -> Result<u32, StoreError> {
    let Some(bytes) = store.get(Space::Meta, BOOT)? else { return Ok(0) };
    let bytes: [u8; 4] =
        bytes.as_ref().try_into().map_err(|_| StoreError("the stored boot count is damaged".to_owned()))?;
    Ok(u32::from_be_bytes(bytes))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::collections::BTreeMap;

    use super::*;
    use crate::data::store::MemStore;

    fn payload(n: u128) -> Payload {
        Payload { request: RequestId(n), value: None, expires_ms: None, kind: Default::default() }
    }

    fn minted(m: &mut Minting, record: &mut Record, present: bool) -> Epoch {
        m.mint(record, present, &Context::default(), payload(1));
        record.own_epoch.unwrap()
    }

    #[test]
    fn an_epoch_ends_with_its_boot() {
        let mut store = MemStore::default();
        let mut first = Minting::boot(Incarnation(1), 1, &mut store).unwrap();
        let mut record = Record::default();
        let epoch = minted(&mut first, &mut record, false);
        assert_eq!(minted(&mut first, &mut record, true), epoch);
        let mut second = Minting::boot(Incarnation(1), 2, &mut store).unwrap();
        assert_eq!(minted(&mut second, &mut record, true).boot, 2);
    }

    #[test]
    fn two_boots_with_one_count_share_no_epoch_in_any_term() {
        for term in [0, 1, 7] {
            let [lost, again] = [1, 2].map(|nonce| {
                let mut minting = Minting::boot(Incarnation(1), nonce, &mut MemStore::default()).unwrap();
                minting.begin_term(term);
                (0..100).map(|_| minted(&mut minting, &mut Record::default(), false)).collect::<Vec<_>>()
            });
            assert!(lost.iter().all(|epoch| !again.contains(epoch) && term_of(*epoch) == term));
        }
    }

    #[test]
    fn an_absent_key_takes_a_fresh_epoch() {
        let mut minting = Minting::boot(Incarnation(1), 1, &mut MemStore::default()).unwrap();
        let first = minted(&mut minting, &mut Record::default(), false);
        assert_ne!(minted(&mut minting, &mut Record::default(), false), first);
    }

    #[test]
    fn epochs_of_which_a_state_shows_something_are_passed_over() {
        let mut minting = Minting::boot(Incarnation(1), 1, &mut MemStore::default()).unwrap();
        let mut forged = Context::default();
        for number in minting.next_epoch..minting.next_epoch + 9 {
            forged.0.insert(Actor { incarnation: Incarnation(1), epoch: Epoch { boot: 1, number } }, u64::MAX);
        }
        for is_fallback in [false, true] {
            let mut record = Record::default();
            if is_fallback {
                minting.mint_as_fallback(&Key::new("b", "k"), &mut record, &forged, payload(1));
            } else {
                minting.mint(&mut record, false, &forged, payload(1));
            }
            assert_eq!(record.state.dots().count(), 1, "the write is there");
        }
    }

    #[test]
    fn a_context_that_knows_more_of_us_than_we_do_ends_the_epoch() {
        let mut minting = Minting::boot(Incarnation(1), 1, &mut MemStore::default()).unwrap();
        let mut record = Record::default();
        let epoch = minted(&mut minting, &mut record, false);
        let actor = Actor { incarnation: Incarnation(1), epoch };
        let context = Context(BTreeMap::from([(actor, 5)]));
        assert!(minting.mint(&mut record, true, &context, payload(2)));
    }
}
