//! Finds out which credentials the nodes use.
//! Invariants: a member that was not heard is `Unknown`, also one that nobody has named. No token is sent in
//! clear text, because the handshake alone tells that a node is unsecured.

use std::collections::BTreeSet;

use driftkv_admin::{self as admin, AdminEndpoint, Answer};
use driftkv_client::{Connector, Credentials};
use driftkv_operator::credentials::{Report, Uses};
use driftkv_operator::spec::SecurityMode;
use driftkv_proto::v1::StatusReply;

use super::state::State;
use crate::error::{Failure, Refusal};

/// One node, or several of which nothing is known.
pub struct Node {
    /// How messages call it.
    pub name: String,
    /// What it uses.
    pub found: Found,
}

/// What a node uses.
pub enum Found {
    /// A folder of ours.
    Credentials {
        /// Names its content.
        hash: String,
        /// Why some of the folder is not in use; may be empty.
        problem: String,
        /// The admin token that is coming or going, and whether the node accepts it. `None` if that is unknown.
        other_token: Option<(String, bool)>,
    },
    /// It speaks no TLS.
    Unsecured,
    /// Its certificate is of another CA, or has ended.
    OtherCredentials,
    /// It refuses our admin token.
    OtherToken,
    /// It does not run, and will read our own folder when it starts.
    Stopped,
    /// It could not be asked, for this reason.
    Unknown(String),
}

impl Node {
    /// Nodes of which nothing is known.
    pub fn unknown(name: &str, why: &str) -> Node {
        Node { name: name.to_owned(), found: Found::Unknown(why.to_owned()) }
    }

    /// What `ClusterCredentials::next` needs to know on its way to the mode `wanted`.
    pub fn report(&self, wanted: SecurityMode) -> Report {
        let (has_folder, uses) = match &self.found {
            Found::Credentials { hash, .. } => (true, Uses::Folder(hash.clone())),
            Found::Unsecured => (false, Uses::Folder(String::new())),
            Found::Stopped => (true, Uses::Stopped),
            // Securing waits for a node without a folder, and turning security off for one that has a folder.
            Found::OtherCredentials | Found::OtherToken | Found::Unknown(_) => {
                (wanted == SecurityMode::Disabled, Uses::Unknown)
            }
        };
        Report { name: self.name.clone(), has_folder, uses }
    }
}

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
