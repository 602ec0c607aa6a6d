//! What the horizon of a cache means for the state of a Redis key. See `docs/design.md`, Eviction.
//!
//! A horizon is a stored `Timestamp`, or 0 if there is none. The generations that were born before it are evicted.
//! Invariant: each write mints an item whose birth is not before any birth that it has seen (`apply`). So a state whose
//! items were all born before the horizon has only ever covered evicted ones, and a node may drop it alone.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::generation::Generation;
use crate::base::planted::{Bug, planted};
use crate::data::causality::{Item, Part, State};
use crate::data::map::items;

/// The birth of the generation of `item`. A receipt has none, and its name is the newest birth that its write has seen.
pub(super) fn birth_of(item: &Item) -> Option<u64> {
    match item.part {
        Part::Receipt if planted(Bug::RemovesHaveNoTime) => Some(0),
        Part::Receipt => item.name.as_ref().try_into().ok().map(u64::from_be_bytes),
        _ => Some(Generation::of(&item.name)?.born),
    }
}

/// The newest birth in `state`. A key that release 0.4.0 has deleted has none, so only reaping removes it.
pub(crate) fn newest_birth(state: &State) -> Option<u64> {
    items(state).filter_map(|(_, _, item)| birth_of(item)).max()
}

/// Whether nothing of `state` is needed under this horizon.
pub fn is_evicted(state: &State, horizon: u64) -> bool {
    horizon > 0 && newest_birth(state).is_some_and(|born| born < horizon)
}

/// The state from which reads make their replies. It must not be stored.
pub fn without_evicted(state: &State, horizon: u64) -> Cow<'_, State> {
    let is_before = |item: &Item, limit: u64| match item.part {
        Part::Field { time } if planted(Bug::EvictsByTimeOfField) => time < horizon,
        _ => birth_of(item).is_some_and(|born| born < limit),
    };
    if horizon == 0 || !items(state).any(|(_, _, item)| is_before(item, horizon)) || planted(Bug::ReadsIgnoreHorizon) {
        return Cow::Borrowed(state);
    }
    let (mut left, first) = (state.clone(), first_birth_left(state, horizon));
    left.retain(|_, payload| payload.item().is_none_or(|item| !is_before(item, first)));
    Cow::Owned(left)
}

/// An evicted generation takes along those that were born before its last write. That write may have hidden their
/// fields or chosen their expiry, which eviction must not undo.
fn first_birth_left(state: &State, horizon: u64) -> u64 {
    let mut last_writes = BTreeMap::<u64, u64>::new();
    for (_, _, item) in items(state) {
        let time = match item.part {
            Part::Field { time } => time,
            Part::Expiry(entry) => entry.time,
            _ => continue,
        };
        let last = last_writes.entry(birth_of(item).unwrap_or(0)).or_default();
        *last = time.max(*last);
    }
    last_writes.into_iter().fold(horizon, |first, (born, last)| if born < first { first.max(last) } else { first })
}
