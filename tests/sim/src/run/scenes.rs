//! A scene is a script for a rule that random runs seldom need, or for a case in which a run has once failed.
//! It asserts that its case has happened, and is judged like a random run.
//! The scenes of maps, Redis keys and regions lie beside their runs.

use super::stage::{Set, Stage};
use super::{Options, Outcome, maps, redis, regions, room, sickness};

/// A name, the clusters at the beginning, and a script.
pub(super) type Scene = (&'static str, Set, fn(&mut Stage));

macro_rules! scenes {
    ($($name:ident: $set:ident $(($($size:expr),*))?,)*) => {
        pub(in crate::run) const SCENES: &[$crate::run::scenes::Scene] =
            &[$((stringify!($name), $crate::run::stage::Set::$set $((&[$($size),*]))?, $name)),*];
    };
}
pub(super) use scenes;

mod disks;
mod reaping;
mod timers;
mod writers;

/// The scenes whose key is a Redis key.
const OF_REDIS: [&[Scene]; 4] =
    [redis::scenes::SCENES, redis::scenes::reads::SCENES, redis::scenes::expiries::SCENES, sickness::scenes::SCENES];

fn all() -> impl Iterator<Item = &'static Scene> {
    let of_modes = [maps::scenes::SCENES].into_iter().chain(OF_REDIS);
    let of_regions = [
        regions::scenes::SCENES,
        regions::scenes::expiries::SCENES,
        regions::scenes::local::SCENES,
        regions::scenes::parted::SCENES,
        regions::scenes::levels::SCENES,
        regions::scenes::refills::SCENES,
        room::scenes::SCENES,
    ];
    of_modes.chain(of_regions).chain([disks::SCENES, reaping::SCENES, timers::SCENES, writers::SCENES]).flatten()
}

/// The names of all scenes.
pub fn names() -> impl Iterator<Item = &'static str> {
    all().map(|(name, ..)| *name)
}

/// Plays the scene with this name, if there is one.
pub fn play(name: &str, options: Options) -> Option<Outcome> {
    let is_named = |(known, ..): &&Scene| *known == name;
    let (_, set, script) = all().find(is_named)?;
    let mut stage = Stage::new(*set, OF_REDIS.into_iter().flatten().any(|scene| is_named(&scene)), options);
    script(&mut stage);
    Some(stage.end())
}
