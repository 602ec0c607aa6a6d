//! What the laboratory needs from a cluster under test: its nodes, their status, and a way to
//! inject faults at a chosen moment.
//! Every fault, from a pause to a crash, is written as an experiment in the vocabulary of
//! `driftkv_proto::faults`. So all faults are bounded, seeded and ended in the same way. Whatever
//! supervises the nodes restarts one that crashed.
//! Not here: how nodes are started and found. The `driftkv` command implements this trait for the
//! clusters it knows.

use std::fmt::Display;
use std::time::{Duration, Instant};

use driftkv_client::Connector;
use driftkv_proto::faults::{Experiment, Fault};
use driftkv_proto::v1;

use crate::client::Quorums;
use crate::faults::{Evidence, FaultRecord, State, nanos};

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

    /// Like `statuses`, but a node that has not answered within `time_limit` counts as silent. Use
    /// this when a node may be paused, because `statuses` waits for it.
    fn statuses_within(&self, time_limit: Duration) -> impl Future<Output = Answers<v1::StatusReply>> + Send;

    /// Has the node of this name lead, in a cluster with a leader.
    fn lead(&self, node: &str) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// What each node stores in each partition that it owns. This reads only the local store,
    /// without coordination or read repair.
    fn digests(&self) -> impl Future<Output = Answers<v1::DigestsReply>> + Send;

    /// What each node stores for each of `keys`, in the order of `keys`. This reads only the local
    /// store, without coordination or read repair.
    fn peek(&self, bucket: &str, keys: &[String]) -> impl Future<Output = Answers<v1::PeekReply>> + Send;
}

/// Starts `experiment`, written as `text`, in a run that began at `started`. Returns the record that it
/// began or was refused, and the error of a refusal.
pub async fn inject<T: Target>(
    target: &T,
    experiment: &Experiment,
    text: &str,
    started: Instant,
) -> (FaultRecord, Option<T::Error>) {
    let (requested_ns, id) = (nanos(started.elapsed()), experiment.id.clone());
    if let Err(error) = target.apply(text).await {
        return (FaultRecord::Refused { id, requested_ns: Some(requested_ns), why: error.to_string() }, Some(error));
    }
    let applied_ns = nanos(started.elapsed());
    let faults = experiment.faults.iter().map(Fault::describe).collect();
    let targets = target.nodes().iter().map(|node| node.name.clone()).collect();
    (FaultRecord::Began { id, requested_ns, applied_ns, faults, targets, text: text.to_owned() }, None)
}

/// Ends `experiment`. Returns the record that it is over now, or earlier if its own duration has passed
/// since its beginning in `before`. `on_unknown` gets each node that did not confirm the end, and the reason.
pub async fn heal(
    target: &impl Target,
    experiment: &Experiment,
    before: &[FaultRecord],
    started: Instant,
    mut on_unknown: impl FnMut(&str, &str),
) -> FaultRecord {
    let (requested_ns, id) = (nanos(started.elapsed()), experiment.id.clone());
    let evidence = target.clear(&id).await;
    for Evidence { node, state, .. } in &evidence {
        if let State::Unknown(why) = state {
            on_unknown(node, why);
        }
    }
    let began = before.iter().find_map(|record| match record {
        FaultRecord::Began { id, applied_ns, .. } if *id == experiment.id => Some(*applied_ns),
        _ => None,
    });
    let by_itself = began.unwrap_or(requested_ns).saturating_add(experiment.for_ms.saturating_mul(1_000_000));
    let healed_ns = by_itself.min(nanos(started.elapsed()));
    let is_evident = evidence.iter().any(Evidence::is_evident);
    FaultRecord::Healed { id, requested_ns, healed_ns, is_evident, evidence }
}
