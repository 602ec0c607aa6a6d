//! Connects the leader to the rest of the node. It reads the roots of the hash trees, and an election is a change
//! of the layout.

use super::Node;
use crate::base::id::{Incarnation, PartitionId};
use crate::base::store::{Store, StoreError};
use crate::base::time::Time;
use crate::data::tree::Tree;
use crate::serve::replica::replica;

impl Node {
    pub(super) fn tick_lead(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        let Some(leader) = self.shared.leader().filter(|_| self.shared.not_ready().is_none()) else { return Ok(()) };
        if let Some((partitions, peers)) = self.lead.to_repair(&self.shared, leader.incarnation) {
            peers.into_iter().for_each(|peer| self.antientropy.hurry(partitions.iter().copied(), peer));
        }
        let root_of = |partition| self.antientropy.trees.ready(partition).map(Tree::root);
        if self.lead.watch(&mut self.shared, &mut self.minting, &mut self.forwards, &root_of, leader) {
            self.changes.propose_to_lead(store, &mut self.shared);
        }
        self.lead.unpark(&mut replica!(self, store), &mut self.forwards)
    }

    pub(super) fn on_lead_ask(&mut self, from: Incarnation, at: Time, roots: &[(PartitionId, u64)]) {
        let root_of = |partition| self.antientropy.trees.ready(partition).map(Tree::root);
        self.lead.on_ask(&mut self.shared, &root_of, from, at, roots);
    }

    /// The leader goes away, and has asked this node to take over.
    pub(super) fn on_lead_take(&mut self, store: &mut dyn Store) {
        if self.shared.leader().is_some_and(|leader| !leader.is_unsafe) && !self.shared.is_stopping {
            self.changes.propose_to_lead(store, &mut self.shared);
        }
    }
}
