//! Connects rebalancing to the rest of the node. It delivers messages and ticks, and passes on what rebalancing
//! returns to anti-entropy and to the changes of the layout.
//! Not here: what follows from a new layout (`bootstrap/adopt`).

use super::Node;
use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::base::time::Time;
use crate::cluster::rebalancing::{self, Holdings};
use crate::serve::listing;
use crate::serve::replica::replica;
use crate::shared::effect::{Failure, Origin};
use crate::shared::message::{Envelope, Message, Move, Refusal};
use crate::shared::outbox::Release;

impl Node {
    pub(super) fn on_move(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        message: Move,
    ) -> Result<(), StoreError> {
        match message {
            Move::CopyAsk { op, partition, cursor, bytes_max } => rebalancing::on_copy_ask(
                store,
                &mut self.shared,
                &self.covered,
                from,
                op,
                (partition, cursor),
                bytes_max,
            )?,
            Move::CopyGive { op, states, cursor, .. } if self.listings.has(op) => {
                self.listings.on_old_part(store, &mut self.shared, from, op, states, &cursor)?
            }
            Move::ListAsk(ask) => listing::on_ask(store, &mut self.shared, from, *ask)?,
            Move::ListGive { op, part } => self.listings.on_give(store, &mut self.shared, from, op, part)?,
            Move::CopyGive { op, states, dedup_records, cursor } => {
                self.rebalancing.on_copy_give(&mut replica!(self, store), from, op, states, dedup_records, cursor)?
            }
            // These belong to healing.
            Move::HealAsk { .. } | Move::HealGive { .. } => {}
            Move::Tell { version, progress } => self.rebalancing.on_progress(&self.shared, from, version, progress),
            Move::MemoryAsk => self.fence.give_memories(&mut self.shared, from),
            Move::MemoryGive { seen, is_whole } => {
                self.fence.on_memories(store, &mut self.shared, from, seen, is_whole)
            }
        }
        Ok(())
    }

    pub(super) fn tick_rebalancing(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        if self.shared.hold.is_some() && !planted(Bug::HoldIgnored) {
            return Ok(());
        }
        if self.rebalancing.tick_cleanups(&mut replica!(self, store)) {
            self.plan_trees();
        }
        self.rebalancing.ask_for_copies(&mut self.shared, &self.admission);
        let awaits_memories = self.fence.awaits_memories(&self.shared);
        let holdings = Holdings { hints: &self.hints, trees: &self.antientropy.trees, awaits_memories };
        if let Some(next) =
            self.rebalancing.tick_coordinator(store, &mut self.shared, &holdings, self.changes.is_idle())?
        {
            self.changes.propose_steps(store, &mut self.shared, next);
        }
        Ok(())
    }

    /// Takes a request from a node that goes by another row.
    pub(super) fn on_other_row(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        at: Time,
        envelope: Envelope,
    ) -> Result<(), StoreError> {
        let Some((message, reason)) = self.rebalancing.keep_early(&mut self.shared, from, at, envelope) else {
            return Ok(());
        };
        match message {
            Message::Replicate(r) if r.op != 0 => {
                self.shared.outbox.send(Release::Now, from, Message::ReplicateRefused { op: r.op, reason });
            }
            Message::Fetch(f) => {
                self.shared.outbox.send(Release::Now, from, Message::FetchRefused { op: f.op, reason })
            }
            // The sender of a forward counts nothing. The put runs under the newer row of this node.
            Message::Forward { op, put, remaining_ms, .. } if reason == Refusal::NewerRow => {
                self.on_forward(store, from, at, op, (put, None), remaining_ms)?;
            }
            // Order: it is noted as seen, so that a copy which arrives later is not run.
            Message::Forward { op, .. } if self.forwarded_here.insert((from, op)) => {
                let why = "the node that was asked goes by another layout";
                self.shared.respond(
                    Origin::Forwarded { from, op },
                    Release::Now,
                    Err(Failure::NotReady(why.to_owned())),
                );
            }
            _ => {}
        }
        Ok(())
    }
}
