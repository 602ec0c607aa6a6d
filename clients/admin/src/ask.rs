//! Asks admin ports: one node, or all nodes at once, each with its own answer or failure.
//! Invariant: a node that does not answer delays the others' answers by no more than `ANSWER_MAX`.

use std::path::Path;
use std::sync::{PoisonError, RwLock};
use std::time::Duration;

use driftkv_proto::client::{self, AdminAs, Caller};
use driftkv_proto::v1;
use tokio::time::{Instant, timeout_at};
use tonic::{Response, Status};

use crate::endpoints::{AdminEndpoint, Endpoints};
use crate::error::Failure;
use crate::input;

/// The generated client of `Admin`. It tells the node who asks.
pub type AdminClient = AdminAs;

const ANSWER_MAX: Duration = Duration::from_secs(5);
/// How long to wait for more answers where one is enough.
pub const GRACE: Duration = Duration::from_millis(300);
/// The variable that holds the token if no file is named.
const TOKEN_VARIABLE: &str = "DRIFTKV_ADMIN_TOKEN";
const TOKEN_FILE_BYTES_MAX: usize = 64 << 10;
/// The caller that all questions of this process name.
static CALLER: RwLock<Option<Caller>> = RwLock::new(None);

/// Sets the token for all later questions: the first line of `file`, else the one in the
/// environment, else none.
pub fn speak(file: Option<&Path>) -> Result<(), Failure> {
    let (token, source) = match file {
        Some(path) => {
            let text = input::text(path, TOKEN_FILE_BYTES_MAX)?;
            let first = text.lines().map(str::trim).find(|line| !line.is_empty());
            (first.unwrap_or_default().to_owned(), format!("--admin-token-file {}", path.display()))
        }
        None => match std::env::var(TOKEN_VARIABLE) {
            Ok(token) if !token.trim().is_empty() => (token.trim().to_owned(), TOKEN_VARIABLE.to_owned()),
            _ => return Ok(()),
        },
    };
    let caller = Caller::with_token(&token).map_err(|error| Failure::usage(format!("{source}: {}", error.message)))?;
    speak_as(caller);
    Ok(())
}

/// Makes all later questions name `caller`.
pub fn speak_as(caller: Caller) {
    *CALLER.write().unwrap_or_else(PoisonError::into_inner) = Some(caller);
}

fn caller() -> Caller {
    CALLER.read().unwrap_or_else(PoisonError::into_inner).clone().unwrap_or_default()
}

/// A node, with its answer or why there is none.
pub type Answer<T> = (AdminEndpoint, Result<T, Failure>);

/// Asks one node; `who` names it in failures.
pub async fn ask<T, F>(node: &AdminEndpoint, ask: impl FnOnce(AdminClient) -> F) -> Result<T, Failure>
where
    F: Future<Output = Result<Response<T>, Status>>,
{
    let client = client::admin_as(&node.address, caller()).map_err(|error| Failure::kv(&error))?;
    let answer = tokio::time::timeout(ANSWER_MAX, ask(client)).await;
    match answer {
        Ok(Ok(reply)) => Ok(reply.into_inner()),
        Ok(Err(status)) => Err(Failure::admin(&node.name, &status)),
        Err(_) => Err(Failure::unavailable(format!("{}: no answer from {} in 5s", node.name, node.address))),
    }
}

/// Asks all nodes at the same time. The answers are in the order of the nodes.
pub async fn ask_all<T, F, Q>(nodes: &[AdminEndpoint], question: Q) -> Vec<Answer<T>>
where
    T: Send + 'static,
    F: Future<Output = Result<Response<T>, Status>> + Send + 'static,
    Q: Fn(AdminClient) -> F + Clone + Send + 'static,
{
    let ask_one = |node: &AdminEndpoint| {
        let (node, question) = (node.clone(), question.clone());
        tokio::spawn(async move {
            let answer = ask(&node, question).await;
            (node, answer)
        })
    };
    let tasks: Vec<_> = nodes.iter().map(ask_one).collect();
    let mut answers = Vec::with_capacity(tasks.len());
    for (task, node) in tasks.into_iter().zip(nodes) {
        let failed = |error| (node.clone(), Err(Failure::failed(format!("{}: {error}", node.name))));
        answers.push(task.await.unwrap_or_else(failed));
    }
    answers
}

/// Asks all nodes at the same time. Once one has answered, the others have only `grace` left.
async fn ask_soon<T, F, Q>(nodes: &[AdminEndpoint], grace: Duration, question: Q) -> Vec<Answer<T>>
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
    let late =
        |node: &AdminEndpoint| Failure::unavailable(format!("{}: no answer from {} yet", node.name, node.address));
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
pub async fn layout(nodes: &[AdminEndpoint]) -> Result<v1::Layout, Failure> {
    let answers =
        ask_soon(nodes, GRACE, |mut client| async move { client.get_layout(v1::GetLayoutRequest {}).await }).await;
    let (mut newest, mut failures, mut is_any_empty) = (v1::Layout::default(), Vec::new(), false);
    for (node, answer) in answers {
        match answer {
            Ok(layout) if layout.version > newest.version => newest = layout,
            Ok(layout) if layout.version > 0 => {}
            Ok(_) => {
                is_any_empty = true;
                failures.push(Failure::unavailable(format!("{}: it has no layout yet", node.name)));
            }
            Err(failure) => failures.push(failure),
        }
    }
    match newest.version {
        0 if is_any_empty => Err(nobody(failures).hint("`driftkv bootstrap` joins empty nodes into a cluster.")),
        0 => Err(nobody(failures)),
        _ => Ok(newest),
    }
}

/// All nodes of the cluster: those in `endpoints`, under the names that they report, and those that
/// only the layout names.
pub async fn all_nodes(endpoints: &Endpoints) -> Vec<AdminEndpoint> {
    if endpoints.file.is_some() {
        return endpoints.admin.clone();
    }
    let mut nodes = Vec::new();
    let answers = statuses(&endpoints.admin).await;
    let awake = awake(&answers);
    for (node, answer) in answers {
        let name = answer.ok().map(|status| status.name).filter(|name| !name.is_empty());
        nodes.push(AdminEndpoint { name: name.unwrap_or(node.name), address: node.address });
    }
    let members = layout(&awake).await.map(|layout| layout.members).unwrap_or_default();
    for member in members {
        let is_known = |node: &AdminEndpoint| node.name == member.name || node.address == member.admin_address;
        if !nodes.iter().any(is_known) {
            nodes.push(AdminEndpoint { name: member.name, address: member.admin_address });
        }
    }
    nodes.sort_by(|a, b| a.name.cmp(&b.name));
    nodes
}

/// One failure for all nodes together.
pub fn nobody(failures: Vec<Failure>) -> Failure {
    let lines: Vec<&str> = failures.iter().map(|failure| failure.message.as_str()).collect();
    let exit = failures.first().map_or(crate::error::Exit::Unavailable, |failure| failure.exit);
    // A node that refuses has said what to do. Only silence needs a guess.
    let said = failures.first().filter(|failure| failure.exit != crate::error::Exit::Unavailable);
    let hint = said.map_or_else(crate::program::is_it_up, |failure| failure.hint.clone());
    Failure::new(exit, lines.join("\n  ")).hint(hint)
}
