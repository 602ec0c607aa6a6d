//! Covers the expired values in a record, so that they give up their bytes and their quota before they are reaped.
//!
//! Invariants: no read at or after the given time shows a difference. The record stays, and still covers all that it did.

use bytes::Bytes;

use super::replica::{Cause, Local, Replica, load};
use crate::base::id::{Key, RequestId};
use crate::base::store::StoreError;
use crate::data::causality::State;
use crate::data::map::{Author, ProvisionalClock};
use crate::data::record::Record;
use crate::data::redis::{Context, Step, Transaction, View};
use crate::shared::effect::Event;

/// Whether `state` has values that have expired by `expired_ms`.
pub(crate) fn has_expired(key: &Key, state: &State, is_leader_mode: bool, expired_ms: u64) -> bool {
    match key.is_redis() && !is_leader_mode {
        true => state.has_value() && View::of(state, expired_ms).value.is_none(),
        false => state.dots().any(|(_, payload)| payload.is_expired(expired_ms)),
    }
}

/// Merges what a read has `found`, and covers what has expired even so. Returns the new state, if there is one.
pub(super) fn cover(
    replica: &mut Replica,
    key: &Key,
    found: &State,
    expired_ms: u64,
) -> Result<Option<State>, StoreError> {
    let local = load(replica.store, key)?.ok().filter(|local| local.is_present && replica.shared.is_owner(key));
    let Some(local) = local.filter(|local| replica.admission.takes_merge(key, found, &local.record.state)) else {
        return Ok(None);
    };
    let Local { record, hash, is_present } = replica.merge_data(key, local, found)?;
    if !is_present || !has_expired(key, &record.state, false, expired_ms) {
        return Ok(None);
    }
    let next =
        if key.is_redis() { deleted(replica, key, &record, expired_ms) } else { Some(thinned(&record, expired_ms)) };
    let Some(next) = next.filter(|next| replica.admission.log.admit(key, next.state.size()).is_ok()) else {
        return Ok(None);
    };
    replica.covered.remember(replica.store, key, record.state.dots(), &next.state);
    replica.because(Cause::Client).save(key, hash, &next);
    replica.shared.outbox.observe(Event::Reclaimed);
    Ok(Some(next.state))
}

/// The expiry of a value or of an item in a map never changes, so covering it needs no new write.
fn thinned(record: &Record, expired_ms: u64) -> Record {
    let mut next = record.clone();
    next.state.retain(|_, payload| !payload.is_expired(expired_ms));
    next
}

/// A Redis key needs the end marker and the baselines that a `DEL` would leave.
fn deleted(replica: &mut Replica, key: &Key, record: &Record, expired_ms: u64) -> Option<Record> {
    let (actor, shared) = (replica.minting.actor_for(key, record, false), &*replica.shared);
    let author = Author {
        actor,
        request: RequestId(u128::from(shared.mixed(record.state.hash())) << 64 | u128::from(expired_ms)),
        update_hash: 0,
        is_retry: false,
        wall_ms: expired_ms,
        expires_ms: None,
        provisional_clock: ProvisionalClock::default(),
        clock: shared.hybrid_clock(expired_ms),
    };
    let (user, limits) = (&Bytes::new(), shared.settings.cluster.limits);
    let context = Context {
        key: key.key(),
        user,
        limits,
        horizon: 0,
        may_be_large: false,
        interpreter: None,
        holder_without: &|_| None,
    };
    let ran = Transaction::of(Step::Restore { value: None, overwrites: true }).write(&record.state, author, context);
    Some(Record { own_epoch: Some(actor.epoch), state: ran.ok()?.state? })
}
