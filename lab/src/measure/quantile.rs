//! Exact percentiles of latencies that also count the operations without an answer.
//! An operation without an answer counts as slower than all that were answered. So a percentile is
//! the time within which that share of all operations was answered. If fewer were answered, it is a
//! lower bound: how long the client waited. An operation that is given up therefore never lowers a
//! percentile, however early that happens.
//! Intervals are order statistics at 95 %, by the normal approximation of the binomial
//! distribution. They are wider if operations were slow together (`correlation`), because latencies
//! under faults are not independent. There is no interval if one of its ends would be beyond all
//! operations, or at one without an answer.

use crate::metrics::Metric;

mod correlation;

/// The reported percentiles: the share, and its name in metrics.
pub(super) const REPORTED: [(f64, &str); 4] = [(0.5, "p50"), (0.95, "p95"), (0.99, "p99"), (0.999, "p999")];

/// Latencies in nanoseconds.
#[derive(Clone, Debug, Default)]
pub(super) struct Latencies {
    answered: Vec<u64>,
    silent: Vec<u64>,
    /// All latencies in the order of time. An operation without an answer has the greatest number.
    series: Vec<u64>,
}

/// The latency at some rank.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Reading {
    pub(super) ns: u64,
    pub(super) is_at_least: bool,
}

impl Reading {
    pub(super) fn ms(self) -> f64 {
        self.ns as f64 / 1e6
    }
}

impl Latencies {
    /// Collects `all` in the order of time: the latency of each operation, and whether it was
    /// answered.
    pub(super) fn collect(all: impl Iterator<Item = (u64, bool)>) -> Self {
        let mut latencies = Self::default();
        for (ns, is_answered) in all {
            if is_answered { &mut latencies.answered } else { &mut latencies.silent }.push(ns);
            latencies.series.push(if is_answered { ns } else { u64::MAX });
        }
        latencies.answered.sort_unstable();
        latencies.silent.sort_unstable();
        latencies
    }

    pub(super) fn count(&self) -> usize {
        self.answered.len() + self.silent.len()
    }

    /// The value at `rank`, which starts at 1. `None` if there is none.
    fn at(&self, rank: usize) -> Option<Reading> {
        let place = rank.checked_sub(1)?;
        if let Some(ns) = self.answered.get(place) {
            return Some(Reading { ns: *ns, is_at_least: false });
        }
        let waited = *self.silent.get(place - self.answered.len())?;
        let ns = self.answered.last().map_or(waited, |slowest| waited.max(*slowest));
        Some(Reading { ns, is_at_least: true })
    }

    /// The smallest latency within which the share `quantile` of all operations was answered.
    pub(super) fn quantile(&self, quantile: f64) -> Option<Reading> {
        self.at(rank(self.count(), quantile))
    }

    /// The greatest latency.
    pub(super) fn max(&self) -> Option<Reading> {
        self.at(self.count())
    }

    /// The share of all operations that were answered within `ns`.
    pub(super) fn within(&self, ns: u64) -> f64 {
        self.answered.partition_point(|answered| *answered <= ns) as f64 / self.count().max(1) as f64
    }

    /// A percentile in milliseconds, with its interval.
    pub(super) fn metric(&self, quantile: f64) -> Option<Metric> {
        let Reading { is_at_least, .. } = self.quantile(quantile)?;
        let value = self.quantile(quantile)?.ms();
        Some(Metric { value, interval: self.interval(quantile), share: None, is_at_least })
    }

    /// The 95 % interval of a percentile, in milliseconds.
    pub(super) fn interval(&self, quantile: f64) -> Option<(f64, f64)> {
        self.interval_of(quantile, self.inflation(quantile)?)
    }

    /// The factor by which the variance of the number of operations below a percentile exceeds that
    /// of independent ones.
    fn inflation(&self, quantile: f64) -> Option<f64> {
        let Reading { ns, is_at_least } = self.quantile(quantile)?;
        let limit = if is_at_least { u64::MAX - 1 } else { ns };
        Some(correlation::inflation(self.series.iter().map(|ns| *ns <= limit)))
    }

    fn interval_of(&self, quantile: f64, inflation: f64) -> Option<(f64, f64)> {
        const Z: f64 = 1.959_964;
        let count = self.count() as f64;
        let (middle, half) = (count * quantile, Z * (count * quantile * (1.0 - quantile) * inflation).sqrt());
        let (low, high) = ((middle - half).floor(), (middle + half).ceil() + 1.0);
        if low < 1.0 || high > count {
            return None;
        }
        let (low, high) = (self.at(low as usize)?, self.at(high as usize)?);
        // An operation without an answer is no upper limit.
        (!high.is_at_least).then(|| (low.ms(), high.ms()))
    }
}

/// The rank of a percentile among `count` values. Ranks start at 1.
fn rank(count: usize, quantile: f64) -> usize {
    // A product such as 0.99 * 100 may be slightly above 99.
    (((count as f64 * quantile) - 1e-9).ceil() as usize).max(1)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{Latencies, REPORTED, Reading};

    const MS: u64 = 1_000_000;

    fn answered(all: impl Iterator<Item = u64>) -> Latencies {
        Latencies::collect(all.map(|ns| (ns, true)))
    }

    /// All reported percentiles, and the greatest latency.
    fn reported(latencies: &Latencies) -> Vec<Reading> {
        let some = REPORTED.iter().filter_map(|(quantile, _)| latencies.quantile(*quantile));
        some.chain(latencies.max()).collect()
    }

    #[test]
    fn percentiles_are_those_of_the_ranks() {
        let latencies = answered((1..=1000).rev());
        let ns: Vec<u64> = reported(&latencies).iter().map(|reading| reading.ns).collect();
        assert_eq!(ns, [500, 950, 990, 999, 1000]);
        assert_eq!(Latencies::default().quantile(0.5), None);
        assert_eq!(latencies.within(250), 0.25);
    }

    /// Operations that time out must not count as fast ones.
    #[test]
    fn what_got_no_answer_never_lowers_a_percentile_however_soon_it_was_given_up() {
        let fast: Vec<(u64, bool)> = (1..=200).map(|ms| (ms * MS, true)).collect();
        let before = reported(&Latencies::collect(fast.iter().copied()));
        for waited in [0, MS, 100 * MS, 5_000 * MS] {
            for count in [1, 10, 150] {
                let lost = std::iter::repeat_n((waited, false), count);
                let after = reported(&Latencies::collect(fast.iter().copied().chain(lost)));
                for (before, after) in before.iter().zip(&after) {
                    assert!(after.ns >= before.ns, "{count} that waited {waited}: {after:?} is below {before:?}");
                }
            }
        }
    }

    #[test]
    fn a_percentile_that_reaches_what_got_no_answer_is_a_lower_bound() {
        let some = (1..=98).map(|ms| (ms * MS, true)).chain([(500 * MS, false), (2 * MS, false)]);
        let latencies = Latencies::collect(some);
        assert_eq!(latencies.quantile(0.5), Some(Reading { ns: 50 * MS, is_at_least: false }));
        assert_eq!(latencies.quantile(0.99), Some(Reading { ns: 98 * MS, is_at_least: true }), "given up after 2 ms");
        assert_eq!(latencies.max(), Some(Reading { ns: 500 * MS, is_at_least: true }));
        assert!(latencies.metric(0.99).unwrap().is_at_least && !latencies.metric(0.5).unwrap().is_at_least);
    }

    #[test]
    fn an_interval_that_reaches_what_got_no_answer_has_no_upper_end_and_is_not_reported() {
        // Each latency occurs once, in a scattered order, so neighbours are not correlated.
        let ranks = || (0..1_000).map(|place| place * 617 % 1_000 + 1);
        let with_silent = |count: u64| {
            let one = |rank: u64| if rank <= 1_000 - count { (rank * MS, true) } else { (2_000 * MS, false) };
            Latencies::collect(ranks().map(one)).metric(0.95).unwrap()
        };
        let (few, many) = (with_silent(10), with_silent(40));
        assert_eq!((few.value, few.is_at_least, few.interval.is_some()), (950.0, false, true));
        assert_eq!((many.value, many.is_at_least, many.interval), (950.0, false, None), "it may lie above 2 s");
    }

    #[test]
    fn intervals_hold_the_percentile_in_about_95_of_100_samples() {
        let mut state = 7_u64;
        let mut draw = || {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            state >> 11
        };
        for (quantile, truth) in [(0.5, 0.5), (0.95, 0.95)] {
            let truth = truth * (1_u64 << 53) as f64 / 1e6;
            let holds = |_: &u32| {
                let (low, high) = answered((0..400).map(|_| draw())).interval(quantile).unwrap();
                low <= truth && truth <= high
            };
            let hits = (0..1000).filter(holds).count();
            assert!((930..=990).contains(&hits), "{hits} of 1000 at {quantile}");
        }
        assert_eq!(answered(1..=10).interval(0.99), None, "nobody has seen what is above");
    }

    /// A stationary normal series with variance 1, in which each value keeps the share `memory` of
    /// the one before.
    fn autoregressive(state: &mut u64, memory: f64, count: usize) -> Vec<f64> {
        let mut normal = || {
            let mut uniform = || {
                *state ^= *state << 13;
                *state ^= *state >> 7;
                *state ^= *state << 17;
                (*state >> 11) as f64 / (1_u64 << 53) as f64
            };
            (0..12).map(|_| uniform()).sum::<f64>() - 6.0
        };
        let mut last = normal();
        let next = |_| {
            last = memory * last + (1.0 - memory * memory).sqrt() * normal();
            last
        };
        (0..count).map(next).collect()
    }

    #[test]
    fn intervals_of_latencies_that_hang_together_hold_the_percentile_in_about_95_of_100_samples_too() {
        const SAMPLES: usize = 400;
        // The true percentiles are those of the normal distribution, which the sum of twelve
        // uniform numbers approximates closely enough.
        for (memory, count) in [(0.0, 2_000), (0.5, 2_000), (0.9, 5_000)] {
            for (quantile, truth) in [(0.5, 0.0), (0.9, 1.281_552)] {
                let (mut state, mut widened, mut taken_for_independent) = (11, 0, 0);
                for _ in 0..SAMPLES {
                    // One unit is a millisecond, well above zero.
                    let ns = |value: &f64| ((value + 100.0) * 1e6) as u64;
                    let latencies = answered(autoregressive(&mut state, memory, count).iter().map(ns));
                    let has = |(low, high): (f64, f64)| usize::from(low <= truth + 100.0 && truth + 100.0 <= high);
                    widened += has(latencies.interval(quantile).unwrap());
                    taken_for_independent += has(latencies.interval_of(quantile, 1.0).unwrap());
                }
                let reported = format!(
                    "memory {memory}, {quantile}: {widened} of {SAMPLES} hold it, {taken_for_independent} if not widened"
                );
                assert!((SAMPLES * 91 / 100..=SAMPLES * 99 / 100).contains(&widened), "{reported}");
                match memory {
                    0.9 => assert!(taken_for_independent < SAMPLES * 3 / 4, "{reported}"),
                    0.0 => assert!(widened - taken_for_independent <= SAMPLES / 50, "{reported}"),
                    _ => assert!(taken_for_independent < widened, "{reported}"),
                }
            }
        }
    }

    #[test]
    fn operations_that_were_slow_together_widen_an_interval_and_their_order_alone_does_it() {
        let slow_at = |is_slow: &dyn Fn(u64) -> bool| {
            answered((0..2_000).map(|place| (if is_slow(place) { 1_000 } else { 10 } + place % 7) * MS))
        };
        let (together, apart) = (slow_at(&|place| (500..700).contains(&place)), slow_at(&|place| place % 10 == 0));
        assert_eq!((together.quantile(0.9), together.quantile(0.5)), (apart.quantile(0.9), apart.quantile(0.5)));
        assert_eq!((apart.inflation(0.9), apart.interval(0.9).is_some()), (Some(1.0), true));
        assert!(together.inflation(0.9) > Some(50.0), "{:?}", together.inflation(0.9));
        assert_eq!(together.interval(0.9), None, "one stall is a single observation, not two hundred");
    }
}
