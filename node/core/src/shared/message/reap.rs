//! What nodes say to each other to remove what was deleted or has expired.

use bytes::Bytes;

use crate::base::id::{Key, Mark};

/// A key whose dead writers could be dropped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The key.
    pub key: Key,
    /// The hash of its state.
    pub hash: u64,
    /// Values count as dead if they expire by this time, in milliseconds since 1970; 0 if none does.
    pub expires_ms: u64,
    /// The retried increments that the round makes final, as lists of applied puts.
    pub retries: Bytes,
}

impl Candidate {
    /// About how many bytes it adds to each message of a round.
    pub(crate) fn size(&self) -> usize {
        self.key.bucket().len() + self.key.key().len() + self.retries.len()
    }
}

/// What a member says about a map that it was asked to pause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PauseReport {
    /// It serves the map again, or would not grant it.
    Refused,
    /// Earlier requests are still under way.
    Draining,
    /// None is. It has the item hash of its record, or 0 without one.
    Idle(u64),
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
    /// Lets new requests for a busy map wait. It is repeated to get new reports, which does not prolong the pause.
    Pause {
        op: u64,
        key: Key,
    },
    Paused {
        op: u64,
        report: PauseReport,
    },
    Resume {
        op: u64,
    },
    /// All members have granted these keys.
    Drop(Vec<Candidate>),
    /// A message of the receiver was made before `mark`, and is refused. `op` is its operation, or 0.
    OldMark {
        op: u64,
        mark: Mark,
    },
}
