//! The benchmarks: `bench` is `make bench`, and `race` is `make race`.
#![allow(clippy::indexing_slicing, clippy::expect_used, clippy::panic)]

pub mod bench;
#[cfg(feature = "race")]
pub mod race;
