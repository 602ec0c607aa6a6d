//! The other regions of a cluster, and the buckets that it shares with them. They are in the layout, because all
//! members must agree on whom reaping waits for. See `docs/design.md`, Regions.
//!
//! Invariants: a link ends only when its region is given up, and that cluster is never accepted again. A region has
//! an identity exactly if some bucket has accepted it.
//! Not here: how a declared region becomes a linked one (`regions/joining`).

mod joining;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use twox_hash::XxHash3_64;

use crate::base::buckets::BUCKETS_MAX;
use crate::base::id::{ClusterId, RegionId};
use crate::base::planted::{Bug, planted};
use crate::base::regions::{Declaration, REGIONS_MAX, RegionError, SHARERS_MAX};
pub use joining::{GreetedBucket, Greeting, SyncReasons};

/// How many regions that were given up a layout remembers.
const GONE_MAX: usize = 256;

/// All that a layout says about regions. By default it says nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Regions {
    /// The name of this region; empty if it has never declared one.
    pub name: String,
    /// What tells this cluster from a restored copy of it, which has the same cluster id.
    pub id: RegionId,
    /// Whether the cluster was restored from a backup. It may then hold values whose tombstones are reaped elsewhere.
    pub is_restored: bool,
    /// The other regions, by name.
    pub others: BTreeMap<String, Region>,
    /// The buckets that are shared, are to be, or once were.
    pub buckets: BTreeMap<String, Sharing>,
    /// The regions that were given up, the earliest first.
    pub gone: Vec<(String, Identity)>,
}

/// Another region.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Region {
    /// The `host:port` at which its nodes answer.
    pub address: String,
    /// The cluster that was accepted under its name.
    pub identity: Option<Identity>,
}

/// The cluster of a region.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// What people and contexts call it.
    pub cluster: ClusterId,
    /// What regions call it.
    pub id: RegionId,
}

/// With whom one bucket is shared.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sharing {
    /// Whether the bucket has ever been linked to a region.
    pub has_begun: bool,
    /// The other regions, by name.
    pub stages: BTreeMap<String, Stage>,
}

/// How far a bucket has come with another region.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// An operator wants it.
    Declared,
    /// A cluster has answered that may join. Nothing is exchanged yet, and nothing waits for it.
    Accepted,
    /// States are exchanged, and reaping waits for it.
    Linked,
}

impl Regions {
    /// Whether the cluster has never declared a region.
    pub fn is_empty(&self) -> bool {
        self.name.is_empty()
    }

    /// The regions with which `bucket` is exchanged.
    pub fn partners_of(&self, bucket: &[u8]) -> impl Iterator<Item = Identity> + use<'_> {
        let stages = self.sharing(bucket).into_iter().flat_map(|sharing| &sharing.stages);
        stages.filter(|(_, stage)| **stage == Stage::Linked).filter_map(|(name, _)| self.others.get(name)?.identity)
    }

    /// The names of the regions that have the states of `bucket`, or may get them at any moment.
    pub(crate) fn accepted_by(&self, bucket: &[u8]) -> impl Iterator<Item = &String> + use<'_> {
        let stages = self.sharing(bucket).into_iter().flat_map(|sharing| &sharing.stages);
        stages.filter(|(_, stage)| **stage >= Stage::Accepted).map(|(name, _)| name)
    }

    /// The buckets that are exchanged with the region `name`.
    pub fn buckets_of<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a String> {
        let linked = self.buckets.iter().filter(move |(_, sharing)| sharing.stages.get(name) == Some(&Stage::Linked));
        linked.map(|(bucket, _)| bucket)
    }

    /// Whether a bucket is declared with the region `name`, and not exchanged yet.
    pub(crate) fn is_linking(&self, name: &str) -> bool {
        self.buckets.values().filter_map(|sharing| sharing.stages.get(name)).any(|stage| *stage < Stage::Linked)
    }

    /// The regions with which any bucket is exchanged.
    pub fn partners(&self) -> impl Iterator<Item = (&String, RegionId)> {
        let linked = self.others.iter().filter(|(name, _)| self.buckets_of(name).next().is_some());
        linked.filter_map(|(name, region)| Some((name, region.identity?.id)))
    }

    /// The name under which a region was accepted.
    pub fn name_of(&self, id: RegionId) -> Option<&String> {
        let mut others = self.others.iter();
        others.find(|(_, region)| region.identity.is_some_and(|identity| identity.id == id)).map(|(name, _)| name)
    }

    /// The other clusters whose contexts are valid in `bucket`. Clients still hold those of a region that is lost.
    pub fn clusters_of(&self, bucket: &[u8]) -> impl Iterator<Item = ClusterId> + use<'_> {
        let has_begun = self.has_begun(bucket);
        let gone = self.gone.iter().rev().filter(move |_| has_begun).map(|(_, identity)| *identity);
        self.partners_of(bucket).chain(gone).map(|identity| identity.cluster)
    }

    /// Whether `bucket` has ever been exchanged.
    pub(crate) fn has_begun(&self, bucket: &[u8]) -> bool {
        self.sharing(bucket).is_some_and(|sharing| sharing.has_begun)
    }

    /// A hash of all regions that exchange `bucket`, with this one.
    pub fn sharers_hash(&self, bucket: &[u8]) -> u64 {
        let mut ids: Vec<u64> = self.partners_of(bucket).map(|partner| partner.id.0).chain([self.id.0]).collect();
        ids.sort_unstable();
        XxHash3_64::oneshot(&ids.into_iter().flat_map(u64::to_be_bytes).collect::<Vec<_>>())
    }

    fn sharing(&self, bucket: &[u8]) -> Option<&Sharing> {
        if self.buckets.is_empty() { None } else { self.buckets.get(std::str::from_utf8(bucket).ok()?) }
    }

    /// Whether this region has never had the states of others for a bucket.
    fn is_newcomer(&self, sharing: &Sharing) -> bool {
        !(sharing.has_begun || self.is_restored) || planted(Bug::OldRegionJoins)
    }

    /// From this stage on, a region stays with the bucket until it is given up. Only a newcomer knows that a region
    /// which it has accepted cannot have begun to rely on it.
    pub fn committed_from(&self, sharing: &Sharing) -> Stage {
        if self.is_newcomer(sharing) { Stage::Linked } else { Stage::Accepted }
    }

    /// Replaces the declaration. `id` becomes that of this region if it has none yet.
    /// Errors: a sentence for the operator.
    pub(super) fn declare(&mut self, declared: &Declaration, id: RegionId) -> Result<(), String> {
        if self.is_empty() {
            self.id = id;
        } else if self.name != declared.name && self.others.values().any(|region| region.identity.is_some()) {
            let (old, new) = (&self.name, &declared.name);
            return Err(format!("other regions know this one as {old}, so it cannot be called {new}; keep its name"));
        }
        self.name.clone_from(&declared.name);
        for (bucket, mut sharing) in std::mem::take(&mut self.buckets) {
            let least_kept = self.committed_from(&sharing);
            let is_declared = |name: &String| declared.buckets.get(&bucket).is_some_and(|names| names.contains(name));
            sharing.stages.retain(|name, stage| *stage >= least_kept || is_declared(name));
            self.buckets.extend((sharing != Sharing::default()).then_some((bucket, sharing)));
        }
        for (bucket, name) in declared.buckets.iter().flat_map(|(bucket, names)| names.iter().map(move |n| (bucket, n)))
        {
            self.buckets.entry(bucket.clone()).or_default().stages.entry(name.clone()).or_insert(Stage::Declared);
        }
        for (name, address) in &declared.addresses {
            let identity = self.others.get(name).and_then(|region| region.identity);
            self.others.insert(name.clone(), Region { address: address.clone(), identity });
        }
        for (name, region) in &mut self.others {
            let is_accepted = |sharing: &Sharing| sharing.stages.get(name) >= Some(&Stage::Accepted);
            region.identity.take_if(|_| !self.buckets.values().any(is_accepted));
        }
        self.others.retain(|name, region| region.identity.is_some() || declared.addresses.contains_key(name));
        self.check_sizes().map_err(|error| format!("{error}, with those that are shared already"))
    }

    fn check_sizes(&self) -> Result<(), RegionError> {
        if let Some((bucket, _)) = self.buckets.iter().find(|(_, sharing)| sharing.stages.len() >= SHARERS_MAX) {
            return Err(RegionError::TooManySharers(bucket.clone()));
        }
        if self.others.len() > REGIONS_MAX {
            return Err(RegionError::TooManyRegions(self.others.len()));
        }
        if self.buckets.len() > BUCKETS_MAX { Err(RegionError::TooManyBuckets(self.buckets.len())) } else { Ok(()) }
    }

    /// Gives a cluster up for good. Its name is then free for a new one.
    /// Errors: a sentence for the operator.
    pub(super) fn give_up(&mut self, cluster: ClusterId) -> Result<(), String> {
        let is_it = |region: &Region| region.identity.is_some_and(|identity| identity.cluster == cluster);
        match self.others.iter().find(|(_, region)| is_it(region)).map(|(name, _)| name.clone()) {
            Some(name) => self.end_links(&name),
            None if self.gone.iter().any(|(_, identity)| identity.cluster == cluster) => {}
            None => {
                return Err(format!(
                    "no region of this cluster has the cluster id {cluster}; `driftkv region status` shows their ids"
                ));
            }
        }
        Ok(())
    }

    fn end_links(&mut self, name: &str) {
        let Some(identity) = self.others.get_mut(name).and_then(|region| region.identity.take()) else { return };
        self.gone.push((name.to_owned(), identity));
        self.gone.drain(..self.gone.len().saturating_sub(GONE_MAX));
        let stages = self.buckets.values_mut().filter_map(|sharing| sharing.stages.get_mut(name));
        stages.for_each(|stage| *stage = Stage::Declared);
    }

    /// The regions of a restored copy, which has given all others up. `id` becomes its own.
    pub(super) fn restored(&self, id: RegionId) -> Regions {
        let mut next = self.clone();
        if self.is_empty() || planted(Bug::RestoreKeepsLinks) {
            return next;
        }
        self.others.keys().for_each(|name| next.end_links(name));
        (next.id, next.is_restored) = (id, !planted(Bug::RestoredIsNewcomer));
        next.buckets.values_mut().for_each(|sharing| sharing.has_begun &= !planted(Bug::RestoredIsNewcomer));
        next
    }
}
