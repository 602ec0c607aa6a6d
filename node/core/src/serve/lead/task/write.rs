//! The write phase of a request at the leader: a new value, or the write-back of the winner that a read has found.
//!
//! Invariant: each dot that is minted here carries the present term, and covers all that this node knows of the key.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::{Answer, Op, Phase};
use crate::base::id::{Incarnation, Key};
use crate::base::planted::{Bug, planted};
use crate::base::store::StoreError;
use crate::data::applied::{self, AppliedPut};
use crate::data::causality::{Context, Payload, State};
use crate::data::needs::feature_for;
use crate::data::winner::{term_of, winner};
use crate::serve::admission::{Basis, Verdict};
use crate::serve::kinds::{self, Computed};
use crate::serve::lead::unvoted::outdo;
use crate::serve::lead::{Lead, Task, What};
use crate::serve::replica::{Local, Replica};
use crate::shared::Shared;
use crate::shared::effect::{Failure, Put};
use crate::shared::operation::Owner;

impl Lead {
    /// Has a majority hold the winner before anything rests on it.
    pub(super) fn show(
        &mut self,
        replica: &mut Replica,
        task: Task,
        local: Local,
        holders: Vec<Incarnation>,
        covered: &[AppliedPut],
        answer: Answer,
    ) -> Result<(), StoreError> {
        let term = replica.shared.leader().map_or(0, |leader| leader.term);
        let Some((dot, payload)) = winner(&local.record.state).map(|(dot, payload)| (dot, payload.clone())) else {
            return self.finish_task(replica, task, &State::default(), Vec::new(), answer);
        };
        let is_own = replica.minting.is_of(dot.actor, term) || planted(Bug::LeaderSkipsRewrite);
        if (is_own && holders.len() >= replica.shared.majority_of_members()) || planted(Bug::LeaderSkipsWriteBack) {
            self.know(task.key.clone());
            return self.finish_task(replica, task, &local.record.state, holders, answer);
        }
        let (state, encoded) = match is_own {
            true => (local.record.state.clone(), local.record.state.encode()),
            false => mint_in_term(replica, &task.key, local, payload),
        };
        self.write(replica.shared, task, (state, encoded), applied::encode(covered), answer, false);
        Ok(())
    }

    /// Has a put of any kind computed, checks quotas and space, and saves the result. One that changes nothing is
    /// answered like a read, because a majority holds the winner.
    pub(super) fn save(&mut self, replica: &mut Replica, task: Task, local: Local) -> Result<(), StoreError> {
        let What::Put(put, _) = &task.what else { return Ok(()) };
        let (change, answer) = match compute_admitted(replica, put, &local.record.state) {
            Ok(Computed { change, reply, .. }) => {
                (change, reply.map_or(Answer::Written { was_applied: false }, Answer::Computed))
            }
            Err(failure) => {
                (None, Answer::Refused(if put.is_retry { failure.with_unknown_outcome() } else { failure }))
            }
        };
        let Some(payload) = change else {
            return self.finish_task(replica, task, &local.record.state, vec![replica.shared.me()], answer);
        };
        self.replace_winner(replica, task, local, payload, answer);
        Ok(())
    }

    /// Replaces the winner, which a majority must hold in this term.
    pub(super) fn replace_winner(
        &mut self,
        replica: &mut Replica,
        task: Task,
        local: Local,
        payload: Payload,
        answer: Answer,
    ) {
        // What this write covers had an effect, and a retry of it must be recognised.
        let covered = Vec::from_iter(winner(&local.record.state).map(|(dot, payload)| AppliedPut::new(dot, payload)));
        replica.covered.keep_newest(replica.store, &task.key, &covered);
        let (state, encoded) = mint_in_term(replica, &task.key, local, payload);
        let is_new = matches!(answer, Answer::Written { .. } | Answer::Computed(_));
        self.write(replica.shared, task, (state, encoded), applied::encode(&covered), answer, is_new);
    }

    fn write(
        &mut self,
        shared: &mut Shared,
        task: Task,
        (state, encoded): (State, Bytes),
        applied: Bytes,
        answer: Answer,
        is_new: bool,
    ) {
        let holders = BTreeSet::new();
        self.begin_phase(shared, task, Phase::Writing { state, encoded, applied, holders, answer, is_new }, None);
    }

    pub(super) fn answer_if_written(&mut self, replica: &mut Replica, id: u64) -> Result<(), StoreError> {
        let majority = replica.shared.majority_of_members();
        // A node that replaces a lost one gets all writes, but counts only once it has copied the partition.
        let readers = |op: &Op, holders: &BTreeSet<Incarnation>| {
            let counts =
                |node: &&Incarnation| replica.shared.is_primary(replica.shared.partition_of(&op.task.key), **node);
            holders.iter().filter(counts).count()
        };
        let is_written =
            |op: &Op| matches!(&op.phase, Phase::Writing { holders, .. } if readers(op, holders) >= majority);
        if !self.ops.get(&id).is_some_and(is_written) {
            return Ok(());
        }
        let Some(Op { task, phase: Phase::Writing { state, holders, answer, .. }, .. }) = self.ops.remove(&id) else {
            return Ok(());
        };
        replica.shared.timers.remove(Owner::Lead.op(id));
        let missing: BTreeSet<Incarnation> =
            replica.shared.other_members().into_iter().filter(|member| !holders.contains(member)).collect();
        self.begin_catch_up(replica, id, &task.key, state.size(), missing);
        self.know(task.key.clone());
        self.finish_task(replica, task, &state, holders.into_iter().collect(), answer)
    }
}

/// What `put` writes over the winner of `held`, if its cost is admitted.
fn compute_admitted(replica: &mut Replica, put: &Put, held: &State) -> Result<Computed<Payload>, Failure> {
    let basis = Basis { context: &Context::default(), held, seen: &State::default() };
    if kinds::cost_of_request(replica, put, basis).admit(replica, put, basis)? == Verdict::Skip {
        return Ok(Computed::of(None));
    }
    let computed = kinds::compute_at_leader(replica, put, held)?;
    if let Some(payload) = &computed.change {
        replica.shared.check_level(feature_for(&put.key, payload))?;
    }
    computed.cost.admit(replica, put, basis).map(|_| computed)
}

/// Writes `payload` as the newest event of this term, over everything that is known.
fn mint_in_term(replica: &mut Replica, key: &Key, mut local: Local, payload: Payload) -> (State, Bytes) {
    outdo(replica.shared, replica.minting, &local.record.state);
    let (term, boot) = (replica.shared.leader().map_or(0, |leader| leader.term), replica.minting.boot);
    local.record.own_epoch = local.record.own_epoch.filter(|epoch| (term_of(*epoch), epoch.boot) == (term, boot));
    let all = local.record.state.context();
    let (state, encoded) = replica.mint_data(key, local, &all, payload);
    (state, encoded.state)
}
