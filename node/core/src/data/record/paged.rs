//! The record of a state that lies in pages: `header | has a value (1) | may need reaping (1) | state`.
//!
//! A disk keeps its *head*, in which the state lacks its items, and the pages beside it. The head ends with the time
//! from which it may need reaping. [`assemble`] makes the record whole, and then it reads like any other.
//! Invariant: pages that do not add up to the hash in their head are never used.

use bytes::{BufMut, Bytes, BytesMut};

use super::{HEADER, Record, checksum, damaged, header, put_header, state_hash};
use crate::base::codec::{Malformed, Reader};
use crate::base::store::{Description, PageName, PagedRecord, StoreError};
use crate::data::causality::{Context, Epoch, GARBAGE_MARKED, Pages};
use crate::data::tree::item_hash;

pub(super) const VERSION: u8 = 4;
pub(super) const STATE_AT: usize = HEADER + 2;
/// In a head, the actors follow the version and the count of the state. Each has its name, its top and its count.
const ACTORS_AT: usize = STATE_AT + 5;
const ACTOR_BYTES: usize = 20;
const WRITER_BYTES: usize = ACTOR_BYTES + 12;

/// What the head of such a record says.
pub(crate) struct PagedHead {
    pub(crate) own_epoch: Option<Epoch>,
    pub(crate) hash: u64,
    pub(crate) vector: Context,
}

/// Whether this is such a record, or its head.
pub fn is_paged(record: &[u8]) -> bool {
    record.first() == Some(&VERSION)
}

/// The whole record of a head and all its pages.
pub fn assemble(head: &[u8], pages: &[(PageName, Bytes)]) -> Bytes {
    let (start, writers) = head.split_at(ACTORS_AT.min(head.len()));
    let mut whole = BytesMut::with_capacity(head.len() + pages.iter().map(|(_, page)| page.len()).sum::<usize>());
    let mut pages = pages.iter().peekable();
    whole.put_slice(start);
    for writer in writers.chunks_exact(WRITER_BYTES) {
        whole.put_slice(writer);
        while let Some((_, page)) = pages.next_if(|(name, _)| writer.get(..ACTOR_BYTES) == name.get(..ACTOR_BYTES)) {
            whole.put_slice(page);
        }
    }
    whole.freeze()
}

/// Whether these are the pages that were written with this head. It takes linear time, but decodes nothing.
pub fn pages_add_up(head: &[u8], pages: &[(PageName, Bytes)]) -> bool {
    assemble(head, pages).get(STATE_AT..).is_some_and(|state| state_hash(state) == Record::hash_of(head))
}

/// The opposite of [`assemble`], for a store that keeps such records whole.
pub(crate) fn split(key: Bytes, whole: Bytes) -> Result<PagedRecord, StoreError> {
    const PAGE_BYTES: usize = 256;
    let (Record { own_epoch, state }, mut pages) = (Record::decode(&key, whole)?, Pages::new(PAGE_BYTES));
    pages.replace(&state, state.hash(), PAGE_BYTES);
    Ok(PagedRecord { head: PagedHead::encode(&key, own_epoch, &pages), pages: pages.stored(), key })
}

/// The epoch and the state of a record with all its pages.
/// Errors: it is not what this node wrote there.
pub(crate) fn read_pages(record: PagedRecord, page_bytes: usize) -> Result<(Option<Epoch>, Pages), StoreError> {
    let (head, length) = (PagedHead::read(&record)?, record.head.len());
    let pages =
        Pages::read(record.head.slice(STATE_AT..), record.pages, page_bytes).map_err(|it| damaged(length, it.0))?;
    if pages.hash() == head.hash {
        Ok((head.own_epoch, pages))
    } else {
        Err(damaged(length, "its pages do not add up"))
    }
}

pub(super) fn describe(place: &[u8], record: &[u8]) -> Description {
    let is_set = |at: usize| record.get(HEADER + at) != Some(&0);
    Description {
        item_hash: item_hash(place, Record::hash_of(record)),
        has_value: is_set(0),
        may_need_reaping: is_set(1),
    }
}

impl PagedHead {
    /// The head for the storage key `place`.
    pub(crate) fn encode(place: &[u8], own_epoch: Option<Epoch>, pages: &Pages) -> Bytes {
        let mut out = BytesMut::with_capacity(ACTORS_AT + 4 * WRITER_BYTES);
        out.put_u8(VERSION);
        put_header(&mut out, place, pages.hash(), own_epoch);
        out.put_u8((pages.value_count() > 0).into());
        let reapable_at = pages.reapable_at(GARBAGE_MARKED);
        out.put_u8(reapable_at.is_some().into());
        pages.write_head(&mut out);
        out.put_u64(reapable_at.unwrap_or(u64::MAX));
        out.freeze()
    }

    /// Until when the record with this head certainly shows something, unless it is evicted.
    pub(crate) fn shows_until_ms(head: &[u8]) -> u64 {
        let end = head.get(ACTORS_AT..).unwrap_or_default().chunks_exact(WRITER_BYTES).remainder();
        end.try_into().map_or(0, u64::from_be_bytes)
    }

    /// Errors: it is not what this node wrote there.
    pub(crate) fn read(PagedRecord { key, head, .. }: &PagedRecord) -> Result<PagedHead, StoreError> {
        let read = || {
            let (version, sum, stored) =
                header(&mut Reader::new(head.clone()), head.slice(STATE_AT.min(head.len())..))?;
            if version != VERSION || sum != checksum(key, stored.hash, stored.own_epoch) {
                return Err(Malformed("checksum mismatch"));
            }
            let vector =
                Context(Pages::read_head(stored.state)?.into_iter().map(|(actor, top, _)| (actor, top)).collect());
            Ok(PagedHead { own_epoch: stored.own_epoch, hash: stored.hash, vector })
        };
        read().map_err(|malformed| damaged(head.len(), malformed.0))
    }
}
