//! What this node has learned about the other members and regions, and must still know after a restart while they are
//! away. It is not in the layout, because release 0.4.0 could then no longer read that.
//!
//! Invariant: what is learned in a batch is in the commit of that batch.
//! Not here: what the levels allow (`features`), and how facts reach the other members (`cluster/survey`).

use std::collections::{BTreeMap, BTreeSet};

use bytes::{BufMut, Bytes, BytesMut};

use super::Shared;
use super::message::SyncReasons;
use crate::base::buckets::BUCKETS_MAX;
use crate::base::codec::{Malformed, Reader, put_bytes};
use crate::base::id::{ClusterId, Incarnation, RegionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Space, Store, StoreError};
use crate::placement::layout::Greeting;

/// It holds `boot (u32) | list of: member (u64), level (u32) | facts`.
const RECORD: &[u8] = b"learned";
/// Stands for all buckets once too many have needs of their own. No bucket has this name.
const ALL_BUCKETS: &[u8] = b"";
/// How many clusters that other regions have given up are remembered.
const PREDECESSORS_MAX: usize = 256;

/// All that this node has learned. A level of 0 is unknown.
#[derive(Debug, Default)]
pub(crate) struct Learned {
    boot: u32,
    /// The level of each member's last handshake.
    members: BTreeMap<Incarnation, u32>,
    facts: Facts,
    /// The facts that are on disk.
    saved: Facts,
    /// The highest level that any bucket needs.
    level_needed: u32,
    has_new_members: bool,
    may_have_new_facts: bool,
}

/// The part that members pass on to each other. Its bytes have the fields in this order, and later releases may append more.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Facts {
    /// The lowest level of the members when all were last known. It stands in for a member that was never heard.
    level: u32,
    /// For each bucket, the level below which a node would destroy what it has held.
    needs: BTreeMap<Bytes, u32>,
    regions: BTreeMap<RegionId, RegionFacts>,
    refills: BTreeMap<RegionId, Refill>,
    /// The clusters that other regions have given up.
    predecessors: BTreeSet<ClusterId>,
}

/// What is known of a region that was accepted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RegionFacts {
    pub(crate) level: u32,
    /// When a member has first heard that level, by its wall clock.
    pub(crate) level_since_ms: u64,
    pub(crate) syncs: SyncReasons,
}

/// How far another region has come with offering its keys again after a loss of this one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Refill {
    /// The version of the layout that has declared the loss.
    pub(crate) lost_version: u64,
    pub(crate) has_ended: bool,
    /// Until then, the hashes of the names of its nodes that have done their part.
    pub(crate) done: BTreeSet<u64>,
}

impl Learned {
    /// Reads the record, and writes it back with this `boot`. A gap between the boots shows that an older release has
    /// run here. The others have then probably gone back too, so their levels are forgotten.
    pub(crate) fn open(store: &mut dyn Store, boot: u32) -> Result<Learned, StoreError> {
        let Some(bytes) = store.get(Space::Meta, RECORD)? else { return Ok(Learned { boot, ..Learned::default() }) };
        let mut learned = Learned::decode(bytes).map_err(|_| StoreError("damaged record of levels".to_owned()))?;
        if std::mem::replace(&mut learned.boot, boot).saturating_add(1) != boot || planted(Bug::LevelsForgotten) {
            (learned.members, learned.facts.level) = (BTreeMap::new(), 0);
            learned.facts.regions.values_mut().for_each(|region| region.level = 0);
        }
        learned.write(store);
        Ok(learned)
    }

    /// A peer has shaken hands.
    pub(crate) fn hear_member(&mut self, member: Incarnation, level: u32) {
        self.has_new_members |= self.members.insert(member, level) != Some(level);
    }

    /// Takes what a region, a member or an operator says about a region.
    pub(crate) fn hear_region(&mut self, region: RegionId, heard: RegionFacts) {
        let known = self.facts.regions.entry(region).or_default();
        if heard.level > 0 && (known.level == 0 || heard.level_since_ms > known.level_since_ms) {
            (known.level, known.level_since_ms) = (heard.level, heard.level_since_ms);
        }
        known.syncs.lost_version = known.syncs.lost_version.max(heard.syncs.lost_version);
        known.syncs.asked_ms = known.syncs.asked_ms.max(heard.syncs.asked_ms);
        self.may_have_new_facts = true;
    }

    /// Takes what a region says of itself now.
    pub(crate) fn hear_greeting(&mut self, greeting: &Greeting, wall_ms: u64) {
        let (Greeting { identity, level, syncs, .. }, known) = (greeting, self.region(greeting.identity.id));
        let level_since_ms =
            if *level == known.level { 0 } else { wall_ms.max(known.level_since_ms.saturating_add(1)) };
        self.hear_region(identity.id, RegionFacts { level: *level, level_since_ms, syncs: *syncs });
        self.hear_predecessors(&greeting.predecessors);
    }

    /// Returns how many nodes of `region` are known to have done their part.
    pub(crate) fn hear_refill(&mut self, region: RegionId, heard: Refill) -> usize {
        let known = self.facts.refills.entry(region).or_default();
        if (heard.lost_version, heard.has_ended) > (known.lost_version, known.has_ended) {
            *known = heard;
        } else if heard.lost_version == known.lost_version && !known.has_ended {
            known.done.extend(heard.done);
        }
        self.may_have_new_facts = true;
        known.done.len()
    }

    /// Whether `region` has offered all its keys again since the loss in this version.
    pub(crate) fn is_refilled(&self, region: RegionId, lost_version: u64) -> bool {
        lost_version == 0
            || self.facts.refills.get(&region).is_some_and(|it| it.has_ended && it.lost_version >= lost_version)
    }

    fn hear_predecessors(&mut self, clusters: &BTreeSet<ClusterId>) {
        let known = &mut self.facts.predecessors;
        let room = PREDECESSORS_MAX.saturating_sub(known.len());
        known.extend(clusters.difference(known).take(room).copied().collect::<Vec<_>>());
        self.may_have_new_facts = true;
    }

    /// `bucket` holds a state that a node below `level` would destroy.
    pub(crate) fn need(&mut self, bucket: &[u8], level: u32) {
        if self.level_needed_by(bucket) < level {
            let name = if self.facts.needs.len() < BUCKETS_MAX { bucket } else { ALL_BUCKETS };
            self.facts.needs.insert(Bytes::copy_from_slice(name), level);
            (self.level_needed, self.may_have_new_facts) = (self.level_needed.max(level), true);
        }
    }

    pub(crate) fn level_needed(&self) -> u32 {
        self.level_needed
    }

    pub(crate) fn level_needed_by(&self, bucket: &[u8]) -> u32 {
        self.facts.needs.get(bucket).max(self.facts.needs.get(ALL_BUCKETS)).copied().unwrap_or(0)
    }

    /// The level of a member's last handshake with this node, in any boot.
    pub(super) fn member_level(&self, member: Incarnation) -> Option<u32> {
        self.members.get(&member).copied()
    }

    pub(super) fn assumed_level(&self) -> u32 {
        self.facts.level
    }

    pub(crate) fn region(&self, region: RegionId) -> RegionFacts {
        self.facts.regions.get(&region).copied().unwrap_or_default()
    }

    pub(crate) fn predecessors(&self) -> impl Iterator<Item = ClusterId> {
        self.facts.predecessors.iter().copied()
    }

    /// What a survey carries.
    pub(crate) fn encode_facts(&self) -> Bytes {
        let mut out = BytesMut::new();
        self.facts.write(&mut out);
        out.freeze()
    }

    fn write(&mut self, store: &mut dyn Store) {
        let mut out = BytesMut::new();
        out.put_u32(self.boot);
        out.put_u32(self.members.len() as u32);
        for (member, level) in &self.members {
            out.put_u64(member.0);
            out.put_u32(*level);
        }
        self.facts.write(&mut out);
        store.put(Space::Meta, Bytes::from_static(RECORD), out.freeze());
        self.saved.clone_from(&self.facts);
    }

    fn decode(bytes: Bytes) -> Result<Learned, Malformed> {
        let mut r = Reader::new(bytes);
        let boot = r.u32()?;
        let members = (0..r.count(12)?).map(|_| Ok((Incarnation(r.u64()?), r.u32()?))).collect::<Result<_, _>>()?;
        let facts = Facts::read(&mut r)?;
        let level_needed = facts.needs.values().copied().max().unwrap_or(0);
        Ok(Learned { boot, members, facts, level_needed, ..Learned::default() })
    }
}

impl Shared {
    /// Takes the facts of another member. What this node hears for itself counts more.
    pub(crate) fn learn_facts(&mut self, bytes: Bytes) -> Result<(), Malformed> {
        let Facts { level, needs, regions, refills, predecessors } = Facts::read(&mut Reader::new(bytes))?;
        self.learned.facts.level = self.learned.facts.level.max(level);
        needs.iter().for_each(|(bucket, level)| self.learned.need(bucket, *level));
        for (region, heard) in regions {
            let known = self.learned.region(region).level;
            let level = if known > 0 && self.live_link(region).is_some() { 0 } else { heard.level };
            let level = if planted(Bug::HigherLevelWins) { level.max(known) } else { level };
            self.learned.hear_region(region, RegionFacts { level, ..heard });
        }
        for (region, heard) in refills {
            self.learned.hear_refill(region, heard);
        }
        self.learned.hear_predecessors(&predecessors);
        Ok(())
    }

    /// Writes what has changed, in the open batch. Returns whether there are new facts for the other members.
    pub(crate) fn save_learned(&mut self, store: &mut dyn Store) -> bool {
        let Shared { learned, peers, layout: Some(layout), settings, .. } = self else { return false };
        let has_new_members = std::mem::take(&mut learned.has_new_members);
        if !std::mem::take(&mut learned.may_have_new_facts) && !has_new_members {
            return false;
        }
        learned.members.retain(|member, _| layout.member(*member).is_some() || peers.is_linked(*member));
        learned.facts.regions.retain(|region, _| layout.regions.name_of(*region).is_some());
        learned.facts.refills.retain(|region, _| layout.regions.name_of(*region).is_some());
        let mut others = layout.members.iter().filter(|member| member.incarnation != settings.incarnation);
        let lowest = others.try_fold(settings.level, |low, it| Some(low.min(learned.member_level(it.incarnation)?)));
        learned.facts.level = lowest.unwrap_or(learned.facts.level).max(learned.level_needed);
        let has_new_facts = learned.facts != learned.saved;
        if has_new_facts || has_new_members {
            learned.write(store);
        }
        has_new_facts
    }
}

impl Facts {
    fn write(&self, out: &mut BytesMut) {
        out.put_u32(self.level);
        out.put_u32(self.needs.len() as u32);
        for (bucket, level) in &self.needs {
            put_bytes(out, bucket);
            out.put_u32(*level);
        }
        out.put_u32(self.regions.len() as u32);
        for (region, RegionFacts { level, level_since_ms, syncs }) in &self.regions {
            out.put_u64(region.0);
            out.put_u32(*level);
            out.put_u64(*level_since_ms);
            out.put_u64(syncs.lost_version);
            out.put_u64(syncs.asked_ms);
        }
        out.put_u32(self.refills.len() as u32);
        for (region, Refill { lost_version, has_ended, done }) in &self.refills {
            out.put_u64(region.0);
            out.put_u64(*lost_version);
            out.put_u8((*has_ended).into());
            out.put_u32(done.len() as u32);
            done.iter().for_each(|node| out.put_u64(*node));
        }
        out.put_u32(self.predecessors.len() as u32);
        self.predecessors.iter().for_each(|cluster| out.put_u128(cluster.0));
    }

    fn read(r: &mut Reader) -> Result<Facts, Malformed> {
        let mut facts = Facts { level: r.u32()?, ..Facts::default() };
        for _ in 0..r.count(8)? {
            facts.needs.insert(r.bytes()?, r.u32()?);
        }
        for _ in 0..r.count(36)? {
            let (region, level, level_since_ms) = (RegionId(r.u64()?), r.u32()?, r.u64()?);
            let syncs = SyncReasons { lost_version: r.u64()?, asked_ms: r.u64()? };
            facts.regions.insert(region, RegionFacts { level, level_since_ms, syncs });
        }
        for _ in 0..r.count(21)? {
            let (region, lost_version, has_ended) = (RegionId(r.u64()?), r.u64()?, r.flag()?);
            let done = (0..r.count(8)?).map(|_| r.u64()).collect::<Result<_, _>>()?;
            facts.refills.insert(region, Refill { lost_version, has_ended, done });
        }
        for _ in 0..r.count(16)? {
            facts.predecessors.insert(ClusterId(r.u128()?));
        }
        Ok(facts)
    }
}
