//! What `status` says about members that come and go: moves, holds, nodes that are no members, and
//! settings that differ.
//! Invariant: a node that joins or has left by plan is never reported as a problem.

use std::collections::BTreeMap;

use driftkv_admin::view::has;
use driftkv_admin::{NodeState, health};
use driftkv_proto::v1::{Layout, Member, StatusReply};
use serde_json::{Value, json};

use crate::layout::{advice, named, progress, settings, time};
use crate::program;
use crate::style::shell;

/// The lines below the table.
pub fn remarks(layout: &Layout, known: &[&StatusReply]) -> Vec<String> {
    let lost = known.iter().filter(|status| has_lost_its_data(layout, status)).count();
    let can_vote = lost * 2 < layout.members.len();
    let mut lines: Vec<String> = known.iter().filter_map(|status| outsider(layout, status, can_vote)).collect();
    let members = members(layout, known);
    lines.extend(layout.members.iter().filter_map(|member| never_arrived(layout, member, &members)));
    lines.extend(different_settings(layout, known).into_iter().map(|(_, line)| line));
    lines.extend(progress::line(layout, &members));
    let mut holds: BTreeMap<u64, (u64, usize)> = BTreeMap::new();
    for hold in members.iter().filter_map(|status| status.hold) {
        let (until_ms, holders) = holds.entry(hold.id).or_insert((hold.until_ms, 0));
        *until_ms = hold.until_ms.min(*until_ms);
        *holders += 1;
    }
    lines.extend(holds.into_iter().map(|(id, (until_ms, holders))| {
        format!("backup hold {id:016x} lasts until {} at {holders} of {} members", time(until_ms), layout.members.len())
    }));
    lines
}

/// The moves of the cluster, for programs.
pub fn json(layout: &Layout, known: &[&StatusReply]) -> Value {
    json!({
        "copiesLeft": layout.slots_left, "copiesUnderWay": layout.moves.len(), "isSettled": progress::is_settled(layout),
        "blockedBy": progress::blockers(&members(layout, known)), "bytesPerSecond": layout.move_bytes_per_second,
    })
}

/// The flags that differ between the members, each with a line that says how.
pub fn different_settings<'a>(layout: &Layout, known: &[&'a StatusReply]) -> Vec<(&'a str, String)> {
    settings::differences(&members(layout, known))
}

/// A line for a member that has no layout, while no other member has a link to it.
fn never_arrived(layout: &Layout, member: &Member, members: &[&StatusReply]) -> Option<String> {
    let is_empty = members.iter().any(|it| it.incarnation == member.incarnation && it.state() == NodeState::Empty);
    let mut links = members.iter().flat_map(|status| &status.peers);
    (is_empty && !links.any(|peer| peer.incarnation == member.incarnation && peer.is_connected)).then(|| {
        let Member { name, peer_address, .. } = member;
        let advice = match members.iter().filter(|it| it.state() == NodeState::Serving).count() {
            serving if serving * 2 > layout.members.len() => advice::never_arrived(member),
            _ if program::is_plugin() => "open its peer port".to_owned(),
            _ => format!("open its peer port, or {}", advice::READDRESS),
        };
        format!("{name} is a member, but nobody has reached it at {peer_address} yet: {advice}")
    })
}

fn members<'a>(layout: &Layout, known: &[&'a StatusReply]) -> Vec<&'a StatusReply> {
    known.iter().copied().filter(|status| has(layout, status.incarnation)).collect()
}

fn has_lost_its_data(layout: &Layout, status: &StatusReply) -> bool {
    health::has_lost_its_data(layout, status) && named(layout, &status.name).is_some()
}

fn outsider(layout: &Layout, status: &StatusReply, can_vote: bool) -> Option<String> {
    let name = &status.name;
    Some(match status.state() {
        NodeState::Displaced => status.displacement.as_ref()?.advice(name),
        // It reaches a majority, so only their calls can be missing.
        NodeState::Fencing
            if status.peers.iter().filter(|peer| peer.is_connected).count() >= layout.members.len() / 2 =>
        {
            let member = layout.members.iter().find(|member| member.incarnation == status.incarnation)?;
            format!(
                "{name} waits for a majority to call it at {}. If it has moved, start it with --advertise-peer and run \
                 `driftkv bootstrap` with all nodes. If it is a copy, stop it, or start all copies with --restore NAME",
                member.peer_address
            )
        }
        _ if has(layout, status.incarnation) => return None,
        NodeState::Restoring => format!("{name} runs on a copy from a backup, and waits for the restore"),
        NodeState::Retiring => format!("{name} has left, and must run until most members know that"),
        NodeState::Retired => format!("{name} has left, and may be switched off"),
        _ if has_lost_its_data(layout, status) && !can_vote => {
            format!(
                "{name} has lost its data, and no majority is left to replace it; {}",
                advice::rescue(program::is_plugin())
            )
        }
        _ if has_lost_its_data(layout, status) => {
            let replace = program::command(&format!("layout replace {}", shell(name)));
            format!("{name} has lost its data; `{replace}` copies it from the others")
        }
        NodeState::Empty => format!("{name} is no member yet"),
        _ => return None,
    })
}
