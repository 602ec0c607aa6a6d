//! Makes the answer of a failed unary call. It has the error twice: as our own error in the
//! trailer, and as gRPC's standard details for other clients (`google.rpc.Status`). The details
//! always have ErrorInfo. They have BadRequest if a field is wrong, and RetryInfo if the client
//! should try again.
//! Invariant: the code and the sentence come from `driftkv_proto::error`, so all clients read the
//! same.

use std::collections::HashMap;
use std::time::Duration;

use driftkv_core::effect::Failure;
use driftkv_proto::error::to_status;
use driftkv_proto::v1::{self, ErrorCode};
use tonic::Status;
use tonic_types::{ErrorDetails, StatusExt};

use super::refusal::Refusal;

/// The domain of our reasons in ErrorInfo.
const DOMAIN: &str = "driftkv.io";
/// How long a client should wait before it asks an overloaded node again.
const RETRY_DELAY: Duration = Duration::from_millis(100);

impl From<Refusal> for Status {
    fn from(refusal: Refusal) -> Status {
        match refusal {
            Refusal::Failed { error, field } => status(&error, field),
            Refusal::WrongReply => {
                Status::internal("the engine's reply does not match the request; this is a bug in driftkv")
            }
        }
    }
}

/// The answer to a request that failed.
pub fn failed(failure: Failure) -> Status {
    Refusal::from(failure).into()
}

/// The answer to a call that was refused for lack of capacity, and has had no effect.
pub fn overloaded(message: String) -> Status {
    Refusal::overloaded(message).into()
}

/// The answer for `error`. If a field of the request is wrong, `field` has its name and what is
/// wrong with it.
pub fn status(error: &v1::Error, field: Option<(&str, String)>) -> Status {
    let plain = to_status(error);
    let mut details = ErrorDetails::with_error_info(reason(error.code()), DOMAIN, numbers(error));
    if let Some((field, why)) = field {
        details.add_bad_request_violation(field, why);
    }
    if error.code() == ErrorCode::Overloaded {
        details.set_retry_info(Some(RETRY_DELAY));
    }
    Status::with_error_details_and_metadata(plain.code(), plain.message(), details, plain.metadata().clone())
}

/// The reason in ErrorInfo, such as `QUORUM_NOT_REACHED`.
pub fn reason(code: ErrorCode) -> &'static str {
    let name = code.as_str_name();
    name.strip_prefix("ERROR_CODE_").unwrap_or(name)
}

fn numbers(error: &v1::Error) -> HashMap<String, String> {
    let mut numbers = HashMap::from([("maybe_applied".to_owned(), error.maybe_applied.to_string())]);
    if error.needed > 0 {
        let counts = [
            ("needed", error.needed),
            ("got", error.got),
            ("primaries", error.primaries),
            ("fallbacks", error.fallbacks),
        ];
        numbers.extend(counts.map(|(name, count)| (name.to_owned(), count.to_string())));
    }
    numbers
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use driftkv_core::effect::Failure;
    use driftkv_proto::error::from_status;
    use driftkv_proto::v1::ErrorCode;
    use tonic::Code;
    use tonic_types::StatusExt;

    use super::{RETRY_DELAY, Refusal, failed};
    use driftkv_wire::client;

    #[test]
    fn a_failed_quorum_is_reported_to_our_client_and_to_every_other() {
        let failure = Failure::QuorumNotReached { needed: 3, primaries: 1, fallbacks: 1, maybe_applied: true };
        let status = failed(failure);
        assert_eq!(status.code(), Code::Unavailable);
        let ours = from_status(&status, true);
        assert_eq!((ours.code, ours.needed, ours.got), (ErrorCode::QuorumNotReached, 3, 2));
        assert!(ours.maybe_applied);
        let info = status.get_details_error_info().unwrap();
        assert_eq!((info.reason.as_str(), info.domain.as_str()), ("QUORUM_NOT_REACHED", "driftkv.io"));
        let number = |name: &str| info.metadata.get(name).cloned().unwrap_or_default();
        assert_eq!(["needed", "got", "primaries", "fallbacks"].map(number), ["3", "2", "1", "1"]);
        assert_eq!(number("maybe_applied"), "true");
    }

    #[test]
    fn the_field_to_blame_is_named() {
        let wrong = driftkv_proto::v1::GetRequest { mode: 9, ..Default::default() };
        let field = |status: &tonic::Status| {
            let violations = status.get_details_bad_request().unwrap().field_violations;
            violations.first().unwrap().field.clone()
        };
        assert_eq!(field(&tonic::Status::from(Refusal::from(client::get(wrong).unwrap_err()))), "mode");
        assert_eq!(field(&failed(Failure::BadContext("damaged".to_owned()))), "context");
        let large = Failure::TooLarge { what: "the value".to_owned(), bytes: 9, bytes_max: 8 };
        assert_eq!(field(&failed(large)), "value");
    }

    #[test]
    fn an_overloaded_node_says_when_to_try_again() {
        let info = failed(Failure::Overloaded { in_flight: 5 }).get_details_retry_info().unwrap();
        assert_eq!(info.retry_delay, Some(RETRY_DELAY));
        assert!(failed(Failure::NotResponsible).get_details_retry_info().is_none());
    }
}
