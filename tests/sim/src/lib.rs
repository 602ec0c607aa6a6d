//! The simulator runs many nodes on one thread, with the same `run_batch` as the real driver. The
//! same seed gives the same run, byte for byte.
//!
//! Reading order:
//! - `world`: one or more clusters with their nodes, their disks, the network between them,
//!   and the events.
//! - `run`: one run of a seed. Clients and faults act, then everything heals, and the result is
//!   judged. A scene is a run that follows a script.
//! - `facts`: what was seen in messages, on synced disks and by clients.
//! - `invariants`: what must hold in every run, with one invariant per file.
//! - `trace`: a run as text.
#![allow(clippy::indexing_slicing, clippy::expect_used)]

pub mod facts;
pub mod invariants;
pub mod run;
pub mod trace;
pub mod world;
