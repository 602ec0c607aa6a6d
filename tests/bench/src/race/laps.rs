//! The load of the race: closed loops, in which each worker sends its next request once it has the
//! answer to the last one. Each key belongs to one worker, so no two requests write the same key at
//! the same time.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use driftkv_harness::usage::Usage;
use hdrhistogram::Histogram;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use serde::Serialize;

use super::store::Store;
use crate::bench::runs::Kind;

/// How often a first put is tried, because a busy store may refuse it.
const TRIES: usize = 10;
/// Longer operations count as this long.
const LONGEST_US: u64 = 600_000_000;

/// What one loop measured.
#[derive(Clone, Debug, Serialize)]
pub struct Lap {
    /// Which operations it sent.
    pub kind: Kind,
    /// How many of them were in flight.
    pub in_flight: u64,
    /// Operations that succeeded, a second.
    pub ops_per_s: f64,
    /// Operations that failed.
    pub errors: u64,
    /// One of their reasons.
    pub why: Option<String>,
    /// Median time of an operation.
    pub p50_us: u64,
    /// The time within which 99 % of the operations ended.
    pub p99_us: u64,
    /// The time within which 99.9 % of the operations ended.
    pub p999_us: u64,
    /// The time of the slowest operation.
    pub slowest_us: u64,
    /// Processor time of all nodes together for one operation.
    pub nodes_cpu_us_per_op: f64,
    /// What all nodes together wrote to disk for one operation.
    pub written_bytes_per_op: f64,
    /// Memory of the largest node at the end.
    pub resident_bytes_per_node: u64,
}

/// What all loops of a race have in common.
#[derive(Clone, Copy, Debug)]
pub struct Course {
    /// Number of keys.
    pub keys: u64,
    /// Length of a value.
    pub value_bytes: usize,
}

/// When a loop ends.
#[derive(Clone, Copy, Debug)]
pub enum Until {
    /// Every key was written once.
    Filled,
    /// This time is over.
    After(Duration),
    /// This time is over, and each worker keeps a pace until then.
    Paced {
        /// The length of the loop.
        time: Duration,
        /// The time between two requests of a worker.
        interval: Duration,
    },
}

/// How two loads take turns.
#[derive(Clone, Copy, Debug)]
pub struct Rounds {
    /// How many turns each has.
    pub count: u32,
    /// The length of a turn.
    pub time: Duration,
}

impl Rounds {
    /// When a turn ends.
    pub fn until(self) -> Until {
        Until::After(self.time)
    }
}

impl fmt::Display for Rounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "medians of {} rounds of {:?}", self.count, self.time)
    }
}

/// What one worker did.
struct Done {
    times: Histogram<u64>,
    errors: u64,
    why: Option<String>,
}

impl Course {
    /// Sends operations of one kind to `store`.
    pub async fn lap<S: Store>(self, store: &Arc<S>, kind: Kind, in_flight: u64, until: Until) -> Lap {
        let (pids, began) = (store.pids(), Instant::now());
        let before = Usage::read_all(&pids);
        let workers: Vec<_> = (0..in_flight)
            .map(|worker| tokio::spawn(self.work(Arc::clone(store), kind, (worker, in_flight), until)))
            .collect();
        let mut sum = Done::new();
        for worker in workers {
            sum.add(worker.await.expect("a worker that ends"));
        }
        let (took, used) = (began.elapsed().as_secs_f64(), Usage::read_all(&pids) - before);
        let (ops, us) = (sum.times.len() as f64, |quantile| sum.times.value_at_quantile(quantile));
        Lap {
            kind,
            in_flight,
            ops_per_s: ops / took,
            errors: sum.errors,
            p50_us: us(0.5),
            p99_us: us(0.99),
            p999_us: us(0.999),
            slowest_us: sum.times.max(),
            nodes_cpu_us_per_op: used.cpu_us as f64 / ops.max(1.0),
            written_bytes_per_op: used.written_bytes as f64 / ops.max(1.0),
            resident_bytes_per_node: pids.iter().map(|pid| Usage::read(*pid).resident_bytes).max().unwrap_or(0),
            why: sum.why,
        }
    }

    async fn work<S: Store>(self, store: Arc<S>, kind: Kind, (worker, workers): (u64, u64), until: Until) -> Done {
        let (mut done, began) = (Done::new(), Instant::now());
        let mut random = SmallRng::seed_from_u64(rand::random());
        let own = self.keys.saturating_sub(worker).div_ceil(workers);
        // The workers of a paced loop begin at random moments, so that their requests do not come in bursts.
        let (mut next, phase) = (0, random.random::<f64>());
        loop {
            if let Until::Paced { time, interval } = until {
                tokio::time::sleep_until((began + interval.mul_f64(next as f64 + phase).min(time)).into()).await;
            }
            let number = match until {
                Until::Filled => next,
                Until::After(_) | Until::Paced { .. } => random.random_range(0..own.max(1)),
            };
            let is_over = match until {
                Until::Filled => next >= own,
                Until::After(time) | Until::Paced { time, .. } => began.elapsed() >= time,
            };
            if is_over {
                return done;
            }
            next += 1;
            let key = worker + number * workers;
            let is_put = kind == Kind::Puts || (kind == Kind::Half && random.random());
            let tries = if matches!(until, Until::Filled) { TRIES } else { 1 };
            let (mut sent, mut outcome) = (Instant::now(), Ok(()));
            for _ in 0..tries {
                sent = Instant::now();
                outcome = if is_put { store.put(key, self.value(&mut random)).await } else { store.get(key).await };
                if outcome.is_ok() {
                    break;
                }
            }
            done.note(sent.elapsed(), outcome);
        }
    }

    /// A value that no store can make smaller.
    fn value(self, random: &mut SmallRng) -> Bytes {
        let mut value = vec![0; self.value_bytes];
        random.fill(&mut value[..]);
        value.into()
    }
}

impl Done {
    fn new() -> Self {
        let times = Histogram::new_with_bounds(1, LONGEST_US, 3).expect("these bounds");
        Self { times, errors: 0, why: None }
    }

    fn note(&mut self, took: Duration, outcome: Result<(), String>) {
        match outcome {
            Ok(()) => self.times.saturating_record(took.as_micros() as u64),
            Err(why) => (self.errors, self.why) = (self.errors + 1, Some(why)),
        }
    }

    fn add(&mut self, other: Self) {
        self.times.add(other.times).expect("the same digits");
        self.errors += other.errors;
        self.why = self.why.take().or(other.why);
    }
}
