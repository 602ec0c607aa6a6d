//! Counts the keys and bytes of each bucket from the index, which knows a bucket by its label.
//! Invariant: the memory is bounded, however many buckets there are. Each bucket that is named is counted exactly.

use std::cmp::Reverse;
use std::collections::HashMap;

use bytes::Bytes;
use driftkv_log::{Entry, Extent, Found, Id, Reader};

use super::disk::{HAS_VALUE, bucket_in};
use super::ids::DATA;
use super::pages::Pages;

/// So many buckets are counted apart.
const BUCKETS_MAX: usize = 65_536;
/// How many entries are taken from the index at once.
const STEP_ENTRIES: usize = 4_096;

/// This node's records in one bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bucket {
    /// Its name.
    pub name: Bytes,
    /// The keys and maps that have a value, even an expired one.
    pub keys: u64,
    /// The size of all its records.
    pub bytes: u64,
}

/// The sizes of this node's buckets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Buckets {
    /// Those with the most bytes, the largest first.
    pub largest: Vec<Bucket>,
    /// The keys of all others.
    pub other_keys: u64,
    /// The bytes of all others.
    pub other_bytes: u64,
}

/// The keys and bytes under one label.
#[derive(Clone, Copy, Debug, Default)]
struct Size {
    keys: u64,
    bytes: u64,
    /// Records whose keys have the name of the bucket. One of them may be damaged or reaped before it is read.
    samples: [Option<Id>; 2],
}

/// The sizes of the labels, the largest first, and the sum of those for which there was no space.
#[derive(Debug)]
pub(super) struct Count {
    sizes: Vec<Size>,
    other: Size,
}

impl Count {
    pub(super) fn of(reader: &Reader) -> Count {
        Count::of_entries(|| entries(reader))
    }

    fn of_entries<I: Iterator<Item = Entry>>(entries: impl Fn() -> I) -> Count {
        let count = Count::with_labels(Vec::new(), entries());
        if count.other.bytes == 0 { count } else { Count::with_labels(largest_labels(entries()), entries()) }
    }

    /// Counts `labels`, and the first others for which there is space.
    fn with_labels(labels: Vec<u64>, entries: impl Iterator<Item = Entry>) -> Count {
        let mut sizes: HashMap<u64, Size> = labels.into_iter().map(|label| (label, Size::default())).collect();
        let mut other = Size::default();
        for entry in entries {
            let (label, has_value) = (label_of(&entry), entry.flags & HAS_VALUE != 0);
            let has_space = sizes.len() < BUCKETS_MAX || sizes.contains_key(&label);
            let size = if has_space { sizes.entry(label).or_default() } else { &mut other };
            let [newer, older] = size.samples;
            if older.is_none() || (has_value && !entry.is_damaged) {
                size.samples = [Some(entry.id), newer];
            }
            (size.keys, size.bytes) = (size.keys + u64::from(has_value), size.bytes + entry.bytes);
        }
        let mut sizes: Vec<Size> = sizes.into_values().collect();
        sizes.sort_unstable_by_key(|size| (Reverse(size.bytes), size.samples));
        Count { sizes, other }
    }

    /// Reads the names of the `limit` largest buckets.
    pub(super) fn named(&self, reader: &Reader, limit: usize) -> Buckets {
        let key_of = |id: Id| match reader.read(id, Extent::Start).ok()? {
            Found::Whole((key, _)) => Some(key),
            _ => reader.damaged_key(id).ok()?,
        };
        let mut buckets = Buckets { largest: Vec::new(), other_keys: self.other.keys, other_bytes: self.other.bytes };
        for &Size { keys, bytes, samples } in &self.sizes {
            match samples.into_iter().flatten().filter(|_| buckets.largest.len() < limit).find_map(key_of) {
                Some(key) => {
                    buckets.largest.push(Bucket { name: Bytes::copy_from_slice(bucket_in(&key)), keys, bytes })
                }
                None => {
                    buckets.other_keys += keys;
                    buckets.other_bytes += bytes;
                }
            }
        }
        buckets
    }
}

/// Some labels, among which is each that has more than a 30,000th of all bytes (Misra and Gries, 1982).
fn largest_labels(entries: impl Iterator<Item = Entry>) -> Vec<u64> {
    let mut weights = HashMap::<u64, u64>::new();
    for entry in entries {
        *weights.entry(label_of(&entry)).or_default() += entry.bytes;
        if weights.len() == BUCKETS_MAX {
            let median = *Vec::from_iter(weights.values().copied()).select_nth_unstable(BUCKETS_MAX / 2).1;
            weights.retain(|_, weight| *weight > median);
            weights.values_mut().for_each(|weight| *weight -= median);
        }
    }
    weights.into_keys().collect()
}

/// The size of the largest record.
pub(super) fn largest_record_bytes(reader: &Reader) -> u64 {
    entries(reader).map(|entry| entry.bytes).max().unwrap_or(0)
}

fn label_of(entry: &Entry) -> u64 {
    entry.id.print >> 32
}

/// The entries of all records. Their sizes include their pages.
pub(super) fn entries(reader: &Reader) -> impl Iterator<Item = Entry> {
    let pages = Pages::of(reader);
    entries_between(reader, Id { keyspace: DATA, ..Id::default() }, Id::last_of(DATA))
        .map(move |head| pages.add_to(head))
}

pub(super) fn entries_between(reader: &Reader, first: Id, last: Id) -> impl Iterator<Item = Entry> {
    let mut next = Some(first);
    let step = move || {
        let entries = reader.entries(next?, last, STEP_ENTRIES + 1);
        next = entries.get(STEP_ENTRIES).map(|entry| entry.id);
        Some(entries.into_iter().take(STEP_ENTRIES))
    };
    std::iter::from_fn(step).flatten()
}

#[cfg(test)]
mod tests {
    use super::{BUCKETS_MAX, Count, Entry, HAS_VALUE, Id};

    #[test]
    fn of_a_million_buckets_few_are_kept_and_a_large_one_that_comes_late_is_among_them() {
        let entry = |label: u64| {
            let (id, bytes) = (Id { print: label << 32, ..Id::default() }, if label == 900_000 { 50_000 } else { 100 });
            Entry { id, tag: 0, flags: HAS_VALUE, bytes, is_damaged: false }
        };
        let Count { sizes, other } = Count::of_entries(|| (0..1_000_000).chain([900_000]).map(entry));
        assert_eq!(sizes.first().map(|size| (size.keys, size.bytes)), Some((2, 100_000)));
        assert_eq!((sizes.len(), other.keys as usize), (BUCKETS_MAX, 1_000_000 - BUCKETS_MAX));
    }
}
