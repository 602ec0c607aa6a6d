//! Whom a read asks, and with which messages. These are made from what the read holds, so that it can
//! send them again.
//!
//! A client's get asks R owners and keeps the others in reserve. It asks the next one after a refusal, a
//! lost link or a short silence, and all of them when answers differ. So does the read of an update, and of a
//! put whose last write wins.
//!
//! Invariant: while a get has a reserve, at least R owners have answered or may still answer in time. So
//! it never runs out of nodes to wait for before it has asked every owner.

use bytes::Bytes;

use super::reserve::HEDGE_MS;
use super::{FetchOp, Phase, Reader, Role};
use crate::base::id::Incarnation;
use crate::base::store::{Store, StoreError};
use crate::node::Node;
use crate::shared::message::{Fetch, Message, Purpose, Replicate};
use crate::shared::operation::Owner;
use crate::shared::outbox::Hold;

impl Node {
    /// Whether a read whose owners are all reachable may begin with R of them. It must have the time to ask
    /// the others one by one, and to hear the last.
    pub(super) fn may_ask_few(&self, op: &FetchOp) -> bool {
        let hedges_ms = HEDGE_MS * u64::from(self.shared.settings.cluster.replication_factor);
        let may_miss_some = match &op.reader {
            Reader::Client { is_monotonic, .. } => !is_monotonic,
            // These two always read, so it must be cheap. A retry looks for its first attempt everywhere.
            Reader::Put(start) => {
                (start.put.is_timed || op.key.is_map()) && !start.put.is_retry && start.role == Role::Primary
            }
        };
        may_miss_some
            && !self.shared.settings.gets_ask_all
            && self.shared.moving(op.partition).is_empty()
            && self.shared.now().plus(hedges_ms) < op.deadline
    }

    /// Asks up to `count` owners of the reserve. One that has gone away meanwhile gets a stand-in, and
    /// does not count.
    pub(super) fn ask_reserve(
        &mut self,
        store: &dyn Store,
        op: &mut FetchOp,
        id: u64,
        mut count: usize,
    ) -> Result<(), StoreError> {
        while count > 0
            && let Some(owner) = op.reserve.take(self.shared.now())
        {
            if self.shared.peers.is_reachable(owner) {
                self.ask(op, id, owner, None);
                count -= 1;
            } else {
                self.ask_other(store, op, id, owner)?;
            }
        }
        Ok(())
    }

    /// Lets a read that is under way ask up to `count` more owners.
    pub(super) fn widen_fetch(&mut self, store: &dyn Store, id: u64, count: usize) -> Result<(), StoreError> {
        let Some(mut op) = self.fetches.remove(&id) else { return Ok(()) };
        self.ask_reserve(store, &mut op, id, count)?;
        self.fetches.insert(id, op);
        Ok(())
    }

    pub(super) fn ask(&mut self, op: &mut FetchOp, id: u64, to: Incarnation, stands_for: Option<Incarnation>) {
        op.waiting.ask(to, self.shared.now(), stands_for);
        self.shared.outbox.send(Hold::Now, to, self.question_of(op, id, stands_for));
    }

    /// Asks the next live fallback in place of `owner`, which does not answer. Does nothing if
    /// fallbacks do not count in this read.
    pub(super) fn ask_other(
        &mut self,
        store: &dyn Store,
        op: &mut FetchOp,
        id: u64,
        owner: Incarnation,
    ) -> Result<(), StoreError> {
        if !self.shared.is_sloppy() || op.is_monotonic() || !matches!(op.phase, Phase::Asking) {
            return Ok(());
        }
        while let Some(node) = op.fallbacks.pop_front() {
            if node == self.shared.me() {
                self.shared.opened_in_batch(Owner::Fetch.op(id));
                return self.show_local(store, op, Some(owner));
            }
            if self.shared.peers.is_reachable(node) {
                self.ask(op, id, node, Some(owner));
                return Ok(());
            }
        }
        Ok(())
    }

    /// Asks owners that are suspected, if the read needs them. They count as late from the start, so
    /// stand-ins do not wait for them.
    pub(super) fn read_last_hopes(&mut self, op: &mut FetchOp, id: u64) {
        if !matches!(op.phase, Phase::Asking) || self.shared.now() >= op.deadline {
            return;
        }
        let idle = op.idle.iter().map(|(node, owner)| (*node, Some(*owner)));
        for owner in self.last_hopes(self.shared.primaries(op.partition), &op.quorum, &op.waiting, idle) {
            self.ask(op, id, owner, None);
            op.waiting.replace(owner, false);
        }
    }

    fn question_of(&self, op: &FetchOp, id: u64, stands_for: Option<Incarnation>) -> Message {
        Message::Fetch(Fetch {
            op: id,
            key: op.key.clone(),
            known_hash: op.known_hash,
            request: op.request,
            remaining_ms: self.shared.remaining(op.deadline),
            as_fallback: stands_for.is_some(),
        })
    }

    /// The request of this read that `to` has not answered.
    pub(crate) fn open_fetch(&self, id: u64, to: Incarnation) -> Option<Message> {
        let op = self.fetches.get(&id)?;
        let asked = op.waiting.asked(to)?;
        if !matches!(op.phase, Phase::Repairing { .. }) || !op.shown.contains_key(&to) {
            return Some(self.question_of(op, id, asked.stands_for));
        }
        Some(Message::Replicate(Replicate {
            op: id,
            key: op.key.clone(),
            state: op.fold.encode(),
            hint_for: None,
            remaining_ms: self.shared.remaining(op.deadline),
            purpose: Purpose::Repair,
            applied: Bytes::new(),
        }))
    }
}
