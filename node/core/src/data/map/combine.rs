//! What reaping leaves of a map, and when that is worth a round. Each crash, move or spell as a fallback leaves a
//! per-actor count behind, and a round combines them. See `docs/design.md`, Map compaction.
//!
//! Invariant: the result depends only on the granted state and time, so all readers write the same dots.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::apply::IMPORTED;
use super::is_expiry;
use super::{Baselines, actor_count_of, checkpoint, expiry, items, payload};
use crate::base::id::{Incarnation, RequestId};
use crate::base::planted::{Bug, planted};
use crate::data::causality::{Actor, Context, Dot, Epoch, Item, Part, Payload, State, Sum};
use crate::data::redis::heeds_later_entries;
use crate::data::redis::reap::carried_totals;

/// A map is worth a round when it has so many more useless dots and writers than useful ones. That keeps a lone
/// counter below 1 KiB.
const GARBAGE_FREE: usize = 8;

/// The shares of each counter and expiry.
type Groups<'a> = BTreeMap<(&'a Bytes, u64), Vec<(Dot, &'a Payload)>>;

/// Says until when an item is needed.
struct Lifetimes<'a> {
    baselines: Baselines,
    /// The names of the fields and shares of a Redis key. Each begins with the name of its expiry entry.
    names: BTreeSet<&'a Bytes>,
    /// The first of them, if all later expiry entries count for it.
    oldest_joint: Option<&'a Bytes>,
}

impl Lifetimes<'_> {
    fn of(state: &State) -> Lifetimes<'_> {
        let (baselines, has_expiry) = (Baselines::of(state), state.dots().any(|(_, payload)| is_expiry(payload)));
        let living =
            items(state).take_while(|_| has_expiry).filter(|(_, payload, _)| baselines.lives_until(payload) > 0);
        let names: BTreeSet<&Bytes> = living.map(|(_, _, item)| &item.name).collect();
        Lifetimes { oldest_joint: names.first().copied().filter(|it| heeds_later_entries(state, it)), names, baselines }
    }

    /// An expiry entry is needed for as long as it counts for any item.
    fn until(&self, payload: &Payload) -> u64 {
        let has_items = |item: &Item| {
            self.names.range::<&Bytes, _>(&item.name..).next().is_some_and(|name| name.starts_with(&item.name))
                || self.oldest_joint.is_some_and(|oldest| *oldest < item.name)
        };
        if is_expiry(payload) && payload.item().is_some_and(has_items) {
            u64::MAX
        } else {
            self.baselines.lives_until(payload)
        }
    }
}

/// From when on a map is worth a round, by the wall clock: when nothing lives, an item has expired, a
/// provisional increment can join a per-actor count, or much is useless. `garbage_max`: so many useless
/// dots and writers are always enough.
pub(crate) fn reapable_at(state: &State, garbage_max: usize) -> Option<u64> {
    let lifetimes = Lifetimes::of(state);
    // For each counter and expiry, whether its shares are per-actor counts. Every write comes here, so it ends early.
    let (mut counters, mut surplus) = (BTreeMap::new(), 0);
    for (_, payload, item) in items(state).filter(|(_, _, item)| lifetimes.baselines.share(item).is_some()) {
        let is_actor_count = actor_count_of(payload).is_some();
        let earlier = counters.insert((&item.name, payload.lives_until()), is_actor_count);
        surplus += usize::from(is_actor_count && earlier.is_some());
        // A further per-actor count usually takes its writer with it, so it counts twice.
        if earlier == Some(!is_actor_count) || (surplus > 0 && 2 * surplus >= garbage_max) {
            return Some(0);
        }
    }
    let lives = || state.dots().map(|(_, payload)| lifetimes.until(payload)).filter(|until_ms| *until_ms > 0);
    let Some(first_end_ms) = lives().min() else { return Some(0) };
    let (living, writers) = (lives().count(), writers_with_dots(state).len());
    let (useful, garbage) =
        (living - surplus, state.dots().count() - living + state.writer_count() - writers + 2 * surplus);
    if is_wasteful(garbage, useful, garbage_max) { Some(0) } else { expiry(first_end_ms) }
}

/// Whether so many useless dots and writers are worth a round.
pub(crate) fn is_wasteful(garbage: usize, useful: usize, garbage_max: usize) -> bool {
    garbage >= garbage_max.min(GARBAGE_FREE + useful)
}

/// Whether a round would take a fifth off a busy map, and `least` dots and writers more. `old` covers what the map knew
/// `reapAfter` ago. The shares of those who have written since do not count, because they would be back at once.
/// In a shared map, only a round removes old provisional increments, so these count in any case.
pub(crate) fn is_worth_a_pause(state: &State, old: &Context, least: usize, is_shared: bool) -> bool {
    let lifetimes = Lifetimes::of(state);
    let is_idle = |dot: Dot| old.covers(Dot { counter: state.top(dot.actor), ..dot });
    let mut useful = state.dots().filter(|(_, payload)| lifetimes.until(payload) > 0).count();
    for shares in groups(state, &lifetimes.baselines).into_values() {
        if shares.iter().any(|(_, payload)| actor_count_of(payload).is_some()) {
            let stays_old = |dot: Dot, payload| is_shared && actor_count_of(payload).is_none() && old.covers(dot);
            useful -= shares
                .iter()
                .filter(|(dot, payload)| is_idle(*dot) || stays_old(*dot, payload))
                .count()
                .saturating_sub(1);
        }
    }
    let garbage = state.dots().count() - useful + state.writer_count() - writers_with_dots(state).len();
    garbage >= least + useful / 4
}

/// The latest expiry in `state` that is not after `wall_ms`, or 0. The members must agree that it has passed.
pub(crate) fn expired_by(state: &State, wall_ms: u64) -> u64 {
    state.dots().filter_map(|(_, payload)| payload.expires_ms).filter(|at| *at <= wall_ms).max().unwrap_or(0)
}

/// One provisional increment of each retry that a round would combine. No other attempt can cancel it after that.
pub(crate) fn final_retries(state: &State) -> Vec<(Dot, &Payload)> {
    let (old, mut named) = (checkpoint::read(state), BTreeSet::new());
    let is_retry = |item: &Item| matches!(item.part, Part::Provisional { .. }) && item.update_hash != IMPORTED;
    if !items(state).any(|(_, _, item)| is_retry(item)) {
        return Vec::new();
    }
    groups(state, &Baselines::of(state))
        .into_values()
        .filter(|shares| shares.iter().any(|(_, payload)| actor_count_of(payload).is_some()))
        .flatten()
        .filter(|(dot, payload)| {
            payload.item().is_some_and(is_retry) && old.as_ref().is_none_or(|old| old.covers(*dot))
        })
        .filter(|(_, payload)| named.insert(payload.request))
        .collect()
}

/// What a reader makes of a state that all members have granted. `expired_ms`: the time that has passed for all.
pub(crate) fn reaped(state: &State, expired_ms: u64, reader: Incarnation) -> State {
    let lifetimes = Lifetimes::of(state);
    let lives = |payload: &Payload| lifetimes.until(payload) > expired_ms;
    let old = checkpoint::read(state);
    // The dedup records of a busy map would go with its record, and retries of its last updates may still come.
    if !state.dots().any(|(_, payload)| lives(payload)) && (old.is_none() || planted(Bug::BusyMapRemoved)) {
        return State::default();
    }
    let (hash, mut next, mut combined) = (state.hash(), state.clone(), BTreeSet::new());
    let number = if planted(Bug::CombinedDotPerReader) { reader.0 } else { 0 };
    // No node has a boot 0.
    let actor = Actor { incarnation: Incarnation(hash), epoch: Epoch { boot: 0, number } };
    next.retain(|_, payload| lifetimes.until(payload) > 0);
    let is_redis = !lifetimes.names.is_empty();
    let carried =
        if is_redis && !planted(Bug::CompactionDoesNotCarry) { carried_totals(state) } else { BTreeMap::new() };
    // Expired counters take their dots too, or two rounds could give one dot to different counters.
    for ((name, until_ms), mut shares) in groups(state, &lifetimes.baselines) {
        if let Some(old) = old.as_ref().filter(|_| !planted(Bug::YoungProvisionalsCombined)) {
            shares.retain(|(dot, payload)| actor_count_of(payload).is_some() || old.covers(*dot));
        }
        // A remove between grant and drop leaves a baseline for this per-actor count, and so kills the new one.
        let Some(first) = shares.iter().find_map(|(_, payload)| actor_count_of(payload)) else { continue };
        if shares.len() == 1 && !lifetimes.baselines.0.contains_key(&first.start) && !carried.contains_key(name) {
            continue;
        }
        let dot = Dot { actor, counter: next.top(actor) + 1 };
        let start = if planted(Bug::CombinedActorCountStartsAnew) { dot } else { first.start };
        let total = shares
            .iter()
            .filter_map(|(_, payload)| lifetimes.baselines.share(payload.item()?))
            .fold(0, i64::wrapping_add);
        let total = carried.get(name).copied().unwrap_or(total);
        let item = Item { name: name.clone(), update_hash: 0, part: Part::ActorCount(Sum { start, total, ..first }) };
        next.add(dot, payload(RequestId(hash.into()), item, Bytes::new(), expiry(until_ms)));
        combined.extend(shares.iter().map(|(dot, _)| *dot));
    }
    next.retain(|dot, payload| !combined.contains(&dot) && (payload.lives(expired_ms) || is_expiry(payload)));
    // A reader that missed the round would give forgotten items back, without whatever had made them dead.
    let witness = if planted(Bug::CombiningForgetsWriters) { &next } else { state };
    let dots = witness.dots().filter(|(_, payload)| !planted(Bug::ForgetsWritersWithDots) || lives(payload));
    let staying: BTreeSet<Actor> = dots.map(|(dot, _)| dot.actor).collect();
    state.writers().filter(|(writer, _)| !staying.contains(writer)).for_each(|(writer, _)| next.forget(writer));
    next
}

fn groups<'a>(state: &'a State, baselines: &Baselines) -> Groups<'a> {
    let mut groups = Groups::new();
    for (dot, payload, item) in items(state).filter(|(_, _, item)| baselines.share(item).is_some()) {
        groups.entry((&item.name, payload.lives_until())).or_default().push((dot, payload));
    }
    groups
}

fn writers_with_dots(state: &State) -> BTreeSet<Actor> {
    state.dots().map(|(dot, _)| dot.actor).collect()
}
