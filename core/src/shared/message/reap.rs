//! What nodes say to each other to remove what was deleted or has expired.

use crate::base::id::Key;

/// The name of one round of reaping. Later rounds have higher marks, and none is made twice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mark {
    /// The version of the layout whose members are asked.
    pub version: u64,
    /// An operation number of its first member.
    pub op: u64,
}

/// A key whose dead writers could be dropped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The key.
    pub key: Key,
    /// The hash of its state.
    pub hash: u64,
    /// Values count as dead if they expire by this time, in milliseconds since 1970; 0 if none does.
    pub expires_ms: u64,
}

/// A message about reaping.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Reap {
    Offer(Vec<Candidate>),
    /// The sender has granted these keys itself.
    Ask {
        mark: Mark,
        keys: Vec<Candidate>,
    },
    /// For each key of the question, whether the sender holds no other state of it. Missing ones are not granted.
    Free {
        mark: Mark,
        granted: Vec<bool>,
    },
    /// All members have granted these keys.
    Drop(Vec<Candidate>),
    /// A message of the receiver was made before `mark`, and is refused. `op` is its operation, or 0.
    OldMark {
        op: u64,
        mark: Mark,
    },
}
