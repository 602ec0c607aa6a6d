//! How long a get waits for its quorum before it asks one more owner: twice as long as answers take of late. With a
//! fixed delay, a busy cluster would hedge every get, and so become busier still.
//! See Dean and Barroso, The Tail at Scale (CACM 2013).
//!
//! Only answers that a quorum has waited for count. So one slow owner, whom hedges overtake, does not raise the delay.

const DELAY_MS_MIN: u64 = 10;
const DELAY_MS_MAX: u64 = 100;
/// A new answer counts as one part in so many, and those before it as the rest.
const SMOOTHING: u64 = 32;

/// The moving average of the time that answers take.
#[derive(Debug, Default)]
pub(crate) struct Hedge {
    average_us: u64,
}

impl Hedge {
    /// Notes an answer that a quorum has waited for.
    pub(crate) fn answered(&mut self, took_ms: u64) {
        self.average_us = (self.average_us * (SMOOTHING - 1) + took_ms.min(DELAY_MS_MAX) * 1_000) / SMOOTHING;
    }

    /// Whether answers take so long that most reads are hedged.
    pub(crate) fn is_slow(&self) -> bool {
        self.delay_ms() == DELAY_MS_MAX
    }

    pub(crate) fn delay_ms(&self) -> u64 {
        (2 * self.average_us / 1_000).clamp(DELAY_MS_MIN, DELAY_MS_MAX)
    }
}
