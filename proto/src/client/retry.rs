//! Where to try again, and how long to wait before. This is pure, so that tests need no network.
//!
//! The first retry goes to the same node, because a retried put is cheapest at its first
//! coordinator. The next node is asked after that, or at once if a node is silent.
//!
//! Invariant: attempts and pauses together never exceed the deadline.

use std::time::Duration;

const PAUSE_FIRST: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// No attempt is made shorter than this to leave time for another.
const ATTEMPT_MIN: Duration = Duration::from_millis(250);

/// Where the attempts of one request go.
#[derive(Debug)]
pub(super) struct Route {
    index: usize,
    count: usize,
    may_grow: bool,
    attempts: u32,
}

impl Route {
    /// A route that begins at node `first` of `count` nodes.
    pub(super) fn new(first: usize, count: usize) -> Self {
        Self { index: first % count.max(1), count: count.max(1), may_grow: false, attempts: 0 }
    }

    /// Appends nodes until there are `count`. `may_grow` says whether more are expected.
    pub(super) fn grow(&mut self, count: usize, may_grow: bool) {
        (self.count, self.may_grow) = (count.max(self.count), may_grow);
    }

    /// The node to ask now.
    pub(super) fn index(&self) -> usize {
        self.index
    }

    /// How many nodes there are.
    pub(super) fn count(&self) -> usize {
        self.count
    }

    /// Notes a failed attempt and chooses the next node. Returns how long to pause first. `u`: a
    /// uniform random number in [0, 1).
    pub(super) fn after_failure(&mut self, is_silent: bool, u: f64) -> Duration {
        self.attempts = self.attempts.saturating_add(1);
        if is_silent || self.attempts > 1 {
            self.index = (self.index + 1) % self.count;
        }
        pause(self.attempts, u)
    }

    /// Whether every node has failed.
    pub(super) fn has_asked_all(&self) -> bool {
        self.attempts as usize > self.count
    }

    /// How long one attempt may take. If there may be other nodes, that is half of the time that
    /// remains, so that a silent node does not use up all of it.
    pub(super) fn attempt_timeout(&self, remaining: Duration) -> Duration {
        if self.count == 1 && !self.may_grow { remaining } else { half(remaining) }
    }
}

/// The time of an attempt that leaves time for another.
pub(super) fn half(remaining: Duration) -> Duration {
    (remaining / 2).max(ATTEMPT_MIN).min(remaining)
}

/// The longest pause doubles from 10 ms to 500 ms. The actual pause is between half of that and all
/// of it, so that clients do not come back at the same time.
pub(super) fn pause(attempts: u32, u: f64) -> Duration {
    let doublings = attempts.saturating_sub(1).min(16);
    let longest = PAUSE_FIRST.saturating_mul(1 << doublings).min(PAUSE_MAX);
    longest.mul_f64(0.5 + 0.5 * u.clamp(0.0, 1.0))
}

#[cfg(test)]
mod tests {
    use super::Route;
    use std::time::Duration;

    #[test]
    fn the_same_node_is_tried_twice_then_each_of_the_others() {
        let mut route = Route::new(1, 3);
        let mut asked = vec![route.index()];
        for _ in 0..4 {
            route.after_failure(false, 0.5);
            assert_eq!(route.has_asked_all(), asked.len() == 4);
            asked.push(route.index());
        }
        assert_eq!(asked, [1, 1, 2, 0, 1]);
    }

    #[test]
    fn a_silent_node_is_left_at_once() {
        let mut route = Route::new(0, 2);
        route.after_failure(true, 0.5);
        assert_eq!(route.index(), 1);
    }

    #[test]
    fn pauses_double_up_to_their_cap() {
        let mut route = Route::new(0, 1);
        let pauses: Vec<u128> = (0..9).map(|_| route.after_failure(false, 1.0).as_millis()).collect();
        assert_eq!(pauses, [10, 20, 40, 80, 160, 320, 500, 500, 500]);
        assert_eq!(Route::new(0, 1).after_failure(false, 0.0), Duration::from_millis(5));
    }

    #[test]
    fn an_attempt_leaves_time_for_another_node_if_there_is_one() {
        let seconds = Duration::from_secs;
        assert_eq!(Route::new(0, 1).attempt_timeout(seconds(4)), seconds(4));
        assert_eq!(Route::new(0, 3).attempt_timeout(seconds(4)), seconds(2));
        assert_eq!(Route::new(0, 3).attempt_timeout(Duration::from_millis(100)), Duration::from_millis(100));
    }
}
