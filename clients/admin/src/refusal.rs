//! Recognises the failures that only other credentials can mend.
//! A handshake that fails has no code of its own, so it is known by the messages of `driftkv_proto::security::tls`.

use driftkv_proto::error::{KvError, from_status};
use driftkv_proto::v1::ErrorCode;
use tonic::Code;

use crate::Error;

/// Why a node and a caller do not accept each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The node wants TLS or a token that it knows.
    Unauthenticated,
    /// The token is valid, but its user may not do this.
    NoRight,
    /// The node's certificate is not of our CA, or not valid now.
    Certificate,
    /// We have credentials, and the node speaks no TLS.
    NoTls,
}

impl Refusal {
    /// The refusal in `error`, if it is one.
    pub fn of(error: &KvError) -> Option<Refusal> {
        match error.code {
            ErrorCode::Unauthenticated => Some(Refusal::Unauthenticated),
            ErrorCode::PermissionDenied => Some(Refusal::NoRight),
            ErrorCode::Unspecified if error.grpc == Code::Unauthenticated => Some(Refusal::Unauthenticated),
            ErrorCode::Unspecified if error.message.contains("certificate is not accepted") => {
                Some(Refusal::Certificate)
            }
            ErrorCode::Unspecified if error.message.contains("speaks no TLS") => Some(Refusal::NoTls),
            _ => None,
        }
    }

    /// The same for a call to an admin port.
    pub fn of_admin(error: &Error) -> Option<Refusal> {
        let Error::Call { status, .. } = error else { return None };
        Refusal::of(&from_status(status, false))
    }
}
