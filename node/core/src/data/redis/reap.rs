//! What reaping leaves of a Redis key in a cluster without a leader. A key that shows nothing loses its record. Any
//! other is compacted like a map whose items never expire, because the next write covers what has expired in it.

use super::View;
use crate::base::id::Incarnation;
use crate::data::causality::State;
use crate::data::map::{self, checkpoint, expiry};

/// From when on a key is worth a round, by the wall clock. The arguments are those of `map::reapable_at`.
pub(crate) fn reapable_at(state: &State, garbage_max: usize) -> Option<u64> {
    map::reapable_at(state, garbage_max).or_else(|| expiry(View::lasts_until_ms(state)))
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
