//! A new member remembers nothing of the others. After a few replacements, such members could be a majority,
//! and would let a disk pass that was rolled back. So a *newcomer* first takes over what the others remember.
//!
//! Invariant: a newcomer vouches for a disk only once it has the memories of half of the other members, of
//! which the owner of that disk is none. If too many are newcomers themselves, it needs those of all.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::RollbackFence;
use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};
use crate::base::store::{Space, Store, StoreError};
use crate::shared::Shared;
use crate::shared::message::{Message, Move, Seen};
use crate::shared::outbox::Release;

const NEWCOMER: &[u8] = b"novice";

/// The members that have given their memories, and whether these were whole.
#[derive(Debug, Default)]
pub(super) struct Newcomer(BTreeMap<Incarnation, bool>);

impl Newcomer {
    pub(super) fn open(store: &dyn Store) -> Result<Option<Newcomer>, StoreError> {
        Ok(store.get(Space::Meta, NEWCOMER)?.map(|_| Newcomer::default()))
    }
}

impl RollbackFence {
    /// This node joins a cluster that has a past.
    pub(crate) fn become_newcomer(&mut self, store: &mut dyn Store) {
        if planted(Bug::NewcomerVouches) {
            return;
        }
        store.put(Space::Meta, Bytes::from_static(NEWCOMER), Bytes::from_static(&[1]));
        self.newcomer = Some(Newcomer::default());
    }

    pub(super) fn ask_for_memories(&self, shared: &mut Shared) {
        if self.newcomer.is_some() {
            for member in shared.other_members() {
                shared.outbox.send(Release::Now, member, Message::Move(Move::MemoryAsk));
            }
        }
    }

    pub(crate) fn give_memories(&self, shared: &mut Shared, to: Incarnation) {
        let (seen, is_whole) = (shared.peers.memories(), self.newcomer.is_none());
        shared.outbox.send(Release::Now, to, Message::Move(Move::MemoryGive { seen, is_whole }));
    }

    pub(crate) fn on_memories(
        &mut self,
        store: &mut dyn Store,
        shared: &mut Shared,
        from: Incarnation,
        seen: Vec<(Incarnation, Seen)>,
        is_whole: bool,
    ) {
        let Some(Newcomer(sources)) = &mut self.newcomer else { return };
        sources.insert(from, is_whole);
        seen.into_iter().for_each(|(node, seen)| shared.peers.inherit(store, node, seen));
        if shared.other_members().into_iter().all(|member| self.may_vouch_for(shared, member)) {
            store.delete(Space::Meta, Bytes::from_static(NEWCOMER));
            self.newcomer = None;
        }
    }

    /// Whether this newcomer has yet to hear the memories of a member that it reaches.
    pub(crate) fn awaits_memories(&self, shared: &Shared) -> bool {
        let Some(Newcomer(sources)) = &self.newcomer else { return false };
        shared.other_members().iter().any(|member| shared.peers.is_reachable(*member) && !sources.contains_key(member))
    }

    /// Whether this node knows enough to say that the disk of `asker` lacks nothing.
    pub(super) fn may_vouch_for(&self, shared: &Shared, asker: Incarnation) -> bool {
        let Some(Newcomer(sources)) = &self.newcomer else { return shared.layout.is_some() };
        let mut others = shared.other_members();
        others.retain(|member| *member != asker);
        let whole = others.iter().filter(|member| sources.get(member) == Some(&true)).count();
        whole * 2 >= others.len() || others.iter().all(|member| sources.contains_key(member))
    }
}
