//! Which clusters share their bucket, and what the oracle for regions is shown of their disks.
//! Not here: the streams between them (`wan`).

use driftkv_core::effect::Status;
use driftkv_core::layout::Layout;
use driftkv_core::node::Node;
use driftkv_core::time::Time;

use super::buckets::BUCKET;
use super::disk::Write;
use super::{World, incarnation};
use crate::facts::layout_in;
use crate::invariants::regions::Site;

/// So long after a layout was proposed, no order to reap from before it is on its way.
const LINKED_MS: u64 = 1_000;

/// What differs in runs with regions. It is the same in all of their clusters.
#[derive(Clone, Copy, Debug)]
pub struct RegionTuning {
    /// The least time from one region to another.
    pub delay_ms: u64,
    /// How long a key must be unchanged before it is reaped.
    pub reap_after_ms: u64,
    /// How many keys a backlog holds.
    pub pending_keys_max: usize,
    /// The time between two full syncs.
    pub full_sync_interval_ms: u64,
    /// The quota of the shared bucket, and that of [`UNSHARED`](super::buckets::UNSHARED).
    pub keys_max: Option<u64>,
}

impl World {
    /// Whether the run has regions.
    pub fn has_regions(&self) -> bool {
        self.tuning.regions.is_some()
    }

    pub(super) fn has_region_oracle(&self) -> bool {
        self.has_regions() && !self.tuning.makes_room
    }

    /// Whether the run evicts or reclaims.
    pub fn makes_room(&self) -> bool {
        self.tuning.makes_room
    }

    /// The settings with which the nodes of all regions start next.
    pub fn region_tuning(&mut self) -> &mut RegionTuning {
        self.tuning.regions.as_mut().expect("the run has regions")
    }

    /// What a node that runs reports.
    pub fn status(&self, node: usize) -> Status {
        self.machines[node].node.as_ref().expect("the node runs").status()
    }

    /// The clusters with which the shared bucket is exchanged under this layout.
    pub fn partners(&self, layout: &Layout) -> Vec<usize> {
        let place = |id| (0..self.clusters.len()).find(|cluster| self.layout(*cluster).regions.id == id);
        layout.regions.partners_of(BUCKET.as_bytes()).filter_map(|partner| place(partner.id)).collect()
    }

    /// Whether all members of all wanted clusters have linked each other.
    pub fn is_linked(&self) -> bool {
        let mut layouts = self.members().into_iter().filter(|node| self.is_up(*node)).map(|node| self.layout_of(node));
        layouts.all(|layout| layout.is_some_and(|layout| self.partners(layout).len() + 1 == self.wanted().len()))
    }

    /// Shows the oracle the last commit of a node.
    pub(super) fn show_commit(&mut self, node: usize) {
        let machine = &self.machines[node];
        let Some(layout) = machine.node.as_ref().and_then(Node::layout) else { return };
        let (cluster, facts) = (machine.cluster, &self.judge_of(node).facts);
        let sharers = [self.partners(layout), vec![cluster]].concat();
        // A round from before a link has asked no other region.
        let is_settled = layout.proposed_at_ms + LINKED_MS < self.now.0;
        let clocks = sharers.iter().filter(|_| is_settled).map(|it| self.fastest_clock(*it));
        let wall_ms = clocks.fold(machine.clock.read(self.now), Time::min).0;
        let is_rolled_back = facts.rolled_back.is_some_and(|(lost, _)| lost == node);
        let was_asked = facts.layout.member(incarnation(node)).is_some() && !is_rolled_back;
        let fastest = self.machines.iter().map(|machine| machine.clock.read(self.now)).fold(self.now, Time::max);
        let site = Site { node, cluster, layout, sharers, wall_ms, fastest, was_asked };
        self.oracle.wrote(&site, machine.disk.last_writes());
    }

    /// Shows the oracle the writes of a node that now survive every crash.
    pub(super) fn show_synced(&mut self, node: usize, durable: &[Write]) {
        let cluster = self.cluster_of(node);
        self.oracle.synced(cluster, durable);
        for layout in durable.iter().filter_map(layout_in) {
            if self.oracle.is_newest(cluster, layout.version) {
                // A region that has given this one up reaps alone, and this one never hears of it.
                let mut partners = self.partners(&layout);
                partners.retain(|it| self.layout(*it).regions.gone.iter().all(|(_, it)| it.id != layout.regions.id));
                self.oracle.linked(cluster, &partners);
                self.note(|| format!("cluster {cluster} has {:?}", layout.regions));
            }
        }
    }
}
