//! Why a client's request has failed, in a form that belongs to no protocol.
//! Not here: how gRPC (`status`) and HTTP (`http_api/problem`) report it.

use driftkv_core::config::Limits;
use driftkv_core::effect::Failure;
use driftkv_proto::v1::{self, ErrorCode};
use driftkv_wire::answer;
use driftkv_wire::client::Invalid;

/// Why a request has failed.
#[derive(Debug)]
pub enum Refusal {
    /// An error of the contract. It says whether a write may have been applied.
    Failed {
        /// The code, the numbers and the message.
        error: v1::Error,
        /// If a field of the request is wrong, its name in the contract and what is wrong with it.
        field: Option<(&'static str, String)>,
    },
    /// The engine's reply does not match the request, which is a bug. A write may have been applied.
    WrongReply,
}

impl Refusal {
    /// A refusal that has had no effect, and that blames no field.
    pub fn new(code: ErrorCode, message: String) -> Refusal {
        Refusal::from(v1::Error { code: code.into(), message, ..v1::Error::default() })
    }

    /// The refusal of a request for which the node has no capacity now.
    pub fn overloaded(message: String) -> Refusal {
        Refusal::new(ErrorCode::Overloaded, message)
    }

    /// The refusal of a request that is too large to be read.
    pub fn too_large(limits: Limits) -> Refusal {
        let Limits { key_bytes_max, value_bytes_max, .. } = limits;
        let message = format!(
            "the request is far above the limits: this cluster takes values of at most {value_bytes_max} bytes, and keys of at most {key_bytes_max}; a whole map counts as a value"
        );
        Refusal::new(ErrorCode::TooLarge, message)
    }
}

impl From<v1::Error> for Refusal {
    fn from(error: v1::Error) -> Refusal {
        Refusal::Failed { error, field: None }
    }
}

impl From<Invalid> for Refusal {
    fn from(invalid: Invalid) -> Refusal {
        let field = Some((invalid.field, invalid.why.clone()));
        Refusal::Failed { error: answer::error(&Failure::from(invalid)), field }
    }
}

impl From<Failure> for Refusal {
    fn from(failure: Failure) -> Refusal {
        let field = match failure.cause() {
            Failure::BadContext(why) => Some(("context", why.clone())),
            Failure::TooLarge { what, .. } => {
                let field = ["key", "bucket", "value"].into_iter().find(|field| what.ends_with(field));
                field.map(|field| (field, failure.to_string()))
            }
            _ => None,
        };
        Refusal::Failed { error: answer::error(&failure), field }
    }
}
