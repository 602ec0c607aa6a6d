//! Bugs that the simulator plants on purpose, to prove that each invariant can fail. Without the
//! feature `planted`, the function `planted` is a constant `false`, and the compiler removes every
//! use of it.
//!
//! A bug is a condition that switches off a guard, or else spoils one value. No function and no arm of a
//! `match` in this crate exists for a bug. One that needs code of its own is planted in the simulator.

/// One deliberate defect. Each group is named for the section of `docs/design.md` whose rules it breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::VariantArray)]
#[allow(missing_docs)]
#[rustfmt::skip]
pub enum Bug {
    // # Durability
    EffectBeforeSync, // Effects leave before the commit that they depend on is synced.

    // # Causality
    LoneValue, // A put replicates its lone value instead of the whole state.
    NoFreshEpochOnAbsentKey, // A put on an absent key reuses epoch 0 of this boot.
    EpochSurvivesCrash, // `own_epoch` of an earlier boot stays valid.
    EpochsBeginAtOne, // The epochs of every boot have the same numbers.
    MergeForgetsFloor, // Merging keeps a dot that the other side has covered by a higher floor.
    KnownWritersCounted, // A context that names many writers is refused, although replicas know them.
    UnknownWritersPileUp, // Each put may add invented writers to a record, however many it has.

    // # Hints
    HintDeletedUnchecked, // A hint is deleted on any acknowledgement, even if it has changed on the way.
    FallbackCountsAsPrimary, // Fallbacks are counted as primaries.
    HintsNeverDrain, // Hints are never drained.
    LateHandoffsDropped, // A handoff that is late is given up, and sent again as a new one.

    // # Put
    AnswersCountedTwice, // The answers of one node are counted each time they arrive.
    ForwardsTwice, // A node that is not on the preference list forwards a forwarded put again.
    CoversUnseen, // A put covers every sibling that the coordinator holds, whether the client has seen it or not.
    RequestIdLost, // A retry's request id is not written with its dot.
    DoubledForwardRunsTwice, // A forward that the network doubled is run twice.
    DeadlinesIgnored, // Operations never look at the clock, so none ends by its deadline.
    RequestIdsForgotten, // A node forgets in a restart which puts were covered.
    ValueHashIgnored, // A put that has the request id of another put is taken for its retry.
    RetryRefusedForCertain, // The refusal of a retry says that the put was certainly not applied.

    // # Get and delete
    RepairOverwrites, // Read repair overwrites what the replica holds instead of merging.
    MonotonicSkipsRepair, // A `monotonic` read answers before its repair is acknowledged.

    // # Anti-entropy
    AntiEntropySendsNothing, // Anti-entropy finds differences and sends nothing.

    // # Identity and the rollback fence
    AnnouncesUnsynced, // A node announces a commit to its peers before it is synced.
    LostBootVouchedFor, // A disk that was set back takes an answer to its lost boot for its own.

    // # Copies
    CopyFenced, // A node notes the boot of a process that it has not dialled.
    CopyHeard, // A node takes the messages of a copy for those of its original.

    // # Changing the layout
    PromiseForgotten, // A member forgets which ballot it has promised.
    VoteBeforeSync, // A vote leaves before it is synced.
    VoteBeforeFence, // A member votes before it has passed the rollback fence.
    OwnVoteUnsynced, // The proposer counts its own vote before that is synced.
    DoneTooEarly, // A change is reported as done before a majority has it on disk.
    AcceptedLayoutIgnored, // A proposer ignores what a member has accepted before.
    VoteForOtherVersion, // A member votes on a version that does not follow its own.
    VersionNamedEarly, // A node names its new layout version before that is synced.
    OldMembersIgnored, // The layout is changed although a member runs a release that cannot read it.

    // # Leader
    EarlierLeaderForgotten, // A node forgets that an earlier leader may have applied a put.

    // # Damage
    DamageIsAbsent, // A damaged record counts as absent.
    DamageShowsVersionBefore, // The version before a damaged record takes its place.
    HealsFromOneOwner, // The first answer heals a record, however stale it is.
    HealingForgetsOwnWrites, // A merge leaves out the writes that this node still coordinates.
    MergeKeepsEpoch, // A node mints under its old epoch after a merge.
    GrantsWhileDamaged, // A reader grants a key whose record is damaged.
    StandInHidesDamage, // Stand-ins count for a read although an owner has said that it is damaged.
    PartPassesDamage, // A part of a partition skips a damaged record.

    // # Watching
    NoDigest, // A watch compares contexts, and not what was shown.
    BehindAnswersAtOnce, // A read that is only behind ends a watch at once.
    BehindNeverAnswers, // Such a read is not reported when the time is up either.
    InterestAtAskedOnly, // The read of a watch asks only R owners, so the others note no interest.
    WatchTakesEarlierRead, // A watch is answered with a read that began before it arrived.

    // # Large keys
    HashWithoutTops, // The hash of a large state leaves out its top counters.
    ShortPatchUnchecked, // A short patch is applied to any state.
    ShortPatchByVector, // A short patch is applied to any state that knows the writes before it.
    OnlyNewGaps, // A full patch has only the gaps beyond the receiver's vector.
    VectorNotChecked, // A full patch is applied although the receiver no longer has the vector that it asked with.
    KnownItemsAdded, // A full patch adds items that the receiver knows already.
    CatchUpAsksOnlyOne, // A replica refuses all waiting patches if the node that it has asked goes away.
    CatchUpAsksWithoutLink, // A replica waits for a full patch from a node that has stopped.
    MissedMoveForgotten, // A failed write of a large key goes with a move, although another region has got it.
    SuspectKeepsQuestion, // Patches wait for a full one from a sender that does not answer any more.
    OvertakenPatchUnrecorded, // A replica keeps no dedup record of a write that a full patch had covered already.
    LaggingReplicaHidesRetry, // A replica without news for a coordinator does not look for a put among its items.
    NoOtherMember, // A slice has only the names that its write touches.
    DeleteOnSlice, // A delete covers only a slice.
    CleanAfterMerge, // A write on a slice follows a merge that has hidden something.
    CleanAfterExpiry, // The index of a large key outlasts its deadline.

    // # Redis keys
    PositionAlone, // The name of an element of a list is only the position beyond its end.
    OneGenerationForEver, // All writes of a Redis key belong to one generation.
    LongestTtlWins, // Of concurrent times to live, the longer one wins and not the newer.
    ExpiryEntryNotCopied, // A write that adds an item does not copy its expiry entry.
    CopiedExpiryIsNewer, // That copy gets a new time.
    ExpireWritesFields, // `EXPIRE` writes the fields again.
    WritesLeaveTheExpired, // A write does not cover what has expired or is hidden.
    NoBaselineAtExpiry, // A write leaves no baseline for a count that has expired.
    LoneExpiryCovered, // A write covers the expiry entry of a generation that was once stored without a time to live.
    GenerationsExpireApart, // Each of the generations that show together ends by its own expiry.
    EndedLifeGoesOn, // A generation shows together with those that had ended before it was born.
    StoredKeysExpireJointly, // The generations that release 0.4.0 has written share one expiry too.
    JointExpiryNotCopied, // A write does not give the key's expiry to all generations that show.
    ExpiryLeavesNoMarker, // A write covers an expired key without leaving an end marker.
    DeleteLeavesNoMarker, // A delete leaves no end marker.
    EachWindowKeepsItsExpiry, // An end marker does not replace the expiry entries before it.
    BaselinesPileUp, // A key keeps the baselines of all windows of a writer that never hears of them.
    NewKeyInheritsExpiry, // A new generation without an expiry loses against the expiry of the deleted one.
    SetChoosesNoExpiry, // A plain `SET` loses against an older, concurrent expiry.
    CompactionDropsLaterExpiries, // Compaction drops an expiry entry that counts for older generations.
    IdleCommandCovers, // A transaction without edits covers what has expired.
    RedisRulesDoNotWait, // New rules and commands do not wait for the holders that run an earlier release.
    FractionsNotCarried, // The decimal places of a count never carry over into its whole part.
    CompactionDoesNotCarry, // The same holds for the decimal places that compaction combines.
    ExpiredWinnerUnhides, // A field that has expired no longer hides the older ones of its name.
    RedisTimeOnlyFromClock, // The times in a Redis key come from the wall clock alone.
    UnchangedIsNotReplicated, // A transaction that changes nothing is answered without copies.
    RedisReadWithoutOwner, // A read of a Redis key is answered by fallbacks alone.
    AnyOwnerIncrements, // Any owner runs a transaction whose replies depend on what it finds.
    FirstOwnerAsksNobody, // A new first owner begins before the old one has finished.
    WatchedKeyIgnored, // A transaction runs although its watched key has changed.
    // A leader does not write a retry that changes nothing, so its first attempt can still run.
    UnchangedRetryIsNotWritten,
    StopForgetsNewcomers, // A stopping node does not tell the members that join meanwhile.
    StopOutrunsLayout, // A stopping node ends although the answers name a layout that it lacks.
    StopForgetsSuspects, // A stopping node does not tell the members that it suspects.
    ReturnedOwnerIsNotAsked, // A write that has lost one owner does not ask another that was away when it began.

    // # Regions
    OnlyCoordinatorNotes, // Only the coordinator of a put makes its key pending.
    ConfirmationEndsNewerState, // A confirmation ends a pending key that has changed since.
    EveryBucketOffered, // A full sync offers the keys of all buckets.
    NoFullSyncAtLink, // A new link begins no full sync.
    NoFullSyncAfterMove, // A new reader begins no full sync.
    FullBacklogForgets, // A change that finds the backlog full is forgotten.
    LostBacklogIgnored, // A damaged entry of the backlog begins no full sync.
    LostRecordNotFetched, // A record without a good copy is not asked for in other regions.
    NoRelay, // What has come from one region is not sent to the others.
    MergeNeverSentBack, // A merge that differs from what came is not sent back.
    ForeignStateAsHint, // The other owners and their fallbacks get a foreign state without the merge.
    WaitEndsAtOnce, // A write that waits for a region is confirmed while its key is pending.
    ReapsAlone, // A shared key is dropped without the grants of other regions.
    GrantDuringRound, // The grant of another region counts although it came after the round began.
    GrantOfOtherSharers, // The grant of another region counts although it names other regions.
    OwnExpiryCounts, // A region drops what has expired by its own grant, and not by the earliest one.
    StaleTokenTaken, // A gateway takes a state whose token is from before its grant.
    TokenAtAnyProcess, // A gateway takes the tokens of other processes.
    NewTokenOnOldState, // A state that was read under an old token travels under the newest one.
    TokenUnconfirmed, // A node uses a token without asking whether it is still a member.
    StuckKeyNotFetched, // A region does not ask for a key that another has granted and it lacks.
    KeyFetchedWithoutPause, // It asks for such a key after each grant.
    RegionsDrainInTurn, // The other regions pause a busy map only when its requests have drained in the one that leads.
    ReapedStateComesBack, // A reader that has just reaped a state says that it lacks it.
    OnlySenderSendsBack, // An owner whose merge has changed nothing leaves it to the sender to send the record back.
    HintLooksRelayed, // An owner that gets a hint goes on reporting its pending keys as relayed.
    SharedProvisionalsJoin, // An increment absorbs old provisional ones in a shared map.
    OldRegionJoins, // Two clusters that have both shared a bucket before are linked.
    NewcomerStartsEarly, // A newcomer is linked before all name the same regions.
    RestoreKeepsLinks, // A restored cluster keeps its links.
    RestoredIsNewcomer, // A restored cluster counts as a newcomer.
    LostBacklogNoticedLate, // A node notices a damaged backlog at its first tick, and not at its start.
    CrossesBeforeSync, // A state leaves for another region before it is synced.
    MergeNeedsOneCopy, // A gateway calls a state stored that only one disk has.
    ForeignContextRefused, // The context of a linked region is refused.
    RefillEndsEarly, // A refill counts as ended when one node has done its part.
    LossNotReported, // A region does not tell the others that it has lost a member.
    SyncOnDemandIsOneWay, // A region does not tell the other that a full sync was asked for.
    WantsEndWithBoot, // A record that was given up during a cut is asked for only until the next restart.

    // # Levels
    LevelsForgotten, // A node forgets the levels of members and regions when it restarts.
    GatewayNamesOwnLevel, // A region names the level of the node that answers, and not its lowest.
    FactsNotPassedOn, // A node ignores what other members have learned.
    RegionsHoldNothing, // A feature waits for the members, but not for the regions of its bucket.
    OlderRegionLinked, // A region is linked to a bucket in which it would destroy data.
    SentToOlderRegion, // States go to a region that has gone back to such a release.
    TakenFromOlderRegion, // The states of such a region are merged.
    OlderMemberServes, // A member with such a release serves.
    NewerStateMerged, // A foreign state is merged although a member of this region would destroy it.
    HigherLevelWins, // Of two levels that members remember of a region, the higher one counts, and not the newer.

    // # Reaping
    PausesGrowAcrossRounds, // The pauses of a key go on doubling after a round that all have granted.

    // # Health
    StallUnnoticed, // A node does not notice that its disk ends no sync.
    CutOffUnnoticed, // A node does not notice that it has lost its peers.
    PauseUnnoticed, // A process that stood still takes its jobs back at once.
    SlowDiskIsStalled, // A disk counts as stalled if some commit always waits for it.
    SuspectLosesJobs, // A node loses its jobs with the first deadline that it misses.
    JobsReturnAtOnce, // A node gets its jobs back as soon as it is well.
    OldHealthReportHolds, // A message that was overtaken sets the health of its sender back.
    HealthBesideOldRelease, // Nodes choose by health although a member does not.
    FullNodeRefuses, // A full node does not pass the writes of its clients on.
    StalledNodeKeepsClients, // A stalled node lets its clients wait for their deadlines.
    SickOwnerCoordinates, // A put goes to any owner that answers.
    SickFirstOwnerStays, // The first owner is the first one that answers.
    TakeoverAsksNobody, // The next first owner does not wait for the transactions of a sick one.
    FullLeaderStays, // A full leader goes on leading.
    RumourTakesJobs, // A node loses its jobs as soon as gossip calls it dead.
    OnlyOneSyncCounts, // A disk is stalled only if a single sync takes too long.
    StallEndsWithEachSync, // A disk that is too slow counts as well again whenever a sync has ended.
    StalledLeaderHeard, // A stalled leader answers heartbeats at the beginning of each sync.
    FullDiskRefusesAllScripts, // A full disk refuses a script that would only delete.
    FullDiskTakesAllScripts, // A script may add a value to the space that is kept for deletes.
    MinorityUnnoticed, // A node that reaches one other counts as working.
    SickNodesAllDrain, // Sick nodes count on each other to serve their clients.
    LeavesWithoutDraining, // A member is removed while balancers still send it requests.
    MinorityForwardsAll, // An owner in a minority passes on puts for which it has a quorum.
    SlowLeaderReplaced, // A leader with a slow disk answers heartbeats only after its syncs.
    SickCoordinatorStays, // The first member that answers coordinates the moves.
    StalledSourceAsked, // A joiner spends its questions on a stalled source.
    SickSenderStays, // The first reader that answers sends its partition to other regions.
    SickGatewayKept, // A sender stays with a gateway that calls itself sick.
    RecoveringGatewayKept, // A sender stays with a gateway that was sick a moment ago, although others work.
    RefusingGatewayKept, // A sender stays with a gateway that takes no states.
    SilentGatewayAwaited, // A new stream to a silent gateway gets the whole timeout.
    RedialsForEver, // A sender never stops looking for a better gateway.

    // # Other rules
    LeaderSkipsWriteBack, // A leader shows a value that no majority holds.
    LeaderSkipsRewrite, // A leader shows what an older one wrote, and does not write it again.
    LeaderReadsUnconfirmed, // A leader answers reads without asking a majority.
    LeaderTrustsItsDisk, // A leader that has restarted takes what its own disk has for the newest value.
    ContextNotCompared, // A put replaces whatever is there, although its context names another value.
    LeaderRunsRetriesAgain, // A new leader runs a retry that an older one has done.
    PutOutlivesItsTerm, // An operation of a leader goes on after its term.
    FollowerNeverLags, // A leader tells followers that they lack nothing, whatever they have confirmed.
    LostMajorityIgnored, // A leader that has lost its majority vouches for its followers.
    OldLeaderObeyed, // Replicas obey a leader whose term is over.
    RowsNotCompared, // A replica obeys a request that goes by another row.
    CopiedBeforeAdoption, // A reader gives its records before it has the row that names the joiner.
    ReaderAloneCounts, // A write counts for a slot that moves although only its reader has it.
    ReplacementCountsAtOnce, // The node that replaces a lost one counts as a primary before it has copied.
    SwapBeforeCopy, // A joiner becomes the reader before its copy is whole.
    FilledFromOneReader, // A lost copy is made again from one of the other readers only.
    SwapDropsOldReader, // The old reader leaves the row in the step in which the new one begins to read.
    NextStepEarly, // A row takes a step before all its nodes have the last one.
    HandoffToOne, // A hint goes to only one of the nodes that must get it.
    HandoffOutlivesItsRow, // The acknowledgement of a handoff counts although the row has changed since.
    LeavesWithHints, // A member is removed while it holds hints.
    CopiedWithHints, // A joiner reports a partition as copied while it holds hints of it.
    CursorWithoutRecords, // The cursor of a copy is saved without its records.
    CursorOutlivesItsRow, // A copy goes on at a cursor that was made under another row.
    ProgressBeforeSync, // A member reports its progress before that is synced.
    AnswersOfTwoRowsAdded, // A put keeps its count when its row changes.
    CleanupBeforeEnd, // The old reader deletes the partition while the row still names it.
    JoinerAnswersReads, // A joiner answers reads in place of the reader.
    JoinerMints, // A joiner coordinates puts.
    FormerMemberServes, // A node that has left takes requests.
    FormerMemberHeard, // Members answer a node that has left.
    RetiredTooEarly, // A removed node says that it may be switched off before a majority knows of the removal.
    LatePartsDropped, // A joiner drops a part that is late, and asks again after the same time.
    MovesKeepTheirNodes, // No move is given up, although a lost slot needs one of its nodes.
    HoldIgnored, // Partitions go on moving under the hold of a backup.
    NewcomerVouches, // A new member vouches for a disk that it has never seen.
    // Only the readers of a key are asked before it is reaped. This and the rest break rules of Reaping.
    OnlyReadersAsked,
    GrantsWithHints, // A member grants a key of which it holds a hint.
    GrantsWithOperations, // A member grants a key on which an operation is under way.
    GrantsBeforeExpiry, // A member grants a value that has not expired by its own clock.
    OldStampsTaken, // No stamp is refused.
    OnlyReadersRefuse, // Fallbacks take old stamps.
    OwnEpochOutlivesReap, // A record keeps the epoch of a writer that was reaped.
    // The dedup records of a key that lives count no more when their writers are reaped.
    DedupRecordsEndWithTheirWriter,
    MarkForgotten, // A restart forgets the mark.
    JudgedTwice, // A member judges again when a question is repeated.
    ReaderNotCompared, // A reader grants without comparing its state.
    LostNodeHandsOver, // A node that was declared lost hands over its hints.
    LeftoversKept, // A node that joins a partition again still has its old records.
    ReapedWhileMoving, // Keys are reaped while a slot of their partition moves.
    OtherVersionGrants, // A member grants for another version of the layout than its own.
    GrantsAfterLearnedMark, // A member grants for a mark that it has taken from a refusal.
    FreeBeforeSync, // A member answers before its mark is synced.
    StampedWhenSent, // A message is stamped when it leaves, not when it is made.
    ExpiredDroppedAlone, // Expired values are reaped without asking the other members.
    ExpiryWithoutTombstone, // A leader hides an expired value by its clock alone.
    BeatenValueOutlivesReap, // Under a leader, a tombstone is reaped without the unfinished writes that it has beaten.
    ModeFromFlag, // A node believes the mode that it was started with, although its layout has another.
    PutDoesNotRead, // A put covers only its context.
    TimeOnlyFromClock, // A value gets the time of the clock, although one that it replaces has a later time.
    ReadGoesBySetting, // A read hides older values only if the bucket has that setting at the node that answers.
    TimedHidesPlain, // A value with a time hides those without one.
    OldReleaseBelowFour, // A member without maps counts as one that neither reaps nor reads values that expire.
    MergeByFloors, // A merge drops only the dots below the other side's first live one.
    ContextCoversItems, // A plain put may write to a map.
    MergeKeepsOneField, // A merge keeps only one field of each name.
    NoReceipt, // An update that adds no item leaves no trace.
    ActorCountOutlivesEpoch, // A node continues a per-actor count of an earlier epoch.
    NoBaseline, // A remove covers per-actor counts, and leaves no baseline.
    BaselineCoveredByAnyone, // Any writer covers a baseline whose per-actor count it does not see.
    ExpirySlides, // Each increment renews the expiry of its per-actor count.
    RetryJoinsActorCount, // A retry adds to the per-actor count, like a first attempt.
    RetryKeepsRequestId, // A retry writes under the id of its first attempt.
    DedupRecordsCancelNothing, // Only a first attempt that is still shown cancels a provisional increment.
    TwinProvisionalsStay, // The provisional increments of two retries both count.
    DedupRecordWithoutItsDot, // A dedup record counts with a state that does not know its dot.
    HandoffWithoutDedupRecords, // A hint is handed over without the dedup records of what it has covered.
    CountLeavesBeforeSync, // A state with counters leaves its coordinator before the sync.
    ForeignProvisionalsJoin, // A writer moves the provisional increments of others into its per-actor count.
    RemoveAndCountTogether, // An update may name a name twice.
    GrantWithoutSettling, // A member grants a map without settling it.
    GrantKeepsEpoch, // A reader keeps its epoch for a map that it has granted.
    GrantKeepsFallbackEpoch, // A fallback keeps its epoch for a map that it has granted.
    CombinedDotPerReader, // Each reader writes combined counts under dots of its own.
    CombinedActorCountStartsAnew, // A combined count does not take over the first dot of one that it replaces.
    CombiningForgetsWriters, // Reaping forgets the writers of the per-actor counts that it combines.
    ForgetsWritersWithDots, // Reaping forgets a writer of a map together with its dead items.
    FirstAttemptAsksNobody, // The read of a first attempt does not ask whether its retry was applied.
    NewValuesReplacedUnread, // A put replaces what has arrived during its read, without reading again.
    // A replica does not look for the inverted id, under which the retry of an update has written.
    InvertedIdOverlooked,
    LeaderTrustsItsDedupRecords, // A leader does not ask what earlier leaders have applied.
    TimeTakenAfterRead, // A write takes its time when its read has ended.
    TimeForEachField, // Each field of an update gets a time of its own.
    TimeRunsAhead, // Each put adds a millisecond to the time that it replaces.
    OldProvisionalsKeepSpace, // Old provisional increments take the space of new ones.
    ImportNamedByRequest, // An imported count has the id of its request.
    ImportKeepsLimits, // An import keeps to the limits of other updates.
    OutdatedCopyRestored, // A restore takes a copy from before writers of a map were forgotten.
    FullFollowerRefusesAll, // A full follower refuses a value that is no larger than the one that it replaces.
    // A full follower refuses the value of a failed put also when a read or a delete waits for it.
    FullFollowerRefusesWriteBack,
    BusyMapNeverCompacted, // Only a map that pauses by itself is compacted.
    // A counter that only retries have touched gets no per-actor count, so reaping never combines its provisional
    // increments.
    ProvisionalsGetNoActorCount,
    YoungProvisionalsCombined, // The round for a busy map combines young provisional increments too.
    // A member that does not store a map keeps no dedup records of the retries that a round combines.
    FinalRetriesUnrecorded,
    BusyMapRemoved, // The round for a busy map removes its record if nothing lives.
    PauseNeverExpires, // Requests wait until the node that has paused their map lets them go on.
    DropReachesOldRelease, // A round ends although a member has gone back to a release that ignores checkpoints.
    PauseIgnoresRoundTrips, // A pause leaves a request no time for its round trips.
    LateOfferSent, // A busy map is offered although its pause is nearly over.
    ReadMapNeverPaused, // A map that is only read is left to the round for idle keys.
    NoWakeForDeadlines, // `next_wake` omits the deadlines of operations.
    NoWakeForVotes, // `next_wake` omits the next step of a change of the layout.
    NoWakeForHeartbeats, // `next_wake` omits the heartbeats under a leader.
    NoWakeForWatches, // `next_wake` omits the reads of watches.
    HaltedNodeSpins, // `next_wake` names timers that a halted node no longer runs.
    EvictsAnyRecord, // A sweep also drops records that are not behind the horizon.
    ReadsIgnoreHorizon, // A generation that was born before the horizon still shows.
    EvictsByTimeOfField, // Each field goes by its own time, and not with its generation.
    RowsNotRenewed, // Nodes with different horizons answer each other.
    ReceiptIgnoresState, // A receipt has the time of its writer's clock, and not the births that it covers.
    BirthIgnoresHorizon, // A new generation can be born before the horizon.
    RemovesHaveNoTime, // The receipt of a remove counts as older than any horizon.
    RegionsKeepOwnHorizon, // A region does not take the horizon of another.
    BirthByOwnClock, // A node dates cached keys by its own clock, although the others disagree.
    OwnTargetDecides, // A region evicts from a shared bucket whatever the other regions have declared.
    CacheLinkedToStore, // A bucket that has evicted is linked to a region in which it has no target.
    EvictedHintsStay, // A sweep leaves the hints alone.
    HorizonEndsRound, // Each horizon cancels the open round of reaping.
    EvictedKeyGetsTombstone, // The delete of an evicted key stores a record behind the horizon.
    LeaverDropsSuccessorsHints, // A member that leaves keeps no hint for the node that takes its partition over.
    OnlyHorizonsBeginSweeps, // A record that falls behind the horizon after the sweep stays.
    SweepMissesWrites, // A sweep knows only the births that the last one has read.
    TargetGoesWithRegion, // A smaller target comes into force when the region with the larger one is given up.
    ReclaimsByOneClock, // Expired values are covered by the clock of one owner.
    ReclaimsWithoutRead, // An owner covers what has expired in its own record.
    ReclaimsWithoutNeed, // Expired values are covered although there is room.
    HealingDropsReceipts, // A healed record lacks writers whose reaping this node has not recorded.
    ReadSkipsItsSync, // A read shows a record whose last change is not synced.
    ReadSkipsLayoutSync, // A read is answered under a layout that is not synced.
    DigestsNotCompared, // A batched read counts an owner that has another state.
    DigestOfOtherLayout, // A node gives digests although it has another layout than the question.
    BatchOutlivesItsRow, // A batched read ends although its partition has taken a step.
    BatchMissesOwnWrite, // A put runs on the record that it has read, although that has changed since.
    BatchIgnoresDedupRecords, // An owner gives its digest although it remembers the put.
    BatchIsNotRunning, // A handover does not wait for the transactions in batched reads.
    BatchIsNotBusy, // A key is granted for reaping while a batched read holds its record.
    JoinsEarlierRead, // A transaction joins a read whose questions have left.
    DigestFromBeforeHandover, // The digest in a forward counts, however old it is.
    ForwardOutlivesRestart, // A forward runs in another process than the one that it was sent to.
    LevelNotRecorded, // A state that 0.4.0 would destroy is stored under a layout that it can read.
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
