//! The suites for Kubernetes that need no cluster. Each module is one suite, which `make test T=NAME` runs.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod chart;
mod monitoring;
mod plugin;
