//! The wire contract of driftkv, the Rust client, and the vocabulary of faults. The contract itself
//! is in `proto/driftkv/v1/*.proto`. `v1` is generated from it: `make fix` writes `src/generated`.
//!
//! Generated types may gain fields and variants in any release, as is usual with protobuf. Build
//! them with `..Default::default()`, and give each `match` on them a last arm.
//!
//! Of our crates, this one depends only on `driftkv-user-io`. Nodes, operator, laboratory and command line
//! meet here.
//! Not here: the protocols (`core`), and what a node does with a request or a fault (`node`).

#[cfg(feature = "grpc")]
pub mod client;
#[cfg(feature = "grpc")]
pub mod dial;
#[cfg(feature = "grpc")]
pub mod error;
#[cfg(feature = "faults")]
pub mod faults;
mod health;
pub mod listen;
mod opening;
#[cfg(feature = "grpc")]
pub mod peer;
mod range;
mod redis_errors;
#[cfg(feature = "grpc")]
pub mod security;
mod state;

pub use opening::Opening;
pub use range::NameRange;
pub use state::NodeState;

/// Messages, clients and servers of the contract, generated.
#[allow(missing_docs, clippy::all, clippy::pedantic, clippy::too_many_lines, clippy::wildcard_imports)]
pub mod v1 {
    include!("generated/driftkv.v1.rs");
}

/// The encoded `FileDescriptorSet` of the contract, for server reflection.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!("generated/driftkv.bin");

/// The version of the protocol between nodes. Every handshake carries it.
pub const PROTOCOL_VERSION: u32 = 1;

/// The largest gRPC message that either side sends or accepts, in bytes. Larger states travel in
/// fragments.
pub const FRAME_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The largest answer to a get, in bytes. The siblings of one key add up to at most 1 GiB, whatever
/// the limits of the cluster.
pub const REPLY_BYTES_MAX: usize = 1024 * 1024 * 1024 + 16 * 1024 * 1024;

/// The longest time to live, in milliseconds: a hundred years.
pub const TTL_MS_MAX: u64 = 36_500 * 86_400_000;

/// The length of a request id, in bytes.
pub const REQUEST_ID_BYTES: usize = 16;

/// The bucket that an empty bucket name stands for.
pub const BUCKET_DEFAULT: &str = "default";

/// The default port of the client contract (`Kv`).
pub const CLIENT_PORT: u16 = 7400;

/// The default port of the streams between nodes (`Peer`).
pub const PEER_PORT: u16 = 7401;

/// The default port of `Admin`.
pub const ADMIN_PORT: u16 = 7402;

/// The default port of metrics and HTTP health.
pub const METRICS_PORT: u16 = 7403;

/// The default port of the Redis API.
pub const REDIS_PORT: u16 = 6379;
