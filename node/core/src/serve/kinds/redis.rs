//! The transactions and reads of Redis keys. See `docs/design.md`, Redis keys.
//!
//! A transaction is a put that reads first, as an update of a map does. It differs in three ways:
//! - Only an owner runs it. A fallback would call the key missing, and acknowledge a delete that deletes nothing.
//! - If its replies depend on what it finds, only the first owner runs it (`serve/handover`).
//! - It may change nothing, so quotas and disks judge only what it turns out to add.
//!
//! Not here: the types of Redis, and what commands do to a state (`data/redis`).

use bytes::Bytes;

use super::map::author;
use super::{Change, Computed, Slices};
use crate::base::feature::Feature;
use crate::base::id::Key;
use crate::base::planted::{Bug, planted};
use crate::data::applied::value_hash;
use crate::data::causality::{Actor, Pages, Payload, State};
use crate::data::map::{Author, ProvisionalClock, whole as whole_map};
use crate::data::record::Record;
use crate::data::redis::{
    Context, EncodedTransaction, Index, Outcome, Ran, Step, Transaction, read, whole, without_evicted,
};
use crate::serve::cost::{Cost, SpaceFor};
use crate::serve::quotas::Growth;
use crate::serve::replica::Replica;
use crate::shared::Shared;
use crate::shared::effect::{Achieved, Failure, Put, Reply};

/// Refuses to serve Redis keys while a member could not read them.
pub(super) fn check_members(shared: &Shared) -> Result<(), Failure> {
    let Some(old) = shared.member_without(Feature::Redis) else { return Ok(()) };
    Err(Failure::InvalidArgument(format!("{old} runs a release without Redis keys; upgrade all nodes first")))
}

/// Refuses a transaction with a command that some holder of its key does not know. That may be the one who would run it.
pub(super) fn check(shared: &Shared, key: &Key, transaction: &EncodedTransaction) -> Result<(), Failure> {
    check_members(shared)?;
    // No command is newer than these, so most transactions need not be decoded.
    if shared.holders_have(Feature::FloatCounts, &key.bucket_name()) {
        return Ok(());
    }
    let why = decode(transaction)?.steps.iter().find_map(|step| match step {
        Step::Command(command, _) => command.why_unavailable(&|feature| holder_without(shared, key, feature)),
        Step::Restore { value: Some(value), .. } => {
            let why = holder_without(shared, key, value.kind.feature()?)?;
            Some(format!("the type {} is not available yet: {why}", value.kind.name()))
        }
        Step::Extend(..) => {
            Some(format!("large keys are not available yet: {}", holder_without(shared, key, Feature::LargeKeys)?))
        }
        Step::Script(_) | Step::Restore { .. } => None,
    });
    why.map_or(Ok(()), |why| Err(Failure::InvalidArgument(why)))
}

fn holder_without(shared: &Shared, key: &Key, feature: Feature) -> Option<String> {
    shared.holder_without(feature, &key.bucket_name()).filter(|_| !planted(Bug::RedisRulesDoNotWait))
}

/// Runs a transaction on this owner's record, into which its read was merged.
pub(super) fn compute(
    replica: &mut Replica,
    put: &Put,
    transaction: &EncodedTransaction,
    record: &Record,
) -> Result<Computed<Change>, Failure> {
    let (transaction, before) = (decode(transaction)?, &record.state);
    let shown = || without_evicted(before, replica.shared.horizon_of(&put.key));
    if transaction
        .watched
        .is_some_and(|version| version != read(&shown(), false, replica.shared.wall_ms_for(&put.key)).version)
    {
        return Ok(aborted());
    }
    let actor = replica.minting.actor_for(&put.key, record, false);
    let Computed { change, cost, reply } = run(replica, put, &transaction, before, actor)?;
    Ok(Computed { change: change.map(|state| Change::Items { state, actor, events: Vec::new() }), cost, reply })
}

/// Runs a transaction on the winner of `held`.
pub(super) fn compute_at_leader(
    replica: &mut Replica,
    put: &Put,
    transaction: &EncodedTransaction,
    held: &State,
) -> Result<Computed<Payload>, Failure> {
    let transaction = decode(transaction)?;
    let is_changed =
        transaction.watched.is_some_and(|version| version != whole::version(held, replica.shared.wall_ms()));
    if is_changed && !planted(Bug::WatchedKeyIgnored) {
        // The first attempt of a retry may be what has changed the key.
        return if put.is_retry { Err(Failure::Conflict) } else { Ok(aborted()) };
    }
    let before = whole_map::inner(held);
    let Computed { mut change, mut cost, reply } = run(replica, put, &transaction, &before, whole_map::LEADER)?;
    // A retry is written even if it changes nothing. Otherwise its first attempt could arrive later, and run as well.
    if change.is_none() && put.is_retry && !planted(Bug::UnchangedRetryIsNotWritten) {
        (change, cost) = (Some(before), Cost::of_space(SpaceFor::Write));
    }
    let change = change.map(|state| whole::wrap(&state, put.request, value_hash(put.write.bytes())));
    Ok(Computed { change, cost, reply })
}

/// The reply to a transaction that an earlier attempt has applied.
pub(super) fn reply_to_retry() -> Reply {
    reply(Outcome::AppliedBefore)
}

pub(super) fn reply_to_get(state: &State, is_leader_mode: bool, wall_ms: u64) -> Reply {
    reply(Outcome::Read(read(state, is_leader_mode, wall_ms)))
}

fn decode(transaction: &EncodedTransaction) -> Result<Transaction, Failure> {
    transaction.decode().map_err(|malformed| Failure::InvalidArgument(format!("transaction: {}", malformed.0)))
}

/// Runs it on the items in `before`.
fn run(
    replica: &mut Replica,
    put: &Put,
    transaction: &Transaction,
    before: &State,
    actor: Actor,
) -> Result<Computed<State>, Failure> {
    let shared = &*replica.shared;
    let mut ran = in_context(shared, put, actor, |author, context| transaction.write(before, author, context))?;
    match ran.state.as_mut() {
        Some(state) if ran.must_be_large && shared.may_be_large(&put.key) => state.mark_large(),
        Some(state) if ran.is_collection => shared.mark_if_worthwhile(&put.key, state),
        _ => {}
    }
    Ok(judge(replica, put, transaction, before, ran))
}

/// Runs a transaction on a key that lies in pages. Returns `None` if it needs the whole state.
pub(super) fn compute_on_slice(
    replica: &mut Replica,
    put: &Put,
    transaction: &EncodedTransaction,
    (pages, index): (&Pages, &Index),
    actor: Actor,
) -> Result<Option<Computed<Slices>>, Failure> {
    let Some(transaction) = Some(decode(transaction)?).filter(|it| it.watched.is_none()) else { return Ok(None) };
    let run = |author, context: Context| index.run(pages, &transaction, author, context);
    let Some((before, ran)) = in_context(replica.shared, put, actor, run)? else { return Ok(None) };
    if let Some(cache) = replica.shared.cache_activity(&put.key).filter(|_| put.write.only_reads()) {
        *(if index.value().is_some() { &mut cache.hits } else { &mut cache.misses }) += 1;
    }
    let covers_rest = ran.has_cleared && !planted(Bug::DeleteOnSlice);
    let Computed { change, cost, reply } = judge(replica, put, &transaction, &before, ran);
    Ok(Some(Computed {
        change: change.map(|after| Slices { before, after, covers_rest, events: Vec::new() }),
        cost,
        reply,
    }))
}

/// Calls `run` with the author of `put` and the surroundings of its key.
fn in_context<T>(shared: &Shared, put: &Put, actor: Actor, run: impl FnOnce(Author, Context) -> T) -> T {
    let context = Context {
        key: put.key.key(),
        user: &put.user,
        limits: shared.limits_of(&put.key),
        horizon: shared.horizon_of(&put.key),
        may_be_large: shared.may_be_large(&put.key),
        interpreter: shared.settings.interpreter,
        holder_without: &|feature| holder_without(shared, &put.key, feature),
    };
    run(author(shared, put, actor, ProvisionalClock::default(), shared.write_time_ms(&put.key)), context)
}

/// Works out what a transaction costs that has run on `before`.
fn judge(replica: &mut Replica, put: &Put, transaction: &Transaction, before: &State, ran: Ran) -> Computed<State> {
    let Ran { replies, state, has_grown, adds_items, has_popped, .. } = ran;
    if has_popped && replica.shared.is_shared(&put.key) {
        *replica.shared.shared_pops.entry(Bytes::copy_from_slice(&put.key.bucket_name())).or_default() += 1;
    }
    let grown = state.as_ref().filter(|_| has_grown);
    let growth = grown.and_then(|after| replica.quotas.measure(put, || Growth::of_items(before, after)));
    let is_unchecked = transaction.grows_only_by_scripts() && !planted(Bug::FullDiskTakesAllScripts);
    let space = if adds_items && is_unchecked { SpaceFor::Value } else { SpaceFor::Write };
    let cost = Cost { growth, space: state.is_some().then_some(space) };
    Computed { change: state, cost, reply: Some(reply(Outcome::Ran(replies))) }
}

fn aborted<T>() -> Computed<T> {
    Computed { reply: Some(reply(Outcome::Aborted)), ..Computed::of(None) }
}

/// The reply with this outcome, before it is known who took part.
fn reply(outcome: Outcome) -> Reply {
    Reply::Redis { outcome, achieved: Achieved::default(), by: None }
}
