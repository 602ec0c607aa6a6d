//! Asks the members for a phase of a request, until they have answered, and says why a request fails if they do not.

use super::{Answer, Op, Phase};
use crate::base::flow::transit_ms;
use crate::base::id::{Incarnation, Key};
use crate::base::store::StoreError;
use crate::base::time::Time;
use crate::data::causality::State;
use crate::serve::lead::follow::too_late;
use crate::serve::lead::{Lead, Task};
use crate::serve::replica::{Local, Replica, load};
use crate::shared::Shared;
use crate::shared::effect::Failure;
use crate::shared::message::{Fetch, Message, Purpose, Refusal, Replicate};
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;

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

    /// Whether the time for healing is over, and the members with an intact record are too few for a majority.
    pub(super) fn is_blocked(&self, shared: &Shared) -> bool {
        self.task.heals_by.is_some_and(|by| shared.now() >= by)
            && shared.other_members().len() + 1 < shared.majority_of_members() + self.count_damaged()
    }

    fn count_damaged(&self) -> usize {
        self.damaged.iter().filter(|member| !self.has_heard(**member)).count()
    }

    fn has_heard(&self, member: Incarnation) -> bool {
        match &self.phase {
            Phase::Reading { replies, .. } => replies.iter().any(|(known, _)| *known == member),
            Phase::Writing { holders, .. } => holders.contains(&member),
        }
    }
}

impl Lead {
    /// Asks all members that have not answered yet.
    pub(super) fn ask_members(&self, shared: &mut Shared, id: u64) {
        for to in shared.other_members() {
            if let Some(message) = self.pending_phase(shared, id, to) {
                shared.outbox.send(Release::Now, to, message);
            }
        }
    }

    /// The request of this phase that `to` has not answered.
    pub(crate) fn pending_phase(&self, shared: &Shared, id: u64, to: Incarnation) -> Option<Message> {
        let op = self.ops.get(&id).filter(|op| !op.has_heard(to))?;
        let (key, remaining_ms) = (op.task.key.clone(), shared.remaining(op.task.deadline));
        Some(match &op.phase {
            Phase::Reading { known_hash, .. } => {
                let request = op.task.what.request();
                Message::Fetch(Fetch {
                    wanted: Default::default(),
                    op: id,
                    key,
                    known_hash: *known_hash,
                    is_first_attempt: false,
                    request,
                    remaining_ms,
                    as_fallback: false,
                    is_watched: false,
                })
            }
            Phase::Writing { encoded, applied, is_new, .. } => {
                // A follower with a full disk refuses puts but accepts repairs. So what adds no data is sent as a
                // repair. Otherwise a value that only the leader has would block its key.
                let purpose = if *is_new || op.task.what.adds_bytes() { Purpose::Put } else { Purpose::Repair };
                let (state, applied) = (encoded.clone(), applied.clone());
                Message::Replicate(Replicate { op: id, key, state, hint_for: None, remaining_ms, purpose, applied })
            }
        })
    }

    /// A member refuses, perhaps because it has not heard of this term yet.
    pub(crate) fn on_refused(&mut self, shared: &mut Shared, id: u64, from: Incarnation, reason: Refusal) {
        if let Some(op) = self.ops.get_mut(&id).filter(|_| reason == Refusal::Damaged) {
            op.damaged.insert(from);
            op.task.heals_by.get_or_insert(shared.healing_deadline(op.task.deadline));
        }
        let at = shared.now().plus(AGAIN_MS);
        if let Some(op) = self.ops.get_mut(&id)
            && op.again > at
        {
            op.again = at;
            shared.timers.set(Owner::Lead.op(id), at.min(op.task.deadline));
        }
    }

    /// Notes which members have not answered an operation in time.
    pub(super) fn record_timeouts(&self, shared: &mut Shared, id: u64) {
        let since = Time(shared.now().0.saturating_sub(shared.settings.replica_timeout_ms));
        let Some(op) = self.ops.get(&id) else { return };
        for member in shared.other_members().into_iter().filter(|member| !op.has_heard(*member)) {
            shared.peers.miss(&mut shared.outbox, member, since);
        }
    }

    /// The record for a request that has written nothing yet. If that is damaged, the request is parked until it is
    /// healed, and then begins anew.
    pub(super) fn load_or_park(
        &mut self,
        replica: &mut Replica,
        mut task: Task,
    ) -> Result<Option<(Task, Local)>, StoreError> {
        let entry = match load(replica.store, &task.key)? {
            Ok(local) => return Ok(Some((task, local))),
            Err(entry) => entry,
        };
        replica.prioritize_healing(entry.id);
        let key = task.key.clone();
        self.forget(&key);
        // The requests that wait for this key are parked too. A loop does that, to avoid deep recursion.
        let waiting = self.waiting.remove(&key).unwrap_or_default();
        self.waiting_count -= waiting.len();
        self.busy.remove(&key);
        task.heals_by.get_or_insert(replica.shared.healing_deadline(task.deadline));
        for task in std::iter::once(task).chain(waiting) {
            if task.heals_by.is_some_and(|by| replica.shared.now() >= by) {
                replica.shared.respond(
                    task.origin,
                    Release::Now,
                    Err(too_late(replica.shared, 0, false).blaming_damage(true)),
                );
            } else {
                self.park(replica.shared, task);
            }
        }
        Ok(None)
    }
}

/// The failure of a request that gets no answer any more.
pub(super) fn unanswered(shared: &Shared, op: &Op) -> Failure {
    let failure = match &op.phase {
        Phase::Reading { replies, .. } => too_late(shared, replies.len(), false),
        Phase::Writing { holders, answer, .. } => {
            too_late(shared, holders.len(), matches!(answer, Answer::Written { .. } | Answer::Computed(_)))
        }
    };
    failure.blaming_damage(op.count_damaged() > 0)
}
