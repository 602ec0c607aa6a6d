//! The large keys that this node has in memory, within a budget. The one that was used longest ago goes first.
//!
//! Invariant: an entry counts only while the store's index has a record with its hash, so it needs no invalidation.
//! Not here: reading and writing them (`serve/replica/paged`).

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use bytes::Bytes;

use super::Shared;
use super::effect::Event;
use crate::base::config::Limits;
use crate::base::feature::Feature;
use crate::base::id::{Key, RequestId};
use crate::data::applied::ShownRequests;
use crate::data::causality::{Edited, Epoch, Pages, State};
use crate::data::{map, redis};

/// About how much memory a key takes besides its pages and its index.
const KEY_BYTES: usize = 1 << 10;
/// No write of a large key begins while the puts under way hold so much that is not in the cache.
const HELD_BYTES_MAX: usize = 32 << 20;
/// A page is this part of the size from which a state lies in pages.
const PAGES_MIN: usize = 16;

/// The record of a large key.
#[derive(Debug)]
pub(crate) struct Paged {
    pub(crate) own_epoch: Option<Epoch>,
    pub(crate) pages: Pages,
    /// A node that only takes patches needs none.
    pub(crate) index: Option<Index>,
}

/// What finds the names and the requests of a large key in its pages.
#[derive(Debug)]
pub(crate) enum Index {
    Map(map::Index),
    Redis(redis::Index),
    /// It finds no names, which a node needs only to run a request itself.
    Requests(ShownRequests),
}

impl Index {
    /// Indexes the state of `key`, which takes more than linear time.
    pub(crate) fn of(key: &Key, pages: &Pages, wall_ms: u64, horizon: u64) -> Index {
        match key.is_redis() {
            true => Index::Redis(redis::Index::of(&pages.state(), wall_ms, horizon)),
            false => Index::Map(map::Index::of(pages)),
        }
    }

    /// Whether it finds the names that show at this time and under this horizon.
    pub(crate) fn holds(&self, wall_ms: u64, horizon: u64) -> bool {
        match self {
            Index::Map(_) => true,
            Index::Redis(index) => index.holds(wall_ms, horizon),
            Index::Requests(_) => false,
        }
    }

    /// Whether the state may show an item of this request or of its retry.
    pub(crate) fn may_show(&self, request: RequestId) -> bool {
        match self {
            Index::Map(index) => index.requests.may_have(request),
            Index::Redis(index) => index.requests.may_have(request),
            Index::Requests(requests) => requests.may_have(request),
        }
    }

    /// Follows a change that has led to `pages`. Returns `None` if the index must be made anew.
    pub(crate) fn follow(self, pages: &Pages, edited: &Edited, wall_ms: u64) -> Option<Index> {
        match self {
            _ if edited.has_dropped_most() => None,
            Index::Map(mut index) => {
                index.follow(edited);
                Some(Index::Map(index))
            }
            Index::Redis(index) => index.follow(pages, edited, wall_ms).map(Index::Redis),
            Index::Requests(mut requests) => {
                edited.items().for_each(|(_, payload, comes)| requests.note(payload.request, comes));
                Some(Index::Requests(requests))
            }
        }
    }

    fn size(&self) -> usize {
        match self {
            Index::Map(index) => index.size(),
            Index::Redis(index) => index.size(),
            Index::Requests(requests) => requests.size(),
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct PagedCache {
    /// The records by their storage keys, each with the number of its last use and its size.
    records: BTreeMap<Bytes, (Paged, u64, usize)>,
    by_use: BTreeMap<u64, Bytes>,
    bytes: usize,
    last_use: u64,
    /// The sizes of the whole copies and of the dropped pages that puts may still hold, each with its sign of life.
    held: Vec<(Weak<()>, usize)>,
}

impl PagedCache {
    pub(crate) fn get(&self, place: &[u8]) -> Option<&Paged> {
        self.records.get(place).map(|(paged, ..)| paged)
    }

    /// Takes a record out, to change it and keep it again.
    pub(crate) fn take(&mut self, place: &[u8]) -> Option<Paged> {
        let (paged, used, bytes) = self.records.remove(place)?;
        self.by_use.remove(&used);
        self.bytes -= bytes;
        Some(paged)
    }

    /// Counts so many bytes as held by puts, for as long as `sign` lives.
    pub(crate) fn note_held(&mut self, sign: &Arc<()>, bytes: usize) {
        self.held.retain(|(sign, _)| sign.strong_count() > 0);
        self.held.push((Arc::downgrade(sign), bytes));
    }

    /// Whether puts may hold more.
    pub(crate) fn has_room_for_puts(&self) -> bool {
        let living = self.held.iter().filter(|(sign, _)| sign.strong_count() > 0);
        living.map(|(_, bytes)| bytes).sum::<usize>() < HELD_BYTES_MAX
    }

    /// About how much memory all of them take.
    pub(crate) fn size(&self) -> usize {
        self.bytes
    }
}

impl Shared {
    /// Keeps a record in memory, and drops others until all fit.
    pub(crate) fn keep_paged(&mut self, place: Bytes, paged: Paged) {
        let cache = &mut self.paged;
        let bytes = KEY_BYTES + paged.pages.size() + paged.index.as_ref().map_or(0, Index::size);
        cache.take(&place);
        while cache.bytes + bytes > self.settings.large_cache_bytes
            && let Some((_, oldest)) = cache.by_use.pop_first()
        {
            cache.take(&oldest).into_iter().for_each(|old| cache.note_held(&old.pages.lineage, old.pages.size()));
        }
        (cache.last_use, cache.bytes) = (cache.last_use + 1, cache.bytes + bytes);
        cache.by_use.insert(cache.last_use, place.clone());
        cache.records.insert(place, (paged, cache.last_use, bytes));
    }

    pub(crate) fn page_bytes(&self) -> usize {
        self.settings.large_state_bytes / PAGES_MIN
    }

    /// Whether a large state of this size lies in pages. One that has got there stays until it has half the size.
    pub(crate) fn is_worth_pages(&self, bytes: usize, was_paged: bool) -> bool {
        bytes > self.settings.large_state_bytes >> usize::from(was_paged)
    }

    /// Takes the index out of the record of `key`, or makes one.
    pub(crate) fn take_index(&mut self, key: &Key, paged: &mut Paged) -> Index {
        let (wall_ms, horizon) = (self.wall_ms_for(key), self.horizon_of(key));
        let index = paged.index.take().filter(|index| index.holds(wall_ms, horizon));
        self.note_passes(false, index.is_none());
        index.unwrap_or_else(|| Index::of(key, &paged.pages, wall_ms, horizon))
    }

    /// Reports whether a large key was read from the disk, and whether it was indexed.
    pub(crate) fn note_passes(&mut self, was_read: bool, was_indexed: bool) {
        for (work, _) in [("load", was_read), ("index", was_indexed)].into_iter().filter(|(_, is_done)| *is_done) {
            self.outbox.observe(Event::LargeKeyPassed(work));
        }
    }

    /// Whether `key` has the limits of a large key. A leader would send all of it with each write.
    pub(crate) fn may_be_large(&self, key: &Key) -> bool {
        key.has_items() && self.leader().is_none() && self.holders_have(Feature::LargeKeys, &key.bucket_name())
    }

    /// The limits for a write of `key`. A `names_max` that no older release takes must not put off the mark.
    pub(crate) fn limits_of(&self, key: &Key) -> Limits {
        let limits = self.settings.cluster.limits;
        let is_raised = limits.members_max > limits.names_max && limits.names_max > Limits::default().names_max;
        if is_raised && self.may_be_large(key) {
            Limits { names_max: Limits::default().names_max, ..limits }
        } else {
            limits
        }
    }

    /// Marks a state of `key` that is worth pages, although it is within the limits of a small key. An older release
    /// cannot open the data afterwards, so that waits until something else has ruled it out.
    pub(crate) fn mark_if_worthwhile(&self, key: &Key, state: &mut State) {
        let is_committed = self.layout.as_ref().is_some_and(|layout| layout.level >= Feature::LargeKeys.level());
        if is_committed && self.is_worth_pages(state.size(), false) && self.may_be_large(key) {
            state.mark_large();
        }
    }
}
