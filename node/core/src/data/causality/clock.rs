//! The times by which the last write wins. They come from a hybrid logical clock (Kulkarni et al. 2014), which has
//! milliseconds, and *ticks* that order the writes within one of them.
//!
//! Invariant: a time without ticks is stored as its milliseconds, as in release 0.3.0.

use super::Payload;
use crate::base::planted::{Bug, planted};

/// A stored time with this bit has its milliseconds above [`TICK_BITS`] bits of ticks.
const HAS_TICKS: u64 = 1 << 63;
const TICK_BITS: u32 = 20;
const TICKS_MAX: u64 = (1 << TICK_BITS) - 1;

/// The time of a value or field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Timestamp {
    /// The milliseconds since 1970.
    pub ms: u64,
    ticks: u64,
}

/// What a writer makes times from.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct HybridClock {
    pub(crate) wall_ms: u64,
    /// Whether all members read ticks. Without them, a key with over 1,000 puts a second runs ahead of the clock.
    pub(crate) has_ticks: bool,
}

impl Timestamp {
    /// Reads the number that a payload stores.
    pub fn from_stored(stored: u64) -> Timestamp {
        match stored & HAS_TICKS {
            0 => Timestamp { ms: stored, ticks: 0 },
            _ => Timestamp { ms: (stored & !HAS_TICKS) >> TICK_BITS, ticks: stored & TICKS_MAX },
        }
    }

    /// The stored time for a write at `wall_ms` that follows `latest`. It always has ticks, so the times that come from
    /// here can be compared as numbers.
    pub(crate) fn stored_after(latest: u64, wall_ms: u64) -> u64 {
        (HAS_TICKS | wall_ms.min((HAS_TICKS >> TICK_BITS) - 1) << TICK_BITS).max(latest.saturating_add(1))
    }
}

impl HybridClock {
    /// The stored time for a write that replaces those `found`. By the wall clock alone, a value that had lost against
    /// one of them could beat their successor.
    pub(crate) fn after<'a>(self, found: impl Iterator<Item = &'a Payload>) -> u64 {
        let latest = found.filter_map(Payload::time).max().filter(|_| !planted(Bug::TimeOnlyFromClock));
        let Some(Timestamp { ms, ticks }) = latest.filter(|latest| latest.ms >= self.wall_ms) else {
            return self.wall_ms;
        };
        let fits = self.has_ticks && ticks < TICKS_MAX && ms < HAS_TICKS >> TICK_BITS;
        if fits { HAS_TICKS | ms << TICK_BITS | (ticks + 1) } else { (ms + 1).min(HAS_TICKS - 1) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::RequestId;
    use crate::data::causality::Kind;

    fn after(stored: u64, wall_ms: u64, has_ticks: bool) -> u64 {
        let found = Payload { request: RequestId(1), value: None, expires_ms: None, kind: Kind::Timed(stored) };
        HybridClock { wall_ms, has_ticks }.after([&found].into_iter())
    }

    #[test]
    fn a_million_writes_lie_in_order_between_two_times_of_the_last_release() {
        let mut stored = 7;
        for _ in 0..TICKS_MAX {
            let next = after(stored, 5, true);
            assert!([stored, next, 8].map(Timestamp::from_stored).is_sorted_by(|a, b| a < b));
            stored = next;
        }
        assert_eq!([after(stored, 5, true), after(7, 7, false), after(stored, 9, true)], [8, 8, 9]);
    }
}
