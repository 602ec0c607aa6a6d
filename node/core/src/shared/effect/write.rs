//! A put, and the four kinds of writes that it can carry.
//!
//! Updates and transactions stay encoded while they wait. The node's budget of memory counts those bytes, and their
//! hash tells a retry from another put with the same id, also at a node of another release.
//! Not here: the state that each kind computes (`serve/kinds`).

use bytes::Bytes;

use crate::base::id::{Key, RegionId, RequestId};
use crate::base::planted::{Bug, planted};
use crate::data::map::{EncodedUpdate, Update};
use crate::data::redis::{EncodedTransaction, Transaction};

/// A request to write one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Put {
    /// The key.
    pub key: Key,
    /// What it writes.
    pub write: Write,
    /// How long that lives, in milliseconds. `None` is the default, and 0 is for ever.
    pub ttl_ms: Option<u64>,
    /// The identity of this put, the same in all its retries.
    pub request: RequestId,
    /// Whether the same request was sent before and its outcome is unknown.
    pub is_retry: bool,
    /// The name of the user who sends it, if that user has a quota or this is a transaction. Otherwise it is empty.
    pub user: Bytes,
    /// Replicas to read, for the writes that read.
    pub r: u32,
    /// Replicas that must have the write on disk before the client gets its answer.
    pub w: u32,
    /// Remaining time in milliseconds.
    pub timeout_ms: u32,
}

/// What a put writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    /// A value or a tombstone.
    Value(ValueWrite),
    /// Changes of a map.
    Update(EncodedUpdate),
    /// Commands for a Redis key.
    Transaction(EncodedTransaction),
    /// The state of a key of any kind in another region. No client can ask for this.
    Merge {
        /// The encoded state.
        state: Bytes,
        /// The region that has sent it.
        from: RegionId,
    },
}

/// The write of a value or a tombstone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ValueWrite {
    /// The value; `None` writes a tombstone.
    pub value: Option<Bytes>,
    /// The context token of an earlier answer; empty if the client has none.
    pub context: Bytes,
    /// What happens to the values that are there already.
    pub intent: Intent,
    /// Whether the last write wins. Core sets this by the bucket.
    pub is_timed: bool,
}

/// What a value does with those that are already there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Intent {
    /// Replaces what the context covers.
    #[default]
    WithContext,
    /// Replaces nothing.
    AddSibling,
    /// Refused if a live value is seen. Replaces tombstones only. This is no consensus: two such
    /// puts may both succeed.
    CreateOnly,
    /// Replaces all that R replicas show.
    OverwriteAll,
    /// Adds a sibling, also beyond their limit, as a merge may have done before the export.
    Import,
}

/// Which nodes may coordinate a write in a cluster without a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Coordinator {
    /// An owner, or a fallback in its place.
    AnyReplica,
    AnyOwner,
    /// Its replies depend on what it finds, so one node must run all such writes of a key.
    FirstOwner,
}

impl Put {
    /// A first attempt, with the quorums, the timeout and the time to live of its bucket or cluster.
    pub fn new(key: Key, write: Write, request: RequestId) -> Put {
        Put { key, write, ttl_ms: None, request, is_retry: false, user: Bytes::new(), r: 0, w: 0, timeout_ms: 0 }
    }

    /// The put that runs `transaction` on the Redis key `key`.
    pub fn of_transaction(key: Key, transaction: &Transaction, request: RequestId) -> Put {
        // Limiters set their window only where they find no time to live, so the defaults of buckets do not apply.
        Put { ttl_ms: Some(0), ..Put::new(key, Write::Transaction(EncodedTransaction(transaction.encode())), request) }
    }

    /// The put that runs a `transaction` of reads at the first owner of a large key.
    pub fn of_reads(key: Key, transaction: &Transaction, request: RequestId) -> Put {
        Put {
            ttl_ms: Some(0),
            ..Put::new(key, Write::Transaction(EncodedTransaction(transaction.encode()).as_read()), request)
        }
    }

    /// The put that merges the encoded `state` which the region `from` has sent.
    pub(crate) fn of_merge(key: Key, state: Bytes, from: RegionId, w: u32) -> Put {
        Put { ttl_ms: Some(0), w, ..Put::new(key, Write::Merge { state, from }, RequestId::default()) }
    }

    /// The same put of a value with this intent. Other kinds have none, and stay as they are.
    pub fn with_intent(self, intent: Intent) -> Put {
        let Write::Value(write) = self.write else { return self };
        Put { write: Write::Value(ValueWrite { intent, ..write }), ..self }
    }

    /// The same put of a value with this context token. Other kinds have none, and stay as they are.
    pub fn with_context(self, context: Bytes) -> Put {
        let Write::Value(write) = self.write else { return self };
        Put { write: Write::Value(ValueWrite { context, ..write }), ..self }
    }

    /// The same transaction at the first owner, where no increment or condition can miss it.
    pub fn at_first_owner(self) -> Put {
        let Write::Transaction(transaction) = self.write else { return self };
        Put { write: Write::Transaction(transaction.ordered()), ..self }
    }

    /// When a checked put expires if it is written at `wall_ms`.
    pub(crate) fn expires_ms(&self, wall_ms: u64) -> Option<u64> {
        self.ttl_ms.filter(|ttl_ms| *ttl_ms > 0).map(|ttl_ms| wall_ms.saturating_add(ttl_ms))
    }
}

impl Write {
    /// A value without a context, or a tombstone for `None`.
    pub fn value(value: Option<Bytes>) -> Write {
        Write::Value(ValueWrite { value, ..ValueWrite::default() })
    }

    /// The update of a map.
    pub fn update(update: &Update) -> Write {
        Write::Update(EncodedUpdate(update.encode()))
    }

    /// The value, or the encoding of another kind; `None` for a tombstone.
    pub fn bytes(&self) -> Option<&Bytes> {
        match self {
            Write::Value(write) => write.value.as_ref(),
            Write::Update(EncodedUpdate(bytes))
            | Write::Transaction(EncodedTransaction(bytes))
            | Write::Merge { state: bytes, .. } => Some(bytes),
        }
    }

    /// How many bytes it holds, with its context.
    pub fn size(&self) -> usize {
        self.bytes().map_or(0, Bytes::len) + self.context().len()
    }

    /// Whether it is the read of a large key, which writes nothing.
    pub fn only_reads(&self) -> bool {
        matches!(self, Write::Transaction(transaction) if transaction.only_reads())
    }

    /// Whether it writes a tombstone.
    pub fn is_delete(&self) -> bool {
        self.bytes().is_none()
    }

    /// The intent of a value or a tombstone.
    pub fn intent(&self) -> Option<Intent> {
        if let Write::Value(write) = self { Some(write.intent) } else { None }
    }

    /// Its context token, which is empty if it has none.
    pub fn context(&self) -> &Bytes {
        static NONE: Bytes = Bytes::new();
        if let Write::Value(write) = self { &write.context } else { &NONE }
    }

    /// Whether it is a value whose last write wins.
    pub(crate) fn is_timed(&self) -> bool {
        matches!(self, Write::Value(write) if write.is_timed)
    }

    /// Follows a bucket's rule for conflicts. A put that asks for a sibling gets one, so an import replaces nothing.
    pub(super) fn set_last_write_wins(&mut self, is_set: bool) {
        if let Write::Value(write) = self {
            write.is_timed =
                is_set && write.value.is_some() && !matches!(write.intent, Intent::AddSibling | Intent::Import);
        }
    }

    /// Whether it only spreads what was written before, so that the limits for clients do not apply.
    pub(crate) fn is_repair(&self) -> bool {
        matches!(self, Write::Merge { .. })
    }

    /// Whether it is computed from one state, into which its read is merged first.
    pub(crate) fn needs_merged_state(&self) -> bool {
        match self {
            Write::Value(_) => false,
            Write::Update(_) | Write::Transaction(_) | Write::Merge { .. } => true,
        }
    }

    pub(crate) fn coordinator(&self) -> Coordinator {
        match self {
            Write::Transaction(transaction) if transaction.is_ordered() => Coordinator::FirstOwner,
            Write::Transaction(_) => Coordinator::AnyOwner,
            Write::Value(_) | Write::Update(_) | Write::Merge { .. } => Coordinator::AnyReplica,
        }
    }

    /// Whether it reads R replicas in order to replace what they show.
    pub(crate) fn replaces_what_it_finds(&self) -> bool {
        match self {
            Write::Value(write) => {
                matches!(write.intent, Intent::CreateOnly | Intent::OverwriteAll)
                    || (write.is_timed && !planted(Bug::PutDoesNotRead))
            }
            Write::Update(_) | Write::Transaction(_) => true,
            Write::Merge { .. } => false,
        }
    }

    /// How many bytes it adds; `None` if it only deletes or removes, or if only its merge can tell.
    pub(crate) fn bytes_added(&self) -> Option<usize> {
        let may_add = match self {
            Write::Value(_) => true,
            Write::Update(update) => !update.only_removes(),
            Write::Transaction(transaction) => !transaction.only_removes(),
            Write::Merge { .. } => false,
        };
        self.bytes().filter(|_| may_add).map(Bytes::len)
    }
}
