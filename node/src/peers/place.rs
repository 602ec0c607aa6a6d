//! Whether this node runs where its peers look for it. If it does not, it may be a copy of a disk, and its
//! layout then names the addresses of the original cluster. See `docs/design.md`, Copies.
//!
//! Invariants: a node that starts as a member dials no peer before it has called its own address, or was
//! called there. A displaced node dials none until a person declares that it has moved.
//! Not here: the calls (`relocation`), and how peers ignore a copy that dials all the same (`driftkv_core`).

use driftkv_core::id::Incarnation;
use driftkv_core::layout::Layout;
use driftkv_proto::v1::{Displacement, Handshake};
use tokio::sync::watch;

use crate::config::Config;

/// What a node knows of the address of its member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Finding {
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
    pub(super) finding: watch::Sender<Finding>,
    /// The peer address of this member in the layout that it started with, and the version of that layout.
    pub(super) member_address: String,
    layout_version: u64,
    /// Whether the flags name another address.
    pub(super) is_contradicted: bool,
    /// Whether it started as the only member, which serves at any address.
    pub(super) was_alone: bool,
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
    pub async fn allows_dialling(&self) {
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
    pub(super) fn note(&self, new: Finding) -> bool {
        self.finding.send_if_modified(|old| *old != Finding::Home && std::mem::replace(old, new) != new)
    }
}
