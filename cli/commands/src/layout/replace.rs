//! `layout replace`: an empty node takes the place of a member whose data is lost.
//! Invariants: a member that serves is never replaced. No directory is put aside before the members have
//! agreed to a dry run, and none with data is ever deleted.

use std::path::PathBuf;

use driftkv_admin::settle::Candidate;
use driftkv_admin::view::{Node, View, has};
use driftkv_admin::{AdminEndpoint, NodeState};
use driftkv_proto::v1::{EditLayoutRequest, Layout, Member};

use super::{history, join, member, named, order, reach, settings};
use crate::args::layout::ReplaceArgs;
use crate::bootstrap::Remote;
use crate::cluster_file::node_data;
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::lock;
use crate::program;
use crate::signals::Signals;
use crate::style::{self, count, lines, shell};
use crate::up::anew;

/// Where the new member comes from.
enum Heir {
    /// This node runs, and is empty or retired.
    Running(Box<Node>),
    /// This node of `driftkv up` cannot run on that directory.
    Local(AdminEndpoint, PathBuf),
}

/// Runs the command.
pub async fn run(args: &ReplaceArgs, endpoints: &Endpoints, view: View) -> Result<(), Failure> {
    // A signal must not end the process before the order to start anew is taken back.
    let mut signals = Signals::new()?;
    tokio::select! {
        outcome = replace(args, endpoints, view) => outcome,
        () = signals.next() => {
            let failure = Failure::failed("interrupted; a change that the members have agreed to goes on");
            Err(failure.hint("Repeat this command to finish the replacement."))
        }
    }
}

async fn replace(args: &ReplaceArgs, endpoints: &Endpoints, mut view: View) -> Result<(), Failure> {
    let chosen = chosen(args, endpoints, &view).await?;
    view.asked.extend(chosen.iter().map(|(at, _)| at.clone()));
    let mut request = EditLayoutRequest { accept_loss: args.accept_loss, ..EditLayoutRequest::default() };
    let (mut heirs, mut names) = (Vec::new(), Vec::new());
    for (index, name) in args.nodes.iter().enumerate() {
        let chosen = chosen.get(index);
        let Some(old) = to_replace(name, chosen, args, &view).await? else {
            names.extend(named(&view.layout, chosen.map_or(name, |(_, status)| &status.name)).map(|m| m.name.clone()));
            continue;
        };
        if !request.lost.contains(&old.incarnation) {
            let (heir, new) = match chosen {
                Some(node) => running(old, node, &view)?,
                None => find_heir(old, args, endpoints, &view)?,
            };
            names.push(new.name.clone());
            request.lost.push(old.incarnation);
            request.newcomers.push(Member { incarnation: join::stand_in(), ..new });
            heirs.push(heir);
        }
    }
    order::propose(&view, EditLayoutRequest { dry_run: true, ..request.clone() }).await?;
    for (member, heir) in request.newcomers.iter().zip(&heirs) {
        match heir {
            Heir::Running(node) => {
                settings::check(&view, &node.1, args.allow_other_settings)?;
                reach::of_newcomer(&view, node, member).await.map_or(Ok(()), |gap| Err(join::unreached(&gap)))?;
            }
            Heir::Local(at, data) => anew::check(&at.name, data).await?,
        }
    }
    let mut aside = Vec::new();
    if !args.moves.dry_run {
        for (member, heir) in request.newcomers.iter_mut().zip(&heirs) {
            member.incarnation = heir.emptied(&view.layout).await.map_err(|failure| with_rest(failure, &aside))?;
            if matches!(heir, Heir::Local(..)) {
                aside.push(member.name.clone());
            }
        }
    }
    match order::carry_out(&view, request, args.moves).await.map_err(|failure| with_rest(failure, &aside))? {
        Some(end) => order::print_shares(&end, &names),
        None => Ok(()),
    }
}

/// Adds to a failure that these nodes have put their data `aside`.
fn with_rest(failure: Failure, aside: &[String]) -> Failure {
    if aside.is_empty() {
        return failure;
    }
    failure.and_hint(&format!("The old data of {} is aside already. Repeat this command to finish.", aside.join(", ")))
}

/// The nodes that --with names.
async fn chosen(args: &ReplaceArgs, endpoints: &Endpoints, view: &View) -> Result<Vec<Node>, Failure> {
    if args.with.is_empty() {
        return Ok(Vec::new());
    }
    order::refuse_on_kubernetes()?;
    if args.with.len() != args.nodes.len() {
        let (new, old) = (count(args.with.len() as u64, "node"), count(args.nodes.len() as u64, "member"));
        return Err(Failure::usage(format!("--with names {new} for {old}")).hint("Name one for each, in their order."));
    }
    let mut nodes = Vec::new();
    for word in &args.with {
        nodes.push(join::find(word, view, &endpoints.connector).await?);
    }
    Ok(nodes)
}

/// The member of this name, or `None` if there is nothing left to do for it, as when the command is repeated.
async fn to_replace<'a>(
    name: &str,
    chosen: Option<&Node>,
    args: &ReplaceArgs,
    view: &'a View,
) -> Result<Option<&'a Member>, Failure> {
    let chosen = chosen.map(|(_, status)| status.incarnation);
    if chosen.is_none_or(|new| has(&view.layout, new))
        && history::departed(view, name).await.is_some_and(|old| old.is_replaced)
    {
        style::note(&lines(&format!("{name} was replaced earlier")));
        return Ok(None);
    }
    let old = member(&view.layout, name)?;
    // A member that is empty has just joined.
    let state = view.node(old.incarnation).map(|(_, status)| status.state());
    match (state, chosen.is_some_and(|new| new != old.incarnation)) {
        (Some(NodeState::Serving), true) => Err(Failure::usage(format!("not lost, but serving: {name}")).hint(
            "Stop it first. Without a leader, you can also add the new node, and then remove this one. \
             Nothing was changed.",
        )),
        (Some(NodeState::Serving | NodeState::Empty), false) => {
            join::check_arrival(view, old.incarnation, args.moves).await?;
            style::note(&lines(&format!("{name} runs on the directory that the layout names, so it is not replaced")));
            Ok(None)
        }
        _ => Ok(Some(old)),
    }
}

/// A node that runs as the heir of `old`, and its entry in the layout. It keeps the zone and the capacity of
/// `old`, unless it has another name and was started with its own.
fn running(old: &Member, node @ (at, status): &Node, view: &View) -> Result<(Heir, Member), Failure> {
    join::check(&view.layout, status)?;
    let remote = Remote::of(at, status)?;
    let is_in_place = program::is_plugin() || (at.address == old.admin_address && !remote.knows_its_addresses());
    let place = if is_in_place { old.clone() } else { remote.member(0) };
    let mut new = Member { name: status.name.clone(), zone: old.zone.clone(), capacity: old.capacity, ..place };
    if status.name != old.name {
        join::check_name(&view.layout, status)?;
        if !status.zone.is_empty() {
            new.zone.clone_from(&status.zone);
        }
        let capacity = status.started_with.as_ref().map(|with| with.capacity).filter(|capacity| *capacity > 0);
        new.capacity = capacity.unwrap_or(old.capacity);
    }
    Ok((Heir::Running(Box::new(node.clone())), new))
}

/// The node that takes the place of `old` if --with names none: one of its name, or else the only empty one.
fn find_heir(old: &Member, args: &ReplaceArgs, endpoints: &Endpoints, view: &View) -> Result<(Heir, Member), Failure> {
    let namesakes = view.outsiders().filter(|(_, status)| status.name == old.name);
    if let Some(node) = namesakes.min_by_key(|(_, status)| status.state() != NodeState::Empty) {
        return running(old, node, view);
    }
    let entry = endpoints.file.iter().flat_map(|file| &file.nodes).find(|node| node.name == old.name);
    if let Some((entry, data)) = entry.zip(endpoints.data.as_ref()) {
        if lock::is_abandoned(data) {
            let message = format!("no `driftkv up` runs on {}, so nothing would start {}", data.display(), old.name);
            return Err(Failure::unavailable(message)
                .hint("Stop the nodes that it has left, start it again, and repeat this. Nothing was changed."));
        }
        let [client_address, peer_address, admin_address] =
            [&entry.client, &entry.peer, &entry.admin].map(String::clone);
        let new = Member { client_address, peer_address, admin_address, ..old.clone() };
        return Ok((Heir::Local(AdminEndpoint::of(&endpoints.connector, &new), node_data(data, &old.name)), new));
    }
    let silence =
        Failure::unavailable(format!("no empty node with the name {} answers; nothing was changed", old.name));
    if program::is_plugin() {
        return Err(silence.hint("Delete its claim and its pod, so that it starts with an empty volume."));
    }
    let is_spare =
        |(_, status): &&Node| status.state() == NodeState::Empty && named(&view.layout, &status.name).is_none();
    let spares: Vec<&Node> = view.outsiders().filter(is_spare).collect();
    // A member may serve although this command cannot reach it.
    let mut links = view.serving().flat_map(|(_, status)| &status.peers);
    let is_away = !links.any(|peer| peer.incarnation == old.incarnation && peer.is_connected);
    if let ([node], [_], true) = (spares.as_slice(), args.nodes.as_slice(), is_away) {
        style::note(&lines(&format!(
            "{} is the only empty node, so it is the one to replace {}",
            node.0.name, old.name
        )));
        return running(old, node, view);
    }
    Err(silence.hint(format!(
        "Start it with an empty data directory, or with --start-anew. If the new node has another name or address, \
         name its admin port:\n  {}",
        program::command(&format!("layout replace {} --with HOST:PORT", shell(&old.name)))
    )))
}

impl Heir {
    /// Has the node run with an empty directory, and returns its incarnation.
    async fn emptied(&self, layout: &Layout) -> Result<u64, Failure> {
        let (at, data) = match self {
            Heir::Running(node) => return join::emptied(layout, node).await,
            Heir::Local(at, data) => (at, data),
        };
        let _taken_back_on_drop = anew::Order::give(&at.name, data).await?;
        style::note(&lines(&format!("starting {} anew; its old data stays in {}/aside-*", at.name, data.display())));
        join::wait_until_empty(at, 0).await
    }
}
