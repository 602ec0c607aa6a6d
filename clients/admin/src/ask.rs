//! Asks admin ports: one node, or all nodes at once, each with its own answer or failure.
//! Invariant: a node that does not answer delays the others' answers by no more than `ANSWER_MAX`.

use std::time::Duration;

use driftkv_client::{AdminAs, Connector};
use driftkv_proto::v1;
use tokio::time::{Instant, timeout, timeout_at};
use tonic::{Code, Response, Status};

use crate::{AdminEndpoint, Error, NodeState};

/// The generated client of `Admin`. It tells the node who asks.
pub type AdminClient = AdminAs;

const ANSWER_MAX: Duration = Duration::from_secs(5);
/// How long to wait for more answers where one is enough.
pub const GRACE: Duration = Duration::from_millis(300);

/// A node, with its answer or why there is none.
pub type Answer<T> = (AdminEndpoint, Result<T, Error>);

/// Asks one node, which has five seconds to answer.
pub async fn ask<T, F>(node: &AdminEndpoint, question: impl FnOnce(AdminClient) -> F) -> Result<T, Error>
where
    F: Future<Output = Result<Response<T>, Status>>,
{
    ask_within(node, ANSWER_MAX, question).await
}

/// Asks one node, which has `limit` to answer.
pub async fn ask_within<T, F>(
    node: &AdminEndpoint,
    limit: Duration,
    question: impl FnOnce(AdminClient) -> F,
) -> Result<T, Error>
where
    F: Future<Output = Result<Response<T>, Status>>,
{
    let client = node.connector.admin(&node.address).map_err(Error::Address)?;
    ask_through(client, node, limit, question).await
}

/// Like [`ask_within`], but through a `client` of `node` that the caller keeps, and with it its connection.
pub async fn ask_through<T, F>(
    client: AdminClient,
    node: &AdminEndpoint,
    limit: Duration,
    question: impl FnOnce(AdminClient) -> F,
) -> Result<T, Error>
where
    F: Future<Output = Result<Response<T>, Status>>,
{
    match timeout(limit, question(client.clone())).await {
        Ok(Ok(reply)) => Ok(reply.into_inner()),
        Ok(Err(status)) if status.code() == Code::Unimplemented && is_other_port(client, limit).await => {
            Err(Error::NoAdminPort { address: node.address.clone() })
        }
        Ok(Err(status)) => Err(Error::Call { node: node.name.clone(), status }),
        Err(_) => Err(Error::Silent { node: node.name.clone(), address: node.address.clone(), limit }),
    }
}

/// Whether a port does not even know `Status`, which every release has.
async fn is_other_port(mut client: AdminClient, limit: Duration) -> bool {
    let answer = timeout(limit, client.status(v1::StatusRequest {})).await;
    matches!(answer, Ok(Err(status)) if status.code() == Code::Unimplemented)
}

/// Asks all nodes at the same time. The answers are in the order of the nodes.
pub async fn ask_all<T, F, Q>(nodes: &[AdminEndpoint], question: Q) -> Vec<Answer<T>>
where
    T: Send + 'static,
    F: Future<Output = Result<Response<T>, Status>> + Send + 'static,
    Q: Fn(AdminClient) -> F + Clone + Send + 'static,
{
    ask_all_within(nodes, ANSWER_MAX, question).await
}

/// Does the same as [`ask_all`], but each node has `limit` to answer.
pub(crate) async fn ask_all_within<T, F, Q>(nodes: &[AdminEndpoint], limit: Duration, question: Q) -> Vec<Answer<T>>
where
    T: Send + 'static,
    F: Future<Output = Result<Response<T>, Status>> + Send + 'static,
    Q: Fn(AdminClient) -> F + Clone + Send + 'static,
{
    let ask_one = |node: &AdminEndpoint| {
        let (node, question) = (node.clone(), question.clone());
        tokio::spawn(async move {
            let answer = ask_within(&node, limit, question).await;
            (node, answer)
        })
    };
    let tasks: Vec<_> = nodes.iter().map(ask_one).collect();
    let mut answers = Vec::with_capacity(tasks.len());
    for (task, node) in tasks.into_iter().zip(nodes) {
        let failed = |_| (node.clone(), Err(Error::BrokenOff { node: node.name.clone() }));
        answers.push(task.await.unwrap_or_else(failed));
    }
    answers
}

/// Asks all nodes at the same time. Once one has answered, the others have only `grace` left.
pub(crate) async fn ask_soon<T, F, Q>(nodes: &[AdminEndpoint], grace: Duration, question: Q) -> Vec<Answer<T>>
where
    T: Send + 'static,
    F: Future<Output = Result<Response<T>, Status>> + Send + 'static,
    Q: Fn(AdminClient) -> F + Clone + Send + 'static,
{
    let mut tasks = tokio::task::JoinSet::new();
    for (index, node) in nodes.iter().cloned().enumerate() {
        let question = question.clone();
        tasks.spawn(async move { (index, ask(&node, question).await) });
    }
    let late = |node: &AdminEndpoint| Error::Late { node: node.name.clone(), address: node.address.clone() };
    let mut answers: Vec<Answer<T>> = nodes.iter().map(|node| (node.clone(), Err(late(node)))).collect();
    let mut until = Instant::now() + ANSWER_MAX + grace;
    while let Ok(Some(ended)) = timeout_at(until, tasks.join_next()).await {
        let Ok((index, answer)) = ended else { continue };
        if answer.is_ok() {
            until = until.min(Instant::now() + grace);
        }
        if let Some(place) = answers.get_mut(index) {
            place.1 = answer;
        }
    }
    answers
}

/// The status of those nodes that answer at most `grace` later than the first.
pub async fn statuses_soon(nodes: &[AdminEndpoint], grace: Duration) -> Vec<Answer<v1::StatusReply>> {
    ask_soon(nodes, grace, |mut client| async move { client.status(v1::StatusRequest {}).await }).await
}

/// The status of all nodes.
pub async fn statuses(nodes: &[AdminEndpoint]) -> Vec<Answer<v1::StatusReply>> {
    ask_all(nodes, |mut client| async move { client.status(v1::StatusRequest {}).await }).await
}

/// The faults of all nodes. Even a paused node reports them, because its engine is not asked.
pub async fn faults(nodes: &[AdminEndpoint]) -> Vec<Answer<v1::FaultStatus>> {
    ask_all(nodes, |mut client| async move { client.get_faults(v1::GetFaultsRequest {}).await }).await
}

/// The nodes that answered. A silent node would make each further question wait for its full
/// deadline.
pub fn awake<T>(answers: &[Answer<T>]) -> Vec<AdminEndpoint> {
    answers.iter().filter(|(_, answer)| answer.is_ok()).map(|(node, _)| node.clone()).collect()
}

/// The newest layout of those nodes that answer soon.
pub async fn layout(nodes: &[AdminEndpoint]) -> Result<v1::Layout, Error> {
    let answers =
        ask_soon(nodes, GRACE, |mut client| async move { client.get_layout(v1::GetLayoutRequest {}).await }).await;
    let (mut newest, mut failures) = (v1::Layout::default(), Vec::new());
    for (node, answer) in answers {
        match answer {
            Ok(layout) if layout.version > newest.version => newest = layout,
            Ok(layout) if layout.version > 0 => {}
            Ok(_) => failures.push(Error::NoLayout { node: node.name }),
            Err(failure) => failures.push(failure),
        }
    }
    if newest.version == 0 { Err(Error::Nobody(failures)) } else { Ok(newest) }
}

/// Whether the addresses in a node's layout may be followed. Those of a copy lead to the original cluster,
/// which is not meant. A node that has not passed the fence may be a copy without knowing it.
pub fn may_guide(status: &v1::StatusReply) -> bool {
    !matches!(status.state(), NodeState::Restoring | NodeState::Displaced | NodeState::Fencing | NodeState::Halted)
}

/// All nodes of the cluster: the `named` ones, under the names that they report, and those that
/// only the layout names. `connector` reaches the latter.
pub async fn all_nodes(connector: &Connector, named: &[AdminEndpoint]) -> Vec<AdminEndpoint> {
    let mut nodes = Vec::new();
    let answers = statuses(named).await;
    let guides = answers.iter().filter(|(_, answer)| answer.as_ref().is_ok_and(may_guide));
    let awake: Vec<AdminEndpoint> = guides.map(|(node, _)| node.clone()).collect();
    for (node, answer) in answers {
        let name = answer.ok().map(|status| status.name).filter(|name| !name.is_empty());
        nodes.push(AdminEndpoint { name: name.unwrap_or(node.name), ..node });
    }
    let members = layout(&awake).await.map(|layout| layout.members).unwrap_or_default();
    for member in members {
        let is_known = |node: &AdminEndpoint| node.name == member.name || node.address == member.admin_address;
        match nodes.iter_mut().find(|node| is_known(node)) {
            None => nodes.push(AdminEndpoint::of(connector, &member)),
            // A node that has no status cannot tell its name.
            Some(node) if node.name == node.address => node.name = member.name,
            Some(_) => {}
        }
    }
    nodes.sort_by(|a, b| a.name.cmp(&b.name));
    nodes
}
