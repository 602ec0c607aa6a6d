//! The next steps of partitions towards the goal, as a pure function of what the members have reported.
//! See `docs/design.md`, Moving partitions.
//!
//! Invariant: a row takes its next step only when all its nodes have the last one on disk. So at most two
//! neighbouring forms of it are in use. Only giving up a copy needs nobody, because the readers stay.
//! Not here: who collects the reports and proposes the steps (`rebalancing/coordinator`).

use std::collections::{BTreeMap, BTreeSet};

use super::{Duty, Joiner, Layout, Slot};
use crate::base::id::{Incarnation, PartitionId};
use crate::base::planted::{Bug, planted};

/// How many partitions move to one node at a time. Their writes need one more disk.
const JOINS_MAX: usize = 8;
/// With very many partitions, one part in so many moves at a time, because each step costs a version.
const JOINS_SHARE: usize = 32;

/// What a member has on disk under one version of the layout.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The partitions that it joins and has copied whole.
    pub copied: BTreeSet<PartitionId>,
    /// Whether it has neither partitions nor hints.
    pub is_empty: bool,
}

impl Layout {
    /// Whether all partitions are where they should be, and no member waits to be removed.
    pub fn is_settled(&self) -> bool {
        self.goal.is_empty() && !self.duties.values().any(|duty| *duty == Duty::Leave)
    }

    /// The nodes that should own a partition. Empty if all partitions are where they should be.
    pub fn goal_of(&self, partition: PartitionId) -> &[Incarnation] {
        self.goal.chunks(self.factor()).nth(partition.0 as usize).unwrap_or_default()
    }

    /// The slots of a partition that move, or still have to.
    pub fn unsettled_slots(&self, partition: PartitionId) -> usize {
        let goal = self.goal_of(partition);
        let is_misplaced = |slot: &Slot| !goal.is_empty() && !goal.contains(&slot.owner());
        self.row(partition).iter().filter(|slot| slot.is_moving() || is_misplaced(slot)).count()
    }

    pub(super) fn forget_reached_goal(&mut self) {
        if self.rows().all(|(partition, _)| self.unsettled_slots(partition) == 0) {
            self.goal.clear();
        }
    }

    /// The next version with every step that is allowed; `None` if there is none. `told`: the members that
    /// have this version on disk. `absent`: those that have been away for so long that no copy waits for them.
    pub fn stepped(
        &self,
        reports: &BTreeMap<Incarnation, Progress>,
        absent: &[Incarnation],
        at_ms: u64,
    ) -> Option<Layout> {
        let mut next = Layout { version: self.version.checked_add(1)?, proposed_at_ms: at_ms, ..self.clone() };
        let is_known = |row: &[Slot]| {
            row.iter().flat_map(|slot| slot.nodes()).all(|node| reports.contains_key(&node))
                || planted(Bug::NextStepEarly)
        };
        for ((partition, before), row) in self.rows().zip(next.slots.chunks_mut(self.factor())) {
            let (goal, is_known) = (self.goal_of(partition), is_known(before));
            let has_copied = |joiner: Joiner| {
                let has = |progress: &Progress| progress.copied.contains(&partition) || planted(Bug::SwapBeforeCopy);
                is_known && reports.get(&joiner.node).is_some_and(has)
            };
            let is_wanted = |node| goal.contains(&node) && !absent.contains(&node);
            for slot in row {
                *slot = match *slot {
                    Slot::Joining(reader, joiner) if goal.contains(&reader) || !is_wanted(joiner.node) => {
                        Slot::Held(reader)
                    }
                    Slot::Joining(_, joiner) | Slot::Filling(joiner) if has_copied(joiner) => {
                        let leaver = slot.reader().filter(|_| !planted(Bug::SwapDropsOldReader));
                        leaver.map_or(Slot::Held(joiner.node), |leaver| Slot::Leaving(joiner.node, leaver))
                    }
                    Slot::Leaving(reader, _) if is_known => Slot::Held(reader),
                    waiting => waiting,
                };
            }
        }
        let may_begin = |row: &[Slot]| is_known(row) && !row.iter().any(|slot| slot.is_moving());
        next.begin_moves(|partition| may_begin(self.row(partition)), |node| reports.contains_key(&node));
        next.forget_reached_goal();
        next.date_rows(self);
        // One member goes at a time, and only if those that stay can vote without it.
        let is_done = |(node, progress): &(&Incarnation, &Progress)| {
            self.duty(**node) == Duty::Leave && progress.is_empty && (reports.len() - 1) * 2 > self.members.len() - 1
        };
        let is_named = |node: Incarnation| self.slots.iter().any(|slot| slot.names(node));
        if let Some((node, _)) = reports.iter().filter(is_done).find(|(node, _)| !is_named(**node)) {
            next.dismiss(*node, false);
        }
        (next.slots != self.slots || next.members != self.members).then_some(next)
    }

    /// Begins to move one slot of each partition that should move, as far as the joiners have time for it.
    fn begin_moves(&mut self, may_begin: impl Fn(PartitionId) -> bool, is_present: impl Fn(Incarnation) -> bool) {
        let (factor, most) = (self.factor(), JOINS_MAX.max(self.partitions as usize / JOINS_SHARE));
        let mut joins: BTreeMap<Incarnation, usize> = BTreeMap::new();
        for joiner in self.slots.iter().filter_map(|slot| slot.joiner()) {
            *joins.entry(joiner.node).or_default() += 1;
        }
        for (partition, (row, goal)) in
            (0..).map(PartitionId).zip(self.slots.chunks_mut(factor).zip(self.goal.chunks(factor)))
        {
            let has_time = |node: &Incarnation| is_present(*node) && joins.get(node).is_none_or(|count| *count < most);
            let joiner = goal.iter().copied().filter(has_time).find(|node| !row.iter().any(|slot| slot.names(*node)));
            if let Some(node) = joiner.filter(|_| may_begin(partition))
                && let Some(slot) = row.iter_mut().find(|slot| !goal.contains(&slot.owner()))
            {
                *slot = Slot::Joining(slot.owner(), Joiner { node, named_since: self.version });
                *joins.entry(node).or_default() += 1;
            }
        }
    }
}

#[cfg(test)]
mod tests;
