//! One run with two or three regions, each of which is a cluster of its own. Source: docs/design.md, Regions.
//!
//! Each cluster has the faults, the damage and the judge of the other runs. In addition:
//! - `clients` write and read in all regions, and `faults` disturb what lies between them.
//! - The `operator` links, loses and restores regions, and `ending` waits for all of them to agree.
//! - The oracle in `invariants/regions` judges what spans several regions.
//! - `scenes` are scripts, which are made of `steps`.

use driftkv_core::time::Time;

use super::ambush::chance;
use super::damage::Damage;
use super::faults::Faults;
use super::shape::Shape;
use super::stale_copies::StaleCopies;
use super::{Options, Outcome, begin, end};
use crate::world::watchers::WATCHERS;

mod clients;
mod ending;
mod faults;
pub(super) mod operator;
pub(super) mod scenes;
mod steps;
use clients::Clients;
pub(super) use clients::Writer;
pub(super) use ending::{converge, unsettled};
pub(super) use faults::WanFaults;
pub(super) use operator::Operator;
pub(super) use steps::SCRIPTED;

/// For how long clients and faults act.
pub(super) const ACT_MS: u64 = 4_000;

/// Runs `seed` to its end, or to the first violation. Every fourth run has damage in any case, and each has a watcher.
pub fn run(seed: u64, options: Options) -> Outcome {
    let shape = Shape::with_regions(seed).with_hardships(seed);
    let mut world = begin(seed, shape, options);
    let (mut operator, mut clients) = (Operator::new(&mut world), Clients::new(&mut world));
    world.start_watchers(if options.has_watches { WATCHERS } else { 1 }, &[clients.watched_key()]);
    let has_damage = chance(&mut world, 25) || options.has_damage;
    let (mut faults, mut wan_faults) = (Faults::new(shape), WanFaults::new(shape, has_damage));
    let (mut damage, mut stale_copies) = (Damage::new(seed, shape, has_damage), StaleCopies::new(shape));
    while world.now < Time(ACT_MS) && world.advance() {
        clients.hear(&mut world);
        clients.act(&mut world);
        operator.act(&mut world);
        stale_copies.act(&mut world);
        damage.act(&mut world);
        faults.disturb(&mut world);
        wan_faults.disturb(&mut world);
    }
    world.recover();
    converge(&mut world, |world| {
        clients.hear(world);
        operator.reconcile(world);
        damage.repair(world);
    });
    world.judge_watchers();
    end(world)
}
