//! driftkv's protocols without any I/O: no clock, no task, no socket and no file.
//!
//! The driver hands in inputs, the time and a store, and delivers the effects that come out. The
//! same inputs give the same bytes out, so the simulator runs exactly the code that a real node
//! runs. `clippy.toml` forbids everything that would break this.
//!
//! Reading order:
//! - `causality`: what a key holds, and how states merge
//! - `record`: how a key is stored
//! - `minting`: who may create which write event
//! - `applied`: how a retry is recognised
//! - `message`: each protocol, with arrows
//! - `effect`: every input and every effect
//! - `node`: the loop, and what must wait for the disk
//! - `outbox`: what every protocol sends and reports through
//! - `coordinator`: puts, gets and forwards
//! - `replica`, `hints`, `antientropy`: how nodes keep, hand over and compare states
//! - `room`: which values the disk still takes
//! - `fence`, `peers`, `membership`: which disk may speak, and who is reachable
//! - `layout`, `ring`, `rows`, `bootstrap`, `chain`: who owns what, how a node learns it, and how the
//!   members change it
//! - `moves`: how partitions pass to other nodes, and members come and go
//! - `reap`: how deleted keys and expired values leave the disks
//! - `backup`, `listing`: how data is saved, by copies of disks or key by key
//! - `lead`: the leader, in clusters that have one
mod admin;
mod antientropy;
mod applied;
mod backup;
mod bootstrap;
pub mod causality;
pub mod chain;
pub mod codec;
pub mod config;
mod coordinator;
pub mod effect;
mod fence;
mod hints;
pub mod id;
pub mod layout;
mod lead;
mod listing;
pub mod membership;
pub mod message;
mod minting;
mod moves;
pub mod node;
mod outbox;
mod pace;
mod peers;
pub mod planted;
mod quorum;
mod reap;
mod recent;
pub mod record;
mod replica;
pub mod ring;
pub mod room;
mod rows;
mod settings;
pub mod store;
pub mod time;
pub mod tree;

pub use coordinator::{decode_forwarded_outcome, decode_forwarded_put};
