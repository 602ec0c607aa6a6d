//! Asks the members for a phase of a request, until they have answered, and says why a request fails if they do not.

use super::{Answer, Op, Phase};
use crate::base::flow::transit_ms;
use crate::base::id::{Incarnation, Key};
use crate::base::store::{Store, StoreError};
use crate::base::time::Time;
use crate::data::causality::State;
use crate::node::Node;
use crate::serve::lead::Task;
use crate::serve::replica::{Local, load};
use crate::shared::Shared;
use crate::shared::effect::Failure;
use crate::shared::message::{Fetch, Message, Purpose, Refusal, Replicate};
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
    pub(crate) fn state_under_way(&self) -> Option<(&Key, &State)> {
        let Phase::Writing { state, .. } = &self.phase else { return None };
        Some((&self.task.key, state))
    }

    /// Whether too many members have stayed damaged for a majority.
    pub(super) fn is_blocked(&self, shared: &Shared) -> bool {
        self.task.heals_by.is_some_and(|by| shared.now() >= by)
            && shared.other_members().len() + 1 < shared.majority_of_members() + self.count_damaged()
    }

    fn count_damaged(&self) -> usize {
        self.damaged.iter().filter(|member| !self.has_heard(**member)).count()
    }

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
                    is_first_attempt: false,
                    request,
                    remaining_ms,
                    as_fallback: false,
                })
            }
            Phase::Writing { encoded, applied, is_new, .. } => {
                // A full follower takes a repair. Otherwise a value that only the leader has would block its key.
                let purpose = if *is_new || op.task.what.adds_bytes() { Purpose::Put } else { Purpose::Repair };
                let (state, applied) = (encoded.clone(), applied.clone());
                Message::Replicate(Replicate { op: id, key, state, hint_for: None, remaining_ms, purpose, applied })
            }
        })
    }

    /// A member refuses, perhaps because it has not heard of this term yet.
    pub(crate) fn on_lead_refused(&mut self, id: u64, from: Incarnation, reason: Refusal) {
        if let Some(op) = self.lead.ops.get_mut(&id).filter(|_| reason == Refusal::Damaged) {
            op.damaged.insert(from);
            op.task.heals_by.get_or_insert(self.shared.healing_deadline(op.task.deadline));
        }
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

    /// The failure of a request that gets no answer any more.
    pub(super) fn unanswered(&self, op: &Op) -> Failure {
        let failure = match &op.phase {
            Phase::Reading { shown, .. } => self.too_late(shown.len(), false),
            Phase::Writing { holders, answer, .. } => {
                self.too_late(holders.len(), matches!(answer, Answer::Written { .. }))
            }
        };
        failure.blaming_damage(op.count_damaged() > 0)
    }

    pub(crate) fn too_late(&self, primaries: usize, maybe_applied: bool) -> Failure {
        let needed = self.shared.majority_of_members() as u32;
        Failure::DeadlineExceeded { needed, primaries: primaries as u32, fallbacks: 0, maybe_applied }
    }

    /// The record for a request that has written nothing yet. If that is damaged, the request is parked until it is
    /// healed, and then begins anew.
    pub(super) fn load_or_park(
        &mut self,
        store: &mut dyn Store,
        mut task: Task,
    ) -> Result<Option<(Task, Local)>, StoreError> {
        let entry = match load(store, &task.key)? {
            Ok(local) => return Ok(Some((task, local))),
            Err(entry) => entry,
        };
        self.healing.urge(entry.id);
        let key = task.key.clone();
        self.lead.forget(&key);
        // Those that wait for the key go too, without a call within a call for each of them.
        let waiting = self.lead.waiting.remove(&key).unwrap_or_default();
        self.lead.waiting_count -= waiting.len();
        self.lead.busy.remove(&key);
        task.heals_by.get_or_insert(self.shared.healing_deadline(task.deadline));
        for task in std::iter::once(task).chain(waiting) {
            if task.heals_by.is_some_and(|by| self.shared.now() >= by) {
                self.shared.respond(task.origin, Hold::Now, Err(self.too_late(0, false).blaming_damage(true)));
            } else {
                self.park(task);
            }
        }
        Ok(None)
    }
}
