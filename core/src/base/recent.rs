//! A bounded memory of the newest items of a kind. The oldest are forgotten first, and a restart
//! forgets them all.

use std::collections::{BTreeSet, VecDeque};

/// The most items that are remembered.
const ITEMS_MAX: usize = 65_536;

/// The newest items, each of them once.
#[derive(Debug)]
pub(crate) struct Recent<T> {
    known: BTreeSet<T>,
    order: VecDeque<T>,
}

impl<T> Default for Recent<T> {
    fn default() -> Self {
        Recent { known: BTreeSet::new(), order: VecDeque::new() }
    }
}

impl<T: Copy + Ord> Recent<T> {
    /// Remembers `item`, and returns whether it is new.
    pub(crate) fn insert(&mut self, item: T) -> bool {
        if !self.known.insert(item) {
            return false;
        }
        self.order.push_back(item);
        if self.order.len() > ITEMS_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.known.remove(&oldest);
        }
        true
    }

    pub(crate) fn contains(&self, item: T) -> bool {
        self.known.contains(&item)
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
        assert_eq!((recent.known.len(), recent.order.len()), (ITEMS_MAX, ITEMS_MAX));
    }
}
