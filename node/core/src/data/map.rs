//! Maps are CRDTs of fields and counters. A map is a state like any other, and its payloads are
//! *items*. See `docs/design.md`, Maps. Fields follow the observed-remove set (Bieniusa et al. 2012).
//!
//! - A field shows the newest of its live items.
//! - A counter is the sum of its *shares*. A share is a provisional increment, or a per-actor count less its baseline.
//! - `update` says what clients ask for, and `apply` writes it. `settle` cancels the provisional
//!   increments that are resolved. `combine` says what reaping leaves of a map, and `checkpoint` marks
//!   a busy one. `whole` holds a map in one value, for a leader.
//! - A large map has an `index`, with which an update or the read of a `range` touches only a slice of its state.
//!
//! An update goes through these steps:
//! 1. It arrives as a put that carries the update, and whose bucket has a hidden prefix (`Key::map`). The node
//!    that was asked fills in the settings of the bucket, and `serve/kinds/map` checks it.
//! 2. The coordinator reads R replicas and applies it. Then the state is replicated like any other.
//! 3. Each replica settles the result of its merge. This file says what a read then shows.
//!
//! The laws of maps are in `map/tests`. The simulator has an oracle for them (`invariants/values`), and scripts
//! for the rules that random runs seldom need (`run/maps/scenes`).
//!
//! All functions here are pure. Invariant: states merge as bags of dots, so no rule here takes part in a merge.

mod apply;
pub(crate) mod checkpoint;
mod combine;
mod index;
mod range;
mod settle;
mod update;
pub(crate) mod whole;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::base::id::RequestId;
use crate::data::causality::{Dot, Item, Kind, Part, Payload, State, Sum};
pub(crate) use apply::{Applied, Author, IMPORTED, ProvisionalClock, Refusal, apply, apply_up_to_large};
pub(crate) use combine::{expired_by, final_retries, is_wasteful, is_worth_a_pause, reapable_at, reaped};
pub(crate) use index::Index;
pub use range::{NameRange, Slice};
pub(crate) use settle::{awaited_attempts, settle};
pub use update::{CHANGES_MAX, COUNT_MAX, Change, Edit, EncodedUpdate, Update};
pub use whole::led_entries;

/// A field or a counter, as a read shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// One name can have a field and a counter.
    pub name: Bytes,
    /// What it holds.
    pub content: Content,
    /// When it is gone, in milliseconds since 1970; `None` if it never expires.
    pub expires_ms: Option<u64>,
}

/// What an entry holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    /// The bytes of a field.
    Value(Bytes),
    /// The sum of a counter.
    Count(i64),
}

/// What a read shows of a map at `wall_ms`, in the order of the names. A field comes before the counter of its name.
pub fn entries(state: &State, wall_ms: u64) -> Vec<Entry> {
    entries_where(state, wall_ms, |_, _| true)
}

/// The counters that `update` adds to, as a read shows them.
pub(crate) fn counts(state: &State, wall_ms: u64, update: &Update) -> Vec<Entry> {
    let names = update.counters();
    if names.is_empty() {
        return Vec::new();
    }
    entries_where(state, wall_ms, |name, is_counter| is_counter && names.contains(name))
}

/// Whether the state has a part of a counter.
pub(crate) fn has_counters(state: &State) -> bool {
    items(state)
        .any(|(_, _, item)| matches!(item.part, Part::ActorCount(_) | Part::Baseline(_) | Part::Provisional { .. }))
}

/// Whether the state has the provisional increment of a retry.
pub(crate) fn has_retries(state: &State) -> bool {
    items(state).any(|(_, _, item)| matches!(item.part, Part::Provisional { .. }) && item.update_hash != IMPORTED)
}

fn entries_where(state: &State, wall_ms: u64, is_wanted: impl Fn(&Bytes, bool) -> bool) -> Vec<Entry> {
    let (baselines, cancelled) = (Baselines::of(state), settle::cancelled(state, &[]));
    let mut fields: BTreeMap<&Bytes, &Payload> = BTreeMap::new();
    let mut counters: BTreeMap<&Bytes, (i64, u64)> = BTreeMap::new();
    for (dot, payload, item) in items(state).filter(|(_, payload, _)| payload.lives(wall_ms)) {
        let is_counter = !matches!(item.part, Part::Field { .. });
        if !is_wanted(&item.name, is_counter) {
            continue;
        }
        if !is_counter {
            // Dots come in their order, so the later one wins a tie.
            let newest = fields.entry(&item.name).or_insert(payload);
            *newest = std::cmp::max_by_key(*newest, payload, |payload| payload.time());
        } else if let Some(share) = baselines.share(item).filter(|_| !cancelled.contains(&dot)) {
            let (count, until_ms) = counters.entry(&item.name).or_default();
            (*count, *until_ms) = (count.wrapping_add(share), payload.lives_until().max(*until_ms));
        }
    }
    let entry = |name: &Bytes, content, until_ms| Entry { name: name.clone(), content, expires_ms: expiry(until_ms) };
    let value = |payload: &Payload| Content::Value(payload.value.clone().unwrap_or_default());
    let fields = fields.into_iter().map(|(name, payload)| entry(name, value(payload), payload.lives_until()));
    let counters = counters.into_iter().map(|(name, (count, until_ms))| entry(name, Content::Count(count), until_ms));
    let mut entries: Vec<Entry> = fields.chain(counters).collect();
    entries.sort_by(|a, b| a.name.cmp(&b.name));
    entries
}

/// The furthest baseline of each per-actor count, by that count's first dot.
pub(super) struct Baselines(BTreeMap<Dot, Sum>);

impl Baselines {
    pub(super) fn of(state: &State) -> Baselines {
        let mut furthest = BTreeMap::new();
        for (_, _, item) in items(state) {
            if let Part::Baseline(sum) = item.part {
                furthest.entry(sum.start).and_modify(|known| *known = sum.max(*known)).or_insert(sum);
            }
        }
        Baselines(furthest)
    }

    /// What an item adds to its counter. `None`: it is no share, or a baseline has reached it.
    pub(super) fn share(&self, item: &Item) -> Option<i64> {
        match item.part {
            Part::Provisional { amount, .. } => Some(amount),
            Part::ActorCount(actor_count) => match self.0.get(&actor_count.start) {
                Some(seen) => (seen.upto < actor_count.upto).then(|| actor_count.total.wrapping_sub(seen.total)),
                None => Some(actor_count.total),
            },
            Part::Field { .. } | Part::Baseline(_) | Part::Receipt | Part::Whole | Part::Expiry(_) => None,
        }
    }

    /// From when on no read shows anything of this payload. That is 0 for all but fields and shares.
    fn lives_until(&self, payload: &Payload) -> u64 {
        let shows = |item: &Item| matches!(item.part, Part::Field { .. }) || self.share(item).is_some();
        if payload.item().is_some_and(shows) { payload.lives_until() } else { 0 }
    }
}

pub(super) fn items(state: &State) -> impl Iterator<Item = (Dot, &Payload, &Item)> {
    state.dots().filter_map(|(dot, payload)| Some((dot, payload, payload.item()?)))
}

fn part_of(payload: &Payload) -> Option<Part> {
    payload.item().map(|item| item.part)
}

fn is_expiry(payload: &Payload) -> bool {
    matches!(part_of(payload), Some(Part::Expiry(_)))
}

fn actor_count_of(payload: &Payload) -> Option<Sum> {
    if let Some(Part::ActorCount(sum)) = part_of(payload) { Some(sum) } else { None }
}

/// The expiry of what lives until this time.
pub(super) fn expiry(until_ms: u64) -> Option<u64> {
    (until_ms < u64::MAX).then_some(until_ms)
}

/// The payload of an item. Only fields, shares and whole maps have a value. A full disk takes the others like tombstones.
pub(super) fn payload(request: RequestId, item: Item, value: Bytes, expires_ms: Option<u64>) -> Payload {
    let value = (!matches!(item.part, Part::Baseline(_) | Part::Receipt | Part::Expiry(_))).then_some(value);
    Payload { request, expires_ms: expires_ms.filter(|_| value.is_some()), value, kind: Kind::Item(Arc::new(item)) }
}

#[cfg(test)]
mod tests;
