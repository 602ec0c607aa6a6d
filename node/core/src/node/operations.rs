//! Hands each timer, sync and answer to the protocol that owns the operation. Also gives healing what it needs of the
//! operations, and stores its cures.
//!
//! Invariant: no `match` here has a wildcard, so a new owner does not compile before each has a line for it.

use strum::VariantArray;

use super::Node;
use crate::base::id::{CommitNo, Incarnation, Key};
use crate::base::planted::{Bug, planted};
use crate::base::store::{RecordId, Store, StoreError};
use crate::data::causality::State;
use crate::repair::healing::{Cure, partition_at};
use crate::serve::replica::{Local, replica};
use crate::shared::message::{FetchReply, Refusal};
use crate::shared::operation::{Operation, Owner};
use crate::shared::outbox::Release;

impl Node {
    /// The timer of an operation is due.
    pub(super) fn on_timer(&mut self, store: &mut dyn Store, op: Operation) -> Result<(), StoreError> {
        if planted(Bug::DeadlinesIgnored) {
            return Ok(());
        }
        match op.owner {
            Owner::Put => self.on_put_timer(store, op.number)?,
            Owner::Fetch => self.on_fetch_timer(store, op.number)?,
            Owner::ReadBatch => {
                let late = self.read_batches.on_timer(self.shared.now(), op.number);
                self.end_batched(store, late)?
            }
            Owner::Lead => self.lead.on_timer(&mut replica!(self, store), op.number)?,
            Owner::Forward => self.on_forward_timer(op.number),
            Owner::CatchUp => self.catch_ups.on_timer(&mut self.shared, op.number),
            Owner::List => self.listings.on_timer(store, &mut self.shared, op.number)?,
            // These look at the clock in the ticks of their protocols.
            Owner::Handoff
            | Owner::Copy
            | Owner::Healing
            | Owner::Comparison
            | Owner::Round
            | Owner::Change
            | Owner::Progress
            | Owner::Region => {}
        }
        Ok(())
    }

    /// Tells an operation which commit it has read from or written in. It must not answer before that is synced.
    pub(super) fn set_gate(&mut self, op: Operation, commit: CommitNo) {
        match op.owner {
            Owner::Put => {
                if let Some(put) = self.puts.get_mut(&op.number) {
                    put.gate.get_or_insert(commit);
                }
            }
            Owner::Fetch => {
                if let Some(fetch) = self.fetches.get_mut(&op.number) {
                    fetch.gate = Some(commit);
                }
            }
            // These need only hear of the sync.
            Owner::Lead | Owner::Change | Owner::Progress => {}
            // These wait for no commit.
            Owner::Forward
            | Owner::CatchUp
            | Owner::List
            | Owner::Handoff
            | Owner::Copy
            | Owner::Healing
            | Owner::Comparison
            | Owner::ReadBatch
            | Owner::Round
            | Owner::Region => {}
        }
    }

    /// The commit that an operation waited for is on this disk.
    pub(super) fn on_local_ack(&mut self, op: Operation) {
        match op.owner {
            Owner::Put => self.on_put_stored_here(op.number),
            Owner::Fetch => self.on_fold_stored_here(op.number),
            Owner::Lead => self.lead.on_stored_here(&mut self.shared, op.number),
            Owner::Change => self.changes.on_synced(&mut self.shared, op.number),
            Owner::Progress => self.rebalancing.on_progress_synced(&self.shared, op.number),
            Owner::Forward
            | Owner::CatchUp
            | Owner::List
            | Owner::Handoff
            | Owner::Copy
            | Owner::Healing
            | Owner::Comparison
            | Owner::ReadBatch
            | Owner::Round
            | Owner::Region => {}
        }
    }

    /// The owner of the operation that an answer names; `None` if that has ended.
    fn owner_of(&self, op: u64) -> Option<Owner> {
        Owner::VARIANTS.iter().copied().find(|owner| match owner {
            Owner::Put => self.puts.contains_key(&op),
            Owner::Fetch => self.fetches.contains_key(&op),
            Owner::Lead => self.lead.has(op),
            Owner::Forward => self.forwards.has(op),
            Owner::List => self.listings.has(op),
            Owner::Handoff => self.hints.is_handing_over(op),
            Owner::Copy => self.rebalancing.awaits_part(op),
            Owner::Healing => self.healing.has(op),
            Owner::CatchUp => self.catch_ups.has(op),
            // These get their answers in messages of their own.
            Owner::Comparison | Owner::ReadBatch | Owner::Round | Owner::Change | Owner::Progress | Owner::Region => {
                false
            }
        })
    }

    pub(super) fn on_replicate_ack(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        op: u64,
        state_hash: u64,
    ) -> Result<(), StoreError> {
        let Some(owner) = self.owner_of(op) else { return Ok(()) };
        match owner {
            Owner::Put => self.on_put_ack(from, op, state_hash),
            Owner::Fetch => self.on_repair_ack(from, op, state_hash),
            Owner::Lead => self.lead.on_ack(&mut replica!(self, store), from, op, state_hash)?,
            Owner::Handoff => self.on_handoff_ack(store, from, op, state_hash)?,
            Owner::Forward
            | Owner::CatchUp
            | Owner::List
            | Owner::Copy
            | Owner::Healing
            | Owner::Comparison
            | Owner::ReadBatch
            | Owner::Round
            | Owner::Change
            | Owner::Progress
            | Owner::Region => {}
        }
        Ok(())
    }

    pub(super) fn on_fetch_reply(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        reply: FetchReply,
    ) -> Result<(), StoreError> {
        let Some(owner) = self.owner_of(reply.op) else { return Ok(()) };
        match owner {
            Owner::Fetch => self.on_fetch_shown(store, from, reply)?,
            Owner::Lead => self.lead.on_shown(&mut replica!(self, store), from, reply)?,
            Owner::CatchUp => self.catch_ups.on_reply(&mut replica!(self, store), from, reply)?,
            Owner::Put
            | Owner::Forward
            | Owner::List
            | Owner::Handoff
            | Owner::Copy
            | Owner::Healing
            | Owner::Comparison
            | Owner::ReadBatch
            | Owner::Round
            | Owner::Change
            | Owner::Progress
            | Owner::Region => {}
        }
        Ok(())
    }

    /// `from` has refused a `Replicate` or a `Fetch`.
    pub(super) fn on_refused(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        op: u64,
        reason: Refusal,
    ) -> Result<(), StoreError> {
        if reason == Refusal::IndexFull {
            self.admission.index.note_full(from, self.shared.now());
        }
        let Some(owner) = self.owner_of(op) else { return Ok(()) };
        match owner {
            // The operation begins again when the new layout arrives.
            Owner::Put | Owner::Fetch | Owner::Handoff if reason == Refusal::NewerRow => {}
            Owner::Put => self.on_put_refused(store, from, op, reason)?,
            Owner::Fetch if reason == Refusal::Damaged => self.on_fetch_damaged(store, op, from)?,
            Owner::Fetch if reason == Refusal::Large => self.answer_large(op),
            Owner::CatchUp => self.catch_ups.give_up(&mut self.shared, op),
            Owner::Fetch => self.replace_in_fetch(store, op, from, true)?,
            Owner::Lead => self.lead.on_refused(&mut self.shared, op, from, reason),
            Owner::Handoff => self.hints.on_refused(op),
            Owner::Copy if reason == Refusal::Damaged => {
                self.rebalancing.postpone_copy(&mut self.shared, &self.admission, op)
            }
            Owner::Forward
            | Owner::List
            | Owner::Copy
            | Owner::Healing
            | Owner::Comparison
            | Owner::ReadBatch
            | Owner::Round
            | Owner::Change
            | Owner::Progress
            | Owner::Region => {}
        }
        Ok(())
    }

    /// Makes a request to `to` anew, because the stamp of the request or of its answer was too old.
    pub(super) fn repeat_request(&mut self, op: u64, to: Incarnation) {
        let Some(owner) = self.owner_of(op) else { return };
        let request = match owner {
            Owner::Put => self.pending_copy(op, to),
            Owner::Fetch => self.pending_fetch(op, to),
            Owner::Lead => self.lead.pending_phase(&self.shared, op, to),
            Owner::Forward => self.forwards.pending_request(&self.shared, op, to),
            Owner::List => self.listings.pending_question(&self.shared, op, to),
            // The next pass sends it again.
            Owner::Handoff => return self.hints.on_refused(op),
            Owner::Healing => self.healing.pending_question(op, to),
            Owner::CatchUp => self.catch_ups.pending_question(op),
            Owner::Copy
            | Owner::Comparison
            | Owner::ReadBatch
            | Owner::Round
            | Owner::Change
            | Owner::Progress
            | Owner::Region => None,
        };
        if let Some(request) = request {
            self.shared.outbox.send(Release::AfterSync, to, request);
        }
    }

    /// Lets healing go on. This comes at the end of each batch, so that damage is asked about as soon as it is met.
    pub(super) fn heal(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        if self.healing.is_idle(store) || self.shared.not_ready().is_some() {
            return Ok(());
        }
        self.healing.forget_recovered(store);
        for entry in self.healing.due(store, &self.shared) {
            let own = self.states_under_way(store, entry.id);
            self.healing.begin(&mut self.shared, entry, own);
        }
        for cure in self.healing.conclude(&mut self.shared) {
            self.store_cure(store, cure)?;
        }
        self.healing.answer_orders(&mut self.shared);
        Ok(())
    }

    /// The states of a record for which operations collect copies, and may have counted that of this node.
    fn states_under_way(&self, store: &dyn Store, id: RecordId) -> Vec<(Key, State)> {
        let is_it = |key: &Key| (key.position() >> 64) as u64 == id.position && store.id_of(&key.storage_key()) == id;
        let puts = self.puts.values().filter(|op| is_it(&op.key)).map(|op| (&op.key, op.state_under_way()));
        let reads = self.fetches.values().filter(|op| is_it(&op.key)).map(|op| (&op.key, op.state_under_way()));
        let led =
            self.lead.states_under_way().filter(|(key, _)| is_it(key)).map(|(key, state)| (key, Some(state.clone())));
        puts.chain(reads).chain(led).filter_map(|(key, state)| Some((key.clone(), state?))).collect()
    }

    fn store_cure(&mut self, store: &mut dyn Store, Cure { entry, copies, event }: Cure) -> Result<(), StoreError> {
        if !self.admission.log.takes(copies.iter().map(|copy| copy.size()).sum()) {
            self.healing.postpone(&self.shared, entry.id);
            return Ok(());
        }
        let partition = partition_at(&self.shared, entry.id.position);
        replica!(self, store).discard_damaged(partition, entry, event);
        let mut local = Local::default();
        for copy in copies {
            let (key, state) = (&copy.key, &copy.state);
            self.covered.keep_healed(store, key, state, &copy.applied)?;
            local = match self.shared.leader() {
                Some(_) => replica!(self, store).keep_led(key, local, state, &copy.newest)?,
                None => replica!(self, store).merge_data(key, local, state)?,
            };
            self.lead.forget(key);
        }
        Ok(())
    }
}
