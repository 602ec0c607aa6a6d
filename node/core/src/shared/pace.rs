//! How fast client operations end at this node while it is busy. A request that could not end in
//! time is refused at once.
//!
//! By Little's law the next operation ends after `in_flight / rate`, if `in_flight` operations are
//! under way and `rate` of them end a second. A put that is admitted and given up later costs three
//! disks as much as one that succeeds. A refusal costs next to nothing.
//!
//! A stall is no rate. Disks stop for a second now and then, and go on as before. A node cannot tell
//! how long a stall will last, so it assumes that it lasts as long again as it has lasted.
//!
//! Invariants: nothing is refused below `BUSY_MIN` operations, or without a measurement. Only busy
//! windows are measured, because a node that is asked little also answers little.
//! Not here: the hard limit on operations (`node`).

use crate::base::time::Time;

/// An update is forwarded, reads, and is replicated.
pub(crate) const ROUND_TRIPS_OF_UPDATE: u64 = 3;
/// With fewer operations under way, nothing is refused, however slow they are.
const BUSY_MIN: usize = 32;
/// The window in which operations are counted. It takes two windows to tell a burst from slightly
/// more work, and until then the burst is let in. So the windows must be short. A busy window only
/// closes once an operation has ended in it.
const WINDOW_MS: u64 = 50;
/// A new window counts as one part in so many, and the windows before it as the rest.
const SMOOTHING: u64 = 4;

/// The rate at which operations end.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    window_began: Time,
    ended: u64,
    was_busy: bool,
    /// The operations that end in a second; `None` if that is not known, because the last window
    /// was not busy.
    rate: Option<u64>,
    /// About how long the slowest recent question to another node took.
    round_trip_ms: u64,
}

impl Pace {
    /// An operation ended well.
    pub(crate) fn ended(&mut self) {
        self.ended += 1;
    }

    /// Another node has answered a question for a client after this time.
    pub(crate) fn answered(&mut self, took_ms: u64) {
        self.round_trip_ms = took_ms.max(self.round_trip_ms * 3 / 4);
    }

    pub(crate) fn round_trip_ms(&self) -> u64 {
        self.round_trip_ms
    }

    /// Whether an operation would spend more than half of its time behind the `in_flight` others.
    /// It arrived at `at`, and may take `timeout_ms` from then on. The limit is half, because its
    /// replicas are as busy as this node.
    pub(crate) fn is_hopeless(&mut self, now: Time, at: Time, timeout_ms: u64, in_flight: usize) -> bool {
        self.roll(now, in_flight);
        let stalled_ms = if self.is_stalled(in_flight) { self.window_began.until(now) } else { 0 };
        if in_flight < BUSY_MIN || (self.rate.is_none() && stalled_ms < WINDOW_MS) {
            return false;
        }
        let behind_ms = self.rate.map_or(0, |rate| (in_flight as u64).saturating_mul(1_000) / rate.max(1));
        at.until(now).saturating_add(stalled_ms).saturating_add(behind_ms) > timeout_ms / 2
    }

    /// Whether the node is busy, and nothing has ended since the window began.
    fn is_stalled(&self, in_flight: usize) -> bool {
        self.was_busy && in_flight >= BUSY_MIN && self.ended == 0
    }

    fn roll(&mut self, now: Time, in_flight: usize) {
        let elapsed = self.window_began.until(now);
        if elapsed < WINDOW_MS || self.is_stalled(in_flight) {
            return;
        }
        let latest = self.ended.saturating_mul(1_000) / elapsed;
        self.rate = match (self.was_busy, self.rate) {
            (false, _) => None,
            (true, None) => Some(latest),
            (true, Some(before)) => Some((before * (SMOOTHING - 1) + latest) / SMOOTHING),
        };
        (self.window_began, self.ended, self.was_busy) = (now, 0, in_flight >= BUSY_MIN);
    }
}

#[cfg(test)]
mod tests {
    use super::{BUSY_MIN, Pace, WINDOW_MS};
    use crate::base::time::Time;

    /// The pace after windows of 50 ms, which begin at 1 s. Each number in `ended` says how many
    /// operations end in one of them, while `in_flight` are under way.
    fn after(ended: &[u64], in_flight: usize) -> (Pace, Time) {
        let (mut pace, mut now) = (Pace::default(), Time(1_000));
        pace.is_hopeless(now, now, 500, in_flight);
        for count in ended {
            (0..*count).for_each(|_| pace.ended());
            now = now.plus(WINDOW_MS);
            pace.is_hopeless(now, now, 500, in_flight);
        }
        (pace, now)
    }

    #[test]
    fn what_would_wait_for_more_than_half_of_its_time_is_hopeless() {
        let (mut pace, now) = after(&[50, 50, 50], 1_000);
        assert!(pace.is_hopeless(now, now, 500, 300), "300 at 1,000 a second take 300 ms");
        assert!(!pace.is_hopeless(now, now, 500, 240));
        assert!(!pace.is_hopeless(now, now, 5_000, 2_400));
        let arrived = Time(now.0 - 100);
        assert!(pace.is_hopeless(now, arrived, 500, 200), "it has waited for 100 ms already");
    }

    #[test]
    fn a_node_with_little_to_do_refuses_nothing() {
        let (mut pace, now) = after(&[1, 1, 1], BUSY_MIN - 1);
        assert!(!pace.is_hopeless(now, now, 500, 4_000), "there is no measurement when a burst arrives");
        let (mut pace, now) = after(&[0, 0, 0, 0, 0, 0], 1_000);
        assert!(!pace.is_hopeless(now, now, 500, BUSY_MIN - 1));
        assert!(pace.is_hopeless(now, now, 500, BUSY_MIN), "nothing ends");
    }

    #[test]
    fn a_stall_refuses_nothing_that_can_outlast_it() {
        let second = [60; 20];
        let (mut pace, now) = after(&second, 49);
        let later = |ms| Time(now.0 + ms);
        assert!(!pace.is_hopeless(later(2_000), later(2_000), 5_000, 49));
        assert!(pace.is_hopeless(later(2_600), later(2_600), 5_000, 49));
        assert!(pace.is_hopeless(later(2_000), later(2_000), 3_000, 49));
    }

    #[test]
    fn a_stall_ends_with_the_load() {
        let (mut pace, now) = after(&[60, 0, 0, 0], 49);
        let later = Time(now.0 + 3_600_000);
        assert!((0..100).all(|in_flight| !pace.is_hopeless(later, later, 5_000, in_flight)));
    }

    #[test]
    fn a_stall_is_forgotten_when_operations_end_again() {
        let (mut pace, now) = after(&[100, 0, 0, 0, 0, 0, 0, 0], 400);
        assert!(pace.is_hopeless(now, now, 1_000, 400));
        let (mut pace, now) = after(&[100, 0, 0, 0, 0, 0, 0, 0, 100, 100], 400);
        assert!(!pace.is_hopeless(now, now, 1_000, 400));
    }
}
