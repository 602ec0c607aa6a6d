//! Calls addresses to tell a member that has moved from a copy of its disk. See `docs/design.md`, Copies.
//! Not here: what this node knows of its own address, and when it may dial (`place`).

use std::sync::Arc;
use std::time::Duration;

use driftkv_core::id::Incarnation;
use driftkv_proto::v1::Displacement;
use tokio::task::JoinSet;

use super::identity::Identity;
use super::link::process_at;
use super::place::Finding;

/// The pause between two calls to the node's own address.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// Calls the node's own address until it is known to lead here, and says in the log if it does not.
pub async fn search(identity: Arc<Identity>) {
    let (place, address) = (&identity.place, &identity.place.member_address);
    while *place.finding.borrow() != Finding::Home {
        let finding = match process_at(&identity, identity.incarnation(), address).await {
            Some(process) if process == identity.process() => Finding::Home,
            Some(_) => Finding::Copy,
            None if place.is_contradicted || place.is_displaced() => Finding::Elsewhere,
            None => Finding::Unconfirmed,
        };
        if place.note(finding)
            && let Some(displacement) = place.displacement()
        {
            tracing::warn!("{}", displacement.advice("this node"));
        }
        tokio::time::sleep(SEARCH_INTERVAL).await;
    }
}

/// Refuses newcomers at a single member that is a copy or has moved. They would call it at the address in its
/// layout, and draw its original into the new layout.
pub async fn check_growth(identity: &Identity) -> Result<(), String> {
    let (place, me, address) = (&identity.place, identity.incarnation(), &identity.place.member_address);
    if !place.was_alone || identity.address(me).as_ref() != Some(address) {
        return Ok(());
    }
    let is_original_running = match process_at(identity, me, address).await {
        Some(process) if process != identity.process() => true,
        None if place.is_contradicted => false,
        _ => return Ok(()),
    };
    let advice = Displacement { member_address: address.clone(), is_original_running }.advice(&identity.name(me));
    Err(format!("no node can join, and nothing was changed: {advice}"))
}

/// Takes the word of a person that members have moved to these addresses. This node may be one of them.
///
/// Errors: another process still answers for one of them. Nothing has changed then.
pub async fn declare(identity: &Arc<Identity>, moves: Vec<(Incarnation, String)>) -> Result<(), String> {
    let checks = moves.iter().cloned().map(|(member, address)| check_move(Arc::clone(identity), member, address));
    checks.collect::<JoinSet<_>>().join_all().await.into_iter().collect::<Result<(), String>>()?;
    let has_moved = moves.iter().any(|(member, _)| *member == identity.incarnation());
    // Order: the addresses come first, because the node would otherwise dial the old ones.
    moves.into_iter().for_each(|(member, address)| identity.meet(member, address));
    if has_moved {
        identity.place.finding.send_replace(Finding::Home);
    }
    Ok(())
}

/// Refuses to look for `member` at `new` if one process of it answers there, and another where it has been.
pub(super) async fn check_move(identity: Arc<Identity>, member: Incarnation, new: String) -> Result<(), String> {
    let Some(old) = identity.address(member).filter(|old| *old != new) else { return Ok(()) };
    let (there, here) = tokio::join!(process_at(&identity, member, &old), process_at(&identity, member, &new));
    // This node may not reach itself under its new name yet.
    let here = if member == identity.incarnation() { Some(identity.process()) } else { here };
    if there.is_none() || here.is_none() || there == here {
        return Ok(());
    }
    let name = identity.name(member);
    Err(format!(
        "{name} still runs at {old}, so what runs at {new} is a copy of it. Nothing was changed. To use copies \
         beside their originals, start them with --restore NAME and run `driftkv restore`"
    ))
}
