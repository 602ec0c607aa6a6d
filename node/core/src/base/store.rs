//! What the protocols need of a disk: a small ordered store whose commits are atomic and numbered.
//! There are two implementations, `MemStore` and the disk in `node`. Both pass one suite
//! (`data/store/contract.rs`). See `docs/design.md`, Storage.
//!
//! Invariants: reads see the writes of the current batch. After a crash, the commits that are left
//! are a prefix of all commits, and each is whole.
//! Not here: making a commit durable. The driver syncs it and then calls `Node::synced`.

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes, BytesMut};

use crate::base::id::CommitNo;

/// The kinds of records, each with its own keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Space {
    /// Small facts of this node: its boots, its layout, and what it remembers of its peers.
    Meta,
    /// `storage key -> record`, for the partitions that the node owns.
    Data,
    /// `target incarnation (8) | storage key -> record`, held for other nodes.
    Hints,
    /// `region (8) | record id (16) -> time`, for the keys that other regions may lack.
    Backlog,
}

/// The disk failed, or holds what we did not write. The node must stop, because it may not
/// acknowledge anything from this store again.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("store failed: {0}")]
pub struct StoreError(pub String);

/// A key and its value.
pub type Pair = (Bytes, Bytes);

/// How the index names a record of [`Space::Data`]. It does so without the key, which may be unreadable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RecordId {
    /// The first eight bytes of the storage key, big endian. Several keys may share them.
    pub position: u64,
    /// The [`Store::label`] of the key's bucket.
    pub label: u32,
    /// A hash of the whole key. Each store has its own.
    pub print: u32,
}

/// What the index keeps of a record's content. `record::describe` computes it, and the disk stores it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Description {
    /// What the record adds to its hash tree.
    pub item_hash: u64,
    /// Whether it has a value, even an expired one.
    pub has_value: bool,
    /// Whether reaping may ever have to look at it, whatever the settings and the time are.
    pub may_need_reaping: bool,
}

/// What the index knows of a record without a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its name.
    pub id: RecordId,
    /// What it held when it was written. Damage does not change that.
    pub description: Description,
    /// About how many bytes a read of it costs.
    pub bytes: u32,
    /// Whether damage was noticed. A restart may forget that until the next read.
    pub is_damaged: bool,
}

/// What the start of a record says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Head {
    /// The storage key.
    pub key: Bytes,
    /// The hash of the state.
    pub hash: u64,
    /// The state without its values, if the record has such a copy and that is intact.
    pub metadata: Option<Bytes>,
}

/// The name of a page within its record. Pages are in the order of their names.
pub type PageName = [u8; 28];

/// A large record in the parts in which a disk keeps it. `record::assemble` makes it whole.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PagedRecord {
    /// The storage key.
    pub key: Bytes,
    /// Its hash, its epoch and its vector.
    pub head: Bytes,
    /// Its items.
    pub pages: Vec<(PageName, Bytes)>,
}

/// What a write changes of the pages of a record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PageChanges {
    /// Whether all pages that the record had are gone.
    pub is_anew: bool,
    /// The pages that are written. `None` deletes one.
    pub pages: BTreeMap<PageName, Option<Bytes>>,
}

impl PageChanges {
    /// About how many bytes they add to a log.
    pub fn size(&self) -> usize {
        self.pages.values().map(|page| 4 * size_of::<PageName>() + page.as_ref().map_or(0, Bytes::len)).sum()
    }
}

/// The result of a read in [`Space::Data`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found<T> {
    /// There is no such record.
    Absent,
    /// It is as it was written.
    Whole(T),
    /// There is a record, but it cannot be read. That ends when its key is written or deleted, when it is discarded,
    /// or at any time if the disk reads it whole after all.
    Damaged(Entry),
}

/// A synchronous ordered store. A method that returns a `Result` may block on a disk, and the others never do.
/// All of them see the writes of the current batch.
///
/// Damage in [`Space::Data`] is reported. Damaged hints, pending keys and deduplication records count as absent. The rest of
/// [`Space::Meta`] is stored twice, and the loss of both copies is an error.
pub trait Store {
    /// The value under `key`. A damaged record of [`Space::Data`] is an error here, so use [`Store::record`].
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreError>;
    /// The record under the storage key `key`.
    fn record(&self, key: &[u8]) -> Result<Found<Bytes>, StoreError>;
    /// The storage key and the record of `id`.
    fn read(&self, id: RecordId) -> Result<Found<Pair>, StoreError>;
    /// The head of `id`. It reads only the start of a large record, so it may miss damage.
    fn head(&self, id: RecordId) -> Result<Found<Head>, StoreError>;
    /// Whether the record `id` was written by [`Store::put_paged`]. All other methods treat it like any record.
    fn is_paged(&self, id: RecordId) -> bool;
    /// The head of such a record, and its pages if they are wanted.
    fn paged(&self, id: RecordId, wants_pages: bool) -> Result<Found<PagedRecord>, StoreError>;
    /// Writes a record of [`Space::Data`] as a head and the pages that have changed. A store without pages calls `whole`.
    fn put_paged(&mut self, key: Bytes, head: Bytes, changes: PageChanges, whole: &dyn Fn() -> Bytes);
    /// The storage key of a damaged record, if that is still known.
    fn damaged_key(&self, id: RecordId) -> Result<Option<Bytes>, StoreError>;
    /// The name that a record under this storage key has or would have.
    fn id_of(&self, key: &[u8]) -> RecordId;
    /// A hash of a bucket as [`crate::id::Key::bucket`] has it. Several buckets may share one, and on a real disk
    /// all kinds of data in a bucket do.
    fn label(&self, bucket: &[u8]) -> u32;
    /// The entry of `id`, if there is such a record.
    fn entry(&self, id: RecordId) -> Option<Entry>;
    /// Up to `limit` entries in the order of their ids, from `from` to the position `last`. Both are included.
    fn entries(&self, from: RecordId, last: u64, limit: usize) -> Vec<Entry>;
    /// Up to `limit` entries that are known to be damaged, in the order of their ids from `from` on.
    fn damaged(&self, from: RecordId, limit: usize) -> Vec<Entry>;
    /// How many entries are known to be damaged.
    fn damaged_count(&self) -> u64;
    /// How many hints were lost to damage since the store was opened.
    fn lost_hints(&self) -> u64;

    /// The same for the entries of [`Space::Backlog`].
    fn lost_pending_keys(&self) -> u64;
    /// Deletes the record `id` in the current batch, without its key.
    fn discard(&mut self, id: RecordId);
    /// Writes in the current batch.
    fn put(&mut self, space: Space, key: Bytes, value: Bytes);
    /// Deletes in the current batch.
    fn delete(&mut self, space: Space, key: Bytes);
    /// Up to `limit` pairs in key order, from `from` (inclusive) to `to` (exclusive; `None` means
    /// to the end). A damaged record of [`Space::Data`] is an error here, so use [`Store::entries`].
    fn scan(&self, space: Space, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<Pair>, StoreError>;
    /// Deletes the first `limit` pairs of such a range without reading them, and returns how many there were. Only the
    /// first eight bytes of the bounds may differ from zero.
    fn delete_range(&mut self, space: Space, from: &[u8], to: &[u8], limit: usize) -> usize;
    /// Whether this batch can read these records without waiting for the disk. If not, they are fetched in the
    /// background, and a tick follows. Work that no request waits for asks this first, and again at each tick.
    fn prefetch(&self, ids: &[RecordId]) -> bool;
    /// Does the same for a [`Store::scan`].
    fn prefetch_scan(&self, space: Space, from: &[u8], to: Option<&[u8]>, limit: usize) -> bool;
    /// Ends the batch atomically and returns its number. An empty batch keeps the last number. The
    /// commit is not durable yet.
    fn commit(&mut self) -> Result<CommitNo, StoreError>;
    /// The number of the newest commit, durable or not.
    fn last_commit(&self) -> CommitNo;
    /// The commit that has last written or deleted the record `id`, which may be that of the current batch. It may be 0
    /// once that commit is durable.
    fn last_change(&self, id: RecordId) -> CommitNo;
}

/// The smallest key that is larger than `key`.
pub(crate) fn after(key: &[u8]) -> Bytes {
    let mut next = BytesMut::with_capacity(key.len().saturating_add(1));
    next.put_slice(key);
    next.put_u8(0);
    next.freeze()
}
