//! The simulator runs many nodes on one thread, with the same `run_batch` as the real driver. The
//! same seed gives the same run, byte for byte.
//!
//! Reading order:
//! - `world`: the nodes, their disks, the network between them, and the events.
//! - `run`: one run of a seed. Clients and faults act, then everything heals, and the result is
//!   judged.
//! - `facts`: what was seen in messages, on synced disks and by clients.
//! - `invariants`: what must hold in every run, with one invariant per file.
//! - `run::regions`: runs with several clusters, which have a world and an oracle of their own.
//! - `trace`: a run as text.
#![allow(clippy::indexing_slicing, clippy::expect_used)]

pub mod facts;
pub mod invariants;
pub mod run;
pub mod trace;
pub mod world;
