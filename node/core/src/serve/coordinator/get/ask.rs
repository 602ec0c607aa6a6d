//! Whom a read asks, and with which messages. These are made from what the read holds, so that it can
//! send them again.
//!
//! A client's get asks R owners and keeps the others in reserve. It asks the next one after a refusal, a
//! lost link or a short silence, and all of them when answers differ. So does the read of an update, and of a
//! put whose last write wins. The read of a watch asks all, because each must note its interest.
//!
//! Invariant: while a get has a reserve, at least R owners have answered or may still answer in time. So
//! it never runs out of nodes to wait for before it has asked every owner.

use bytes::Bytes;

use super::{FetchOp, Phase, Reader, Role};
use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::node::Node;
use crate::serve::coordinator::last_hopes;
use crate::serve::hedge::Hedge;
use crate::serve::replica::applied_here;
use crate::shared::Shared;
use crate::shared::message::{Fetch, Message, Purpose, Replicate};
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;

impl FetchOp {
    /// Whether a read whose owners are all reachable may begin with R of them. It must have the time to ask
    /// the others one by one, and to hear the last.
    pub(super) fn may_ask_few(&self, shared: &Shared, hedge: &Hedge) -> bool {
        let hedges_ms = hedge.delay_ms() * u64::from(shared.settings.cluster.replication_factor);
        let may_miss_some = match &self.reader {
            Reader::Client { is_monotonic, .. } => {
                !is_monotonic && (!self.is_watched() || planted(Bug::InterestAtAskedOnly))
            }
            Reader::Reclaim(_) => false,
            // These two always read, so it must be cheap. A retry looks for its first attempt everywhere.
            Reader::Put(start) => {
                (start.put.write.is_timed() || self.key.has_items())
                    && !start.put.is_retry
                    && start.role == Role::Primary
            }
        };
        may_miss_some
            && !shared.settings.gets_ask_all
            && shared.moving(self.partition).is_empty()
            && shared.now().plus(hedges_ms) < self.deadline
    }
}

impl Node {
    /// Asks up to `count` owners of the reserve. One that has gone away meanwhile gets a stand-in, and
    /// does not count.
    pub(super) fn ask_reserve(
        &mut self,
        store: &dyn Store,
        op: &mut FetchOp,
        id: u64,
        mut count: usize,
    ) -> Result<(), StoreError> {
        op.renew_vector(store, &self.shared);
        while count > 0
            && let Some(owner) = op.reserve.take(self.shared.now().plus(self.hedge.delay_ms()))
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
        self.shared.outbox.send(Release::Now, to, self.question_of(op, id, stands_for));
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
        let is_strict = op.is_monotonic() || (op.damage.was_met() && !planted(Bug::StandInHidesDamage));
        if !self.shared.is_sloppy() || is_strict || !matches!(op.phase, Phase::Asking) {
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
        for owner in last_hopes(&self.shared, self.shared.primaries(op.partition), &op.quorum, &op.waiting, idle) {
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
            is_first_attempt: matches!(&op.reader, Reader::Put(start) if !start.put.is_retry),
            remaining_ms: self.shared.remaining(op.deadline),
            as_fallback: stands_for.is_some(),
            is_watched: op.is_watched(),
            wanted: op.wanted(),
        })
    }

    /// The request of this read that `to` has not answered.
    pub(crate) fn pending_fetch(&self, id: u64, to: Incarnation) -> Option<Message> {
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

    /// Counts what this node holds.
    pub(super) fn show_local(
        &mut self,
        store: &dyn Store,
        op: &mut FetchOp,
        stands_for: Option<Incarnation>,
    ) -> Result<(), StoreError> {
        let paged = op.own_paged(store, &mut self.shared)?.transpose();
        let local = match paged.map_or_else(|| self.read_local(store, &op.key), Ok)? {
            Ok(local) => local,
            Err(entry) => {
                self.healing.prioritize(entry.id);
                op.meet_damage(&self.shared, self.shared.me());
                return Ok(());
            }
        };
        let (state, me) = (local.record.state, self.shared.me());
        if let Some(request) = op.request {
            op.evidence.puts.extend(applied_here(store, &self.shared, &self.covered, &op.key, &state, request)?);
        }
        op.count(me, stands_for, local.hash);
        if stands_for.is_none() {
            // Questions that are under way have named the hash from before the healing.
            op.known_hash = if op.damage.was_met() { op.known_hash } else { local.hash };
            op.shown.insert(me, local.hash);
        }
        op.is_local_shown = true;
        op.gate = None;
        op.fallbacks.retain(|node| *node != me);
        op.fold.merge(&state);
        Ok(())
    }

    /// The owner `from` cannot read its record.
    pub(crate) fn on_fetch_damaged(
        &mut self,
        store: &mut dyn Store,
        id: u64,
        from: Incarnation,
    ) -> Result<(), StoreError> {
        let is_asking = |op: &&mut Box<FetchOp>| matches!(op.phase, Phase::Asking) && op.waiting.waits_for(from);
        if let Some(op) = self.fetches.get_mut(&id).filter(is_asking) {
            op.meet_damage(&self.shared, from);
            self.widen_fetch(store, id, usize::MAX)?;
        }
        self.replace_in_fetch(store, id, from, true)
    }

    /// Asks the owners whose records were damaged again, if it is time.
    pub(super) fn ask_damaged(&mut self, store: &dyn Store, id: u64) -> Result<(), StoreError> {
        let now = self.shared.now();
        let is_due = self.fetches.get(&id).and_then(|op| op.damage_due()).is_some_and(|at| at <= now);
        let Some(mut op) = is_due.then(|| self.fetches.remove(&id)).flatten() else { return Ok(()) };
        for owner in op.damage.owners.clone() {
            if owner == self.shared.me() {
                self.shared.opened_in_batch(Owner::Fetch.op(id));
                self.show_local(store, &mut op, None)?;
            } else if self.shared.peers.is_reachable(owner) {
                self.ask(&mut op, id, owner, None);
            } else {
                op.damage.note(&self.shared, owner, op.deadline);
            }
        }
        self.fetches.insert(id, op);
        Ok(())
    }
}
