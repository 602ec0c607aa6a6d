//! How requests get through a step of their partition, so that clients notice nothing.
//!
//! - A request from a node that has heard of the step first waits here until this node has too.
//! - A request from a node that has not heard of it is refused. Its sender gets the new layout, and then begins
//!   the operation again.
//!
//! Invariant: answers that were given under two rows never count towards one quorum.

use super::Rebalancing;
use crate::base::id::Incarnation;
use crate::base::time::Time;
use crate::shared::Shared;
use crate::shared::effect::Input;
use crate::shared::message::{Envelope, Message, Refusal};
use crate::shared::outbox::Release;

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

impl Rebalancing {
    /// Takes a request from a node that goes by another row. The two rows may name different owners, so the
    /// request cannot be judged. If it cannot wait for the layout, it is returned with the reason to refuse it.
    pub(crate) fn keep_early(
        &mut self,
        shared: &mut Shared,
        from: Incarnation,
        at: Time,
        envelope: Envelope,
    ) -> Option<(Message, Refusal)> {
        // A leader asks again by itself, and so do its followers.
        let is_step = shared.leader().is_none() && envelope.layout_version > 0;
        let is_early = envelope.row > shared.outbox.rows.of(&envelope.message);
        let bytes = REQUEST_BYTES
            + match &envelope.message {
                Message::Replicate(replicate) => replicate.state.len(),
                Message::Forward { put, .. } => put.len(),
                _ => 0,
            };
        let may_wait = is_step || matches!(&envelope.message, Message::Move(message) if message.asks_reader());
        let early = &mut self.early;
        if may_wait && is_early && early.bytes + bytes <= EARLY_BYTES_MAX {
            if early.requests.is_empty() {
                shared.outbox.send(Release::Now, from, Message::LayoutAsk);
            }
            early.version = shared.layout.as_ref().map_or(0, |layout| layout.version);
            early.bytes += bytes;
            early.requests.push(Input::Peer { from, at, envelope });
            return None;
        }
        let reason = if is_step && !is_early { Refusal::NewerRow } else { Refusal::NotReady };
        Some((envelope.message, reason))
    }

    /// Takes out the requests that waited, if a newer layout has come.
    pub(crate) fn take_early(&mut self, shared: &Shared) -> Vec<Input> {
        let early = &mut self.early;
        let has_come = shared.layout.as_ref().is_some_and(|layout| layout.version > early.version);
        if has_come { std::mem::take(early).requests } else { Vec::new() }
    }
}
