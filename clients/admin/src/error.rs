//! Why a node or a cluster did not do what it was asked.
//! The sentences quote nodes as they are. Anyone who shows them on a terminal must escape them.
//! Not here: exit codes, and advice about commands and flags (`cli/commands/src/error/admin.rs`).

use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use driftkv_client::{KvError, NodeState};
use driftkv_proto::Opening;
use driftkv_proto::error::from_status;
use driftkv_proto::v1::Health;
use tonic::{Code, Status};

/// A failure of one question, or of a step that asks many nodes. Nothing was changed, unless the
/// variant says otherwise. A field `node` is the name of a node.
#[derive(Clone, Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each variant explains its fields")]
pub enum Error {
    /// An endpoint is not an address. The caller must correct it.
    #[error(transparent)]
    Address(KvError),
    /// The call ended with `status`. If the connection broke, the node may have done what it was asked.
    #[error("{}", call_sentence(node, status))]
    Call { node: String, status: Status },
    /// Something else than an admin port listens at `address`. The caller must correct it.
    #[error("{address} is not the admin port of a node")]
    NoAdminPort { address: String },
    /// The node gave no answer within `limit`. It may still do what it was asked.
    #[error("{node}: no answer from {address} in {limit:?}")]
    Silent { node: String, address: String, limit: Duration },
    /// Other nodes have answered, and this one was not awaited any longer.
    #[error("{node}: no answer from {address} yet")]
    Late { node: String, address: String },
    /// The node was not asked, because none of the addresses that can be reached from here is its own.
    #[error("{node}: its admin port cannot be reached from here")]
    OutOfReach { node: String },
    /// The task that asked the node was cancelled or has panicked. Its outcome is unknown.
    #[error("{node}: the question was broken off")]
    BrokenOff { node: String },
    /// The node is empty, and waits for a bootstrap.
    #[error("{node}: it has no layout yet")]
    NoLayout { node: String },
    /// No node gave a useful answer. These are the reasons, one for each node.
    #[error("{}", .0.iter().map(Error::to_string).collect::<Vec<_>>().join("\n  "))]
    Nobody(Vec<Error>),
    /// The node runs on a copy from a backup. The restore must be finished first.
    #[error("{node} waits to be restored; nothing was changed")]
    Restoring { node: String },
    /// The nodes are copies or have moved, so their layout may name another cluster.
    #[error("{advice}")]
    Displaced { advice: String },
    /// The nodes at these two addresses were named together by mistake.
    #[error("{one} and {other} belong to different clusters")]
    DifferentClusters { one: String, other: String },
    /// No member serves. `states` has the names and states of the nodes that answered.
    #[error("no member can change the layout: {}", states_sentence(states))]
    NoProposer { states: Vec<(String, NodeState)> },
    /// The node did not do `what` within `limit`. Its `log` may say why. Earlier steps stay done.
    #[error("{node}: waited {} s in vain until it {what}", limit.as_secs())]
    Overdue { node: String, what: &'static str, limit: Duration, log: Option<PathBuf> },
    /// The data of several clusters was mixed. `places` has each directory with its cluster id.
    #[error("the data directories belong to different clusters:{}", places_lines(places))]
    MixedDirectories { places: Vec<(String, Bytes)> },
    /// The node must be added to the cluster first.
    #[error("the layout has no member {node}")]
    NoMember { node: String },
    /// The directory at `place` was emptied. It must be put back, or the member be replaced.
    #[error("{node}: {place} is empty, but the cluster knows another directory by that name")]
    EmptiedDirectory { node: String, place: String },
    /// The directory at `place` was swapped. It must be put back, or the member be replaced.
    #[error("{node}: {place} is not the directory that the cluster knows by that name")]
    SwappedDirectory { node: String, place: String },
    /// The node's peer address seems to have changed, but the node does not know its own address.
    #[error("{node}: the cluster knows it at {known}, and here it is reached at {now}")]
    Moved { node: String, known: String, now: String },
    /// The nodes have adopted layouts that differ, so they are no cluster.
    #[error("the nodes made different layouts from the same bootstrap")]
    DifferentLayouts,
}

impl Error {
    /// What the node says about the opening of its data, if that is why it did not answer.
    pub fn opening(&self) -> Option<Opening> {
        let Error::Call { status, .. } = self else { return None };
        Opening::in_error(status.message())
    }

    /// Whether the node has said that its disk is stalled.
    pub fn is_stall(&self) -> bool {
        matches!(self, Error::Call { status, .. } if status.message().starts_with(Health::STALLED_ERROR))
    }
}

fn call_sentence(node: &str, status: &Status) -> String {
    match status.code() {
        Code::Unimplemented => format!("{node} runs an older release, which does not know this command"),
        Code::InvalidArgument
        | Code::FailedPrecondition
        | Code::PermissionDenied
        | Code::Unauthenticated
        | Code::NotFound
        | Code::ResourceExhausted
        | Code::Aborted => format!("{node} refuses: {}", status.message()),
        _ if status.message().starts_with(Health::STALLED_ERROR) => format!("{node}: {}", status.message()),
        _ => format!("{node}: {}", from_status(status, false)),
    }
}

fn states_sentence(states: &[(String, NodeState)]) -> String {
    states.iter().map(|(node, state)| format!("{node} is {state}")).collect::<Vec<_>>().join(", ")
}

fn places_lines(places: &[(String, Bytes)]) -> String {
    places.iter().map(|(place, cluster_id)| format!("\n  {place}: {cluster_id:x}")).collect()
}
