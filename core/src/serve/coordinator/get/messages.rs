//! The messages of a read. They are made from what it holds, so that it can send them again.

use bytes::Bytes;

use super::{FetchOp, Phase};
use crate::base::id::Incarnation;
use crate::node::Node;
use crate::shared::message::{Fetch, Message, Purpose, Replicate};

impl Node {
    pub(super) fn question_of(&self, op: &FetchOp, id: u64, stands_for: Option<Incarnation>) -> Message {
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
