//! Entries in the order of their names, in chunks of one size.
//!
//! A full chunk shares with a neighbour before it splits, as in a B*-tree. So chunks stay about five sixths full,
//! and the memory grows evenly, without a moment at which everything is copied.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use super::{Name, Slot};

const CHUNK: usize = 64;
/// A chunk with its share of the tree above it.
const CHUNK_BYTES: u64 = (CHUNK * size_of::<Slot>() + 80) as u64;
/// A neighbour with fewer free entries is not worth sharing with.
const FREE_MIN: usize = 4;
const FIRST: Name = (0, 0);

/// Each chunk lies under the lowest name that it may hold. That is [`FIRST`] for the first one. None is empty.
#[derive(Debug, Default)]
pub(super) struct Sorted(BTreeMap<Name, Vec<Slot>>);

/// Where `name` is, or would be. The loads do not depend on each other as in a binary search, so a chunk that is
/// not in the processor's cache arrives at once.
fn position(chunk: &[Slot], name: Name) -> usize {
    let start = 8 * chunk.iter().skip(7).step_by(8).filter(|entry| entry.name < name).count();
    start + chunk.iter().skip(start).take(8).filter(|entry| entry.name < name).count()
}

impl Sorted {
    pub(super) fn bytes(&self) -> u64 {
        self.0.len() as u64 * CHUNK_BYTES
    }

    /// Adds entries that are in order and above all others. The chunks differ in how full they are, so that they do
    /// not all split at the same time later.
    pub(super) fn append(&mut self, entries: &mut Vec<Slot>, is_last: bool) {
        let mut rest = entries.as_slice();
        while rest.len() >= CHUNK || (is_last && !rest.is_empty()) {
            let (chunk, later) = rest.split_at((CHUNK - 1 - self.0.len() % 12).min(rest.len()));
            self.store(chunk.first().filter(|_| !self.0.is_empty()).map_or(FIRST, |first| first.name), chunk);
            rest = later;
        }
        *entries = rest.to_vec();
    }

    pub(super) fn get(&self, name: Name) -> Option<Slot> {
        let (_, chunk) = self.0.range(..=name).next_back()?;
        chunk.get(position(chunk, name)).filter(|entry| entry.name == name).copied()
    }

    pub(super) fn from(&self, name: Name) -> impl Iterator<Item = &Slot> {
        let first = self.0.range(..=name).next_back().map_or(FIRST, |(first, _)| *first);
        self.0.range(first..).flat_map(|(_, chunk)| chunk).skip_while(move |entry| entry.name < name)
    }

    /// Returns the entry that had this name.
    pub(super) fn insert(&mut self, entry: Slot) -> Option<Slot> {
        let Some((&low, chunk)) = self.0.range_mut(..=entry.name).next_back() else {
            self.store(FIRST, &[entry]);
            return None;
        };
        let at = position(chunk, entry.name);
        if let Some(old) = chunk.get_mut(at).filter(|old| old.name == entry.name) {
            return Some(std::mem::replace(old, entry));
        }
        if chunk.len() < CHUNK {
            chunk.insert(at, entry);
            return None;
        }
        let (low, entries) = self.join(low, CHUNK - FREE_MIN);
        let (lower, upper) = entries.split_at(entries.len() / 2);
        self.store(low, lower);
        self.store(upper.first().map_or(low, |first| first.name), upper);
        self.insert(entry)
    }

    pub(super) fn remove(&mut self, name: Name) -> Option<Slot> {
        let (&low, chunk) = self.0.range_mut(..=name).next_back()?;
        let at = position(chunk, name);
        chunk.get(at).filter(|entry| entry.name == name)?;
        let (old, left) = (chunk.remove(at), chunk.len());
        // Only a few sizes try to join, because that costs more than a removal.
        if left.is_multiple_of(8) && left < CHUNK - 8 {
            let (low, entries) = self.join(low, CHUNK - left);
            self.store(low, &entries);
        }
        Some(old)
    }

    /// Takes out the chunk under `low`, and its smaller neighbour too if that has at most `other_max` entries.
    fn join(&mut self, low: Name, other_max: usize) -> (Name, Vec<Slot>) {
        let neighbours = [self.0.range(..low).next_back(), self.0.range((Excluded(low), Unbounded)).next()];
        let smaller = neighbours.into_iter().flatten().min_by_key(|(_, chunk)| chunk.len());
        let other = smaller.filter(|(_, chunk)| chunk.len() <= other_max).map_or(low, |(other, _)| *other);
        let chunks = [low.min(other), low.max(other)].map(|low| self.0.remove(&low).unwrap_or_default());
        (low.min(other), chunks.concat())
    }

    fn store(&mut self, low: Name, entries: &[Slot]) {
        if !entries.is_empty() {
            let mut chunk = Vec::with_capacity(CHUNK);
            chunk.extend_from_slice(entries);
            self.0.insert(low, chunk);
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::SmallRng;
    use rand::{RngExt, SeedableRng};

    use super::{BTreeMap, Slot, Sorted};
    use crate::index::{BYTES_PER_KEY, Place};

    fn entry(prefix: u64, tag: u64) -> Slot {
        Slot { name: (prefix / 3, prefix % 3), tag, place: Place::NOWHERE }
    }

    #[test]
    fn it_behaves_like_a_map_while_it_grows_and_shrinks() {
        let (mut sorted, mut model, mut rng) = (Sorted::default(), BTreeMap::new(), SmallRng::seed_from_u64(1));
        for step in 0..60_000 {
            let new = entry(rng.random_range(0..3_000), step);
            if rng.random_ratio(if step / 10_000 % 2 == 0 { 9 } else { 1 }, 10) {
                assert_eq!(sorted.insert(new).map(|old| old.tag), model.insert(new.name, step));
            } else {
                assert_eq!(sorted.remove(new.name).map(|old| old.tag), model.remove(&new.name));
            }
            let name = entry(rng.random_range(0..3_000), 0).name;
            assert_eq!(sorted.get(name).map(|found| found.tag), model.get(&name).copied());
            assert!(
                sorted.from(name).map(|found| &found.tag).take(3).eq(model.range(name..).map(|(_, tag)| tag).take(3))
            );
        }
        model.keys().for_each(|name| assert!(sorted.remove(*name).is_some()));
        assert_eq!(sorted.bytes(), 0);
    }

    #[test]
    fn a_key_takes_no_more_than_is_promised_in_any_order() {
        let mut rng = SmallRng::seed_from_u64(2);
        let random = (0..100_000).map(|_| rng.random()).collect::<Vec<u64>>();
        for prefixes in [random, (0..100_000).collect(), (0..100_000).rev().collect()] {
            let mut sorted = Sorted::default();
            prefixes.iter().for_each(|prefix| assert!(sorted.insert(entry(*prefix, 0)).is_none()));
            assert!(sorted.bytes() <= 100_000 * BYTES_PER_KEY, "{} bytes", sorted.bytes());
        }
    }
}
