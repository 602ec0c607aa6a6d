//! Which members keep everything from being reaped, as this node sees it.

use std::collections::BTreeMap;

use crate::base::id::Incarnation;
use crate::base::time::Time;
use crate::node::Node;
use crate::shared::effect::{Blocker, ReapStatus};

/// The members that block, and since when.
pub(super) type Blockers = BTreeMap<Incarnation, (Blocker, Time)>;

impl Node {
    /// Whether a round could succeed.
    pub(super) fn may_reap(&self) -> bool {
        self.reaping.blockers.is_empty() && !self.shared.is_stopping && self.room.log.takes(0)
    }

    pub(super) fn look_for_blockers(&mut self) {
        let blocks = |member: Incarnation| {
            let since = self.reaping.blockers.get(&member).map_or(self.shared.now(), |(_, since)| *since);
            Some((member, (self.why_blocks(member)?, since)))
        };
        let members = self.shared.layout.iter().flat_map(|layout| &layout.members);
        self.reaping.blockers = members.filter_map(|member| blocks(member.incarnation)).collect();
    }

    fn why_blocks(&self, member: Incarnation) -> Option<Blocker> {
        if member == self.shared.me() {
            self.shared.hold.map(|_| Blocker::Hold)
        } else if !self.shared.peers.is_reachable(member) {
            Some(Blocker::Down)
        } else if self.shared.runs_old_release(member) {
            Some(Blocker::OldRelease)
        } else {
            self.reaping.rounds.is_silent(member).then_some(Blocker::Silent)
        }
    }

    pub(crate) fn reap_status(&self) -> ReapStatus {
        let blockers = self.reaping.blockers.iter().filter(|_| self.shared.not_ready().is_none());
        ReapStatus {
            keys_waiting: self.reaping.backlog.count() as u64,
            has_more: self.reaping.backlog.has_missed(),
            blocked_by: blockers
                .map(|(member, (why, since))| (*member, *why, since.until(self.shared.now())))
                .collect(),
            keys_removed: self.reaping.keys_removed,
            writers_dropped: self.reaping.writers_dropped,
        }
    }
}
