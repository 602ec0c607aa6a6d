//! `driftkv-node` runs core's protocols as a process. It adds gRPC, the disk, threads, telemetry
//! and injected faults.
//! Invariant: once the node has started, only the engine's thread calls core's `Node`. All other
//! parts reach it through one queue.
//!
//! Reading order:
//! - `config`: the settings and their checks
//! - `server`: how a node starts and stops
//! - `driver`: the loop that feeds core and makes its commits durable
//! - `store`: the data directory and the database
//! - `peers`, `regions`: the streams between nodes, and to other regions
//! - `api`: the services for clients, peers and operators
//! - `drain`: when a node sends its clients to others
//! - `security`: the certificates and rights of a secured node
//! - `faults`, `metrics`, `traces`: what can be injected into a node and observed of it
//! - `salvage`: the command that reads out a damaged data directory
pub mod api;
pub mod config;
pub mod connections;
pub mod drain;
pub mod driver;
pub mod fairness;
pub mod faults;
pub mod metrics;
pub mod peers;
pub mod regions;
pub mod salvage;
pub mod security;
pub mod server;
pub mod store;
pub mod telemetry;
pub mod traces;
