//! Finds the keys whose expired values must give up their room although reaping is blocked. See `docs/design.md`,
//! Reclaiming.
//!
//! That can end a Redis key which was prolonged beyond a cut. Invariant: a walk begins only while a quota or this disk is
//! nearly full, and takes only what has expired `reap_after_ms` ago for a majority of its owners.
//! Not here: reading and covering such a key (`serve/coordinator/get/reclaim`).

use std::collections::BTreeMap;

use super::walk::{STEP_MS, Walk};
use crate::base::feature::Feature;
use crate::base::id::Key;
use crate::base::planted::{Bug, planted};
use crate::base::store::{Entry, StoreError};
use crate::base::time::Time;
use crate::serve::expired::has_expired;
use crate::serve::quotas::is_owned;
use crate::serve::replica::Replica;
use crate::shared::Shared;

/// The most keys that are being reclaimed at once.
const KEYS_MAX: usize = 128;
/// How many buckets a walk remembers.
const LABELS_MAX: usize = 4_096;
/// After a walk in vain, the next one waits for so many times as long as it took.
const REST_FACTOR: u64 = 4;

/// What keeps keys from being reaped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Blocked {
    ByMember,
    ByRegion,
}

#[derive(Debug, Default)]
pub(crate) struct Reclaiming {
    lap: Option<Lap>,
    step_at: Time,
    is_needed: bool,
}

#[derive(Debug)]
struct Lap {
    walk: Walk,
    began: Time,
    has_found: bool,
    /// Whether each bucket needed room when the walk first met it.
    labels: BTreeMap<u32, bool>,
}

impl Reclaiming {
    pub(crate) fn wake(&self, shared: &Shared) -> Option<Time> {
        (self.is_needed && shared.not_ready().is_none()).then_some(self.step_at)
    }

    /// Whether room was short at the last step.
    pub(crate) fn is_needed(&self) -> bool {
        self.is_needed
    }

    pub(crate) fn is_due(&self, shared: &Shared) -> bool {
        shared.settings.reclaims && shared.now() >= self.step_at
    }

    /// Takes a step. Returns the keys to reclaim, each with the time that has passed for it.
    pub(crate) fn step(
        &mut self,
        replica: &Replica,
        blocked: Option<Blocked>,
        under_way: usize,
    ) -> Result<Vec<(Key, u64)>, StoreError> {
        let (shared, now, mut keys) = (&*replica.shared, replica.shared.now(), Vec::new());
        self.step_at = now.plus(shared.settings.reap_interval_ms);
        self.is_needed = blocked.is_some()
            && !shared.is_stopping
            && shared.hold.is_none()
            && (self.lap.is_some() || needs_room(replica, None));
        if !self.is_needed {
            self.lap = None;
            return Ok(keys);
        }
        // Owners begin at different places, so that they share the work.
        let new =
            || Lap { walk: Walk::from(shared.mixed(now.0)), began: now, has_found: false, labels: BTreeMap::new() };
        let Lap { walk, began, has_found, labels } = self.lap.get_or_insert_with(new);
        self.step_at = now.plus(STEP_MS);
        let Some(count) = KEYS_MAX.checked_sub(under_way) else { return Ok(keys) };
        if labels.len() >= LABELS_MAX {
            labels.clear();
        }
        let may_expire = |entry: &Entry| entry.description.has_value && entry.description.may_need_reaping;
        let is_wanted =
            |entry: &Entry| may_expire(entry) && is_owned(shared, entry) && labels.get(&entry.id.label) != Some(&false);
        for (key, state, _) in walk.step(replica.store, count, is_wanted)? {
            let is_needed = *labels.entry(replica.store.label(key.bucket())).or_insert_with(|| {
                (blocked == Some(Blocked::ByMember) || shared.is_shared(&key))
                    && needs_room(replica, Some(&key))
                    && shared.holders_have(Feature::Reclaiming, &key.bucket_name())
            });
            let expired_ms = shared.passed_for_owners_ms(&key).saturating_sub(shared.settings.reap_after_ms);
            if is_needed && has_expired(&key, &state, shared.leader().is_some(), expired_ms) {
                keys.push((key, expired_ms));
            }
        }
        *has_found |= !keys.is_empty();
        if walk.has_ended() {
            let rest_ms = if *has_found { 0 } else { REST_FACTOR * began.until(now) };
            (self.lap, self.step_at) = (None, now.plus(rest_ms.max(shared.settings.reap_interval_ms)));
        }
        Ok(keys)
    }
}

/// Whether writes of `key`, or of any key, would soon be refused.
fn needs_room(replica: &Replica, key: Option<&Key>) -> bool {
    replica.admission.is_nearly_full()
        || replica.quotas.is_nearly_used(replica.shared, key)
        || planted(Bug::ReclaimsWithoutNeed)
}
