//! Runs with two or three regions, each of which is a cluster of its own. Source: docs/design.md, Regions.
//!
//! - `world` has the clusters and their events, and `wan` the streams between them.
//! - `clients` write and read in all regions, `faults` disturb them, and the `operator` links, loses and restores them.
//! - The `oracle` judges what disks and clients see, and `ending` waits for all regions to agree.
//! - `scenes` are scripts on a `stage`, for the rules that chance seldom needs.
//!
//! Not here: the rules within one cluster, which the other modes judge more closely.

use driftkv_core::time::Time;
use rand::RngExt;

use crate::run::{Counts, Options, Outcome};

mod clients;
mod ending;
mod faults;
mod operator;
mod oracle;
pub mod scenes;
mod stage;
mod wan;
mod world;
use clients::Clients;
use faults::Faults;
use operator::Operator;
pub use oracle::RegionCounts;
use world::{Tuning, World};

/// For how long clients and faults act.
const ACT_MS: u64 = 4_000;

/// Runs `seed` to its end, or to the first violation.
pub(crate) fn run(seed: u64, options: Options) -> Outcome {
    let mut world = World::new(seed, options);
    let mut pick = |choices: [u64; 4]| choices[world.rng.random_range(0..4)];
    let tuning = Tuning {
        delay_ms: pick([2, 10, 20, 40]),
        sync_ms: pick([3, 3, 8, 25]),
        reap_after_ms: pick([10, 10, 60, 300]),
        pending_keys_max: pick([2, 4, 1_000, 1_000]) as usize,
        full_sync_interval_ms: pick([2_500, u64::MAX, u64::MAX, u64::MAX]),
        is_scripted: false,
    };
    world.tuning = tuning;
    let mut operator = Operator::new(&mut world);
    let (mut clients, mut faults) = (Clients::new(&mut world), Faults::new(&mut world, options.has_damage));
    while world.now < Time(ACT_MS) && world.advance() {
        clients.hear(&mut world);
        clients.act(&mut world);
        operator.act(&mut world);
        faults.disturb(&mut world);
    }
    faults::recover(&mut world);
    ending::converge(&mut world, |world| {
        clients.hear(world);
        operator.reconcile(world);
    });
    clients.judge_watchers(&mut world);
    outcome(world)
}

fn outcome(world: World) -> Outcome {
    let counts = Counts { regions: world.oracle.counts, ..Counts::default() };
    Outcome { breaches: world.oracle.breaches, trace: world.trace.lines(), counts }
}

fn chance(world: &mut World, percent: u32) -> bool {
    world.rng.random_ratio(percent, 100)
}
