//! The one place that answers which members have a feature, by the protocol level of their last handshake.
//! A member that has not shaken hands since this node started neither has nor lacks one. Requests are refused only
//! for a member that lacks their feature, so that an absent one stops nothing. Work that can wait needs all to have it.

use super::Shared;
use crate::base::feature::Feature;
use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};

impl Shared {
    /// Whether `peer` has the feature, or `None` before its first handshake.
    pub(crate) fn peer_has(&self, peer: Incarnation, feature: Feature) -> Option<bool> {
        let feature = match feature {
            Feature::Reaping | Feature::Expiry if planted(Bug::OldReleaseBelowFour) => Feature::Maps,
            feature => feature,
        };
        self.peers.level(peer).map(|level| level >= feature.level())
    }

    /// Whether `peer` is known to lack the feature.
    pub(crate) fn peer_lacks(&self, peer: Incarnation, feature: Feature) -> bool {
        self.peer_has(peer, feature) == Some(false)
    }

    /// The name of a member that is known to lack the feature.
    pub(crate) fn member_without(&self, feature: Feature) -> Option<&str> {
        let mut members = self.layout.iter().flat_map(|layout| &layout.members);
        members.find(|member| self.peer_lacks(member.incarnation, feature)).map(|member| member.name.as_str())
    }

    /// Whether all members are known to have the feature.
    pub(crate) fn all_members_have(&self, feature: Feature) -> bool {
        let mut members = self.layout.iter().flat_map(|layout| &layout.members).map(|member| member.incarnation);
        members.all(|member| member == self.me() || self.peer_has(member, feature) == Some(true))
    }
}
