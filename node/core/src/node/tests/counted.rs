//! A store that counts what a node reads of its records, and compares that with what the node has foreseen.

use std::cell::RefCell;

use bytes::Bytes;

use crate::base::id::CommitNo;
use crate::base::store::{PageChanges, PagedRecord};
use crate::data::index::HEAD_BYTES;
use crate::data::store::{Entry, Found, Head, MemStore, Pair, RecordId, Space, Store, StoreError};
use crate::node::Reads;

/// What all nodes of a test have read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) records: usize,
    pub(super) heads: usize,
    pub(super) bytes: usize,
    /// The most reads of one batch.
    pub(super) batch_max: usize,
    /// The records and heads that `Node::reads_of` has named.
    pub(super) foreseen: usize,
    /// The reads that it has not named.
    pub(super) unforeseen: usize,
}

/// The store of one batch.
pub(super) struct Counted<'a> {
    store: &'a mut MemStore,
    foreseen: Vec<Reads>,
    counts: RefCell<Counts>,
    before: usize,
}

impl Counted<'_> {
    pub(super) fn new(store: &mut MemStore, foreseen: Vec<Reads>, mut counts: Counts) -> Counted<'_> {
        counts.foreseen += foreseen.iter().map(|reads| reads.records.len() + reads.heads.len()).sum::<usize>();
        Counted { store, foreseen, before: counts.records + counts.heads, counts: counts.into() }
    }

    pub(super) fn finish(self) -> Counts {
        let counts = self.counts.into_inner();
        Counts { batch_max: counts.batch_max.max(counts.records + counts.heads - self.before), ..counts }
    }

    fn count(&self, id: RecordId, is_head: bool) {
        let Some(entry) = self.store.entry(id) else { return };
        let mut counts = self.counts.borrow_mut();
        *(if is_head { &mut counts.heads } else { &mut counts.records }) += 1;
        counts.bytes += (entry.bytes as usize).min(if is_head { HEAD_BYTES } else { usize::MAX });
        let names = |reads: &Reads| if is_head { &reads.heads } else { &reads.records }.contains(&id);
        counts.unforeseen += usize::from(!self.foreseen.iter().any(names));
    }
}

impl Store for Counted<'_> {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        if space == Space::Data {
            self.count(self.id_of(key), false);
        }
        self.store.get(space, key)
    }

    fn record(&self, key: &[u8]) -> Result<Found<Bytes>, StoreError> {
        self.count(self.id_of(key), false);
        self.store.record(key)
    }

    fn read(&self, id: RecordId) -> Result<Found<Pair>, StoreError> {
        self.count(id, false);
        self.store.read(id)
    }

    fn head(&self, id: RecordId) -> Result<Found<Head>, StoreError> {
        self.count(id, true);
        self.store.head(id)
    }

    fn scan(&self, space: Space, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<Pair>, StoreError> {
        let pairs = self.store.scan(space, from, to, limit)?;
        pairs.iter().filter(|_| space == Space::Data).for_each(|(key, _)| self.count(self.id_of(key), false));
        Ok(pairs)
    }

    fn is_paged(&self, id: RecordId) -> bool {
        self.store.is_paged(id)
    }

    fn paged(&self, id: RecordId, wants_pages: bool) -> Result<Found<PagedRecord>, StoreError> {
        self.store.paged(id, wants_pages)
    }

    fn put_paged(&mut self, key: Bytes, head: Bytes, changes: PageChanges, whole: &dyn Fn() -> Bytes) {
        self.store.put_paged(key, head, changes, whole);
    }

    fn damaged_key(&self, id: RecordId) -> Result<Option<Bytes>, StoreError> {
        self.store.damaged_key(id)
    }

    fn id_of(&self, key: &[u8]) -> RecordId {
        self.store.id_of(key)
    }

    fn label(&self, bucket: &[u8]) -> u32 {
        self.store.label(bucket)
    }

    fn entry(&self, id: RecordId) -> Option<Entry> {
        self.store.entry(id)
    }

    fn entries(&self, from: RecordId, last: u64, limit: usize) -> Vec<Entry> {
        self.store.entries(from, last, limit)
    }

    fn damaged(&self, from: RecordId, limit: usize) -> Vec<Entry> {
        self.store.damaged(from, limit)
    }

    fn damaged_count(&self) -> u64 {
        self.store.damaged_count()
    }

    fn lost_hints(&self) -> u64 {
        self.store.lost_hints()
    }

    fn lost_pending_keys(&self) -> u64 {
        self.store.lost_pending_keys()
    }

    fn discard(&mut self, id: RecordId) {
        self.store.discard(id)
    }

    fn put(&mut self, space: Space, key: Bytes, value: Bytes) {
        self.store.put(space, key, value)
    }

    fn delete(&mut self, space: Space, key: Bytes) {
        self.store.delete(space, key)
    }

    fn delete_range(&mut self, space: Space, from: &[u8], to: &[u8], limit: usize) -> usize {
        self.store.delete_range(space, from, to, limit)
    }

    fn prefetch(&self, ids: &[RecordId]) -> bool {
        self.store.prefetch(ids)
    }

    fn prefetch_scan(&self, space: Space, from: &[u8], to: Option<&[u8]>, limit: usize) -> bool {
        self.store.prefetch_scan(space, from, to, limit)
    }

    fn commit(&mut self) -> Result<CommitNo, StoreError> {
        self.store.commit()
    }

    fn last_change(&self, id: RecordId) -> CommitNo {
        self.store.last_change(id)
    }

    fn last_commit(&self) -> CommitNo {
        self.store.last_commit()
    }
}
