//! Bugs that the simulator plants on purpose, to prove that each invariant can fail. Without the
//! feature `planted`, the function `planted` is a constant `false`, and the compiler removes every
//! use of it.
//!
//! A bug is a condition that switches off a guard, or else spoils one value. No function and no arm of a
//! `match` in this crate exists for a bug. One that needs code of its own is planted in the simulator.

/// One deliberate defect. The parentheses name the section of `docs/design.md` with the rule it
/// breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::VariantArray)]
pub enum Bug {
    /// Effects leave before the commit that they depend on is synced (Durability).
    EffectBeforeSync,
    /// A put replicates its lone value instead of the whole state (Causality).
    LoneValue,
    /// A put on an absent key reuses epoch 0 of this boot (Causality).
    NoFreshEpochOnAbsentKey,
    /// `own_epoch` of an earlier boot stays valid (Causality).
    EpochSurvivesCrash,
    /// The epochs of every boot have the same numbers (Causality).
    EpochsBeginAtOne,
    /// A hint is deleted on any acknowledgement, even if it has changed on the way (Hints).
    HintDeletedUnchecked,
    /// The answers of one node are counted each time they arrive (Put).
    AnswersCountedTwice,
    /// Read repair overwrites what the replica holds instead of merging (Get and delete).
    RepairOverwrites,
    /// A node that is not on the preference list forwards a forwarded put again (Put).
    ForwardsTwice,
    /// Fallbacks are counted as primaries (Hints).
    FallbackCountsAsPrimary,
    /// A `monotonic` read answers before its repair is acknowledged (Get and delete).
    MonotonicSkipsRepair,
    /// A put covers every sibling that the coordinator holds, whether the client has seen it or not
    /// (Put).
    CoversUnseen,
    /// Merging keeps a dot that the other side has covered by a higher floor (Causality).
    MergeForgetsFloor,
    /// Hints are never drained (Hints).
    HintsNeverDrain,
    /// Anti-entropy finds differences and sends nothing (Anti-entropy).
    AntiEntropySendsNothing,
    /// A retry's request id is not written with its dot (Put).
    RequestIdLost,
    /// A forward that the network doubled is run twice (Put).
    DoubledForwardRunsTwice,
    /// Operations never look at the clock, so none ends by its deadline (Put).
    DeadlinesIgnored,
    /// A node announces a commit to its peers before it is synced (Identity and the rollback
    /// fence).
    AnnouncesUnsynced,
    /// A disk that was set back takes an answer to its lost boot for its own (Identity and the rollback fence).
    LostBootVouchedFor,
    /// A node notes the boot of a process that it has not dialled (Copies).
    CopyFenced,
    /// A node takes the messages of a copy for those of its original (Copies).
    CopyHeard,
    /// A node forgets in a restart which puts were covered (Put).
    RequestIdsForgotten,
    /// A put that has the request id of another put is taken for its retry (Put).
    ValueHashIgnored,
    /// A context that names many writers is refused, although replicas know them (Causality).
    KnownWritersCounted,
    /// A member forgets which ballot it has promised (Changing the layout).
    PromiseForgotten,
    /// A vote leaves before it is synced (Changing the layout).
    VoteBeforeSync,
    /// A member votes before it has passed the rollback fence (Changing the layout).
    VoteBeforeFence,
    /// The proposer counts its own vote before that is synced (Changing the layout).
    OwnVoteUnsynced,
    /// A change is reported as done before a majority has it on disk (Changing the layout).
    DoneTooEarly,
    /// A proposer ignores what a member has accepted before (Changing the layout).
    AcceptedLayoutIgnored,
    /// A member votes on a version that does not follow its own (Changing the layout).
    VoteForOtherVersion,
    /// A node names its new layout version before that is synced (Changing the layout).
    VersionNamedEarly,
    /// The layout is changed although a member runs a release that cannot read it (Changing the layout).
    OldMembersIgnored,
    /// The refusal of a retry says that the put was certainly not applied (Put).
    RetryRefusedForCertain,
    /// A node forgets that an earlier leader may have applied a put (Leader).
    EarlierLeaderForgotten,
    /// Each put may add invented writers to a record, however many it has (Causality).
    UnknownWritersPileUp,
    /// A handoff that is late is given up, and sent again as a new one (Hints).
    LateHandoffsDropped,
    // These break the rules at the top of `serve/lead.rs`.
    /// A leader shows a value that no majority holds.
    LeaderSkipsWriteBack,
    /// A leader shows what an older one wrote, and does not write it again.
    LeaderSkipsRewrite,
    /// A leader answers reads without asking a majority.
    LeaderReadsUnconfirmed,
    /// A leader that has restarted takes what its own disk has for the newest value.
    LeaderTrustsItsDisk,
    /// A put replaces whatever is there, although its context names another value.
    ContextNotCompared,
    /// A new leader runs a retry that an older one has done.
    LeaderRunsRetriesAgain,
    /// An operation of a leader goes on after its term.
    PutOutlivesItsTerm,
    /// A leader tells followers that they lack nothing, whatever they have confirmed.
    FollowerNeverLags,
    /// A leader that has lost its majority vouches for its followers.
    LostMajorityIgnored,
    /// Replicas obey a leader whose term is over.
    OldLeaderObeyed,
    // These break what `docs/design.md` says in Moving partitions.
    /// A replica obeys a request that goes by another row.
    RowsNotCompared,
    /// A reader gives its records before it has the row that names the joiner.
    CopiedBeforeAdoption,
    /// A write counts for a slot that moves although only its reader has it.
    ReaderAloneCounts,
    /// The node that replaces a lost one counts as a primary before it has copied.
    ReplacementCountsAtOnce,
    /// A joiner becomes the reader before its copy is whole.
    SwapBeforeCopy,
    /// A lost copy is made again from one of the other readers only.
    FilledFromOneReader,
    /// The old reader leaves the row in the step in which the new one begins to read.
    SwapDropsOldReader,
    /// A row takes a step before all its nodes have the last one.
    NextStepEarly,
    /// A hint goes to only one of the nodes that must get it.
    HandoffToOne,
    /// The acknowledgement of a handoff counts although the row has changed since.
    HandoffOutlivesItsRow,
    /// A member is removed while it holds hints.
    LeavesWithHints,
    /// A joiner reports a partition as copied while it holds hints of it.
    CopiedWithHints,
    /// The cursor of a copy is saved without its records.
    CursorWithoutRecords,
    /// A copy goes on at a cursor that was made under another row.
    CursorOutlivesItsRow,
    /// A member reports its progress before that is synced.
    ProgressBeforeSync,
    /// A put keeps its count when its row changes.
    AnswersOfTwoRowsAdded,
    /// The old reader deletes the partition while the row still names it.
    CleanupBeforeEnd,
    /// A joiner answers reads in place of the reader.
    JoinerAnswersReads,
    /// A joiner coordinates puts.
    JoinerMints,
    /// A node that has left takes requests.
    FormerMemberServes,
    /// Members answer a node that has left.
    FormerMemberHeard,
    /// A removed node says that it may be switched off before a majority knows of the removal.
    RetiredTooEarly,
    /// A joiner drops a part that is late, and asks again after the same time.
    LatePartsDropped,
    /// No move is given up, although a lost slot needs one of its nodes.
    MovesKeepTheirNodes,
    /// Partitions go on moving under the hold of a backup.
    HoldIgnored,
    /// A new member vouches for a disk that it has never seen.
    NewcomerVouches,
    /// Only the readers of a key are asked before it is reaped. This and the rest break rules of Reaping.
    OnlyReadersAsked,
    /// A member grants a key of which it holds a hint.
    GrantsWithHints,
    /// A member grants a key on which an operation is under way.
    GrantsWithOperations,
    /// A member grants a value that has not expired by its own clock.
    GrantsBeforeExpiry,
    /// No stamp is refused.
    OldStampsTaken,
    /// Fallbacks take old stamps.
    OnlyReadersRefuse,
    /// A record keeps the epoch of a writer that was reaped.
    OwnEpochOutlivesReap,
    /// The dedup records of a key that lives count no more when their writers are reaped.
    DedupRecordsEndWithTheirWriter,
    /// A restart forgets the mark.
    MarkForgotten,
    /// A member judges again when a question is repeated.
    JudgedTwice,
    /// A reader grants without comparing its state.
    ReaderNotCompared,
    /// A node that was declared lost hands over its hints.
    LostNodeHandsOver,
    /// A node that joins a partition again still has its old records.
    LeftoversKept,
    /// Keys are reaped while a slot of their partition moves.
    ReapedWhileMoving,
    /// A member grants for another version of the layout than its own.
    OtherVersionGrants,
    /// A member grants for a mark that it has taken from a refusal.
    GrantsAfterLearnedMark,
    /// A member answers before its mark is synced.
    FreeBeforeSync,
    /// A message is stamped when it leaves, not when it is made.
    StampedWhenSent,
    /// Expired values are reaped without asking the other members.
    ExpiredDroppedAlone,
    /// A leader hides an expired value by its clock alone.
    ExpiryWithoutTombstone,
    /// Under a leader, a tombstone is reaped without the unfinished writes that it has beaten.
    BeatenValueOutlivesReap,
    /// A node believes the mode that it was started with, although its layout has another.
    ModeFromFlag,
    // These break what `docs/design.md` says in Last write wins.
    /// A put covers only its context.
    PutDoesNotRead,
    /// A value gets the time of the clock, although one that it replaces has a later time.
    TimeOnlyFromClock,
    /// A read hides older values only if the bucket has that setting at the node that answers.
    ReadGoesBySetting,
    /// A value with a time hides those without one.
    TimedHidesPlain,
    /// A member without maps counts as one that neither reaps nor reads values that expire.
    OldReleaseBelowFour,
    // These break what `docs/design.md` says in Maps.
    /// A merge drops only the dots below the other side's first live one.
    MergeByFloors,
    /// A plain put may write to a map.
    ContextCoversItems,
    /// A merge keeps only one field of each name.
    MergeKeepsOneField,
    /// An update that adds no item leaves no trace.
    NoReceipt,
    /// A node continues a per-actor count of an earlier epoch.
    ActorCountOutlivesEpoch,
    /// A remove covers per-actor counts, and leaves no baseline.
    NoBaseline,
    /// Any writer covers a baseline whose per-actor count it does not see.
    BaselineCoveredByAnyone,
    /// Each increment renews the expiry of its per-actor count.
    ExpirySlides,
    /// A retry adds to the per-actor count, like a first attempt.
    RetryJoinsActorCount,
    /// A retry writes under the id of its first attempt.
    RetryKeepsRequestId,
    /// Only a first attempt that is still shown cancels a provisional increment.
    DedupRecordsCancelNothing,
    /// The provisional increments of two retries both count.
    TwinProvisionalsStay,
    /// A dedup record counts with a state that does not know its dot.
    DedupRecordWithoutItsDot,
    /// A hint is handed over without the dedup records of what it has covered.
    HandoffWithoutDedupRecords,
    /// A state with counters leaves its coordinator before the sync.
    CountLeavesBeforeSync,
    /// A writer moves the provisional increments of others into its per-actor count.
    ForeignProvisionalsJoin,
    /// An update may name a name twice.
    RemoveAndCountTogether,
    /// A member grants a map without settling it.
    GrantWithoutSettling,
    /// A reader keeps its epoch for a map that it has granted.
    GrantKeepsEpoch,
    /// A fallback keeps its epoch for a map that it has granted.
    GrantKeepsFallbackEpoch,
    /// Each reader writes combined counts under dots of its own.
    CombinedDotPerReader,
    /// A combined count does not take over the first dot of one that it replaces.
    CombinedActorCountStartsAnew,
    /// Reaping forgets the writers of the per-actor counts that it combines.
    CombiningForgetsWriters,
    /// Reaping forgets a writer of a map together with its dead items.
    ForgetsWritersWithDots,
    /// A damaged record counts as absent (Damage).
    DamageIsAbsent,
    /// The version before a damaged record takes its place (Damage).
    DamageShowsVersionBefore,
    /// The first answer heals a record, however stale it is (Damage).
    HealsFromOneOwner,
    /// A merge leaves out the writes that this node still coordinates (Damage).
    HealingForgetsOwnWrites,
    /// A node mints under its old epoch after a merge (Damage).
    MergeKeepsEpoch,
    /// A reader grants a key whose record is damaged (Damage).
    GrantsWhileDamaged,
    /// Stand-ins count for a read although an owner has said that it is damaged (Damage).
    StandInHidesDamage,
    /// A part of a partition skips a damaged record (Damage).
    PartPassesDamage,
    /// The read of a first attempt does not ask whether its retry was applied.
    FirstAttemptAsksNobody,
    /// A put replaces what has arrived during its read, without reading again.
    NewValuesReplacedUnread,
    /// A replica does not look for the inverted id, under which the retry of an update has written.
    InvertedIdOverlooked,
    /// A leader does not ask what earlier leaders have applied.
    LeaderTrustsItsDedupRecords,
    /// A write takes its time when its read has ended.
    TimeTakenAfterRead,
    /// Each field of an update gets a time of its own.
    TimeForEachField,
    /// Each put adds a millisecond to the time that it replaces.
    TimeRunsAhead,
    /// Old provisional increments take the space of new ones.
    OldProvisionalsKeepSpace,
    /// An imported count has the id of its request.
    ImportNamedByRequest,
    /// An import keeps to the limits of other updates.
    ImportKeepsLimits,
    /// A restore takes a copy from before writers of a map were forgotten.
    OutdatedCopyRestored,
    /// A full follower refuses a value that is no larger than the one that it replaces.
    FullFollowerRefusesAll,
    /// A full follower refuses the value of a failed put also when a read or a delete waits for it.
    FullFollowerRefusesWriteBack,
    /// Only a map that pauses by itself is compacted.
    BusyMapNeverCompacted,
    /// A counter that only retries have touched gets no per-actor count, so reaping never combines its
    /// provisional increments.
    ProvisionalsGetNoActorCount,
    /// The round for a busy map combines young provisional increments too.
    YoungProvisionalsCombined,
    /// A member that does not store a map keeps no dedup records of the retries that a round combines.
    FinalRetriesUnrecorded,
    /// The round for a busy map removes its record if nothing lives.
    BusyMapRemoved,
    /// Requests wait until the node that has paused their map lets them go on.
    PauseNeverExpires,
    /// A round ends although a member has gone back to a release that ignores checkpoints.
    DropReachesOldRelease,
    /// A pause leaves a request no time for its round trips.
    PauseIgnoresRoundTrips,
    /// A busy map is offered although its pause is nearly over.
    LateOfferSent,
    /// A map that is only read is left to the round for idle keys.
    ReadMapNeverPaused,
    /// A watch compares contexts, and not what was shown (Watching).
    NoDigest,
    /// A read that is only behind ends a watch at once (Watching).
    BehindAnswersAtOnce,
    /// Such a read is not reported when the time is up either (Watching).
    BehindNeverAnswers,
    /// The read of a watch asks only R owners, so the others note no interest (Watching).
    InterestAtAskedOnly,
    /// A watch is answered with a read that began before it arrived (Watching).
    WatchTakesEarlierRead,
    /// All writes of a Redis key belong to one generation (Redis keys).
    OneGenerationForEver,
    /// Of concurrent times to live, the longer one wins and not the newer (Redis keys).
    LongestTtlWins,
    /// A write that adds an item does not copy its expiry entry (Redis keys).
    ExpiryEntryNotCopied,
    /// That copy gets a new time (Redis keys).
    CopiedExpiryIsNewer,
    /// `EXPIRE` writes the fields again (Redis keys).
    ExpireWritesFields,
    /// A write does not cover what has expired or is hidden (Redis keys).
    WritesLeaveTheExpired,
    /// A write leaves no baseline for a count that has expired (Redis keys).
    NoBaselineAtExpiry,
    /// A write covers the expiry entry of a generation that was once stored without a time to live (Redis keys).
    LoneExpiryCovered,
    /// Each of the generations that show together ends by its own expiry (Redis keys).
    GenerationsExpireApart,
    /// A generation shows together with those that had ended before it was born (Redis keys).
    EndedLifeGoesOn,
    /// The generations that release 0.4.0 has written share one expiry too (Redis keys).
    StoredKeysExpireJointly,
    /// A write does not give the key's expiry to all generations that show (Redis keys).
    JointExpiryNotCopied,
    /// A write covers an expired key without leaving an end marker (Redis keys).
    ExpiryLeavesNoMarker,
    /// A delete leaves no end marker (Redis keys).
    DeleteLeavesNoMarker,
    /// An end marker does not replace the expiry entries before it (Redis keys).
    EachWindowKeepsItsExpiry,
    /// A key keeps the baselines of all windows of a writer that never hears of them (Redis keys).
    BaselinesPileUp,
    /// A new generation without an expiry loses against the expiry of the deleted one (Redis keys).
    NewKeyInheritsExpiry,
    /// A plain `SET` loses against an older, concurrent expiry (Redis keys).
    SetChoosesNoExpiry,
    /// Compaction drops an expiry entry that counts for older generations (Redis keys).
    CompactionDropsLaterExpiries,
    /// A transaction without edits covers what has expired (Redis keys).
    IdleCommandCovers,
    /// New rules and commands do not wait for the holders that run an earlier release (Redis keys).
    RedisRulesDoNotWait,
    /// The decimal places of a count never carry over into its whole part (Redis keys).
    FractionsNotCarried,
    /// The same holds for the decimal places that compaction combines (Redis keys).
    CompactionDoesNotCarry,
    /// A field that has expired no longer hides the older ones of its name (Redis keys).
    ExpiredWinnerUnhides,
    /// The times in a Redis key come from the wall clock alone (Redis keys).
    RedisTimeOnlyFromClock,
    /// A transaction that changes nothing is answered without copies (Redis keys).
    UnchangedIsNotReplicated,
    /// A read of a Redis key is answered by fallbacks alone (Redis keys).
    RedisReadWithoutOwner,
    /// Any owner runs a transaction whose replies depend on what it finds (Redis keys).
    AnyOwnerIncrements,
    /// A new first owner begins before the old one has finished (Redis keys).
    FirstOwnerAsksNobody,
    /// A transaction runs although its watched key has changed (Redis keys).
    WatchedKeyIgnored,
    /// A leader does not write a retry that changes nothing, so its first attempt can still run (Redis keys).
    UnchangedRetryIsNotWritten,
    /// A stopping node does not tell the members that join meanwhile (Redis keys).
    StopForgetsNewcomers,
    /// A stopping node does not tell the members that it suspects (Redis keys).
    StopForgetsSuspects,
    /// A write that has lost one owner does not ask another that was away when it began (Redis keys).
    ReturnedOwnerIsNotAsked,
    /// Only the coordinator of a put makes its key pending (Regions).
    OnlyCoordinatorNotes,
    /// A confirmation ends a pending key that has changed since (Regions).
    ConfirmationEndsNewerState,
    /// A full sync offers the keys of all buckets (Regions).
    EveryBucketOffered,
    /// A new link begins no full sync (Regions).
    NoFullSyncAtLink,
    /// A new reader begins no full sync (Regions).
    NoFullSyncAfterMove,
    /// A change that finds the backlog full is forgotten (Regions).
    FullBacklogForgets,
    /// A damaged entry of the backlog begins no full sync (Regions).
    LostBacklogIgnored,
    /// A record without a good copy is not asked for in other regions (Regions).
    LostRecordNotFetched,
    /// What has come from one region is not sent to the others (Regions).
    NoRelay,
    /// A merge that differs from what came is not sent back (Regions).
    MergeNeverSentBack,
    /// The other owners and their fallbacks get a foreign state without the merge (Regions).
    ForeignStateAsHint,
    /// A write that waits for a region is confirmed while its key is pending (Regions).
    WaitEndsAtOnce,
    /// A shared key is dropped without the grants of other regions (Regions).
    ReapsAlone,
    /// The grant of another region counts although it came after the round began (Regions).
    GrantDuringRound,
    /// The grant of another region counts although it names other regions (Regions).
    GrantOfOtherSharers,
    /// A region drops what has expired by its own grant, and not by the earliest one (Regions).
    OwnExpiryCounts,
    /// A gateway takes a state whose token is from before its grant (Regions).
    StaleTokenTaken,
    /// A gateway takes the tokens of other processes (Regions).
    TokenAtAnyProcess,
    /// A state that was read under an old token travels under the newest one (Regions).
    NewTokenOnOldState,
    /// A node uses a token without asking whether it is still a member (Regions).
    TokenUnconfirmed,
    /// A region does not ask for a key that another has granted and it lacks (Regions).
    StuckKeyNotFetched,
    /// It asks for such a key after each grant (Regions).
    KeyFetchedWithoutPause,
    /// The other regions pause a busy map only when its requests have drained in the one that leads (Regions).
    RegionsDrainInTurn,
    /// A reader that has just reaped a state says that it lacks it (Regions).
    ReapedStateComesBack,
    /// An owner whose merge has changed nothing leaves it to the sender to send the record back (Regions).
    OnlySenderSendsBack,
    /// An owner that gets a hint goes on reporting its pending keys as relayed (Regions).
    HintLooksRelayed,
    /// An increment absorbs old provisional ones in a shared map (Regions).
    SharedProvisionalsJoin,
    /// Two clusters that have both shared a bucket before are linked (Regions).
    OldRegionJoins,
    /// A newcomer is linked before all name the same regions (Regions).
    NewcomerStartsEarly,
    /// A restored cluster keeps its links (Regions).
    RestoreKeepsLinks,
    /// A restored cluster counts as a newcomer (Regions).
    RestoredIsNewcomer,
    /// A node notices a damaged backlog at its first tick, and not at its start (Regions).
    LostBacklogNoticedLate,
    /// A state leaves for another region before it is synced (Regions).
    CrossesBeforeSync,
    /// A gateway calls a state stored that only one disk has (Regions).
    MergeNeedsOneCopy,
    /// The context of a linked region is refused (Regions).
    ForeignContextRefused,
    /// A node forgets the levels of members and regions when it restarts (Levels).
    LevelsForgotten,
    /// A region names the level of the node that answers, and not its lowest (Levels).
    GatewayNamesOwnLevel,
    /// A node ignores what other members have learned (Levels).
    FactsNotPassedOn,
    /// A feature waits for the members, but not for the regions of its bucket (Levels).
    RegionsHoldNothing,
    /// A region is linked to a bucket in which it would destroy data (Levels).
    OlderRegionLinked,
    /// States go to a region that has gone back to such a release (Levels).
    SentToOlderRegion,
    /// The states of such a region are merged (Levels).
    TakenFromOlderRegion,
    /// A member with such a release serves (Levels).
    OlderMemberServes,
    /// A foreign state is merged although a member of this region would destroy it (Levels).
    NewerStateMerged,
    /// Of two levels that members remember of a region, the higher one counts, and not the newer (Levels).
    HigherLevelWins,
    /// A refill counts as ended when one node has done its part (Regions).
    RefillEndsEarly,
    /// A region does not tell the others that it has lost a member (Regions).
    LossNotReported,
    /// A region does not tell the other that a full sync was asked for (Regions).
    SyncOnDemandIsOneWay,
    /// A record that was given up during a cut is asked for only until the next restart (Regions).
    WantsEndWithBoot,
    /// The pauses of a key go on doubling after a round that all have granted (Reaping).
    PausesGrowAcrossRounds,
    /// A node does not notice that its disk ends no sync (Health).
    StallUnnoticed,
    /// A node does not notice that it has lost its peers (Health).
    CutOffUnnoticed,
    /// A process that stood still takes its jobs back at once (Health).
    PauseUnnoticed,
    /// A disk counts as stalled if some commit always waits for it (Health).
    SlowDiskIsStalled,
    /// A node loses its jobs with the first deadline that it misses (Health).
    SuspectLosesJobs,
    /// A node gets its jobs back as soon as it is well (Health).
    JobsReturnAtOnce,
    /// A message that was overtaken sets the health of its sender back (Health).
    OldHealthReportHolds,
    /// Nodes choose by health although a member does not (Health).
    HealthBesideOldRelease,
    /// A full node does not pass the writes of its clients on (Health).
    FullNodeRefuses,
    /// A stalled node lets its clients wait for their deadlines (Health).
    StalledNodeKeepsClients,
    /// A put goes to any owner that answers (Health).
    SickOwnerCoordinates,
    /// The first owner is the first one that answers (Health).
    SickFirstOwnerStays,
    /// The next first owner does not wait for the transactions of a sick one (Health).
    TakeoverAsksNobody,
    /// A full leader goes on leading (Health).
    FullLeaderStays,
    /// A node loses its jobs as soon as gossip calls it dead (Health).
    RumourTakesJobs,
    /// A disk is stalled only if a single sync takes too long (Health).
    OnlyOneSyncCounts,
    /// A node that reaches one other counts as working (Health).
    MinorityUnnoticed,
    /// A leader with a slow disk answers heartbeats only after its syncs (Health).
    SlowLeaderReplaced,
    /// The first member that answers coordinates the moves (Health).
    SickCoordinatorStays,
    /// A joiner spends its questions on a stalled source (Health).
    StalledSourceAsked,
    /// The first reader that answers sends its partition to other regions (Health).
    SickSenderStays,
    /// A sender stays with a gateway that calls itself sick (Health).
    SickGatewayKept,
    /// A sender stays with a gateway that takes no states (Health).
    RefusingGatewayKept,
    /// A new stream to a silent gateway gets the whole timeout (Health).
    SilentGatewayAwaited,
    /// A sender never stops looking for a better gateway (Health).
    RedialsForEver,
    /// `next_wake` omits the deadlines of operations.
    NoWakeForDeadlines,
    /// `next_wake` omits the next step of a change of the layout.
    NoWakeForVotes,
    /// `next_wake` omits the heartbeats under a leader.
    NoWakeForHeartbeats,
    /// `next_wake` omits the reads of watches.
    NoWakeForWatches,
    /// `next_wake` names timers that a halted node no longer runs.
    HaltedNodeSpins,
}

#[cfg(feature = "planted")]
mod switch {
    use super::Bug;
    std::thread_local! {
        static ON: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
    }
    /// Plants `bug`, or none, in all nodes that this thread runs.
    pub fn plant(bug: Option<Bug>) {
        ON.set(bug);
    }
    /// Whether `bug` is planted.
    pub fn planted(bug: Bug) -> bool {
        ON.get() == Some(bug)
    }
}

#[cfg(not(feature = "planted"))]
mod switch {
    use super::Bug;
    /// Always `false`: this build plants nothing.
    #[inline(always)]
    pub const fn planted(_: Bug) -> bool {
        false
    }
}

#[cfg(feature = "planted")]
pub use switch::plant;
pub use switch::planted;
