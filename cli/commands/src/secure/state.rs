//! The content of `keys.json`, and the step that takes it towards the manifest. It adds to the operator's
//! `ClusterCredentials` what Kubernetes keeps elsewhere: the admin token and the address of the cluster.
//!
//! Invariants: the folders follow from the state alone. All nodes accept the token in `admin/` at every step.
//! Not here: any I/O (`store`, `nodes`).

use std::time::{SystemTime, UNIX_EPOCH};

use driftkv_operator::credentials::{ClusterCredentials, CredentialsError, Regions, secret};
use driftkv_operator::spec::{SecurityMode, SecuritySpec};
use serde::{Deserialize, Serialize};

use super::found::{Found, Node};
use crate::error::Failure;

/// All secrets of one cluster. It has no `Debug`, so that nothing can print it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct State {
    /// The cluster's name, from the manifest.
    pub cluster: String,
    /// Counts the changes.
    pub step: u32,
    /// The host at which applications reach it.
    pub host: String,
    /// The client port at that host.
    pub port: u16,
    /// Whether some node may speak no TLS, so that commands may fall back to clear text.
    pub may_be_open: bool,
    /// The token in `admin/`.
    pub admin_token: String,
    /// How far the replacement of that token is.
    pub rotation: Option<Rotation>,
    /// Whether a rotation begins as soon as none is under way.
    is_rotation_due: bool,
    /// The certificates, and the tokens of the users.
    pub keys: ClusterCredentials,
}

/// The steps in which the admin token is replaced. Each has the token that is not in `admin/`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Rotation {
    /// Nodes are given the new token too.
    Offered(String),
    /// `admin/` has the new token, and nodes still accept this old one.
    Switched(String),
    /// The nodes' files lack the old token, but some node may not have read them.
    Withdrawn(String),
}

impl State {
    /// The state before the first step. `nodes` are those that run without credentials.
    pub fn first(cluster: &str, spec: &SecuritySpec, nodes: &[Node]) -> Result<State, Failure> {
        let reports: Vec<_> = nodes.iter().map(|node| node.report(spec.mode)).collect();
        Ok(State {
            cluster: cluster.to_owned(),
            step: 0,
            host: "127.0.0.1".to_owned(),
            port: driftkv_proto::CLIENT_PORT,
            may_be_open: !nodes.is_empty(),
            admin_token: secret(),
            rotation: None,
            is_rotation_due: false,
            keys: ClusterCredentials::next(None, spec, &[], now(), &reports).map_err(failure)?,
        })
    }

    /// The state that follows. It is equal to this one if there is nothing to do yet.
    pub fn next(&self, spec: &SecuritySpec, regions: Regions<'_>, nodes: &[Node], now: u64) -> Result<State, Failure> {
        let mut spec = spec.clone();
        // Applications must be able to fetch their tokens before the nodes demand them.
        let has_no_user = self.keys.user_files("", 0).is_empty() && !spec.users.is_empty();
        if (self.keys.mode(), spec.mode) == (SecurityMode::Optional, SecurityMode::Required) && has_no_user {
            spec.mode = SecurityMode::Optional;
        }
        let reports: Vec<_> = nodes.iter().map(|node| node.report(spec.mode)).collect();
        let hosts = std::slice::from_ref(&self.host);
        let keys = ClusterCredentials::next_with_regions(Some(&self.keys), &spec, regions, hosts, now, &reports)
            .map_err(failure)?;
        let have_credentials =
            nodes.iter().all(|node| matches!(node.found, Found::Credentials { .. } | Found::Stopped));
        let may_be_open = match keys.mode() {
            SecurityMode::Disabled => true,
            SecurityMode::Optional if nodes.iter().any(|node| matches!(node.found, Found::Unsecured)) => true,
            SecurityMode::Optional => self.may_be_open && !have_credentials,
            SecurityMode::Required => false,
        };
        // The token may have travelled in clear text before the cluster was secured. And whoever has stolen the nodes'
        // key has it too.
        let is_rotation_due = self.is_rotation_due
            || keys.closed_at() != self.keys.closed_at()
            || (self.keys.is_replacing_ca() && !keys.is_replacing_ca());
        let mut next = State { keys, may_be_open, is_rotation_due, ..self.clone() };
        next.rotate(nodes.iter().all(|node| self.is_used_by(node)));
        next.step = self.step.saturating_add(u32::from(next != *self));
        Ok(next)
    }

    fn rotate(&mut self, is_confirmed: bool) {
        self.rotation = match self.rotation.take() {
            Some(Rotation::Offered(new)) if is_confirmed => {
                Some(Rotation::Switched(std::mem::replace(&mut self.admin_token, new)))
            }
            Some(Rotation::Switched(old)) if is_confirmed => Some(Rotation::Withdrawn(old)),
            Some(Rotation::Withdrawn(_)) if is_confirmed => None,
            waiting => waiting,
        };
        if self.rotation.is_none() && std::mem::take(&mut self.is_rotation_due) {
            self.rotation = Some(Rotation::Offered(secret()));
        }
    }

    /// Whether `node` is known to use the files of this state, or will read them when it starts.
    pub fn is_used_by(&self, node: &Node) -> bool {
        match &node.found {
            Found::Credentials { hash, other_token, .. } => {
                let is_wanted = !matches!(self.rotation, Some(Rotation::Withdrawn(_)));
                let as_wanted = |token| {
                    other_token.as_ref().is_some_and(|(tried, is_accepted)| tried == token && *is_accepted == is_wanted)
                };
                *hash == self.keys.folder_hash() && self.other_token().is_none_or(as_wanted)
            }
            Found::Stopped => true,
            Found::Unsecured | Found::OtherCredentials | Found::OtherToken | Found::Unknown(_) => false,
        }
    }

    /// The admin token that is coming or going.
    pub fn other_token(&self) -> Option<&String> {
        let (Rotation::Offered(token) | Rotation::Switched(token) | Rotation::Withdrawn(token)) =
            self.rotation.as_ref()?;
        Some(token)
    }

    /// The file for `--admin-token-file` of the nodes.
    pub fn accepted(&self) -> String {
        match &self.rotation {
            Some(Rotation::Offered(other) | Rotation::Switched(other)) => format!("{}\n{other}\n", self.admin_token),
            Some(Rotation::Withdrawn(_)) | None => format!("{}\n", self.admin_token),
        }
    }
}

/// Seconds since 1970.
pub fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

fn failure(error: CredentialsError) -> Failure {
    Failure::failed(error.to_string()).hint("No key was changed.")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{Found, Node, SecurityMode, SecuritySpec, State, now};

    fn spec(mode: SecurityMode) -> SecuritySpec {
        SecuritySpec { mode, ..SecuritySpec::default() }
    }

    fn node(found: Found) -> Node {
        Node { name: "n".to_owned(), found }
    }

    /// What a node with the files of `has` answers to someone who `asks`.
    fn using(has: &State, asks: &State) -> Node {
        assert!(has.accepted().contains(&asks.admin_token), "the administrator is locked out");
        let other_token = asks.other_token().map(|token| (token.clone(), has.accepted().contains(token)));
        node(Found::Credentials { hash: has.keys.folder_hash(), problem: String::new(), other_token })
    }

    #[test]
    fn securing_gives_users_their_files_first_and_replaces_the_admin_token_however_late_the_nodes_are() {
        let first = State::first("t", &spec(SecurityMode::Optional), &[node(Found::Unsecured)]).unwrap();
        let (mut state, mut has) = (first.clone(), first.clone());
        for turn in 0..20 {
            let next =
                state.next(&spec(SecurityMode::Required), Default::default(), &[using(&has, &state)], now()).unwrap();
            assert!(next.keys.mode() == SecurityMode::Optional || !state.keys.user_files("", 0).is_empty());
            state = next;
            if turn % 4 == 3 {
                has = state.clone();
            }
        }
        assert!(state.keys.mode() == SecurityMode::Required && state.rotation.is_none() && !state.may_be_open);
        assert!(!has.accepted().contains(&first.admin_token));
    }

    #[test]
    fn a_node_that_cannot_be_asked_confirms_nothing() {
        let optional = State::first("t", &spec(SecurityMode::Optional), &[]).unwrap();
        for mode in [SecurityMode::Required, SecurityMode::Disabled] {
            for found in [Found::Unknown(String::new()), Found::OtherCredentials] {
                let nodes = [using(&optional, &optional), node(found)];
                assert!(optional.next(&spec(mode), Default::default(), &nodes, now()).unwrap() == optional, "{mode:?}");
            }
        }
    }

    #[test]
    fn the_certificate_is_renewed_although_no_node_answers() {
        let (spec, silent) = (spec(SecurityMode::Required), [node(Found::Unknown(String::new()))]);
        let first = State::first("t", &spec, &[]).unwrap();
        let later = first.next(&spec, Default::default(), &silent, now() + 400 * 86_400).unwrap();
        assert!(later.keys.certificate_ends_at() > now() + 700 * 86_400);
        assert_eq!(later.keys.ca_pem(), first.keys.ca_pem());
    }
}
