//! How anti-entropy, healing, reaping and watches follow the records of this node, although no writer knows them.
//!
//! Invariant: an observer changes only its own memory, so the order of the observers does not matter.

use crate::base::id::{Key, PartitionId};
use crate::base::store::{Entry, RecordId};
use crate::data::causality::State;
use crate::shared::Shared;

/// A record that gets a new state.
pub(crate) struct Written<'a> {
    pub(crate) key: &'a Key,
    /// The storage key.
    pub(crate) place: &'a [u8],
    /// `None` if the node has no layout.
    pub(crate) partition: Option<PartitionId>,
    pub(crate) state: &'a State,
    /// The hash of the state before; 0 if there was none.
    pub(crate) old_hash: u64,
    pub(crate) hash: u64,
}

/// A protocol that keeps track of the stored records.
pub(crate) trait Observer {
    /// A record is written in the open batch.
    fn on_write(&mut self, shared: &Shared, written: &Written);

    /// A record was removed unread, because it is damaged or its partition has moved away.
    fn on_discard(&mut self, _id: RecordId) {}

    /// The discarded record was damaged. If it is healed, its replacement knows all that it knew.
    fn on_damaged_discarded(&mut self, _partition: PartitionId, _entry: &Entry, _is_healed: bool) {}

    /// A request waits for a damaged record.
    fn on_damaged_needed(&mut self, _id: RecordId) {}

    /// The replicas of a partition may differ.
    fn on_divergence(&mut self, _partition: PartitionId) {}
}
