//! Why a node refuses to start or to end an experiment. In every case, nothing has changed.

use driftkv_proto::faults::{ParseError, Refusal};

use super::ACTIVE_MAX;

/// Why an experiment was not started or not ended. The active experiments go on unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FaultError {
    /// The node was started without permission to inject faults. Only its owner can change that.
    #[error("this node injects no faults: it was started without --allow-faults")]
    NotAllowed,
    /// The text is not an experiment. Its author must correct it.
    #[error("the experiment cannot be read: {0}")]
    Parse(#[from] ParseError),
    /// The experiment is correct, but it needs a later version.
    #[error("{0}")]
    Unsupported(ParseError),
    /// The node does not know the members yet, so it cannot check the names in the experiment.
    #[error("this node is not part of a cluster yet, so the experiment cannot be checked: bootstrap it first")]
    NoMembers,
    /// The experiment names a region that the cluster has not declared.
    #[error("this cluster has declared no other region `{name}`; `driftkv region status` shows those that it has")]
    NoRegion {
        /// The name in question.
        name: String,
    },
    /// The experiment names unknown nodes, or it would break the quorum.
    #[error("{}{}", .refusal.placed(), counted_with(.others))]
    Refused {
        /// What is wrong with the experiment.
        refusal: Refusal,
        /// The ids of the active experiments that were checked together with it.
        others: Vec<String>,
    },
    /// The id belongs to another experiment that is active or has ended. It may also have ended so
    /// long ago that its faults are forgotten.
    #[error("the id `{id}` belongs to an experiment that this node has had: change the id to run this one")]
    IdTaken {
        /// The id in question.
        id: String,
    },
    /// Too many experiments are active.
    #[error("{ACTIVE_MAX} experiments are active, and no more are taken: clear one, or wait for its end")]
    TooMany,
    /// No experiment with this id is active or has ended on this node.
    #[error("no experiment `{id}` is known here")]
    NotFound {
        /// The id in question.
        id: String,
    },
}

fn counted_with(others: &[String]) -> String {
    match others {
        [] => String::new(),
        ids => format!(" (counted together with what is active: {})", ids.join(", ")),
    }
}
