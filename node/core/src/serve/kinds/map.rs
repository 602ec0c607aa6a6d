//! The updates and reads of maps: the checks of an update, its author, its replies and its refusals.
//! Not here: what an update does to a state (`data/map`).

use std::collections::BTreeSet;

use super::{Attempt, Change, Computed, Slices};
use crate::base::config::Limits;
use crate::base::feature::Feature;
use crate::base::planted::{Bug, planted};
use crate::data::applied::value_hash;
use crate::data::causality::{Actor, Pages, Payload, State};
use crate::data::map::{
    self, Applied, Author, CHANGES_MAX, COUNT_MAX, Edit, EncodedUpdate, Index, ProvisionalClock, Refusal, Update, whole,
};
use crate::data::record::Record;
use crate::serve::cost::{Cost, SpaceFor};
use crate::serve::quotas::Growth;
use crate::serve::replica::Replica;
use crate::shared::Shared;
use crate::shared::effect::{Achieved, Event, Failure, Put, Reply};

/// Refuses an update that cannot be written.
pub(super) fn check(shared: &Shared, update: &EncodedUpdate) -> Result<(), Failure> {
    if let Some(old) = shared.member_without(Feature::Maps) {
        return Err(Failure::InvalidArgument(format!("{old} runs a release without maps; upgrade all nodes first")));
    }
    let (limits, update) = (&shared.settings.cluster.limits, decode(update)?);
    if let Some(old) = shared.member_without(Feature::Imports).filter(|_| update.imports()) {
        return Err(Failure::InvalidArgument(format!("{old} runs a release before 0.4.0; upgrade all nodes first")));
    }
    update.check(limits).map_err(|refusal| failure(refusal, limits))
}

/// Whether `update` would replace one of these items. An increment replaces nothing.
pub(super) fn replaces_any<'a>(update: &EncodedUpdate, found: impl Iterator<Item = &'a Payload>) -> bool {
    let Ok(Update::Changes(changes)) = update.decode() else { return true };
    let replacing = changes.iter().filter(|change| !matches!(change.edit, Edit::Add(_)));
    let names: BTreeSet<_> = replacing.map(|change| &change.name).collect();
    found.filter_map(Payload::item).any(|item| names.contains(&item.name))
}

/// The author of `put`, if `actor` writes it now. `began_ms`: the wall clock before its read.
pub(super) fn author(
    shared: &Shared,
    put: &Put,
    actor: Actor,
    provisional_clock: ProvisionalClock,
    began_ms: u64,
) -> Author {
    let (update_hash, wall_ms) = (value_hash(put.write.bytes()), shared.wall_ms_for(&put.key));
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

/// Applies an update to the coordinator's record, into which its read was merged.
pub(super) fn compute(
    replica: &mut Replica,
    attempt: Attempt,
    update: &EncodedUpdate,
    record: &Record,
) -> Result<Computed<Change>, Failure> {
    let Attempt { put, is_fallback, began_ms, provisional_clock } = attempt;
    let actor = replica.minting.actor_for(&put.key, record, is_fallback);
    let author = author(replica.shared, put, actor, provisional_clock, began_ms);
    let (limits, may_be_large) = (&replica.shared.limits_of(&put.key), replica.shared.may_be_large(&put.key));
    let mut applied = match may_be_large {
        true => map::apply_up_to_large(&record.state, &decode(update)?, author, limits)
            .map_err(|refusal| failure_of_large(refusal, limits))?,
        false => map::apply(&record.state, &decode(update)?, author, limits).map_err(|it| failure(it, limits))?,
    };
    replica.shared.mark_if_worthwhile(&put.key, &mut applied.state);
    let growth = replica.quotas.measure(put, || Growth::of_items(&record.state, &applied.state));
    let change = Change::Items { events: events_of(&applied), state: applied.state, actor };
    Ok(Computed { change: Some(change), cost: Cost { growth, space: None }, reply: None })
}

/// Applies an update to a map that lies in pages. Returns `None` if it needs the whole state.
pub(super) fn compute_on_slice(
    replica: &mut Replica,
    Attempt { put, began_ms, provisional_clock, .. }: Attempt,
    update: &EncodedUpdate,
    (pages, index): (&Pages, &mut Index),
    actor: Actor,
) -> Result<Option<Computed<Slices>>, Failure> {
    let (shared, limits) = (&*replica.shared, &replica.shared.settings.cluster.limits);
    let author = author(shared, put, actor, provisional_clock, began_ms);
    let decoded = decode(update)?;
    let covers_rest = decoded == Update::Clear && !planted(Bug::DeleteOnSlice);
    let applied = index.apply(pages, &decoded, author, limits).map_err(|it| failure_of_large(it, limits))?;
    let Some((before, applied)) = applied else { return Ok(None) };
    let growth = replica.quotas.measure(put, || Growth::of_items(&before, &applied.state));
    let reply = Some(reply_to_update(shared, update, &applied.state, false));
    let change = Some(Slices { before, events: events_of(&applied), after: applied.state, covers_rest });
    Ok(Some(Computed { change, cost: Cost { growth, space: Some(SpaceFor::Write) }, reply }))
}

fn events_of(applied: &Applied) -> Vec<Event> {
    let added = applied.has_added_provisionals.then_some(Event::ProvisionalAdded);
    added.into_iter().chain(applied.has_lacked_space.then_some(Event::ProvisionalsFull)).collect()
}

/// Applies an update to the winner of `held`.
pub(super) fn compute_at_leader(
    replica: &Replica,
    put: &Put,
    update: &EncodedUpdate,
    held: &State,
) -> Result<Computed<Payload>, Failure> {
    let shared = &*replica.shared;
    let author = author(shared, put, whole::LEADER, ProvisionalClock::default(), shared.wall_ms());
    let limits = &shared.settings.cluster.limits;
    let whole = whole::updated(held, &decode(update)?, author, limits).map_err(|refusal| failure(refusal, limits))?;
    let growth = replica.quotas.measure(put, || Growth::of_whole(held, &whole));
    Ok(Computed { change: Some(whole), cost: Cost { growth, space: None }, reply: None })
}

/// A state with counters waits. A crash would otherwise lose the dedup record of an increment that lives on in a sum.
pub(super) fn may_send_unsynced(state: &State) -> bool {
    !map::has_counters(state) || planted(Bug::CountLeavesBeforeSync)
}

/// The reply has the counters that `update` adds to. A retry gets their present counts.
pub(super) fn reply_to_update(shared: &Shared, update: &EncodedUpdate, state: &State, was_applied: bool) -> Reply {
    let entries = update.decode().map(|update| match shared.leader() {
        // Nothing in the map had expired when the leader decided.
        Some(_) => map::counts(&whole::inner(state), 0, &update),
        None => map::counts(state, shared.wall_ms(), &update),
    });
    Reply::Map { entries: entries.unwrap_or_default(), achieved: Achieved::default(), was_applied, by: None }
}

pub(super) fn reply_to_get(state: &State, is_leader_mode: bool, wall_ms: u64) -> Reply {
    let entries = if is_leader_mode { map::led_entries(state, wall_ms) } else { map::entries(state, wall_ms) };
    Reply::Map { entries, achieved: Achieved::default(), was_applied: false, by: None }
}

fn decode(update: &EncodedUpdate) -> Result<Update, Failure> {
    update.decode().map_err(|malformed| Failure::InvalidArgument(format!("changes: {}", malformed.0)))
}

/// The refusal of a map that may be large, as the client hears it.
fn failure_of_large(refusal: Refusal, limits: &Limits) -> Failure {
    failure(refusal, &Limits { names_max: limits.members_max, ..*limits })
}

/// A refusal as the client hears it.
fn failure(refusal: Refusal, limits: &Limits) -> Failure {
    let too_large = |what: &str, bytes, max: u32| Failure::TooLarge { what: what.into(), bytes, bytes_max: max.into() };
    let why = match refusal {
        Refusal::NameTooLong { bytes } => return too_large("a name", bytes, limits.key_bytes_max),
        Refusal::TooLarge { bytes } => return too_large("with this update, the map", bytes, limits.value_bytes_max),
        Refusal::StateTooLarge { bytes } => {
            return too_large(
                "with this update, the map's state (limits.stateBytesMax)",
                bytes,
                limits.state_bytes_max,
            );
        }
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
