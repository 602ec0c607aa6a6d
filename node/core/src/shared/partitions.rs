//! Which nodes hold a partition under this node's layout, and how many must answer for it. Without a
//! layout, nobody holds any.

use super::Shared;
use super::effect::Failure;
use crate::base::id::{Incarnation, Key, PartitionId};
use crate::placement::layout::Slot;

impl Shared {
    pub(crate) fn partition_of(&self, key: &Key) -> PartitionId {
        self.ring.as_ref().map_or(PartitionId(0), |ring| ring.partition_of(key))
    }

    pub(crate) fn primaries(&self, partition: PartitionId) -> Vec<Incarnation> {
        self.ring.as_ref().map_or_else(Vec::new, |ring| ring.primaries(partition).to_vec())
    }

    /// The nodes that get the writes of a partition.
    pub(crate) fn named(&self, partition: PartitionId) -> Vec<Incarnation> {
        self.ring.as_ref().map_or_else(Vec::new, |ring| ring.named(partition).collect())
    }

    pub(crate) fn moving(&self, partition: PartitionId) -> &[Slot] {
        self.ring.as_ref().map_or(&[], |ring| ring.moving(partition))
    }

    pub(crate) fn fallbacks(&self, partition: PartitionId) -> Vec<Incarnation> {
        self.ring.as_ref().map_or_else(Vec::new, |ring| ring.fallbacks(partition).to_vec())
    }

    pub(crate) fn is_primary(&self, partition: PartitionId, node: Incarnation) -> bool {
        self.ring.as_ref().is_some_and(|ring| ring.is_primary(partition, node))
    }

    pub(crate) fn majority_of_owners(&self) -> u32 {
        self.layout.as_ref().map_or(1, |layout| layout.replication_factor / 2 + 1)
    }

    pub(crate) fn is_sloppy(&self) -> bool {
        self.settings.cluster.sloppy
    }

    /// The quorum that a request asks for, or `default`.
    /// Errors: it is more than there are replicas.
    pub(crate) fn quorum_of(&self, name: &str, asked: u32, default: u32) -> Result<u32, Failure> {
        let replicas = self.layout.as_ref().map_or(0, |l| l.replication_factor);
        if asked > replicas {
            let text = format!("{name} = {asked} is more than the replication factor {replicas}");
            return Err(Failure::InvalidArgument(text));
        }
        Ok(if asked == 0 { default } else { asked })
    }

    /// Whether this node keeps records of a partition.
    pub(crate) fn stores(&self, partition: PartitionId) -> bool {
        let is_named = self.ring.as_ref().is_some_and(|ring| ring.is_named(partition, self.me()));
        is_named && !self.is_cleaning_up(partition)
    }

    /// Whether the records of a partition are left over, and being deleted.
    pub(crate) fn is_cleaning_up(&self, partition: PartitionId) -> bool {
        self.leftovers.contains_key(&partition)
    }

    /// Whether this node is among the readers of `key`.
    pub(crate) fn is_owner(&self, key: &Key) -> bool {
        self.is_primary(self.partition_of(key), self.me())
    }
}
