//! What the layout and the links say about the cluster and its members. A node without a layout has none.

use super::Shared;
use crate::base::config::Mode;
use crate::base::feature::Feature;
use crate::base::id::{ClusterId, Incarnation};
use crate::base::planted::{Bug, planted};
use crate::data::causality::HybridClock;
use crate::placement::layout::{Layout, Leader};
use crate::shared::message::Message;
use crate::shared::outbox::Release;

impl Shared {
    pub(crate) fn cluster_id(&self) -> ClusterId {
        self.layout.as_ref().map_or(ClusterId(0), |l| l.cluster_id)
    }

    pub(crate) fn fits_settings(&self, layout: &Layout) -> bool {
        let cluster = &self.settings.cluster;
        (layout.mode(), layout.partitions, layout.replication_factor)
            == (cluster.mode, cluster.partitions, cluster.replication_factor)
    }

    /// The leader and its term; `None` in a leaderless cluster.
    pub(crate) fn leader(&self) -> Option<Leader> {
        let leader = self.layout.as_ref()?.leader?;
        Some(self.unvoted.unwrap_or(leader))
    }

    pub(crate) fn is_member(&self, node: Incarnation) -> bool {
        self.layout.as_ref().is_some_and(|layout| layout.member(node).is_some())
    }

    pub(crate) fn other_members(&self) -> Vec<Incarnation> {
        let members = self.layout.iter().flat_map(|layout| &layout.members);
        members.map(|member| member.incarnation).filter(|member| *member != self.me()).collect()
    }

    /// How many members must have a write on disk.
    pub(crate) fn majority_of_members(&self) -> usize {
        match &self.layout {
            Some(layout) if layout.mode() == Mode::UnsafeLeader => 1,
            Some(layout) => layout.members.len() / 2 + 1,
            None => usize::MAX,
        }
    }

    /// Whether `peer` has left the cluster.
    pub(crate) fn has_left(&self, peer: Incarnation) -> bool {
        self.layout.as_ref().is_some_and(|layout| layout.former(peer).is_some()) && !planted(Bug::FormerMemberHeard)
    }

    pub(crate) fn reaches(&self, node: Incarnation) -> bool {
        node == self.me() || self.peers.is_reachable(node)
    }

    /// The clock for a write that began at `wall_ms`.
    pub(crate) fn hybrid_clock(&self, wall_ms: u64) -> HybridClock {
        let wall_ms = if planted(Bug::TimeTakenAfterRead) { self.wall_ms() } else { wall_ms };
        HybridClock { wall_ms, has_ticks: self.all_members_have(Feature::ClockTicks) && !planted(Bug::TimeRunsAhead) }
    }

    /// Sends the newest layout. That also tells `to` if it has missed a change.
    pub(crate) fn give_layout(&mut self, to: Incarnation) {
        if let Some(layout) = &self.layout {
            self.outbox.send(Release::AfterSync, to, Message::LayoutGive(layout.encode()));
        }
    }
}
