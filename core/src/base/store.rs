//! What the protocols need of a disk: a small ordered store whose commits are atomic and numbered.
//! There are two implementations, [`MemStore`] here and the disk in `node`. Both pass one suite
//! (`store/contract.rs`). See `docs/design.md`, Storage.
//!
//! Invariants: reads see the writes of the current batch. After a crash, the commits that are left
//! are a prefix of all commits, and each is whole.
//! Not here: making a commit durable. The driver syncs it and then calls `Node::synced`.

use bytes::{BufMut, Bytes, BytesMut};

use crate::base::id::CommitNo;

pub mod contract;
mod mem;
pub use mem::MemStore;

/// The kinds of records, each with its own keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Space {
    /// Small facts of this node: its boots, its layout, and what it remembers of its peers.
    Meta,
    /// `storage key -> record`, for the partitions that the node owns.
    Data,
    /// `target incarnation (8) | storage key -> record`, held for other nodes.
    Hints,
}

/// The disk failed, or holds what we did not write. The node must stop, because it may not
/// acknowledge anything from this store again.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("store failed: {0}")]
pub struct StoreError(pub String);

/// A key and its value.
pub type Pair = (Bytes, Bytes);

/// A synchronous ordered store; every method may block on a disk.
pub trait Store {
    /// The value under `key`. Writes of the current batch are included.
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreError>;
    /// The state hash of the record under `key` in [`Space::Data`], if there is one and the store knows its hash
    /// without a read. Such an answer does not check the record.
    fn known_hash(&self, _key: &[u8]) -> Option<u64> {
        None
    }
    /// Writes in the current batch.
    fn put(&mut self, space: Space, key: Bytes, value: Bytes);
    /// Deletes in the current batch.
    fn delete(&mut self, space: Space, key: Bytes);
    /// Up to `limit` pairs in key order, from `from` (inclusive) to `to` (exclusive; `None` means
    /// to the end).
    fn scan(&self, space: Space, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<Pair>, StoreError>;
    /// Ends the batch atomically and returns its number. An empty batch keeps the last number. The
    /// commit is not durable yet.
    fn commit(&mut self) -> Result<CommitNo, StoreError>;
    /// The number of the newest commit, durable or not.
    fn last_commit(&self) -> CommitNo;
}

/// The smallest key that is larger than `key`.
pub(crate) fn after(key: &[u8]) -> Bytes {
    let mut next = BytesMut::with_capacity(key.len().saturating_add(1));
    next.put_slice(key);
    next.put_u8(0);
    next.freeze()
}
