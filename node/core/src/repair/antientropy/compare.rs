//! Finds what differs between two owners of a partition, from lists of keys with their state
//! hashes. A list reads only the starts of records, and a comparison reads only the index.
//!
//! Invariants: whatever one round leaves out, a later one takes up. A damaged record takes no part until it is
//! healed. No list covers its place, so no peer takes it for absent.
//! Not here: the messages (`antientropy`), the trees (`trees`).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::base::id::{Key, PartitionId};
use crate::base::store::{Entry, Found, Head, RecordId, Store, StoreError};
use crate::data::index::{PrefixRange, positions, walk};
use crate::data::tree::{FANOUT, LEAVES, Tree, item_hash, leaf_range};

/// The most differing leaves that one round looks into.
pub(super) const PARTS_MAX: usize = 256;
/// The most keys in one `TreeKeys` or `TreeWant`, and the most states sent for one of them.
pub(super) const KEYS_MAX: usize = 512;
/// After so many bytes of keys a list takes no further part.
pub(super) const LIST_BYTES_MAX: usize = 1 << 20;
/// After so many bytes a round sends no further state.
pub(super) const PUSH_BYTES_MAX: usize = 4 << 20;
/// A leaf that holds too many keys for one list, or a damaged one, is cut into so many slices. In `TreeKeys` a slice
/// has the number `LEAVES + leaf * SLICES + slice`.
pub(super) const SLICES: u32 = 64;

/// A storage key and the hash of its state.
pub(super) type KeyHash = (Bytes, u64);
/// The number of a leaf or of a slice, with its entries.
pub(super) type Part = (u32, Vec<Entry>);

pub(super) fn is_key_of(storage_key: &Bytes, partition: PartitionId, q: u32) -> bool {
    Key::from_storage_key(storage_key).is_some_and(|key| key.partition(q) == partition)
}

/// The range of the keys of a leaf, or of a slice of one; `None` if there is no such part.
pub(super) fn part_range(partition: PartitionId, q: u32, part: u32) -> Option<PrefixRange> {
    let leaves = LEAVES as u32;
    let Some(slice) = part.checked_sub(leaves) else {
        return Some(leaf_range(partition, q, part as u16));
    };
    let (leaf, slice) = (slice / SLICES, slice % SLICES);
    if leaf >= leaves {
        return None;
    }
    let (start, end) = leaf_range(partition, q, leaf as u16);
    let slice_bits = q.trailing_zeros() + leaves.trailing_zeros() + SLICES.trailing_zeros();
    let width = 1u128.checked_shl(u128::BITS.checked_sub(slice_bits)?)?;
    let first = u128::from_be_bytes(start).saturating_add(width.saturating_mul(u128::from(slice)));
    let end = if slice + 1 == SLICES { end } else { Some(first.saturating_add(width).to_be_bytes()) };
    Some((first.to_be_bytes(), end))
}

/// The ranges of the parts of a `TreeKeys`; `None` if that is malformed.
pub(super) fn ranges_of(
    partition: PartitionId,
    q: u32,
    parts: &[u32],
    keys: &[KeyHash],
) -> Option<BTreeSet<PrefixRange>> {
    let is_small = parts.len() <= PARTS_MAX && keys.len() <= KEYS_MAX;
    is_small.then(|| parts.iter().map(|part| part_range(partition, q, *part)).collect())?
}

/// The leaves of a `TreeLeaves` that have another hash in `tree`; `None` if that is malformed.
pub(super) fn differing_leaves(tree: &Tree, theirs: &[(u32, u64)]) -> Option<BTreeSet<u32>> {
    if theirs.len() > LEAVES || theirs.iter().any(|(leaf, _)| *leaf as usize >= LEAVES) {
        return None;
    }
    let mut branches: BTreeMap<usize, Vec<u64>> = BTreeMap::new();
    let differs = |(leaf, hash): &&(u32, u64)| {
        let (branch, at) = (*leaf as usize / FANOUT, *leaf as usize % FANOUT);
        branches.entry(branch).or_insert_with(|| tree.leaves(branch)).get(at) != Some(hash)
    };
    Some(theirs.iter().filter(differs).map(|(leaf, _)| *leaf).collect())
}

/// Chooses as many of `leaves` as fit a message. It reads nothing.
///
/// Each round begins at another leaf. If the first leaf alone is too large, the message has one
/// slice of it, and another round takes another slice.
pub(super) fn choose_parts(
    store: &dyn Store,
    partition: PartitionId,
    q: u32,
    round: u64,
    leaves: &BTreeSet<u32>,
) -> Vec<Part> {
    let part = |number: u32, limit: usize| -> Part {
        let entries = part_range(partition, q, number).into_iter().flat_map(|range| walk(store, positions(range)));
        (number, entries.take(limit).collect())
    };
    let slice = |leaf: u32, slice: u32| part(LEAVES as u32 + leaf * SLICES + slice, KEYS_MAX);
    let is_sound = |(_, entries): &Part| entries.iter().all(|entry| !entry.is_damaged);
    let begin = round.checked_rem(leaves.len() as u64).unwrap_or(0) as usize;
    let (mut parts, mut room) = (Vec::new(), KEYS_MAX);
    for leaf in leaves.iter().skip(begin).chain(leaves.iter().take(begin)).copied() {
        let whole = part(leaf, room + 1);
        let Some(left) = room.checked_sub(whole.1.len()) else {
            // The slice must not depend on the low bits of `round` alone, because they also decide
            // which leaf comes first.
            let first = parts.is_empty().then(|| slice(leaf, (round ^ round >> 6 ^ round >> 12) as u32 % SLICES));
            parts.extend(first.filter(is_sound));
            break;
        };
        room = left;
        if is_sound(&whole) {
            parts.push(whole);
        } else {
            parts.extend((0..SLICES).map(|number| slice(leaf, number)).filter(is_sound));
        }
        if parts.len() >= PARTS_MAX {
            break;
        }
    }
    parts.truncate(PARTS_MAX);
    parts
}

/// Reads the keys of `parts`. Returns the numbers of the parts whose keys it has all, and these keys.
pub(super) fn list_keys(store: &dyn Store, parts: Vec<Part>) -> Result<(Vec<u32>, Vec<KeyHash>), StoreError> {
    let (mut numbers, mut keys, mut bytes) = (Vec::new(), Vec::new(), 0);
    for (number, entries) in parts {
        let mut heads = Vec::new();
        for entry in &entries {
            if let Found::Whole(Head { key, hash, .. }) = store.head(entry.id)? {
                bytes += key.len();
                // The key may share its buffer with a value.
                heads.push((Bytes::copy_from_slice(&key), hash));
            }
        }
        if heads.len() == entries.len() {
            numbers.push(number);
            keys.extend(heads);
        }
        if bytes >= LIST_BYTES_MAX {
            break;
        }
    }
    Ok((numbers, keys))
}

#[derive(Debug, Default)]
pub(super) struct Differences {
    pub(super) push: Vec<RecordId>,
    pub(super) want: Vec<Bytes>,
}

/// Compares the entries in `ranges` with `theirs`. A state that differs is both pushed and wanted.
/// A state that only one side has goes to the other side.
pub(super) fn differences(store: &dyn Store, ranges: BTreeSet<PrefixRange>, theirs: &[KeyHash]) -> Differences {
    let (mut items, mut want) = (BTreeMap::new(), Vec::new());
    for (key, hash) in theirs {
        let (id, item) = (store.id_of(key), item_hash(key, *hash));
        items.insert(id, item);
        if store.entry(id).is_none_or(|ours| !ours.is_damaged && ours.description.item_hash != item) {
            want.push(key.clone());
        }
    }
    let ours = ranges.into_iter().flat_map(|range| walk(store, positions(range)));
    Differences { push: to_push(ours.filter(|entry| items.get(&entry.id) != Some(&entry.description.item_hash))), want }
}

/// The records that answer a `TreeWant`.
pub(super) fn wanted(store: &dyn Store, keys: &[Bytes]) -> Vec<RecordId> {
    to_push(keys.iter().filter_map(|key| store.entry(store.id_of(key))))
}

/// As many of the sound `entries` as one round sends.
fn to_push(entries: impl Iterator<Item = Entry>) -> Vec<RecordId> {
    let mut bytes = 0;
    let fits = |entry: &Entry| {
        let has_space = bytes < PUSH_BYTES_MAX;
        bytes += entry.bytes as usize;
        has_space
    };
    entries.filter(|entry| !entry.is_damaged).take_while(fits).take(KEYS_MAX).map(|entry| entry.id).collect()
}
