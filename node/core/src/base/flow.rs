//! How much background data may be on its way over a link, and how long an answer may take. Both follow the
//! answers, so that a slow link is kept busy and is not filled with repeats.
//!
//! - The window grows while answers are about as quick as the quickest one, and shrinks when they wait in a
//!   queue. It begins small. See LEDBAT (RFC 6817).
//! - The timeout follows the time of the answers, and doubles when it runs out. An answer to a repeated
//!   message counts for its protocol, but not here, because nobody knows which message it answers. See RFC 6298.
//! - Where a late message is broken off, its time must grow with its size (`Pace`). The quick answers to small
//!   messages would otherwise shorten the timeout again, and a large one would never arrive.
//!
//! Not here: what is sent, and what becomes of a late answer (`rebalancing/copy`, `hints`).

use super::time::Time;

const WINDOW_MIN: u64 = 64 << 10;
const WINDOW_FIRST: u64 = 256 << 10;
const WINDOW_MAX: u64 = 4 << 20;
/// How much longer than twice the quickest answer one may take before the window shrinks.
const QUEUE_MS: u64 = 500;
/// The longest timeout, as a multiple of the shortest.
pub(crate) const STRETCH_MAX: u64 = 256;
/// The speed that is assumed for a link of which nothing was measured.
const BYTES_A_MS: u64 = 256;

/// The time that a message of this size is given to cross a link before it is repeated.
pub(crate) fn transit_ms(bytes: usize) -> u64 {
    (bytes as u64).saturating_sub(WINDOW_MIN) / BYTES_A_MS
}

/// What is known of one link.
#[derive(Clone, Debug)]
pub(crate) struct Flow {
    window: u64,
    quickest_ms: u64,
    /// The timeout as a multiple of the shortest one.
    stretch: u64,
    /// When the timeout last ran out.
    late_at: Time,
}

impl Default for Flow {
    fn default() -> Flow {
        Flow { window: WINDOW_FIRST, quickest_ms: u64::MAX, stretch: 1, late_at: Time(0) }
    }
}

impl Flow {
    /// How many bytes may be unanswered. One message may always be, however large it is.
    pub(crate) fn window(&self) -> u64 {
        self.window
    }

    /// Whether a message should be repeated. `least_ms`: the timeout on a fast link.
    pub(crate) fn is_late(&self, sent_at: Time, now: Time, least_ms: u64) -> bool {
        sent_at.until(now) >= least_ms.saturating_mul(self.stretch)
    }

    /// A message that was sent once has its answer, and so many `bytes` have crossed the link.
    pub(crate) fn on_answer(&mut self, took_ms: u64, bytes: u64, least_ms: u64) {
        let needed = took_ms.saturating_mul(3).div_ceil(least_ms.max(1));
        self.stretch = needed.max(self.stretch * 3 / 4).clamp(1, STRETCH_MAX);
        // The smallest window makes no queue, so the link itself is that slow.
        self.quickest_ms = if self.window == WINDOW_MIN { took_ms } else { self.quickest_ms.min(took_ms) };
        let has_waited = took_ms > self.quickest_ms.saturating_mul(2).saturating_add(QUEUE_MS);
        let window = if has_waited { self.window.saturating_sub(bytes / 2) } else { self.window.saturating_add(bytes) };
        self.window = window.clamp(WINDOW_MIN, WINDOW_MAX);
    }

    /// A message is repeated. All that were on their way together count as one.
    pub(crate) fn on_late(&mut self, sent_at: Time, now: Time) {
        if sent_at >= self.late_at {
            self.late_at = now;
            self.stretch = (self.stretch * 2).min(STRETCH_MAX);
            self.window = (self.window / 2).max(WINDOW_MIN);
        }
    }
}

/// How much time a message gets for its size, besides the timeout of its link.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pace {
    /// How often the assumed speed of the link is halved.
    halvings: u32,
    /// The size of the last message that was late. Much smaller ones do not show that the link is faster.
    late_bytes: u64,
}

impl Pace {
    pub(crate) fn transit_ms(&self, bytes: u64) -> u64 {
        bytes.saturating_mul(1 << self.halvings) / BYTES_A_MS
    }

    /// A message has its answer. `least_ms`: the timeout on a fast link.
    pub(crate) fn on_answer(&mut self, took_ms: u64, bytes: u64, least_ms: u64) {
        if bytes >= self.late_bytes / 2 && took_ms < least_ms.saturating_add(self.transit_ms(bytes)) / 4 {
            self.halvings = self.halvings.saturating_sub(1);
        }
    }

    /// A message is broken off.
    pub(crate) fn on_late(&mut self, bytes: u64) {
        (self.halvings, self.late_bytes) = ((self.halvings + 1).min(STRETCH_MAX.ilog2()), bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The window after a while on a link with this speed and latency, which carries messages of 16 KiB.
    fn window_on(bytes_a_ms: u64, latency_ms: u64) -> u64 {
        let mut flow = Flow::default();
        for _ in 0..2_000 {
            flow.on_answer(latency_ms.max(flow.window / bytes_a_ms), 16 << 10, 2_000);
        }
        flow.window
    }

    #[test]
    fn the_window_fills_a_fast_or_distant_link_and_keeps_the_queue_of_a_slow_one_short() {
        assert_eq!((window_on(100_000, 1), window_on(100_000, 3_000)), (WINDOW_MAX, WINDOW_MAX));
        let queue_ms = window_on(500, 1) / 500;
        assert!((500..2_000).contains(&queue_ms), "{queue_ms} ms");
    }

    #[test]
    fn the_timeout_doubles_once_for_what_was_sent_together_and_returns_with_quick_answers() {
        let mut flow = Flow::default();
        (0..9).for_each(|_| flow.on_late(Time(5), Time(105)));
        assert!(!flow.is_late(Time(105), Time(304), 100) && flow.is_late(Time(105), Time(305), 100));
        flow.on_answer(1_000, 1, 100);
        assert!(!flow.is_late(Time(0), Time(2_000), 100));
        (0..20).for_each(|_| flow.on_answer(1, 1, 100));
        assert!(flow.is_late(Time(0), Time(100), 100));
    }

    #[test]
    fn only_the_quick_answer_to_a_large_message_takes_back_the_time_that_it_needed() {
        let (mut pace, large) = (Pace::default(), 1_000 * BYTES_A_MS);
        (0..3).for_each(|_| pace.on_late(large));
        (0..20).for_each(|_| pace.on_answer(1, 100, 100));
        pace.on_answer(5_000, large, 100);
        assert_eq!(pace.transit_ms(large), 8_000);
        (0..20).for_each(|_| pace.on_answer(1, large, 100));
        assert_eq!(pace.transit_ms(large), 1_000);
    }
}
