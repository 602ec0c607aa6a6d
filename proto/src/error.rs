//! What a failed request reports, with its numbers, and how the error travels.
//!
//! In a `Session` it is a `v1::Error`. A unary call adds the same as the trailer
//! `driftkv-error-bin` beside the gRPC code. So any client sees a plain gRPC error, and ours sees
//! everything.
//!
//! Invariant: `maybe_applied` is never false for a put that could still become visible.
//! Not here: deciding what failed (`core`), retrying (`client`).

use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use tonic::{
    Code, Status,
    metadata::{MetadataMap, MetadataValue},
};

use crate::v1::{self, ErrorCode};

#[cfg(test)]
mod tests;

/// The trailer of a unary call that carries the encoded `v1::Error`.
pub const ERROR_TRAILER: &str = "driftkv-error-bin";

/// Why a request failed. The store changed only if `maybe_applied` says that it may have.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.sentence())]
pub struct KvError {
    /// The code that the node gave; `Unspecified` if no node answered. Then `grpc` and `message`
    /// say why.
    pub code: ErrorCode,
    /// The gRPC code of the error.
    pub grpc: Code,
    /// A text for people; may be empty.
    pub message: String,
    /// How many replicas the operation needed; 0 if no quorum was involved.
    pub needed: u32,
    /// How many replicas took part.
    pub got: u32,
    /// Whether the put may all the same be visible, or become so later.
    pub maybe_applied: bool,
    /// How many of `got` were primaries.
    pub primaries: u32,
    /// How many of `got` were fallbacks.
    pub fallbacks: u32,
}

impl KvError {
    /// An error without the answer of a node: the connection is broken or missing, or the deadline
    /// on this side has passed.
    pub fn no_answer(grpc: Code, message: impl Into<String>, maybe_applied: bool) -> Self {
        let error = v1::Error { message: message.into(), maybe_applied, ..v1::Error::default() };
        Self { grpc, ..Self::from(error) }
    }

    /// The error of an attempt for which the node at `address` had `time`, and said nothing.
    pub fn silence(address: &str, time: Duration, maybe_applied: bool) -> Self {
        let message = format!("{address} was silent for {} ms", time.as_millis());
        Self::no_answer(Code::DeadlineExceeded, message, maybe_applied)
    }

    /// Whether the time ran out before any node had answered.
    pub fn is_silence(&self) -> bool {
        self.code == ErrorCode::Unspecified && self.grpc == Code::DeadlineExceeded
    }

    /// An error for a request that was refused on this side and never left.
    pub fn invalid_argument(message: impl Into<String>) -> Self {
        let code = ErrorCode::InvalidArgument.into();
        Self::from(v1::Error { code, message: message.into(), ..v1::Error::default() })
    }

    /// Whether the same request may succeed at another node or later.
    ///
    /// A refusal is final if it depends on the request or on the data alone.
    pub fn is_retriable(&self) -> bool {
        match self.code {
            ErrorCode::DiskFull if self.is_over_quota() => false,
            ErrorCode::InvalidArgument
            | ErrorCode::TooLarge
            | ErrorCode::BadContext
            | ErrorCode::TooManySiblings
            | ErrorCode::AlreadyExists
            | ErrorCode::ReplyTooLarge
            | ErrorCode::RequestIdReused
            | ErrorCode::Unauthenticated
            | ErrorCode::PermissionDenied
            | ErrorCode::Conflict => false,
            ErrorCode::Unspecified => matches!(
                self.grpc,
                Code::Unavailable | Code::ResourceExhausted | Code::DeadlineExceeded | Code::Cancelled | Code::Unknown
            ),
            ErrorCode::QuorumNotReached
            | ErrorCode::DeadlineExceeded
            | ErrorCode::Overloaded
            | ErrorCode::NotReady
            | ErrorCode::NotResponsible
            | ErrorCode::ShuttingDown
            | ErrorCode::DiskFull
            | ErrorCode::TooOld => true,
        }
    }

    /// Whether the bucket or the user has reached its quota. That shares its code with a full disk.
    pub fn is_over_quota(&self) -> bool {
        self.code == ErrorCode::DiskFull && self.message.starts_with("quota exceeded")
    }

    /// Whether a node lacks memory for a new key. That shares its code with a full disk.
    pub fn is_index_full(&self) -> bool {
        self.code == ErrorCode::DiskFull && self.message.starts_with("index full")
    }

    fn sentence(&self) -> String {
        let mut sentence = match self.code {
            _ if self.is_index_full() => self.message.clone(),
            ErrorCode::Unspecified => format!("no answer ({:?})", self.grpc),
            code => phrase(code).to_owned(),
        };
        if self.needed > 0 {
            sentence += &format!(": needed {}, got {}", self.needed, self.got);
            if !self.message.is_empty() {
                sentence += &format!(" ({})", self.message);
            }
        } else if !self.message.is_empty() && !self.is_index_full() {
            sentence += &format!(": {}", self.message);
        }
        if self.maybe_applied {
            sentence += "; the write may become visible later";
        }
        sentence
    }
}

impl From<v1::Error> for KvError {
    fn from(error: v1::Error) -> Self {
        Self {
            code: error.code(),
            grpc: grpc_code(error.code()),
            needed: error.needed,
            got: error.got,
            maybe_applied: error.maybe_applied,
            primaries: error.primaries,
            fallbacks: error.fallbacks,
            message: error.message,
        }
    }
}

impl From<KvError> for v1::Error {
    fn from(error: KvError) -> Self {
        Self {
            code: error.code.into(),
            message: error.message,
            needed: error.needed,
            got: error.got,
            maybe_applied: error.maybe_applied,
            primaries: error.primaries,
            fallbacks: error.fallbacks,
        }
    }
}

/// The answer of a failed unary call: the gRPC code, the sentence, and the whole error in the
/// trailer.
pub fn to_status(error: &v1::Error) -> Status {
    let mut trailers = MetadataMap::new();
    trailers.insert_bin(ERROR_TRAILER, MetadataValue::from_bytes(&error.encode_to_vec()));
    let sentence = KvError::from(error.clone()).to_string();
    Status::with_metadata(grpc_code(error.code()), sentence, trailers)
}

/// The error in a failed unary call.
///
/// `put_sent`: whether bytes of a put may have reached a node; false for a get. This matters only
/// if the trailer is missing, because then something other than a node's decision ended the call.
/// The put may have been applied unless the code rules that out.
pub fn from_status(status: &Status, put_sent: bool) -> KvError {
    if let Some(error) = trailer(status) {
        return KvError { grpc: status.code(), ..KvError::from(error) };
    }
    if let Some(page) = error_page(status, put_sent) {
        return page;
    }
    let is_refused = matches!(
        status.code(),
        Code::InvalidArgument
            | Code::NotFound
            | Code::AlreadyExists
            | Code::PermissionDenied
            | Code::Unauthenticated
            | Code::FailedPrecondition
            | Code::Unimplemented
    );
    // Without our details, this code comes from the transport. The message was larger than the
    // other side reads, so it read nothing of it.
    if status.code() == Code::OutOfRange {
        let error = v1::Error {
            code: ErrorCode::TooLarge.into(),
            message: status.message().to_owned(),
            ..v1::Error::default()
        };
        return KvError { grpc: Code::OutOfRange, ..KvError::from(error) };
    }
    // A node that stops may reset a stream, which HTTP/2 reports like this. No node has said it, so another may help.
    let is_broken_off = status.code() == Code::Internal && std::error::Error::source(status).is_some();
    let code = if is_broken_off { Code::Unavailable } else { status.code() };
    KvError::no_answer(code, status.message(), put_sent && !is_refused)
}

/// The error for a response that is HTTP but not gRPC. Proxies send these while they find no node, and some then say
/// 404. That may also replace a page of 502 which the proxy lacks, so a node may have had the put.
/// tonic takes such a page for a malformed message, and names the HTTP status only in its text.
fn error_page(status: &Status, put_sent: bool) -> Option<KvError> {
    let marks = ["while receiving response with status: ", "mapped from HTTP status code "];
    let (_, http_status) = marks.into_iter().find_map(|mark| status.message().split_once(mark))?;
    let (code, was_passed_on) = match http_status.split(' ').next()? {
        "200" => return None,
        "401" => (Code::Unauthenticated, false),
        "403" => (Code::PermissionDenied, false),
        "404" | "408" | "429" => (Code::Unavailable, true),
        other if other.starts_with('5') => (Code::Unavailable, true),
        _ => (Code::Internal, true),
    };
    let message = format!("a proxy or another web server answers with the HTTP status {http_status}");
    Some(KvError::no_answer(code, message, put_sent && was_passed_on))
}

fn trailer(status: &Status) -> Option<v1::Error> {
    let bytes: Bytes = status.metadata().get_bin(ERROR_TRAILER)?.to_bytes().ok()?;
    v1::Error::decode(bytes).ok()
}

fn grpc_code(code: ErrorCode) -> Code {
    match code {
        ErrorCode::Unspecified => Code::Unknown,
        ErrorCode::DeadlineExceeded => Code::DeadlineExceeded,
        ErrorCode::Overloaded | ErrorCode::DiskFull => Code::ResourceExhausted,
        ErrorCode::InvalidArgument | ErrorCode::TooLarge | ErrorCode::BadContext | ErrorCode::RequestIdReused => {
            Code::InvalidArgument
        }
        ErrorCode::ReplyTooLarge => Code::OutOfRange,
        ErrorCode::TooManySiblings => Code::FailedPrecondition,
        ErrorCode::AlreadyExists => Code::AlreadyExists,
        ErrorCode::Conflict => Code::Aborted,
        ErrorCode::Unauthenticated => Code::Unauthenticated,
        ErrorCode::PermissionDenied => Code::PermissionDenied,
        ErrorCode::QuorumNotReached
        | ErrorCode::NotReady
        | ErrorCode::NotResponsible
        | ErrorCode::ShuttingDown
        | ErrorCode::TooOld => Code::Unavailable,
    }
}

fn phrase(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::Unspecified => "no answer",
        ErrorCode::QuorumNotReached => "quorum not reached",
        ErrorCode::DeadlineExceeded => "deadline exceeded",
        ErrorCode::Overloaded => "overloaded",
        ErrorCode::InvalidArgument => "invalid argument",
        ErrorCode::TooLarge => "too large",
        ErrorCode::BadContext => "bad context",
        ErrorCode::TooManySiblings => "too many siblings",
        ErrorCode::AlreadyExists => "already exists",
        ErrorCode::NotReady => "not ready",
        ErrorCode::NotResponsible => "not on the preference list",
        ErrorCode::ShuttingDown => "shutting down",
        ErrorCode::DiskFull => "disk full",
        ErrorCode::ReplyTooLarge => "reply too large",
        ErrorCode::RequestIdReused => "request id reused",
        ErrorCode::Conflict => "conflict",
        ErrorCode::TooOld => "too old",
        ErrorCode::Unauthenticated => "unauthenticated",
        ErrorCode::PermissionDenied => "permission denied",
    }
}
