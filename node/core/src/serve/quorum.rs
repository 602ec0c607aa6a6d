//! Counts copies towards a quorum (Dynamo, SOSP 2007, 4.5 and 4.6). There is one copy for each
//! owner of the key: its own, or that of the node that stands in for it.
//!
//! Invariants: in strict mode a stand-in never counts. An owner and its stand-in are one copy,
//! because the stand-in hands its copy over to the owner. No node counts twice, however often it
//! answers. A write counts for a slot that moves only if both of its nodes have it, or a stand-in does.

use std::collections::BTreeMap;

use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};
use crate::placement::layout::Slot;
use crate::shared::effect::{Achieved, Failure};

/// The answers that count towards one decision.
#[derive(Clone, Debug)]
pub struct Quorum {
    needed: u32,
    is_sloppy: bool,
    /// The owners for which there is an answer, whether it is the owner's own, and who gave it.
    owners: BTreeMap<Incarnation, (bool, Incarnation)>,
    /// The slots that move, if this is a quorum of a write.
    moving: Vec<Slot>,
    repeats: u32,
}

impl Quorum {
    /// A quorum without answers. `is_sloppy`: whether stand-ins count.
    pub fn new(needed: u32, is_sloppy: bool) -> Self {
        Quorum { needed, is_sloppy, owners: BTreeMap::new(), moving: Vec::new(), repeats: 0 }
    }

    /// The same quorum without answers, for a write to a partition of which these slots move.
    pub fn anew(&self, moving: &[Slot]) -> Self {
        Quorum { moving: moving.to_vec(), ..Quorum::new(self.needed, self.is_sloppy) }
    }

    /// How many nodes must answer.
    pub fn needed(&self) -> u32 {
        self.needed
    }

    /// From now on, stand-ins do not count.
    pub fn make_strict(&mut self) {
        self.is_sloppy = false;
    }

    /// Whether a slot that moves has its own copy (`true`), that of a stand-in (`false`), or none.
    fn copy_of(&self, slot: Slot) -> Option<bool> {
        let answers = || slot.nodes().map(|node| self.owners.get(&node).map(|(is_own, _)| *is_own));
        let needed = if planted(Bug::ReaderAloneCounts) { 1 } else { 2 };
        if answers().take(needed).all(|answer| answer == Some(true)) {
            return Some(slot.reader().is_some() || planted(Bug::ReplacementCountsAtOnce));
        }
        answers().any(|answer| answer == Some(false)).then_some(false)
    }

    /// Counts an answer of `node`, for itself or for the owner that it stands in for.
    pub fn add(&mut self, node: Incarnation, stands_for: Option<Incarnation>) {
        let is_owner = stands_for.is_none() || planted(Bug::FallbackCountsAsPrimary);
        let answers = self.owners.len();
        let answer = self.owners.entry(stands_for.unwrap_or(node)).or_insert((is_owner, node));
        if is_owner {
            *answer = (true, node);
        }
        if answers == self.owners.len() && planted(Bug::AnswersCountedTwice) {
            self.repeats += 1;
        }
    }

    /// Whether enough nodes have answered.
    pub fn is_reached(&self) -> bool {
        self.lacking() == 0
    }

    /// How many more nodes must answer.
    pub fn lacking(&self) -> u32 {
        let (primaries, fallbacks) = self.counts();
        self.needed.saturating_sub(primaries + if self.is_sloppy { fallbacks } else { 0 })
    }

    /// Whether enough nodes will have answered once all of `asked` have. With each goes the owner
    /// that it stands in for.
    pub fn is_reached_with(&self, asked: impl IntoIterator<Item = (Incarnation, Option<Incarnation>)>) -> bool {
        let mut hoped = self.clone();
        asked.into_iter().for_each(|(node, stands_for)| hoped.add(node, stands_for));
        hoped.is_reached()
    }

    /// Who took part, for the client.
    pub fn achieved(&self) -> Achieved {
        let (primaries, fallbacks) = self.counts();
        let nodes = self.owners.values().map(|(_, node)| *node).collect();
        Achieved { primaries, fallbacks, is_strict: primaries >= self.needed, nodes }
    }

    /// How many copies the owners have, and how many their stand-ins.
    fn counts(&self) -> (u32, u32) {
        let held = self.owners.iter().filter(|(owner, _)| !self.moving.iter().any(|slot| slot.names(**owner)));
        let copies =
            held.map(|(_, (is_own, _))| *is_own).chain(self.moving.iter().filter_map(|slot| self.copy_of(*slot)));
        let (mut primaries, mut fallbacks) = (self.repeats, 0);
        copies.for_each(|is_own| if is_own { primaries += 1 } else { fallbacks += 1 });
        (primaries, fallbacks)
    }

    /// The failure that reports these counts.
    pub fn failure(&self, is_late: bool, maybe_applied: bool) -> Failure {
        let (primaries, fallbacks) = self.counts();
        let needed = self.needed;
        if is_late {
            Failure::DeadlineExceeded { needed, primaries, fallbacks, maybe_applied }
        } else {
            Failure::QuorumNotReached { needed, primaries, fallbacks, maybe_applied }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWNERS: [Incarnation; 3] = [Incarnation(1), Incarnation(2), Incarnation(3)];
    const OTHER: Incarnation = Incarnation(9);

    #[test]
    fn an_owner_and_its_stand_in_are_one_copy() {
        let mut quorum = Quorum::new(3, true);
        quorum.add(OWNERS[0], None);
        quorum.add(OTHER, Some(OWNERS[1]));
        quorum.add(OWNERS[1], None);
        assert!(!quorum.is_reached());
        let nodes = vec![OWNERS[0], OWNERS[1]];
        assert_eq!(quorum.achieved(), Achieved { primaries: 2, fallbacks: 0, is_strict: false, nodes });
        quorum.add(OTHER, Some(OWNERS[2]));
        assert!(quorum.is_reached());
        let nodes = vec![OWNERS[0], OWNERS[1], OTHER];
        assert_eq!(quorum.achieved(), Achieved { primaries: 2, fallbacks: 1, is_strict: false, nodes });
    }

    #[test]
    fn a_second_answer_changes_nothing() {
        let mut quorum = Quorum::new(2, true);
        for _ in 0..3 {
            quorum.add(OWNERS[0], None);
            quorum.add(OTHER, Some(OWNERS[0]));
        }
        assert!(!quorum.is_reached());
    }

    #[test]
    fn in_strict_mode_a_stand_in_is_told_and_does_not_count() {
        let mut quorum = Quorum::new(2, false);
        quorum.add(OWNERS[0], None);
        quorum.add(OTHER, Some(OWNERS[1]));
        assert!(!quorum.is_reached());
        let failure = Failure::QuorumNotReached { needed: 2, primaries: 1, fallbacks: 1, maybe_applied: true };
        assert_eq!(quorum.failure(false, true), failure);
    }
}
