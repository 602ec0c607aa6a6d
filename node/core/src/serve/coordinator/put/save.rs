//! Saves a write of any kind at its coordinator, in a cluster without a leader.
//!
//! Invariant: nothing is stored before its cost is admitted. A fallback stores no record, because its copy is a hint.
//! Not here: what each kind computes (`serve/kinds`), and the other copies (`copies`).

use bytes::Bytes;

use super::PutStart;
use crate::base::id::Key;
use crate::base::planted::{Bug, planted};
use crate::base::store::StoreError;
use crate::data::causality::{Actor, Context, Payload, State};
use crate::data::map::ProvisionalClock;
use crate::data::needs::feature_needed;
use crate::data::record::Record;
use crate::serve::admission::{Basis, Verdict};
use crate::serve::coordinator::Role;
use crate::serve::kinds::{self, Attempt, Change, Computed};
use crate::serve::replica::{Cause, Local, Replica};
use crate::shared::effect::{Event, Failure, Reply};

/// What a coordinator has made of a write.
#[derive(Default)]
pub(super) struct Saved {
    /// The state to replicate, with its encoding; `None` if the key has none.
    pub(super) copy: Option<(State, Bytes)>,
    /// The reply, unless it follows from that state.
    pub(super) reply: Option<Reply>,
}

/// Has the put in `start` computed, checks quotas and space, and saves the result. This node holds `local`, and other
/// replicas have shown `seen`.
pub(super) fn save(
    replica: &mut Replica,
    start: &PutStart,
    mut local: Local,
    seen: &State,
    provisional_clock: ProvisionalClock,
) -> Result<Result<Saved, Failure>, StoreError> {
    let PutStart { put, context, role, began_ms, .. } = start;
    let basis = Basis { context, held: &local.record.state, seen };
    match kinds::cost_of_request(replica, put, basis).admit(replica, put, basis) {
        Ok(Verdict::Write) => {}
        Ok(Verdict::Skip) => return Ok(Ok(Saved::default())),
        // Its client declares no retries, so only this node knows that there may have been an earlier attempt.
        Err(failure) if put.is_retry && !put.key.kind().is_retriable() => {
            return Ok(Err(failure.with_unknown_outcome()));
        }
        Err(failure) => return Ok(Err(failure)),
    }

    let (is_merged, nothing) = (put.write.needs_merged_state(), State::default());
    if is_merged {
        local = merge_read(replica, &put.key, *role, local, seen)?;
    }
    let basis = Basis { context, held: &local.record.state, seen: if is_merged { &nothing } else { seen } };
    let attempt = Attempt { put, is_fallback: *role == Role::Fallback, began_ms: *began_ms, provisional_clock };
    let computed = kinds::compute(replica, attempt, &local.record, basis).and_then(|computed| match &computed.change {
        Some(Change::Items { state, .. }) => {
            replica.shared.check_level(feature_needed(&put.key, state)).map(|()| computed)
        }
        _ => Ok(computed),
    });
    let Computed { change, reply, .. } = match computed.and_then(|it| it.cost.admit(replica, put, basis).map(|_| it)) {
        Ok(computed) => computed,
        // The merged state may have its first attempt.
        Err(failure) if put.is_retry && is_merged => return Ok(Err(failure.with_unknown_outcome())),
        Err(failure) => return Ok(Err(failure)),
    };

    let copy = match change {
        Some(Change::Value { cover, payload }) => Some(save_value(replica, start, local, seen, &cover, payload)?),
        Some(Change::Items { state, actor, events }) => Some(save_items(replica, start, &local, state, actor, events)),
        None if put.write.only_reads() => None,
        None if local.record.state.is_empty() || (planted(Bug::UnchangedIsNotReplicated) && !put.write.is_repair()) => {
            None
        }
        // Otherwise a repeated delete could succeed while only one disk has the first.
        None => Some(with_encoding(local.record.state)),
    };
    Ok(Ok(Saved { copy, reply }))
}

/// Merges what the read has `seen` into what this node holds.
fn merge_read(
    replica: &mut Replica,
    key: &Key,
    role: Role,
    mut local: Local,
    seen: &State,
) -> Result<Local, StoreError> {
    if role == Role::Primary {
        return replica.merge_data(key, local, seen);
    }
    let covered = local.record.state.covered_by_merge(seen);
    local.record.state.merge(seen);
    replica.covered.remember(replica.store, key, covered.iter().map(|(dot, put)| (*dot, put)), &local.record.state);
    replica.settle(key, &mut local.record.state)?;
    Ok(local)
}

fn save_value(
    replica: &mut Replica,
    start: &PutStart,
    local: Local,
    seen: &State,
    cover: &Context,
    payload: Payload,
) -> Result<(State, Bytes), StoreError> {
    let key = &start.put.key;
    if start.role == Role::Primary {
        let local = replica.merge_data(key, local, seen)?;
        let (state, encoded) = replica.because(Cause::Client).mint_data(key, local, cover, payload);
        return Ok((state, encoded.state));
    }
    let mut record = local.record;
    let before = record.state.payloads();
    record.state.merge(seen);
    replica.minting.mint_as_fallback(key, &mut record, cover, payload);
    let before = before.iter().map(|(dot, put)| (*dot, put)).chain(seen.dots());
    replica.covered.remember(replica.store, key, before, &record.state);
    Ok(with_encoding(record.state))
}

fn save_items(
    replica: &mut Replica,
    start: &PutStart,
    local: &Local,
    state: State,
    actor: Actor,
    events: Vec<Event>,
) -> (State, Bytes) {
    let key = &start.put.key;
    if start.role == Role::Primary && local.record.own_epoch != Some(actor.epoch) {
        replica.shared.outbox.observe(Event::FreshEpoch);
    }
    events.into_iter().for_each(|event| replica.shared.outbox.observe(event));
    replica.minting.recent.insert(start.put.request);
    replica.covered.remember(replica.store, key, local.record.state.dots(), &state);
    if start.role == Role::Fallback {
        replica.minting.fallback.set(key, actor.epoch, state.top(actor));
        return with_encoding(state);
    }
    let record = Record { own_epoch: Some(actor.epoch), state };
    let encoded = replica.because(Cause::Client).save(key, local.hash, &record).state;
    (record.state, encoded)
}

fn with_encoding(state: State) -> (State, Bytes) {
    let encoded = state.encode();
    (state, encoded)
}
