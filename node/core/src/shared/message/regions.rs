//! What regions say to each other, and what the members of one region say about another. S is a node that sends, G
//! the gateway that it has reached in the other region, P an owner, and M the first member.
//!
//! ```text
//! greeting   S => G  Greet                        G => S  Greeting, with a fencing token
//! token      S -> all  Confirm                    all -> S  Confirmed
//! offer      S => G  Offer     G -> P  Has        P -> G  Have       G => S  Outcomes
//! states     S => G  States    G puts each one with the intent Merge G => S  Outcomes
//! check      P -> S  Check                        S -> P  Checked
//! waiting    C -> P  Flush                        P -> C  Flushed, when the other region has the key
//! reaping    M => G  Grants    G -> M  Grants
//! want       any => G  Want    G -> P  Want
//! busy map   P => G  Note, or States with one     G -> P  Note
//! ```
//! Not here: the form on the wire (`proto/proto/driftkv/v1/region.proto`).

use bytes::Bytes;

use super::Candidate;
use crate::base::id::{Key, Mark, RegionId};
use crate::placement::layout::{Greeting, SyncReasons};

/// What a node asks of another region. Each call gets one reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegionCall {
    /// The caller's operation.
    pub op: u64,
    /// The caller's region.
    pub from: RegionId,
    /// The region that it has accepted under the address; 0 if none.
    pub to: RegionId,
    /// The level of the caller's region; 0 if the caller does not know it.
    pub level: u32,
    /// What it asks.
    pub request: RegionRequest,
}

/// The content of a [`RegionCall`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegionRequest {
    /// Asks who answers.
    Greet(Progress),
    /// Asks which of these records W owners have.
    Offer(Vec<Fingerprint>),
    /// Asks to merge states.
    States {
        /// What the sender had before it read them.
        token: FencingToken,
        /// The keys with their encoded states.
        states: Vec<(Key, Bytes)>,
        /// It is passed on when they are stored.
        note: Option<Note>,
    },
    /// Says what all members have granted.
    Grants(Vec<Grant>),
    /// Asks for the records at these positions.
    Want(Vec<u64>),
    /// Takes a step in the compaction of a busy map.
    Note(Note),
}

/// The answer to a [`RegionCall`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegionReply {
    /// The caller's operation.
    pub op: u64,
    /// The gateway's newest token.
    pub token: FencingToken,
    /// Whether another node of its region may be a better gateway.
    pub is_sick: bool,
    /// What it says.
    pub answer: RegionAnswer,
}

/// The content of a [`RegionReply`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegionAnswer {
    /// Who answers.
    Greeting(Box<Greeting>),
    /// What has become of each fingerprint or state, and why one was not stored.
    Outcomes(Vec<Delivery>, String),
    /// Why this gateway takes nothing of the caller.
    Refusal(String),
}

/// What has become of one record in the other region.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// Too few owners have it.
    Missing,
    /// W copies are on disks.
    Stored,
    /// It must be read again under a newer token.
    StaleToken,
}

/// Proves that a state was read after a gateway had taken a mark of reaping.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FencingToken {
    /// A random number of the gateway's boot. No other process accepts the token.
    pub process: u64,
    /// Its mark.
    pub mark: Mark,
}

/// Names one state of one key in any region, by what an index knows without a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fingerprint {
    /// The first 64 bits of the key's position.
    pub position: u64,
    /// The hash of key and state.
    pub item_hash: u64,
}

/// What one node has yet to send to another region.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The name of the node; empty if a greeting has no report.
    pub node: String,
    /// How many members its cluster has.
    pub members: u32,
    /// The lowest W of the shared buckets there; 0 if its release does not say.
    pub write_quorum: u32,
    /// The keys in its backlog.
    pub keys_pending: u64,
    /// The partitions whose full sync is not over.
    pub partitions_syncing: u32,
    /// Whether the first full sync of a bucket, or the one after a loss, is not over.
    pub is_filling: bool,
    /// The age of the oldest pending key that it sends itself.
    pub lag_ms: u64,
    /// The same with the keys that another owner should send, and with full syncs.
    pub oldest_ms: u64,
    /// The hints that it holds. Their writes are not pending yet.
    pub hints: u64,
    /// Whether it has accepted that region, and has declared a bucket with it that is not linked yet.
    pub is_linking: bool,
    /// Whether all that clients have written to it has arrived, so that its pending keys come from elsewhere.
    pub is_relaying: bool,
    /// The reasons for which it has begun full syncs, unless its release knows none.
    pub syncs: Option<SyncReasons>,
}

/// All members of a region hold no older state of a key than this one, and have ended their per-actor counts in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The key and its state.
    pub candidate: Candidate,
    /// The regions that exchange the bucket, as the granting one knows them.
    pub sharers_hash: u64,
    /// Whether the granting region waits for the grant of the receiver.
    pub lacks_yours: bool,
}

/// A step in the compaction of a busy map that several regions share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// The map.
    pub key: Key,
    /// The operation of the region that has begun the compaction.
    pub op: u64,
    /// What has happened.
    pub step: NoteStep,
}

/// The content of a [`Note`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoteStep {
    /// The sender has paused the map, and asks the receiver to.
    Pause,
    /// No request for it is under way in the sender's region. Its state came with this note.
    Drained,
    /// The state that came with this note has the checkpoint, and this item hash.
    Checkpoint(u64),
    /// The sender has given the attempt up.
    Cancel,
}

/// What one member says to another about a region.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Relay {
    /// The operation of the member that asks; 0 if it wants no answer.
    pub op: u64,
    /// The other region.
    pub region: RegionId,
    /// What it says.
    pub kind: RelayKind,
}

/// The content of a [`Relay`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum RelayKind {
    /// Asks the sender of these pending keys what has become of them, under this version of the layout.
    Check(u64, Vec<Fingerprint>),
    Checked(Vec<Checked>),
    /// Asks an owner which of these records it has.
    Has(Vec<Fingerprint>),
    Have(Vec<bool>),
    Want(Vec<u64>),
    /// Asks whether the sender is still a member.
    Confirm,
    Confirmed,
    /// Asks an owner to answer within so many milliseconds, when the region has all that it holds of the key now.
    Flush(Key, u32),
    Flushed,
    Grants(Vec<Grant>),
    Note(Note),
}

/// What the sender of a partition says about a key that is pending at another owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checked {
    /// It cannot say that it will ever confirm that state.
    Unknown,
    /// The region has that state.
    Delivered,
    /// The key is in its backlog.
    Pending,
}
