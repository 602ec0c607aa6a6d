//! The JSON that the page and the server exchange. A test makes `page/api.d.ts` of these types and their comments.
//! Invariant: ids of 64 bits travel as text, because JavaScript would round them.

mod calls;
#[cfg(test)]
mod declarations;
mod regions;
mod snapshot;

use driftkv_client::KvError;
use driftkv_proto::v1::ErrorCode;
use serde::Serialize;

use crate::Trouble;

pub use calls::{
    Answer, Applied, BucketSizes, CacheFigures, Disturbance, Fault, Heal, Healed, Inspected, Intent, LoadOrder,
    LoadPreview, Nothing, Op, Participant, Placement, Preview, ReadMode, Request, Subject,
};
pub use regions::{Backlog, Region, RegionState, SharedBucket};
pub use snapshot::{
    Band, Bucket, Disk, Duty, Event, Facts, Hints, Level, Load, Mode, Move, Node, Notice, Plan, PlannedFault, Point,
    Ring, Sentence, Snapshot, Store,
};

/// Why a call has failed.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Problem {
    /// A code of kv.proto such as `QUORUM_NOT_REACHED` or `CONFLICT`, or `NO_ANSWER`, `NO_LAYOUT`, `BUSY`,
    /// `FAULTS_NOT_ALLOWED`, `QUORUM_LOSS` (the consent `allowQuorumLoss` is missing) or `REFUSED`.
    /// `UNAUTHENTICATED` with the status 403 means that the secret is wrong.
    pub code: &'static str,
    pub text: String,
    pub advice: Option<String>,
    /// The command line that would have done the same.
    pub command: Option<String>,
    /// Whether a write may be visible despite the error.
    pub maybe_applied: bool,
}

impl Problem {
    pub fn new(code: &'static str, text: impl Into<String>) -> Problem {
        Problem { code, text: text.into(), advice: None, command: None, maybe_applied: false }
    }

    /// The call itself is wrong, and nothing was done.
    pub fn invalid(text: impl Into<String>) -> Problem {
        Problem::new("INVALID_ARGUMENT", text)
    }

    pub fn no_layout() -> Problem {
        Problem::new("NO_LAYOUT", "No node has shown the layout of a cluster yet.")
    }

    pub fn advise(self, advice: impl Into<String>) -> Problem {
        Problem { advice: Some(advice.into()).filter(|advice| !advice.is_empty()), ..self }
    }

    pub fn of_command(self, command: &str) -> Problem {
        Problem { command: Some(command.to_owned()), ..self }
    }
}

impl From<Trouble> for Problem {
    fn from(trouble: Trouble) -> Problem {
        Problem::new("REFUSED", trouble.message).advise(trouble.advice)
    }
}

impl From<KvError> for Problem {
    fn from(error: KvError) -> Problem {
        let (code, advice) = (error.code.as_str_name().trim_start_matches("ERROR_CODE_"), advice(error.code));
        let code = if error.code == ErrorCode::Unspecified { "NO_ANSWER" } else { code };
        Problem { maybe_applied: error.maybe_applied, ..Problem::new(code, error.to_string()).advise(advice) }
    }
}

fn advice(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::Unspecified | ErrorCode::NotReady | ErrorCode::ShuttingDown => "Ask another node.",
        ErrorCode::QuorumNotReached | ErrorCode::DeadlineExceeded => {
            "Ask a node that reaches more of the key's owners, or try again later."
        }
        ErrorCode::Conflict | ErrorCode::BadContext | ErrorCode::TooManySiblings => {
            "Get the key, and write with the context of that answer."
        }
        _ => "",
    }
}
