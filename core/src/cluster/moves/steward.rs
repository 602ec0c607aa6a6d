//! Keeps moves going. While the layout is not settled, each member reports its progress to the *steward*,
//! which is the first member that it reaches. The steward proposes every step that the reports allow.
//!
//! The steward keeps nothing on disk, and its proposals are voted on like any other. So two stewards, or none
//! for a while, do no harm.
//!
//! Invariant: a report counts only for its version of the layout, and only once all that it says is synced.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::base::time::Time;
use crate::node::Node;
use crate::placement::layout::{Duty, Progress};
use crate::shared::message::{Message, Move};
use crate::shared::operation::Owner;
use crate::shared::outbox::Hold;

/// What a node knows as a steward, and when it reports next.
#[derive(Debug, Default)]
pub(super) struct Steward {
    pub(super) due: Time,
    told: BTreeMap<Incarnation, Progress>,
    /// The report of this node, and the operation whose commit it waits for.
    own: Option<(u64, Progress)>,
    /// Since when members cannot be reached.
    away_since: BTreeMap<Incarnation, Time>,
}

impl Steward {
    pub(super) fn begin_version(&mut self) {
        self.told.clear();
        self.own = None;
    }
}

impl Node {
    pub(super) fn tick_steward(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        let (me, now) = (self.shared.me(), self.shared.now());
        let Some(layout) = self.shared.layout.as_ref().filter(|layout| !layout.is_settled()) else {
            self.moves.steward.away_since.clear();
            return Ok(());
        };
        if now < self.moves.steward.due {
            return Ok(());
        }
        self.moves.steward.due = now.plus(self.shared.settings.move_interval_ms);
        let mut members = layout.members.iter().map(|member| member.incarnation);
        let steward = members.find(|member| self.shared.reaches(*member) && layout.duty(*member) != Duty::Leave);
        let (version, progress) = (layout.version, self.progress(store)?);
        let absent = self.long_absent();
        if steward == Some(me) {
            self.lead_moves(store, progress, &absent);
        } else if let Some(steward) = steward {
            let hold = if planted(Bug::ProgressBeforeSync) { Hold::Now } else { Hold::Batch };
            self.shared.outbox.send(hold, steward, Message::Move(Move::Tell { version, progress }));
        }
        Ok(())
    }

    fn progress(&self, store: &dyn Store) -> Result<Progress, StoreError> {
        let has_partitions = self.antientropy.trees.digests().next().is_some() || !self.shared.leftovers.is_empty();
        let has_hints = self.hints.iter().next().is_some() && !planted(Bug::LeavesWithHints);
        // Once the moves have ended, another member may go down. The rest may then need this one to vouch for them.
        let copied = if self.fence.awaits_memories(&self.shared) { BTreeSet::new() } else { self.copied(store)? };
        Ok(Progress { copied, is_empty: !has_partitions && !has_hints })
    }

    /// The members that have been away for so long that moves to them are given up for now.
    fn long_absent(&mut self) -> Vec<Incarnation> {
        let (now, before) = (self.shared.now(), std::mem::take(&mut self.moves.steward.away_since));
        let away = self.shared.other_members().into_iter().filter(|member| !self.shared.reaches(*member));
        self.moves.steward.away_since =
            away.map(|member| (member, before.get(&member).copied().unwrap_or(now))).collect();
        let Steward { away_since, told, .. } = &mut self.moves.steward;
        told.retain(|member, _| !away_since.contains_key(member));
        let is_long = |since: &Time| since.plus(self.shared.settings.joiner_patience_ms) <= now;
        away_since.iter().filter(|(_, since)| is_long(since)).map(|(member, _)| *member).collect()
    }

    fn lead_moves(&mut self, store: &mut dyn Store, own: Progress, absent: &[Incarnation]) {
        if self.moves.steward.own.is_none() {
            let op = self.shared.outbox.new_op(Owner::Progress);
            self.shared.opened_in_batch(op);
            self.moves.steward.own = Some((op.number, own));
        }
        let layout = self.shared.layout.as_ref().filter(|_| self.chain.is_idle() && !self.shared.is_stopping);
        if let Some(next) =
            layout.and_then(|layout| layout.stepped(&self.moves.steward.told, absent, self.shared.wall_ms()))
        {
            self.chain.propose_steps(store, &mut self.shared, next);
        }
    }

    pub(super) fn on_progress(&mut self, from: Incarnation, version: u64, progress: Progress) {
        if self.shared.layout.as_ref().is_some_and(|layout| layout.version == version && layout.member(from).is_some())
        {
            self.moves.steward.told.insert(from, progress);
        }
    }

    /// The commit of `op` is on disk.
    pub(crate) fn on_progress_synced(&mut self, op: u64) {
        if let Some((_, progress)) = self.moves.steward.own.take_if(|(own, _)| *own == op) {
            self.moves.steward.told.insert(self.shared.me(), progress);
        }
    }
}
