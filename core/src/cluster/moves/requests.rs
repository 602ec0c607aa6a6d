//! How requests get through a step of their partition, so that clients notice nothing.
//!
//! - A request from a node that has heard of the step first waits here until this node has too.
//! - A request from a node that has not heard of it is refused. Its sender gets the new layout, and then begins
//!   the operation again.
//!
//! Invariant: answers that were given under two rows never count towards one quorum.

use std::collections::BTreeSet;

use crate::base::id::{Incarnation, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::base::time::Time;
use crate::node::Node;
use crate::shared::effect::{Failure, Input, Origin};
use crate::shared::message::{Envelope, Message, Refusal};
use crate::shared::outbox::Hold;

/// How many bytes of requests may wait for a layout, and what each one counts besides its state.
const EARLY_BYTES_MAX: usize = 16 << 20;
const REQUEST_BYTES: usize = 4 << 10;

/// The requests that wait for a newer layout than this version.
#[derive(Debug, Default)]
pub(super) struct Early {
    version: u64,
    requests: Vec<Input>,
    bytes: usize,
}

impl Node {
    /// Takes a request from a node that goes by another row. The two rows may name different owners, so the
    /// request cannot be judged.
    pub(crate) fn on_other_row(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        at: Time,
        envelope: Envelope,
    ) -> Result<(), StoreError> {
        // A leader asks again by itself, and so do its followers.
        let is_step = self.shared.leader().is_none() && envelope.layout_version > 0;
        let is_early = envelope.row > self.shared.outbox.rows.of(&envelope.message);
        let bytes = REQUEST_BYTES
            + match &envelope.message {
                Message::Replicate(replicate) => replicate.state.len(),
                Message::Forward { put, .. } => put.len(),
                _ => 0,
            };
        let may_wait = is_step || matches!(&envelope.message, Message::Move(message) if message.asks_reader());
        let early = &mut self.moves.early;
        if may_wait && is_early && early.bytes + bytes <= EARLY_BYTES_MAX {
            if early.requests.is_empty() {
                self.shared.outbox.send(Hold::Now, from, Message::LayoutAsk);
            }
            early.version = self.shared.layout.as_ref().map_or(0, |layout| layout.version);
            early.bytes += bytes;
            early.requests.push(Input::Peer { from, at, envelope });
            return Ok(());
        }
        let reason = if is_step && !is_early { Refusal::NewerRow } else { Refusal::NotReady };
        match envelope.message {
            Message::Replicate(r) if r.op != 0 => {
                self.shared.outbox.send(Hold::Now, from, Message::ReplicateRefused { op: r.op, reason });
            }
            Message::Fetch(f) => self.shared.outbox.send(Hold::Now, from, Message::FetchRefused { op: f.op, reason }),
            // The sender of a forward counts nothing. The put runs under the newer row of this node.
            Message::Forward { op, put, remaining_ms } if reason == Refusal::NewerRow => {
                self.on_forward(store, from, at, op, put, remaining_ms)?;
            }
            // Order: it is noted as seen, so that a copy which arrives later is not run.
            Message::Forward { op, .. } if self.forwarded_here.insert((from, op)) => {
                let why = "the node that was asked goes by another layout";
                self.shared.respond(Origin::Forwarded { from, op }, Hold::Now, Err(Failure::NotReady(why.to_owned())));
            }
            _ => {}
        }
        Ok(())
    }

    /// Takes out the requests that waited, if a newer layout has come.
    pub(crate) fn take_early(&mut self) -> Vec<Input> {
        let early = &mut self.moves.early;
        let has_come = self.shared.layout.as_ref().is_some_and(|layout| layout.version > early.version);
        if has_come { std::mem::take(early).requests } else { Vec::new() }
    }

    /// Begins the operations on these partitions again, under their new rows.
    pub(super) fn restart_requests(
        &mut self,
        store: &mut dyn Store,
        changed: &BTreeSet<PartitionId>,
    ) -> Result<(), StoreError> {
        if !planted(Bug::HandoffOutlivesItsRow) {
            self.hints.give_up(changed);
        }
        self.restart_puts(store, changed)?;
        self.restart_fetches(store, changed)
    }
}
