//! The store's suites that can share a process. Each module is one suite, which `make test T=NAME` runs.
//! They are one program, because every test program must be compiled and linked by itself.
//! Not here: `decoders`, which measures the memory of its whole process.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod caches;
mod cluster;
mod config;
mod connections;
mod crates;
mod damage;
mod draining;
mod faults;
mod file_systems;
mod full_disk;
mod full_index;
mod hostile;
mod http;
mod maps;
mod members;
mod reaping;
mod redis;
mod regions;
mod rolling;
mod rolling_0_3_0;
mod secured;
mod seen;
mod sickness;
mod stalls;
mod starts;
mod store;
mod storm;
mod upgrade;

/// Held by a test that loads its cluster at full speed, because two of them would leave neither
/// enough of the machine. It is for `cargo test`. In `.config/nextest.toml`, a group does the same.
static HEAVY: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
