//! Bugs that the tests plant on purpose, to prove that they can fail. In every other build, [`planted`] is a
//! constant `false`.

/// One deliberate defect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bug {
    /// A frame counts as durable once it is written.
    FrameNotSynced,
    /// The name of a new segment is not made durable.
    NameNotSynced,
    /// Recovery trusts what it finds in the system's cache.
    RecoveryNotSynced,
    /// Recovery only syncs the last frame, which writes nothing after a sync that has failed.
    LastFrameOnlySynced,
    /// Recovery writes the last frame again where it is.
    LastFrameRewrittenInPlace,
    /// The first save of the anchor replaces the older copy, although the newer one may not be durable.
    OnlyGoodAnchorOverwritten,
    /// Frames begin at sectors, so a write touches the page with the frames before it.
    FramesSharePages,
    /// Space that a file has is asked for again.
    ReservesTwice,
    /// No ballast is given back when a write finds the disk full.
    BallastKept,
    /// A commit that needs space waits for a segment with as much garbage as usual.
    SmallGainsIgnored,
    /// A record that fails its check is left out, so the one before it counts.
    DamageRevealsOlder,
    /// Damage that no summary explains is skipped.
    GapsIgnored,
    /// Compaction drops a damaged record without a trace.
    LossForgotten,
    /// Records that must be stored twice share a page.
    MirrorsSharePages,
    /// They stay in one segment when that is sealed.
    MirrorsShareSegments,
    /// Checksums are the same in each use of a file.
    OldContentsCount,
    /// Keys are told apart only by the bytes that the index knows.
    PrefixIsKey,
    /// Compaction drops every deletion marker.
    DeletionMarkersDropped,
    /// Compaction copies deletion markers of keys that were put again.
    DeletionMarkersOutliveTheirKey,
    /// Commits take the spare that is kept for compaction.
    LastSpareTaken,
    /// Records are not compared with their checksum.
    RecordsUnchecked,
    /// A broken frame passes for the end although a later one follows.
    LaterFrameIgnored,
    /// The newest segment that is left passes for the head.
    AnchorIgnored,
    /// The background pass reads nothing.
    ScrubSkipped,
    /// A conversion is not compared with its source.
    ComparisonSkipped,
}

#[cfg(test)]
std::thread_local! {
    /// The bug in all logs of this thread.
    pub(crate) static PLANTED: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
}

/// Whether `bug` is planted.
#[cfg(test)]
pub(crate) fn planted(bug: Bug) -> bool {
    PLANTED.get() == Some(bug)
}

/// Whether `bug` is planted.
#[cfg(not(test))]
#[inline(always)]
pub(crate) const fn planted(_: Bug) -> bool {
    false
}
