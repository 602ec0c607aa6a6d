//! What coordinators and leaders do for the transactions of Redis keys. See `docs/design.md`, Redis keys.
//!
//! A transaction is a put that reads first, as an update of a map does. It differs in three ways:
//! - Only an owner runs it. A fallback would call the key missing, and acknowledge a delete that deletes nothing.
//! - If its replies depend on what it finds, only the first owner runs it (`handover`).
//! - One that changes nothing still replicates what it has read. Otherwise a repeated delete could succeed while only
//!   one disk has the first.
//!
//! Not here: what commands do to a state (`data/redis`).

mod handover;

pub(crate) use handover::Handover;

use super::maps::{self, Written};
use super::replica::{Local, Replica};
use crate::base::feature::Feature;
use crate::base::id::Key;
use crate::base::planted::{Bug, planted};
use crate::data::applied::value_hash;
use crate::data::causality::{Actor, Payload, State};
use crate::data::map::{ProvisionalClock, whole as whole_map};
use crate::data::record::Record;
use crate::data::redis::{Context, Outcome, Ran, Transaction, read, whole};
use crate::shared::Shared;
use crate::shared::effect::{Achieved, Event, Failure, Intent, Put, Reply};

/// Refuses a transaction that cannot be written, and any other put to a Redis key.
pub(super) fn check(shared: &Shared, put: &Put) -> Result<(), Failure> {
    if put.key.is_redis() != (put.intent == Intent::Transaction) {
        return Err(Failure::InvalidArgument("intent: only Redis keys take transactions, and nothing else".to_owned()));
    }
    check_members(shared, &put.key)
}

/// Refuses to serve Redis keys while a member could not read them.
pub(super) fn check_members(shared: &Shared, key: &Key) -> Result<(), Failure> {
    let Some(old) = key.is_redis().then(|| shared.member_without(Feature::Redis)).flatten() else { return Ok(()) };
    Err(Failure::InvalidArgument(format!("{old} runs a release without Redis keys; upgrade all nodes first")))
}

/// Whether `put` is a transaction that must run at the first owner of its key.
pub(super) fn is_ordered(put: &Put) -> bool {
    put.intent == Intent::Transaction && put.value.as_deref().is_some_and(Transaction::is_ordered)
}

/// The reply with this outcome, before it is known who took part.
pub(super) fn reply(outcome: Outcome) -> Reply {
    Reply::Redis { outcome, achieved: Achieved::default(), by: None }
}

/// Runs the transaction in `put` on this owner's record, into which its read was merged.
pub(super) fn write(replica: &mut Replica, put: &Put, local: Local) -> Result<Written, Failure> {
    let (key, before) = (&put.key, &local.record.state);
    let transaction = transaction_of(put)?;
    if transaction.watched.is_some_and(|version| version != read(before, false, replica.shared.wall_ms()).version) {
        return Ok(unchanged(before, Outcome::Aborted));
    }
    let actor = replica.minting.actor_for(key, &local.record, false);
    let Ran { replies, state, .. } = run(replica, put, &transaction, (before, before), actor)?;
    let outcome = Outcome::Ran(replies);
    let Some(state) = state else { return Ok(unchanged(before, outcome)) };
    if local.record.own_epoch != Some(actor.epoch) {
        replica.shared.outbox.observe(Event::FreshEpoch);
    }
    replica.minting.recent.insert(put.request);
    let record = Record { own_epoch: Some(actor.epoch), state };
    replica.covered.remember(replica.store, key, before.dots(), &record.state);
    let encoded = replica.save(key, local.hash, &record).state;
    Ok(Written { copy: Some((record.state, encoded)), outcome: Some(outcome) })
}

fn unchanged(state: &State, outcome: Outcome) -> Written {
    let is_skipped = state.is_empty() || planted(Bug::UnchangedIsNotReplicated);
    Written { copy: (!is_skipped).then(|| (state.clone(), state.encode())), outcome: Some(outcome) }
}

/// Runs the transaction in `put` on the winner of `held`. Returns what a leader writes over that, if anything.
pub(super) fn lead(replica: &mut Replica, put: &Put, held: &State) -> Result<(Option<Payload>, Outcome), Failure> {
    let transaction = transaction_of(put)?;
    let is_changed =
        transaction.watched.is_some_and(|version| version != whole::version(held, replica.shared.wall_ms()));
    if is_changed && !planted(Bug::WatchedKeyIgnored) {
        // The first attempt of a retry may be what has changed the key.
        return if put.is_retry { Err(Failure::Conflict) } else { Ok((None, Outcome::Aborted)) };
    }
    let before = whole_map::inner(held);
    let Ran { replies, state, .. } = run(replica, put, &transaction, (&before, held), whole_map::LEADER)?;
    // A retry is written even if it changes nothing. Otherwise its first attempt could arrive later, and run as well.
    let state = state.or((put.is_retry && !planted(Bug::UnchangedRetryIsNotWritten)).then_some(before));
    let update_hash = value_hash(put.value.as_ref());
    Ok((state.map(|state| whole::wrap(&state, put.request, update_hash)), Outcome::Ran(replies)))
}

fn transaction_of(put: &Put) -> Result<Transaction, Failure> {
    let transaction = Transaction::decode(put.value.clone().unwrap_or_default());
    transaction.map_err(|malformed| Failure::InvalidArgument(format!("transaction: {}", malformed.0)))
}

/// Runs it on the items in `before`. Quotas and disks judge only what it turns out to add to the record `held`.
fn run(
    replica: &mut Replica,
    put: &Put,
    transaction: &Transaction,
    (before, held): (&State, &State),
    actor: Actor,
) -> Result<Ran, Failure> {
    let shared = &*replica.shared;
    let author = maps::author(shared, put, actor, ProvisionalClock::default(), shared.wall_ms());
    let limits = shared.settings.cluster.limits;
    let context = Context { key: put.key.key(), user: &put.user, limits, interpreter: shared.settings.interpreter };
    let ran = transaction.write(before, author, context)?;
    let Some(after) = &ran.state else { return Ok(ran) };
    if ran.has_grown {
        replica.quotas.check_items(shared, put, before, after)?;
    }
    let nothing = State::default();
    replica.admission.check_write(shared, (put, &nothing.context()), held, &nothing)?;
    Ok(ran)
}
