//! The epochs under which this node coordinates keys as a fallback. A key whose epoch is forgotten
//! gains a writer with its next put.
//!
//! The memory is limited. It first forgets keys whose hint was handed over, because an owner can
//! coordinate these again, and then those that were not used for the longest time.

use std::collections::BTreeMap;

use crate::base::id::Key;
use crate::data::causality::Epoch;

/// The most keys that are remembered.
const KEYS_MAX: usize = 10_000;

/// The smallest rank is forgotten first: whether the hint is still here, and when the key was used.
type Rank = (bool, u64);

/// For each key the epoch and its last counter.
#[derive(Debug, Default)]
pub(crate) struct FallbackEpochs {
    of: BTreeMap<Key, (Epoch, u64, Rank)>,
    by_rank: BTreeMap<Rank, Key>,
    uses: u64,
}

impl FallbackEpochs {
    /// The epoch of `key` and the last counter that was minted in it.
    pub(super) fn get(&self, key: &Key) -> Option<(Epoch, u64)> {
        self.of.get(key).map(|(epoch, counter, _)| (*epoch, *counter))
    }

    /// Remembers that `counter` was minted in `epoch`. This makes `key` the newest.
    pub(crate) fn set(&mut self, key: &Key, epoch: Epoch, counter: u64) {
        self.uses += 1;
        self.insert(key, epoch, counter, (true, self.uses));
        if self.of.len() > KEYS_MAX
            && let Some((_, oldest)) = self.by_rank.pop_first()
        {
            self.of.remove(&oldest);
        }
    }

    /// Notes that the hint for `key` was handed over.
    pub(crate) fn hand_over(&mut self, key: &Key) {
        if let Some((epoch, counter, (true, used))) = self.of.get(key).copied() {
            self.insert(key, epoch, counter, (false, used));
        }
    }

    /// Ends the epoch of `key`.
    pub(crate) fn end(&mut self, key: &Key) {
        if let Some((_, _, rank)) = self.of.remove(key) {
            self.by_rank.remove(&rank);
        }
    }

    fn insert(&mut self, key: &Key, epoch: Epoch, counter: u64, rank: Rank) {
        if let Some((_, _, old)) = self.of.insert(key.clone(), (epoch, counter, rank)) {
            self.by_rank.remove(&old);
        }
        self.by_rank.insert(rank, key.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(n: usize) -> Key {
        Key::new("b", n.to_be_bytes().to_vec())
    }

    fn full() -> FallbackEpochs {
        let mut epochs = FallbackEpochs::default();
        (0..KEYS_MAX).for_each(|n| epochs.set(&key(n), Epoch { boot: 1, number: n as u64 }, 1));
        epochs
    }

    #[test]
    fn a_key_that_is_used_again_and_again_is_never_forgotten() {
        let mut epochs = full();
        for n in KEYS_MAX..3 * KEYS_MAX {
            let (epoch, counter) = epochs.get(&key(7)).unwrap_or((Epoch { boot: 0, number: 0 }, 0));
            epochs.set(&key(7), epoch, counter + 1);
            epochs.set(&key(n), Epoch { boot: 1, number: n as u64 }, 1);
        }
        assert_eq!(epochs.get(&key(7)), Some((Epoch { boot: 1, number: 7 }, 2 * KEYS_MAX as u64 + 1)));
        assert_eq!((epochs.of.len(), epochs.by_rank.len()), (KEYS_MAX, KEYS_MAX));
        assert!(epochs.get(&key(8)).is_none());
    }

    #[test]
    fn keys_whose_hint_was_handed_over_are_forgotten_first() {
        let mut epochs = full();
        epochs.hand_over(&key(KEYS_MAX - 1));
        epochs.hand_over(&key(KEYS_MAX));
        assert!(epochs.get(&key(KEYS_MAX - 1)).is_some(), "there is room for it");
        epochs.set(&key(KEYS_MAX), Epoch { boot: 1, number: 0 }, 1);
        assert!(epochs.get(&key(KEYS_MAX - 1)).is_none() && epochs.get(&key(0)).is_some());
    }
}
