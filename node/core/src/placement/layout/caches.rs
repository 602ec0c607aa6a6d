//! The buckets that evict, and the protocol level that the data needs. See `docs/design.md`, Eviction.
//!
//! Invariants: horizons and the level only rise, and each rise renews all rows. A bucket that stops evicting keeps its
//! horizon, because that stands for the tombstones that were dropped.
//! Not here: choosing a horizon (`repair/eviction`), and refusing an order that would delete too much (`change/caches`).

use std::collections::BTreeMap;

use super::{Greeting, Layout};
use crate::base::buckets::BUCKETS_MAX;
use crate::base::feature::Feature;
use crate::base::id::{Key, RegionId};
use crate::base::planted::{Bug, planted};

/// The size above which a bucket evicts. Each key counts once, however many copies it has. 0 is no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Target {
    /// Its records, also those of deleted and expired keys.
    pub keys: u64,
    /// Their size.
    pub bytes: u64,
}

/// A bucket that evicts, or once did.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cache {
    /// What its region has declared.
    pub target: Target,
    /// The version of that region's layout that has declared it.
    pub declared_in: u64,
    /// The Redis keys that were born before this stored `Timestamp` are gone. It is 0 at first.
    pub horizon: u64,
}

/// What an operator declares about one bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CacheOrder {
    /// Without any limit, the bucket stops evicting.
    pub target: Target,
    /// Whether it may begin to evict although it holds keys.
    pub includes_existing: bool,
}

impl Target {
    /// Whether it has a limit.
    pub fn is_set(self) -> bool {
        self != Target::default()
    }

    /// How many times a bucket of this size fills it.
    pub fn fill(self, keys: u64, bytes: u64) -> f64 {
        let ratio = |used: u64, limit: u64| if limit == 0 { 0.0 } else { used as f64 / limit as f64 };
        ratio(keys, self.keys).max(ratio(bytes, self.bytes))
    }
}

impl Layout {
    /// The cache that `key` lies in, with its name.
    pub(crate) fn cache_of(&self, key: &Key) -> Option<(&String, &Cache)> {
        if self.caches.is_empty() {
            return None;
        }
        self.caches.get_key_value(str::from_utf8(&key.bucket_name()).ok()?)
    }

    /// The horizon for `key`; 0 if there is none.
    pub fn horizon_of(&self, key: &Key) -> u64 {
        self.cache_of(key).filter(|_| key.is_redis()).map_or(0, |(_, cache)| cache.horizon)
    }

    /// The regions that may hold `bucket`, each with its last known target.
    pub(crate) fn partner_targets<'a>(&'a self, bucket: &'a str) -> impl Iterator<Item = (&'a String, Target)> {
        self.regions.accepted_by(bucket.as_bytes()).filter(|_| !planted(Bug::OwnTargetDecides)).map(move |name| {
            let identity = self.regions.others.get(name).and_then(|region| region.identity);
            let cache = identity.and_then(|it| self.partner_caches.get(&it.id)?.get(bucket));
            (name, cache.map(|cache| cache.target).unwrap_or_default())
        })
    }

    /// How many times a bucket of this size fills the largest target of its regions. Eviction deletes in all of them, so
    /// this is 0 if one has no target.
    pub(crate) fn fill_of(&self, bucket: &str, keys: u64, bytes: u64) -> f64 {
        let own = self.caches.get(bucket).map_or(0.0, |cache| cache.target.fill(keys, bytes));
        self.partner_targets(bucket).map(|(_, target)| target.fill(keys, bytes)).fold(own, f64::min)
    }

    /// The last version that has changed more than horizons and the level.
    pub fn ring_version(&self) -> u64 {
        self.since.iter().copied().fold(self.decided, u64::max)
    }

    /// The next version, in which nothing has changed yet. Like a step of a move, it is no decision.
    pub(crate) fn successor(&self, at_ms: u64) -> Option<Layout> {
        Some(Layout { version: self.version.checked_add(1)?, proposed_at_ms: at_ms, ..self.clone() })
    }

    /// From this version on, no release below `level` can read the layout, and so none opens a data directory.
    pub(crate) fn raise_level(&mut self, level: u32) {
        if self.level < level {
            (self.level, self.renewed) = (level, self.version);
        }
    }

    /// Evicts what was born before `horizon`.
    pub(crate) fn raise_horizon(&mut self, bucket: &str, horizon: u64) {
        if self.caches.get(bucket).map_or(0, |cache| cache.horizon) < horizon {
            self.raise_level(Feature::Eviction.level());
            self.caches.entry(bucket.to_owned()).or_default().horizon = horizon;
            self.renewed = if planted(Bug::RowsNotRenewed) { self.renewed } else { self.version };
        }
    }

    /// The caches in a greeting of which this layout lacks the target or the horizon.
    pub(crate) fn news_in<'a>(&'a self, greeting: &'a Greeting) -> impl Iterator<Item = (&'a String, &'a Cache)> {
        let region = greeting.identity.id;
        greeting.caches.iter().filter(move |(bucket, theirs)| {
            let (ours, known) =
                (self.caches.get(*bucket), self.partner_caches.get(&region).and_then(|it| it.get(*bucket)));
            let has_target = ours.is_some() && known.is_none_or(|known| known.declared_in < theirs.declared_in);
            let has_horizon = theirs.horizon > ours.map_or(0, |it| it.horizon) && !planted(Bug::RegionsKeepOwnHorizon);
            (has_target || has_horizon) && self.regions.partners_of(bucket.as_bytes()).any(|it| it.id == region)
        })
    }

    /// Takes what a linked region says of a bucket. Its tombstones may be gone, so its horizon must hold here too.
    pub(crate) fn follow_partner(&mut self, region: RegionId, bucket: &str, theirs: Cache) {
        if !planted(Bug::RegionsKeepOwnHorizon) {
            self.raise_horizon(bucket, theirs.horizon);
        }
        self.partner_caches.retain(|region, _| self.regions.name_of(*region).is_some());
        let known = self.partner_caches.entry(region).or_default().entry(bucket.to_owned()).or_default();
        *known = std::cmp::max_by_key(*known, theirs, |it| it.declared_in);
    }

    /// Keeps the targets in force that held because of regions that have gone. Otherwise a smaller one would begin to
    /// delete, although nobody has compared it with the size of its bucket.
    pub(super) fn inherit_targets(&mut self, before: &Layout) {
        let looser = |ours: u64, theirs: u64| if ours.min(theirs) == 0 { 0 } else { ours.max(theirs) };
        for (bucket, cache) in self.caches.iter_mut().filter(|_| !planted(Bug::TargetGoesWithRegion)) {
            let has_gone = |name: &String| self.regions.accepted_by(bucket.as_bytes()).all(|other| other != name);
            for (_, theirs) in before.partner_targets(bucket).filter(|(name, _)| has_gone(name)) {
                let target = Target {
                    keys: looser(cache.target.keys, theirs.keys),
                    bytes: looser(cache.target.bytes, theirs.bytes),
                };
                if target != cache.target {
                    *cache = Cache { target, declared_in: self.version, ..*cache };
                }
            }
        }
    }

    /// The buckets that evict now.
    pub(crate) fn targets(&self) -> impl Iterator<Item = (&String, Target)> {
        self.caches.iter().map(|(bucket, cache)| (bucket, cache.target)).filter(|(_, target)| target.is_set())
    }

    pub(super) fn edit_caches(&mut self, orders: &BTreeMap<String, CacheOrder>) -> Result<(), String> {
        for (bucket, &CacheOrder { target, .. }) in orders {
            let cache = self.caches.get(bucket).copied().unwrap_or_default();
            if cache.target == target {
                continue;
            }
            if self.leader.is_some() {
                return Err("a cluster with a leader cannot evict; give its keys an expiry instead".to_owned());
            }
            if !self.caches.contains_key(bucket) && self.caches.len() >= BUCKETS_MAX {
                return Err(format!(
                    "{BUCKETS_MAX} buckets have had a target, which is the most; use one of them again"
                ));
            }
            self.raise_level(Feature::Eviction.level());
            self.caches.insert(bucket.clone(), Cache { target, declared_in: self.version, ..cache });
        }
        Ok(())
    }
}
