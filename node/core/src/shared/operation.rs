//! Names the operations of a node, and the protocols that own them.
//!
//! Whatever concerns all operations is a `match` on [`Owner`] without a wildcard: timers, syncs and answers
//! (`node/operations`), and the keys that must not be reaped (`node/reaping`). So the compiler shows a new
//! owner every place that must know of it.

/// The protocol that an operation belongs to. Each table of operations has an owner of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::VariantArray)]
pub(crate) enum Owner {
    /// A put that this node coordinates.
    Put,
    /// A read that this node coordinates, for a client or for a put.
    Fetch,
    /// The usual reads of one batch.
    ReadBatch,
    /// A phase of a request at the leader, or the catch-up of its write.
    Lead,
    /// A request that another node coordinates.
    Forward,
    /// A step of a listing.
    List,
    /// A hint on its way to its owner.
    Handoff,
    /// The question of a joiner for a part of its partition.
    Copy,
    /// A comparison of one partition with another replica.
    Comparison,
    /// An attempt to heal a damaged record.
    Healing,
    /// A large key for which a full patch was asked.
    CatchUp,
    /// A round of reaping, or of a handover.
    Round,
    /// This node's own vote on a layout, or a layout on its way to the disk.
    Change,
    /// The rebalance coordinator's own report of its progress.
    Progress,
    /// A call to another region or from one, or a question to a member about that.
    Region,
}

/// One operation. Operations are ordered by their numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Operation {
    /// Messages name the operation by this alone.
    pub(crate) number: u64,
    pub(crate) owner: Owner,
}

impl Owner {
    /// The operation of this owner that has the number.
    pub(crate) fn op(self, number: u64) -> Operation {
        Operation { number, owner: self }
    }
}
