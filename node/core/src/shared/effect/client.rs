//! What clients ask of a node, and what it answers.

use bytes::Bytes;

use crate::base::buckets::{Buckets, Conflicts};
use crate::base::id::{Incarnation, Key, RegionId, RequestId};
use crate::base::planted::{Bug, planted};
use crate::data::causality::{Kind, Payload};
use crate::data::map::{Entry, Update};
use crate::data::redis::{Outcome, Transaction};

/// A client request. A quorum or timeout of 0 means the cluster's default.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Reads the values of a key, or a map.
    Get(Get),
    /// Writes one value, tombstone or update.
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
            // A put that asks for a sibling gets one. So an import can restore siblings, and replaces nothing.
            let may_replace = put.value.is_some()
                && !matches!(put.intent, Intent::AddSibling | Intent::Import)
                && !put.key.has_items();
            put.is_timed = bucket.conflicts == Conflicts::LastWriteWins && may_replace;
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
}

/// What a put does with what is already there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Intent {
    /// Replaces what the context covers.
    WithContext,
    /// Replaces nothing.
    AddSibling,
    /// Refused if a live value is seen. Replaces tombstones only. This is no consensus: two such
    /// puts may both succeed.
    CreateOnly,
    /// Replaces all that R replicas show.
    OverwriteAll,
    /// Changes a map, after it has read R replicas. The value of the put is an encoded [`Update`].
    Update,
    /// Adds a sibling, also beyond their limit, as a merge may have done before the export.
    Import,
    /// Runs commands on a Redis key, after it has read R replicas. The value of the put is an encoded [`Transaction`].
    Transaction,
    /// Merges a state of another region, and writes nothing new. The value of the put is that state, and its context
    /// names the region. No client can ask for this.
    Merge,
}

/// A write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Put {
    /// The key.
    pub key: Key,
    /// The value; `None` writes a tombstone.
    pub value: Option<Bytes>,
    /// How long the value lives, in milliseconds. `None` is the default, and 0 is for ever.
    pub ttl_ms: Option<u64>,
    /// The context token of an earlier answer; empty if the client has none.
    pub context: Bytes,
    /// What happens to the values that are there already.
    pub intent: Intent,
    /// The identity of this put, the same in all its retries.
    pub request: RequestId,
    /// Whether the same request was sent before and its outcome is unknown.
    pub is_retry: bool,
    /// Whether the last write wins. Core sets this by the bucket.
    pub is_timed: bool,
    /// The name of the user who sends it, if that user has a quota or this is a transaction. Otherwise it is empty.
    pub user: Bytes,
    /// Replicas to read, for the intents that read.
    pub r: u32,
    /// Replicas that must have the write on disk before the client gets its answer.
    pub w: u32,
    /// Remaining time in milliseconds.
    pub timeout_ms: u32,
}

impl Put {
    /// The put that runs `transaction` on the Redis key `key`, with the quorums of its bucket.
    pub fn of_transaction(key: Key, transaction: &Transaction, request: RequestId) -> Put {
        Put {
            key,
            value: Some(transaction.encode()),
            // Limiters set their window only where they find no time to live, so there is no default.
            ttl_ms: Some(0),
            context: Bytes::new(),
            intent: Intent::Transaction,
            request,
            is_retry: false,
            is_timed: false,
            user: Bytes::new(),
            r: 0,
            w: 0,
            timeout_ms: 0,
        }
    }

    /// The put that merges the encoded `state` which the region `from` has sent.
    pub(crate) fn of_merge(key: Key, state: Bytes, from: RegionId, w: u32) -> Put {
        Put {
            key,
            value: Some(state),
            ttl_ms: Some(0),
            context: Bytes::copy_from_slice(&from.0.to_be_bytes()),
            intent: Intent::Merge,
            request: RequestId::default(),
            is_retry: false,
            is_timed: false,
            user: Bytes::new(),
            r: 0,
            w,
            timeout_ms: 0,
        }
    }

    /// The region whose state it merges, if it does.
    pub(crate) fn merged_from(&self) -> Option<RegionId> {
        let id = self.context.first_chunk().filter(|_| self.intent == Intent::Merge)?;
        Some(RegionId(u64::from_be_bytes(*id)))
    }

    /// The same transaction at the first owner, where no increment or condition can miss it.
    pub fn at_first_owner(self) -> Put {
        Put { value: self.value.map(Transaction::order), ..self }
    }

    /// Whether it reads R replicas in order to replace what they show.
    pub(crate) fn replaces_what_it_finds(&self) -> bool {
        matches!(self.intent, Intent::CreateOnly | Intent::OverwriteAll | Intent::Update | Intent::Transaction)
            || (self.is_timed && !planted(Bug::PutDoesNotRead))
    }

    /// How many bytes it adds; `None` if it only deletes or removes, or if only its merge can tell.
    pub(crate) fn bytes_added(&self) -> Option<usize> {
        let value = self.value.as_ref().filter(|_| self.intent != Intent::Merge)?;
        let only_removes = match self.intent {
            Intent::Update => Update::only_removes(value),
            Intent::Transaction => Transaction::only_removes(value),
            _ => false,
        };
        (!only_removes).then_some(value.len())
    }

    /// When a checked put expires if it is written at `wall_ms`.
    pub(crate) fn expires_ms(&self, wall_ms: u64) -> Option<u64> {
        self.ttl_ms.filter(|ttl_ms| *ttl_ms > 0).map(|ttl_ms| wall_ms.saturating_add(ttl_ms))
    }

    /// What a checked put writes if it is minted at `wall_ms`.
    pub(crate) fn payload(&self, wall_ms: u64) -> Payload {
        let expires_ms = self.expires_ms(wall_ms);
        Payload { request: self.request, value: self.value.clone(), expires_ms, kind: Kind::Plain }
    }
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
    /// How many nodes took part, for the coordinator to fill in.
    pub(crate) fn achieved_mut(&mut self) -> &mut Achieved {
        let (Reply::Get { achieved, .. }
        | Reply::Put { achieved, .. }
        | Reply::Map { achieved, .. }
        | Reply::Redis { achieved, .. }) = self;
        achieved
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
