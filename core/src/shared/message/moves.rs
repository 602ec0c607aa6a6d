//! What nodes say to each other while members and owners change.

use bytes::Bytes;

use crate::base::id::{CommitNo, Incarnation, PartitionId};
use crate::base::store::Pair;
use crate::placement::layout::Progress;

/// The newest progress seen of a peer. Boot 0 means that none was seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Seen {
    /// The count of its boot.
    pub boot: u32,
    /// The random number of that boot.
    pub nonce: u64,
    /// Its newest synced commit.
    pub commit: CommitNo,
}

/// A message about a change of members or owners.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Move {
    /// Asks a reader for about `bytes_max` bytes of a partition. `cursor` is from its last answer, or empty.
    CopyAsk {
        op: u64,
        partition: PartitionId,
        cursor: Bytes,
        bytes_max: u32,
    },
    /// Storage keys with their states, or notes of covered puts. `cursor` is empty if this was the last part.
    CopyGive {
        op: u64,
        states: Vec<Pair>,
        notes: Vec<Pair>,
        cursor: Bytes,
    },
    /// What the sender has on disk under this version of the layout.
    Tell {
        version: u64,
        progress: Progress,
    },
    MemoryAsk,
    /// What the sender remembers of each member. `is_whole` is false if it is new itself and still asks.
    MemoryGive {
        seen: Vec<(Incarnation, Seen)>,
        is_whole: bool,
    },
}
