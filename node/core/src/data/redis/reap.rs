//! What reaping leaves of a Redis key in a cluster without a leader. A key that shows nothing loses its record. Any
//! other is compacted like a map whose items never expire, because the next write covers what has expired in it.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::decimal::Decimal;
use super::generation::{Generation, is_fraction};
use super::{Plain, View};
use crate::base::id::Incarnation;
use crate::data::causality::State;
use crate::data::map::{self, Baselines, checkpoint, expiry, items};

/// From when on a key is worth a round, by the wall clock. The arguments are those of `map::reapable_at`.
pub(crate) fn reapable_at(state: &State, garbage_max: usize) -> Option<u64> {
    match Plain::of(state) {
        Some(plain) => plain.reapable_at(garbage_max),
        None => map::reapable_at(state, garbage_max).or_else(|| expiry(View::lasts_until_ms(state))),
    }
}

/// When the key has expired, if that is not after `wall_ms`, or 0. The members must agree that it has passed.
pub(crate) fn expired_by(state: &State, wall_ms: u64) -> u64 {
    Some(View::lasts_until_ms(state)).filter(|at_ms| *at_ms <= wall_ms).unwrap_or(0)
}

/// What a reader makes of a state that all members have granted. `expired_ms`: the time that has passed for all.
pub(crate) fn reaped(state: &State, expired_ms: u64, reader: Incarnation) -> State {
    let is_over = View::lasts_until_ms(state) <= expired_ms && checkpoint::read(state).is_none();
    if is_over { State::default() } else { map::reaped(state, 0, reader) }
}

/// The totals that compaction gives to the two counts of a number whose fractions add up to one or more. Without this
/// carry, the combined fraction would grow with each round until it overflows.
pub(crate) fn carried_totals(state: &State) -> BTreeMap<Bytes, i64> {
    let (baselines, mut wholes, mut fractions) = (Baselines::of(state), BTreeMap::new(), BTreeMap::new());
    for (_, _, item) in items(state) {
        let Some((share, place)) = baselines.share(item).zip(Generation::split(&item.name)) else { continue };
        if is_fraction(&item.name) {
            let sum: &mut Decimal = fractions.entry(place).or_default();
            *sum = sum.plus(Decimal::new(0, share));
        } else {
            let sum: &mut i64 = wholes.entry(place).or_default();
            *sum = sum.wrapping_add(share);
        }
    }
    let mut totals = BTreeMap::new();
    for (place, sum) in &fractions {
        let ((generation, name), (carry, fraction)) = (place, sum.parts());
        if let Some(whole) = wholes.get(place).filter(|_| carry != 0) {
            totals.insert(generation.qualify(name), whole.wrapping_add(carry));
            totals.insert(generation.qualify_fraction(name), fraction);
        }
    }
    totals
}
