//! `driftkv layout`: shows what the cluster knows of its members, what changed before, and changes it.
//! Invariant: a command that fails because another change came first has changed nothing.
//! Not here: who owns which partition (`ring`), and how the members agree (`docs/design.md`, Changing the
//! layout).
//!
//! # Life of a change of the layout
//! 1. The command looks at the cluster (`driftkv_admin::view`).
//! 2. The nodes try each new peer address (`reach`), and a newcomer's settings are compared with theirs (`settings`).
//! 3. `order` sends the change to the admin port of a member, which has the others vote on it.
//! 4. `progress` waits until rebalancing is done.
//!
//! `driftkv up` derives such changes from its manifest (`up/resize.rs`). If nodes have new addresses, `up` and
//! `bootstrap` tell each of them where all are now (`driftkv_admin::settle`).

pub mod advice;
pub(crate) mod history;
pub mod join;
pub mod order;
pub mod preview;
pub mod progress;
pub mod reach;
mod replace;
mod set;
pub mod settings;

use driftkv_admin::{self as admin, AdminEndpoint};
use driftkv_proto::v1::{EditLayoutReply, Layout, LeadRequest, Member, SlotMove, StatusReply};
use serde_json::{Value, json};

use crate::args::{LayoutCommand, Output};
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::style::{self, Paint, bytes, hex, one_line};
use crate::{leader, region};

/// Runs the command.
pub async fn run<C: clap::Args>(command: &LayoutCommand<C>, endpoints: &Endpoints) -> Result<(), Failure> {
    match command {
        LayoutCommand::Show { output, .. } => {
            let layout = admin::layout(&endpoints.admin).await?;
            match output {
                Output::Text => style::print(table(Paint::stdout(), &layout) + &moves(&layout, endpoints).await),
                Output::Json | Output::Yaml => style::print_value(*output, &json(&layout)),
            }
        }
        LayoutCommand::History { output, .. } => {
            let layouts = history::read(&endpoints.admin).await?;
            match output {
                Output::Text => style::print(history::text(&layouts)),
                Output::Json | Output::Yaml => {
                    style::print_value(*output, &layouts.iter().map(json).collect::<Value>())
                }
            }
        }
        LayoutCommand::Lead { node, .. } => {
            let view = endpoints.view().await?;
            let Member { name, incarnation, .. } = member(&view.layout, node)?;
            if view.layout.leader == *incarnation && view.serves(*incarnation) {
                return style::print(format!("{} leads already\n", one_line(name)));
            }
            let done = lead(&view.asked, &view.layout, name).await?;
            style::print(match done.is_new {
                true => format!("{} leads since version {}\n", one_line(name), done.version),
                false => format!("{} led before, in version {}\n", one_line(name), done.version),
            })
        }
        LayoutCommand::Set { args, .. } => set::run(args, &endpoints.view().await?).await,
        LayoutCommand::Add { args, .. } => join::add(args, &endpoints.connector, endpoints.view().await?).await,
        LayoutCommand::Remove { args, .. } => order::remove(args, &endpoints.view().await?).await,
        LayoutCommand::Drain { args, .. } => order::drain(args, &endpoints.view().await?).await,
        LayoutCommand::Replace { args, .. } => replace::run(args, endpoints, endpoints.view().await?).await,
        LayoutCommand::Limit { bytes_per_second, .. } => {
            order::limit(*bytes_per_second, &endpoints.view().await?).await
        }
    }
}

/// A line about what moves and what blocks it. Empty if nothing moves.
pub async fn moves(layout: &Layout, endpoints: &Endpoints) -> String {
    if progress::is_settled(layout) {
        return String::new();
    }
    let answers = admin::statuses_soon(&endpoints.admin, admin::GRACE).await;
    let known: Vec<&StatusReply> = answers.iter().filter_map(|(_, answer)| answer.as_ref().ok()).collect();
    format!("\n{}\n", progress::line(layout, &known).unwrap_or_default())
}

/// Has the members choose the node of that name as their leader.
pub async fn lead(nodes: &[AdminEndpoint], layout: &Layout, name: &str) -> Result<EditLayoutReply, Failure> {
    let incarnation = member(layout, name)?.incarnation;
    let answers = admin::statuses_soon(nodes, admin::GRACE).await;
    let is_it = |answer: &&admin::Answer<StatusReply>| answer.1.as_ref().is_ok_and(|it| it.incarnation == incarnation);
    let Some((node, _)) = answers.iter().find(is_it) else {
        return Err(Failure::unavailable(format!("{name} does not answer, so it cannot lead; nothing was changed"))
            .hint("It must run with its data. If its admin port has another address from here, add that to --admin."));
    };
    let request = LeadRequest { expected_version: layout.version };
    Ok(admin::ask(node, |mut client| async move { client.lead(request).await }).await?)
}

/// The member of this name.
pub fn named<'a>(layout: &'a Layout, name: &str) -> Option<&'a Member> {
    layout.members.iter().find(|member| member.name == name)
}

/// The names of these members, separated by commas.
pub fn names(layout: &Layout, incarnations: &[u64]) -> String {
    let members = layout.members.iter().filter(|member| incarnations.contains(&member.incarnation));
    let mut names: Vec<&str> = members.map(|member| member.name.as_str()).collect();
    names.sort_unstable();
    one_line(&names.join(", "))
}

fn member<'a>(layout: &'a Layout, name: &str) -> Result<&'a Member, Failure> {
    named(layout, name).ok_or_else(|| {
        let mut names: Vec<&str> = layout.members.iter().map(|member| member.name.as_str()).collect();
        names.sort_unstable();
        let hint = format!("Its members are {}.", one_line(&names.join(", ")));
        Failure::usage(format!("the layout has no member {name:?}")).hint(hint)
    })
}

fn duty(layout: &Layout, incarnation: u64) -> &'static str {
    match (layout.leaving.contains(&incarnation), layout.draining.contains(&incarnation)) {
        (true, _) => "leave",
        (_, true) => "drain",
        _ => "own",
    }
}

fn table(paint: Paint, layout: &Layout) -> String {
    let mut members: Vec<&Member> = layout.members.iter().collect();
    members.sort_by(|a, b| a.name.cmp(&b.name));
    let row = |member: &&Member| {
        let texts = [&member.name, &member.zone, &member.client_address, &member.peer_address, &member.admin_address];
        let [name, zone, client, peer, admin] = texts.map(|text| one_line(text));
        vec![name, zone, member.capacity.to_string(), client, peer, admin, progress::role(layout, member.incarnation)]
    };
    let rows: Vec<Vec<String>> = members.iter().map(row).collect();
    let headings = ["NODE", "ZONE", "CAPACITY", "CLIENTS", "PEERS", "OPERATORS", "MOVES"];
    let (id, version) = (hex(&layout.cluster_id), layout.version);
    let leader = leader::of_layout(layout);
    let limit = format!("moves are limited to {}/s for each node", bytes(layout.move_bytes_per_second));
    format!("cluster {id}, layout {version}\n{leader}{limit}\n\n{}", style::table(paint, &headings, &rows))
}

fn leader_of(layout: &Layout) -> String {
    let leader = layout.members.iter().find(|member| member.incarnation == layout.leader);
    leader.map_or_else(|| "(none)".to_owned(), |member| one_line(&member.name))
}

/// A time as `2026-01-31T12:00:00Z`. Version 1 has none.
pub fn time(ms: u64) -> String {
    match ms {
        0 => String::new(),
        // RFC 3339 has no later years, but the expiry of a Redis key may.
        253_402_300_800_000.. => "after 9999".to_owned(),
        _ => {
            humantime::format_rfc3339_seconds(std::time::UNIX_EPOCH + std::time::Duration::from_millis(ms)).to_string()
        }
    }
}

fn json(layout: &Layout) -> Value {
    let mut members: Vec<&Member> = layout.members.iter().collect();
    members.sort_by(|a, b| a.name.cmp(&b.name));
    let member = |member: &&Member| {
        json!({
            "name": member.name,
            "incarnation": format!("{:016x}", member.incarnation),
            "zone": member.zone,
            "capacity": member.capacity,
            "clientAddress": member.client_address,
            "peerAddress": member.peer_address,
            "adminAddress": member.admin_address,
            "duty": duty(layout, member.incarnation),
        })
    };
    let mut all = json!({
        "version": layout.version,
        "proposedAt": if layout.proposed_at_ms == 0 { Value::Null } else { time(layout.proposed_at_ms).into() },
        "clusterId": hex(&layout.cluster_id),
        "mode": leader::mode(layout.mode()),
        "leader": (layout.leader != 0).then(|| leader_of(layout)),
        "term": (layout.leader != 0).then_some(layout.term),
        "members": members.iter().map(member).collect::<Vec<_>>(),
        "moveBytesPerSecond": layout.move_bytes_per_second,
        "copiesLeft": layout.slots_left,
        "moves": moves_json(layout),
    });
    if let Some((fields, regions)) = all.as_object_mut().zip(region::history::json(layout)) {
        fields.insert("regions".to_owned(), regions);
    }
    all
}

/// The copies that move now, for programs. One that was lost comes from nobody.
pub fn moves_json(layout: &Layout) -> Value {
    let name = |node| layout.members.iter().find(|member| member.incarnation == node).map(|member| &member.name);
    let one = |&SlotMove { partition, from, to, is_copied }| json!({ "partition": partition, "from": name(from), "to": name(to), "isCopied": is_copied });
    layout.moves.iter().map(one).collect()
}
