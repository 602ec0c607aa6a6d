//! Which nodes an operation has asked and not heard from, and when it must look at the clock next.
//!
//! A node that has not answered after `replica_timeout_ms` is late. Another node is then asked in
//! its place, but a late answer still counts until the deadline.
//!
//! Invariant: an operation has at most one timer, and none after it ended.

use std::collections::BTreeMap;

use crate::base::id::Incarnation;
use crate::base::time::Time;

/// A node that was asked.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Asked {
    pub(crate) since: Time,
    /// The owner it stands in for.
    pub(crate) stands_for: Option<Incarnation>,
    /// Whether another node was asked in its place. Its own answer still counts.
    pub(crate) is_late: bool,
}

/// The nodes that have not answered yet.
#[derive(Debug, Default)]
pub(crate) struct Waiting(BTreeMap<Incarnation, Asked>);

impl Waiting {
    pub(crate) fn ask(&mut self, node: Incarnation, since: Time, stands_for: Option<Incarnation>) {
        self.0.insert(node, Asked { since, stands_for, is_late: false });
    }

    pub(crate) fn waits_for(&self, node: Incarnation) -> bool {
        self.0.contains_key(&node)
    }

    /// How `node` was asked, if it has not answered.
    pub(crate) fn asked(&self, node: Incarnation) -> Option<Asked> {
        self.0.get(&node).copied()
    }

    /// Whether `node` was asked as an owner, and not in place of one.
    pub(crate) fn waits_for_owner(&self, node: Incarnation) -> bool {
        self.0.get(&node).is_some_and(|asked| asked.stands_for.is_none())
    }

    /// Stops waiting for `node`, which answered or never will.
    pub(crate) fn remove(&mut self, node: Incarnation) -> Option<Asked> {
        self.0.remove(&node)
    }

    /// Notes that `node` is late, or, if `is_gone`, will never answer. Returns the owner for which
    /// another node must now be asked; `None` if `node` was not asked, or was late before.
    pub(crate) fn replace(&mut self, node: Incarnation, is_gone: bool) -> Option<Incarnation> {
        let asked = self.0.get_mut(&node)?;
        let owner = asked.stands_for.unwrap_or(node);
        let was_late = std::mem::replace(&mut asked.is_late, true);
        if is_gone {
            self.0.remove(&node);
        }
        (!was_late).then_some(owner)
    }

    /// The nodes that may still answer in time, each with the owner it stands in for.
    pub(crate) fn hopeful(&self) -> impl Iterator<Item = (Incarnation, Option<Incarnation>)> {
        self.0.iter().filter(|(_, asked)| !asked.is_late).map(|(node, asked)| (*node, asked.stands_for))
    }

    /// Whether no answer can come any more.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether every node that has not answered is late, so that nothing needs to wait for it.
    pub(crate) fn are_all_late(&self) -> bool {
        self.0.values().all(|asked| asked.is_late)
    }

    /// The nodes that were asked `late_after_ms` ago or earlier and are not marked late yet, each
    /// with the time when it was asked.
    pub(crate) fn late(&self, now: Time, late_after_ms: u64) -> Vec<(Incarnation, Time)> {
        let is_late = |asked: &Asked| !asked.is_late && asked.since.plus(late_after_ms) <= now;
        self.0.iter().filter(|(_, asked)| is_late(asked)).map(|(node, asked)| (*node, asked.since)).collect()
    }

    /// When the next node becomes late.
    pub(crate) fn next_late(&self, late_after_ms: u64) -> Option<Time> {
        self.0.values().filter(|asked| !asked.is_late).map(|asked| asked.since.plus(late_after_ms)).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: Incarnation = Incarnation(1);
    const B: Incarnation = Incarnation(2);

    #[test]
    fn who_is_late_is_replaced_once_and_may_still_answer() {
        let mut waiting = Waiting::default();
        waiting.ask(A, Time(10), None);
        waiting.ask(B, Time(20), Some(Incarnation(9)));
        assert_eq!((waiting.next_late(5), waiting.late(Time(15), 5)), (Some(Time(15)), vec![(A, Time(10))]));
        assert_eq!((waiting.replace(A, false), waiting.replace(A, false)), (Some(A), None));
        assert_eq!((waiting.next_late(5), waiting.are_all_late()), (Some(Time(25)), false));
        assert_eq!(waiting.replace(B, true), Some(Incarnation(9)));
        assert!(waiting.are_all_late() && !waiting.is_empty() && waiting.waits_for(A));
        assert!(waiting.remove(A).is_some() && waiting.is_empty());
    }
}
