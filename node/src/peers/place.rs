//! Whether this node runs where its peers look for it. If it does not, it may be a copy of a disk, and its
//! layout then names the addresses of the original cluster. See `docs/design.md`, Copies.
//!
//! Invariants: a node that starts as a member dials no peer before it has called its own address, or was
//! called there. A displaced node dials none until a person declares that it has moved.
//! Not here: how peers ignore a copy that dials all the same (`driftkv_core`).

use std::sync::Arc;
use std::time::Duration;

use driftkv_core::id::Incarnation;
use driftkv_core::layout::Layout;
use driftkv_proto::v1::{Displacement, Handshake};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::Identity;
use super::link::process_at;
use crate::config::Config;

/// The pause between two calls to the node's own address.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// What a node knows of the address of its member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Finding {
    /// It has not called that address yet.
    Pending,
    /// Nobody answers there, but nothing says that this node is somewhere else. The name of a new pod may
    /// still lead to the old one.
    Unconfirmed,
    /// Nobody answers there, and this node runs at another address.
    Elsewhere,
    /// Another process of this incarnation answers there.
    Copy,
    /// It is this node's own, or need not be.
    #[default]
    Home,
}

/// Where this node is, compared with where its data says that it is.
#[derive(Debug, Default)]
pub struct Place {
    finding: watch::Sender<Finding>,
    /// The peer address of this member in the layout that it started with, and the version of that layout.
    member_address: String,
    layout_version: u64,
    /// Whether the flags name another address.
    is_contradicted: bool,
    /// Whether it started as the only member, which serves at any address.
    was_alone: bool,
}

impl Place {
    /// The place of a node that starts with `layout`. Only a member that has peers can disturb anybody.
    pub fn of(layout: Option<&Layout>, me: Incarnation, config: &Config) -> Place {
        let Some(layout) = layout else { return Place::default() };
        let Some(member) = layout.member(me) else { return Place::default() };
        let was_alone = layout.members.len() == 1;
        let listens = (!config.listen_peer.ip().is_unspecified()).then(|| config.listen_peer.to_string());
        Place {
            finding: watch::Sender::new(if was_alone { Finding::Home } else { Finding::Pending }),
            was_alone,
            member_address: member.peer_address.clone(),
            layout_version: layout.version,
            is_contradicted: config.advertise_peer.clone().or(listens).is_some_and(|now| now != member.peer_address),
        }
    }

    /// Whether this node is a copy or has moved, and so dials nobody.
    pub fn is_displaced(&self) -> bool {
        matches!(*self.finding.borrow(), Finding::Elsewhere | Finding::Copy)
    }

    /// The same with its reason, for the status.
    pub fn displacement(&self) -> Option<Displacement> {
        let is_original_running = *self.finding.borrow() == Finding::Copy;
        self.is_displaced().then(|| Displacement { member_address: self.member_address.clone(), is_original_running })
    }

    /// Waits until this node may dial its peers.
    pub(super) async fn allows_dialling(&self) {
        let mut findings = self.finding.subscribe();
        // The sender is a field of `self`, so the wait cannot fail.
        let _ = findings.wait_for(|finding| matches!(finding, Finding::Unconfirmed | Finding::Home)).await;
    }

    /// Notes that a peer has called. That proves the address if the peer has it from a layout. One that was
    /// only told of a move proves nothing, because this node may not have been told yet.
    pub fn note_call(&self, theirs: &Handshake) {
        let is_as_known = theirs.dialled.is_empty() || theirs.dialled == self.member_address;
        if is_as_known || theirs.layout_version > self.layout_version {
            self.finding.send_replace(Finding::Home);
        }
    }

    /// Notes a finding, unless the node is at home by now. Returns whether it is new.
    fn note(&self, new: Finding) -> bool {
        self.finding.send_if_modified(|old| *old != Finding::Home && std::mem::replace(old, new) != new)
    }
}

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
