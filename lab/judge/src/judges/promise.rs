//! What each answer promises. The caller knows the quorums of an operation, and names it by its
//! source.

/// What the answers of a history promise.
pub trait Promise: Sync {
    /// Whether a read and a write of which this is true share an owner of their key. The read then
    /// returns the write, or what replaced it.
    fn overlaps(&self, source: u64) -> bool;

    /// Whether only owners of the key took part.
    fn is_by_owners(&self, source: u64) -> bool;

    /// Whether a read left what it had found on most owners of the key. Then no such read that
    /// begins later returns what this one had found replaced.
    fn is_monotonic(&self, source: u64) -> bool;

    /// Whether a write that replaced everything has replaced each write of which `overlaps` is true
    /// and that was acknowledged before it began.
    fn finds_everything(&self) -> bool;
}

/// Every answer promises everything.
#[derive(Clone, Copy, Debug)]
pub struct Always;

impl Promise for Always {
    fn overlaps(&self, _: u64) -> bool {
        true
    }

    fn is_by_owners(&self, _: u64) -> bool {
        true
    }

    /// Nobody has said how the store reads.
    fn is_monotonic(&self, _: u64) -> bool {
        false
    }

    fn finds_everything(&self) -> bool {
        true
    }
}
