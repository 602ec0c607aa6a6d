//! What `driftkv secure` says after its step: what has changed, what is awaited, and what to do next.
//! Invariant: it says that the cluster is secured only if all nodes have confirmed that.

use std::path::Path;

use driftkv_operator::spec::{SecurityMode, SecuritySpec};

use super::found::{Found, Node};
use super::regions::REGIONS;
use super::state::{Rotation, State};
use super::store::{ACCEPTED, ADMIN, NODE, USERS};
use crate::style::{date, one_line, shell};

/// One run.
pub struct Run<'a> {
    /// The directory of the credentials.
    pub out: &'a Path,
    /// What the manifest asks for.
    pub spec: &'a SecuritySpec,
    /// The state after the step.
    pub state: &'a State,
    /// What the nodes said before it. It is empty for a cluster that does not run yet.
    pub nodes: &'a [Node],
    /// The folders that the step has changed.
    pub changed: &'a [String],
}

impl Run<'_> {
    /// All of it, in lines.
    pub fn text(&self) -> String {
        let keys = &self.state.keys;
        let mut text =
            format!("credentials of {} in {}: mode {:?}", self.state.cluster, self.out.display(), keys.mode());
        text += &format!(", certificate until {}\n", date(keys.certificate_ends_at()));
        if !self.changed.is_empty() {
            text += &format!("changed: {}\n", self.changed.join(", "));
        }
        let awaited: Vec<String> = self.nodes.iter().filter_map(|node| self.awaited(node)).collect();
        text.extend(awaited.iter().map(|line| format!("awaited: {}\n", one_line(line))));
        let steps = match keys.mode() {
            _ if self.nodes.is_empty() => self.to_start(),
            SecurityMode::Disabled if awaited.is_empty() => {
                return text + "done: the cluster is unsecured, and needs no credentials\n";
            }
            SecurityMode::Disabled => vec![
                "Move the applications back to clear text, because their credentials will no longer work.".to_owned(),
                "Restart the nodes one by one without --security-dir.".to_owned(),
            ],
            _ => self.to_go_on(!awaited.is_empty()),
        };
        text += if steps.is_empty() { "" } else { "next:\n" };
        text.extend(steps.iter().map(|step| format!("  - {}\n", step.replace('\n', "\n    "))));
        if awaited.is_empty() && !self.nodes.is_empty() && !self.needs_another_run() {
            let what = if keys.mode() == SecurityMode::Required {
                "the cluster is secured"
            } else {
                "the cluster is not secured yet"
            };
            text += &format!(
                "done: all nodes use these credentials, and {what}. Run this monthly, which renews the certificate.\n"
            );
        }
        text
    }

    fn awaited(&self, node: &Node) -> Option<String> {
        let is_opening = self.state.keys.mode() == SecurityMode::Disabled;
        let why = match &node.found {
            Found::Unsecured if is_opening => return None,
            Found::Credentials { .. } if is_opening => "it still runs with --security-dir",
            Found::Credentials { problem, .. } if !problem.is_empty() => problem,
            _ if self.state.is_used_by(node) => return None,
            Found::Credentials { .. } | Found::Stopped => "it does not use the newest files yet",
            Found::Unsecured => "it speaks no TLS",
            Found::OtherCredentials => "its certificate is of other credentials, or has ended",
            Found::OtherToken => "it refuses the admin token; its --admin-token-file must be node/accepted",
            Found::Unknown(why) => why.strip_prefix(&format!("{}: ", node.name)).unwrap_or(why),
        };
        Some(format!("{}: {why}", node.name))
    }

    fn to_start(&self) -> Vec<String> {
        let bootstrap = format!("driftkv bootstrap --endpoint NODES --credentials {}", self.path(ADMIN));
        let mut steps = vec![
            format!("Copy {} to each machine, and start its node with\n{}", self.path(NODE), flags()),
            format!("Make new nodes a cluster:\n{bootstrap}"),
        ];
        steps.extend(self.to_hand_out());
        steps.push("Run this monthly with --endpoint NODES, which renews the certificate.".to_owned());
        if self.spec.mode == SecurityMode::Required {
            steps.push(
                "If the nodes serve without TLS already, these files would cut off their clients.\n\
                 Then set `mode: Optional` first, and run this again with --endpoint NODES."
                    .to_owned(),
            );
        }
        steps
    }

    fn to_go_on(&self, is_waiting: bool) -> Vec<String> {
        let (state, mut steps) = (self.state, self.to_hand_out());
        let has_unsecured = self.nodes.iter().any(|node| matches!(node.found, Found::Unsecured));
        if self.nodes.iter().any(|node| matches!(node.found, Found::OtherCredentials)) {
            let check =
                "Check that --out is the directory of this cluster. Other credentials would cut off its applications.";
            steps.insert(0, check.to_owned());
        }
        if is_waiting {
            steps.push(format!(
                "Copy the files in {} to each machine. Running nodes read them within seconds.",
                self.path(NODE)
            ));
        }
        if has_unsecured && state.keys.mode() == SecurityMode::Required {
            steps.push(
                "A node without TLS cannot talk to secured ones. If clients still use it, set `mode: Optional` first."
                    .to_owned(),
            );
        }
        if has_unsecured {
            steps.push(format!("Restart the nodes without TLS one by one, with\n{}", flags()));
        }
        if is_waiting || self.needs_another_run() {
            steps.push(format!("Run this again with --endpoint.{}", self.what_follows()));
        } else if state.keys.mode() == SecurityMode::Optional {
            steps.push(
                "When `driftkv status` shows no caller without a token, set `mode: Required` and run this again."
                    .to_owned(),
            );
        }
        for user in self.spec.users.iter().filter(|user| user.tokens.len() > 1 && !is_waiting) {
            let name = &user.name;
            steps.push(format!("When `driftkv status` shows no use of an old token of {name}, remove it from `tokens` and run this again."));
        }
        steps
    }

    fn needs_another_run(&self) -> bool {
        self.state.keys.mode() != self.spec.mode || self.state.rotation.is_some()
    }

    /// What waits for the nodes, after a space.
    fn what_follows(&self) -> &'static str {
        let keys = &self.state.keys;
        match &self.state.rotation {
            _ if keys.mode() != self.spec.mode => " Then the mode can change.",
            Some(Rotation::Offered(_)) => " Then the admin token is replaced, because others may have seen it.",
            Some(Rotation::Switched(_)) => " Then the old admin token is withdrawn.",
            _ if keys.is_replacing_ca() => " Then the old CA is dropped.",
            _ if keys.user_files("", 0).len() < self.spec.users.len() => " Then new users get their folders.",
            _ if keys.region_files().len() < keys.regions().count() => " Then new regions get their folders.",
            _ => "",
        }
    }

    fn to_hand_out(&self) -> Vec<String> {
        let step = |folder: &String| match folder.strip_prefix(USERS) {
            Some(_) => Some(format!("Give {} to the applications of that user.", self.path(folder))),
            None if folder.starts_with(REGIONS) => Some(format!(
                "Copy the files in {} into the folder `{NODE}` of that region, and so to each of its machines.",
                self.path(folder)
            )),
            None => (folder == ADMIN)
                .then(|| format!("Give {} to whoever runs commands, for --credentials.", self.path(ADMIN))),
        };
        self.changed.iter().filter_map(step).collect()
    }

    fn path(&self, folder: &str) -> String {
        shell(self.out.join(folder).as_os_str().as_encoded_bytes())
    }
}

fn flags() -> String {
    format!("--security-dir COPY --admin-token-file COPY/{ACCEPTED}")
}
