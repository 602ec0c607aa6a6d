//! Serving requests.
//!
//! - `coordinator`, `quorum`: puts, gets and forwards, and when they have enough answers
//! - `replica`: what a node does for a coordinator
//! - `lead`: the leader, in clusters that have one
//! - `kinds`: what coordinator and leader do for a value, a map or a Redis key
//! - `cost`: the check of a write against quotas and space
//! - `handover`: which owner runs a Redis transaction
//! - `watch`: gets that wait for a change
//! - `listing`: all keys, in the order of the ring
//! - `quotas`: how much buckets and users may store
//! - `admission`: which requests the disk still allows
//! - `hedge`: when a get asks one more owner

pub mod admission;
pub(crate) mod catch_up;
pub(crate) mod coordinator;
mod cost;
pub(crate) mod expired;
pub(crate) mod handover;
pub(crate) mod hedge;
mod kinds;
pub(crate) mod lead;
pub(crate) mod listing;
pub(crate) mod quorum;
pub(crate) mod quotas;
pub(crate) mod replica;
pub mod watch;
