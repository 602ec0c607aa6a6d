//! What a key holds, and how a node stores it. Nothing here knows of other nodes.
//!
//! - `causality`: the values of a key, and how states merge
//! - `map`: fields and counters that merge by themselves
//! - `redis`: the keys of the Redis API, and their commands
//! - `item_reaping`: which rules reap those two
//! - `needs`: which states an earlier release would destroy
//! - `record`: how a key is stored
//! - `store`: a store in memory, and the suite for all stores
//! - `minting`: who may create which write event
//! - `applied`: how a retry is recognised
//! - `winner`: which value counts under a leader
//! - `index`: walks over the entries of the store
//! - `tree`, `part`: the hashes of a partition, and its records in parts

pub(crate) mod applied;
pub mod causality;
pub mod held;
pub(crate) mod index;
pub(crate) mod item_reaping;
pub mod map;
pub(crate) mod minting;
pub(crate) mod needs;
pub(crate) mod part;
pub mod record;
pub mod redis;
pub mod store;
pub mod tree;
pub(crate) mod winner;
