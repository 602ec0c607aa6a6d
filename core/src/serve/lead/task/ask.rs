//! Asks the members for a phase of a request, until they have answered.

use super::{Op, Phase};
use crate::base::flow::transit_ms;
use crate::base::id::Incarnation;
use crate::base::time::Time;
use crate::node::Node;
use crate::shared::Shared;
use crate::shared::message::{Fetch, Message, Purpose, Replicate};
use crate::shared::operation::Owner;
use crate::shared::outbox::Hold;

/// How long to wait before a member that refused is asked again.
const AGAIN_MS: u64 = 50;

impl Phase {
    /// When those who were asked now are asked again. A large state needs time to arrive.
    pub(super) fn again_at(&self, shared: &Shared) -> Time {
        let bytes = if let Phase::Writing { encoded, .. } = self { encoded.len() } else { 0 };
        shared.now().plus(shared.settings.replica_timeout_ms + transit_ms(bytes))
    }
}

impl Op {
    fn has_heard(&self, member: Incarnation) -> bool {
        match &self.phase {
            Phase::Reading { shown, .. } => shown.iter().any(|(known, _)| *known == member),
            Phase::Writing { holders, .. } => holders.contains(&member),
        }
    }
}

impl Node {
    /// Asks all members that have not answered yet.
    pub(super) fn ask_members(&mut self, id: u64) {
        for to in self.shared.other_members() {
            if let Some(message) = self.open_phase(id, to) {
                self.shared.outbox.send(Hold::Now, to, message);
            }
        }
    }

    /// The request of this phase that `to` has not answered.
    pub(crate) fn open_phase(&self, id: u64, to: Incarnation) -> Option<Message> {
        let op = self.lead.ops.get(&id).filter(|op| !op.has_heard(to))?;
        let (key, remaining_ms) = (op.task.key.clone(), self.shared.remaining(op.task.deadline));
        Some(match &op.phase {
            Phase::Reading { known_hash, .. } => {
                let request = op.task.what.request();
                Message::Fetch(Fetch {
                    op: id,
                    key,
                    known_hash: *known_hash,
                    request,
                    remaining_ms,
                    as_fallback: false,
                })
            }
            Phase::Writing { encoded, applied, .. } => {
                let (state, applied, purpose) = (encoded.clone(), applied.clone(), Purpose::Put);
                Message::Replicate(Replicate { op: id, key, state, hint_for: None, remaining_ms, purpose, applied })
            }
        })
    }

    /// A member refuses, perhaps because it has not heard of this term yet.
    pub(crate) fn on_lead_refused(&mut self, id: u64) {
        let at = self.shared.now().plus(AGAIN_MS);
        if let Some(op) = self.lead.ops.get_mut(&id)
            && op.again > at
        {
            op.again = at;
            self.shared.timers.set(Owner::Lead.op(id), at.min(op.task.deadline));
        }
    }

    /// Notes which members have not answered an operation in time.
    pub(super) fn miss_silent(&mut self, id: u64) {
        let since = Time(self.shared.now().0.saturating_sub(self.shared.settings.replica_timeout_ms));
        let Some(op) = self.lead.ops.get(&id) else { return };
        for member in self.shared.other_members().into_iter().filter(|member| !op.has_heard(*member)) {
            self.shared.peers.miss(&mut self.shared.outbox, member, since);
        }
    }
}
