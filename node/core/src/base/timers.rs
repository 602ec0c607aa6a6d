//! When each of many things is due, for example the operations that must look at the clock.
//!
//! Invariant: each has at most one timer.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::time::Time;

/// When each key is due. Keys that are due at the same time come in their order.
#[derive(Debug)]
pub(crate) struct Timers<K> {
    due: BTreeSet<(Time, K)>,
    of: BTreeMap<K, Time>,
}

impl<K> Default for Timers<K> {
    fn default() -> Self {
        Timers { due: BTreeSet::new(), of: BTreeMap::new() }
    }
}

impl<K: Copy + Ord> Timers<K> {
    pub(crate) fn set(&mut self, key: K, at: Time) {
        match self.of.insert(key, at) {
            Some(old) if old == at => return,
            Some(old) => drop(self.due.remove(&(old, key))),
            None => {}
        }
        self.due.insert((at, key));
    }

    pub(crate) fn remove(&mut self, key: K) {
        if let Some(old) = self.of.remove(&key) {
            self.due.remove(&(old, key));
        }
    }

    pub(crate) fn has(&self, key: K) -> bool {
        self.of.contains_key(&key)
    }

    pub(crate) fn len(&self) -> usize {
        self.of.len()
    }

    /// Removes and returns the timer that is due last, if there are more than `most`.
    pub(crate) fn shed(&mut self, most: usize) -> Option<(Time, K)> {
        let (at, key) = self.due.last().copied().filter(|_| self.len() > most)?;
        self.remove(key);
        Some((at, key))
    }

    pub(crate) fn next(&self) -> Option<Time> {
        self.due.first().map(|(at, _)| *at)
    }

    /// The keys that are due, in the order in which [`Timers::pop`] returns them.
    pub(crate) fn due(&self, now: Time) -> impl Iterator<Item = K> {
        self.due.iter().take_while(move |(at, _)| *at <= now).map(|(_, key)| *key)
    }

    /// Removes and returns one key that is due.
    pub(crate) fn pop(&mut self, now: Time) -> Option<K> {
        let (_, key) = self.due.first().copied().filter(|(at, _)| *at <= now)?;
        self.remove(key);
        Some(key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operation_has_one_timer() {
        let mut timers = Timers::default();
        timers.set(1, Time(50));
        timers.set(1, Time(20));
        timers.set(2, Time(30));
        assert_eq!((timers.next(), timers.pop(Time(19))), (Some(Time(20)), None));
        assert_eq!(timers.pop(Time(99)), Some(1));
        timers.remove(2);
        assert_eq!((timers.next(), timers.pop(Time(99))), (None, None));
    }
}
