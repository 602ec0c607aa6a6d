//! `make race` sends the same load to three nodes of driftkv and of other stores, and prints ratios.
//!
//! - `plan`: who takes turns in the main race.
//! - `calls`: `put` and `get` beside etcd.
//! - `store`: what a store under load can do.
//! - `driftkv`, `etcd`, `cassandra`: each starts three nodes on this machine.
//! - `laps`: the load.
//! - `routes`: which node of driftkv a request goes to.
//! - `lone`: nodes that hold all keys, for the measurements of their store.
//! - `flat`: what more keys and more nodes cost.
//! - `starts`: how long a start takes, and what it reads.
//! - `export`: how an export delays puts.
//! - `redis`: the Redis API beside Valkey.
//! - `table`: the results of `ONLY=latencies`.
//!
//! `bin/race.rs` runs them in order.

pub mod calls;
pub mod cassandra;
pub mod driftkv;
pub mod etcd;
pub mod export;
pub mod flat;
pub mod laps;
pub mod lone;
pub mod plan;
pub mod processes;
pub mod redis;
pub mod routes;
pub mod starts;
pub mod store;
pub mod table;
