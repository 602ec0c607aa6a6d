//! Remembers the maps and Redis keys that have passed three quarters of `namesMax`, `valueBytesMax` or
//! `stateBytesMax`.
//!
//! Each owner measures what it saves, so it also sees a key shrink or go. After a restart, a key is known again with
//! its next write.
//! Invariants: only the fullest few are kept. Nothing but the status and the log depends on them.

use std::cmp::Reverse;

use super::Shared;
use super::effect::{Event, Shown};
use crate::base::config::Limits;
use crate::base::id::Key;
use crate::base::time::Time;
use crate::data::causality::{Pages, State};
use crate::data::map::Content;
use crate::data::redis::Type;

const KEYS_MAX: usize = 16;
const NEAR_PERCENT: u64 = 75;
/// An encoded name takes more than this, because it has a request id.
const NAME_BYTES_MIN: usize = 16;
const EVENT_INTERVAL_MS: u64 = 60_000;

/// A key with the limit that it is nearest to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LargeKey {
    /// That of a map or a Redis key.
    pub key: Key,
    /// The name of the limit in a manifest.
    pub limit: &'static str,
    /// Its names or bytes. Merges can take them beyond `max`.
    pub used: u64,
    /// The value of the limit.
    pub max: u64,
}

#[derive(Debug, Default)]
pub(crate) struct LargeKeys {
    /// The fullest first, each with the wall clock at which all of it has expired.
    keys: Vec<(LargeKey, u64)>,
    next_event: Time,
}

impl LargeKey {
    fn new(key: &Key, names: usize, bytes: usize, limits: Limits) -> Option<LargeKey> {
        LargeKey::nearest(
            key,
            [("namesMax", names, limits.names_max), ("valueBytesMax", bytes, limits.value_bytes_max)],
        )
    }

    /// The same for a key with the limits of a large one, whose state takes so many bytes.
    fn of_large(key: &Key, names: usize, bytes: usize, limits: Limits) -> Option<LargeKey> {
        LargeKey::nearest(
            key,
            [("namesMax", names, limits.members_max), ("stateBytesMax", bytes, limits.state_bytes_max)],
        )
    }

    fn nearest(key: &Key, both: [(&'static str, usize, u32); 2]) -> Option<LargeKey> {
        let near = both.into_iter().filter(|(_, used, max)| *used as u64 * 100 > u64::from(*max) * NEAR_PERCENT);
        near.map(|(limit, used, max)| LargeKey { key: key.clone(), limit, used: used as u64, max: max.into() })
            .max_by_key(LargeKey::permille)
    }

    fn permille(&self) -> u64 {
        self.used * 1_000 / self.max.max(1)
    }
}

impl Shared {
    /// Notes that `key` is saved with `state`, whose encoding has `encoded_bytes`.
    pub(crate) fn note_size(&mut self, key: &Key, state: &State, encoded_bytes: usize) {
        if key.kind().has_items() {
            self.note_measured(key, self.measure(key, state, encoded_bytes));
        }
    }

    /// The same for a key that lies in pages. Hidden and expired items count until a write covers them.
    pub(crate) fn note_paged_size(&mut self, key: &Key, pages: &Pages) {
        let measure = if self.may_be_large(key) { LargeKey::of_large } else { LargeKey::new };
        let near = measure(key, pages.value_count(), pages.size(), self.settings.cluster.limits);
        self.note_measured(key, near.map(|near| (near, u64::MAX)));
    }

    fn note_measured(&mut self, key: &Key, measured: Option<(LargeKey, u64)>) {
        let (now, wall_ms) = (self.now(), self.wall_ms());
        let LargeKeys { keys, next_event } = &mut self.large_keys;
        keys.retain(|(known, ends_ms)| known.key != *key && *ends_ms > wall_ms);
        let Some((large, ends_ms)) = measured else { return };
        if now >= *next_event {
            *next_event = now.plus(EVENT_INTERVAL_MS);
            self.outbox.observe(Event::KeyNearLimit(large.limit));
        }
        keys.push((large, ends_ms));
        keys.sort_by_key(|(large, _)| Reverse(large.permille()));
        keys.truncate(KEYS_MAX);
    }

    /// Those that have neither expired nor moved away, the fullest first.
    pub(crate) fn large_keys(&self) -> Vec<LargeKey> {
        let living = self.large_keys.keys.iter().filter(|(_, ends_ms)| *ends_ms > self.wall_ms());
        living.map(|(large, _)| large.clone()).filter(|large| self.stores(self.partition_of(&large.key))).collect()
    }

    fn measure(&self, key: &Key, state: &State, encoded_bytes: usize) -> Option<(LargeKey, u64)> {
        let (limits, is_led) = (self.settings.cluster.limits, self.leader().is_some());
        // These upper bounds spare nearly all writes the cost of a read.
        let names = if is_led { encoded_bytes / NAME_BYTES_MIN } else { state.dots().count() };
        LargeKey::new(key, names, encoded_bytes, limits)
            .or_else(|| LargeKey::of_large(key, names, encoded_bytes, limits))?;
        let mut entries = match Shown::of(key, state, is_led, self.wall_ms()) {
            Shown::Entries(mut entries) if self.may_be_large(key) => {
                let ends_ms = entries.iter().map(|entry| entry.expires_ms.unwrap_or(u64::MAX)).max();
                entries.dedup_by(|a, b| a.name == b.name);
                return LargeKey::of_large(key, entries.len(), encoded_bytes, limits).zip(ends_ms);
            }
            Shown::Entries(entries) => entries,
            Shown::Redis(Some(value)) if value.kind != Type::String && self.may_be_large(key) => {
                let near = LargeKey::of_large(key, value.fields.len(), encoded_bytes, limits);
                return near.zip(value.expires_ms.or(Some(u64::MAX)));
            }
            Shown::Redis(value) => value?.entries(),
            Shown::Values(_) => return None,
        };
        entries.dedup_by(|a, b| a.name == b.name);
        let field_bytes = |content: &Content| if let Content::Value(value) = content { value.len() } else { 0 };
        let bytes = entries.iter().map(|entry| entry.name.len() + field_bytes(&entry.content)).sum();
        let ends_ms = entries.iter().map(|entry| entry.expires_ms.unwrap_or(u64::MAX)).max();
        LargeKey::new(key, entries.len(), bytes, limits).zip(ends_ms)
    }
}
