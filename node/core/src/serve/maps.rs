//! What coordinators and leaders share when they serve maps: the checks of an update, its author, and its refusals.
//! Not here: what an update does to a state (`data/map`).

use bytes::Bytes;

use super::coordinator::Role;
use super::replica::{Local, Replica};
use crate::base::config::Limits;
use crate::base::feature::Feature;
use crate::base::id::Key;
use crate::base::planted::{Bug, planted};
use crate::base::store::StoreError;
use crate::data::applied::value_hash;
use crate::data::causality::{Actor, Payload, State};
use crate::data::map;
use crate::data::map::{Author, CHANGES_MAX, COUNT_MAX, ProvisionalClock, Refusal, Update, whole};
use crate::data::record::Record;
use crate::data::redis::Outcome;
use crate::shared::Shared;
use crate::shared::effect::Event;
use crate::shared::effect::{Failure, Intent, Put};

/// What a coordinator has made of an update or a transaction.
pub(super) struct Written {
    /// The state to replicate, with its encoding; `None` if the key has none.
    pub(super) copy: Option<(State, Bytes)>,
    /// What the client of a transaction hears afterwards.
    pub(super) outcome: Option<Outcome>,
}

/// Refuses an update that cannot be written, and any other put to a map. Its context could cover increments.
pub(super) fn check(shared: &Shared, put: &Put) -> Result<(), Failure> {
    if put.key.is_map() != (put.intent == Intent::Update) && !planted(Bug::ContextCoversItems) {
        return Err(Failure::InvalidArgument("intent: maps take only updates, and values take none".to_owned()));
    }
    if put.intent != Intent::Update {
        return Ok(());
    }
    if let Some(old) = shared.member_without(Feature::Maps) {
        return Err(Failure::InvalidArgument(format!("{old} runs a release without maps; upgrade all nodes first")));
    }
    let (limits, update) = (&shared.settings.cluster.limits, update_of(put)?);
    if let Some(old) = shared.member_without(Feature::Imports).filter(|_| update.imports()) {
        return Err(Failure::InvalidArgument(format!("{old} runs a release before 0.4.0; upgrade all nodes first")));
    }
    update.check(limits).map_err(|refusal| failure(refusal, limits))
}

/// The update that `put` carries.
pub(super) fn update_of(put: &Put) -> Result<Update, Failure> {
    let update = Update::decode(put.value.clone().unwrap_or_default());
    update.map_err(|malformed| Failure::InvalidArgument(format!("changes: {}", malformed.0)))
}

/// The author of `put`, if `actor` writes it now. `began_ms`: the wall clock before its read.
pub(super) fn author(
    shared: &Shared,
    put: &Put,
    actor: Actor,
    provisional_clock: ProvisionalClock,
    began_ms: u64,
) -> Author {
    let (update_hash, wall_ms) = (value_hash(put.value.as_ref()), shared.wall_ms());
    let (request, is_retry, expires_ms) = (put.request, put.is_retry, put.expires_ms(wall_ms));
    Author {
        actor,
        request,
        update_hash,
        is_retry,
        wall_ms,
        expires_ms,
        provisional_clock,
        clock: shared.hybrid_clock(began_ms),
    }
}

/// Merges what the read of an update has `seen` into what this node holds. A fallback stores nothing yet.
pub(super) fn merge_read(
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

/// Writes the update in `put` on the result of that. The clocks are those of [`author`].
pub(super) fn write(
    replica: &mut Replica,
    put: &Put,
    role: Role,
    local: Local,
    (provisional_clock, began_ms): (ProvisionalClock, u64),
) -> Result<Written, Failure> {
    let (key, is_fallback) = (&put.key, role == Role::Fallback);
    let actor = replica.minting.actor_for(key, &local.record, is_fallback);
    let author = author(replica.shared, put, actor, provisional_clock, began_ms);
    let limits = &replica.shared.settings.cluster.limits;
    let applied =
        map::apply(&local.record.state, &update_of(put)?, author, limits).map_err(|it| failure(it, limits))?;
    replica.quotas.check_items(replica.shared, put, &local.record.state, &applied.state)?;
    let events = [
        (!is_fallback && local.record.own_epoch != Some(actor.epoch), Event::FreshEpoch),
        (applied.has_added_provisionals, Event::ProvisionalAdded),
        (applied.has_lacked_space, Event::ProvisionalsFull),
    ];
    events.into_iter().filter(|(is, _)| *is).for_each(|(_, event)| replica.shared.outbox.observe(event));
    replica.minting.recent.insert(put.request);
    let record = Record { own_epoch: Some(actor.epoch), state: applied.state };
    replica.covered.remember(replica.store, key, local.record.state.dots(), &record.state);
    let encoded = if is_fallback {
        replica.minting.fallback.set(key, actor.epoch, record.state.top(actor));
        record.state.encode()
    } else {
        replica.save(key, local.hash, &record).state
    };
    Ok(Written { copy: Some((record.state, encoded)), outcome: None })
}

/// What a leader writes over the winner of `state` for the update in `put`.
pub(super) fn led_payload(replica: &Replica, put: &Put, state: &State) -> Result<Payload, Failure> {
    let shared = &*replica.shared;
    let author = author(shared, put, whole::LEADER, ProvisionalClock::default(), shared.wall_ms());
    let limits = &shared.settings.cluster.limits;
    let whole = whole::updated(state, &update_of(put)?, author, limits).map_err(|refusal| failure(refusal, limits))?;
    replica.quotas.check_whole(shared, put, state, &whole).map(|()| whole)
}

/// A refusal as the client hears it.
pub(super) fn failure(refusal: Refusal, limits: &Limits) -> Failure {
    let too_large = |what: &str, bytes, max: u32| Failure::TooLarge { what: what.into(), bytes, bytes_max: max.into() };
    let why = match refusal {
        Refusal::NameTooLong { bytes } => return too_large("a name", bytes, limits.key_bytes_max),
        Refusal::TooLarge { bytes } => return too_large("with this update, the map", bytes, limits.value_bytes_max),
        Refusal::TooManyNames { names } => return Failure::TooManyNames { names, names_max: limits.names_max },
        Refusal::ChangeCount(count) => format!("changes: there are {count}; allowed are 1 to {CHANGES_MAX}"),
        Refusal::NamedTwice { index } => {
            format!("changes[{index}]: an earlier change has the same name; an update changes each name once")
        }
        Refusal::Amount { index } => format!("changes[{index}]: the amount must be from -{COUNT_MAX} to {COUNT_MAX}"),
        Refusal::Count { count } => {
            format!("changes: a count would be {count}; allowed is -{COUNT_MAX} to {COUNT_MAX}")
        }
    };
    Failure::InvalidArgument(why)
}
