//! How a layout that was chosen reaches the disks of all members.
//!
//! - The operator is told that the change is done when a majority of the members has the new layout on
//!   disk. If the only node that knows it could die before that, the others might be stuck.
//! - Whoever shows an older version gets the newest one.
//!
//! Not here: how it was chosen (`change`).

use std::collections::BTreeSet;

use super::{Acceptor, Change, RECORD, SPREAD_MS, Step};
use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};
use crate::base::store::{Space, Store, StoreError};
use crate::cluster::{backup, fence};
use crate::node::Node;
use crate::placement::layout::Layout;
use crate::shared::effect::{AdminReply, Event};
use crate::shared::message::Message;
use crate::shared::operation::Owner;
use crate::shared::outbox::Hold;

use bytes::Bytes;

impl Node {
    /// Takes a layout that was chosen, in the open batch. Whoever gave it hears of it after the sync.
    pub(crate) fn adopt(&mut self, store: &mut dyn Store, layout: Layout) -> Result<(), StoreError> {
        self.chain.acceptor = Acceptor::default();
        if layout.version > 1 {
            store.delete(Space::Meta, Bytes::from_static(RECORD));
        }
        self.save_layout(store, &layout)?;
        self.shared.outbox.observe(Event::LayoutAdopted(layout.version));
        let op = self.shared.outbox.new_op(Owner::Change);
        self.shared.opened_in_batch(op);
        self.chain.adopting = Some(op.number);
        if self.shared.layout.is_none() && layout.version > 1 {
            self.fence.become_novice(store);
        }
        if self.shared.restoring().is_some() {
            backup::set_hold(store, &mut self.shared, None);
            self.forget_mark(store);
            fence::forget_halt(store, &mut self.shared);
        }
        let before = self.use_layout(layout);
        self.follow_layout(store, before.as_ref())?;
        if planted(Bug::VersionNamedEarly) {
            self.layout_is_durable();
        }
        if let Some(change) = &mut self.chain.change {
            change.step = Step::Spreading(BTreeSet::new());
        }
        Ok(())
    }

    /// From now on, every message names the new version.
    pub(super) fn layout_is_durable(&mut self) {
        let Some(version) = self.shared.layout.as_ref().map(|layout| layout.version) else { return };
        self.shared.outbox.layout_version = version;
        for giver in std::mem::take(&mut self.chain.givers) {
            self.shared.outbox.send(Hold::Now, giver, Message::LayoutHave);
        }
        let me = self.shared.me();
        self.note_adopted(me, version);
        self.spread();
    }

    /// Sends the chosen layout to everybody who may not have it.
    pub(super) fn spread(&mut self) {
        let at = self.shared.now().plus(SPREAD_MS);
        let Some(Change { step: Step::Spreading(adopted), at: next, .. }) = &mut self.chain.change else { return };
        *next = at;
        let adopted = adopted.clone();
        let just_left =
            self.shared.layout.iter().flat_map(|layout| layout.former.iter().filter(|f| f.version == layout.version));
        let all: Vec<Incarnation> =
            just_left.map(|former| former.incarnation).chain(self.shared.other_members()).collect();
        let me = self.shared.me();
        all.into_iter().filter(|to| *to != me && !adopted.contains(to)).for_each(|to| self.shared.give_layout(to));
    }

    /// Notes which layout a member has on disk. Gives it the newest one if it has missed that.
    pub(crate) fn compare_layouts(&mut self, from: Incarnation, version: u64) {
        let mine = self.shared.outbox.layout_version;
        if version == mine && self.chain.change.is_none() {
            return;
        }
        self.note_adopted(from, version);
        if version > 0 && version < mine && self.shared.peers.may_be_told(from, self.shared.now(), SPREAD_MS) {
            self.shared.give_layout(from);
        }
    }

    /// Ends the change once a majority of the members has the chosen layout on disk.
    fn note_adopted(&mut self, member: Incarnation, version: u64) {
        let Some(layout) = &self.shared.layout else { return };
        let Some(Change { step: Step::Spreading(adopted), wish, is_new, again, .. }) = &mut self.chain.change else {
            return;
        };
        if version < layout.version || layout.member(member).is_none() {
            return;
        }
        adopted.insert(member);
        let is_done = adopted.len() > layout.members.len() / 2 || planted(Bug::DoneTooEarly);
        if is_done {
            let (version, hash, is_new) = (layout.version, layout.hash(), *is_new);
            let has_won = hash == wish.hash() || (layout.decided == wish.decided && layout.decides_like(wish));
            // A step of a move is no reason to give up.
            if let Some(ask) = again.take_if(|_| !has_won && layout.decided < wish.version) {
                self.chain.change = None;
                return self.chain.waiting.push_front(ask);
            }
            self.end_change(if has_won {
                AdminReply::Proposed { version, hash, is_new }
            } else {
                AdminReply::Outrun { version }
            });
        }
    }

    /// Takes the layout that `from` gave, if it is newer. It must name one of the two to the other:
    /// `from` is a member already, or the new layout names this node.
    pub(crate) fn take_newer(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        layout: Layout,
    ) -> Result<(), StoreError> {
        let Some(mine) = &self.shared.layout else { return Ok(()) };
        if layout.cluster_id != mine.cluster_id {
            return Ok(());
        }
        if layout.version > mine.version {
            let names_me = layout.member(self.shared.me()).is_some() || layout.former(self.shared.me()).is_some();
            if mine.member(from).is_some() || names_me {
                self.chain.givers.insert(from);
                self.adopt(store, layout)?;
            }
        } else if layout.version > 1 && layout.version == mine.version && layout.hash() != mine.hash() {
            let (version, ours, theirs) = (mine.version, mine.hash(), layout.hash());
            fence::halt(
                store,
                &mut self.shared,
                format!(
                    "there are two layouts with version {version}: {from} has {theirs:032x}, this node has {ours:032x}. \
                     The disk of a node must have been set back to an earlier state. Keep the nodes of one layout running, \
                     and none of the other"
                ),
            );
        } else if self.chain.adopting.is_some() {
            self.chain.givers.insert(from);
        } else {
            self.shared.outbox.send(Hold::Now, from, Message::LayoutHave);
        }
        Ok(())
    }
}
