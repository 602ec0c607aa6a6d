//! Hands each timer, sync and answer to the protocol that owns the operation.
//!
//! Invariant: no `match` here has a wildcard, so a new owner does not compile before each has a line for it.

use strum::VariantArray;

use super::Node;
use crate::base::id::{CommitNo, Incarnation};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::shared::message::{FetchReply, Refusal};
use crate::shared::operation::{Operation, Owner};
use crate::shared::outbox::Hold;

impl Node {
    /// The timer of an operation is due.
    pub(super) fn on_timer(&mut self, store: &mut dyn Store, op: Operation) -> Result<(), StoreError> {
        if planted(Bug::DeadlinesIgnored) {
            return Ok(());
        }
        match op.owner {
            Owner::Put => self.on_put_timer(store, op.number)?,
            Owner::Fetch => self.on_fetch_timer(store, op.number)?,
            Owner::Lead => self.on_lead_timer(store, op.number)?,
            Owner::Forward => self.on_forward_timer(op.number),
            Owner::List => self.on_list_timer(store, op.number)?,
            // These look at the clock in the ticks of their protocols.
            Owner::Handoff | Owner::Copy | Owner::Comparison | Owner::Round | Owner::Change | Owner::Progress => {}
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
            Owner::Forward | Owner::List | Owner::Handoff | Owner::Copy | Owner::Comparison | Owner::Round => {}
        }
    }

    /// The commit that an operation waited for is on this disk.
    pub(super) fn on_local_ack(&mut self, op: Operation) {
        match op.owner {
            Owner::Put => self.on_put_stored_here(op.number),
            Owner::Fetch => self.on_fold_stored_here(op.number),
            Owner::Lead => self.on_lead_stored_here(op.number),
            Owner::Change => self.on_chain_synced(op.number),
            Owner::Progress => self.on_progress_synced(op.number),
            Owner::Forward | Owner::List | Owner::Handoff | Owner::Copy | Owner::Comparison | Owner::Round => {}
        }
    }

    /// The owner of the operation that an answer names; `None` if that has ended.
    fn owner_of(&self, op: u64) -> Option<Owner> {
        Owner::VARIANTS.iter().copied().find(|owner| match owner {
            Owner::Put => self.puts.contains_key(&op),
            Owner::Fetch => self.fetches.contains_key(&op),
            Owner::Lead => self.lead.has(op),
            Owner::Forward => self.forwards.contains_key(&op),
            Owner::List => self.lists.contains_key(&op),
            Owner::Handoff => self.hints.is_handing_over(op),
            Owner::Copy => self.awaits_part(op),
            // These get their answers in messages of their own.
            Owner::Comparison | Owner::Round | Owner::Change | Owner::Progress => false,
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
            Owner::Lead => self.on_lead_ack(store, from, op, state_hash)?,
            Owner::Handoff => self.on_handoff_ack(store, from, op, state_hash)?,
            Owner::Forward
            | Owner::List
            | Owner::Copy
            | Owner::Comparison
            | Owner::Round
            | Owner::Change
            | Owner::Progress => {}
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
            Owner::Lead => self.on_lead_shown(store, from, reply)?,
            Owner::Put
            | Owner::Forward
            | Owner::List
            | Owner::Handoff
            | Owner::Copy
            | Owner::Comparison
            | Owner::Round
            | Owner::Change
            | Owner::Progress => {}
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
            self.room.index.note_full(from, self.shared.now());
        }
        let Some(owner) = self.owner_of(op) else { return Ok(()) };
        match owner {
            // The operation begins again when the new layout arrives.
            Owner::Put | Owner::Fetch | Owner::Handoff if reason == Refusal::NewerRow => {}
            Owner::Put => self.on_put_refused(store, from, op, reason)?,
            Owner::Fetch => self.replace_in_fetch(store, op, from, true)?,
            Owner::Lead => self.on_lead_refused(op),
            Owner::Handoff => self.hints.on_refused(op),
            Owner::Forward
            | Owner::List
            | Owner::Copy
            | Owner::Comparison
            | Owner::Round
            | Owner::Change
            | Owner::Progress => {}
        }
        Ok(())
    }

    /// Makes a request to `to` anew, because the stamp of the request or of its answer was too old.
    pub(super) fn repeat_request(&mut self, op: u64, to: Incarnation) {
        let Some(owner) = self.owner_of(op) else { return };
        let request = match owner {
            Owner::Put => self.open_copy(op, to),
            Owner::Fetch => self.open_fetch(op, to),
            Owner::Lead => self.open_phase(op, to),
            Owner::Forward => self.open_forward(op, to),
            Owner::List => self.open_list(op, to),
            // The next pass sends it again.
            Owner::Handoff => return self.hints.on_refused(op),
            Owner::Copy | Owner::Comparison | Owner::Round | Owner::Change | Owner::Progress => None,
        };
        if let Some(request) = request {
            self.shared.outbox.send(Hold::Batch, to, request);
        }
    }
}
