//! Walks over the entries of the store's index, which costs no read.
//!
//! Several keys may share a position, and their entries are not in the order of the keys. So a walk that goes on
//! later from a position must not stop inside one.

use std::ops::RangeInclusive;

use crate::base::store::{Entry, RecordId, Store};

/// About what a read of the start of a record costs, in bytes. A longer record is *large*.
pub(crate) const HEAD_BYTES: usize = 4 << 10;
/// How many entries a walk fetches at first, and how many at most. Most walks are short.
const CHUNKS: (usize, usize) = (16, 1_024);

/// A half-open range of storage-key prefixes. If the end is `None`, it reaches to the end of the
/// ring.
pub type PrefixRange = ([u8; 16], Option<[u8; 16]>);

/// The first 64 bits of a storage key or of a place on the ring. A shorter one is padded with zeros.
pub(crate) fn position_of(place: &[u8]) -> u64 {
    let mut position = [0; 8];
    position.iter_mut().zip(place).for_each(|(to, from)| *to = *from);
    u64::from_be_bytes(position)
}

/// The positions of a partition, or of a part of one.
pub(crate) fn positions((start, end): PrefixRange) -> RangeInclusive<u64> {
    position_of(&start)..=end.map_or(u64::MAX, |end| position_of(&end).saturating_sub(1))
}

/// The entries at these positions, in the order of their ids.
pub(crate) fn walk(store: &dyn Store, positions: RangeInclusive<u64>) -> impl Iterator<Item = Entry> {
    let first = RecordId { position: *positions.start(), ..RecordId::default() };
    let (mut from, mut limit) = ((!positions.is_empty()).then_some(first), CHUNKS.0);
    let chunk = move || {
        let entries = store.entries(from?, *positions.end(), limit);
        from = entries.last().filter(|_| entries.len() == limit).and_then(|last| following(last.id));
        limit = (limit * 4).min(CHUNKS.1);
        Some(entries)
    };
    std::iter::from_fn(chunk).flatten()
}

/// Shows `each` the entries at these positions until it returns `false`, and then the rest of that position.
/// Returns the position of the next entry, if there is one.
pub(crate) fn visit(
    store: &dyn Store,
    positions: RangeInclusive<u64>,
    mut each: impl FnMut(Entry) -> bool,
) -> Option<u64> {
    let mut last = None;
    for entry in walk(store, positions) {
        if last.is_some_and(|last| entry.id.position > last) {
            return Some(entry.id.position);
        }
        if !each(entry) {
            last = Some(entry.id.position);
        }
    }
    None
}

fn following(id: RecordId) -> Option<RecordId> {
    let number = (u128::from(id.position) << 64 | u128::from(id.label) << 32 | u128::from(id.print)).checked_add(1)?;
    Some(RecordId { position: (number >> 64) as u64, label: (number >> 32) as u32, print: number as u32 })
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::base::store::Space;
    use crate::data::store::MemStore;

    /// Has 50 keys at each of the positions 0, 7 and `u64::MAX`.
    fn crowded() -> MemStore {
        let mut store = MemStore::default();
        for (position, n) in [0, 7, u64::MAX].into_iter().flat_map(|position| (0..50u64).map(move |n| (position, n))) {
            store.put(Space::Data, [position.to_be_bytes(), n.to_be_bytes()].concat().into(), Bytes::new());
        }
        store
    }

    #[test]
    fn a_walk_meets_each_key_of_a_shared_position_once() {
        let store = crowded();
        assert_eq!(walk(&store, 0..=u64::MAX).collect::<Vec<_>>(), store.entries(RecordId::default(), u64::MAX, 999));
        assert_eq!([walk(&store, 1..=7).count(), walk(&store, 1..=6).count()], [50, 0]);
    }

    #[test]
    fn a_visit_ends_only_between_two_positions() {
        let mut count = 0;
        let next = visit(&crowded(), 0..=u64::MAX, |_| {
            count += 1;
            count != 60
        });
        assert_eq!((count, next), (100, Some(u64::MAX)));
    }
}
