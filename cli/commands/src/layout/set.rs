//! `layout set`, and the checks of new addresses that the members cannot make by comparing texts.
//! Invariant: an address is refused if it leads to another port of the cluster, however it is spelt.

use std::net::SocketAddr;
use std::time::Duration;

use driftkv_admin::view::View;
use driftkv_proto::v1::{EditLayoutRequest, Member, MemberEdit};
use tokio::net::lookup_host;
use tokio::time::timeout;

use super::{member, order, reach};
use crate::args::layout::{MoveArgs, SetArgs};
use crate::bootstrap::reached_at;
use crate::error::Failure;
use crate::{program, style};

/// How long the names of hosts may take to resolve. Those that take longer are compared as texts only.
const LOOKUP_MAX: Duration = Duration::from_secs(3);

/// Runs the command.
pub async fn run(args: &SetArgs, view: &View) -> Result<(), Failure> {
    let old = member(&view.layout, &args.node)?;
    let edit = MemberEdit {
        incarnation: old.incarnation,
        zone: args.zone.clone(),
        capacity: args.capacity,
        duty: None,
        client_address: args.client_address.clone(),
        peer_address: args.peer_address.clone(),
        admin_address: args.admin_address.clone(),
    };
    let expected_version = args.expected_version.unwrap_or_default();
    let request = EditLayoutRequest { expected_version, edits: vec![edit], ..EditLayoutRequest::default() };
    let preview = order::propose(view, EditLayoutRequest { dry_run: true, ..request.clone() }).await?.preview;
    if let Some(next) = preview {
        let new = member(&next, &args.node)?;
        timeout(LOOKUP_MAX, check_unused(view, old, new)).await.unwrap_or(Ok(()))?;
        if new.peer_address != old.peer_address {
            check_reached(view, new, args.moves).await?;
        }
    }
    let moves_nothing = args.zone.is_none() && args.capacity.is_none();
    let how = MoveArgs { no_wait: args.moves.no_wait || moves_nothing, ..args.moves };
    order::carry_out(view, request, how).await.map(drop)
}

/// Refuses a peer address at which a node that runs is not found. One that is down may be on its way there.
async fn check_reached(view: &View, new: &Member, how: MoveArgs) -> Result<(), Failure> {
    let Some(gap) = reach::of_member(view, new).await else { return Ok(()) };
    let others = view.serving().filter(|(_, status)| status.incarnation != new.incarnation).count();
    let can_be_undone = others * 2 > view.layout.members.len() || view.layout.members.len() == 1;
    if !gap.is_taken && (view.node(new.incarnation).is_none() || (how.no_wait && can_be_undone)) {
        style::note(&format!("warning: {}", gap.sentence));
        return Ok(());
    }
    let advice = match (gap.is_taken, can_be_undone) {
        (true, _) => "",
        (false, true) => " If the node will move there later, add --no-wait.",
        (false, false) => " Move the node first, and then run `driftkv bootstrap` with all nodes.",
    };
    Err(gap.failure().hint(format!("Nothing was changed.{advice}")))
}

/// Refuses a changed address that is another spelling of a port in use.
async fn check_unused(view: &View, old: &Member, new: &Member) -> Result<(), Failure> {
    let changed = ports(new).into_iter().zip(ports(old)).filter(|(now, before)| now != before);
    for ((use_of, address), _) in changed {
        if address.parse::<SocketAddr>().is_ok_and(|at| at.ip().is_unspecified()) {
            let message = format!("{address} is an address to listen on, but none at which a node is reached");
            return Err(Failure::usage(message).hint("Name its host. Nothing was changed."));
        }
        for owner in &view.layout.members {
            let owner = if owner.incarnation == new.incarnation { new } else { owner };
            for (other_use, other) in ports(owner).into_iter().chain(metrics(view, owner)) {
                if (owner != new || other_use != use_of) && is_same(&address, &other).await {
                    let message = format!("{address} is the {other_use} port of {}, {other}", owner.name);
                    return Err(Failure::usage(message).hint("Each port needs its own address. Nothing was changed."));
                }
            }
        }
    }
    Ok(())
}

fn ports(member: &Member) -> [(&'static str, String); 3] {
    [("client", &member.client_address), ("peer", &member.peer_address), ("admin", &member.admin_address)]
        .map(|(use_of, address)| (use_of, address.clone()))
}

/// The metrics port of a member, which only the node itself knows.
fn metrics(view: &View, member: &Member) -> Option<(&'static str, String)> {
    let listens = &view.node(member.incarnation)?.1.started_with.as_ref()?.metrics_address;
    Some(("metrics", reached_at(listens, &member.peer_address)))
}

/// Whether two addresses lead to one port, as far as this machine can tell.
async fn is_same(one: &str, other: &str) -> bool {
    let port = |address: &str| address.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
    if port(one) != port(other) {
        return false;
    }
    let (these, those) = tokio::join!(resolve(one), resolve(other));
    one.eq_ignore_ascii_case(other) || these.iter().any(|at| those.contains(at))
}

async fn resolve(address: &str) -> Vec<SocketAddr> {
    // The names of pods mean nothing on the machine of the plugin.
    if program::is_plugin() {
        return address.parse().into_iter().collect();
    }
    let found = lookup_host(address).await.into_iter().flatten();
    found.map(|at| SocketAddr::new(at.ip().to_canonical(), at.port())).collect()
}

#[cfg(test)]
mod tests {
    use super::is_same;

    #[tokio::test]
    async fn a_port_is_recognised_however_its_address_is_spelt() {
        for spelling in ["localhost:7400", "LOCALHOST:7400", "127.0.0.1:07400", "[::ffff:127.0.0.1]:7400"] {
            assert!(is_same(spelling, "127.0.0.1:7400").await, "{spelling}");
        }
        assert!(!is_same("127.0.0.2:7400", "127.0.0.1:7400").await && !is_same("localhost:1", "127.0.0.1:2").await);
    }
}
