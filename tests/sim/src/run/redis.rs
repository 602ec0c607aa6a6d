//! One run with Redis keys. It takes the course of a run with maps, with `clients` of its own.
//!
//! - Without a leader, the oracle in `invariants/redis` judges.
//! - With one, the history of each key must be linearizable (`history`).
//! - Some runs without a leader have no faults, but restarts and moves (`rollout`). The first owner runs all their
//!   writes. That history must be linearizable too, and every outcome must be known.

use std::collections::BTreeSet;

use driftkv_core::causality::{Part, State};
use driftkv_core::redis;
use driftkv_core::time::Time;

use super::churn::Churn;
use super::damage::Damage;
use super::faults::Faults;
use super::hunt::Hunt;
use super::maps::{come_to_rest, keys};
use super::operators::Operators;
use super::shape::Shape;
use super::{Options, Outcome, begin, end};
use crate::invariants::redis::LATE_MS;

mod clients;
mod history;
mod rollout;
pub(super) mod scenes;
use clients::Clients;
use rollout::Rollout;

/// How long clients and faults are busy.
const BUSY_MS: u64 = 1_500;
/// Clients end so much earlier, or the cluster would seem idle while a request waits for the step of its node.
const QUIET_MS: u64 = 10;

/// Runs `seed` to its end, or to the first violation.
pub fn run(seed: u64, options: Options) -> Outcome {
    let shape = Shape::with_redis(seed);
    let mut world = begin(seed, shape, options);
    let (mut clients, mut faults) = (Clients::new(shape, keys(shape), &mut world), Faults::new(shape));
    let (mut churn, mut operators, mut hunt) = (Churn::new(shape), Operators::new(shape), Hunt::new());
    let (mut damage, mut rollout) = (Damage::new(seed, shape, options.has_damage && !shape.is_calm()), Rollout::new());
    while world.now < Time(BUSY_MS) && world.advance() {
        clients.hear(&mut world);
        if world.now < Time(BUSY_MS - QUIET_MS) {
            clients.act(&mut world);
        }
        if shape.is_calm() {
            rollout.act(&mut world, true);
            continue;
        }
        churn.act(&mut world);
        damage.act(&mut world);
        if shape.hunts_leaders {
            hunt.disturb(&mut world);
        } else {
            operators.act(&mut world);
            faults.disturb(&mut world);
        }
    }
    if !shape.is_calm() {
        world.recover();
    }
    come_to_rest(&mut world, shape, |world| {
        clients.hear(world);
        rollout.act(world, false);
        churn.repair(world);
        damage.repair(world);
    });
    let ordered = clients.judge(&mut world);
    let mut outcome = end(world);
    outcome.counts.redis.ordered[usize::from(shape.is_calm())] = ordered;
    outcome
}

/// Whether reaping still has work on a state. A key that ever expires loses its record. If reaping is eager, any other
/// ends with one count for each name, and without baselines, receipts and idle writers.
pub(super) fn is_reapable(state: &State, is_leader_mode: bool, is_eager: bool) -> bool {
    let (mut counts, mut writers) = (BTreeSet::new(), BTreeSet::new());
    let is_compact = state.dots().all(|(dot, payload)| {
        writers.insert(dot.actor);
        payload.item().is_none_or(|item| match item.part {
            Part::ActorCount(_) => counts.insert(&item.name),
            part => !matches!(part, Part::Baseline(_) | Part::Receipt),
        })
    });
    let is_doomed = !state.is_empty() && redis::read(state, is_leader_mode, LATE_MS).value.is_none();
    is_doomed || (is_eager && !(is_compact && writers.len() == state.writer_count()))
}
