//! How a declared region becomes a linked one. Each region decides alone, by the greetings with which the others
//! answer it, so a caller can change nothing.
//!
//! 1. A *newcomer* has never exchanged the bucket. It accepts whoever answers under a declared name.
//! 2. Any other region accepts only a newcomer that has accepted it. Two clusters that have reaped apart would revive
//!    values and count twice.
//! 3. A newcomer links all its regions at once, when they have all accepted the same clusters. Otherwise it could be
//!    left joined to one and refused by another.
//! 4. The others link it when they see that. Until then it costs them nothing.

use std::collections::{BTreeMap, BTreeSet};

use super::{Identity, Regions, Sharing, Stage};
use crate::base::config::Limits;
use crate::base::id::{ClusterId, RegionId};
use crate::base::planted::{Bug, planted};
use crate::placement::layout::Cache;

/// What a region says about itself to another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Greeting {
    /// Its name; empty if it has none.
    pub name: String,
    /// Its cluster.
    pub identity: Identity,
    /// The longest key that it takes.
    pub key_bytes_max: u32,
    /// The largest value that it takes.
    pub value_bytes_max: u32,
    /// How long it leaves a key unchanged before it reaps it.
    pub reap_after_ms: u64,
    /// Whether it has given the caller up.
    pub has_given_up: bool,
    /// Whether the node that answers has no old backlog for the caller, and nothing keeps its region from reaping.
    pub is_current: bool,
    /// The buckets that it declares with the caller's name.
    pub buckets: BTreeMap<String, GreetedBucket>,
    /// The lowest protocol level of its members; 0 if the node that answers does not know it.
    pub level: u32,
    /// The wall clock of that node, unless its release does not say.
    pub wall_ms: Option<u64>,
    /// Why it wants all shared keys offered again.
    pub syncs: SyncReasons,
    /// The clusters that it or its partners have given up. Clients may still hold their contexts.
    pub predecessors: BTreeSet<ClusterId>,
    /// The names of some members that keep it from reaping.
    pub reap_blockers: Vec<String>,
    /// Those of `buckets` that evict, or once did.
    pub caches: BTreeMap<String, Cache>,
}

/// Both numbers only grow. A node that learns of a greater one begins full syncs to that region.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SyncReasons {
    /// The last version of that region's layout that has declared a member lost.
    pub lost_version: u64,
    /// When either of the two regions has last asked for a full sync, in milliseconds since 1970.
    pub asked_ms: u64,
}

/// What a region says about one bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GreetedBucket {
    /// Whether it has never exchanged the bucket.
    pub is_newcomer: bool,
    /// Whether it exchanges the bucket with the caller.
    pub is_linked: bool,
    /// All regions of the bucket, with the greeter itself. Those that it has not accepted have no id.
    pub regions: BTreeMap<String, Option<RegionId>>,
}

impl Regions {
    /// The buckets for a greeting to the region `caller`.
    pub(crate) fn greeted_buckets(&self, caller: &str) -> BTreeMap<String, GreetedBucket> {
        let greeted = |(bucket, sharing): (&String, &Sharing)| {
            let (is_newcomer, is_linked) = (self.is_newcomer(sharing), *sharing.stages.get(caller)? == Stage::Linked);
            Some((bucket.clone(), GreetedBucket { is_newcomer, is_linked, regions: self.sharers(sharing) }))
        };
        self.buckets.iter().filter_map(greeted).collect()
    }

    fn sharers(&self, sharing: &Sharing) -> BTreeMap<String, Option<RegionId>> {
        let id_of = |name: &String| Some(self.others.get(name)?.identity?.id);
        let others =
            sharing.stages.iter().map(|(name, stage)| (name, id_of(name).filter(|_| *stage > Stage::Declared)));
        others.chain([(&self.name, Some(self.id))]).map(|(name, id)| (name.clone(), id)).collect()
    }

    /// Why nothing may be exchanged with the cluster that answers for the region `name`, and what to do.
    pub(crate) fn objection(&self, own: ClusterId, limits: &Limits, name: &str, greeting: &Greeting) -> Option<String> {
        let (me, cluster, region) = (&self.name, greeting.identity.cluster, self.others.get(name)?);
        let address = &region.address;
        let has_cluster = |identity: &Identity| identity.cluster == cluster;
        let is_another_me =
            |bucket: &GreetedBucket| bucket.regions.get(me).is_some_and(|id| id.is_some_and(|id| id != self.id));
        Some(if cluster == own {
            format!("{address} leads to this cluster itself, or to a restored copy of it; correct the address")
        } else if greeting.name.is_empty() {
            format!("the cluster at {address} has no region name; declare it as {name} there, or correct the address")
        } else if greeting.name != name {
            format!("the cluster at {address} is the region {:.32}, not {name}; correct the address", greeting.name)
        } else if self.gone.iter().any(|(_, identity)| has_cluster(identity)) {
            match self.is_restored {
                true => format!(
                    "this cluster was restored from a backup, which ends all sharing with the cluster {cluster}; {name} still runs and may have newer data, so keep it, export what only this cluster has, and replace this one by a new, empty cluster"
                ),
                false => format!(
                    "this region has given up the cluster {cluster}; only a new, empty cluster can become {name}"
                ),
            }
        } else if let Some(known) = region.identity.filter(|known| *known != greeting.identity) {
            let other =
                if has_cluster(&known) { "a restored copy of it".to_owned() } else { format!("the cluster {cluster}") };
            let then = if has_cluster(&known) { " and replace that copy by a new, empty cluster" } else { "" };
            format!(
                "{name} is the cluster {}, but {address} leads to {other}; correct the address, or give {name} up{then}",
                known.cluster
            )
        } else if self.others.iter().any(|(other, it)| other != name && it.identity.as_ref().is_some_and(has_cluster)) {
            format!("the cluster {cluster} at {address} is a copy of another region; {name} needs a cluster of its own")
        } else if greeting.has_given_up {
            format!(
                "{name} has given this region up, so what is written here stays here; export that and replace this cluster by a new, empty one, or give {name} up too"
            )
        } else if greeting.buckets.values().any(is_another_me) {
            format!("{name} knows another cluster as {me}; if that one is lost, give it up there")
        } else if (greeting.key_bytes_max, greeting.value_bytes_max) != (limits.key_bytes_max, limits.value_bytes_max) {
            format!(
                "{name} takes keys of {} bytes and values of {}, and this region takes {} and {}; give both the same limits",
                greeting.key_bytes_max, greeting.value_bytes_max, limits.key_bytes_max, limits.value_bytes_max
            )
        } else {
            return None;
        })
    }

    /// What these greetings, against which there is no objection, allow.
    pub(crate) fn joined(&self, greetings: &BTreeMap<&str, &Greeting>) -> Regions {
        let mut next = self.clone();
        for (bucket, sharing) in &self.buckets {
            let greeted =
                |name: &String| greetings.get(name.as_str()).and_then(|it| Some((*it, it.buckets.get(bucket)?)));
            let agrees = |name| greeted(name).is_some_and(|(_, theirs)| self.names_the_same(sharing, theirs));
            let is_agreed = sharing.stages.keys().all(agrees) || planted(Bug::NewcomerStartsEarly);
            for (name, stage) in &sharing.stages {
                let Some((greeting, theirs)) = greeted(name) else { continue };
                let knows_us = theirs.regions.get(&self.name) == Some(&Some(self.id));
                let reached = match (stage, self.is_newcomer(sharing)) {
                    (Stage::Declared, true) => Stage::Accepted,
                    (Stage::Declared, false) if theirs.is_newcomer && knows_us => Stage::Accepted,
                    (Stage::Accepted, true) if is_agreed && knows_us => Stage::Linked,
                    (Stage::Accepted, false) if theirs.is_linked && knows_us => Stage::Linked,
                    _ => continue,
                };
                next.others.entry(name.clone()).and_modify(|region| region.identity = Some(greeting.identity));
                let advanced = next.buckets.entry(bucket.clone()).or_default();
                advanced.stages.insert(name.clone(), reached);
                advanced.has_begun |= reached == Stage::Linked;
            }
        }
        next
    }

    /// Whether both have accepted the same clusters. What a region that has begun only declares does not count,
    /// because it may wait for the successor of a lost region for ever.
    fn names_the_same(&self, sharing: &Sharing, theirs: &GreetedBucket) -> bool {
        let (ours, counted) =
            (self.sharers(sharing), theirs.regions.iter().filter(|(_, id)| theirs.is_newcomer || id.is_some()));
        ours.values().all(Option::is_some) && counted.eq(&ours)
    }

    /// Why a bucket is not exchanged with the region `name`, or cannot be reaped, although it answers with `greeting`.
    pub(crate) fn obstacle(&self, name: &str, greeting: &Greeting) -> Option<String> {
        self.buckets.iter().find_map(|(bucket, sharing)| {
            let (stage, me) = (*sharing.stages.get(name)?, &self.name);
            let Some(theirs) = greeting.buckets.get(bucket) else {
                return Some(format!("{name} does not share the bucket {bucket} with {me}; declare that there too"));
            };
            let (ours, is_newcomer) = (self.sharers(sharing), self.is_newcomer(sharing));
            if stage == Stage::Declared && !is_newcomer && !theirs.is_newcomer {
                return Some(format!(
                    "{name} and {me} have both shared the bucket {bucket} before, or were restored, so deleted values could return; export the one with the older data, and replace it by a new, empty cluster"
                ));
            }
            let is_linked = stage == Stage::Linked && theirs.is_linked;
            let list = |regions: &BTreeMap<String, Option<RegionId>>| {
                let counted = regions.iter().filter(|(_, id)| id.is_some() || !is_linked);
                counted.map(|(name, _)| format!("{name:.32}")).collect::<Vec<_>>().join(", ")
            };
            let (here, there) = (list(&ours), list(&theirs.regions));
            let effect = if is_linked { "its deleted keys stay until" } else { "it is exchanged when" };
            (here != there).then(|| {
                format!("the regions of the bucket {bucket} are {here} here and {there} in {name}; {effect} all name the same")
            })
        })
    }
}
