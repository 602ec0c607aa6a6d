//! The laboratory's suites. Each module is one suite, which `make test T=NAME` runs.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod browser;
mod judged;
mod lab_commands;
#[cfg(target_os = "linux")]
mod sentinel;
