//! A new member remembers nothing of the others. After a few replacements, such members could be a majority,
//! and would let a disk pass that was rolled back. So a *novice* first takes over what the others remember.
//!
//! Invariant: a novice vouches for a disk only once it has the memories of half of the other members, of
//! which the owner of that disk is none. If too many are novices themselves, it needs those of all.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::RollbackFence;
use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};
use crate::base::store::{Space, Store, StoreError};
use crate::shared::Shared;
use crate::shared::message::{Message, Move, Seen};
use crate::shared::outbox::Hold;

const NOVICE: &[u8] = b"novice";

/// The members that have given their memories, and whether these were whole.
#[derive(Debug, Default)]
pub(super) struct Novice(BTreeMap<Incarnation, bool>);

impl Novice {
    pub(super) fn open(store: &dyn Store) -> Result<Option<Novice>, StoreError> {
        Ok(store.get(Space::Meta, NOVICE)?.map(|_| Novice::default()))
    }
}

impl RollbackFence {
    /// This node joins a cluster that has a past.
    pub(crate) fn become_novice(&mut self, store: &mut dyn Store) {
        if planted(Bug::NoviceVouches) {
            return;
        }
        store.put(Space::Meta, Bytes::from_static(NOVICE), Bytes::from_static(&[1]));
        self.novice = Some(Novice::default());
    }

    pub(super) fn ask_for_memories(&self, shared: &mut Shared) {
        if self.novice.is_some() {
            for member in shared.other_members() {
                shared.outbox.send(Hold::Now, member, Message::Move(Move::MemoryAsk));
            }
        }
    }

    pub(crate) fn give_memories(&self, shared: &mut Shared, to: Incarnation) {
        let (seen, is_whole) = (shared.peers.memories(), self.novice.is_none());
        shared.outbox.send(Hold::Now, to, Message::Move(Move::MemoryGive { seen, is_whole }));
    }

    pub(crate) fn on_memories(
        &mut self,
        store: &mut dyn Store,
        shared: &mut Shared,
        from: Incarnation,
        seen: Vec<(Incarnation, Seen)>,
        is_whole: bool,
    ) {
        let Some(Novice(teachers)) = &mut self.novice else { return };
        teachers.insert(from, is_whole);
        seen.into_iter().for_each(|(node, seen)| shared.peers.inherit(store, node, seen));
        if shared.other_members().into_iter().all(|member| self.may_vouch_for(shared, member)) {
            store.delete(Space::Meta, Bytes::from_static(NOVICE));
            self.novice = None;
        }
    }

    /// Whether this novice has yet to hear the memories of a member that it reaches.
    pub(crate) fn awaits_memories(&self, shared: &Shared) -> bool {
        let Some(Novice(teachers)) = &self.novice else { return false };
        shared.other_members().iter().any(|member| shared.peers.is_reachable(*member) && !teachers.contains_key(member))
    }

    /// Whether this node knows enough to say that the disk of `asker` lacks nothing.
    pub(super) fn may_vouch_for(&self, shared: &Shared, asker: Incarnation) -> bool {
        let Some(Novice(teachers)) = &self.novice else { return shared.layout.is_some() };
        let mut others = shared.other_members();
        others.retain(|member| *member != asker);
        let whole = others.iter().filter(|member| teachers.get(member) == Some(&true)).count();
        whole * 2 >= others.len() || others.iter().all(|member| teachers.contains_key(member))
    }
}
