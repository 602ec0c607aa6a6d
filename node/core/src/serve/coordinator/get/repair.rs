//! Sends the fold of a read to the primaries that showed less. An eventual read does this after its
//! answer, a monotonic read before it.
//! Follows Dynamo (SOSP 2007) 4.5 for read repair, and ABD (JACM 1995) for monotonic reads.
//!
//! A monotonic read needs answers from R primaries, and from a majority of them even if R is
//! smaller. Fallbacks do not count.
//!
//! Invariant: a majority of primaries holds the fold when a monotonic answer leaves. The next
//! monotonic read also asks a majority, so it meets at least one of these primaries and cannot
//! return less.

use bytes::Bytes;

use super::{Phase, Reader};
use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::node::Node;
use crate::serve::quorum::Quorum;
use crate::serve::replica::replica;
use crate::shared::effect::Event;
use crate::shared::message::{Message, Purpose, Replicate};
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;

impl Node {
    /// Fixes the fold, and makes sure that a majority of primaries holds it.
    pub(super) fn begin_monotonic(&mut self, store: &mut dyn Store, id: u64) -> Result<(), StoreError> {
        let Some(partition) = self.fetches.get(&id).map(|op| op.partition) else { return Ok(()) };
        let holders = Quorum::new(self.shared.majority_of_owners(), false).anew(self.shared.moving(partition));
        let others = self.shared.moving(partition).iter().filter_map(|slot| slot.other());
        let others: Vec<Incarnation> =
            others.filter(|node| *node != self.shared.me() || self.shared.stores(partition)).collect();
        let Some(op) = self.fetches.get_mut(&id) else { return Ok(()) };
        let achieved = op.quorum.achieved();
        op.phase = Phase::Repairing { holders, achieved };
        if op.shown.values().any(|hash| *hash != op.fold.hash()) {
            self.shared.outbox.observe(Event::StaleRead);
        }
        // A slot that moves holds the fold only if both of its nodes do. The other one was not asked.
        op.shown.extend(others.into_iter().map(|node| (node, 0)));
        let shown: Vec<(Incarnation, u64)> = op.shown.iter().map(|(n, h)| (*n, *h)).collect();
        let (key, fold, me) = (op.key.clone(), op.fold.clone(), self.shared.settings.incarnation);
        let mut merged_here = false;

        for (node, hash) in shown {
            if node == me && hash != fold.hash() {
                let Ok(local) = replica!(self, store).load_for(&key, &fold)? else {
                    self.fetches.get_mut(&id).and_then(|op| op.shown.remove(&me));
                    continue;
                };
                if let Err(failure) = self.admission.check_merge(&key, &fold, &local.record.state) {
                    self.fail_fetch(id, failure);
                    return Ok(());
                }
                replica!(self, store).merge_data(&key, local, &fold)?;
                merged_here = true;
            } else {
                self.repair_holder(id, node, hash);
            }
        }
        if merged_here {
            self.shared.opened_in_batch(Owner::Fetch.op(id));
            if let Some(op) = self.fetches.get_mut(&id) {
                op.is_local_shown = true;
                op.gate = None;
            }
        }
        self.finish_monotonic(id);
        Ok(())
    }

    /// Counts a primary that showed `hash` if that is the fold. Otherwise sends the fold to it.
    pub(super) fn repair_holder(&mut self, id: u64, node: Incarnation, hash: u64) {
        let now = self.shared.now();
        let Some(op) = self.fetches.get_mut(&id) else { return };
        let Phase::Repairing { holders, .. } = &mut op.phase else { return };
        if hash == op.fold.hash() {
            holders.add(node, None);
            self.finish_monotonic(id);
            return;
        }
        op.waiting.ask(node, now, None);
        self.shared.outbox.observe(Event::ReadRepair(node));
        if let Some(repair) = self.pending_fetch(id, node) {
            self.shared.outbox.send(Release::AfterSync, node, repair);
        }
    }

    pub(crate) fn on_repair_ack(&mut self, from: Incarnation, id: u64, hash: u64) {
        let Some(op) = self.fetches.get_mut(&id) else { return };
        let fold_hash = op.fold.hash();
        let Phase::Repairing { holders, .. } = &mut op.phase else { return };
        if hash == fold_hash {
            op.waiting.remove(from);
            holders.add(from, None);
            self.finish_monotonic(id);
        }
    }

    pub(crate) fn on_fold_stored_here(&mut self, id: u64) {
        let me = self.shared.me();
        let Some(op) = self.fetches.get_mut(&id) else { return };
        if op.gate.is_none_or(|gate| gate > self.shared.outbox.synced) {
            return;
        }
        if let Phase::Repairing { holders, .. } = &mut op.phase {
            if op.shown.contains_key(&me) {
                holders.add(me, None);
            }
            return self.finish_monotonic(id);
        }
        let is_read = matches!(op.phase, Phase::Asking) && op.quorum.is_reached();
        if !is_read || !op.answers_without_repair() {
            return;
        }
        self.answer_if_synced(id);
        let Some(op) = self.fetches.get(&id) else { return };
        if op.waiting.are_all_late() && op.is_agreed() {
            self.end_fetch(id);
        } else if op.waiting.are_all_late() {
            // The repair needs the store, so the next tick does it.
            self.shared.timers.set(Owner::Fetch.op(id), self.shared.now());
        }
    }

    fn finish_monotonic(&mut self, id: u64) {
        let Some(op) = self.fetches.get(&id) else { return };
        let (Phase::Repairing { holders, achieved }, Reader::Client { token, .. }) = (&op.phase, &op.reader) else {
            return;
        };
        let is_held = holders.is_reached() && (!op.is_local_shown || self.shared.is_synced(op.gate));
        if !is_held && !planted(Bug::MonotonicSkipsRepair) {
            return;
        }
        let (token, achieved) = (*token, achieved.clone());
        if let Some(op) = self.end_fetch(id) {
            op.answer(&mut self.shared, &mut self.watches, token, achieved);
        }
    }

    /// After the answer, sends the fold to every primary that showed less.
    pub(super) fn repair_shown(&mut self, store: &mut dyn Store, id: u64) -> Result<(), StoreError> {
        let Some(op) = self.end_fetch(id).filter(|op| !op.is_agreed()) else { return Ok(()) };
        if op.sliced.is_some() {
            self.antientropy.mark_dirty(op.partition);
            return Ok(());
        }
        let (hash, state) = (op.fold.hash(), op.fold.encode());
        if op.shown.values().any(|shown| *shown != hash) {
            self.shared.outbox.observe(Event::StaleRead);
        }
        for (node, _) in op.shown.iter().filter(|(_, shown)| **shown != hash) {
            self.shared.outbox.observe(Event::ReadRepair(*node));
            if *node == self.shared.me() {
                let Ok(local) = replica!(self, store).load_for(&op.key, &op.fold)? else { continue };
                if self.admission.takes_repair(&op.key, &op.fold, &local.record.state) {
                    replica!(self, store).merge_data(&op.key, local, &op.fold)?;
                }
                continue;
            }
            let (key, state) = (op.key.clone(), state.clone());
            let purpose = Purpose::Repair;
            let (hint_for, applied) = (None, Bytes::new());
            let replicate = Replicate { op: 0, key, state, hint_for, remaining_ms: 0, purpose, applied };
            self.shared.outbox.send(Release::AfterSync, *node, Message::Replicate(replicate));
        }
        Ok(())
    }
}
