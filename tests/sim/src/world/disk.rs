//! The simulated disk is core's store in memory. A crash keeps the synced commits and a prefix of the others, and
//! each commit survives whole or not at all (docs/design.md, Storage). It passes the same suite as the real store.

use driftkv_core::message::Mark;
pub use driftkv_core::store::{MemStore as Disk, Write};

/// Where a node keeps its mark of reaping, in `Space::Meta`.
pub const MARK: &[u8] = b"reap_mark";

/// Reads what is stored under [`MARK`].
pub fn read_mark(bytes: &[u8]) -> Option<Mark> {
    let both = u128::from_be_bytes(*bytes.first_chunk()?);
    Some(Mark { version: (both >> 64) as u64, op: both as u64 })
}
