//! What the laboratory needs from a cluster under test: its nodes, their status, and a way to
//! inject faults at a chosen moment.
//! Every fault, from a pause to a crash, is written as an experiment in the vocabulary of
//! `driftkv_proto::faults`. So all faults are bounded, seeded and ended in the same way. Whatever
//! supervises the nodes restarts one that crashed.
//! Not here: how nodes are started and found. The `driftkv` command implements this trait for the
//! clusters it knows.

use std::fmt::Display;
use std::time::Duration;

use driftkv_client::Connector;
use driftkv_proto::v1;

use crate::client::Quorums;
use crate::faults::Evidence;

/// A node of a cluster under test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TargetNode {
    /// The name that experiments use, or the address if the node has not reported its name.
    pub name: String,
    /// The client address as `HOST:PORT`, or `None` if no load may go to this node.
    pub client: Option<String>,
    /// The admin address as `HOST:PORT`.
    pub admin: String,
}

/// One entry per node, in the order of the nodes: its name, and its answer or the reason why there
/// is none.
pub type Answers<T> = Vec<(String, Result<T, String>)>;

/// A cluster under test.
pub trait Target: Sync {
    /// Why the cluster did not do what it was asked.
    type Error: Display + Send;

    /// How its nodes are reached.
    fn connector(&self) -> Connector;

    /// All nodes that faults can reach.
    fn nodes(&self) -> &[TargetNode];

    /// N, R and W, as far as they are known.
    fn quorums(&self) -> Quorums;

    /// Starts an experiment on every node, or on none, and returns its id.
    fn apply(&self, experiment: &str) -> impl Future<Output = Result<String, Self::Error>> + Send;

    /// Ends the experiment `id` on every node where it is still active. Returns the evidence of
    /// each node.
    fn clear(&self, id: &str) -> impl Future<Output = Vec<Evidence>> + Send;

    /// The status that each node reports, including its view of its peers.
    fn statuses(&self) -> impl Future<Output = Answers<v1::StatusReply>> + Send;

    /// Like `statuses`, but a node that has not answered within `patience` counts as silent. Use
    /// this when a node may be paused, because `statuses` waits for it.
    fn glance(&self, patience: Duration) -> impl Future<Output = Answers<v1::StatusReply>> + Send;

    /// Has the node of this name lead, in a cluster with a leader.
    fn lead(&self, node: &str) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// What each node stores in each partition that it owns. This reads only the local store,
    /// without coordination or read repair.
    fn digests(&self) -> impl Future<Output = Answers<v1::DigestsReply>> + Send;

    /// What each node stores for each of `keys`, in the order of `keys`. This reads only the local
    /// store, without coordination or read repair.
    fn peek(&self, bucket: &str, keys: &[String]) -> impl Future<Output = Answers<v1::PeekReply>> + Send;
}
