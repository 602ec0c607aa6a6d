//! Keeps moves going. While the layout is not settled, each member reports its progress to the *rebalance coordinator*,
//! which is the first of the healthiest members. The coordinator proposes every step that the reports allow.
//!
//! The coordinator keeps nothing on disk, and its proposals are voted on like any other. So two coordinators, or none
//! for a while, do no harm.
//!
//! Invariant: a report counts only for its version of the layout, and only once all that it says is synced.

use std::collections::{BTreeMap, BTreeSet};

use super::{Holdings, Rebalancing};
use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::base::time::Time;
use crate::placement::layout::{Duty, Layout, Progress};
use crate::shared::Shared;
use crate::shared::message::{Message, Move};
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;

/// What a node knows as a rebalance coordinator, and when it reports next.
#[derive(Debug, Default)]
pub(super) struct Coordinator {
    pub(super) due: Time,
    reports: BTreeMap<Incarnation, Progress>,
    /// The report of this node, and the operation whose commit it waits for.
    own: Option<(u64, Progress)>,
    /// Since when members cannot be reached.
    away_since: BTreeMap<Incarnation, Time>,
    /// Since when this node leaves and holds nothing.
    draining_since: Option<Time>,
}

impl Coordinator {
    pub(super) fn begin_version(&mut self) {
        self.reports.clear();
        self.own = None;
    }
}

impl Rebalancing {
    /// Reports this node's progress if it is time. Returns the layout with the next steps if it is to be proposed.
    pub(crate) fn tick_coordinator(
        &mut self,
        store: &dyn Store,
        shared: &mut Shared,
        holdings: &Holdings,
        may_propose: bool,
    ) -> Result<Option<Layout>, StoreError> {
        let (me, now) = (shared.me(), shared.now());
        let Some(layout) = shared.layout.as_ref().filter(|layout| !layout.is_settled()) else {
            self.coordinator.away_since.clear();
            self.coordinator.draining_since = None;
            return Ok(None);
        };
        if now < self.coordinator.due {
            return Ok(None);
        }
        self.coordinator.due = now.plus(shared.settings.move_interval_ms);
        let members = layout.members.iter().map(|member| member.incarnation);
        let staying = members.filter(|member| shared.is_present(*member) && layout.duty(*member) != Duty::Leave);
        let coordinator =
            shared.healthiest(staying.take(if planted(Bug::SickCoordinatorStays) { 1 } else { usize::MAX }));
        let (version, mut progress) = (layout.version, self.progress(store, shared, holdings)?);
        let is_draining = progress.is_empty && layout.duty(me) == Duty::Leave && !planted(Bug::LeavesWithoutDraining);
        let since = is_draining.then(|| self.coordinator.draining_since.unwrap_or(now));
        // A node that was removed refuses all requests, so balancers need time to stop sending them.
        progress.is_empty &= since.is_none_or(|since| since.until(now) >= shared.settings.drain_delay_ms);
        self.coordinator.draining_since = since;
        let absent = self.long_absent(shared);
        if coordinator == Some(me) {
            self.report_to_self(shared, progress);
            let layout = shared.layout.as_ref().filter(|_| may_propose && !shared.is_stopping);
            return Ok(layout.and_then(|layout| layout.stepped(&self.coordinator.reports, &absent, shared.wall_ms())));
        }
        if let Some(coordinator) = coordinator {
            let release = if planted(Bug::ProgressBeforeSync) { Release::Now } else { Release::AfterSync };
            shared.outbox.send(release, coordinator, Message::Move(Move::Tell { version, progress }));
        }
        Ok(None)
    }

    /// Whether this node has handed over everything, and is about to be removed.
    pub(crate) fn is_draining(&self) -> bool {
        self.coordinator.draining_since.is_some()
    }

    fn progress(&self, store: &dyn Store, shared: &Shared, holdings: &Holdings) -> Result<Progress, StoreError> {
        let has_partitions = holdings.trees.digests().next().is_some() || !shared.leftovers.is_empty();
        let has_hints = holdings.hints.iter().next().is_some() && !planted(Bug::LeavesWithHints);
        // Once the moves have ended, another member may go down. The rest may then need this one to vouch for them.
        let copied = if holdings.awaits_memories { BTreeSet::new() } else { self.copied(store, shared, holdings)? };
        Ok(Progress { copied, is_empty: !has_partitions && !has_hints })
    }

    /// The members that have been away for so long that moves to them are given up for now.
    fn long_absent(&mut self, shared: &Shared) -> Vec<Incarnation> {
        let (now, before) = (shared.now(), std::mem::take(&mut self.coordinator.away_since));
        let away = shared.other_members().into_iter().filter(|member| !shared.reaches_disk(*member));
        self.coordinator.away_since =
            away.map(|member| (member, before.get(&member).copied().unwrap_or(now))).collect();
        let Coordinator { away_since, reports, .. } = &mut self.coordinator;
        reports.retain(|member, _| !away_since.contains_key(member));
        let is_long = |since: &Time| since.plus(shared.settings.joiner_timeout_ms) <= now;
        away_since.iter().filter(|(_, since)| is_long(since)).map(|(member, _)| *member).collect()
    }

    fn report_to_self(&mut self, shared: &mut Shared, own: Progress) {
        if self.coordinator.own.is_none() {
            let op = shared.outbox.new_op(Owner::Progress);
            shared.opened_in_batch(op);
            self.coordinator.own = Some((op.number, own));
        }
    }

    pub(crate) fn on_progress(&mut self, shared: &Shared, from: Incarnation, version: u64, progress: Progress) {
        if shared.layout.as_ref().is_some_and(|layout| layout.version == version && layout.member(from).is_some()) {
            self.coordinator.reports.insert(from, progress);
        }
    }

    /// The commit of `op` is on disk.
    pub(crate) fn on_progress_synced(&mut self, shared: &Shared, op: u64) {
        if let Some((_, progress)) = self.coordinator.own.take_if(|(own, _)| *own == op) {
            self.coordinator.reports.insert(shared.me(), progress);
        }
    }
}
