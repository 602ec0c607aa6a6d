//! Finds out which credentials the nodes use.
//! Invariants: a member that was not heard is `Unknown`, also one that nobody has named. No token is sent in
//! clear text, because the handshake alone tells that a node is unsecured.

use std::collections::BTreeSet;

use driftkv_admin::{self as admin, AdminEndpoint, Answer};
use driftkv_client::{Connector, Credentials};
use driftkv_operator::spec::RegionSpec;
use driftkv_proto::v1::StatusReply;

use super::found::{Found, Node};
use super::state::State;
use crate::error::{Failure, Refusal};

/// Asks the nodes `named` and all other members. Unless a node knows the members, `replicas` nodes are expected.
pub async fn ask(state: &State, named: &[AdminEndpoint], replicas: u32) -> Result<Vec<Node>, Failure> {
    if named.is_empty() {
        return Ok(vec![Node::unknown("all nodes", "no --endpoint was given, so none was asked")]);
    }
    let ours = connector(state, &state.admin_token)?;
    let answers = admin::statuses(&admin::all_nodes(&ours, &through(&ours, named)).await).await;
    let mut tried = Vec::new();
    if let Some(token) = state.other_token() {
        tried = admin::statuses(&through(&connector(state, token)?, &admin::awake(&answers))).await;
    }
    let node = |(at, answer): &Answer<StatusReply>| {
        let accepts = match tried.iter().find(|(other, _)| other.address == at.address) {
            Some((_, Ok(_))) => Some(true),
            Some((_, Err(error))) => (Refusal::of_admin(error) == Some(Refusal::Unauthenticated)).then_some(false),
            None => None,
        };
        Node { name: at.name.clone(), found: found(answer, state.other_token().cloned().zip(accepts)) }
    };
    Ok(answers.iter().map(node).chain(unnamed(&answers, replicas)).collect())
}

/// The names of the regions in the layout. It is asked for only if some token is for a region that is not `declared`.
pub async fn regions(state: &State, declared: &[RegionSpec], named: &[AdminEndpoint]) -> Option<BTreeSet<String>> {
    state.keys.regions().find(|name| declared.iter().all(|region| region.name != *name))?;
    let layout = admin::layout(&through(&connector(state, &state.admin_token).ok()?, named)).await.ok()?;
    Some(layout.regions.into_iter().flat_map(|own| own.regions).map(|region| region.name).collect())
}

fn connector(state: &State, token: &str) -> Result<Connector, Failure> {
    let credentials = Credentials::new(&state.keys.ca_pem(), Some(token)).map_err(|error| Failure::kv(&error))?;
    Ok(Connector::default().with_credentials(credentials))
}

fn through(connector: &Connector, nodes: &[AdminEndpoint]) -> Vec<AdminEndpoint> {
    nodes.iter().map(|node| AdminEndpoint::new(connector, &node.name, &node.address)).collect()
}

fn found(answer: &Result<StatusReply, admin::Error>, other_token: Option<(String, bool)>) -> Found {
    match answer {
        Ok(StatusReply { security: Some(reported), .. }) => {
            Found::Credentials { hash: reported.folder_hash.clone(), problem: reported.problem.clone(), other_token }
        }
        Ok(_) => Found::Unsecured,
        Err(error) => match Refusal::of_admin(error) {
            Some(Refusal::NoTls) => Found::Unsecured,
            Some(Refusal::Certificate) => Found::OtherCredentials,
            Some(_) => Found::OtherToken,
            None => Found::Unknown(error.to_string()),
        },
    }
}

/// The nodes that exist although they were not asked. A node that does not serve yet gives no addresses.
fn unnamed(answers: &[Answer<StatusReply>], replicas: u32) -> Option<Node> {
    let names: BTreeSet<&str> = answers.iter().map(|(at, _)| at.name.as_str()).collect();
    let statuses = answers.iter().filter_map(|(_, answer)| answer.as_ref().ok());
    let members = statuses.filter(|status| status.layout_version > 0).map(|status| status.peers.len() + 1).max();
    let all = members.unwrap_or(replicas as usize);
    let why = format!("only {} of {all} are known; name all of them with --endpoint", names.len());
    (names.len() < all).then(|| Node::unknown("other nodes", &why))
}
