//! Builds an index from the items of a whole log, several times as fast as one insertion after the other.
//!
//! The keys of a keyspace without groups are many and in random order. They go into bins that fit the processor's cache.
//! A bin is sorted each time it has grown by a quarter, so overwritten keys take little more memory than the index.

use std::collections::BTreeMap;

use super::{Index, Item, KeyIndexer, Place, Slot, Sorted};

const BIN_BITS: u32 = 10;
/// A bin has space for at least so many more entries after it was sorted.
const GROWTH_MIN: usize = 16;

pub(crate) struct Loader {
    indexer: KeyIndexer,
    /// The keyspaces with groups.
    index: Index,
    bins: BTreeMap<u8, Vec<Vec<Slot>>>,
}

impl Loader {
    pub(crate) fn new(indexer: KeyIndexer) -> Loader {
        Loader { indexer, index: Index::default(), bins: BTreeMap::new() }
    }

    /// Items must come in the order of the log.
    pub(crate) fn add(&mut self, item: &Item) {
        if item.id.group != 0 || self.indexer.is_grouped(item.id.keyspace) {
            self.index.apply(item);
            return;
        }
        let bins = self.bins.entry(item.id.keyspace).or_insert_with(|| vec![Vec::new(); 1 << BIN_BITS]);
        let Some((bin, slot)) = bins.get_mut((item.id.prefix >> (64 - BIN_BITS)) as usize).zip(item.slot()) else {
            return;
        };
        if bin.len() == bin.capacity() {
            keep_newest(bin);
            bin.reserve_exact((bin.len() / 4).max(GROWTH_MIN));
        }
        bin.push(slot);
    }

    pub(crate) fn finish(self) -> Index {
        let mut index = self.index;
        for (keyspace, bins) in self.bins {
            let (mut sorted, mut waiting, mut keys) = (Sorted::default(), Vec::new(), 0);
            for mut bin in bins.into_iter().filter(|bin| !bin.is_empty()) {
                keep_newest(&mut bin);
                keys += bin.len() as u64;
                waiting.append(&mut bin);
                sorted.append(&mut waiting, false);
            }
            sorted.append(&mut waiting, true);
            if !(super::Id { keyspace, ..Default::default() }).is_mirror() {
                (index.keys, index.bytes) = (index.keys + keys, index.bytes + sorted.bytes());
            }
            index.groups.extend((keys > 0).then_some(((keyspace, 0), sorted)));
        }
        index
    }
}

/// Sorts a bin, and leaves the newest entry of each key that is not deleted.
fn keep_newest(bin: &mut Vec<Slot>) {
    // The sort is stable, so the entries of one key stay in the order of the log.
    bin.sort_by_key(|slot| slot.name);
    bin.dedup_by(|newer, older| {
        let is_same = newer.name == older.name;
        if is_same {
            *older = *newer;
        }
        is_same
    });
    bin.retain(|slot| slot.place != Place::NOWHERE);
}
