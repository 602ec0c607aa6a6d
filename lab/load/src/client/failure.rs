//! Classifies the failure of a request. A request is certainly done, certainly not done, or its
//! outcome is unknown.
//! Invariant: a write counts as `fail` only if the store says, or the client knows, that it cannot
//! become visible.

use driftkv_proto::error::KvError;
use driftkv_proto::v1::ErrorCode;
use tonic::Code;

use super::link::is_shut_out;
use driftkv_judge::history::{Replicas, Status};

const MESSAGE_CHARS_MAX: usize = 300;

/// A failed request, as it is counted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Failed {
    pub(super) status: Status,
    /// The name of this kind of failure in reports.
    pub(super) name: &'static str,
    /// Nobody reported the outcome in time, so its latency is a lower bound. Otherwise the request
    /// was refused, and its latency is not counted.
    pub(super) is_censored: bool,
    /// Another attempt may succeed, perhaps at another node.
    pub(super) is_retriable: bool,
    /// The request ran out of time, or the store refused it because it is overloaded. Both mean
    /// that the load is higher than the store can take.
    pub(super) is_overdue: bool,
    /// The error message, or an empty text if there is none.
    pub(super) message: String,
    /// The replicas that took part, if a node reported them.
    pub(super) replicas: Option<Replicas>,
}

/// The failure of an operation that was due but never sent.
pub(super) const NOT_SENT: Failed = Failed::unsent("not_sent");

impl Failed {
    /// The failure of an operation that found no stream, because there is no connection or because the
    /// node refuses the credentials.
    pub(super) fn without_stream(why: &KvError) -> Self {
        match is_shut_out(why) {
            true => Self::from_error(why, false),
            false => Self { message: message_of(why), is_retriable: true, ..Self::unsent("not_connected") },
        }
    }

    const fn unsent(name: &'static str) -> Self {
        Self {
            status: Status::Fail,
            name,
            is_censored: true,
            is_retriable: false,
            is_overdue: false,
            message: String::new(),
            replicas: None,
        }
    }

    /// The meaning of `error` for a request that was sent.
    pub(super) fn from_error(error: &KvError, is_write: bool) -> Self {
        let status = if is_write && error.maybe_applied { Status::Info } else { Status::Fail };
        let (name, is_refusal) = match error.code {
            ErrorCode::Unspecified => (silence(error.grpc), false),
            ErrorCode::QuorumNotReached => ("quorum_not_reached", false),
            ErrorCode::DeadlineExceeded => ("deadline_exceeded", false),
            ErrorCode::Overloaded => ("overloaded", true),
            ErrorCode::InvalidArgument => ("invalid_argument", true),
            ErrorCode::TooLarge => ("too_large", true),
            ErrorCode::BadContext => ("bad_context", true),
            ErrorCode::TooManySiblings => ("too_many_siblings", true),
            ErrorCode::AlreadyExists => ("already_exists", true),
            ErrorCode::NotReady => ("not_ready", true),
            ErrorCode::NotResponsible => ("not_responsible", true),
            ErrorCode::ShuttingDown => ("shutting_down", true),
            ErrorCode::DiskFull => ("disk_full", true),
            ErrorCode::ReplyTooLarge => ("reply_too_large", true),
            ErrorCode::RequestIdReused => ("request_id_reused", true),
            ErrorCode::Conflict => ("conflict", true),
            ErrorCode::TooOld => ("too_old", true),
            ErrorCode::Unauthenticated => ("unauthenticated", true),
            ErrorCode::PermissionDenied => ("permission_denied", true),
        };
        let took_part = Replicas { primaries: error.primaries, fallbacks: error.fallbacks };
        let replicas = (error.code == ErrorCode::QuorumNotReached).then_some(took_part);
        Self {
            status,
            name,
            is_censored: !is_refusal || status == Status::Info,
            is_retriable: error.is_retriable(),
            is_overdue: matches!(name, "timeout" | "deadline_exceeded" | "overloaded"),
            message: message_of(error),
            replicas,
        }
    }
}

fn message_of(error: &KvError) -> String {
    one_line(&error.to_string())
}

/// `message` on one line of limited length, because a server can send any text.
pub(super) fn one_line(message: &str) -> String {
    let plain = |c: char| if c.is_control() { ' ' } else { c };
    message.chars().take(MESSAGE_CHARS_MAX).map(plain).collect()
}

fn silence(code: Code) -> &'static str {
    match code {
        Code::DeadlineExceeded => "timeout",
        Code::Internal => "wrong_answer",
        _ => "connection_lost",
    }
}
