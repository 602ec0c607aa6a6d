//! `make race` sends the same load to three nodes of driftkv and of other stores, one store after
//! the other, and prints ratios.
//!
//! - `store`: what a store under load can do.
//! - `driftkv`, `etcd`, `cassandra`: each starts three nodes on this machine.
//! - `laps`: the load.
//! - `lone`: one node alone, for the measurements of its store.
//! - `table`: the results.
//!
//! `bin/race.rs` runs them in order.

pub mod cassandra;
pub mod driftkv;
pub mod etcd;
pub mod laps;
pub mod lone;
pub mod processes;
pub mod store;
pub mod table;
