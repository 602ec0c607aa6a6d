//! What the tests and benchmarks of real processes share.
//!
//! - `cluster` starts, kills, stops and restarts nodes on loopback.
//! - `regions` links two clusters, and tries them.
//! - `command` runs `driftkv`, and keeps a `driftkv up` running.
//! - `binaries` finds the programs that were built.
//! - `drivers` uses the clients of all languages alike.
//! - `ports` gives a test ports that no other test has.
//! - `skip` reports a test that lacks what it needs.
//! - `page` reads a node's metrics.
//! - `http` calls the HTTP API.
//! - `resp` calls the Redis API.
//! - `dashboard` calls the server of a dashboard.
//! - `relay` is a network that can be slow, silent or cut.
//! - `proxy` plants bugs in front of honest nodes.
//! - `processors` keeps the load away from the nodes' processors.
//! - `small_disk` gives a test a file system that it may fill up.
//! - `mounts` gives it real file systems, as root.
//! - `segments` finds and damages the files of a node's log.
//! - `workload` keeps clients running while a test does something else.
//! - `numbered` writes and checks many keys, and `overwrites` does so while nodes fail.
//! - `usage` says what a process has used, and `reaping` what is left of deleted keys.
//!
//! It links neither core nor the node, so that a change of them recompiles only the tests that do.
#![allow(clippy::indexing_slicing, clippy::expect_used, clippy::panic)]

pub mod binaries;
pub mod cluster;
pub mod command;
pub mod dashboard;
pub mod drivers;
pub mod http;
pub mod mounts;
pub mod numbered;
pub mod overwrites;
pub mod page;
pub mod ports;
pub mod processors;
pub mod proxy;
pub mod reaping;
pub mod regions;
pub mod relay;
pub mod resp;
pub mod segments;
pub mod skip;
pub mod small_disk;
pub mod usage;
pub mod workload;
