//! Serving requests.
//!
//! - `coordinator`, `quorum`: puts, gets and forwards, and when they have enough answers
//! - `replica`: what a node does for a coordinator
//! - `lead`: the leader, in clusters that have one
//! - `maps`: what coordinator and leader share when they serve a map
//! - `redis`: the same for the transactions of Redis keys, and which owner runs them
//! - `watch`: gets that wait for a change
//! - `listing`: all keys, in the order of the ring
//! - `quotas`: how much buckets and users may store
//! - `admission`: which requests the disk still allows
//! - `hedge`: when a get asks one more owner

pub mod admission;
pub(crate) mod coordinator;
pub(crate) mod hedge;
pub(crate) mod lead;
pub(crate) mod listing;
mod maps;
pub(crate) mod quorum;
pub(crate) mod quotas;
pub(crate) mod redis;
pub(crate) mod replica;
pub mod watch;
