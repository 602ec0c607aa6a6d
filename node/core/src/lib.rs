//! driftkv's protocols without any I/O: no clock, no task, no socket and no file.
//!
//! The driver hands in inputs, the time and a store, and delivers the effects that come out. The
//! same inputs give the same bytes out, so the simulator runs exactly the code that a real node
//! runs. `clippy.toml` forbids everything that would break this.
//!
//! The folders are layers. From the bottom up:
//! - `base`: identities, time, settings and the store
//! - `data`: what a key holds
//! - `placement`: where it lives
//! - `shared`: messages, effects, and all else that the protocols share
//! - `serve`: serving requests
//! - `repair`: keeping replicas equal
//! - `cluster`: changing the cluster
//! - `node` and `admin`: the loop above all, and its answers to operators
//!
//! A file imports only from its own layer and from those below. The one exception is the type `Node`, of
//! which `coordinator`, `replica`, `bootstrap` and `backup` have methods. The tests in `layers.rs` check this.
//! Other crates see the public modules side by side, without layers.
mod admin;
mod base;
mod cluster;
mod data;
#[cfg(test)]
mod layers;
pub mod node;
mod placement;
mod repair;
mod serve;
mod shared;

pub use base::{buckets, codec, config, feature, id, planted, quota, regions, time};
pub use data::applied::Regrouper;
pub use data::{causality, held, map, record, redis, store, tree};
pub use placement::{chain, layout, membership, ring};
pub use serve::coordinator::check_key;
pub use serve::{admission, watch};
pub use shared::forwarded::{decode_forwarded_outcome, decode_forwarded_put};
pub use shared::{effect, message};
