//! Counts the requests of clients for `Status`, from which the dashboard draws rates and percentiles.
//! The histograms of `/metrics` cannot be read by the program, and are too coarse for a median.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use driftkv_proto::v1::{RequestStatus, TimeBucket};

/// Each doubling of the time has this many buckets.
const STEPS: u64 = 4;
/// The last bucket ends after more than an hour.
const BUCKETS: usize = 124;

#[derive(Debug)]
pub(super) struct Requests {
    succeeded: AtomicU64,
    failed: AtomicU64,
    times: [AtomicU64; BUCKETS],
}

impl Default for Requests {
    fn default() -> Self {
        Requests { succeeded: 0.into(), failed: 0.into(), times: std::array::from_fn(|_| 0.into()) }
    }
}

impl Requests {
    pub(super) fn succeeded(&self) {
        self.succeeded.fetch_add(1, Relaxed);
    }

    pub(super) fn failed(&self) {
        self.failed.fetch_add(1, Relaxed);
    }

    pub(super) fn took(&self, time: Duration) {
        if let Some(count) = self.times.get(bucket_of(time.as_micros().try_into().unwrap_or(u32::MAX))) {
            count.fetch_add(1, Relaxed);
        }
    }

    pub(super) fn status(&self) -> RequestStatus {
        let bucket = |(index, count): (u64, &AtomicU64)| TimeBucket {
            from_us: start_us(index),
            below_us: start_us(index + 1),
            requests: count.load(Relaxed),
        };
        RequestStatus {
            succeeded: self.succeeded.load(Relaxed),
            failed: self.failed.load(Relaxed),
            times: (0..).zip(&self.times).map(bucket).filter(|bucket| bucket.requests > 0).collect(),
        }
    }
}

fn bucket_of(us: u32) -> usize {
    let doublings = u64::from((u64::from(us) / STEPS).max(1).ilog2());
    (doublings * STEPS + (u64::from(us) >> doublings)) as usize
}

fn start_us(bucket: u64) -> u64 {
    let doublings = (bucket / STEPS).saturating_sub(1);
    (bucket - doublings * STEPS) << doublings
}

#[cfg(test)]
#[allow(clippy::indexing_slicing)]
mod tests {
    use super::*;

    #[test]
    fn each_time_is_counted_in_a_narrow_bucket_that_contains_it() {
        for us in (0..5_000).chain((12..32).flat_map(|bits| [(1 << bits) - 1, 1 << bits])).chain([u32::MAX.into()]) {
            let requests = Requests::default();
            requests.took(Duration::from_micros(us));
            let times = requests.status().times;
            let TimeBucket { from_us, below_us, requests } = times[0];
            assert_eq!((times.len(), requests), (1, 1), "{us}");
            assert!((from_us..below_us).contains(&us) && below_us - from_us <= (us / STEPS).max(1), "{us}");
        }
    }
}
