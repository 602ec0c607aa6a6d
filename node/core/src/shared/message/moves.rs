//! What nodes say to each other while members and owners change, for listings, and for healing.

use bytes::Bytes;

use crate::base::id::{CommitNo, Incarnation, PartitionId};
use crate::base::store::Pair;
use crate::placement::layout::Progress;
use crate::shared::effect::Filter;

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

/// Asks a primary for the next keys of a listing in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListAsk {
    /// The sender's operation.
    pub op: u64,
    /// The partition.
    pub partition: PartitionId,
    /// The first storage key that is wanted.
    pub from: Bytes,
    /// About how much the receiver should read.
    pub bytes_max: u32,
    /// What is wanted.
    pub filter: Filter,
    /// Whether the hash will do for a large state that shows something for ever.
    pub takes_stubs: bool,
}

/// The answer to a [`ListAsk`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListPart {
    /// All wanted keys that the sender has before `end`.
    pub states: Vec<ListedState>,
    /// A place on the ring that names no key; `None` at the end of the partition.
    pub end: Option<Bytes>,
}

/// What a replica holds of one key of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedState {
    /// The storage key.
    pub key: Bytes,
    /// The hash of the state as it is stored.
    pub hash: u64,
    /// The state, whose values are empty unless they are wanted. A stub has no bytes here, and a deferred key has
    /// a probe.
    pub state: Bytes,
}

/// What a reader tells a node whose record is damaged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Witness {
    /// The storage key and the state of the first record that was asked for, if there is one.
    pub states: Vec<Pair>,
    /// Where the next record is, as in `CopyGive`.
    pub cursor: Bytes,
    /// The covered puts of that key (`applied`).
    pub applied: Bytes,
    /// Under a leader, those that its newest write has covered.
    pub newest: Bytes,
    /// Whether the reader has stored the very state that is damaged, and has lost nothing of it since.
    pub has_superseded: bool,
    /// Whether the reader cannot read its own record. The other fields are empty then.
    pub is_damaged: bool,
}

/// A message about a change of members or owners, of a listing, or of healing.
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
    /// Storage keys with their states, or in `dedup_records` the deduplication records of covered puts.
    /// `cursor` is empty if this was the last part.
    CopyGive {
        op: u64,
        states: Vec<Pair>,
        dedup_records: Vec<Pair>,
        cursor: Bytes,
    },
    /// On the wire this is a `CopyAsk` with a further field, so release 0.3.0 answers it with a `CopyGive`.
    ListAsk(Box<ListAsk>),
    /// There is no part if it would begin with a damaged record.
    ListGive {
        op: u64,
        part: Option<ListPart>,
    },
    /// Asks a reader for its first record from the storage key `from` on, at the position of that key. On the wire this
    /// is a `CopyAsk` with a further field, so release 0.3.0 answers it with a `CopyGive`.
    HealAsk {
        op: u64,
        partition: PartitionId,
        from: Bytes,
        item_hash: u64,
    },
    HealGive {
        op: u64,
        witness: Box<Witness>,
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

impl Move {
    /// Whether this asks a reader for records. Both sides must then go by the same row.
    pub(crate) fn asks_reader(&self) -> bool {
        matches!(self, Move::CopyAsk { .. } | Move::ListAsk(_) | Move::HealAsk { .. })
    }
}
