//! Whether this node may serve, and if not, why.
//! Not here: how that changes (`fence`, `bootstrap`, `backup`, `rebalancing/retirement`).

use super::Shared;
use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};

impl Shared {
    /// Why this node takes no requests; `None` if it does.
    pub(crate) fn not_ready(&self) -> Option<&'static str> {
        if self.halted.is_some() {
            return Some(
                "its disk was rolled back, and it must not serve again; keep the other nodes running (its log says more)",
            );
        }
        if self.outbox.synced < self.boot_commit {
            return Some("its boot count is not on disk yet");
        }
        if self.layout.is_none() {
            return Some("it has no layout yet; bootstrap the cluster");
        }
        // Its messages name no layout until then, so members that do not know it yet would drop them silently.
        if self.outbox.layout_version == 0 {
            return Some("its first layout is not on disk yet");
        }
        if self.restoring().is_some() {
            return Some("it runs on a copy of a disk, and waits for the restore of its cluster");
        }
        if self.is_former() {
            return Some("it has left its cluster; ask another node");
        }
        if self.is_displaced && !self.has_passed_fence {
            return Some("it is a copy of a member, or has moved; `driftkv status` says what to do");
        }
        (!self.has_passed_fence).then_some("it is asking a majority whether its disk is the newest they know of it")
    }

    /// The member whose disk this is a copy of, while the cluster is not restored yet.
    pub(crate) fn restoring(&self) -> Option<Incarnation> {
        self.settings
            .restored_from
            .iter()
            .copied()
            .find(|old| self.layout.as_ref().is_some_and(|layout| layout.member(*old).is_some()))
    }

    /// Whether this node has left its cluster.
    pub(crate) fn is_former(&self) -> bool {
        self.layout.as_ref().is_some_and(|layout| layout.member(self.me()).is_none())
            && !planted(Bug::FormerMemberServes)
    }
}
