//! The clusters of a world, each with its judge. Machines are numbered across all clusters.
//! Only runs with regions have more than one.

use bytes::Bytes;
use driftkv_core::buckets::Conflicts;
use driftkv_core::causality::Context;
use driftkv_core::config::{ClusterConfig, Mode};
use driftkv_core::effect::{AdminRequest, Input};
use driftkv_core::id::{ClusterId, Key};
use driftkv_core::layout::Layout;
use driftkv_core::time::Time;

use super::machine::Machine;
use super::{BOOTSTRAP, PARTITIONS, World, member};
use crate::facts::Facts;
use crate::invariants::{Breach, Invariant, Judge};

/// The ids that clusters can have. Where a run begins in this list depends on its seed.
const IDS: [ClusterId; 6] = [ClusterId(77), ClusterId(31), ClusterId(95), ClusterId(12), ClusterId(58), ClusterId(40)];

/// One cluster.
pub struct Cluster {
    /// Observes every event of its nodes and checks the invariants.
    pub judge: Judge,
    /// What tells it from the other clusters of the world.
    pub region: Region,
    /// Whether its operator counts on it. All clusters that are wanted at the end must agree.
    pub is_wanted: bool,
}

/// The settings in which the clusters of a world differ, besides their sizes and quorums.
#[derive(Clone, Copy, Debug, Default)]
pub struct Region {
    /// The region that the cluster takes itself for.
    pub name: &'static str,
    /// By how much its clocks are ahead at their start.
    pub skew_ms: u64,
    /// How it treats concurrent puts in the shared bucket.
    pub conflicts: Conflicts,
}

/// Reads the context in a token of any cluster.
pub fn context_in(token: &Bytes, key: &Key) -> Option<Context> {
    IDS.into_iter().find_map(|id| Context::from_token(token, id, key).ok())
}

/// The cluster that has given a token, unless that is empty.
pub fn issuer_of(token: &Bytes, key: &Key) -> Option<ClusterId> {
    IDS.into_iter().find(|id| !token.is_empty() && Context::from_token(token, *id, key).is_ok())
}

impl World {
    /// Starts the nodes of an empty cluster in three zones, and sends each the bootstrap.
    pub fn add_cluster(&mut self, config: ClusterConfig, region: Region) -> usize {
        let nodes = self.count()..self.count() + config.replicas as usize;
        let id = IDS[(self.seed as usize % IDS.len() + self.clusters.len()) % IDS.len()];
        let layout = Layout::first(id, PARTITIONS, config.replication_factor, nodes.clone().map(member).collect());
        let layout = layout.expect("a valid layout").in_mode(config.mode).expect("with a leader, all own all keys");
        let cluster = self.add_judge(layout.clone(), config, region);
        self.note(|| format!("cluster {cluster} has the nodes {nodes:?}, N={}, {region:?}", config.replication_factor));
        for node in nodes {
            self.install(cluster, Machine { is_old: node < self.tuning.old_nodes, ..Machine::default() });
            self.input(node, Input::Admin { token: BOOTSTRAP, request: AdminRequest::Bootstrap(layout.clone()) });
        }
        cluster
    }

    /// Adds a cluster that has no machines yet, and will be restored from a backup of `original`.
    pub fn add_copy_of(&mut self, original: usize) -> usize {
        let Cluster { judge: Judge { facts, .. }, region, .. } = &self.clusters[original];
        let layouts = facts.layouts.clone();
        let copy = self.add_judge(facts.layout.clone(), facts.config, *region);
        (self.clusters[copy].judge.facts.layouts, self.clusters[copy].is_wanted) = (layouts, false);
        self.oracle.linked(copy, &[original]);
        copy
    }

    fn add_judge(&mut self, layout: Layout, config: ClusterConfig, region: Region) -> usize {
        let mut judge = Judge::new(layout, config, self.only);
        judge.is_reaping = self.tuning.reaps;
        if self.tuning.makes_room {
            judge.ignore_states();
        }
        match self.tuning.maps.filter(|_| config.mode == Mode::Leaderless) {
            Some(maps) if maps.serves_redis => judge.watch_redis(),
            Some(maps) => judge.watch_values(if self.tuning.reaps { maps.reap_after_ms } else { u64::MAX }),
            None => {}
        }
        if let Some(first) = self.clusters.first() {
            judge.facts.inherit_puts(&first.judge.facts);
        }
        self.clusters.push(Cluster { judge, region, is_wanted: true });
        self.clusters.len() - 1
    }

    /// The judge of the first cluster, which is the only one in runs without regions.
    pub fn judge(&self) -> &Judge {
        &self.clusters[0].judge
    }

    /// The same judge, to tell it something.
    pub fn judge_mut(&mut self) -> &mut Judge {
        &mut self.clusters[0].judge
    }

    /// What that judge has seen.
    pub fn facts(&self) -> &Facts {
        &self.judge().facts
    }

    /// The judge of the cluster of `node`.
    pub fn judge_of(&self, node: usize) -> &Judge {
        &self.clusters[self.cluster_of(node)].judge
    }

    /// The same judge, to tell it something.
    pub fn judge_of_mut(&mut self, node: usize) -> &mut Judge {
        &mut self.clusters[self.machines[node].cluster].judge
    }

    /// Records a violation that a client or a script has seen.
    pub fn breach(&mut self, invariant: Invariant, what: String) {
        self.judge_mut().breach(invariant, what);
    }

    /// All violations so far.
    pub fn breaches(&self) -> impl Iterator<Item = &Breach> {
        self.clusters.iter().flat_map(|cluster| &cluster.judge.breaches).chain(&self.oracle.breaches)
    }

    /// Whether all invariants have held so far.
    pub fn is_sound(&self) -> bool {
        self.breaches().next().is_none()
    }

    /// The cluster of a machine.
    pub fn cluster_of(&self, node: usize) -> usize {
        self.machines[node].cluster
    }

    /// The clusters that their operators count on.
    pub fn wanted(&self) -> Vec<usize> {
        (0..self.clusters.len()).filter(|cluster| self.clusters[*cluster].is_wanted).collect()
    }

    /// The newest layout that any node of a cluster has adopted.
    pub fn layout(&self, cluster: usize) -> &Layout {
        &self.clusters[cluster].judge.facts.layout
    }

    /// What the fastest clock of a cluster shows.
    pub fn fastest_clock(&self, cluster: usize) -> Time {
        let machines = self.machines.iter().filter(|machine| machine.cluster == cluster);
        machines.map(|machine| machine.clock.read(self.now)).max().unwrap_or(self.now)
    }
}
