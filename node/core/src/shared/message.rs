//! What nodes say to each other. The protocols, with arrows (C coordinator, P primary, F fallback):
//!
//! ```text
//! fence         node -> all  FenceAsk          all -> node  FenceAnswer
//!               after every boot; the node serves once a majority has answered
//! membership    Swim         opaque to us, see `membership`
//! health        each envelope names that of its sender; node -> all LayoutHave when it changes
//! survey        node -> peer Survey            peer -> node Survey, with its clock
//! layout        node -> peer LayoutAsk         peer -> node LayoutGive
//!               for a node that missed the bootstrap or a change; LayoutHave once it is on disk
//! change        P -> all     Prepare           all -> P     Promise | Outvoted
//!               P -> all     Accept            all -> P     Accepted | Outvoted
//!               P -> all     LayoutGive        all -> P     LayoutHave
//!               P is the proposer of the next layout, and all are the members of the newest one
//! put           node -> C    Forward           C -> node    ForwardReply
//!               C -> P, F    Replicate         P, F -> C    ReplicateAck | ReplicateRefused
//! get           C -> P, F    Fetch             P, F -> C    FetchReply | FetchRefused
//!               C -> P       Replicate(Repair)
//! batched reads C -> P       FetchBatch        P -> C       FetchBatchReply
//!               a key on which the owners do not agree then gets a Fetch
//! large key     C -> P       Replicate with a patch; if that does not fit, P catches up before it answers:
//!               P -> C       Fetch(Patch)      C -> P       FetchReply with a full patch
//! watch         C -> P       Fetch             P -> C       FetchReply, and Notify after its next save
//! handover      P -> all     Handover::Ask     all -> P     Handover::Done
//! listing       C -> P       ListAsk           P -> C       ListGive
//! handoff       F -> P       Replicate(Handoff)
//!               P -> F       ReplicateAck, then F deletes its hint
//! leader        node -> all  LeadAsk           all -> node  LeadTell
//!               in clusters with a leader, several times a second; LeadTake when the leader goes away
//! move          J -> P       CopyAsk           P -> J       CopyGive
//!               all -> S     Tell
//!               J joins a partition, and S is the rebalance coordinator, who proposes the next steps
//! healing       D -> P       HealAsk           P -> D       HealGive
//!               D cannot read a record, and asks all other readers
//! memory        new -> all   MemoryAsk         all -> new   MemoryGive
//!               a new member learns what the others remember for the fence
//! reap          P -> M       Offer
//!               M -> all     Ask               all -> M     Free
//!               M -> P       Drop
//!               M is the first member; OldMark refuses a state that was sent before the last Ask
//! busy map      P -> all     Pause             all -> P     Paused
//!               P -> all     Resume            after the round of reaping
//! regions       see `message/regions`
//! anti-entropy  a -> b       TreeRoot          b -> a       TreeSame | TreeBranches
//!               a -> b       TreeLeaves        b -> a       TreeKeys
//!               a -> b       Replicate(AntiEntropy) and TreeWant
//!               b -> a       Replicate(AntiEntropy)
//! ```
//!
//! Invariant: the state of a key travels whole, or as a patch that has the same effect (`causality` says why).
//! Not here: the form on the wire, which is protobuf (`proto/proto/driftkv/v1/peer.proto`).

mod digests;
mod moves;
mod reap;
mod regions;

use bytes::Bytes;

pub use crate::base::id::Mark;
use crate::base::id::{CommitNo, Incarnation, Key, PartitionId, Process, RegionId, RequestId};
use crate::base::time::Time;
use crate::data::causality::Context;
use crate::data::map::NameRange;
use crate::placement::chain::{Ballot, Vote};
pub use crate::placement::layout::SyncReasons;
use crate::shared::health::HealthReport;
pub use digests::{BatchAnswer, BatchQuestion, ForwardDigest};
pub use moves::{ListAsk, ListPart, ListedState, Move, Seen, Witness};
pub use reap::{Candidate, PauseReport, Reap};
pub use regions::{Checked, Delivery, FencingToken, Fingerprint, Grant, Note, NoteStep, Progress};
pub use regions::{RegionAnswer, RegionCall, RegionReply, RegionRequest, Relay, RelayKind};

/// Identifies a request that is traced across nodes (W3C Trace Context). Core neither reads nor
/// sets it; the driver does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trace {
    /// The trace of the whole request.
    pub id: u128,
    /// The step that this message belongs to.
    pub span: u64,
}

/// One message, with the fields that every message carries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// The version of the sender's layout; 0 if it has none yet.
    pub layout_version: u64,
    /// The sender's boot count.
    pub boot: u32,
    /// The random number of that boot; 0 if the sender's release does not send it.
    pub nonce: u64,
    /// The sender's last synced commit.
    pub synced: CommitNo,
    /// The trace that the message belongs to, if that trace is recorded.
    pub trace: Option<Box<Trace>>,
    /// For a request about a partition: the version that last changed the partition's owners in the
    /// sender's layout. Other messages may have any version here.
    pub row: u64,
    /// For a message that [is stamped](Message::is_stamped): the mark that the sender had when it made it.
    pub stamp: Mark,
    /// How well the sender can work.
    pub health: HealthReport,
    /// The message itself.
    pub message: Message,
}

impl Envelope {
    /// The process that sent it.
    pub fn sender(&self) -> Process {
        Process { boot: self.boot, nonce: self.nonce }
    }
}

/// Why a node is asked to keep a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Purpose {
    /// A client waits for it.
    Put,
    /// Another region waits for it, and has sent exactly this state.
    Merge(RegionId),
    /// A read found the receiver behind. Under a leader, that includes the read of a delete or remove.
    Repair,
    /// A hint goes back to its owner.
    Handoff,
    /// A hash tree exchange found a difference.
    AntiEntropy,
    /// It covers expired values, also in the hints that the receiver holds.
    Reclaim,
}

/// The largest layout that travels together with requests.
const LAYOUT_BYTES_FAST: usize = 64 << 10;

/// Why a node refuses what it was asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Refusal {
    /// It has no layout, or has not passed the rollback fence.
    NotReady,
    /// It does not own this partition under its layout.
    NotOwner,
    /// It has no space. Its byte budget of hints for that target is used up, or its disk is full.
    HintsFull,
    /// It lacks the key, and its index has no space for another one.
    IndexFull,
    /// Its record of the key is damaged, and not healed yet.
    Damaged,
    /// The remaining time had passed before the disk was reached.
    Expired,
    /// The bytes were not a state.
    Malformed,
    /// The partition has taken a step that the sender has not heard of. The newer layout is on its way.
    NewerRow,
    /// The key is large, and the question wants only a small one.
    Large,
}

/// Asks the receiver to keep this state, which is all that the sender knows of the key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replicate {
    /// The sender's operation; 0 if it wants no acknowledgement.
    pub op: u64,
    /// The key.
    pub key: Key,
    /// The canonical encoding of the state, or a short patch or a probe of a large one.
    pub state: Bytes,
    /// The primary that the receiver keeps it for; `None` if it is for the receiver itself.
    pub hint_for: Option<Incarnation>,
    /// Time left, in milliseconds; 0 means no limit.
    pub remaining_ms: u32,
    /// Why it should be kept.
    pub purpose: Purpose,
    /// Covered puts of the key that the receiver may never have seen (`applied`); often empty.
    pub applied: Bytes,
}

/// Asks for the receiver's state of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetch {
    /// The sender's operation.
    pub op: u64,
    /// The key.
    pub key: Key,
    /// The hash of the state that the sender holds; 0 if it holds none. The same state is not sent
    /// back.
    pub known_hash: u64,
    /// A put; the answer says whether the receiver has applied it.
    pub request: Option<RequestId>,
    /// Whether that put is no retry. The sender then looks for it in the state itself, so a receiver
    /// without a dedup record of it need not read its record.
    pub is_first_attempt: bool,
    /// Time left, in milliseconds; 0 means no limit.
    pub remaining_ms: u32,
    /// Whether to answer from the hints held for this key.
    pub as_fallback: bool,
    /// Whether the sender wants a notification when the receiver next saves the key.
    pub is_watched: bool,
    /// What it wants of a key that lies in pages.
    pub wanted: Wanted,
}

/// What a [`Fetch`] wants of a key that lies in pages. Of any other key it gets the state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Wanted {
    /// The whole state.
    #[default]
    State,
    /// A refusal.
    Nothing,
    /// A full patch against this vector, but only if the receiver knows a write that the vector lacks.
    News(Context),
    /// A full patch against this vector.
    Patch(Context),
    /// The slice of a map with these names.
    Names(NameRange),
}

/// The answer to a [`Fetch`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchReply {
    /// The operation of the [`Fetch`].
    pub op: u64,
    /// The state, a full patch or a slice; `None` if it has the known hash or no news, empty bytes if the key is absent.
    pub state: Option<Bytes>,
    /// Whether the put that was asked about has been applied here.
    pub was_applied: bool,
    /// Whether the answer comes from hints.
    pub as_fallback: bool,
    /// What the receiver knows of that put (`applied`); empty if nothing.
    pub applied: Bytes,
}

/// One boot of a data directory, as its disk knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BootMark {
    /// The boot count.
    pub boot: u32,
    /// A random number, which differs from that of another boot with the same count on a copy of
    /// the disk.
    pub nonce: u64,
    /// The newest commit when the next boot began. It has no meaning for the running boot.
    pub end: CommitNo,
}

/// Tells a member what the sender has learned, and asks for its clock or answers with one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survey {
    /// The operation of the member that asks.
    pub op: u64,
    /// The wall clock of the member that answers; `None` in the question.
    pub wall_ms: Option<u64>,
    /// The encoded facts (`learned`).
    pub facts: Bytes,
}

/// The answer to a `LeadAsk`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeadTell {
    /// The time that the question named.
    pub at: Time,
    /// Whether the sender leads, or has heard the leader lately.
    pub hears_leader: bool,
    /// Only from the leader: the number of its books of the asker, and for how many milliseconds the asker
    /// may have missed something.
    pub books: Option<(u64, u64)>,
    /// The partitions in which both sides have the same data.
    pub same: Vec<PartitionId>,
}

/// Everything one node can say to another.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Message {
    /// The marks of the sender's last boots, the running one last.
    FenceAsk {
        boots: Vec<BootMark>,
    },
    FenceAnswer {
        asked_boot: u32,
        /// The nonce of that boot. Releases before 0.4.0 send none.
        asked_nonce: Option<u64>,
        is_behind: bool,
        seen_boot: u32,
        seen_commit: CommitNo,
    },
    Swim(Bytes),
    Survey(Survey),
    LayoutAsk,
    LayoutGive(Bytes),
    /// The sender has the version that its envelope names on disk.
    LayoutHave,
    Prepare {
        version: u64,
        ballot: Ballot,
    },
    Promise {
        version: u64,
        ballot: Ballot,
        accepted: Option<Vote>,
    },
    Accept {
        version: u64,
        ballot: Ballot,
        layout: Bytes,
    },
    Accepted {
        version: u64,
        ballot: Ballot,
    },
    /// The receiver's `ballot` is too low, because `promised` was promised to somebody else.
    Outvoted {
        version: u64,
        ballot: Ballot,
        promised: Ballot,
    },
    /// Asks who hears the leader, and who has the same data. `at`: the time of the sender. `roots`: hash
    /// trees to compare.
    LeadAsk {
        at: Time,
        roots: Vec<(PartitionId, u64)>,
    },
    LeadTell(LeadTell),
    /// The sender leads no more, and asks the receiver to.
    LeadTake,
    Move(Move),
    Reap(Reap),
    Relay(Relay),
    Forward {
        op: u64,
        put: Bytes,
        remaining_ms: u32,
        /// The nonce of the only process that may run it; 0 if any may.
        receiver: u64,
        digest: Option<ForwardDigest>,
    },
    ForwardReply {
        op: u64,
        outcome: Bytes,
        /// The time of the sender; 0 if its release does not send it.
        at: Time,
    },
    Replicate(Replicate),
    ReplicateAck {
        op: u64,
        state_hash: u64,
    },
    ReplicateRefused {
        op: u64,
        reason: Refusal,
    },
    Fetch(Fetch),
    FetchReply(FetchReply),
    FetchBatch {
        op: u64,
        questions: Vec<BatchQuestion>,
    },
    /// The answers are in the order of the questions. Missing ones are declined.
    FetchBatchReply {
        op: u64,
        answers: Vec<BatchAnswer>,
    },
    FetchRefused {
        op: u64,
        reason: Refusal,
    },
    /// The sender has saved a key that the receiver watches.
    Notify(Key),
    Handover(Handover),
    TreeRoot {
        partition: PartitionId,
        round: u64,
        root: u64,
    },
    TreeSame {
        partition: PartitionId,
        round: u64,
    },
    TreeBranches {
        partition: PartitionId,
        round: u64,
        branches: Vec<u64>,
    },
    TreeLeaves {
        partition: PartitionId,
        round: u64,
        leaves: Vec<(u32, u64)>,
    },
    TreeKeys {
        partition: PartitionId,
        round: u64,
        leaves: Vec<u32>,
        keys: Vec<(Bytes, u64)>,
    },
    TreeWant {
        partition: PartitionId,
        round: u64,
        keys: Vec<Bytes>,
    },
}

/// The priority class of a message: each has its own stream between two nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// A client waits for it, or membership depends on it.
    Foreground,
    /// Hints, repair, anti-entropy.
    Background,
}

/// How the ordered transactions of Redis keys pass from one owner to the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Handover {
    /// The sender is about to begin as a first owner, or it stops and takes no more transactions.
    Ask { op: u64, is_stopping: bool },
    /// The sender has finished what it must.
    Done { op: u64 },
}

impl Message {
    /// Whether a node sends this only in answer to a message of the receiver.
    pub fn is_answer(&self) -> bool {
        matches!(
            self,
            Message::FenceAnswer { .. }
                | Message::ForwardReply { .. }
                | Message::ReplicateAck { .. }
                | Message::ReplicateRefused { .. }
                | Message::FetchReply(_)
                | Message::FetchBatchReply { .. }
                | Message::FetchRefused { .. }
                | Message::LeadTell(_)
        )
    }

    /// Whether this carries a state or a put, and so could bring back what was reaped.
    pub fn is_stamped(&self) -> bool {
        match self {
            Message::Replicate(_) | Message::Forward { .. } => true,
            Message::FetchReply(reply) => reply.state.as_ref().is_some_and(|state| !state.is_empty()),
            Message::Move(Move::CopyGive { states, .. }) => !states.is_empty(),
            Message::Move(Move::HealGive { witness, .. }) => !witness.states.is_empty(),
            Message::Move(Move::ListGive { part: Some(part), .. }) => !part.states.is_empty(),
            _ => false,
        }
    }

    /// The stream that carries this message.
    pub fn class(&self) -> Class {
        match self {
            // A monotonic read waits for its repair, so that one does not travel in the background.
            Message::Replicate(r) if r.purpose == Purpose::Repair && r.op != 0 => Class::Foreground,
            Message::Replicate(r) if !matches!(r.purpose, Purpose::Put | Purpose::Merge(_)) => Class::Background,
            Message::TreeRoot { .. }
            | Message::TreeSame { .. }
            | Message::TreeBranches { .. }
            | Message::TreeLeaves { .. }
            | Message::TreeKeys { .. }
            | Message::TreeWant { .. } => Class::Background,
            Message::Move(Move::CopyGive { .. } | Move::ListGive { .. } | Move::HealGive { .. }) => Class::Background,
            // Requests must not wait behind a layout of a megabyte.
            Message::Accept { layout, .. } | Message::LayoutGive(layout) if layout.len() > LAYOUT_BYTES_FAST => {
                Class::Background
            }
            _ => Class::Foreground,
        }
    }
}
