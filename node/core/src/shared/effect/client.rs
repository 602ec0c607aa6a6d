//! What clients ask of a node, and what it answers.

use bytes::Bytes;

use super::Put;
use crate::base::buckets::{Buckets, Conflicts};
use crate::base::id::{Incarnation, Key};
use crate::data::causality::Payload;
use crate::data::map::Entry;
use crate::data::redis::Outcome;
use crate::shared::message::Wanted;

/// A client request. A quorum or timeout of 0 means the cluster's default.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Reads the values of a key, or a map.
    Get(Get),
    /// Writes a key.
    Put(Put),
}

impl Request {
    /// Whether this is a put that was sent before, with an unknown outcome.
    pub fn is_retry(&self) -> bool {
        matches!(self, Request::Put(put) if put.is_retry)
    }

    /// The key that it reads or writes.
    pub fn key(&self) -> &Key {
        let (Request::Get(Get { key, .. }) | Request::Put(Put { key, .. })) = self;
        key
    }

    /// Fills in what the request leaves to its bucket. Only the node that the client asked does so, and a forward
    /// carries the result. So one request never mixes the settings of two nodes.
    pub(crate) fn follow_bucket(&mut self, buckets: &Buckets) {
        let (Request::Get(Get { key, r, .. }) | Request::Put(Put { key, r, .. })) = self;
        let Some(bucket) = buckets.get(&key.bucket_name()) else { return };
        *r = bucket.read_quorum.filter(|_| *r == 0).unwrap_or(*r);
        if let Request::Put(put) = self {
            put.w = bucket.write_quorum.filter(|_| put.w == 0).unwrap_or(put.w);
            put.write.set_last_write_wins(bucket.conflicts == Conflicts::LastWriteWins);
        }
    }

    /// The timeout that the request asks for; 0 means the cluster's default.
    pub(crate) fn timeout_ms(&self) -> u32 {
        match self {
            Request::Get(get) => get.timeout_ms,
            Request::Put(put) => put.timeout_ms,
        }
    }
}

/// What a read promises.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReadMode {
    /// Nothing beyond its quorum.
    #[default]
    Eventual,
    /// Never an older value than an earlier such read. It asks a majority of primaries, and repairs them
    /// before it answers. A leader makes it linearizable.
    Monotonic,
    /// The newest value. Only a leader can promise that.
    Linearizable,
}

impl ReadMode {
    /// `Monotonic` or `Eventual`.
    pub fn monotonic_if(is_monotonic: bool) -> ReadMode {
        if is_monotonic { ReadMode::Monotonic } else { ReadMode::Eventual }
    }
}

/// A read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Get {
    /// The key.
    pub key: Key,
    /// What it promises.
    pub mode: ReadMode,
    /// How old the answer to an eventual read may be, in a cluster with a leader; 0 is no limit.
    pub max_age_ms: u32,
    /// Replicas that must answer.
    pub r: u32,
    /// Remaining time in milliseconds.
    pub timeout_ms: u32,
    /// What it wants of a key that lies in pages. With `Nothing`, a Redis key is only reported as large. With `Names`, the
    /// reply may lack the other names of a map.
    pub wanted: Wanted,
}

/// The distinct nodes that had taken part when the answer was decided.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Achieved {
    /// Nodes that own the key.
    pub primaries: u32,
    /// Nodes that stood in for an owner.
    pub fallbacks: u32,
    /// Whether the primaries alone were enough. If not, R + W > N promises nothing. A put that
    /// replaces what it finds also had to find it at enough primaries.
    pub is_strict: bool,
    /// Which nodes they are. Empty if an earlier release served the request.
    pub nodes: Vec<Incarnation>,
}

/// Who answered, in a cluster with a leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answerer {
    /// The name of the node.
    pub node: String,
    /// The newest term that it knew.
    pub term: u64,
    /// Whether it led that term.
    pub is_leader: bool,
    /// Whether nobody votes for leaders in this cluster.
    pub is_unsafe: bool,
    /// The answer misses nothing that was acknowledged longer ago than this, in milliseconds. `None`:
    /// nobody knows.
    pub age_ms: Option<u64>,
}

/// A successful answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The answer to a get.
    Get {
        /// The live values, each with the put that wrote it.
        siblings: Vec<Payload>,
        /// A context token that covers all siblings; empty if the key was never written.
        context: Bytes,
        /// How many nodes took part.
        achieved: Achieved,
        /// Who answered; `None` in a leaderless cluster.
        by: Option<Box<Answerer>>,
    },
    /// The answer to a put.
    Put {
        /// A context token that covers this write. It is empty if there are siblings that the
        /// client has not seen, because a put with the token would replace them.
        context: Bytes,
        /// How many live siblings the coordinator holds.
        siblings: u32,
        /// How many nodes took part.
        achieved: Achieved,
        /// Whether an earlier attempt of this put had already been applied.
        was_applied: bool,
        /// Who answered; `None` in a leaderless cluster.
        by: Option<Box<Answerer>>,
    },
    /// The answer to a get or an update of a map.
    Map {
        /// All entries, or the counters that the update added to.
        entries: Vec<Entry>,
        /// How many nodes took part.
        achieved: Achieved,
        /// Whether an earlier attempt of this update had already been applied.
        was_applied: bool,
        /// Who answered; `None` in a leaderless cluster.
        by: Option<Box<Answerer>>,
    },
    /// The answer to a get or a transaction of a Redis key.
    Redis {
        /// What was read, or the replies.
        outcome: Outcome,
        /// How many nodes took part.
        achieved: Achieved,
        /// Who answered; `None` in a leaderless cluster.
        by: Option<Box<Answerer>>,
    },
}

impl Reply {
    /// The same reply, in which these nodes took part.
    pub(crate) fn with_achieved(mut self, nodes: Achieved) -> Reply {
        let (Reply::Get { achieved, .. }
        | Reply::Put { achieved, .. }
        | Reply::Map { achieved, .. }
        | Reply::Redis { achieved, .. }) = &mut self;
        *achieved = nodes;
        self
    }

    /// How many nodes took part.
    pub fn achieved(&self) -> &Achieved {
        match self {
            Reply::Get { achieved, .. }
            | Reply::Put { achieved, .. }
            | Reply::Map { achieved, .. }
            | Reply::Redis { achieved, .. } => achieved,
        }
    }

    /// Who answered; `None` in a leaderless cluster.
    pub fn by(&mut self) -> &mut Option<Box<Answerer>> {
        match self {
            Reply::Get { by, .. } | Reply::Put { by, .. } | Reply::Map { by, .. } | Reply::Redis { by, .. } => by,
        }
    }
}
