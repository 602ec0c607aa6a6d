//! Converts core's answers into those that clients read.
//! Invariants: `maybe_applied` and the counts are exactly core's. The message of an error does not
//! repeat them, because `driftkv_proto::error` prints them in front of it. An answer that is too
//! large for a frame becomes an error and does not break the stream.

use driftkv_core::buckets::Buckets;
use driftkv_core::config::{ClusterConfig, Mode};
use driftkv_core::effect::{Achieved, Answerer, Failure, ReadMode, Reply, Request};
use driftkv_core::id::{Key, RequestId};
use driftkv_core::map::{Content, Entry};
use driftkv_core::redis::{Frame, Outcome, Snapshot, Type, Value};
use driftkv_proto::REPLY_BYTES_MAX;
use driftkv_proto::v1::{self, ErrorCode};
use prost::Message;
use v1::session_reply::Reply as Wire;

use super::request_id_bytes;

/// How many bytes a session's frame needs besides the answer: the request's number and the answer's
/// length.
const SESSION_BYTES: usize = 32;

/// The quorum that a request asked for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quorum {
    /// How many nodes own a key.
    replicas: u32,
    /// How many copies the request waits for.
    needed: u32,
}

impl Quorum {
    /// The quorum of `request`. Without one of its own it has that of its bucket, or else that of `cluster`.
    /// With a leader, a majority decides, and each node answers eventual reads alone.
    pub fn of(request: &Request, cluster: &ClusterConfig, buckets: &Buckets) -> Quorum {
        let replicas = cluster.replication_factor;
        if cluster.mode != Mode::Leaderless {
            let is_lone = matches!(request, Request::Get(get) if get.mode == ReadMode::Eventual);
            let needed = if is_lone || cluster.mode == Mode::UnsafeLeader { 1 } else { replicas / 2 + 1 };
            return Quorum { replicas, needed };
        }
        let bucket = |key: &Key| buckets.get(&key.bucket_name());
        let (asked, usual) = match request {
            Request::Get(get) => (get.r, bucket(&get.key).and_then(|of| of.read_quorum).unwrap_or(cluster.read_quorum)),
            Request::Put(put) => {
                (put.w, bucket(&put.key).and_then(|of| of.write_quorum).unwrap_or(cluster.write_quorum))
            }
        };
        Quorum { replicas, needed: if asked > 0 { asked } else { usual } }
    }
}

/// A successful answer, or an error if that answer is too large to send.
///
/// `request` is the id of the put or update that is answered. `layout_version` is that of this node.
pub fn reply(reply: Reply, request: Option<RequestId>, quorum: Quorum, layout_version: u64) -> Wire {
    match reply {
        Reply::Get { siblings, context, achieved, by } => {
            let sibling = |p: driftkv_core::causality::Payload| v1::Sibling {
                value: p.value.unwrap_or_default(),
                request_id: request_id_bytes(p.request),
                expires_at_ms: p.expires_ms.unwrap_or(0),
            };
            let siblings = siblings.into_iter().map(sibling).collect();
            let (nodes, achieved) = (nodes(&achieved), Some(achieved_to_wire(&achieved, quorum)));
            sendable(v1::GetReply {
                siblings,
                context,
                achieved,
                by: by.map(|by| answerer(*by)),
                layout_version,
                nodes,
            })
        }
        Reply::Put { context, siblings, achieved, was_applied, by } => Wire::Put(v1::PutReply {
            context,
            siblings,
            achieved: Some(achieved_to_wire(&achieved, quorum)),
            nodes: nodes(&achieved),
            was_applied,
            request_id: request.map(request_id_bytes).unwrap_or_default(),
            by: by.map(|by| answerer(*by)),
            layout_version,
        }),
        Reply::Map { entries, achieved, was_applied, by } => Wire::Map(v1::MapReply {
            entries: entries.into_iter().map(entry).collect(),
            achieved: Some(achieved_to_wire(&achieved, quorum)),
            nodes: nodes(&achieved),
            by: by.map(|by| answerer(*by)),
            was_applied,
            request_id: request.map(request_id_bytes).unwrap_or_default(),
            layout_version,
            ..v1::MapReply::default()
        }),
        Reply::Redis { outcome, achieved, by } => of_redis(
            outcome,
            v1::MapReply {
                achieved: Some(achieved_to_wire(&achieved, quorum)),
                nodes: nodes(&achieved),
                by: by.map(|by| answerer(*by)),
                request_id: request.map(request_id_bytes).unwrap_or_default(),
                layout_version,
                ..v1::MapReply::default()
            },
        ),
    }
}

/// Completes the reply to a read or an import of a Redis key.
fn of_redis(outcome: Outcome, reply: v1::MapReply) -> Wire {
    match outcome {
        Outcome::Read(Snapshot { value, .. }) => {
            let entries = value.iter().flat_map(Value::entries).map(entry).collect();
            Wire::Map(v1::MapReply { entries, redis_type: redis_type(value.map(|value| value.kind)), ..reply })
        }
        Outcome::Ran(replies) => Wire::Map(v1::MapReply { was_kept: replies == [Frame::Integer(0)], ..reply }),
        Outcome::AppliedBefore => Wire::Map(v1::MapReply { was_applied: true, ..reply }),
        Outcome::Aborted | Outcome::Large => Wire::Error(error(&Failure::Conflict)),
    }
}

pub(super) fn redis_type(kind: Option<Type>) -> i32 {
    i32::from(match kind {
        None => v1::RedisType::Unspecified,
        Some(Type::String) => v1::RedisType::String,
        Some(Type::Hash) => v1::RedisType::Hash,
        Some(Type::Set) => v1::RedisType::Set,
        Some(Type::List) => v1::RedisType::List,
        Some(Type::SortedSet) => v1::RedisType::SortedSet,
    })
}

pub(super) fn entry(Entry { name, content, expires_ms }: Entry) -> v1::Entry {
    let what = match content {
        Content::Value(value) => v1::entry::What::Value(value),
        Content::Count(count) => v1::entry::What::Count(count),
    };
    v1::Entry { name, what: Some(what), expires_at_ms: expires_ms.unwrap_or(0) }
}

fn answerer(by: Answerer) -> v1::Answerer {
    let Answerer { node, term, is_leader, is_unsafe, age_ms } = by;
    v1::Answerer { node, term, is_leader, is_unsafe, age_ms }
}

/// The error for a reply of `bytes` to a client that takes fewer. `None`: the client takes it.
///
/// `bytes_max`: what the client said in `reply_bytes_max`. 0 is no limit.
pub fn exceeds(bytes: usize, bytes_max: u32) -> Option<v1::Error> {
    if bytes_max == 0 || bytes <= bytes_max as usize {
        return None;
    }
    let message = format!(
        "the reply has {bytes} bytes, and the request takes at most {bytes_max} (reply_bytes_max); ask again with a higher limit"
    );
    Some(v1::Error { code: ErrorCode::ReplyTooLarge.into(), message, ..v1::Error::default() })
}

/// A failure as a wire error, with all its numbers.
pub fn error(failure: &Failure) -> v1::Error {
    let (code, message, maybe_applied) = (code(failure).into(), message(failure.cause()), failure.maybe_applied());
    let base = v1::Error { code, message, maybe_applied, ..v1::Error::default() };
    match *failure {
        Failure::QuorumNotReached { needed, primaries, fallbacks, .. }
        | Failure::Damaged { needed, primaries, fallbacks, .. }
        | Failure::DeadlineExceeded { needed, primaries, fallbacks, .. } => {
            let got = primaries.saturating_add(fallbacks);
            v1::Error { needed, got, primaries, fallbacks, ..base }
        }
        _ => base,
    }
}

fn sendable(reply: v1::GetReply) -> Wire {
    let bytes = reply.encoded_len();
    if bytes <= REPLY_BYTES_MAX - SESSION_BYTES {
        return Wire::Get(reply);
    }
    let message = format!(
        "the {} siblings of the key have {bytes} bytes together, but an answer has at most {}; an overwrite_all replaces them",
        reply.siblings.len(),
        REPLY_BYTES_MAX - SESSION_BYTES
    );
    Wire::Error(v1::Error { code: ErrorCode::TooLarge.into(), message, ..v1::Error::default() })
}

fn nodes(achieved: &Achieved) -> Vec<u64> {
    achieved.nodes.iter().map(|node| node.0).collect()
}

fn achieved_to_wire(achieved: &Achieved, quorum: Quorum) -> v1::Achieved {
    let Achieved { primaries, fallbacks, is_strict, .. } = *achieved;
    v1::Achieved { primaries, fallbacks, strict: is_strict, replicas: quorum.replicas, needed: quorum.needed }
}

fn code(failure: &Failure) -> ErrorCode {
    match failure {
        Failure::QuorumNotReached { .. } | Failure::Damaged { .. } => ErrorCode::QuorumNotReached,
        Failure::DeadlineExceeded { .. } | Failure::RegionSilent(_) => ErrorCode::DeadlineExceeded,
        Failure::Overloaded { .. } | Failure::OverShare(_) => ErrorCode::Overloaded,
        Failure::InvalidArgument(_) => ErrorCode::InvalidArgument,
        Failure::TooLarge { .. } | Failure::TooManyNames { .. } => ErrorCode::TooLarge,
        Failure::BadContext(_) => ErrorCode::BadContext,
        Failure::TooManySiblings { .. } => ErrorCode::TooManySiblings,
        Failure::AlreadyExists { .. } => ErrorCode::AlreadyExists,
        Failure::NotReady(_) => ErrorCode::NotReady,
        Failure::NotResponsible => ErrorCode::NotResponsible,
        Failure::ShuttingDown { .. } => ErrorCode::ShuttingDown,
        // Clients of every release know this code, and what they do about it is right for both.
        Failure::DiskFull { .. } | Failure::IndexFull { .. } | Failure::QuotaExceeded(_) => ErrorCode::DiskFull,
        Failure::RequestIdReused => ErrorCode::RequestIdReused,
        Failure::Conflict => ErrorCode::Conflict,
        Failure::TooOld { .. } => ErrorCode::TooOld,
        Failure::InDoubt(cause) => code(cause),
    }
}

/// Core's sentence without the parts that the error's code and counts already say.
fn message(failure: &Failure) -> String {
    match failure {
        Failure::QuorumNotReached { primaries, fallbacks, .. }
        | Failure::DeadlineExceeded { primaries, fallbacks, .. } => {
            format!("primaries: {primaries}, fallbacks: {fallbacks}")
        }
        Failure::NotReady(why) => why.clone(),
        Failure::NotResponsible => "the request was forwarded here, and a request is forwarded once".to_owned(),
        Failure::ShuttingDown { .. } => "this node is stopping; ask another one".to_owned(),
        other => {
            let sentence = other.to_string();
            let said = ["overloaded: ", "bad context: "].iter().find_map(|phrase| sentence.strip_prefix(phrase));
            said.map(str::to_owned).unwrap_or(sentence)
        }
    }
}
