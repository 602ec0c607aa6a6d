//! `layout add`, and what every node must be like that joins a cluster.
//! Invariant: a node is proposed only after it has answered that it is empty and fits the cluster. A member
//! that never arrives would count against the majority.

use std::time::Duration;

use driftkv_admin::settle::Candidate;
use driftkv_admin::view::{Node, View, has};
use driftkv_admin::{self as admin, AdminEndpoint, NodeState};
use driftkv_client::Connector;
use driftkv_proto::ADMIN_PORT;
use driftkv_proto::v1::{EditLayoutRequest, Layout, Member, StartAnewRequest, StatusReply, StatusRequest};
use tokio::time::{Instant, sleep};

use super::progress::POLL;
use super::{named, order};
use crate::args::layout::AddArgs;
use crate::bootstrap::Remote;
use crate::endpoints;
use crate::error::Failure;
use crate::style::{self, count, one_line, shell};
use crate::{leader, program};

/// How long a node may take to start with an empty directory.
const START_MAX: Duration = Duration::from_secs(30);

/// `layout add`.
pub async fn add(args: &AddArgs, connector: &Connector, mut view: View) -> Result<(), Failure> {
    order::refuse_on_kubernetes()?;
    let mut nodes: Vec<Node> = Vec::new();
    for word in &args.nodes {
        let node = find(word, &view, connector).await?;
        if nodes.iter().all(|(_, known)| known.incarnation != node.1.incarnation) {
            nodes.push(node);
        }
    }
    let names: Vec<String> = nodes.iter().map(|(_, status)| status.name.clone()).collect();
    view.asked.extend(nodes.iter().map(|(at, _)| at.clone()));
    nodes.retain(|(_, status)| !has(&view.layout, status.incarnation));
    nodes.iter().try_for_each(|(_, status)| check_name(&view.layout, status).and(check(&view.layout, status)))?;
    if nodes.len() > view.room() {
        let room = count(view.room() as u64, "node");
        return Err(Failure::usage(format!("only {room} can join at once, so that those that serve stay a majority"))
            .hint("Add the others afterwards. Nothing was changed."));
    }
    let mut request = EditLayoutRequest::default();
    for (at, status) in &nodes {
        request.newcomers.push(Remote::of(at, status)?.member(stand_in()));
    }
    if !args.moves.dry_run {
        // Order: a retired node keeps its directory if the members would refuse.
        view.propose(EditLayoutRequest { dry_run: true, ..request.clone() }).await?;
        for (member, node) in request.newcomers.iter_mut().zip(&nodes) {
            member.incarnation = emptied(node).await?;
        }
    }
    match order::carry_out(&view, request, args.moves).await? {
        Some(end) => order::print_shares(&end, &names),
        None => Ok(()),
    }
}

/// The node that has this name among those that were asked, or else this admin address.
async fn find(word: &str, view: &View, connector: &Connector) -> Result<Node, Failure> {
    if let Some(node) = view.outsiders().chain(view.members()).find(|(_, status)| status.name == word) {
        return Ok(node.clone());
    }
    let at = match view.asked.iter().find(|at| at.name == word) {
        Some(at) => at.clone(),
        None => AdminEndpoint::new(connector, one_line(word), endpoints::parse(word, ADMIN_PORT)?),
    };
    let hint = "Start the node first, and name its admin port, which is usually its client port + 2.";
    let status = status(&at).await.map_err(|failure| failure.hint(hint))?;
    Ok((at, status))
}

fn check_name(layout: &Layout, status: &StatusReply) -> Result<(), Failure> {
    let Some(Member { name, .. }) = named(layout, &status.name) else { return Ok(()) };
    let replace = program::command(&format!("layout replace {}", shell(name)));
    Err(Failure::usage(format!("the cluster has a member {name} already"))
        .hint(format!("If that one has lost its data, use `{replace}`. Otherwise choose another --name.")))
}

/// Refuses a node that cannot join this cluster, not even after it has started anew.
pub fn check(layout: &Layout, status: &StatusReply) -> Result<(), Failure> {
    let (name, with) = (&status.name, status.started_with.clone().unwrap_or_default());
    let flags = |mode, partitions, factor| {
        format!("--mode {} --partitions {partitions} --replication-factor {factor}", leader::mode(mode))
    };
    let has = flags(with.mode(), with.partitions, with.replication_factor);
    let needs = flags(layout.mode(), layout.partitions, layout.replication_factor);
    let why = if status.moves.is_none() {
        format!("it runs release {}, whose members cannot change", status.version)
    } else if !status.cluster_id.is_empty() && status.cluster_id != layout.cluster_id {
        "it belongs to another cluster".to_owned()
    } else if !matches!(status.state(), NodeState::Empty | NodeState::Retired) {
        format!("it is {}, and must be empty or retired", status.state)
    } else if has != needs {
        format!("it was started with {has}, and the cluster needs {needs}")
    } else {
        return Ok(());
    };
    Err(Failure::usage(format!("{name} cannot join: {why}")).hint("Nothing was changed."))
}

/// An incarnation for dry runs, in place of one that may not exist yet.
pub fn stand_in() -> u64 {
    rand::random_range(1..=u64::MAX)
}

/// The incarnation with which a node can join. A retired node starts anew for that.
pub async fn emptied((at, status): &Node) -> Result<u64, Failure> {
    if status.state() == NodeState::Empty {
        return Ok(status.incarnation);
    }
    style::note(&format!("{} is retired; starting it anew", one_line(&status.name)));
    let request = StartAnewRequest { incarnation: status.incarnation };
    let asked = admin::ask(at, |mut client| async move { client.start_anew(request).await }).await;
    match asked.map_err(Failure::from) {
        // The node may restart before its answer has left.
        Err(failure) if failure.exit != crate::error::Exit::Unavailable => Err(failure),
        _ => wait_until_empty(at).await,
    }
}

/// Waits until a node answers that it is empty, and returns its incarnation.
pub async fn wait_until_empty(at: &AdminEndpoint) -> Result<u64, Failure> {
    let deadline = Instant::now() + START_MAX;
    while Instant::now() < deadline {
        match status(at).await {
            Ok(status) if status.state() == NodeState::Empty => return Ok(status.incarnation),
            _ => sleep(POLL).await,
        }
    }
    let message = format!("{}: waited {} s in vain until it starts empty", at.name, START_MAX.as_secs());
    Err(Failure::unavailable(message).hint("Its log may say why. The layout was not changed."))
}

async fn status(at: &AdminEndpoint) -> Result<StatusReply, Failure> {
    Ok(admin::ask(at, |mut client| async move { client.status(StatusRequest {}).await }).await?)
}
