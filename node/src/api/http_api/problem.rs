//! A refusal as `application/problem+json` (RFC 9457).
//! Invariant: a refusal keeps its code, its numbers and `maybe_applied`. It gets `Retry-After` exactly if our
//! own clients would try again.

use axum::http::header::{RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use driftkv_proto::error::{KvError, from_status};
use driftkv_proto::v1::{self, ErrorCode};
use tonic::Status;

use super::body::with_body;
use crate::api::refusal::Refusal;
use crate::api::status;

/// The terms of gRPC in the messages of core, and what the same thing is called here.
const HTTP_TERMS: [(&str, &str); 7] = [
    ("since:", "Driftkv-Since:"),
    ("page_token:", "pageToken:"),
    ("ttl_ms:", "ttl:"),
    ("max_age_ms", "maxAge"),
    ("create_only refuses", "If-None-Match: * refuses"),
    ("or INTENT_OVERWRITE_ALL to", "or no Driftkv-Context to"),
    (
        "this request id wrote something else; a new write needs a new id",
        "this Idempotency-Key wrote something else; a new write needs a new one",
    ),
];

/// Why a request is refused.
#[derive(Debug)]
pub struct Problem {
    status: StatusCode,
    code: &'static str,
    detail: String,
    pub(super) maybe_applied: bool,
    is_retriable: bool,
    /// How many replicas were needed, and how many took part.
    quorum: Option<(u32, u32)>,
}

impl Problem {
    /// A refusal that has had no effect, and that a retry would meet again.
    pub fn new(status: StatusCode, code: &'static str, detail: impl Into<String>) -> Problem {
        Problem { status, code, detail: detail.into(), maybe_applied: false, is_retriable: false, quorum: None }
    }

    /// The refusal of a request that its sender must correct.
    pub fn invalid(detail: impl Into<String>) -> Problem {
        Problem::new(StatusCode::BAD_REQUEST, "INVALID_ARGUMENT", detail)
    }

    /// Whether the context of a write is not that of the key.
    pub fn is_mismatch(&self) -> bool {
        matches!(self.code, "CONFLICT" | "BAD_CONTEXT")
    }

    /// The same refusal for a write with a condition. `maybe_applied`: whether an earlier attempt may have met it.
    pub fn of_match(self, maybe_applied: bool) -> Problem {
        let status = if self.is_mismatch() { StatusCode::PRECONDITION_FAILED } else { self.status };
        Problem { status, maybe_applied: self.maybe_applied || maybe_applied, ..self }
    }

    /// The same refusal for a retry. A node that is not ready, or does not admit the caller, never looks for earlier
    /// attempts, and another node may have applied one.
    pub fn of_retry(self) -> Problem {
        let is_unadmitted = matches!(self.status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN);
        Problem { maybe_applied: self.maybe_applied || self.is_retriable || is_unadmitted, ..self }
    }

    /// The body of the response.
    pub fn text(&self) -> String {
        let problem = driftkv_json::Problem {
            title: self.status.canonical_reason().unwrap_or_default(),
            status: self.status.as_u16(),
            code: self.code,
            detail: self.detail.clone(),
            maybe_applied: self.maybe_applied,
            needed: self.quorum.map(|(needed, _)| needed),
            got: self.quorum.map(|(_, got)| got),
        };
        driftkv_json::text(&driftkv_json::fields(&problem).into())
    }
}

impl From<KvError> for Problem {
    fn from(error: KvError) -> Problem {
        Problem {
            status: http_status(error.code),
            code: if error.code == ErrorCode::Unspecified { "INTERNAL" } else { status::reason(error.code) },
            detail: HTTP_TERMS.iter().fold(error.to_string(), |detail, (theirs, ours)| detail.replace(theirs, ours)),
            maybe_applied: error.maybe_applied,
            is_retriable: error.is_retriable(),
            quorum: (error.needed > 0).then_some((error.needed, error.got)),
        }
    }
}

impl From<v1::Error> for Problem {
    fn from(error: v1::Error) -> Problem {
        KvError::from(error).into()
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Problem {
        match refusal {
            // These two fields are part of the path.
            Refusal::Failed { error, field: Some(("key" | "bucket", _)) } if error.code() == ErrorCode::TooLarge => {
                Problem { status: StatusCode::URI_TOO_LONG, ..Problem::from(error) }
            }
            Refusal::Failed { error, .. } => error.into(),
            // The contract has no code for a bug, so it reads as it does in gRPC.
            Refusal::WrongReply => Status::from(Refusal::WrongReply).into(),
        }
    }
}

impl From<Status> for Problem {
    fn from(status: Status) -> Problem {
        from_status(&status, true).into()
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let mut response = with_body(self.status, "application/problem+json", self.text().into());
        if self.is_retriable {
            response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
        }
        if self.status == StatusCode::UNAUTHORIZED {
            response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer realm=\"driftkv\""));
        }
        response
    }
}

fn http_status(code: ErrorCode) -> StatusCode {
    match code {
        ErrorCode::InvalidArgument | ErrorCode::BadContext => StatusCode::BAD_REQUEST,
        ErrorCode::Unauthenticated => StatusCode::UNAUTHORIZED,
        ErrorCode::PermissionDenied => StatusCode::FORBIDDEN,
        ErrorCode::Conflict | ErrorCode::TooManySiblings => StatusCode::CONFLICT,
        ErrorCode::AlreadyExists => StatusCode::PRECONDITION_FAILED,
        ErrorCode::TooLarge | ErrorCode::ReplyTooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        ErrorCode::RequestIdReused => StatusCode::UNPROCESSABLE_ENTITY,
        ErrorCode::Unspecified => StatusCode::INTERNAL_SERVER_ERROR,
        ErrorCode::QuorumNotReached
        | ErrorCode::Overloaded
        | ErrorCode::NotReady
        | ErrorCode::NotResponsible
        | ErrorCode::ShuttingDown
        | ErrorCode::TooOld => StatusCode::SERVICE_UNAVAILABLE,
        ErrorCode::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        ErrorCode::DiskFull => StatusCode::INSUFFICIENT_STORAGE,
    }
}
