//! `layout replace`: an empty node takes the place of the member of its name, whose data is lost.
//! Invariants: a member that serves is never replaced. No directory is put aside before the members have
//! agreed to a dry run, and none with data is ever deleted.

use std::fs;
use std::path::PathBuf;

use driftkv_admin::settle::Candidate;
use driftkv_admin::view::{Node, View};
use driftkv_admin::{AdminEndpoint, NodeState};
use driftkv_proto::v1::{EditLayoutRequest, Member};
use tempfile::TempPath;

use super::{join, member, order};
use crate::args::layout::ReplaceArgs;
use crate::bootstrap::Remote;
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::program;
use crate::signals::Signals;
use crate::style::{self, lines};
use crate::up::plan::{START_ANEW, node_data};

/// Where the new member comes from.
enum Heir<'a> {
    /// This node runs, and is empty or retired.
    Running(&'a Node),
    /// This node of `driftkv up` cannot run on that directory.
    Local(AdminEndpoint, PathBuf),
}

/// Runs the command.
pub async fn run(args: &ReplaceArgs, endpoints: &Endpoints, view: &View) -> Result<(), Failure> {
    // A signal must not end the process before the order to start anew is taken back.
    let mut signals = Signals::new()?;
    tokio::select! {
        outcome = replace(args, endpoints, view) => outcome,
        () = signals.next() => Err(Failure::failed("interrupted; a change that the members have agreed to goes on")),
    }
}

async fn replace(args: &ReplaceArgs, endpoints: &Endpoints, view: &View) -> Result<(), Failure> {
    let mut request = EditLayoutRequest { accept_loss: args.accept_loss, ..EditLayoutRequest::default() };
    let mut heirs = Vec::new();
    for name in &args.nodes {
        let old = member(&view.layout, name)?;
        // A member that is empty has just replaced another one.
        if view
            .node(old.incarnation)
            .is_some_and(|(_, status)| matches!(status.state(), NodeState::Serving | NodeState::Empty))
        {
            style::note(&lines(&format!("{name} runs on the directory that the layout names, so it is not replaced")));
        } else if !request.lost.contains(&old.incarnation) {
            let (heir, new) = find_heir(old, endpoints, view)?;
            request.lost.push(old.incarnation);
            request.newcomers.push(Member { incarnation: join::stand_in(), ..new });
            heirs.push(heir);
        }
    }
    if !args.moves.dry_run {
        view.propose(EditLayoutRequest { dry_run: true, ..request.clone() }).await?;
        for (member, heir) in request.newcomers.iter_mut().zip(heirs) {
            member.incarnation = heir.emptied().await?;
        }
    }
    match order::carry_out(view, request, args.moves).await? {
        Some(end) => order::print_shares(&end, &args.nodes),
        None => Ok(()),
    }
}

/// The node that takes the place of `old`, and its entry in the layout. It keeps zone and capacity.
fn find_heir<'a>(old: &Member, endpoints: &Endpoints, view: &'a View) -> Result<(Heir<'a>, Member), Failure> {
    let namesakes = view.outsiders().filter(|(_, status)| status.name == old.name);
    if let Some(node @ (at, status)) = namesakes.min_by_key(|(_, status)| status.state() != NodeState::Empty) {
        join::check(&view.layout, status)?;
        let remote = Remote::of(at, status)?;
        let is_in_place = program::is_plugin() || (at.address == old.admin_address && !remote.knows_its_addresses());
        let new = if is_in_place { old.clone() } else { remote.member(0) };
        return Ok((Heir::Running(node), Member { zone: old.zone.clone(), capacity: old.capacity, ..new }));
    }
    let entry = endpoints.file.iter().flat_map(|file| &file.nodes).find(|node| node.name == old.name);
    if let Some((entry, data)) = entry.zip(endpoints.data.as_ref()) {
        let [client_address, peer_address, admin_address] =
            [&entry.client, &entry.peer, &entry.admin].map(String::clone);
        let new = Member { client_address, peer_address, admin_address, ..old.clone() };
        return Ok((Heir::Local(AdminEndpoint::of(&endpoints.connector, &new), node_data(data, &old.name)), new));
    }
    let hint = match program::is_plugin() {
        true => "Delete its claim and its pod, so that it starts with an empty volume.",
        false => {
            "Start it with an empty data directory, or with --start-anew. If its address is new, add that to --endpoint."
        }
    };
    Err(Failure::unavailable(format!("no empty node with the name {} answers; nothing was changed", old.name))
        .hint(hint))
}

impl Heir<'_> {
    /// Has the node run with an empty directory, and returns its incarnation.
    async fn emptied(self) -> Result<u64, Failure> {
        let (at, data) = match self {
            Heir::Running(node) => return join::emptied(node).await,
            Heir::Local(at, data) => (at, data),
        };
        let order = data.join(START_ANEW);
        crate::up::data_dir::make(&data)?;
        fs::write(&order, "").map_err(|error| Failure::io(&order, &error))?;
        style::note(&lines(&format!("starting {} anew; its old data stays in {}/aside-*", at.name, data.display())));
        // A node that was only slow must not find the order at some later start.
        let _removed_on_drop = TempPath::try_from_path(&order).map_err(|error| Failure::io(&order, &error))?;
        join::wait_until_empty(&at).await
    }
}
