//! One run with maps and with last write wins. Clients (`clients`), faults and changes of the members act for a short
//! time. Then everything heals, and reaping has to leave each key compact. Some clusters are then backed
//! up and restored. Without a leader, the oracle in `invariants/values` judges. With one, the history
//! must be linearizable (`led`). Rules that random runs seldom need have scripts of their own (`scenes`).

use std::collections::BTreeSet;

use driftkv_core::causality::{Part, State};
use driftkv_core::id::Key;
use driftkv_core::time::Time;

use super::churn::Churn;
use super::damage::Damage;
use super::faults::Faults;
use super::operators::Operators;
use super::sequel::Cast;
use super::shape::Shape;
use super::stale_copies::StaleCopies;
use super::{Options, Outcome, backup, begin, converge, end, redis};
use crate::world::World;
use crate::world::buckets::BUCKET;
use crate::world::watchers::WATCHERS;

pub(super) mod clients;
mod led;
pub mod scenes;
use clients::Clients;

/// How long clients and faults are busy.
const BUSY_MS: u64 = 1_700;

/// The keys of a run: a plain one, and then the maps. The first map has the name of the plain key.
pub(super) fn keys(shape: Shape) -> Vec<Key> {
    if shape.serves_redis() {
        return (0..shape.keys).map(|n| Key::redis(BUCKET.as_bytes(), format!("k{n}"))).collect();
    }
    let maps = (0..shape.keys).map(|n| Key::map(BUCKET, format!("k{n}")));
    (!shape.is_leader_mode).then(|| Key::new(BUCKET, "k0")).into_iter().chain(maps).collect()
}

/// Runs `seed` to its end, or to the first violation.
pub fn run(seed: u64, options: Options) -> Outcome {
    let shape = Shape::with_maps(seed);
    let mut world = begin(seed, shape, options);
    let (mut clients, mut faults) = (Clients::new(shape, keys(shape), &mut world), Faults::new(shape));
    if options.has_watches {
        world.start_watchers(WATCHERS, &keys(shape));
    }
    let (mut churn, mut operators) = (Churn::new(shape), Operators::new(shape));
    let mut damage = Damage::new(seed, shape, options.has_damage);
    let mut stale_copies = StaleCopies::new(shape);
    // A key takes a limited number of writes, and some must be left for the time of the backup.
    let until = Time(if shape.sequel.is_empty() { BUSY_MS } else { BUSY_MS / 3 });
    while world.now < until && world.advance() {
        clients.hear(&mut world, true);
        clients.act(&mut world);
        churn.act(&mut world);
        operators.act(&mut world);
        stale_copies.act(&mut world);
        damage.act(&mut world);
        faults.disturb(&mut world);
    }
    world.recover();
    come_to_rest(&mut world, shape, |world| {
        clients.hear(world, false);
        churn.repair(world);
        damage.repair(world);
    });
    if !shape.sequel.is_empty() && world.is_sound() {
        clients.slow_down();
        let mut cast = Cast { shape, clients: &mut clients, faults: &mut faults, churn: &mut churn };
        backup::back_up_and_restore(&mut cast, &mut world);
        world.recover();
        come_to_rest(&mut world, shape, |world| {
            clients.hear(world, false);
            churn.repair(world);
        });
    }
    world.judge_watchers();
    let led = clients.history.judge(&mut world);
    let mut outcome = end(world);
    outcome.counts.values.led = led;
    outcome
}

/// Waits until all replicas agree and reaping is done, and judges what they hold.
pub(super) fn come_to_rest(world: &mut World, shape: Shape, hear: impl FnMut(&mut World)) {
    // Nothing is reaped before it has expired by the slowest clock.
    world.align_clocks();
    let is_eager = shape.tuning.maps.is_some_and(|tuning| tuning.dead_writers_max == 1) && !shape.is_leader_mode;
    let has_work = |key: &Key, state: &State| match key.is_redis() {
        true => redis::is_reapable(state, shape.is_leader_mode, is_eager),
        false => is_reapable(key, state, is_eager),
    };
    converge::settle_keys(world, &keys(shape), has_work, hear);
    for key in keys(shape) {
        if let Some((_, state)) = world.stored(&key).first().filter(|_| world.is_sound()) {
            world.judge_mut().value_ended(&key, state);
        }
    }
}

/// Whether reaping still has work on a state. If it is eager, it goes on until each counter has one
/// per-actor count for each expiry, and until no baseline, receipt or idle writer is left. Provisional increments may
/// stay in a counter without a per-actor count.
fn is_reapable(key: &Key, state: &State, is_eager: bool) -> bool {
    if !key.is_map() {
        return converge::is_reapable(state);
    }
    let (mut actor_counts, mut provisionals, mut writers) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    let (mut lasts, mut is_compact) = (false, true);
    for (dot, payload) in state.dots() {
        let Some(item) = payload.item() else { continue };
        writers.insert(dot.actor);
        match item.part {
            Part::Whole => return false,
            Part::Baseline(_) | Part::Receipt => is_compact = false,
            Part::ActorCount(_) => is_compact &= actor_counts.insert(&item.name),
            Part::Provisional { .. } => _ = provisionals.insert(&item.name),
            Part::Field { .. } | Part::Expiry(_) => {}
        }
        if payload.expires_ms.is_some() {
            return true;
        }
        lasts |= !matches!(item.part, Part::Baseline(_) | Part::Receipt);
    }
    is_compact &= writers.len() == state.writer_count();
    !state.is_empty() && (!lasts || !actor_counts.is_disjoint(&provisionals) || (is_eager && !is_compact))
}
