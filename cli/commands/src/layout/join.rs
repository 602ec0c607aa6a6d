//! `layout add`, and what every node must be like that joins a cluster.
//! Invariant: a node is proposed only after it has answered that it is empty and fits the cluster, and after the
//! members have tried its peer address. A member that never arrives would count against the majority.

use std::time::Duration;

use driftkv_admin::settle::Candidate;
use driftkv_admin::view::{Node, View, had, has};
use driftkv_admin::{self as admin, AdminEndpoint, NodeState};
use driftkv_client::Connector;
use driftkv_proto::ADMIN_PORT;
use driftkv_proto::v1::{EditLayoutRequest, Layout, Member, Mode, StartAnewRequest, StatusReply, StatusRequest};
use tokio::time::{Instant, sleep};

use super::progress::POLL;
use super::reach::{self, Gap};
use super::{advice, named, order, settings};
use crate::args::layout::{AddArgs, MoveArgs};
use crate::bootstrap::Remote;
use crate::endpoints;
use crate::error::{Exit, Failure};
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
    for (_, status) in &nodes {
        check_arrival(&view, status.incarnation, args.moves).await?;
    }
    nodes.retain(|(_, status)| !has(&view.layout, status.incarnation));
    let mut request = EditLayoutRequest::default();
    for (at, status) in &nodes {
        check_name(&view.layout, status)?;
        check(&view.layout, status)?;
        settings::check(&view, status, args.allow_other_settings)?;
        request.newcomers.push(Remote::of(at, status)?.member(stand_in()));
    }
    if nodes.len() > view.room() && view.has_majority() {
        let joiners_max = count(view.room() as u64, "node");
        return Err(Failure::usage(format!(
            "only {joiners_max} can join at once, so that those that serve stay a majority"
        ))
        .hint("Add the others afterwards. Nothing was changed."));
    }
    let preview = order::propose(&view, EditLayoutRequest { dry_run: true, ..request.clone() }).await;
    preview.map_err(|failure| with_advice(failure, &view, &nodes))?;
    let may_come_later = args.moves.no_wait && keeps_majority(&view, nodes.len());
    for (member, node) in request.newcomers.iter().zip(&nodes) {
        match reach::of_newcomer(&view, node, member).await {
            Some(gap) if may_come_later && !gap.is_taken => warn_of_absence(&gap, member),
            Some(gap) => return Err(unreached(&gap)),
            None => {}
        }
    }
    if !args.moves.dry_run {
        // Order: a retired node keeps its directory if anything above refuses.
        for (member, node) in request.newcomers.iter_mut().zip(&nodes) {
            member.incarnation = emptied(&view.layout, node).await?;
        }
    }
    match order::carry_out(&view, request, args.moves).await? {
        Some(end) => order::print_shares(&end, &names),
        None => Ok(()),
    }
}

/// Whether the members that serve are a majority even if so many newcomers never arrive.
fn keeps_majority(view: &View, newcomers: usize) -> bool {
    view.serving().count() * 2 > view.layout.members.len() + newcomers
}

/// Adds advice to a refusal, if the newcomers could only join in the place of a member that is down.
fn with_advice(failure: Failure, view: &View, nodes: &[Node]) -> Failure {
    for (at, status) in nodes {
        let Ok(new) = Remote::of(at, status).map(|remote| remote.member(0)) else { continue };
        let addresses = |it: &Member| [&it.client_address, &it.peer_address, &it.admin_address].map(String::clone);
        let is_there = |old: &&Member| addresses(old).iter().any(|address| addresses(&new).contains(address));
        if let Some(old) = view.layout.members.iter().filter(|old| !view.serves(old.incarnation)).find(is_there) {
            let why = format!("{} has an address of the member {}, which does not answer", new.name, old.name);
            return Failure::new(failure.exit, why).hint(advice::replacement(&old.name, &at.address));
        }
    }
    let is_full = view.layout.mode() == Mode::Leader || !keeps_majority(view, nodes.len());
    let absent = view.layout.members.iter().find(|member| !view.serves(member.incarnation));
    match absent.zip(nodes.first()) {
        Some((old, (new, _))) if is_full && failure.hint.is_empty() => {
            failure.hint(advice::replacement(&old.name, &new.address))
        }
        _ => failure,
    }
}

fn warn_of_absence(gap: &Gap, member: &Member) {
    let (sentence, advice) = (&gap.sentence, advice::never_arrived(member));
    style::note(&style::lines(&format!("warning: {sentence}\nIt will count as a member that is down: {advice}.")));
}

/// The refusal of a newcomer that cannot talk with the members.
pub fn unreached(gap: &Gap) -> Failure {
    gap.failure().hint(
        "Open the peer ports between the nodes, or start the new one with the right --advertise-peer. \
         `layout set --peer-address` corrects the address of a member. Nothing was changed.",
    )
}

/// Fails if a command would wait in vain for this node, because it is a member that nobody can tell so.
pub async fn check_arrival(view: &View, incarnation: u64, how: MoveArgs) -> Result<(), Failure> {
    let is_empty = view.node(incarnation).is_some_and(|(_, status)| status.state() == NodeState::Empty);
    let member = view.layout.members.iter().find(|member| member.incarnation == incarnation);
    let Some(member) = member.filter(|_| is_empty && !how.no_wait) else { return Ok(()) };
    let Some(gap) = reach::of_member(view, member).await else { return Ok(()) };
    Err(gap.failure().hint(match view.has_majority() {
        true => format!("It is a member, but has never arrived: {}.", advice::never_arrived(member)),
        false => advice::no_majority(view),
    }))
}

/// The node that has this name among those that were asked, or else this admin address.
pub async fn find(word: &str, view: &View, connector: &Connector) -> Result<Node, Failure> {
    if let Some(node) = view.outsiders().chain(view.members()).find(|(_, status)| status.name == word) {
        return Ok(node.clone());
    }
    let at = match view.asked.iter().find(|at| at.name == word) {
        Some(at) => at.clone(),
        None => AdminEndpoint::new(connector, one_line(word), endpoints::parse(word, ADMIN_PORT)?),
    };
    let hint = "Start the node first, and name its admin port, which is usually its client port + 2.";
    let status = status(&at).await.map_err(|failure| failure.hint(hint))?;
    check_copy(view, &status)?;
    Ok((AdminEndpoint { name: one_line(&status.name), ..at }, status))
}

/// Refuses a node that has the name of a member.
pub fn check_name(layout: &Layout, status: &StatusReply) -> Result<(), Failure> {
    let Some(Member { name, .. }) = named(layout, &status.name) else { return Ok(()) };
    let replace = program::command(&format!("layout replace {}", shell(name)));
    Err(Failure::usage(format!("the cluster has a member {name} already"))
        .hint(format!("If that one has lost its data, use `{replace}`. Otherwise choose another --name.")))
}

/// Refuses a second process with the incarnation of a member.
fn check_copy(view: &View, status: &StatusReply) -> Result<(), Failure> {
    let member = view.layout.members.iter().find(|member| member.incarnation == status.incarnation);
    let runs_twice = view.node(status.incarnation).is_some_and(|(_, other)| other.started_with != status.started_with);
    let Some(Member { name, .. }) = member.filter(|member| runs_twice || member.name != status.name) else {
        return Ok(());
    };
    Err(Failure::usage(format!("{} cannot join: it runs on a copy of the data directory of {name}", status.name))
        .hint("Start it with an empty directory and a name of its own. Nothing was changed."))
}

/// Refuses a node that cannot join this cluster, not even after it has started anew.
pub fn check(layout: &Layout, status: &StatusReply) -> Result<(), Failure> {
    let (name, with) = (&status.name, status.started_with.clone().unwrap_or_default());
    let flags = |mode, partitions, factor| {
        format!("--mode {} --partitions {partitions} --replication-factor {factor}", leader::mode(mode))
    };
    let has = flags(with.mode(), with.partitions, with.replication_factor);
    let needs = flags(layout.mode(), layout.partitions, layout.replication_factor);
    let (why, hint) = if status.moves.is_none() {
        (format!("it runs release {}, whose members cannot change", status.version), "Upgrade it.")
    } else if layout.regions.is_some() && status.store.is_none() {
        let why = format!("it runs release {}, and the cluster has declared regions, now or earlier", status.version);
        (why, "Upgrade it. Such a cluster can go back to that release only with a backup or an export.")
    } else if !status.cluster_id.is_empty() && status.cluster_id != layout.cluster_id {
        ("it belongs to another cluster".to_owned(), "Name another node, or start one with an empty directory.")
    } else if !matches!(status.state(), NodeState::Empty | NodeState::Retired) {
        let hint = "A node that was removed retires once it reaches most members, so repeat this then. \
                       Otherwise start it with an empty directory.";
        (format!("it is {}, and must be empty or retired", status.state), hint)
    } else if has != needs {
        (format!("it was started with {has}, and the cluster needs {needs}"), "Start it with those flags.")
    } else {
        return Ok(());
    };
    Err(Failure::usage(format!("{name} cannot join: {why}")).hint(format!("{hint} Nothing was changed.")))
}

/// An incarnation for dry runs, in place of one that may not exist yet.
pub fn stand_in() -> u64 {
    rand::random_range(1..=u64::MAX)
}

/// The incarnation with which a node can join. A node that has been a member starts anew for that. It is still
/// empty if it was removed before it ever got a layout.
pub async fn emptied(layout: &Layout, (at, status): &Node) -> Result<u64, Failure> {
    let (old, is_empty) = (status.incarnation, status.state() == NodeState::Empty);
    if is_empty && !had(layout, old) {
        return Ok(old);
    }
    style::note(&format!("{} was removed earlier; starting it anew", one_line(&status.name)));
    let request = StartAnewRequest { incarnation: old };
    let asked = admin::ask(at, |mut client| async move { client.start_anew(request).await }).await;
    match asked.map_err(Failure::from) {
        // The node may restart before its answer has left.
        Ok(_) | Err(Failure { exit: Exit::Unavailable, .. }) => wait_until_empty(at, old).await,
        Err(failure) if is_empty => {
            Err(failure.hint("Stop it, delete its data directory, which holds no data, and start it again."))
        }
        Err(failure) => Err(failure),
    }
}

/// Waits until a node answers that it is empty with another incarnation than `old`, and returns that.
pub async fn wait_until_empty(at: &AdminEndpoint, old: u64) -> Result<u64, Failure> {
    let deadline = Instant::now() + START_MAX;
    while Instant::now() < deadline {
        match status(at).await {
            Ok(status) if status.state() == NodeState::Empty && status.incarnation != old => {
                return Ok(status.incarnation);
            }
            _ => sleep(POLL).await,
        }
    }
    let message = format!("{}: waited {} s in vain until it starts empty", at.name, START_MAX.as_secs());
    Err(Failure::unavailable(message).hint("Its log may say why. The layout was not changed."))
}

async fn status(at: &AdminEndpoint) -> Result<StatusReply, Failure> {
    Ok(admin::ask(at, |mut client| async move { client.status(StatusRequest {}).await }).await?)
}

#[cfg(test)]
mod tests {
    use super::{Layout, NodeState, StatusReply, check};

    #[test]
    fn a_node_of_0_3_0_cannot_join_a_cluster_that_has_ever_declared_regions() {
        let state = NodeState::Empty.to_string();
        let old = StatusReply { state, moves: Some(Default::default()), ..StatusReply::default() };
        let new = StatusReply { store: Some(Default::default()), ..old.clone() };
        let (plain, declared) = (Layout::default(), Layout { regions: Some(Default::default()), ..Layout::default() });
        let may_join = [(&plain, &old), (&declared, &new), (&declared, &old)].map(|(to, node)| check(to, node).is_ok());
        assert_eq!(may_join, [true, true, false]);
    }
}
