//! Chooses the key of each operation. A distribution is a rule with a few words of state.
//! Each worker draws on its own. `latest` and `sequential` know the number of workers, so that all
//! workers together cover one key space.
//! Not here: Zipf's law (`zipf`).

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::PlanError;
use super::random::Random;
use super::zipf::Zipf;

/// The maximum depth of a recency stack, because finding a key in it is linear.
const DEPTH_MAX: usize = 10_000;

/// How often each key is used.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "kind", deny_unknown_fields)]
pub enum Distribution {
    /// Every key is equally likely.
    Uniform,
    /// The probability of key i is proportional to 1 / (i + 1)^theta.
    Zipf {
        /// The exponent. 0 is uniform and 0.99 is YCSB's value. Above 1, a few keys take nearly all
        /// operations.
        theta: f64,
        /// Spreads the popular keys over the key space instead of placing them at its beginning.
        scrambled: bool,
    },
    /// The first keys of the key space are hot. Hot keys are equally likely, and so are the others.
    Hotspot {
        /// The share of the keys that are hot, above 0 and at most 1.
        keys: f64,
        /// The share of the operations that go to hot keys, from 0 to 1.
        ops: f64,
    },
    /// Puts walk through the key space. All other operations prefer the keys that were put last.
    Latest {
        /// The exponent of Zipf's law for the distance behind the newest put.
        theta: f64,
    },
    /// Temporal locality. Each worker keeps a stack of its last `depth` different keys. An
    /// operation returns to one of them, or goes to a key that is not in the stack.
    Recency {
        /// The number of keys in the stack, at most half of the key space.
        depth: usize,
        /// The exponent of Zipf's law for the distance in the stack.
        theta: f64,
        /// The share of the operations that return to a key of the stack, from 0 to 1.
        reuse: f64,
    },
    /// Each worker stays among `span` neighbouring keys for `run` operations, then moves to a
    /// random place.
    Clustered {
        /// The number of neighbouring keys.
        span: u64,
        /// The number of operations before the worker moves.
        run: u64,
    },
    /// Successive keys lie far apart. Each worker visits every key once before it repeats one, in
    /// strides of the golden section.
    Spread,
    /// The workers go through the key space in order and together visit each key once per round.
    /// This fills a store.
    Sequential,
}

impl Distribution {
    pub(super) fn check(&self, keys: u64) -> Result<(), PlanError> {
        let wrong = |why: String| Err(PlanError::new("distribution", why));
        let is_share = |x: f64| (0.0..=1.0).contains(&x);
        match *self {
            Self::Zipf { theta, .. } | Self::Latest { theta } | Self::Recency { theta, .. }
                if !(0.0..=100.0).contains(&theta) =>
            {
                wrong(format!("theta {theta} is not between 0 and 100"))
            }
            Self::Hotspot { keys, ops } if !is_share(keys) || !is_share(ops) || keys == 0.0 => {
                wrong(format!("hotspot shares are between 0 and 1, not {keys} of the keys and {ops} of the operations"))
            }
            Self::Recency { reuse, .. } if !is_share(reuse) => wrong(format!("reuse {reuse} is not between 0 and 1")),
            Self::Recency { depth, .. } if depth == 0 || depth > DEPTH_MAX || depth as u64 > keys / 2 => wrong(
                format!("a recency stack has 1 to {DEPTH_MAX} keys and at most half of all {keys} keys, not {depth}"),
            ),
            Self::Clustered { span, run } if span == 0 || run == 0 || span > keys => wrong(format!(
                "a cluster needs 1 to {keys} keys and 1 or more operations, not {span} keys and {run} operations"
            )),
            _ => Ok(()),
        }
    }
}

/// Chooses the keys of one worker.
#[derive(Clone, Debug)]
pub(super) struct Chooser {
    keys: u64,
    worker: u64,
    workers: u64,
    rule: Rule,
}

#[derive(Clone, Debug)]
enum Rule {
    Uniform,
    Zipf { ranks: Zipf, stride: u64 },
    Hotspot { hot: u64, ops: f64 },
    Latest { ranks: Zipf, puts: u64 },
    Recency { ranks: Zipf, stack: VecDeque<u64>, depth: usize, reuse: f64 },
    Clustered { span: u64, run: u64, left: u64, first: u64 },
    Strides { next: u64, stride: u64 },
}

impl Chooser {
    pub(super) fn new(distribution: Distribution, keys: u64, worker: u32, workers: u32) -> Self {
        let (worker, workers) = (u64::from(worker), u64::from(workers.max(1)));
        let rule = match distribution {
            Distribution::Uniform => Rule::Uniform,
            Distribution::Zipf { theta, scrambled } => {
                Rule::Zipf { ranks: Zipf::new(keys, theta), stride: if scrambled { golden_stride(keys) } else { 1 } }
            }
            Distribution::Hotspot { keys: share, ops } => {
                Rule::Hotspot { hot: ((keys as f64 * share).round() as u64).clamp(1, keys), ops }
            }
            Distribution::Latest { theta } => Rule::Latest { ranks: Zipf::new(keys, theta), puts: 0 },
            Distribution::Recency { depth, theta, reuse } => {
                Rule::Recency { ranks: Zipf::new(depth as u64, theta), stack: VecDeque::new(), depth, reuse }
            }
            Distribution::Clustered { span, run } => Rule::Clustered { span, run, left: 0, first: 0 },
            Distribution::Spread => {
                Rule::Strides { next: (keys / workers).wrapping_mul(worker) % keys, stride: golden_stride(keys) }
            }
            Distribution::Sequential => Rule::Strides { next: worker % keys, stride: workers % keys },
        };
        Self { keys, worker, workers, rule }
    }

    /// The index of the next key. `is_put` says that the operation only writes.
    pub(super) fn next(&mut self, random: &mut Random, is_put: bool) -> u64 {
        let (keys, worker, workers) = (self.keys, self.worker, self.workers);
        match &mut self.rule {
            Rule::Uniform => random.below(keys),
            Rule::Zipf { ranks, stride } => times(ranks.draw(random), *stride, keys),
            Rule::Hotspot { hot, ops } => {
                let is_hot = random.unit() < *ops || *hot == keys;
                if is_hot { random.below(*hot) } else { *hot + random.below(keys - *hot) }
            }
            Rule::Latest { ranks, puts } => {
                // Assumes that the other workers have done as many puts as this one. Nobody waits
                // to find out.
                let head = (puts.wrapping_mul(workers).wrapping_add(worker)) % keys;
                if is_put {
                    *puts += 1;
                    return head;
                }
                (head + keys - 1 - ranks.draw(random)) % keys
            }
            Rule::Recency { ranks, stack, depth, reuse } => {
                let distance = if random.unit() < *reuse { ranks.draw(random) as usize } else { usize::MAX };
                let key = stack.remove(distance).unwrap_or_else(|| cold_key(stack, keys, random));
                stack.push_front(key);
                stack.truncate(*depth);
                key
            }
            Rule::Clustered { span, run, left, first } => {
                if *left == 0 {
                    (*left, *first) = (*run, random.below(keys));
                }
                *left -= 1;
                (*first + random.below(*span)) % keys
            }
            Rule::Strides { next, stride } => std::mem::replace(next, (*next + *stride) % keys),
        }
    }

    /// The key nearest to `key` that belongs to this worker alone.
    pub(super) fn own(&self, key: u64) -> u64 {
        let own = key - key % self.workers + self.worker;
        if own < self.keys { own } else { own.saturating_sub(self.workers) }
    }
}

/// A random key that is not in the stack. The stack holds at most half of the keys.
fn cold_key(stack: &VecDeque<u64>, keys: u64, random: &mut Random) -> u64 {
    loop {
        let key = random.below(keys);
        if !stack.contains(&key) {
            return key;
        }
    }
}

/// `index * stride mod keys`. This is a permutation of the keys, because `stride` and `keys` have
/// no common factor.
fn times(index: u64, stride: u64, keys: u64) -> u64 {
    ((u128::from(index) * u128::from(stride)) % u128::from(keys)) as u64
}

/// The first number from the golden section of `keys` upwards that has no common factor with
/// `keys`.
fn golden_stride(keys: u64) -> u64 {
    let first = (keys as f64 * 0.618_033_988_749_895) as u64;
    (first.max(1)..keys).find(|stride| gcd(*stride, keys) == 1).unwrap_or(1)
}

fn gcd(a: u64, b: u64) -> u64 {
    if b == 0 { a } else { gcd(b, a % b) }
}
