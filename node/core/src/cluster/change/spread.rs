//! How a layout that was chosen reaches the disks of all members.
//!
//! - The operator is told that the change is done when a majority of the members has the new layout on
//!   disk. If the only node that knows it could die before that, the others might be stuck.
//! - Whoever shows an older version gets the newest one.
//!
//! Not here: how it was chosen (`change`).

use std::collections::BTreeSet;

use super::{Change, LayoutChanges, RECORD, SPREAD_MS, Step};
use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};
use crate::base::store::{Space, Store};
use crate::cluster::fence;
use crate::placement::layout::Layout;
use crate::shared::Shared;
use crate::shared::effect::AdminReply;
use crate::shared::message::Message;
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;

use bytes::Bytes;

impl LayoutChanges {
    /// The node adopts the layout `version` in the open batch, so the votes on it are over.
    pub(crate) fn begin_adoption(&mut self, store: &mut dyn Store, shared: &mut Shared, version: u64) {
        (self.acceptor, self.latency) = Default::default();
        if version > 1 {
            store.delete(Space::Meta, Bytes::from_static(RECORD));
        }
        let op = shared.outbox.new_op(Owner::Change);
        shared.opened_in_batch(op);
        self.adopting = Some(op.number);
    }

    /// The node goes by the new layout. A change that is under way spreads it from now on.
    pub(crate) fn end_adoption(&mut self, shared: &mut Shared) {
        if planted(Bug::VersionNamedEarly) {
            self.layout_is_durable(shared);
        }
        if let Some(change) = &mut self.change {
            (change.step, change.at) = (Step::Spreading(BTreeSet::new()), shared.now().plus(SPREAD_MS));
        }
    }

    /// From now on, every message names the new version.
    pub(super) fn layout_is_durable(&mut self, shared: &mut Shared) {
        let Some(version) = shared.layout.as_ref().map(|layout| layout.version) else { return };
        shared.outbox.layout_version = version;
        for giver in std::mem::take(&mut self.givers) {
            shared.outbox.send(Release::Now, giver, Message::LayoutHave);
        }
        let me = shared.me();
        self.note_adopted(shared, me, version);
        self.spread(shared);
    }

    /// Sends the chosen layout to everybody who may not have it.
    pub(super) fn spread(&mut self, shared: &mut Shared) {
        let at = shared.now().plus(SPREAD_MS);
        let Some(Change { step: Step::Spreading(adopted), at: next, .. }) = &mut self.change else { return };
        *next = at;
        let adopted = adopted.clone();
        let just_left =
            shared.layout.iter().flat_map(|layout| layout.former.iter().filter(|f| f.version == layout.version));
        let all: Vec<Incarnation> = just_left.map(|former| former.incarnation).chain(shared.other_members()).collect();
        let me = shared.me();
        all.into_iter().filter(|to| *to != me && !adopted.contains(to)).for_each(|to| shared.give_layout(to));
    }

    /// Notes which layout a member has on disk. Gives it the newest one if it has missed that.
    pub(crate) fn compare_layouts(&mut self, shared: &mut Shared, from: Incarnation, version: u64) {
        let mine = shared.outbox.layout_version;
        if version == mine && self.change.is_none() {
            return;
        }
        self.note_adopted(shared, from, version);
        if version > 0 && version < mine && shared.peers.may_be_notified(from, shared.now(), SPREAD_MS) {
            shared.give_layout(from);
        }
    }

    /// Ends the change once a majority of the members has the chosen layout on disk.
    fn note_adopted(&mut self, shared: &mut Shared, member: Incarnation, version: u64) {
        let Some(layout) = &shared.layout else { return };
        let Some(Change { step: Step::Spreading(adopted), proposal, is_new, again, .. }) = &mut self.change else {
            return;
        };
        if version < layout.version || layout.member(member).is_none() {
            return;
        }
        adopted.insert(member);
        let is_done = adopted.len() > layout.members.len() / 2 || planted(Bug::DoneTooEarly);
        if is_done {
            let (version, hash, is_new) = (layout.version, layout.hash(), *is_new);
            let has_won =
                hash == proposal.hash() || (layout.decided == proposal.decided && layout.decides_like(proposal));
            // A step of a move is no reason to give up.
            if let Some(ask) = again.take_if(|_| !has_won && layout.decided < proposal.version) {
                self.change = None;
                return self.waiting.push_front(ask);
            }
            self.end_change(
                shared,
                if has_won { AdminReply::Proposed { version, hash, is_new } } else { AdminReply::Outrun { version } },
            );
        }
    }

    /// Returns the layout that `from` gave if the node must adopt it. It must be newer, and either
    /// `from` is a member already, or the new layout names this node.
    pub(crate) fn on_give(
        &mut self,
        store: &mut dyn Store,
        shared: &mut Shared,
        from: Incarnation,
        layout: Layout,
    ) -> Option<Layout> {
        let mine = shared.layout.as_ref()?;
        if layout.cluster_id != mine.cluster_id {
            return None;
        }
        if layout.version > mine.version {
            let names_me = layout.member(shared.me()).is_some() || layout.former(shared.me()).is_some();
            if mine.member(from).is_some() || names_me {
                self.givers.insert(from);
                return Some(layout);
            }
        } else if layout.version > 1 && layout.version == mine.version && layout.hash() != mine.hash() {
            let (version, ours, theirs) = (mine.version, mine.hash(), layout.hash());
            fence::halt(
                store,
                shared,
                format!(
                    "there are two layouts with version {version}: {from} has {theirs:032x}, this node has {ours:032x}. \
                     The disk of a node must have been set back to an earlier state. Keep the nodes of one layout running, \
                     and none of the other"
                ),
            );
        } else if self.adopting.is_some() {
            self.givers.insert(from);
        } else {
            shared.outbox.send(Release::Now, from, Message::LayoutHave);
        }
        None
    }
}
