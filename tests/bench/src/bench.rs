//! What `make bench` measures, one module a line. The machine itself is measured too, so that
//! ratios can be compared between machines.
//!
//! - `runs`: a cluster under load.
//! - `rest`: a cluster at rest, and one that holds many keys.
//! - `leader`: what a leader costs.
//! - `secured`: what TLS and a token cost.
//! - `http`: what a get over HTTP costs.
//! - `maps`: what counters and maps cost.
//! - `large`: what one member of a large key costs, and what the work on all of it does to other keys.
//! - `watch`: how soon watchers learn of a put, and what idle ones cost.
//! - `regions`: what sharing with another region costs, and how soon writes arrive.
//! - `clients`: each client beside its bare stub.
//! - `moving`: a partition on its way to another node.
//! - `turns`: how two clusters are compared.
//! - `echo`: what bare gRPC costs on this machine.
//! - `disk`: how often this disk can sync.
//! - `report`: the table, the targets and `target/bench.json`.
//!
//! `bin/bench.rs` runs them in order.

pub mod clients;
pub mod disk;
pub mod echo;
pub mod http;
pub mod large;
pub mod leader;
pub mod maps;
pub mod moving;
pub mod regions;
pub mod report;
pub mod rest;
pub mod runs;
pub mod secured;
pub mod turns;
pub mod watch;
