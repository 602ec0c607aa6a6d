//! A bounded memory of the newest items of a kind. The oldest are forgotten first, and a restart
//! forgets them all.

use std::hash::{BuildHasher, Hash};

use foldhash::fast::FixedState;
use hashbrown::HashTable;

/// The most items that are remembered.
const ITEMS_MAX: usize = 1 << u16::BITS;

/// The newest items, each of them once. Every put asks it, so it is a small hash table and not a tree. Nothing iterates
/// over the table, so its order is never seen.
#[derive(Debug)]
pub(crate) struct Recent<T> {
    /// The items, as a ring in which `next` is written next.
    items: Vec<T>,
    next: u16,
    /// Their places in the ring.
    places: HashTable<u16>,
    hasher: FixedState,
}

impl<T> Default for Recent<T> {
    fn default() -> Self {
        Recent::new(0)
    }
}

impl<T> Recent<T> {
    /// If clients choose the items, `seed` must be unknown to them. Otherwise they could make the table slow.
    pub(crate) fn new(seed: u64) -> Self {
        Recent { items: Vec::new(), next: 0, places: HashTable::new(), hasher: FixedState::with_seed(seed) }
    }
}

impl<T: Copy + Eq + Hash> Recent<T> {
    /// Remembers `item`, and returns whether it is new.
    pub(crate) fn insert(&mut self, item: T) -> bool {
        if self.contains(item) {
            return false;
        }
        let Recent { items, next, places, hasher } = self;
        if items.len() < ITEMS_MAX {
            items.push(item);
        } else if let Some(oldest) = items.get_mut(usize::from(*next)) {
            let hash = hasher.hash_one(std::mem::replace(oldest, item));
            if let Ok(entry) = places.find_entry(hash, |place| place == next) {
                entry.remove();
            }
        }
        let hash_at = |place: &u16| items.get(usize::from(*place)).map_or(0, |item| hasher.hash_one(item));
        places.insert_unique(hasher.hash_one(item), *next, hash_at);
        *next = next.wrapping_add(1);
        true
    }

    pub(crate) fn contains(&self, item: T) -> bool {
        let is_it = |place: &u16| self.items.get(usize::from(*place)) == Some(&item);
        self.places.find(self.hasher.hash_one(item), is_it).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_item_is_forgotten_first() {
        let mut recent = Recent::default();
        assert!((0..=ITEMS_MAX).all(|item| recent.insert(item)));
        assert!(!recent.insert(1) && !recent.contains(0) && recent.contains(ITEMS_MAX));
        assert!(recent.insert(0));
        assert_eq!((recent.places.len(), recent.items.len()), (ITEMS_MAX, ITEMS_MAX));
    }
}
