//! What a node can do depends on its release. Its handshakes name a protocol level, and each feature has the level
//! of the release that brought it.
//! Invariant: the level of a released feature never changes, and no feature is compared with [`LEVEL`]. Raising that
//! would otherwise switch the feature off until the last node is upgraded.
//! Not here: which members have a feature (`shared/features.rs`).

/// The protocol level of this program. Nodes tell it to each other. It is above that of the last release even
/// before a feature needs that, so the upgrade tests always mix two levels.
pub const LEVEL: u32 = 6;

/// Something that the nodes of an earlier release cannot do or read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// Changing the layout, and reading one that was changed.
    LayoutChanges,
    /// Removing deleted keys, and stamping messages for that.
    Reaping,
    /// Values with a time to live.
    Expiry,
    /// Maps, with their counters and sets.
    Maps,
    /// Values with a time, of which the latest wins.
    LastWriteWins,
    /// Pausing a busy map, and the checkpoint that compacts it.
    MapCompaction,
    /// Writes that bring back what was exported.
    Imports,
    /// Forwards that name the user whose quota applies.
    UserQuotas,
    /// Redis keys, and their handover between first owners.
    Redis,
    /// Choosing the node for a job by its health.
    Health,
    /// Layouts that declare regions.
    Regions,
    /// Times of writes that are finer than a millisecond.
    ClockTicks,
    /// Surveys, by which members tell each other what they have learned.
    Surveys,
    /// Full syncs after a loss in another region, and on demand.
    Refills,
    /// One expiry for the concurrent generations of a Redis key, and the markers of its ends.
    JointExpiry,
    /// `INCRBYFLOAT` and `HINCRBYFLOAT`, and the counts of their decimal places.
    FloatCounts,
    /// `MEMORY USAGE` as a step of a transaction that writes.
    MemoryUsage,
    /// Buckets that evict, and the layouts that declare them.
    Eviction,
    /// Covering expired values while reaping is blocked.
    Reclaiming,
    /// The messages that scripts publish, which travel with their replies.
    ScriptMessages,
    /// Lists and sorted sets, and the commands for hashes and sets that came with them.
    Collections,
    /// The mark of large states, their pages and their patches.
    LargeKeys,
    /// The reads of a batch as one operation, and forwards that name their receiver's process.
    BatchedReads,
}

impl Feature {
    /// The lowest protocol level that has this feature.
    pub const fn level(self) -> u32 {
        match self {
            Feature::LayoutChanges => 2,
            Feature::Reaping | Feature::Expiry => 3,
            Feature::Health => 6,
            Feature::Maps | Feature::LastWriteWins => 4,
            Feature::MapCompaction
            | Feature::Imports
            | Feature::UserQuotas
            | Feature::Redis
            | Feature::Regions
            | Feature::ClockTicks => 5,
            Feature::Surveys | Feature::Refills | Feature::BatchedReads => 6,
            Feature::JointExpiry | Feature::FloatCounts | Feature::MemoryUsage | Feature::Collections => 6,
            Feature::Eviction | Feature::Reclaiming | Feature::ScriptMessages | Feature::LargeKeys => 6,
        }
    }
}
