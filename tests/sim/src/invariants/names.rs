//! The names of the invariants, each with the file that checks it.

/// The name of each invariant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::VariantArray)]
pub enum Invariant {
    /// No acknowledged write is lost (`acknowledged_writes_stay.rs`).
    AcknowledgedWritesStay,
    /// No deleted value returns (`deleted_values_stay_away.rs`).
    DeletedValuesStayAway,
    /// No sibling disappears that no client has seen (`unseen_siblings_stay.rs`).
    UnseenSiblingsStay,
    /// A dot never names two values (`one_dot_one_value.rs`).
    OneDotOneValue,
    /// All dots of one request id are one write (`one_request_one_write.rs`).
    OneRequestOneWrite,
    /// All owners of a key store the same state once the faults have ended (`run/converge.rs`).
    ReplicasConverge,
    /// Every hint reaches its owner and is not deleted before (`hints_go_home.rs`,
    /// `run/converge.rs`).
    HintsGoHome,
    /// A monotonic read returns at least what earlier ones returned (`monotonic_reads.rs`).
    MonotonicReads,
    /// The counts of replicas in replies are true (`honest_quorums.rs`).
    HonestQuorums,
    /// A forwarded put is never forwarded again (`forwarded_once.rs`).
    ForwardedOnce,
    /// A node shows nothing before it is synced (`nothing_unsynced_shows.rs`, `crossings_are_synced.rs`).
    NothingUnsyncedShows,
    /// The state that a node stores for a key only grows (`states_only_grow.rs`).
    StatesOnlyGrow,
    /// Every request is answered, or given up at its deadline. No node keeps one forever
    /// (`run/converge.rs`).
    EveryRequestEnds,
    /// A node never halts as rolled back if its disk lost only unsynced data (docs/design.md,
    /// Identity and the rollback fence).
    NoFalseFence,
    /// Clients see what their quorums promise. The judges of real runs decide this
    /// (`run/history.rs`).
    PromisesAreKept,
    /// A retry of an applied put writes nothing, and another put with its request id is refused
    /// (`retries_are_recognised.rs`).
    RetriesAreRecognised,
    /// A context that the store has returned is never refused (`contexts_stay_valid.rs`).
    ContextsStayValid,
    /// No version names two layouts (`layouts_are_agreed.rs`).
    OneLayoutAVersion,
    /// What a member says about a version is on its disk, and a majority has accepted what is adopted
    /// (`layouts_are_agreed.rs`).
    VotesAreOnDisk,
    /// The layout changes only once all members run a release that can read it
    /// (`layouts_are_agreed.rs`).
    EveryMemberReadsIt,
    /// Under a leader, each key is a linearizable register with compare-and-set (`run/led.rs`).
    Linearizable,
    /// An eventual read of a follower misses nothing that is older than the answer admits (`run/led.rs`).
    AgesAreTrue,
    /// A write stays on as many readers as its client was told, however partitions move (`copies_are_kept.rs`).
    CopiesAreKept,
    /// Members that join, leave or are lost do only what they may (`members_keep_the_rules.rs`).
    MembersKeepTheRules,
    /// No member stores or shows again what reaped writers had covered (`nothing_is_revived.rs`).
    NothingIsRevived,
    /// Members grant and stamp only what they may (`reaping_keeps_the_rules.rs`).
    ReapingKeepsTheRules,
    /// All moves end and all lost nodes are removed once the faults have ended, also over slow links
    /// (`run/converge.rs`).
    MovesEnd,
    /// A put that was refused for certain has not written, and never does (`refusals_are_true.rs`).
    RefusalsAreTrue,
    /// Invented writers cannot make a record grow without limit (`records_stay_small.rs`).
    RecordsStaySmall,
    /// A change of a map, or a sibling, shows until a remove or a put has seen it (`values/shown.rs`).
    ChangesStay,
    /// An increment counts no more often than it was written, and once after settling and repair (`values/shown.rs`).
    CountedOnce,
    /// What was sent once and seen by a remove never returns (`values/shown.rs`).
    RemovedForGood,
    /// Of the values with a time, all nodes show the same one, and a later put wins (`values/shown.rs`).
    LastWriteWins,
    /// Values, fields and counters live as long as their requests and buckets say (`values/attempts.rs`).
    ExpiriesAreKept,
    /// A damaged record is replaced by one that lacks nothing which another owner had (`damage_heals.rs`).
    DamageHeals,
    /// A watch reports no state twice in a row, and no lagging read ends it early (`watches.rs`).
    WatchesReportChanges,
    /// Every watcher ends with the final state (`watches.rs`, `world/watchers.rs`).
    WatchersLearn,
    /// No read or write of a Redis key is answered without an owner (`redis.rs`).
    OwnersAnswer,
    /// What a transaction has written or found is on W disks before it is acknowledged (`redis.rs`). So is each
    /// write with regions (`regions.rs`, `crossings_are_synced.rs`).
    RepliesAreDurable,
    /// A transaction replies as one Redis server would. Without faults, that holds for all of them together, and no
    /// outcome is unknown (`redis.rs`, `run/redis/history.rs`).
    RepliesAreExact,
    /// Once the faults have ended, all regions link, hold the same shared states, and reap them
    /// (`run/regions/ending.rs`).
    RegionsConverge,
    /// No other region hears of a key whose bucket is not shared (`regions.rs`).
    OnlySharedKeysLeave,
    /// A write that has waited for a region is on a disk there (`regions.rs`).
    WaitsAreTrue,
    /// Another node takes over the job of a sick one in time (`run/sickness.rs`).
    JobsAreTakenOver,
    /// A slow node keeps its jobs, and no job moves back and forth (`run/sickness.rs`).
    JobsStay,
    /// A node asks for a tick when it has work, and for none at once while it has none (`run/scenes/timers.rs`,
    /// `world/timers.rs`).
    WakesAreTimely,
    /// Neither eviction nor reclaiming brings a replaced or deleted value back (`run/room/oracle.rs`).
    ReplacedStaysGone,
    /// A key goes only whole, and only by a horizon or by its expiry (`run/room/oracle.rs`).
    OnlyOldKeysGo,
    /// Caches come down to their targets, and expired values give up their room (`run/room.rs`).
    RoomIsMade,
    /// Applying a patch equals merging its sender's whole state (`patches_equal_merges.rs`).
    PatchesEqualMerges,
}
