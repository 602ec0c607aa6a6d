//! The one place that answers which members and regions have a feature, by their protocol levels. See
//! `docs/design.md`, Levels.
//!
//! - The questions about peers and members go by the handshakes of this boot. A member without one neither has nor
//!   lacks a feature. They decide which messages may be sent.
//! - The questions about *holders* decide what may be written. The holders of a bucket are all members, and the regions
//!   that it has accepted. Their levels are remembered (`learned`), so an absent one switches nothing off.
//! - A member or region that turns out to be too old for what was written is kept away from it.
//! - The layout records a level before the first state needs it. An older release then cannot open the data.

use super::Shared;
use super::effect::Failure;
use crate::base::feature::Feature;
use crate::base::id::{Incarnation, Key, RegionId};
use crate::base::planted::{Bug, planted};
use crate::placement::layout::Layout;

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

    /// Whether all holders of `bucket` are known to have the feature.
    pub(crate) fn holders_have(&self, feature: Feature, bucket: &[u8]) -> bool {
        self.holder_levels(bucket).all(|(.., level)| level >= feature.level())
    }

    /// Says which holder of `bucket` is not known to have the feature, and what to do.
    pub(crate) fn holder_without(&self, feature: Feature, bucket: &[u8]) -> Option<String> {
        // Messages do not cross regions.
        let is_concerned = |kind: &str| kind == "node" || feature != Feature::ScriptMessages;
        let lacking =
            self.holder_levels(bucket).filter(|(kind, _, level)| *level < feature.level() && is_concerned(kind));
        let (kind, name, level) = lacking.max_by_key(|(.., level)| *level)?;
        Some(match level {
            0 => format!("the {kind} {name} has not said yet which release it runs; bring it back first"),
            _ => format!("the {kind} {name} runs an older release; upgrade it first"),
        })
    }

    /// The level of this cluster, which is the lowest of its members. It is 0 if that is not known.
    pub(crate) fn members_level(&self) -> u32 {
        let levels = self.member_levels().map(|(_, level)| level);
        levels.min().filter(|_| !planted(Bug::GatewayNamesOwnLevel)).unwrap_or(self.settings.level)
    }

    /// The same for another region.
    pub(crate) fn region_level(&self, name: &str) -> u32 {
        let greeted = self.links.of.get(name).and_then(|link| Some(link.greeting.as_ref()?.level));
        let remembered = || Some(self.learned.region(self.regions()?.others.get(name)?.identity?.id).level);
        remembered().filter(|level| *level > 0).or(greeted).unwrap_or(0)
    }

    /// Whether a region of this level could destroy what `bucket` holds.
    pub(crate) fn is_too_old_for(&self, level: u32, bucket: &[u8]) -> bool {
        level < self.learned.level_needed_by(bucket)
    }

    /// Whether the states of `key` must not go to `region` for that reason.
    pub(crate) fn withholds(&self, key: &Key, region: RegionId) -> bool {
        let name = self.regions().and_then(|regions| regions.name_of(region));
        name.is_some_and(|name| self.is_too_old_for(self.region_level(name), &key.bucket_name()))
            && !planted(Bug::SentToOlderRegion)
    }

    /// Whether this node neither hears nor asks `peer`, because its release would destroy what the cluster holds.
    pub(crate) fn is_refused(&self, peer: Incarnation) -> bool {
        let needed = self.level_needed();
        needed > 0
            && !planted(Bug::OlderMemberServes)
            && self.learned.member_level(peer).is_some_and(|level| level < needed)
    }

    /// The level below which a release cannot serve this cluster; 0 if release 0.4.0 can.
    pub(crate) fn level_needed(&self) -> u32 {
        self.learned.level_needed().max(self.layout.as_ref().map_or(0, |layout| layout.level))
    }

    /// Refuses a new state until the layout has the level of the feature that it needs, and asks for that.
    pub(crate) fn check_level(&mut self, needed: Option<Feature>) -> Result<(), Failure> {
        let needed = needed.map_or(0, Feature::level);
        if self.layout.as_ref().is_none_or(|layout| needed <= layout.level) || planted(Bug::LevelNotRecorded) {
            return Ok(());
        }
        self.wanted_level = self.wanted_level.max(needed);
        let why = "the first use of this command changes the layout, which needs a majority of the nodes and waits for a backup";
        Err(Failure::NotReady(why.to_owned()))
    }

    /// The next layout, if a write has asked for a level that all members have.
    pub(crate) fn take_level_proposal(&mut self) -> Option<Layout> {
        let (level, layout) = (std::mem::take(&mut self.wanted_level), self.layout.as_ref()?);
        let is_due = layout.level < level && level <= self.members_level() && self.hold.is_none();
        let mut next = is_due.then(|| layout.successor(self.wall_ms()))??;
        next.raise_level(level);
        Some(next)
    }

    fn member_levels(&self) -> impl Iterator<Item = (&str, u32)> {
        let members = self.layout.iter().flat_map(|layout| &layout.members);
        members.filter(|member| !self.is_refused(member.incarnation)).map(|member| {
            let own = (member.incarnation == self.me()).then_some(self.settings.level);
            let heard = own.or_else(|| self.learned.member_level(member.incarnation));
            (member.name.as_str(), heard.unwrap_or(self.learned.assumed_level()))
        })
    }

    /// Each holder with its kind, its name and its level.
    fn holder_levels(&self, bucket: &[u8]) -> impl Iterator<Item = (&str, &str, u32)> {
        let regions = self.regions().into_iter().flat_map(move |regions| regions.accepted_by(bucket));
        let regions = regions.map(|name| ("region", name.as_str(), self.region_level(name)));
        self.member_levels()
            .map(|(name, level)| ("node", name, level))
            .chain(regions.filter(|_| !planted(Bug::RegionsHoldNothing)))
    }
}
