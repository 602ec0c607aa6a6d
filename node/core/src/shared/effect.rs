//! The table of contents of what a node can do: every input it takes and every effect it has.
//!
//! Invariant: effects leave only through `Node::run_batch` and `Node::synced`, which hold back what
//! is not yet durable.

mod admin;
mod client;
mod event;
mod failure;
mod regions;
mod watch;
mod write;

use std::collections::BTreeMap;

use bytes::Bytes;

pub use super::health::{Health, HealthReport};
use crate::base::id::{ClusterId, CommitNo, Incarnation, Key, PartitionId, Process};
use crate::base::quota::QuotaUsage;
use crate::base::time::Time;
use crate::data::held::Held;
use crate::placement::layout::{Layout, Leader, Order, Restored};
pub use crate::shared::large_keys::LargeKey;
use crate::shared::message::{Class, Envelope, Mark};
pub use admin::{BackupHold, Blocker, DamagedKey, Filter, List, Listed, MoveStatus, ReapStatus, Shown};
pub use admin::{CacheStatus, RegionBlocker, SurveyStatus};
pub use client::{Achieved, Answerer, Get, ReadMode, Reply, Request};
pub use event::Event;
pub use failure::Failure;
pub use regions::{RegionEffect, RegionInput, RegionStatus, RegionWait};
pub use watch::{Watch, Watched};
pub(crate) use write::Coordinator;
pub use write::{Intent, Put, ValueWrite, Write};

/// Something that happened to the node.
#[derive(Clone, Debug)]
#[allow(missing_docs)]
pub enum Input {
    /// A client request, which arrived at `at`. The reply carries the same `token`.
    /// One with priority is not refused for the length of the queue, because other users have caused that.
    Client { token: u64, has_priority: bool, at: Time, request: Request },
    /// A client begins to watch at `at`. The answer carries the same `token`.
    Watch { token: u64, at: Time, watch: Watch },
    /// The client of this watch has gone, and needs no answer.
    Unwatch { token: u64 },
    /// A message from a peer, which arrived at `at`.
    Peer { from: Incarnation, at: Time, envelope: Envelope },
    /// A stream to this peer is open. Its handshake named the process at the peer's address, its last
    /// synced commit, and what its program can do (`feature::LEVEL`).
    LinkUp { peer: Incarnation, process: Process, synced: CommitNo, level: u32 },
    /// The stream to this peer is gone.
    LinkDown { peer: Incarnation },
    /// Something from another region.
    Region(Box<RegionInput>),
    /// A request of an operator. The answer carries the same `token`.
    Admin { token: u64, request: AdminRequest },
    /// Time passed.
    Tick,
}

/// What operators can ask of a node.
#[derive(Clone, Debug)]
pub enum AdminRequest {
    /// Adopt this layout, which must be version 1.
    Bootstrap(Layout),
    /// Show the layout.
    GetLayout,
    /// Show the last versions of the layout that this node had, and the newest one.
    GetLayouts,
    /// Have the members agree on the next layout.
    Propose {
        /// The version that the edits are meant for.
        expected_version: u64,
        /// What changes.
        order: Order,
        /// The time, in milliseconds since 1970.
        at_ms: u64,
    },
    /// Show the layout that this order would make, and change nothing.
    Preview(Order),
    /// Have the members choose this node as their leader.
    Lead {
        /// The version of the layout that this is meant for.
        expected_version: u64,
    },
    /// Delete nothing for a while, so that the disk can be copied for a backup.
    Hold {
        /// The same on all members.
        id: u64,
        /// For how long; 0 ends the hold.
        for_ms: u64,
    },
    /// Make a cluster of nodes that run on copies of disks.
    Restore {
        /// All its nodes.
        nodes: Vec<Restored>,
        /// Whether to go on although the copies may lack acknowledged writes.
        accepts_loss: bool,
    },
    /// The next keys of the ring. Clients may ask for this too.
    List(List),
    /// Answer when other regions have a write. Clients ask for this.
    WaitForRegions(Box<RegionWait>),
    /// Begin full syncs with the region of this name, in both directions.
    SyncRegion(String),
    /// Show the state of this node.
    Status,
    /// The digest of one partition as this node stores it.
    Digest(PartitionId),
    /// The digests of all partitions that this node owns.
    Digests,
    /// What this node itself stores under some keys.
    Peek(Vec<Key>),
    /// All that this node holds of one key.
    Inspect(Key),
    /// The records that this node cannot read.
    Damage,
    /// Replace the damaged records at these positions by what the readers that answer have, even if that is nothing.
    GiveUp(Vec<u64>),
}

/// All that a node holds of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inspected {
    /// Whether the node answers reads of the key.
    pub is_owner: bool,
    /// Its record. A node that copies or deletes the partition may have one too.
    pub record: Option<Held>,
    /// Its hints, each with the node that it is for.
    pub hints: Vec<(Incarnation, Held)>,
}

/// What a node itself stores under one key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Peeked {
    /// Whether the node owns the key. If not, the other fields are empty: a node does not show its
    /// hints.
    pub is_owned: bool,
    /// Whether the node has a record of the key, be it of values or of deletes.
    pub is_known: bool,
    /// The live siblings.
    pub values: Vec<Bytes>,
}

/// What a node holds of a partition it owns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionDigest {
    /// The partition.
    pub partition: PartitionId,
    /// The root of its hash tree; 0 while the tree is not built.
    pub root: u64,
    /// The number of keys in the tree.
    pub keys: u64,
    /// Whether the tree is complete and so covers all stored records.
    pub is_built: bool,
}

/// What this node knows of a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct PeerStatus {
    pub incarnation: Incarnation,
    pub name: String,
    pub is_connected: bool,
    pub is_reachable: bool,
    /// What it has last said of itself.
    pub health: Health,
    pub rumour: &'static str,
    pub missed_deadlines: u32,
    pub anti_entropy_rounds: u64,
    /// The newest boot of the peer that this node knows of; 0 if none.
    pub boot: u32,
}

/// What a node does for its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeState {
    /// It has no layout yet.
    Empty,
    /// It waits for its peers to confirm that its disk is current.
    Fencing,
    /// It is a copy of a member or has moved, and talks to no peer.
    Displaced,
    /// It takes requests.
    Serving,
    /// It was asked to stop.
    Stopping,
    /// It has found that it must not run on its data, and ends.
    Halted,
    /// It runs on a copy from a backup, and waits for the restore.
    Restoring,
    /// It was removed, but must run until enough members know that.
    Retiring,
    /// It was removed, and may be switched off.
    Retired,
}

/// The memory that the index of the store takes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IndexStatus {
    /// How much it takes now.
    pub bytes: u64,
    /// How much it may take.
    pub bytes_max: u64,
    /// Whether the node refuses puts of new keys, which begins before the limit.
    pub is_full: bool,
}

/// All that a node reports about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct Status {
    pub boot: u32,
    pub synced: CommitNo,
    pub cluster: Option<ClusterId>,
    pub layout_version: u64,
    /// The zone of this node in the layout.
    pub zone: Option<String>,
    /// The leader as this node knows it; `None` in a leaderless cluster.
    pub leader: Option<Leader>,
    /// Whether this node leads, and a majority has confirmed that lately.
    pub leads: bool,
    /// What is stored here misses nothing that was acknowledged longer ago than this. `None`: nobody knows,
    /// or there is no leader.
    pub age_ms: Option<u64>,
    pub state: NodeState,
    pub health: Health,
    pub peers: Vec<PeerStatus>,
    /// The hints held for each target: `(target, hints, bytes)`.
    pub hints: Vec<(Incarnation, u64, u64)>,
    pub partitions_owned: u32,
    pub partitions_built: u32,
    /// Partitions that differ from a co-owner's, or are likely to. They are compared next.
    pub partitions_dirty: u32,
    pub moves: MoveStatus,
    pub reaping: ReapStatus,
    /// The name of this region, and the others.
    pub region: String,
    pub regions: Vec<RegionStatus>,
    pub survey: SurveyStatus,
    pub index: IndexStatus,
    pub quotas: Vec<QuotaUsage>,
    pub caches: Vec<CacheStatus>,
    /// The fullest of the keys that are near a limit.
    pub large_keys: Vec<LargeKey>,
    /// About how much memory the large keys take that are in use.
    pub large_cache_bytes: u64,
    /// How many transactions have popped here, in each bucket that other regions share.
    pub shared_pops: BTreeMap<Bytes, u64>,
    /// The last round of reaping, and the lowest mark of a copy that may be restored together with this disk.
    pub mark: Mark,
    pub restore_floor: Mark,
    pub hold: Option<BackupHold>,
    /// The member whose disk this is a copy of, while the node waits for the restore.
    pub restoring: Option<Incarnation>,
    pub keys: u64,
    /// The records that cannot be read, and those of them that no reader can heal.
    pub keys_damaged: u64,
    pub keys_lost: u64,
    pub in_flight: u64,
    pub counters: Vec<(&'static str, u64)>,
}

/// The answers to [`AdminRequest`].
#[derive(Clone, Debug)]
#[allow(missing_docs)]
pub enum AdminReply {
    Bootstrapped {
        version: u64,
        hash: u128,
        was_adopted: bool,
    },
    Layout(Option<Box<Layout>>),
    /// The oldest one first.
    Layouts(Vec<Layout>),
    /// The change is chosen, and a majority has it on disk. `is_new` is false if the layout said all of
    /// it before.
    Proposed {
        version: u64,
        hash: u128,
        is_new: bool,
    },
    /// Another change came first, and made this version.
    Outrun {
        version: u64,
    },
    Status(Box<Status>),
    Digest {
        root: u64,
        keys: u64,
        is_built: bool,
    },
    Digests(Vec<PartitionDigest>),
    /// In the order of the keys that were asked for.
    Peeked(Vec<Peeked>),
    Inspected(Box<Inspected>),
    /// At most 1,000 of `count` damaged records, the lost ones first.
    Damage {
        keys: Vec<DamagedKey>,
        count: u64,
    },
    /// How many records were given up.
    GaveUp(u64),
    Held(Option<BackupHold>),
    Listed(Result<Listed, Failure>),
    /// The full syncs have begun. They are mutual unless the other region is too old to be asked.
    Syncing {
        is_mutual: bool,
    },
    /// Whether the regions have the write.
    Delivered(Result<(), Failure>),
    /// The node has no status, because its disk ends no sync.
    Stalled,
    /// Nothing was changed.
    Refused(String),
    /// Nobody knows whether the change will still happen.
    Unknown(String),
}

/// Who gets the answer of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The client whose request has this token.
    Client(u64),
    /// Nobody, because the node has asked itself.
    Own,
    /// A node that does not own the key and forwarded the put.
    Forwarded {
        /// The node that forwarded it.
        from: Incarnation,
        /// The operation of that node.
        op: u64,
    },
    /// Another region, whose state this node merges as its gateway.
    Region {
        /// The gateway's number for the call.
        call: u64,
        /// The place of the state in it.
        index: u32,
    },
}

/// Something the driver has to do.
#[derive(Clone, Debug)]
#[allow(missing_docs)]
pub enum Effect {
    Reply {
        token: u64,
        outcome: Result<Reply, Failure>,
    },
    Watched {
        token: u64,
        outcome: Result<Watched, Failure>,
    },
    AdminReply {
        token: u64,
        reply: AdminReply,
    },
    Send {
        to: Incarnation,
        class: Class,
        envelope: Envelope,
    },
    Region(Box<RegionEffect>),
    Observe(Event),
    /// The messages of `op` serve `origin`. Emitted only if [`crate::node::Settings::is_traced`] is
    /// set.
    Runs {
        origin: Origin,
        op: u64,
    },
    /// The node has this layout now. The driver should connect to the peers it names.
    Connect(Layout),
    /// This incarnation must never serve again, for this reason.
    Halt(String),
}
