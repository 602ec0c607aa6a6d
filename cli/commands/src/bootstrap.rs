//! `driftkv bootstrap`: joins nodes that somebody else started (containers, machines) into one
//! cluster.
//! Everything that the layout says about a node is reported by the node itself. So nothing is
//! configured twice, and nothing can differ.
//! Not here: the steps of a bootstrap (`driftkv_admin::settle`), which this command shares with `up`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use driftkv_admin::AdminEndpoint;
use driftkv_admin::settle::{self, Candidate, Fixed, Settled};
use driftkv_proto::v1::{Member, StartedWith, StatusReply};
use serde_json::json;

use crate::args::{BootstrapArgs, Output};
use crate::endpoints::{Endpoints, unless_refused};
use crate::error::{Exit, Failure};
use crate::layout::{reach, settings};
use crate::leader;
use crate::style::{self, count, hex};

/// How long the nodes of a new cluster may take to reach each other.
const REACH_MAX: Duration = Duration::from_secs(10);

/// A node that runs somewhere.
#[derive(Clone, Debug)]
pub struct Remote {
    endpoint: AdminEndpoint,
    zone: String,
    started_with: StartedWith,
}

/// Runs the command.
pub async fn run(args: &BootstrapArgs) -> Result<(), Failure> {
    let endpoints = Endpoints::find(&args.connection)?.admin;
    let unknown = endpoints.iter().cloned().map(Remote::unknown).collect::<Vec<_>>();
    let answers = unless_refused(&endpoints, settle::gather(&unknown, args.timeout, |_| true)).await?;
    let absent = unknown.iter().zip(&answers).find(|(_, answer)| answer.is_none()).map(|(node, _)| node);
    let there =
        unknown.iter().zip(&answers).filter_map(|(node, answer)| Some(Remote::of(&node.endpoint, answer.as_ref()?)));
    let nodes: Vec<Remote> = there.collect::<Result<_, _>>()?;
    let statuses: Vec<StatusReply> = answers.iter().flatten().cloned().collect();
    if let Some(absent) = absent {
        let failure = Failure::from(settle::overdue(absent, args.timeout, "answers"));
        return Err(match settle::reunite(&nodes, &statuses).await? {
            true => failure.hint("The others know each other and serve. Run this again when it is back."),
            false => failure,
        });
    }
    let common = check(&nodes, &statuses)?;
    if settle::common_cluster(&nodes, &statuses)?.is_none() {
        check_reach(&nodes, &statuses, args.timeout.min(REACH_MAX)).await?;
    }
    for (_, line) in settings::differences(&statuses.iter().collect::<Vec<_>>()) {
        style::note(&format!("warning: {line}"));
    }
    let StartedWith { partitions, replication_factor, .. } = common;
    let settled = settle::settle(&nodes, Fixed { mode: common.mode(), partitions, replication_factor }).await;
    let settled = settled.map_err(|error| match Failure::from(error) {
        failure if failure.exit == Exit::Unavailable => {
            failure.and_hint("Some nodes may have the layout or the new addresses. Repeat this command to finish.")
        }
        failure => failure,
    })?;
    warn_of_unnamed(&statuses);
    style::print(match args.output {
        Output::Text => {
            let nodes = count(nodes.len() as u64, "node");
            format!(
                "{nodes}, N={}, {} partitions: {}\n",
                common.replication_factor,
                common.partitions,
                sentence(&settled, "nodes")
            )
        }
        Output::Json | Output::Yaml => {
            let (Settled::Bootstrapped(id) | Settled::Adopted(id, _)) = &settled;
            let is_new = matches!(settled, Settled::Bootstrapped(_));
            let json = json!({ "clusterId": hex(id), "isNew": is_new, "nodes": nodes.len() });
            style::one_for_programs(args.output, &json)?
        }
    })
}

/// Names the members that were left out, because the result says nothing about them.
fn warn_of_unnamed(statuses: &[StatusReply]) {
    let peers = statuses.iter().flat_map(|status| &status.peers);
    let unnamed = peers.filter(|peer| statuses.iter().all(|status| status.incarnation != peer.incarnation));
    let names: BTreeSet<&str> = unnamed.map(|peer| peer.name.as_str()).collect();
    if !names.is_empty() {
        let names = names.into_iter().collect::<Vec<_>>().join(", ");
        style::note(&style::one_line(&format!("warning: these members were not named, and so not asked: {names}")));
    }
}

/// How the nodes became a cluster, for a person. `who` is the word for those that serve.
pub fn sentence(settled: &Settled, who: &str) -> String {
    match settled {
        Settled::Bootstrapped(id) => format!("all {who} serve; new cluster {}", hex(id)),
        Settled::Adopted(id, edits) if edits.is_empty() => format!("all {who} serve; cluster {}, as before", hex(id)),
        Settled::Adopted(id, edits) => {
            let nodes = count(edits.len() as u64, "node");
            format!("all {who} serve; cluster {}, and the layout has the new places of {nodes}", hex(id))
        }
    }
}

/// What all nodes were started with. Fails if the nodes disagree, or if their number is not the one
/// they expect.
fn check(nodes: &[Remote], statuses: &[StatusReply]) -> Result<StartedWith, Failure> {
    let mut seen: BTreeMap<u64, &Remote> = BTreeMap::new();
    for (node, status) in nodes.iter().zip(statuses) {
        if let Some(other) = seen.insert(status.incarnation, node) {
            let (a, b) = (&other.endpoint.address, &node.endpoint.address);
            return Err(
                Failure::usage(format!("{a} and {b} are the same node, {}", status.name)).hint("Name each node once.")
            );
        }
    }
    let first = nodes.first().map(|node| node.started_with.clone()).unwrap_or_default();
    // Nodes may have joined or left since, and then `--replicas` says nothing.
    if statuses.iter().any(|status| status.layout_version > 1) {
        return Ok(first);
    }
    let facts = |with: &StartedWith| (with.mode, with.replicas, with.partitions, with.replication_factor);
    if nodes.iter().any(|node| facts(&node.started_with) != facts(&first)) {
        let line = |node: &Remote| {
            let StartedWith { replicas, partitions, replication_factor, .. } = node.started_with;
            let (name, mode) = (&node.endpoint.name, leader::mode(node.started_with.mode()));
            format!(
                "\n  {name}: --mode {mode} --replicas {replicas} --partitions {partitions} --replication-factor {replication_factor}"
            )
        };
        let lines: String = nodes.iter().map(line).collect();
        return Err(Failure::usage(format!("the nodes were started for different clusters:{lines}"))
            .hint("Start all of them with the same numbers. Nothing was bootstrapped."));
    }
    if first.replicas as usize != nodes.len() {
        let (named, wanted) = (count(nodes.len() as u64, "node"), first.replicas);
        return Err(Failure::usage(format!("{named} named, but they were started for a cluster of {wanted}"))
            .hint("Name all nodes with --endpoint, or start them with another --replicas. Nothing was bootstrapped."));
    }
    Ok(first)
}

/// Fails if a node of a new cluster cannot dial another one at the address that the layout would have.
async fn check_reach(nodes: &[Remote], statuses: &[StatusReply], timeout: Duration) -> Result<(), Failure> {
    let members: Vec<Member> =
        nodes.iter().zip(statuses).map(|(node, status)| node.member(status.incarnation)).collect();
    let question = |(node, own): (&Remote, &Member)| {
        (node.admin_endpoint(), members.iter().filter(|member| *member != own).cloned().collect())
    };
    let questions: Vec<reach::Question> = nodes.iter().zip(&members).map(question).collect();
    let Some(gap) = reach::first_gap(&questions, timeout).await else { return Ok(()) };
    Err(gap.failure().hint(
        "Open the peer ports between the nodes, or start that node with the right --advertise-peer. \
         Nothing was bootstrapped.",
    ))
}

/// The address at which others reach a port that a node reports as `address`. If it listens on all addresses,
/// that has the host of `known`, which is another port of the node.
pub fn reached_at(address: &str, known: &str) -> String {
    let host = known.rsplit_once(':').map_or("", |(host, _)| host);
    match address.parse::<SocketAddr>() {
        Ok(listens) if listens.ip().is_unspecified() => format!("{host}:{}", listens.port()),
        _ => address.to_owned(),
    }
}

impl Remote {
    /// A node that has not answered yet. It is named by its address.
    pub fn unknown(endpoint: AdminEndpoint) -> Remote {
        Remote { endpoint, zone: String::new(), started_with: StartedWith::default() }
    }

    /// The node that has given this answer.
    pub fn of(endpoint: &AdminEndpoint, status: &StatusReply) -> Result<Remote, Failure> {
        let Some(started_with) = status.started_with.clone() else {
            return Err(Failure::failed(format!(
                "{}: version {} does not say how it was started",
                endpoint.address, status.version
            )));
        };
        let endpoint = AdminEndpoint { name: status.name.clone(), ..endpoint.clone() };
        Ok(Remote { endpoint, zone: status.zone.clone(), started_with })
    }
}

impl Candidate for Remote {
    fn admin_endpoint(&self) -> AdminEndpoint {
        self.endpoint.clone()
    }

    fn member(&self, incarnation: u64) -> Member {
        let with = &self.started_with;
        Member {
            incarnation,
            name: self.endpoint.name.clone(),
            zone: self.zone.clone(),
            capacity: with.capacity.max(1),
            client_address: reached_at(&with.client_address, &self.endpoint.address),
            peer_address: reached_at(&with.peer_address, &self.endpoint.address),
            admin_address: reached_at(&with.admin_address, &self.endpoint.address),
        }
    }

    fn place(&self) -> String {
        format!("the data at {}", self.endpoint.address)
    }

    fn log(&self) -> Option<&Path> {
        None
    }

    /// A node says in which zone the layout has it.
    fn has_new_zone(&self) -> bool {
        false
    }

    fn knows_its_addresses(&self) -> bool {
        let with = &self.started_with;
        let is_known = |address: &String| !matches!(address.parse::<SocketAddr>(), Ok(at) if at.ip().is_unspecified());
        [&with.client_address, &with.peer_address, &with.admin_address].into_iter().all(is_known)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{AdminEndpoint, Candidate, Remote, StartedWith, StatusReply, check};

    fn remote(address: &str, client: &str) -> Remote {
        let mut remote = Remote::unknown(AdminEndpoint::new(&Default::default(), "n", address));
        remote.started_with = StartedWith {
            replicas: 2,
            partitions: 64,
            replication_factor: 1,
            client_address: client.to_owned(),
            ..StartedWith::default()
        };
        remote
    }

    #[test]
    fn a_node_that_listens_everywhere_is_reached_where_it_was_asked() {
        let client = |asked: &str, client: &str| remote(asked, client).member(1).client_address;
        assert_eq!(client("n0:7402", "0.0.0.0:7400"), "n0:7400");
        assert_eq!(client("[::1]:7402", "[::]:7400"), "[::1]:7400");
        assert_eq!(client("n0:7402", "10.0.0.7:7400"), "10.0.0.7:7400");
        assert_eq!(client("n0:7402", "store.example:1"), "store.example:1");
    }

    #[test]
    fn nodes_must_be_all_there_once_and_agree() {
        let status = |incarnation| StatusReply { incarnation, name: "n".to_owned(), ..StatusReply::default() };
        let (a, b) = (remote("a:2", "a:1"), remote("b:2", "b:1"));
        let mut other = b.clone();
        other.started_with.partitions = 128;
        let message = |nodes: &[Remote], statuses: &[StatusReply]| check(nodes, statuses).unwrap_err().message;
        assert!(check(&[a.clone(), b.clone()], &[status(1), status(2)]).is_ok());
        assert!(message(&[a.clone(), b], &[status(1), status(1)]).contains("a:2 and b:2 are the same node"));
        assert!(message(&[a.clone(), other], &[status(1), status(2)]).contains("--partitions 128"));
        assert!(message(&[a], &[status(1)]).contains("1 node named, but they were started for a cluster of 2"));
    }
}
