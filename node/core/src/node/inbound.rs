//! Hands what peers send to the protocol that it belongs to, if this node may hear it.

use super::Node;
use crate::base::id::{CommitNo, Incarnation, Process};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::base::time::Time;
use crate::cluster::rebalancing;
use crate::data::causality::Patch;
use crate::data::index::position_of;
use crate::repair::healing::partition_at;
use crate::serve::replica::{answer_batch, replica};
use crate::shared::effect::Event;
use crate::shared::message::{Envelope, Message, Move, Witness};
use crate::shared::outbox::Release;

impl Node {
    pub(super) fn on_peer(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        at: Time,
        envelope: Envelope,
    ) -> Result<(), StoreError> {
        if self.shared.halted.is_some() || self.shared.is_refused(from) {
            return Ok(());
        }
        if self.shared.peers.is_elsewhere(from, envelope.sender()) {
            self.shared.outbox.observe(Event::OtherProcess(from));
            return Ok(());
        }
        if self.shared.restoring().is_some() {
            return self.on_peer_while_restoring(store, from, envelope);
        }
        if self.shared.has_left(from) || self.shared.is_former() {
            let layout = self.rebalancing.on_former_message(&mut self.shared, from, envelope);
            return layout.map_or(Ok(()), |layout| self.on_layout_give(store, from, layout));
        }
        rebalancing::ask_non_member(&mut self.shared, from, &envelope);
        self.shared.peers.hear(from, envelope.sender(), envelope.synced);
        self.shared.hear_health(from, envelope.sender(), envelope.health);
        if envelope.message.is_answer() {
            self.shared.peers.hear_answer(from, self.shared.now());
        }
        self.changes.compare_layouts(&mut self.shared, from, envelope.layout_version);
        // Nothing of a partition is reaped while it moves, so a part may take as long as it needs.
        let is_part =
            matches!(envelope.message, Message::Move(Move::CopyGive { op, .. }) if self.rebalancing.awaits_part(op));
        if !is_part && self.reaping.refuses_stamp(&mut self.shared, &self.healing, from, &envelope) {
            return Ok(());
        }
        self.dispatch(store, from, at, envelope)
    }

    fn dispatch(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        at: Time,
        envelope: Envelope,
    ) -> Result<(), StoreError> {
        let is_same_row = (envelope.row == self.shared.outbox.rows.of(&envelope.message)
            && envelope.layout_version > 0)
            || planted(Bug::OldLeaderObeyed)
            || planted(Bug::RowsNotCompared);
        let (sender, Node { shared, fence, changes, .. }) = (envelope.sender(), &mut *self);
        match envelope.message {
            Message::FenceAsk { boots } => fence.on_ask(shared, from, envelope.boot, envelope.synced, &boots),
            Message::FenceAnswer { asked_boot, asked_nonce, is_behind, seen_boot, seen_commit } => {
                fence.on_answer(store, shared, from, (asked_boot, asked_nonce), is_behind, (seen_boot, seen_commit));
            }
            Message::Swim(data) => self.shared.peers.on_swim(&mut self.shared.outbox, from, sender, data),
            Message::LayoutAsk => shared.give_layout(from),
            Message::LayoutGive(bytes) => self.on_layout_give(store, from, bytes)?,
            // The envelope has said it all.
            Message::LayoutHave => {}
            Message::Prepare { version, ballot } => changes.on_prepare(store, shared, from, version, ballot),
            Message::Promise { version, ballot, accepted } => {
                changes.on_promise(store, shared, from, version, ballot, accepted)
            }
            Message::Accept { version, ballot, layout } => {
                changes.on_accept(store, shared, from, version, ballot, layout)
            }
            Message::Accepted { version, ballot } => {
                if let Some(chosen) = changes.on_accepted(shared, from, version, ballot)? {
                    self.adopt(store, chosen)?;
                }
            }
            Message::Outvoted { version, ballot, promised } => changes.on_outvoted(shared, version, ballot, promised),
            _ if self.shared.layout.is_none() => self.shared.outbox.send(Release::Now, from, Message::LayoutAsk),
            // Answers are never refused, because they say what was done under the row of the question.
            Message::ForwardReply { op, outcome, at } => {
                self.forwards.hear_clock(from, sender.nonce, at);
                self.on_forward_reply(from, op, outcome);
            }
            Message::FetchBatchReply { op, answers } => {
                let decided = self.read_batches.on_answers((&mut self.shared, &mut self.hedge), (from, op), answers);
                self.end_batched(store, decided)?
            }
            Message::FetchBatch { op, questions } => {
                answer_batch(store, (&mut self.shared, &self.covered), (from, envelope.layout_version), op, &questions)?
            }
            // An earlier process may have run it, so even a refusal could be wrong.
            Message::Forward { receiver: nonce @ 1.., .. }
                if nonce != self.process().nonce && !planted(Bug::ForwardOutlivesRestart) => {}
            Message::ReplicateAck { op, state_hash } => self.on_replicate_ack(store, from, op, state_hash)?,
            Message::FetchReply(reply) => self.on_fetch_reply(store, from, reply)?,
            Message::ReplicateRefused { op, reason } | Message::FetchRefused { op, reason } => {
                self.on_refused(store, from, op, reason)?
            }
            Message::Move(message) if is_same_row || !message.asks_reader() || planted(Bug::CopiedBeforeAdoption) => {
                self.on_part(store, from, message)?
            }
            Message::Notify(key) => self.watches.on_notification(self.shared.now(), &key),
            Message::Handover(note) => {
                let (running, is_forwarding) = (self.ordered_partitions().into_iter(), self.forwards.waits_for(from));
                self.handover.on_message(
                    &mut self.shared,
                    (from, envelope.layout_version, note),
                    running,
                    is_forwarding,
                );
            }
            Message::Survey(survey) => self.surveys.on_survey(&mut self.shared, from, survey),
            Message::Reap(message) => self.on_reap(store, from, message)?,
            Message::Relay(relay) => self.regions.on_relay(store, &mut self.shared, &mut self.reaping, from, relay),
            // These say something about one term only.
            Message::LeadTell(tell) if is_same_row => self.lead.on_report(&self.shared, from, tell),
            // Order: this check comes before the requests, which assume that both sides go by the same
            // row. Otherwise a node that does not own the key could be counted as an owner.
            message if !is_same_row => self.on_other_row(store, from, at, Envelope { message, ..envelope })?,
            Message::Forward { op, put, remaining_ms, digest, .. } => {
                self.on_forward(store, from, at, op, (put, digest), remaining_ms)?
            }
            Message::LeadAsk { at, roots } => self.on_lead_ask(from, at, &roots),
            Message::LeadTake => self.on_lead_take(store),
            Message::Replicate(copy) if Patch::is_one(&copy.state) => {
                self.catch_ups.on_patch(&mut replica!(self, store), (from, at), copy)?
            }
            Message::Replicate(replicate) => self.on_replicate(store, from, at, replicate)?,
            Message::Fetch(fetch) => self.on_fetch(store, from, at, fetch)?,
            tree => self.on_tree(store, from, tree)?,
        }
        Ok(())
    }

    fn on_tree(&mut self, store: &dyn Store, from: Incarnation, message: Message) -> Result<(), StoreError> {
        if self.shared.not_ready().is_none()
            && self.admission.may_compare()
            && let Some(ring) = &self.shared.ring
        {
            self.antientropy.on_message((store, &self.covered), &mut self.shared.outbox, ring, from, message)?;
        }
        Ok(())
    }

    /// Healing shares its messages with rebalancing, so that release 0.3.0 understands them.
    fn on_part(&mut self, store: &mut dyn Store, from: Incarnation, message: Move) -> Result<(), StoreError> {
        match message {
            Move::HealAsk { op, partition, from: place, item_hash } => {
                let is_reader =
                    self.shared.not_ready().is_none() && self.shared.is_primary(partition, self.shared.me());
                if is_reader && partition_at(&self.shared, position_of(&place)) == partition {
                    let witness = Box::new(self.healing.witness(store, &self.covered, &place, item_hash)?);
                    self.shared.outbox.send(Release::AfterSync, from, Message::Move(Move::HealGive { op, witness }));
                }
            }
            Move::HealGive { op, witness } => self.healing.on_give(store, &mut self.shared, from, op, *witness),
            Move::CopyGive { op, states, cursor, .. } if self.healing.has(op) => self.healing.on_give(
                store,
                &mut self.shared,
                from,
                op,
                Witness { states, cursor, ..Witness::default() },
            ),
            other => self.on_move(store, from, other)?,
        }
        Ok(())
    }

    pub(super) fn on_link_up(
        &mut self,
        store: &mut dyn Store,
        peer: Incarnation,
        process: Process,
        synced: CommitNo,
        level: u32,
    ) -> Result<(), StoreError> {
        let is_welcome = !self.shared.has_left(peer) && self.surveys.on_link_up(&mut self.shared, peer, level);
        if !is_welcome || !self.shared.peers.link_up(peer, process, level, self.shared.now()) {
            return Ok(());
        }
        self.shared.peers.hear(peer, process, synced);
        self.fence.ask(&mut self.shared, peer);
        self.watches.read_again(self.shared.now(), |_| true);
        self.handover.on_link_up(peer);
        if self.shared.not_ready().is_none()
            && let Some(ring) = &self.shared.ring
        {
            self.hints.drain(store, &mut self.shared.outbox, (&self.shared.peers, ring, &self.covered), peer)?;
        }
        Ok(())
    }

    pub(super) fn on_link_down(&mut self, store: &mut dyn Store, peer: Incarnation) -> Result<(), StoreError> {
        self.shared.peers.link_down(peer);
        self.hints.lose(peer);
        self.rebalancing.lose_source(peer);
        self.on_peer_lost(store, peer)
    }
}
