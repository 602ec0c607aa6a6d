//! What owners say about a key without sending its state. A *digest* is the item hash of a record, or 0 if there is
//! none. The index has it, so it costs no read.

use bytes::Bytes;

use crate::base::id::RequestId;
use crate::base::time::Time;

/// One key of a `FetchBatch`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BatchQuestion {
    /// Its storage key.
    pub place: Bytes,
    /// The put that reads it. An owner that may remember this put gives no digest.
    pub request: Option<RequestId>,
    /// Whether the sender needs the state, because it is no owner.
    pub wants_state: bool,
}

/// The answer for one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BatchAnswer {
    /// The digest of a synced record.
    Digest(u64),
    /// A synced state. It has no bytes if the key is absent.
    State(Bytes),
    /// The key lies in pages.
    Large,
    /// The key needs a `Fetch` of its own.
    Declined,
}

/// What an owner held of the key when it forwarded a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForwardDigest {
    /// The digest of its synced record.
    pub digest: u64,
    /// It looked after this time on the receiver's clock, which a `ForwardReply` has told it.
    pub after: Time,
}
