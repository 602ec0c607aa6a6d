//! How anti-entropy, healing, reaping, watches and regions follow the records of this node, although no writer knows them.
//!
//! Invariant: an observer changes only its own memory, so the order of the observers does not matter.

use crate::base::id::{Key, PartitionId, RegionId};
use crate::base::store::{Entry, RecordId, Store};
use crate::data::causality::{Pages, State};
use crate::shared::Shared;

/// Why a record is written. That decides how other regions hear of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// This node coordinates the write of a client.
    Client,
    /// Another node does.
    Replicated,
    /// The replicas have differed.
    Repair,
    /// The region `from` has sent a state with this hash.
    Region { from: RegionId, hash: u64 },
    /// It is a drop, which each region makes itself, or the part of a move, which a full sync follows.
    Local,
}

/// A record that gets a new state.
pub(crate) struct Written<'a> {
    pub(crate) key: &'a Key,
    /// The storage key.
    pub(crate) place: &'a [u8],
    /// `None` if the node has no layout.
    pub(crate) partition: Option<PartitionId>,
    pub(crate) content: Content<'a>,
    /// The hash of the state before; 0 if there was none.
    pub(crate) old_hash: u64,
    pub(crate) hash: u64,
    pub(crate) cause: Cause,
    pub(crate) store: &'a dyn Store,
}

/// The new state of a record.
#[derive(Clone, Copy)]
pub(crate) enum Content<'a> {
    Whole(&'a State),
    Paged(&'a Pages),
}

/// A protocol that keeps track of the stored records.
pub(crate) trait Observer {
    /// A record is written in the open batch.
    fn on_write(&mut self, shared: &Shared, written: &Written);

    /// The record `id` knows more than the state that `region` has just sent, and which may have changed it.
    fn on_region_behind(&mut self, _shared: &Shared, _key: &Key, _id: RecordId, _region: RegionId, _is_changed: bool) {}

    /// A record was removed unread, because it is damaged or its partition has moved away.
    fn on_discard(&mut self, _id: RecordId) {}

    /// The discarded record was damaged. If it is healed, its replacement knows all that it knew.
    fn on_damaged_discarded(&mut self, _partition: PartitionId, _entry: &Entry, _is_healed: bool) {}

    /// A request waits for a damaged record.
    fn on_damaged_needed(&mut self, _id: RecordId) {}

    /// The replicas of a partition may differ.
    fn on_divergence(&mut self, _partition: PartitionId) {}
}
