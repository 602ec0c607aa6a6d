//! The bugs that a proxy can have. Each is one that some store had or could have. Rare ones affect
//! only every n-th request.

/// What a proxy does wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// Acknowledges a put but does not pass it on.
    DropsPuts,
    /// Acknowledges a put and passes it on a little later.
    WritesLate,
    /// Keeps acknowledged puts in memory only and writes them when the key is next used. A crash
    /// loses the rest.
    WritesInMemory,
    /// Passes a put on but reports that it was refused and not applied.
    RefusesAndApplies,
    /// Passes a put on a second time, later and as a new one, like a retry whose request id was
    /// lost.
    AppliesTwice,
    /// Passes a put on without its context.
    LosesContexts,
    /// Lets every put replace all siblings, whatever its client has seen, as if the coordinator
    /// merged its own context into the put.
    MergesContexts,
    /// Acknowledges a delete but does not pass it on.
    ForgetsDeletes,
    /// Writes a deleted value again a little later, like a replica that dropped its tombstone too
    /// early.
    RevivesDeleted,
    /// Lets a delete remove values that its client has not seen.
    DeletesUnseen,
    /// Answers reads from a cache that no write invalidates.
    ReadsFromCache,
    /// Serves reads from a view that lacks the latest put for a while.
    ReadsOtherView,
    /// Now and then repeats an older answer to a read.
    StepsBack,
    /// Returns one of several siblings, but the context of all.
    HidesSiblings,
    /// Now and then returns a value with the context of an older version.
    GivesOldContexts,
    /// Answers with the value of another key.
    MixesUpKeys,
    /// Changes a byte of a value.
    FlipsBytes,
    /// Now and then finds nothing, as if an owner that lost the key answered for all owners.
    FindsNothing,
    /// Reads and writes only one replica but reports the quorums that were asked for. Nothing is
    /// repaired before it is read.
    LowersQuorums,
    /// Answers reads from a cache, and calls one answer sloppy.
    ReadsFromCacheAfterSloppy,
    /// Acknowledges a delete but does not pass it on, after one put that its client had to retry.
    ForgetsDeletesAfterRetry,
    /// Gives no answer to a delete, and goes on deleting what is written later.
    KeepsDeleting,
    /// Gives no answer to a put, and writes it again after it was replaced, like a hint that was kept
    /// for too long.
    ReplaysUnanswered,
    /// Answers monotonic reads from one replica, without a repair.
    RepairsNothing,
    /// Now and then gives a value the request id of another put.
    NamesOthers,
    /// Now and then cuts a value off after a few bytes.
    CutsValues,
    /// Now and then returns a value twice.
    DoublesValues,
}

impl Bug {
    /// Every bug.
    pub const ALL: [Bug; 27] = [
        Bug::DropsPuts,
        Bug::WritesLate,
        Bug::WritesInMemory,
        Bug::RefusesAndApplies,
        Bug::AppliesTwice,
        Bug::LosesContexts,
        Bug::MergesContexts,
        Bug::ForgetsDeletes,
        Bug::RevivesDeleted,
        Bug::DeletesUnseen,
        Bug::ReadsFromCache,
        Bug::ReadsOtherView,
        Bug::StepsBack,
        Bug::HidesSiblings,
        Bug::GivesOldContexts,
        Bug::MixesUpKeys,
        Bug::FlipsBytes,
        Bug::FindsNothing,
        Bug::LowersQuorums,
        Bug::ReadsFromCacheAfterSloppy,
        Bug::ForgetsDeletesAfterRetry,
        Bug::KeepsDeleting,
        Bug::ReplaysUnanswered,
        Bug::RepairsNothing,
        Bug::NamesOthers,
        Bug::CutsValues,
        Bug::DoublesValues,
    ];
}
