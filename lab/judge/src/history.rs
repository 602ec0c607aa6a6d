//! The format of `history.jsonl`, which records a run request by request (docs/histories.md).
//! The first line is the `Header` with the plan of the run. Every other line is a `Record`, in the
//! order in which the requests ended.
//! A read-modify-write has two records with the same `seq`, `rmw_get` and `rmw_put`, so that a
//! judge sees a read and a write with its context.
//!
//! Invariants: a record is appended whole, and times are nanoseconds of one monotonic clock since
//! the run began.
//! Not here: writing the file, which the load client does, and judging it (`judges`).

use std::hash::BuildHasher;

use foldhash::quality::FixedState;
use serde::{Deserialize, Serialize};
use serde_json::Value;

mod lines;
mod maps;
mod parallel;
mod reader;
#[cfg(test)]
mod tests;

pub(crate) use lines::{Line, Lines};
pub(crate) use maps::final_read;
pub use maps::{Change, Entries, FINAL, FinalRead, INCREMENTS_MAX};
pub(crate) use parallel::read_all;
pub(crate) use reader::parse;
pub use reader::{ReadError, Reader};

/// The version of the format that is written today.
pub const VERSION: u32 = 1;

/// The name of a history in the folder of its run.
pub const FILE: &str = "history.jsonl";

/// The file that marks a complete history. It lies beside it.
pub const END: &str = "history.end";

/// The bucket of loads for which nobody named one.
const USUAL_BUCKET: &str = "lab";

/// The first line of a history.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Header {
    /// The version of this format.
    pub driftkv_history: u32,
    /// The name of the run, in sixteen hexadecimal digits.
    pub run: String,
    /// When the run began, on the wall clock.
    pub started_unix_ms: u64,
    /// The plan as the load client wrote it, with all defaults. Judges read only what the methods
    /// below return.
    pub plan: Value,
    /// The client addresses of the nodes, in the plan's order.
    pub targets: Vec<String>,
    /// How reads were made: `eventual` or `monotonic`.
    pub read_mode: String,
    /// How long a request might take from the moment it was sent.
    pub timeout_ms: u64,
    /// Whether the last write wins in the bucket, as a node said when the run began.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub last_write_wins: bool,
}

impl Header {
    /// The bucket of the keys; empty if the plan names none.
    pub fn bucket(&self) -> &str {
        self.plan.pointer("/workload/bucket").and_then(Value::as_str).unwrap_or_default()
    }

    /// Whether the plan had deletes in its mix.
    pub fn has_deletes(&self) -> bool {
        self.has("delete")
    }

    /// Whether the plan had removes in its mix.
    pub fn has_removes(&self) -> bool {
        self.has("remove")
    }

    /// Whether the keys are maps, with counters and members.
    pub fn has_maps(&self) -> bool {
        ["count", "add", "remove"].into_iter().any(|op| self.has(op))
    }

    /// Whether the load client kept the members in plain values and merged them itself. The store
    /// promises nothing about such members.
    pub fn is_by_union(&self) -> bool {
        self.plan.pointer("/workload/writes").and_then(Value::as_str) == Some("union")
    }

    fn has(&self, op: &str) -> bool {
        self.plan.pointer(&format!("/workload/mix/{op}")).and_then(Value::as_u64).is_some_and(|share| share > 0)
    }

    /// Whether the bucket is named after the run, so that nobody else writes to it.
    pub fn is_alone(&self) -> bool {
        self.bucket() == format!("lab-{}", self.run)
    }

    /// Whether somebody named a bucket for this load. Then only load clients write to its keys.
    pub fn is_for_loads(&self) -> bool {
        self.bucket() != USUAL_BUCKET
    }

    /// Reports what judges need and the plan lacks.
    fn check(&self) -> Result<(), String> {
        let missing =
            ["/workload/bucket", "/workload/mix"].into_iter().find(|place| self.plan.pointer(place).is_none());
        missing
            .map_or(Ok(()), |place| Err(format!("its plan has no {}", place.trim_start_matches('/').replace('/', "."))))
    }
}

/// The outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// It was answered and applied.
    Ok,
    /// It was certainly not applied, or it is a read without an answer.
    Fail,
    /// It is a write of unknown outcome: it may be visible, or become so later.
    Info,
}

/// Identifies one answer in little memory: the operation's number, and a hash of the context that
/// the answer returned. A read-modify-write has two answers under one number, and a client that
/// carries the context of its read has not seen its write.
pub type Answer = (u64, u64);

/// Identifies the answer to operation `seq` that returned `context`.
pub fn answer(seq: u64, context: &str) -> Answer {
    (seq, FixedState::default().hash_one(context))
}

/// What one request asked the store to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Op {
    /// A read.
    Get,
    /// A write.
    Put,
    /// A write of a tombstone.
    Delete,
    /// The read of a read-modify-write.
    RmwGet,
    /// The write of a read-modify-write.
    RmwPut,
    /// An increment of a counter in a map.
    Count,
    /// The addition of a member to a map.
    Add,
    /// The removal of a member or a counter from a map.
    Remove,
}

/// One request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Record {
    /// The run, as in the header.
    pub run: String,
    /// The stream of operations it comes from.
    pub worker: u32,
    /// The client session whose contexts it carries.
    pub session: u32,
    /// The operation's number in the plan.
    pub seq: u64,
    /// What it asks for.
    pub op: Op,
    /// The key, in the plan's bucket.
    pub key: String,
    /// The name of the write, unique in the run. Deletes have one too; reads have none.
    pub value_id: Option<String>,
    /// What the write replaces. `None` for reads and for requests that were never sent.
    pub ctx_in: Option<ContextIn>,
    /// The node it was sent to, or should have been.
    pub target: String,
    /// Replicas of the key, if the load client knows the number.
    pub n: Option<u32>,
    /// Replicas that the read waits for: as requested, or the cluster's default if the load client
    /// knows it.
    pub r: Option<u32>,
    /// Replicas that must have the write on disk; otherwise as `r`.
    pub w: Option<u32>,
    /// When the request was due; `None` in a closed loop.
    pub intended_ns: Option<u64>,
    /// Just before the first attempt was handed over; `None` if the request was never sent.
    pub sent_ns: Option<u64>,
    /// Just after the answer was understood, or when the client gave up.
    pub recv_ns: u64,
    /// How many attempts were made. More than one only if the plan allows retries, which always
    /// carry the same request id.
    pub attempts: u32,
    /// The outcome of the last attempt. A write is `info` if the outcome of any attempt is unknown.
    pub status: Status,
    /// A word for the failure, such as `timeout`.
    pub error: Option<String>,
    /// The node that coordinated the request, or the leader that acknowledged it. Always `None` for
    /// driftkv, because any node may forward a request and answers do not name the coordinator.
    pub coordinator: Option<String>,
    /// The term of the leader that answered. Only stores with leaders have it, and only for
    /// answered requests (`ok`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    /// In a store with a leader, an eventual answer misses nothing that was acknowledged longer ago than this,
    /// in milliseconds, as it says. `None` if it does not know, and for all other answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub age_ms: Option<u64>,
    /// How many replicas took part in the decision.
    pub replicas: Option<Replicas>,
    /// The live siblings that a read returned.
    pub returned: Vec<Returned>,
    /// What a `count`, `add` or `remove` changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<Change>,
    /// What the read of a map returned, or the count that an increment returned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entries: Option<Entries>,
    /// The context of the answer, in base64url. Empty if the store wants the client to read before
    /// it writes; `None` without an answer.
    pub ctx_out: Option<String>,
    /// Whether the quorum was sloppy. Then R + W > N promises nothing.
    pub degraded: Option<bool>,
    /// Whether the answer leaves out siblings. Answers of driftkv never do.
    pub truncated: bool,
}

impl Record {
    /// Whether this write replaces or beats values that its client has not seen, if the last write wins in its bucket.
    /// A delete does not, and neither does a put that asks for a sibling.
    pub fn competes_by_time(&self) -> bool {
        self.op != Op::Delete && self.ctx_in.as_ref().is_none_or(|context| context.intent != Intent::AddSibling)
    }
}

/// What a write replaces.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContextIn {
    /// How the write treats existing values.
    pub intent: Intent,
    /// The operation of this run whose answer returned the context, as `ctx_out` of its record.
    /// `None` if it was an earlier run.
    pub seq: Option<u64>,
    /// The context, in base64url. Empty for the intents that have none.
    pub ctx: String,
}

/// How a write treats the values that exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Intent {
    /// Replaces what its context has seen.
    WithContext,
    /// Replaces nothing.
    AddSibling,
    /// Replaces everything that the coordinator reads from R replicas.
    OverwriteAll,
}

/// How many replicas took part in a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replicas {
    /// Owners of the key.
    pub primaries: u32,
    /// Nodes that stood in for an owner.
    pub fallbacks: u32,
}

/// One value that a read returned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Returned {
    /// The name of the write that made the value. `RUN/ID` names a write of another run.
    /// `damaged ID` means that the bytes differ from what was written, and `unknown HASH` that no
    /// load client wrote the value.
    pub value_id: String,
    /// The event that wrote the value. Always `None`, because clients see contexts and not dots.
    pub dot: Option<String>,
    /// The request id that the answer gave, in hexadecimal digits, if it is not that of the write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_id: Option<String>,
}
