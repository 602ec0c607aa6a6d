//! A reader offers the keys of its backlog that are due to the first member, which asks all about them (`round`).
//!
//! Invariant: a key stays in the backlog until it is reaped, so an offer may be lost.

use super::grant::is_partition_stable;
use super::{OFFER_BYTES, Reaping, is_leaderless_map, offer_of, prefetch, reap_coordinator};
use crate::base::id::Key;
use crate::base::store::{Found, StoreError};
use crate::data::index::walk;
use crate::data::item_reaping::ItemReaping;
use crate::data::record::Stored;
use crate::serve::admission::DiskAdmission;
use crate::serve::lead;
use crate::serve::replica::{Replica, load};
use crate::shared::Shared;
use crate::shared::message::{Candidate, Message, Reap};
use crate::shared::outbox::Release;

/// The fewest and the most keys that a full offer has. Requests wait while a round is stepped, so offers grow
/// only with the backlog.
const OFFER_KEYS: (usize, usize) = (64, 512);
/// After an offer that was not full, keys are gathered for this part of `reap_after_ms`. Each round costs every
/// member a sync, however few its keys are.
const GATHER_SHARE: u64 = 24;

/// What has become of the keys that were due.
#[derive(Debug, Default)]
pub(crate) struct Offer {
    pub(crate) keys: Vec<Candidate>,
    /// The keys with an expired value, which the leader must replace with a tombstone first.
    pub(crate) expired: Vec<Key>,
}

impl Reaping {
    pub(super) fn may_offer(&self, shared: &Shared, admission: &DiskAdmission) -> bool {
        shared.now() >= self.offer_at && self.backlog.has_due() && self.may_reap(shared, admission)
    }

    /// Collects the keys that have been unchanged for long enough.
    pub(super) fn offer(&mut self, replica: &mut Replica) -> Result<Offer, StoreError> {
        let (mut keys, mut expired, mut bytes) = (Vec::new(), Vec::new(), 0);
        let mut left = (self.backlog.count() / 1_024).clamp(OFFER_KEYS.0, OFFER_KEYS.1);
        let due = self.backlog.due().take(left).flat_map(|position| walk(replica.store, position..=position));
        if !prefetch(replica.store, due) {
            self.is_prefetching = true;
            return Ok(Offer::default());
        }
        while left > 0
            && bytes < OFFER_BYTES
            && let Some(position) = self.backlog.take_due()
        {
            left -= 1;
            for entry in walk(replica.store, position..=position).collect::<Vec<_>>() {
                if self.deferred.defer(replica.shared, entry.id) {
                    continue;
                }
                // A damaged record comes back into the backlog when it is healed.
                let Found::Whole((place, record)) = replica.store.read(entry.id)? else { continue };
                // A key counts more than a value, because it travels in all messages of the round.
                bytes += place.len() * 64 + record.len();
                if let Some(key) = Key::from_storage_key(&place)
                    && let Some(candidate) =
                        self.candidate(replica, key, Stored::read(&place, record)?, &mut expired)?
                {
                    bytes += candidate.retries.len() * 64;
                    keys.push(candidate);
                }
            }
        }
        if !self.backlog.has_due() {
            self.offer_at = replica.shared.now().plus(replica.shared.settings.reap_after_ms / GATHER_SHARE);
        }
        Ok(Offer { keys, expired })
    }

    /// What is to be offered of a key that is due, if anything. One that needs a tombstone goes into `expired`.
    fn candidate(
        &mut self,
        replica: &mut Replica,
        key: Key,
        stored: Stored,
        expired: &mut Vec<Key>,
    ) -> Result<Option<Candidate>, StoreError> {
        let (hash, state) = (stored.hash, stored.record()?.state);
        if is_leaderless_map(replica.shared, &key)
            && (!is_partition_stable(replica.shared, &key) || self.settle_stored(replica, &key)?)
        {
            // The map waits again, for the dedup records that the move brings, or for repair to spread
            // what has changed.
            let Ok(local) = load(replica.store, &key)? else { return Ok(None) };
            self.backlog.note(&key.storage_key(), &local.record.state, local.hash);
            return Ok(None);
        }
        if !self.backlog.put_back(&key.storage_key(), &state)
            || !replica.shared.is_primary(replica.shared.partition_of(&key), replica.shared.me())
        {
            return Ok(None);
        }
        if replica.shared.leader().is_some() && lead::tombstone_for(replica.shared, &state).is_some() {
            expired.push(key);
            return Ok(None);
        }
        let deaths = state.writers().map(|(_, dies_ms)| dies_ms);
        let expires_ms = match ItemReaping::of(key.kind(), replica.shared.leader().is_some()) {
            Some(rules) => (rules.expired_by)(&state, replica.shared.wall_ms()),
            None => deaths.filter(|dies_ms| *dies_ms <= replica.shared.wall_ms()).max().unwrap_or(0),
        };
        let candidate = offer_of(key, hash, &state, expires_ms);
        Ok(is_partition_stable(replica.shared, &candidate.key).then_some(candidate))
    }

    pub(crate) fn send_offer(&mut self, shared: &mut Shared, keys: Vec<Candidate>) {
        match reap_coordinator(shared).filter(|_| !keys.is_empty()) {
            Some(first) if first != shared.me() => {
                shared.outbox.send(Release::AfterSync, first, Message::Reap(Reap::Offer(keys)))
            }
            _ => self.take_offer(keys),
        }
    }
}
