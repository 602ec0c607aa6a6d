//! Which members keep everything from being reaped, as this node sees it.

use std::collections::BTreeMap;

use super::Reaping;
use crate::base::feature::Feature;
use crate::base::id::Incarnation;
use crate::base::time::Time;
use crate::repair::reclaim::Blocked;
use crate::serve::admission::DiskAdmission;
use crate::shared::Shared;
use crate::shared::effect::{Blocker, ReapStatus};

/// How many of them a greeting names.
const NAMED_MAX: usize = 4;

/// The members that block, and since when.
pub(super) type Blockers = BTreeMap<Incarnation, (Blocker, Time)>;

impl Reaping {
    /// Whether a round could succeed.
    pub(super) fn may_reap(&self, shared: &Shared, admission: &DiskAdmission) -> bool {
        self.blockers.is_empty() && !shared.is_stopping && admission.log.takes(0)
    }

    /// Whether a member keeps this region from reaping.
    pub(crate) fn is_blocked(&self) -> bool {
        !self.blockers.is_empty()
    }

    /// What keeps any keys from being reaped.
    pub(crate) fn blocked(&self, shared: &Shared) -> Option<Blocked> {
        let by_region = || (!self.deferred.blockers(shared).is_empty()).then_some(Blocked::ByRegion);
        self.is_blocked().then_some(Blocked::ByMember).or_else(by_region)
    }

    /// The names of the first few such members, for other regions.
    pub(crate) fn blocker_names(&self, shared: &Shared) -> Vec<String> {
        let members = self.blockers.keys().filter_map(|member| shared.layout.as_ref()?.member(*member));
        members.take(NAMED_MAX).map(|member| member.name.clone()).collect()
    }

    pub(super) fn look_for_blockers(&mut self, shared: &Shared) {
        let blocks = |member: Incarnation| {
            let since = self.blockers.get(&member).map_or(shared.now(), |(_, since)| *since);
            Some((member, (self.why_blocks(shared, member)?, since)))
        };
        let members = shared.layout.iter().flat_map(|layout| &layout.members);
        self.blockers = members.filter_map(|member| blocks(member.incarnation)).collect();
    }

    fn why_blocks(&self, shared: &Shared, member: Incarnation) -> Option<Blocker> {
        if member == shared.me() {
            shared.hold.map(|_| Blocker::Hold)
        } else if !shared.peers.is_reachable(member) {
            Some(Blocker::Down)
        } else if shared.peer_lacks(member, Feature::Reaping) {
            Some(Blocker::OldRelease)
        } else {
            (self.rounds.is_silent(member) || !shared.reaches_disk(member)).then_some(Blocker::Silent)
        }
    }

    pub(crate) fn status(&self, shared: &Shared) -> ReapStatus {
        let blockers = self.blockers.iter().filter(|_| shared.not_ready().is_none());
        ReapStatus {
            keys_waiting: (self.backlog.count() + self.deferred.count()) as u64,
            has_more: self.backlog.has_missed() || self.deferred.has_more(),
            regions: self.deferred.blockers(shared),
            blocked_by: blockers.map(|(member, (why, since))| (*member, *why, since.until(shared.now()))).collect(),
            keys_removed: self.keys_removed,
            writers_dropped: self.writers_dropped,
        }
    }
}
