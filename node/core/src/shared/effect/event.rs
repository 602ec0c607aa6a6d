//! What a node reports of its work, for logs, metrics and the simulator.

use super::Health;
use crate::base::id::{Incarnation, PartitionId};

/// What telemetry sees. Events are also counted by name, and `Status` shows the counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Event {
    PeerUp(Incarnation),
    PeerDown(Incarnation),
    PeerSuspected(Incarnation),
    HealthChanged(Health),
    FencePassed,
    LayoutAdopted(u64),
    /// This node has left its cluster, and may be switched off.
    Retired,
    HintStored(Incarnation),
    HintDelivered(Incarnation),
    HintRefused(Incarnation),
    HintDropped(Incarnation),
    HintsDrained(Incarnation),
    ReadRepair(Incarnation),
    /// A get found that at least one replica was behind.
    StaleRead,
    AntiEntropyPush(Incarnation),
    DotCorrupt(PartitionId),
    TreeMismatch(PartitionId),
    Forwarded(Incarnation),
    MalformedMessage(Incarnation),
    FreshEpoch,
    RetryRecognised,
    /// A retried update found no earlier attempt, so its increments are provisional.
    ProvisionalAdded,
    /// A retried increment went into a per-actor count, because this node has too many provisional increments in the
    /// map. It may count twice.
    ProvisionalsFull,
    /// So many provisional increments were cancelled, because their amounts count elsewhere.
    ProvisionalsSettled(u32),
    /// Reaping has combined the per-actor counts of a map.
    MapCompacted,
    /// The pause of a busy map has ended before its round.
    MapCompactionFailed,
    /// The expired values of a key were covered, because room is short while reaping is blocked.
    Reclaimed,
    /// A key was saved that is near the limit of this name. It is reported at most once a minute.
    KeyNearLimit(&'static str),
    /// A patch from a state with the hash `sent` has turned a record with the hash `old` into one with the hash `new`.
    Patched {
        /// The hash before.
        old: u64,
        /// That of the sender's state.
        sent: u64,
        /// The hash afterwards.
        new: u64,
    },
    /// This work has taken a pass over a whole large key: `load`, `index`, `search`, `rewrite`, `full_patch` or
    /// `whole_copy`.
    LargeKeyPassed(&'static str),
    /// A message of this peer was refused because it is older than a round of reaping.
    OldMark(Incarnation),
    /// A message was ignored, because it came from a copy of this peer or from one of its earlier boots.
    OtherProcess(Incarnation),
    /// This node has told another one that a key which it watches was saved.
    WatchNotified,
    /// A damaged record was replaced by a copy that lacks nothing of it.
    RecordHealed,
    /// A damaged record was replaced by the merge of all other readers.
    /// The number is its position.
    RecordMerged(u64),
    /// An operator has given up a damaged record.
    /// The number is its position.
    RecordGivenUp(u64),
}

impl Event {
    /// The counter that this event adds to.
    pub fn counter(&self) -> &'static str {
        match self {
            Event::PeerUp(_) => "peers_up",
            Event::PeerDown(_) => "peers_down",
            Event::PeerSuspected(_) => "peers_suspected",
            Event::HealthChanged(_) => "health_changes",
            Event::FencePassed => "fences_passed",
            Event::LayoutAdopted(_) => "layouts_adopted",
            Event::Retired => "retirements",
            Event::HintStored(_) => "hints_stored",
            Event::HintDelivered(_) => "hints_delivered",
            Event::HintRefused(_) => "hints_refused",
            Event::HintDropped(_) => "hints_dropped",
            Event::HintsDrained(_) => "hints_drained",
            Event::ReadRepair(_) => "read_repairs",
            Event::StaleRead => "stale_reads",
            Event::AntiEntropyPush(_) => "anti_entropy_pushes",
            Event::DotCorrupt(_) => "dots_corrupt",
            Event::TreeMismatch(_) => "tree_mismatches",
            Event::Forwarded(_) => "puts_forwarded",
            Event::MalformedMessage(_) => "messages_malformed",
            Event::OldMark(_) => "old_marks_refused",
            Event::OtherProcess(_) => "other_processes_ignored",
            Event::Patched { .. } => "patches_applied",
            Event::LargeKeyPassed(_) => "large_key_passes",
            Event::FreshEpoch => "fresh_epochs",
            Event::RetryRecognised => "retries_recognised",
            Event::ProvisionalAdded => "doubts_added",
            Event::ProvisionalsFull => "doubts_full",
            Event::ProvisionalsSettled(_) => "maps_settled",
            Event::MapCompacted => "tallies_combined",
            Event::MapCompactionFailed => "tidyings_failed",
            Event::Reclaimed => "keys_reclaimed",
            Event::KeyNearLimit(_) => "key_size_warnings",
            Event::WatchNotified => "watch_notifications",
            Event::RecordHealed => "records_healed",
            Event::RecordMerged(_) => "records_merged",
            Event::RecordGivenUp(_) => "records_given_up",
        }
    }
}
