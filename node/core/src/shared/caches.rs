//! What requests need to know of the buckets that evict, and what they count for them.
//! Not here: choosing horizons and dropping records (`repair/eviction`).

mod births;

use super::Shared;
use crate::base::feature::Feature;
use crate::base::id::Key;
use crate::base::planted::{Bug, planted};
use crate::data::causality::{State, Timestamp};
use crate::data::redis::{is_evicted, newest_birth};
use births::OldestBirths;

/// What this process has seen of one cache.
#[derive(Debug, Default)]
pub(crate) struct CacheActivity {
    pub(crate) hits: u64,
    pub(crate) misses: u64,
    /// The dropped records that had a value.
    pub(crate) evicted: u64,
    pub(crate) births: OldestBirths,
    /// Whether a record has been left behind the horizon since the last sweep began. Reaping does that when it takes
    /// the newest birth from a record, and so does a sweep that may not write.
    pub(crate) needs_sweep: bool,
    /// By how much the horizons have been ahead of the driver's time.
    lead_ms: u64,
}

impl Shared {
    /// The horizon for `key`; 0 if there is none.
    pub(crate) fn horizon_of(&self, key: &Key) -> u64 {
        self.outbox.rows.horizon_of(key)
    }

    /// Whether this node need not keep this state of `key`.
    pub(crate) fn may_evict(&self, key: &Key, state: &State) -> bool {
        is_evicted(state, self.horizon_of(key)) && self.hold.is_none()
    }

    /// The activity of the cache that `key` lies in, if any.
    pub(crate) fn cache_activity(&mut self, key: &Key) -> Option<&mut CacheActivity> {
        self.caches.get_mut(self.layout.as_ref()?.cache_of(key)?.0)
    }

    /// This node has a record of `key` with this state, which a later sweep must find.
    pub(crate) fn note_birth(&mut self, key: &Key, state: &State) {
        let horizon = self.horizon_of(key);
        if let Some(cache) = self.cache_activity(key).filter(|_| key.is_redis())
            && let Some(born) = newest_birth(state)
        {
            cache.births.note((key.position() >> 64) as u64, born);
            cache.needs_sweep |= born < horizon && !planted(Bug::OnlyHorizonsBeginSweeps);
        }
    }

    /// The clock by which `key` expires. An expiry leaves a birth behind, so in a cache one wrong clock must not decide it.
    pub(crate) fn wall_ms_for(&self, key: &Key) -> u64 {
        let is_cached = self.layout.as_ref().is_some_and(|layout| layout.cache_of(key).is_some());
        if is_cached && key.is_redis() { self.agreed_wall_ms() } else { self.wall_ms() }
    }

    /// The time that a write of `key` gets now. In a cache it goes on from the horizon even if all clocks are behind
    /// that, so that new keys still differ in age.
    pub(crate) fn write_time_ms(&self, key: &Key) -> u64 {
        match self.layout.as_ref().and_then(|layout| self.caches.get(layout.cache_of(key)?.0)) {
            Some(cache) if cache.lead_ms == 0 || planted(Bug::BirthIgnoresHorizon) => self.agreed_wall_ms(),
            Some(cache) => self.agreed_wall_ms().max(self.now().plus(cache.lead_ms).0),
            None => self.wall_ms(),
        }
    }

    /// Follows the caches of a new layout.
    pub(crate) fn follow_caches(&mut self) {
        for (bucket, cache) in self.layout.iter().flat_map(|layout| &layout.caches) {
            let lead_ms = Timestamp::from_stored(cache.horizon).ms.saturating_sub(self.outbox.now.0);
            let activity = self.caches.entry(bucket.clone()).or_default();
            activity.lead_ms = activity.lead_ms.max(lead_ms);
            if cache.horizon > 0 {
                self.learned.need(bucket.as_bytes(), Feature::Eviction.level());
            }
        }
    }
}
