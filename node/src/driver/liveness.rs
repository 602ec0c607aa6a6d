//! Whether a loop still makes progress: that of the engine, or that of the sync thread. The liveness probe
//! checks only the engine's, and readiness needs both.
//! Invariant: a loop that waits for work or for the end of an injected pause is not stuck, however long it waits.
//! One that is blocked by a full disk is stuck, but has no work under way, because a restart would not help it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// How long a loop may work on one batch or one sync. A loop that takes longer counts as stuck.
pub const STUCK_AFTER: Duration = Duration::from_secs(5);
/// The value of `since` while the loop waits.
const REST: u64 = 0;

/// Records since when the loop has been working. Clones share the record.
#[derive(Clone, Debug)]
pub struct Liveness {
    start: Instant,
    /// The milliseconds from `start` to the beginning of the work, plus one. It is [`REST`] while
    /// the loop waits.
    since: Arc<AtomicU64>,
    is_blocked: Arc<AtomicBool>,
}

impl Default for Liveness {
    fn default() -> Liveness {
        Liveness { start: Instant::now(), since: Arc::new(AtomicU64::new(REST)), is_blocked: Arc::default() }
    }
}

impl Liveness {
    /// A record of a loop that has worked on one batch for too long.
    #[cfg(test)]
    pub fn stuck() -> Liveness {
        let start = Instant::now().checked_sub(STUCK_AFTER * 2).unwrap_or_else(Instant::now);
        Liveness { start, since: Arc::new(AtomicU64::new(1)), is_blocked: Arc::default() }
    }

    /// Makes a record from [`Liveness::stuck`] stuck again.
    #[cfg(test)]
    pub fn stick(&self) {
        self.since.store(1, Ordering::Relaxed);
    }

    /// Records that the loop begins to work.
    pub fn work(&self) {
        self.since.store(self.now(Instant::now()), Ordering::Relaxed);
    }

    /// Records that the loop waits.
    pub fn rest(&self) {
        self.since.store(REST, Ordering::Relaxed);
    }

    /// Records whether the loop has waited too long for space on the disk.
    pub fn set_blocked(&self, is_blocked: bool) {
        self.is_blocked.store(is_blocked, Ordering::Relaxed);
    }

    /// The piece of work that the loop is doing, or `None` while it waits. Pieces that began in
    /// different milliseconds have different numbers.
    pub fn work_under_way(&self) -> Option<u64> {
        Some(self.since.load(Ordering::Relaxed)).filter(|since| *since != REST)
    }

    /// Whether the loop has worked on one batch for too long, or is blocked.
    pub fn is_stuck(&self) -> bool {
        self.is_blocked.load(Ordering::Relaxed) || self.is_stuck_at(Instant::now())
    }

    fn is_stuck_at(&self, now: Instant) -> bool {
        let since = self.since.load(Ordering::Relaxed);
        since != REST && u128::from(self.now(now).saturating_sub(since)) > STUCK_AFTER.as_millis()
    }

    fn now(&self, at: Instant) -> u64 {
        let elapsed_ms = at.saturating_duration_since(self.start).as_millis();
        u64::try_from(elapsed_ms).unwrap_or(u64::MAX).saturating_add(1)
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::{Liveness, STUCK_AFTER};

    #[test]
    fn a_loop_is_stuck_only_in_work_that_does_not_end() {
        let liveness = Liveness::default();
        let later = Instant::now() + STUCK_AFTER + Duration::from_secs(1);
        assert!(!liveness.is_stuck_at(later), "it has not begun");
        liveness.work();
        assert!(!liveness.is_stuck());
        assert!(liveness.is_stuck_at(later));
        liveness.rest();
        assert!(!liveness.is_stuck_at(later), "it waits");
    }
}
