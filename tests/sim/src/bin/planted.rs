//! `make planted`: plants each bug in turn, and runs seeds until the invariant that guards against
//! it fails.
//! Only this invariant is checked, so it catches the bug on its own. The same seed must pass
//! without the bug.
use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use driftkv_core::planted::{Bug, plant};
use driftkv_sim::invariants::Invariant;
use driftkv_sim::run::{Mode, Options, check, run, scenes};
use strum::VariantArray;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const SEEDS: u64 = 5_000;

/// The bugs, each with the invariant that catches it.
const PLANTED: &[(Bug, Invariant)] = &[
    (Bug::EffectBeforeSync, Invariant::NothingUnsyncedShows),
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
const LEADING: &[(Bug, Invariant)] = &[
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
const MOVING: &[(Bug, Invariant)] = &[
    (Bug::RowsNotCompared, Invariant::MembersKeepTheRules),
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
const REAPING: &[(Bug, Invariant)] = &[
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
const COPYING: &[(Bug, Invariant)] = &[
    (Bug::CopyFenced, Invariant::NoFalseFence),
    (Bug::CopyHeard, Invariant::NoFalseFence),
    (Bug::EpochsBeginAtOne, Invariant::AcknowledgedWritesStay),
    (Bug::EpochSurvivesCrash, Invariant::AcknowledgedWritesStay),
];

/// The same for the bugs of maps and of last write wins.
const MAPS: &[(Bug, Invariant)] = &[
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
const REDIS: &[(Bug, Invariant)] = &[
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
const WATCHING: &[(Bug, Invariant)] = &[
    (Bug::NoDigest, Invariant::WatchesReportChanges),
    (Bug::BehindAnswersAtOnce, Invariant::WatchesReportChanges),
    (Bug::BehindNeverAnswers, Invariant::WatchersLearn),
];

/// The same for the bugs that need damage, each with the kind of cluster that shows it.
const DAMAGE: &[(Bug, Invariant, Mode)] = &[
    (Bug::DamageIsAbsent, Invariant::PromisesAreKept, Mode::Leaderless),
    (Bug::DamageIsAbsent, Invariant::Linearizable, Mode::Leader),
    (Bug::DamageShowsVersionBefore, Invariant::MonotonicReads, Mode::Leaderless),
    (Bug::DamageShowsVersionBefore, Invariant::Linearizable, Mode::Leader),
    (Bug::HealsFromOneOwner, Invariant::CopiesAreKept, Mode::Leaderless),
    (Bug::HealsFromOneOwner, Invariant::Linearizable, Mode::Leader),
    (Bug::GrantsWhileDamaged, Invariant::DamageHeals, Mode::Reaping),
    (Bug::PartPassesDamage, Invariant::CopiesAreKept, Mode::Members),
];

/// The same between regions.
const REGIONS: &[(Bug, Invariant)] = &[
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

/// Those that random runs seldom meet, each with the scene that is written for it.
const SCRIPTED: &[(Bug, Invariant, &str)] = &[
    (Bug::ReadGoesBySetting, Invariant::LastWriteWins, "a_region_keeps_siblings_again_after_a_conflict_of_times"),
    (Bug::RedisReadWithoutOwner, Invariant::OwnersAnswer, "only_a_fallback_hears_a_read_of_a_shared_redis_key"),
    (Bug::MovesKeepTheirNodes, Invariant::MovesEnd, "a_disk_is_lost_while_a_row_names_all_members"),
    (Bug::HaltedNodeSpins, Invariant::WakesAreTimely, "a_node_halts_while_its_disk_stalls"),
    (Bug::NoWakeForDeadlines, Invariant::WakesAreTimely, "a_get_ends_at_its_deadline"),
    (Bug::NoWakeForWatches, Invariant::WakesAreTimely, "a_watch_ends_after_its_wait"),
    (Bug::NoWakeForVotes, Invariant::WakesAreTimely, "a_change_of_the_layout_needs_the_vote_of_its_proposer"),
    (Bug::NoWakeForHeartbeats, Invariant::WakesAreTimely, "each_new_leader_sends_its_heartbeats"),
    (Bug::LostBootVouchedFor, Invariant::MembersKeepTheRules, "an_answer_to_a_lost_boot_reaches_the_next"),
    (Bug::PausesGrowAcrossRounds, Invariant::ReplicasConverge, "a_repair_crosses_each_drop"),
    (Bug::LostBacklogNoticedLate, Invariant::WaitsAreTrue, "a_wait_asks_a_node_that_has_lost_its_pending_key"),
    (Bug::CopiedExpiryIsNewer, Invariant::ExpiriesAreKept, "an_increment_does_not_undo_an_expire"),
    (Bug::LoneExpiryCovered, Invariant::ExpiriesAreKept, "a_counter_keeps_its_ttl_beside_0_4_0"),
    (Bug::ExpiredWinnerUnhides, Invariant::LastWriteWins, "a_loser_stays_hidden_beside_0_4_0"),
    (Bug::WritesLeaveTheExpired, Invariant::RemovedForGood, "an_extension_does_not_revive_an_expired_count"),
    (Bug::GenerationsExpireApart, Invariant::ExpiriesAreKept, "two_new_hashes_end_by_the_newer_expiry"),
    (Bug::GenerationsExpireApart, Invariant::ExpiriesAreKept, "two_regions_create_a_hash_with_different_expiries"),
    (Bug::EndedLifeGoesOn, Invariant::ExpiriesAreKept, "a_window_that_nobody_has_seen_stays_out_of_the_next"),
    (Bug::StoredKeysExpireJointly, Invariant::ChangesStay, "an_upgrade_changes_no_stored_key"),
    (
        Bug::JointExpiryNotCopied,
        Invariant::ExpiriesAreKept,
        "a_hash_keeps_its_expiry_without_the_field_that_brought_it",
    ),
    (Bug::ExpiryLeavesNoMarker, Invariant::ExpiriesAreKept, "an_increment_comes_late_after_300_windows"),
    (Bug::EachWindowKeepsItsExpiry, Invariant::RecordsStaySmall, "an_increment_comes_late_after_300_windows"),
    (Bug::DeleteLeavesNoMarker, Invariant::ExpiriesAreKept, "a_deleted_counter_keeps_its_expiry_through_compaction"),
    (
        Bug::CompactionDropsLaterExpiries,
        Invariant::ExpiriesAreKept,
        "a_deleted_counter_keeps_its_expiry_through_compaction",
    ),
    (Bug::NewKeyInheritsExpiry, Invariant::ExpiriesAreKept, "a_new_hash_does_not_inherit_the_expiry_of_a_deleted_one"),
    (Bug::SetChoosesNoExpiry, Invariant::LastWriteWins, "a_plain_set_wins_against_an_older_expiry"),
    (Bug::IdleCommandCovers, Invariant::ChangesStay, "idle_commands_spare_a_prolonged_key"),
    (Bug::IdleCommandCovers, Invariant::ChangesStay, "a_region_touches_a_key_that_only_another_has_prolonged"),
    (Bug::RedisRulesDoNotWait, Invariant::ChangesStay, "an_upgrade_changes_no_stored_key"),
    (Bug::RedisRulesDoNotWait, Invariant::RefusalsAreTrue, "decimal_increments_wait_for_the_upgrade"),
    (Bug::BaselinesPileUp, Invariant::RecordsStaySmall, "a_rate_limit_is_heard_in_only_one_direction"),
    (Bug::CompactionDoesNotCarry, Invariant::CountedOnce, "the_fractions_of_a_hundred_writers_are_combined"),
    (Bug::FractionsNotCarried, Invariant::CountedOnce, "decimal_increments_add_up"),
    (Bug::ExpiryEntryNotCopied, Invariant::ExpiriesAreKept, "an_increment_outlives_a_delete_but_not_its_ttl"),
    (Bug::NoBaselineAtExpiry, Invariant::RemovedForGood, "an_extension_does_not_revive_an_expired_count"),
    (Bug::FirstOwnerAsksNobody, Invariant::RepliesAreExact, "a_first_owner_stops_during_an_increment"),
    (Bug::UnchangedRetryIsNotWritten, Invariant::Linearizable, "a_delete_arrives_after_its_retry_found_nothing"),
    (Bug::StopForgetsNewcomers, Invariant::EveryRequestEnds, "a_member_joins_while_a_first_owner_stops"),
    (Bug::StopForgetsSuspects, Invariant::EveryRequestEnds, "a_first_owner_stops_while_it_suspects_a_member"),
    (Bug::ReturnedOwnerIsNotAsked, Invariant::EveryRequestEnds, "a_slow_write_outlasts_two_restarts"),
    (Bug::InterestAtAskedOnly, Invariant::WatchersLearn, "a_watched_change_reaches_only_one_owner"),
    (Bug::WatchTakesEarlierRead, Invariant::ChangesStay, "a_watch_arrives_during_a_slow_read"),
    (
        Bug::NewValuesReplacedUnread,
        Invariant::RetriesAreRecognised,
        "a_later_write_arrives_during_the_read_of_a_first_attempt",
    ),
    (Bug::FirstAttemptAsksNobody, Invariant::RetriesAreRecognised, "a_first_attempt_follows_a_cut_and_restarts"),
    (Bug::InvertedIdOverlooked, Invariant::RetriesAreRecognised, "a_first_attempt_follows_a_cut_and_restarts"),
    (Bug::LeaderTrustsItsDedupRecords, Invariant::Linearizable, "a_first_attempt_reaches_the_next_leader"),
    (Bug::TimeTakenAfterRead, Invariant::LastWriteWins, "a_first_attempt_is_held_up_in_its_read"),
    (Bug::FollowerNeverLags, Invariant::AgesAreTrue, "a_follower_misses_a_write_but_hears_its_leader"),
    (Bug::TimeForEachField, Invariant::LastWriteWins, "two_updates_put_the_same_fields"),
    (Bug::TimeRunsAhead, Invariant::LastWriteWins, "one_side_of_a_cut_puts_very_often"),
    (Bug::OldProvisionalsKeepSpace, Invariant::CountedOnce, "a_retry_follows_many_old_provisionals"),
    (Bug::ImportNamedByRequest, Invariant::CountedOnce, "two_imports_miss_each_other"),
    (Bug::ImportKeepsLimits, Invariant::EveryRequestEnds, "a_merged_map_is_imported"),
    (Bug::OutdatedCopyRestored, Invariant::CountedOnce, "copies_of_different_ages_are_restored"),
    (Bug::FullFollowerRefusesAll, Invariant::EveryRequestEnds, "full_disks_get_a_new_leader"),
    (Bug::FullFollowerRefusesWriteBack, Invariant::EveryRequestEnds, "only_the_leader_has_space_for_a_put"),
    (Bug::BusyMapNeverCompacted, Invariant::RecordsStaySmall, "a_busy_map_goes_through_rollouts"),
    (Bug::ProvisionalsGetNoActorCount, Invariant::RecordsStaySmall, "only_retries_count_between_rollouts"),
    (Bug::YoungProvisionalsCombined, Invariant::CountedOnce, "a_busy_map_has_a_young_provisional"),
    (Bug::FinalRetriesUnrecorded, Invariant::CountedOnce, "a_first_attempt_reaches_a_fallback_after_the_round"),
    (Bug::BusyMapRemoved, Invariant::RetriesAreRecognised, "a_busy_map_is_empty_for_a_moment"),
    (Bug::PauseNeverExpires, Invariant::EveryRequestEnds, "a_cut_interrupts_a_pause"),
    (Bug::DropReachesOldRelease, Invariant::CountedOnce, "a_reader_is_downgraded_after_its_grant"),
    (Bug::PauseIgnoresRoundTrips, Invariant::EveryRequestEnds, "a_pause_meets_updates_on_slow_links"),
    (Bug::LateOfferSent, Invariant::RecordsStaySmall, "a_pause_is_too_short_for_its_round"),
    (Bug::ReadMapNeverPaused, Invariant::RecordsStaySmall, "a_map_is_always_being_read"),
    (Bug::HealsFromOneOwner, Invariant::DamageHeals, "a_damaged_remove_meets_a_stale_owner"),
    (Bug::MergeKeepsEpoch, Invariant::ChangesStay, "a_writer_counts_on_after_a_merge"),
    (Bug::PartPassesDamage, Invariant::DamageHeals, "a_move_meets_a_damaged_record"),
    (Bug::StandInHidesDamage, Invariant::DamageHeals, "a_stand_in_is_asked_for_a_damaged_owner"),
    (Bug::TimeOnlyFromClock, Invariant::LastWriteWins, "a_slow_clock_replaces_the_winner"),
    (Bug::OldReleaseBelowFour, Invariant::ExpiriesAreKept, "a_member_is_one_release_behind"),
    (Bug::OldReleaseBelowFour, Invariant::ReplicasConverge, "a_member_is_one_release_behind"),
    (Bug::ContextCoversItems, Invariant::ChangesStay, "a_plain_put_names_a_map"),
    (Bug::NoReceipt, Invariant::RetriesAreRecognised, "a_remove_is_retried_after_a_put"),
    (Bug::DedupRecordsCancelNothing, Invariant::CountedOnce, "a_retry_crosses_a_long_cut"),
    (Bug::TwinProvisionalsStay, Invariant::CountedOnce, "two_retries_miss_each_other"),
    (Bug::DedupRecordWithoutItsDot, Invariant::ChangesStay, "a_fallback_is_asked_again_after_its_handoff"),
    (Bug::HandoffWithoutDedupRecords, Invariant::CountedOnce, "only_a_fallback_has_the_first_attempt"),
    (Bug::CountLeavesBeforeSync, Invariant::CountedOnce, "a_crash_loses_two_increments"),
    (Bug::ForeignProvisionalsJoin, Invariant::CountedOnce, "two_writers_meet_an_old_provisional"),
    (Bug::RemoveAndCountTogether, Invariant::ChangesStay, "an_update_removes_and_counts_one_name"),
    (Bug::GrantWithoutSettling, Invariant::CountedOnce, "a_move_brings_the_dedup_record_after_the_provisional"),
    (Bug::GrantKeepsEpoch, Invariant::CountedOnce, "a_reader_counts_between_grant_and_drop"),
    (Bug::GrantKeepsFallbackEpoch, Invariant::CountedOnce, "a_fallback_counts_between_grant_and_drop"),
    (Bug::CombinedActorCountStartsAnew, Invariant::RemovedForGood, "a_reader_removes_between_grant_and_drop"),
    (Bug::CombiningForgetsWriters, Invariant::CountedOnce, "a_reader_counts_between_grant_and_drop"),
    (Bug::ForgetsWritersWithDots, Invariant::RemovedForGood, "a_reader_misses_the_end_of_a_baseline"),
    (Bug::ConfirmationEndsNewerState, Invariant::RegionsConverge, "a_key_changes_while_its_state_crosses"),
    (Bug::FullBacklogForgets, Invariant::RegionsConverge, "more_keys_change_than_the_backlog_holds"),
    (Bug::NoFullSyncAfterMove, Invariant::RegionsConverge, "the_only_reader_is_replaced_in_a_cut"),
    (Bug::LostBacklogIgnored, Invariant::RegionsConverge, "a_pending_key_is_damaged"),
    (Bug::NoRelay, Invariant::RegionsConverge, "a_lost_region_has_reached_only_one_other"),
    (Bug::MergeNeverSentBack, Invariant::RegionsConverge, "a_retry_is_cancelled_in_the_region_of_its_first_attempt"),
    (Bug::ReapsAlone, Invariant::NothingIsRevived, "a_delete_is_held_up"),
    (Bug::StaleTokenTaken, Invariant::NothingIsRevived, "an_old_state_arrives_after_the_reaping"),
    (Bug::NewTokenOnOldState, Invariant::NothingIsRevived, "an_old_state_arrives_after_the_reaping"),
    (Bug::StuckKeyNotFetched, Invariant::RegionsConverge, "a_region_forgets_its_grant_after_its_drop"),
    (Bug::RegionsDrainInTurn, Invariant::RecordsStaySmall, "a_busy_map_drains_slowly_in_two_regions"),
    (Bug::KeyFetchedWithoutPause, Invariant::RegionsConverge, "a_region_asks_in_vain_for_a_key_that_it_has_dropped"),
    (Bug::ReapedStateComesBack, Invariant::RegionsConverge, "a_reaped_state_is_offered_by_a_region_that_still_has_it"),
    (Bug::HintLooksRelayed, Invariant::RegionsConverge, "a_hint_reaches_an_owner_that_a_repair_has_reached_before"),
    (
        Bug::OnlySenderSendsBack,
        Invariant::RegionsConverge,
        "the_parts_of_a_combined_counter_reach_another_owner_than_its_sender",
    ),
    (Bug::GrantDuringRound, Invariant::NothingIsRevived, "a_region_grants_while_the_round_of_another_runs"),
    (Bug::TokenAtAnyProcess, Invariant::NothingIsRevived, "an_old_state_reaches_a_new_member"),
    (Bug::TokenUnconfirmed, Invariant::NothingIsRevived, "a_node_that_was_declared_lost_reaches_another_region"),
    (Bug::GrantOfOtherSharers, Invariant::CountedOnce, "only_one_region_has_given_a_third_up"),
    (Bug::ForeignStateAsHint, Invariant::ChangesStay, "a_fallback_removes_a_counter_that_another_region_has_combined"),
    (Bug::SharedProvisionalsJoin, Invariant::CountedOnce, "a_retry_grows_old_in_another_region"),
    (Bug::LostRecordNotFetched, Invariant::DamageHeals, "the_only_copy_in_a_region_is_damaged"),
    (Bug::LevelsForgotten, Invariant::RegionsConverge, "nodes_restart_while_the_others_are_away"),
    (Bug::GatewayNamesOwnLevel, Invariant::RegionsConverge, "a_region_has_the_level_of_its_oldest_member"),
    (Bug::FactsNotPassedOn, Invariant::RegionsConverge, "a_member_joins_while_another_and_a_region_are_away"),
    (Bug::RegionsHoldNothing, Invariant::RegionsConverge, "a_fraction_waits_for_an_older_region"),
    (Bug::OlderRegionLinked, Invariant::RegionsConverge, "an_older_region_is_declared_after_a_fraction"),
    (Bug::SentToOlderRegion, Invariant::RegionsConverge, "a_region_goes_back_unseen_before_a_fraction"),
    (Bug::TakenFromOlderRegion, Invariant::RegionsConverge, "a_region_goes_back_unseen_before_a_fraction"),
    (Bug::OlderMemberServes, Invariant::RegionsConverge, "a_member_goes_back_after_a_fraction"),
    (Bug::NewerStateMerged, Invariant::RegionsConverge, "a_member_goes_back_while_a_fraction_crosses"),
    (Bug::HigherLevelWins, Invariant::RegionsConverge, "a_member_returns_with_an_outdated_level"),
    (Bug::RefillEndsEarly, Invariant::RegionsConverge, "a_node_is_down_while_its_region_refills_another"),
    (Bug::LossNotReported, Invariant::RegionsConverge, "the_only_copy_in_a_region_is_lost"),
    (Bug::SyncOnDemandIsOneWay, Invariant::RegionsConverge, "a_full_sync_is_asked_for_in_a_cut"),
    (Bug::WantsEndWithBoot, Invariant::RegionsConverge, "a_damaged_key_is_given_up_in_a_cut"),
    (Bug::RestoreKeepsLinks, Invariant::NothingIsRevived, "a_region_is_set_back_to_its_backup"),
    (Bug::OldRegionJoins, Invariant::NothingIsRevived, "a_region_that_was_given_up_meets_a_stranger"),
    (Bug::RestoredIsNewcomer, Invariant::NothingIsRevived, "a_restored_region_meets_a_stranger"),
    (Bug::NewcomerStartsEarly, Invariant::NothingIsRevived, "a_newcomer_stands_between_regions_that_have_parted"),
];

/// Seeds that catch the bugs which take long to find. A change of the protocols may spoil one. The search then
/// goes on from seed 0, and prints the seed to put here.
const KNOWN_SEEDS: &[(Bug, Invariant, u64)] = &[
    (Bug::AcceptedLayoutIgnored, Invariant::OneLayoutAVersion, 20),
    (Bug::ActorCountOutlivesEpoch, Invariant::ChangesStay, 21),
    (Bug::AnswersCountedTwice, Invariant::PromisesAreKept, 474),
    (Bug::AnswersCountedTwice, Invariant::VotesAreOnDisk, 201),
    (Bug::BeatenValueOutlivesReap, Invariant::Linearizable, 2_951),
    (Bug::CopyHeard, Invariant::NoFalseFence, 817),
    (Bug::DedupRecordsEndWithTheirWriter, Invariant::RetriesAreRecognised, 385),
    (Bug::DoubledForwardRunsTwice, Invariant::OneRequestOneWrite, 46),
    (Bug::EpochSurvivesCrash, Invariant::AcknowledgedWritesStay, 21),
    (Bug::EpochSurvivesCrash, Invariant::OneDotOneValue, 139),
    (Bug::EpochsBeginAtOne, Invariant::AcknowledgedWritesStay, 28),
    (Bug::ExpireWritesFields, Invariant::RemovedForGood, 18),
    (Bug::ExpiredDroppedAlone, Invariant::NothingIsRevived, 33),
    (Bug::ExpiryWithoutTombstone, Invariant::Linearizable, 15),
    (Bug::FormerMemberHeard, Invariant::MembersKeepTheRules, 13),
    (Bug::ForwardsTwice, Invariant::ForwardedOnce, 99),
    (Bug::GrantsWithOperations, Invariant::NothingIsRevived, 27),
    (Bug::HandoffOutlivesItsRow, Invariant::HintsGoHome, 37),
    (Bug::HealingForgetsOwnWrites, Invariant::CopiesAreKept, 1_687),
    (Bug::HealsFromOneOwner, Invariant::CopiesAreKept, 64),
    (Bug::HealsFromOneOwner, Invariant::Linearizable, 61),
    (Bug::HintDeletedUnchecked, Invariant::HintsGoHome, 21),
    (Bug::HoldIgnored, Invariant::CopiesAreKept, 14),
    (Bug::JoinerAnswersReads, Invariant::PromisesAreKept, 14),
    (Bug::LateHandoffsDropped, Invariant::HintsGoHome, 33),
    (Bug::LatePartsDropped, Invariant::MovesEnd, 84),
    (Bug::LeaderSkipsRewrite, Invariant::Linearizable, 57),
    (Bug::LeaderSkipsWriteBack, Invariant::Linearizable, 13),
    (Bug::LeavesWithHints, Invariant::MembersKeepTheRules, 33),
    (Bug::LongestTtlWins, Invariant::ExpiriesAreKept, 84),
    (Bug::LostMajorityIgnored, Invariant::AgesAreTrue, 49),
    (Bug::LostNodeHandsOver, Invariant::MembersKeepTheRules, 377),
    (Bug::MergeKeepsEpoch, Invariant::OneDotOneValue, 913),
    (Bug::MergeKeepsOneField, Invariant::ChangesStay, 25),
    (Bug::MonotonicSkipsRepair, Invariant::MonotonicReads, 204),
    (Bug::NoFreshEpochOnAbsentKey, Invariant::OneDotOneValue, 647),
    (Bug::OldLeaderObeyed, Invariant::Linearizable, 46),
    (Bug::OldMembersIgnored, Invariant::EveryMemberReadsIt, 23),
    (Bug::OnlyCoordinatorNotes, Invariant::RegionsConverge, 175),
    (Bug::OnlyReadersAsked, Invariant::NothingIsRevived, 35),
    (Bug::OnlyReadersRefuse, Invariant::NothingIsRevived, 14),
    (Bug::OwnExpiryCounts, Invariant::ExpiriesAreKept, 62),
    (Bug::ReadGoesBySetting, Invariant::LastWriteWins, 92),
    (Bug::RetiredTooEarly, Invariant::MembersKeepTheRules, 12),
    (Bug::UnknownWritersPileUp, Invariant::RecordsStaySmall, 26),
    (Bug::VoteForOtherVersion, Invariant::VotesAreOnDisk, 31),
    (Bug::WatchedKeyIgnored, Invariant::Linearizable, 15),
];

/// The bugs that runs with a lasting sickness catch.
const SICKNESS: &[(Bug, Invariant)] = &[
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
    (Bug::RumourTakesJobs, Invariant::JobsStay),
    (Bug::SuspectLosesJobs, Invariant::JobsStay),
    (Bug::JobsReturnAtOnce, Invariant::JobsStay),
];

/// The bugs that the scenes of sick nodes catch.
const SICK_SCENES: &[(Bug, Invariant, &str)] = &[
    (Bug::TakeoverAsksNobody, Invariant::RepliesAreExact, "a_first_owner_fills_up_during_an_increment"),
    (Bug::TakeoverAsksNobody, Invariant::RepliesAreExact, "a_first_owner_gets_its_rows_back_during_an_increment"),
    (Bug::HealingForgetsOwnWrites, Invariant::CopiesAreKept, "a_record_heals_while_its_put_collects_copies"),
    (Bug::MergeKeepsEpoch, Invariant::OneDotOneValue, "a_writer_puts_again_after_a_merge"),
    (Bug::NoFreshEpochOnAbsentKey, Invariant::OneDotOneValue, "a_writer_puts_again_after_its_key_was_reaped"),
    (Bug::LostNodeHandsOver, Invariant::MembersKeepTheRules, "a_lost_node_returns_with_hints"),
    (Bug::BeatenValueOutlivesReap, Invariant::Linearizable, "a_tombstone_has_beaten_the_value_of_an_old_leader"),
    (
        Bug::DedupRecordsEndWithTheirWriter,
        Invariant::RetriesAreRecognised,
        "a_fallback_confirms_the_retry_of_a_put_whose_writer_was_reaped",
    ),
    (Bug::MinorityUnnoticed, Invariant::JobsAreTakenOver, "an_owner_reaches_only_a_node_that_is_none"),
    (Bug::TakeoverAsksNobody, Invariant::RepliesAreExact, "a_first_owner_has_recovered_during_an_increment"),
    (Bug::OldHealthReportHolds, Invariant::JobsStay, "an_old_report_of_health_arrives_late"),
    (Bug::HealthBesideOldRelease, Invariant::JobsStay, "a_first_owner_is_full_beside_an_old_release"),
    (Bug::StalledNodeKeepsClients, Invariant::JobsAreTakenOver, "a_stalled_node_sends_its_clients_away"),
    (Bug::StalledSourceAsked, Invariant::JobsAreTakenOver, "a_joiner_leaves_a_stalled_source_alone"),
    (Bug::SickGatewayKept, Invariant::JobsAreTakenOver, "a_cut_off_gateway_is_replaced_before_any_write"),
    (Bug::RefusingGatewayKept, Invariant::JobsAreTakenOver, "a_gateway_does_not_know_that_it_is_sick"),
    (Bug::RedialsForEver, Invariant::JobsStay, "all_gateways_are_cut_off"),
];

/// Where a bug is looked for.
#[derive(Clone, Copy)]
enum Runs {
    Scene(&'static str),
    Seeds(Options),
}

impl Runs {
    fn name(self) -> &'static str {
        match self {
            Runs::Scene(name) => name,
            Runs::Seeds(options) => options.mode.name(),
        }
    }
}

fn all() -> impl Iterator<Item = (Bug, Invariant, Runs)> {
    let of = |mode| Options { mode, ..Options::default() };
    let lists: [(&[(Bug, Invariant)], Options); 10] = [
        (REAPING, of(Mode::Reaping)),
        (MOVING, of(Mode::Members)),
        (COPYING, of(Mode::Copies)),
        (PLANTED, of(Mode::Leaderless)),
        (LEADING, of(Mode::Leader)),
        (MAPS, of(Mode::Maps)),
        (REDIS, of(Mode::Redis)),
        (SICKNESS, of(Mode::Sickness)),
        (REGIONS, of(Mode::Regions)),
        (WATCHING, Options { has_watches: true, ..of(Mode::Reaping) }),
    ];
    let random = lists.into_iter().flat_map(|(list, it)| list.iter().map(move |&(bug, by)| (bug, by, Runs::Seeds(it))));
    random
        .chain(SICK_SCENES.iter().map(|&(bug, by, scene)| (bug, by, Runs::Scene(scene))))
        .chain(
            DAMAGE.iter().map(move |&(bug, by, mode)| (bug, by, Runs::Seeds(Options { has_damage: true, ..of(mode) }))),
        )
        .chain(SCRIPTED.iter().map(|&(bug, by, scene)| (bug, by, Runs::Scene(scene))))
}

/// All bugs, or those whose names, invariants, modes or scenes contain the word in `ONLY`.
fn chosen() -> Vec<(Bug, Invariant, Runs)> {
    let word = std::env::var("ONLY").unwrap_or_default();
    all().filter(|(bug, invariant, runs)| format!("{bug:?} {invariant:?} {}", runs.name()).contains(&word)).collect()
}

/// Plants `bug` and plays a scene, which must violate `invariant`. The error says why it proves nothing.
fn stage(bug: Bug, invariant: Invariant, scene: &str) -> Result<(String, String), String> {
    let breach = |only| scenes::play(scene, Options { only, ..Options::default() })?.breaches.into_iter().next();
    plant(Some(bug));
    let found = breach(Some(invariant));
    plant(None);
    match (found, breach(None)) {
        (_, Some(breach)) => Err(format!("{scene} fails without the bug: {breach}")),
        (Some(breach), None) => Ok(("a scene".to_owned(), breach.what)),
        (None, None) => Err(format!("NOT caught in {scene}")),
    }
}

/// Plants `bug` and looks for a run that violates `invariant`. The error says why there is none.
fn hunt(bug: Bug, invariant: Invariant, options: Options) -> Result<(String, String), String> {
    plant(Some(bug));
    let options = Options { only: Some(invariant), ..options };
    // One in eight of the clusters that reap has a leader.
    let needs_leader = options.mode == Mode::Reaping && invariant == Invariant::Linearizable;
    let known = KNOWN_SEEDS.iter().filter(|known| (known.0, known.1) == (bug, invariant)).map(|known| known.2);
    let found = known
        .chain((0..SEEDS).map(|n| if needs_leader { n * 8 + 7 } else { n }))
        .find_map(|seed| run(seed, options).breaches.first().map(|breach| (seed, breach.what.clone())));
    plant(None);
    let (seed, what) = found.ok_or_else(|| format!("NOT caught in {SEEDS} seeds"))?;
    check(seed, Options { only: None, ..options })
        .map(|_| (format!("seed {seed} of {}", options.mode.name()), what))
        .map_err(|why| format!("seed {seed} fails without the bug: {why}"))
}

/// Takes bugs from the list until none is left. Returns how many were caught.
fn hunt_all(next: &AtomicUsize) -> usize {
    let mut caught = 0;
    while let Some((bug, invariant, runs)) = chosen().get(next.fetch_add(1, Ordering::Relaxed)) {
        let began = Instant::now();
        let found = match *runs {
            Runs::Scene(scene) => stage(*bug, *invariant, scene),
            Runs::Seeds(options) => hunt(*bug, *invariant, options),
        };
        let (bug, invariant, seconds) = (format!("{bug:?}"), format!("{invariant:?}"), began.elapsed().as_secs_f64());
        caught += usize::from(found.is_ok());
        let line = match found {
            Ok((run, what)) => format!("{run:<23} {}", what.chars().take(90).collect::<String>()),
            Err(why) => why,
        };
        println!("{bug:<24} {invariant:<24} {seconds:>5.1} s  {line}");
    }
    caught
}

fn main() -> ExitCode {
    let unproven: Vec<Invariant> =
        Invariant::VARIANTS.iter().copied().filter(|i| !all().any(|(_, by, _)| by == *i)).collect();
    let unplanted: Vec<Bug> = Bug::VARIANTS.iter().copied().filter(|b| !all().any(|(bug, ..)| bug == *b)).collect();
    if !unproven.is_empty() || !unplanted.is_empty() {
        eprintln!("no bug is planted for {unproven:?}, and no invariant is named for {unplanted:?}");
    }
    let next = AtomicUsize::new(0);
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let caught: usize = std::thread::scope(|scope| {
        let hunters: Vec<_> = (0..threads).map(|_| scope.spawn(|| hunt_all(&next))).collect();
        hunters.into_iter().map(|hunter| hunter.join().unwrap_or(0)).sum()
    });
    println!("caught {caught} of {}", chosen().len());
    let is_proven = caught > 0 && caught == chosen().len() && unproven.is_empty() && unplanted.is_empty();
    if is_proven { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
