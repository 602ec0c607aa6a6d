//! When each of many things is due, for example the operations that must look at the clock.
//!
//! Invariant: each has at most one timer.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::time::Time;

/// When each operation must look at the clock.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    due: BTreeSet<(Time, u64)>,
    of: BTreeMap<u64, Time>,
}

impl Timers {
    pub(crate) fn set(&mut self, op: u64, at: Time) {
        if let Some(old) = self.of.insert(op, at) {
            self.due.remove(&(old, op));
        }
        self.due.insert((at, op));
    }

    pub(crate) fn remove(&mut self, op: u64) {
        if let Some(old) = self.of.remove(&op) {
            self.due.remove(&(old, op));
        }
    }

    pub(crate) fn has(&self, op: u64) -> bool {
        self.of.contains_key(&op)
    }

    pub(crate) fn len(&self) -> usize {
        self.of.len()
    }

    /// Removes and returns the timer that is due last, if there are more than `most`.
    pub(crate) fn shed(&mut self, most: usize) -> Option<(Time, u64)> {
        let (at, op) = self.due.last().copied().filter(|_| self.len() > most)?;
        self.remove(op);
        Some((at, op))
    }

    pub(crate) fn next(&self) -> Option<Time> {
        self.due.first().map(|(at, _)| *at)
    }

    /// Removes and returns one operation that is due.
    pub(crate) fn pop(&mut self, now: Time) -> Option<u64> {
        let (_, op) = self.due.first().copied().filter(|(at, _)| *at <= now)?;
        self.remove(op);
        Some(op)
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
