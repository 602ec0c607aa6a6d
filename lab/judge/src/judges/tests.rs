#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]
//! Compares the judges with brute force on random histories.
//! `JUDGE_HISTORIES=100000`, which `make test-long` sets, judges ten times as many for each model.

mod atomicity;
mod brute;
mod leaders;
mod linearizable;
mod mutation;
pub(super) mod random;
mod sessions;
mod staleness;
