//! Judges of histories: they compare what clients saw with what they were promised, and know
//! nothing about the store.
//! docs/verdicts.md defines the words that users see. Each judge's module doc has its method and
//! its source.
//! Invariant: a judge that cannot decide says so, and the operations that it names prove or explain
//! each `Violated`.
//!
//! Reading order:
//! - `account`: what is judged.
//! - `linearizable`: decides which of the next four judges a key.
//! - `zones`: registers whose values are unique, exactly, in O(n log n).
//! - `inclusion`: the same for sets that only grow.
//! - `just_in_time`: all other registers.
//! - `search` with `states`: everything else, within a budget.
//! - `atomicity`: how far a register is from linearizable (Gamma and Delta).
//! - `causal`: what each write had seen.
//! - `promise`, `unknown`, `indeterminate`: what answers promise, and what explains a broken promise.
//! - `staleness`, `sessions`, `siblings`: what reads miss, and what they return too much.
//! - `leaders`: stores that have them.
//! - `maps`: counters and members.
//! - `parallel`: shares work among all cores.

pub mod account;
pub mod atomicity;
mod bits;
pub mod causal;
mod inclusion;
mod indeterminate;
pub mod just_in_time;
pub mod leaders;
pub mod linearizable;
pub mod maps;
mod parallel;
pub mod promise;
pub mod search;
pub mod sessions;
pub mod siblings;
pub mod staleness;
mod states;
#[cfg(test)]
mod tests;
mod unknown;
pub mod zones;

use std::time::Duration;

/// The limits of a judgement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    /// The time for all keys together.
    pub time: Duration,
    /// The memory for the configurations that searches remember, shared by all keys that are
    /// searched at the same time.
    pub memory_bytes: usize,
}

impl Default for Budget {
    fn default() -> Self {
        Self { time: Duration::from_secs(60), memory_bytes: 1 << 30 }
    }
}
