//! Which kind of random run catches which bug.

use driftkv_core::planted::Bug;
use driftkv_sim::invariants::Invariant;
use driftkv_sim::run::Mode;

/// Those in runs that make room.
pub const ROOM: &[(Bug, Invariant)] = &[
    (Bug::EvictsAnyRecord, Invariant::OnlyOldKeysGo),
    (Bug::SweepMissesWrites, Invariant::RoomIsMade),
    (Bug::ReadsIgnoreHorizon, Invariant::ReplacedStaysGone),
    (Bug::EvictsByTimeOfField, Invariant::OnlyOldKeysGo),
    (Bug::RemovesHaveNoTime, Invariant::ReplacedStaysGone),
];

/// The bugs, each with the invariant that catches it.
pub const PLANTED: &[(Bug, Invariant)] = &[
    (Bug::EffectBeforeSync, Invariant::NothingUnsyncedShows),
    (Bug::ReadSkipsItsSync, Invariant::NothingUnsyncedShows),
    (Bug::DigestsNotCompared, Invariant::PromisesAreKept),
    (Bug::CoversUnseen, Invariant::AcknowledgedWritesStay),
    (Bug::LoneValue, Invariant::UnseenSiblingsStay),
    (Bug::EpochSurvivesCrash, Invariant::OneDotOneValue),
    (Bug::HintDeletedUnchecked, Invariant::HintsGoHome),
    (Bug::AnswersCountedTwice, Invariant::HonestQuorums),
    (Bug::RepairOverwrites, Invariant::StatesOnlyGrow),
    (Bug::ForwardsTwice, Invariant::ForwardedOnce),
    (Bug::FallbackCountsAsPrimary, Invariant::HonestQuorums),
    (Bug::MonotonicSkipsRepair, Invariant::MonotonicReads),
    (Bug::CoversUnseen, Invariant::UnseenSiblingsStay),
    (Bug::MergeForgetsFloor, Invariant::DeletedValuesStayAway),
    (Bug::HintsNeverDrain, Invariant::HintsGoHome),
    (Bug::AntiEntropySendsNothing, Invariant::ReplicasConverge),
    (Bug::RequestIdLost, Invariant::OneRequestOneWrite),
    (Bug::DoubledForwardRunsTwice, Invariant::OneRequestOneWrite),
    (Bug::DeadlinesIgnored, Invariant::EveryRequestEnds),
    (Bug::AnnouncesUnsynced, Invariant::NoFalseFence),
    (Bug::AnswersCountedTwice, Invariant::PromisesAreKept),
    (Bug::CoversUnseen, Invariant::PromisesAreKept),
    (Bug::RequestIdsForgotten, Invariant::RetriesAreRecognised),
    (Bug::ValueHashIgnored, Invariant::RetriesAreRecognised),
    (Bug::KnownWritersCounted, Invariant::ContextsStayValid),
    (Bug::AcceptedLayoutIgnored, Invariant::OneLayoutAVersion),
    (Bug::VoteForOtherVersion, Invariant::VotesAreOnDisk),
    (Bug::PromiseForgotten, Invariant::VotesAreOnDisk),
    (Bug::VoteBeforeSync, Invariant::VotesAreOnDisk),
    (Bug::VoteBeforeFence, Invariant::VotesAreOnDisk),
    (Bug::OwnVoteUnsynced, Invariant::VotesAreOnDisk),
    (Bug::DoneTooEarly, Invariant::VotesAreOnDisk),
    (Bug::VersionNamedEarly, Invariant::VotesAreOnDisk),
    (Bug::AnswersCountedTwice, Invariant::VotesAreOnDisk),
    (Bug::OldMembersIgnored, Invariant::EveryMemberReadsIt),
    (Bug::RetryRefusedForCertain, Invariant::RefusalsAreTrue),
    (Bug::UnknownWritersPileUp, Invariant::RecordsStaySmall),
];

/// The same under a leader.
pub const LEADING: &[(Bug, Invariant)] = &[
    (Bug::LeaderSkipsWriteBack, Invariant::Linearizable),
    (Bug::OldLeaderObeyed, Invariant::Linearizable),
    (Bug::LeaderSkipsRewrite, Invariant::Linearizable),
    (Bug::LeaderReadsUnconfirmed, Invariant::Linearizable),
    (Bug::LeaderTrustsItsDisk, Invariant::Linearizable),
    (Bug::ContextNotCompared, Invariant::Linearizable),
    (Bug::LeaderRunsRetriesAgain, Invariant::Linearizable),
    (Bug::PutOutlivesItsTerm, Invariant::Linearizable),
    (Bug::LostMajorityIgnored, Invariant::AgesAreTrue),
    (Bug::EarlierLeaderForgotten, Invariant::RefusalsAreTrue),
];

/// The same for the bugs that show only while members change.
pub const MOVING: &[(Bug, Invariant)] = &[
    (Bug::RowsNotCompared, Invariant::MembersKeepTheRules),
    (Bug::DigestOfOtherLayout, Invariant::MembersKeepTheRules),
    (Bug::CopiedBeforeAdoption, Invariant::MembersKeepTheRules),
    (Bug::ReaderAloneCounts, Invariant::CopiesAreKept),
    (Bug::ReplacementCountsAtOnce, Invariant::CopiesAreKept),
    (Bug::SwapBeforeCopy, Invariant::CopiesAreKept),
    (Bug::FilledFromOneReader, Invariant::MembersKeepTheRules),
    (Bug::CursorWithoutRecords, Invariant::CopiesAreKept),
    (Bug::CursorOutlivesItsRow, Invariant::MembersKeepTheRules),
    (Bug::AnswersOfTwoRowsAdded, Invariant::CopiesAreKept),
    (Bug::CleanupBeforeEnd, Invariant::CopiesAreKept),
    (Bug::SwapDropsOldReader, Invariant::MembersKeepTheRules),
    (Bug::NextStepEarly, Invariant::MembersKeepTheRules),
    (Bug::LeavesWithHints, Invariant::MembersKeepTheRules),
    (Bug::CopiedWithHints, Invariant::MembersKeepTheRules),
    (Bug::ProgressBeforeSync, Invariant::MembersKeepTheRules),
    (Bug::JoinerMints, Invariant::MembersKeepTheRules),
    (Bug::FormerMemberServes, Invariant::MembersKeepTheRules),
    (Bug::FormerMemberHeard, Invariant::MembersKeepTheRules),
    (Bug::RetiredTooEarly, Invariant::MembersKeepTheRules),
    (Bug::NewcomerVouches, Invariant::MembersKeepTheRules),
    (Bug::HandoffToOne, Invariant::HintsGoHome),
    (Bug::HandoffOutlivesItsRow, Invariant::HintsGoHome),
    (Bug::JoinerAnswersReads, Invariant::PromisesAreKept),
    (Bug::LatePartsDropped, Invariant::MovesEnd),
    (Bug::LateHandoffsDropped, Invariant::HintsGoHome),
    (Bug::HoldIgnored, Invariant::CopiesAreKept),
];

/// The same for the bugs of reaping.
pub const REAPING: &[(Bug, Invariant)] = &[
    (Bug::OnlyReadersAsked, Invariant::NothingIsRevived),
    (Bug::GrantsWithHints, Invariant::NothingIsRevived),
    (Bug::GrantsWithOperations, Invariant::NothingIsRevived),
    (Bug::OldStampsTaken, Invariant::NothingIsRevived),
    (Bug::OnlyReadersRefuse, Invariant::NothingIsRevived),
    (Bug::OwnEpochOutlivesReap, Invariant::OneDotOneValue),
    (Bug::ReaderNotCompared, Invariant::NothingIsRevived),
    (Bug::ExpiredDroppedAlone, Invariant::NothingIsRevived),
    (Bug::LeftoversKept, Invariant::NothingIsRevived),
    (Bug::GrantsBeforeExpiry, Invariant::ReapingKeepsTheRules),
    (Bug::MarkForgotten, Invariant::ReapingKeepsTheRules),
    (Bug::JudgedTwice, Invariant::ReapingKeepsTheRules),
    (Bug::ReapedWhileMoving, Invariant::ReapingKeepsTheRules),
    (Bug::OtherVersionGrants, Invariant::ReapingKeepsTheRules),
    (Bug::GrantsAfterLearnedMark, Invariant::ReapingKeepsTheRules),
    (Bug::FreeBeforeSync, Invariant::ReapingKeepsTheRules),
    (Bug::StampedWhenSent, Invariant::ReapingKeepsTheRules),
    (Bug::ExpiryWithoutTombstone, Invariant::Linearizable),
    (Bug::ModeFromFlag, Invariant::ReapingKeepsTheRules),
];

/// The same for the bugs that show only if disks are copied.
pub const COPYING: &[(Bug, Invariant)] = &[
    (Bug::CopyFenced, Invariant::NoFalseFence),
    (Bug::CopyHeard, Invariant::NoFalseFence),
    (Bug::EpochsBeginAtOne, Invariant::AcknowledgedWritesStay),
    (Bug::EpochSurvivesCrash, Invariant::AcknowledgedWritesStay),
];

/// The same for the bugs of maps and of last write wins.
pub const MAPS: &[(Bug, Invariant)] = &[
    (Bug::PutDoesNotRead, Invariant::LastWriteWins),
    (Bug::ReadGoesBySetting, Invariant::LastWriteWins),
    (Bug::TimedHidesPlain, Invariant::ChangesStay),
    (Bug::MergeByFloors, Invariant::RemovedForGood),
    (Bug::MergeKeepsOneField, Invariant::ChangesStay),
    (Bug::ActorCountOutlivesEpoch, Invariant::ChangesStay),
    (Bug::NoBaseline, Invariant::RemovedForGood),
    (Bug::BaselineCoveredByAnyone, Invariant::RemovedForGood),
    (Bug::ExpirySlides, Invariant::ExpiriesAreKept),
    (Bug::RetryJoinsActorCount, Invariant::CountedOnce),
    (Bug::RetryKeepsRequestId, Invariant::ChangesStay),
    (Bug::CombinedDotPerReader, Invariant::CountedOnce),
];

/// The same for the bugs of Redis keys.
pub const REDIS: &[(Bug, Invariant)] = &[
    (Bug::OneGenerationForEver, Invariant::ExpiriesAreKept),
    (Bug::LongestTtlWins, Invariant::ExpiriesAreKept),
    (Bug::ExpireWritesFields, Invariant::RemovedForGood),
    (Bug::RedisTimeOnlyFromClock, Invariant::LastWriteWins),
    (Bug::UnchangedIsNotReplicated, Invariant::RepliesAreDurable),
    (Bug::RedisReadWithoutOwner, Invariant::OwnersAnswer),
    (Bug::AnyOwnerIncrements, Invariant::RepliesAreExact),
    (Bug::WatchedKeyIgnored, Invariant::Linearizable),
];

/// The same for the bugs that need watchers, in clusters that reap.
pub const WATCHING: &[(Bug, Invariant)] = &[
    (Bug::NoDigest, Invariant::WatchesReportChanges),
    (Bug::BehindAnswersAtOnce, Invariant::WatchesReportChanges),
    (Bug::BehindNeverAnswers, Invariant::WatchersLearn),
];

/// The same for the bugs that need damage, each with the kind of cluster that shows it.
pub const DAMAGE: &[(Bug, Invariant, Mode)] = &[
    (Bug::DamageIsAbsent, Invariant::PromisesAreKept, Mode::Leaderless),
    (Bug::DamageIsAbsent, Invariant::Linearizable, Mode::Leader),
    (Bug::DamageShowsVersionBefore, Invariant::MonotonicReads, Mode::Leaderless),
    (Bug::DamageShowsVersionBefore, Invariant::Linearizable, Mode::Leader),
    (Bug::HealsFromOneOwner, Invariant::CopiesAreKept, Mode::Leaderless),
    (Bug::HealsFromOneOwner, Invariant::Linearizable, Mode::Leader),
    (Bug::GrantsWhileDamaged, Invariant::DamageHeals, Mode::Reaping),
    (Bug::PartPassesDamage, Invariant::CopiesAreKept, Mode::Members),
];

/// The same for the bugs that need large keys.
pub const LARGE: &[(Bug, Invariant, Mode)] = &[
    (Bug::HashWithoutTops, Invariant::PatchesEqualMerges, Mode::Redis),
    (Bug::ShortPatchUnchecked, Invariant::PatchesEqualMerges, Mode::Redis),
    (Bug::ShortPatchByVector, Invariant::PatchesEqualMerges, Mode::Maps),
    (Bug::OnlyNewGaps, Invariant::PatchesEqualMerges, Mode::Redis),
    (Bug::VectorNotChecked, Invariant::PatchesEqualMerges, Mode::Regions),
    (Bug::KnownItemsAdded, Invariant::PatchesEqualMerges, Mode::Redis),
    (Bug::NoOtherMember, Invariant::ExpiriesAreKept, Mode::Redis),
    (Bug::DeleteOnSlice, Invariant::RemovedForGood, Mode::Redis),
    (Bug::CleanAfterExpiry, Invariant::RepliesAreExact, Mode::Redis),
];

/// The same between regions.
pub const REGIONS: &[(Bug, Invariant)] = &[
    (Bug::OnlyCoordinatorNotes, Invariant::RegionsConverge),
    (Bug::EveryBucketOffered, Invariant::OnlySharedKeysLeave),
    (Bug::NoFullSyncAtLink, Invariant::RegionsConverge),
    (Bug::WaitEndsAtOnce, Invariant::WaitsAreTrue),
    (Bug::OwnExpiryCounts, Invariant::ExpiriesAreKept),
    (Bug::CrossesBeforeSync, Invariant::NothingUnsyncedShows),
    (Bug::MergeNeedsOneCopy, Invariant::RepliesAreDurable),
    (Bug::ForeignContextRefused, Invariant::ContextsStayValid),
    // These show that runs with regions also check the rules of one cluster.
    (Bug::EffectBeforeSync, Invariant::RepliesAreDurable),
    (Bug::FallbackCountsAsPrimary, Invariant::HonestQuorums),
    (Bug::NoFreshEpochOnAbsentKey, Invariant::OneDotOneValue),
    (Bug::CoversUnseen, Invariant::UnseenSiblingsStay),
    (Bug::SwapBeforeCopy, Invariant::CopiesAreKept),
];

/// The bugs that runs with a lasting sickness catch.
pub const SICKNESS: &[(Bug, Invariant)] = &[
    (Bug::StallUnnoticed, Invariant::JobsAreTakenOver),
    (Bug::CutOffUnnoticed, Invariant::JobsAreTakenOver),
    (Bug::FullNodeRefuses, Invariant::JobsAreTakenOver),
    (Bug::SickOwnerCoordinates, Invariant::JobsAreTakenOver),
    (Bug::SickFirstOwnerStays, Invariant::JobsAreTakenOver),
    (Bug::FullLeaderStays, Invariant::JobsAreTakenOver),
    (Bug::SickCoordinatorStays, Invariant::JobsAreTakenOver),
    (Bug::SickSenderStays, Invariant::JobsAreTakenOver),
    (Bug::SilentGatewayAwaited, Invariant::JobsAreTakenOver),
    (Bug::PauseUnnoticed, Invariant::JobsStay),
    (Bug::SlowDiskIsStalled, Invariant::JobsStay),
    (Bug::SlowLeaderReplaced, Invariant::JobsStay),
    (Bug::OnlyOneSyncCounts, Invariant::JobsAreTakenOver),
    (Bug::StalledLeaderHeard, Invariant::JobsAreTakenOver),
    (Bug::RumourTakesJobs, Invariant::JobsStay),
    (Bug::SuspectLosesJobs, Invariant::JobsStay),
    (Bug::JobsReturnAtOnce, Invariant::JobsStay),
];

/// Seeds that catch the bugs which take long to find. A change of the protocols may spoil one. The search then
/// goes on from seed 0, and prints the seed to put here.
pub const KNOWN_SEEDS: &[(Bug, Invariant, u64)] = &[
    (Bug::AcceptedLayoutIgnored, Invariant::OneLayoutAVersion, 39),
    (Bug::ActorCountOutlivesEpoch, Invariant::ChangesStay, 43),
    (Bug::AnswersCountedTwice, Invariant::HonestQuorums, 14),
    (Bug::AnswersCountedTwice, Invariant::PromisesAreKept, 143),
    (Bug::AnswersCountedTwice, Invariant::VotesAreOnDisk, 131),
    (Bug::BaselineCoveredByAnyone, Invariant::RemovedForGood, 43),
    (Bug::CopyHeard, Invariant::NoFalseFence, 342),
    (Bug::DamageIsAbsent, Invariant::Linearizable, 23),
    (Bug::DamageShowsVersionBefore, Invariant::Linearizable, 13),
    (Bug::DamageShowsVersionBefore, Invariant::MonotonicReads, 37),
    (Bug::DeleteOnSlice, Invariant::RemovedForGood, 20),
    (Bug::DigestsNotCompared, Invariant::PromisesAreKept, 24),
    (Bug::DoubledForwardRunsTwice, Invariant::OneRequestOneWrite, 32),
    (Bug::EpochSurvivesCrash, Invariant::OneDotOneValue, 138),
    (Bug::ExpireWritesFields, Invariant::RemovedForGood, 285),
    (Bug::ExpiryWithoutTombstone, Invariant::Linearizable, 23),
    (Bug::FormerMemberHeard, Invariant::MembersKeepTheRules, 16),
    (Bug::ForwardsTwice, Invariant::ForwardedOnce, 84),
    (Bug::FullLeaderStays, Invariant::JobsAreTakenOver, 16),
    (Bug::GrantsWithOperations, Invariant::NothingIsRevived, 25),
    (Bug::HandoffOutlivesItsRow, Invariant::HintsGoHome, 90),
    (Bug::HealsFromOneOwner, Invariant::CopiesAreKept, 70),
    (Bug::HoldIgnored, Invariant::CopiesAreKept, 156),
    (Bug::JobsReturnAtOnce, Invariant::JobsStay, 12),
    (Bug::JoinerAnswersReads, Invariant::PromisesAreKept, 24),
    (Bug::LateHandoffsDropped, Invariant::HintsGoHome, 288),
    (Bug::LatePartsDropped, Invariant::MovesEnd, 84),
    (Bug::LeaderSkipsRewrite, Invariant::Linearizable, 253),
    (Bug::LeaderSkipsWriteBack, Invariant::Linearizable, 253),
    (Bug::LeaderTrustsItsDisk, Invariant::Linearizable, 533),
    (Bug::LeftoversKept, Invariant::NothingIsRevived, 17),
    (Bug::LongestTtlWins, Invariant::ExpiriesAreKept, 34),
    (Bug::LostMajorityIgnored, Invariant::AgesAreTrue, 13),
    (Bug::MergeKeepsOneField, Invariant::ChangesStay, 25),
    (Bug::ModeFromFlag, Invariant::ReapingKeepsTheRules, 28),
    (Bug::MonotonicSkipsRepair, Invariant::MonotonicReads, 346),
    (Bug::NoFullSyncAtLink, Invariant::RegionsConverge, 13),
    (Bug::OldLeaderObeyed, Invariant::Linearizable, 55),
    (Bug::OldMembersIgnored, Invariant::EveryMemberReadsIt, 23),
    (Bug::OnlyCoordinatorNotes, Invariant::RegionsConverge, 199),
    (Bug::OnlyOneSyncCounts, Invariant::JobsAreTakenOver, 21),
    (Bug::OnlyReadersRefuse, Invariant::NothingIsRevived, 64),
    (Bug::PauseUnnoticed, Invariant::JobsStay, 110),
    (Bug::ReadGoesBySetting, Invariant::LastWriteWins, 66),
    (Bug::ReaderAloneCounts, Invariant::CopiesAreKept, 13),
    (Bug::ReadsIgnoreHorizon, Invariant::ReplacedStaysGone, 13),
    (Bug::RequestIdsForgotten, Invariant::RetriesAreRecognised, 35),
    (Bug::RumourTakesJobs, Invariant::JobsStay, 3442),
    (Bug::SickCoordinatorStays, Invariant::JobsAreTakenOver, 42),
    (Bug::SickSenderStays, Invariant::JobsAreTakenOver, 32),
    (Bug::SilentGatewayAwaited, Invariant::JobsAreTakenOver, 321),
    (Bug::SlowLeaderReplaced, Invariant::JobsStay, 22),
    (Bug::StalledLeaderHeard, Invariant::JobsAreTakenOver, 413),
    (Bug::SuspectLosesJobs, Invariant::JobsStay, 30),
    (Bug::SwapBeforeCopy, Invariant::CopiesAreKept, 20),
    (Bug::SwapBeforeCopy, Invariant::CopiesAreKept, 40),
    (Bug::UnknownWritersPileUp, Invariant::RecordsStaySmall, 26),
    (Bug::VectorNotChecked, Invariant::PatchesEqualMerges, 115),
    (Bug::VoteBeforeFence, Invariant::VotesAreOnDisk, 31),
    (Bug::WatchedKeyIgnored, Invariant::Linearizable, 15),
];
