//! `make planted`: plants each bug in turn, and runs seeds until the invariant that guards against
//! it fails.
//! Only this invariant is checked, so it catches the bug on its own. The same seed must pass
//! without the bug.
use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use driftkv_core::planted::{Bug, plant};
use driftkv_sim::invariants::Invariant;
use driftkv_sim::run::{Mode, Options, check, run, scenes};
use strum::VariantArray;

mod scripted;
mod seeded;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const SEEDS: u64 = 5_000;

/// Where a bug is looked for.
#[derive(Clone, Copy)]
enum Runs {
    Scene(&'static str),
    Seeds(Options),
}

impl Runs {
    fn name(self) -> &'static str {
        match self {
            Runs::Scene(name) => name,
            Runs::Seeds(options) => options.mode.name(),
        }
    }
}

fn all() -> impl Iterator<Item = (Bug, Invariant, Runs)> {
    let of = |mode| Options { mode, ..Options::default() };
    let lists: [(&[(Bug, Invariant)], Options); 11] = [
        (seeded::ROOM, of(Mode::Room)),
        (seeded::REAPING, of(Mode::Reaping)),
        (seeded::MOVING, of(Mode::Members)),
        (seeded::COPYING, of(Mode::Copies)),
        (seeded::PLANTED, of(Mode::Leaderless)),
        (seeded::LEADING, of(Mode::Leader)),
        (seeded::MAPS, of(Mode::Maps)),
        (seeded::REDIS, of(Mode::Redis)),
        (seeded::SICKNESS, of(Mode::Sickness)),
        (seeded::REGIONS, of(Mode::Regions)),
        (seeded::WATCHING, Options { has_watches: true, ..of(Mode::Reaping) }),
    ];
    let random = lists.into_iter().flat_map(|(list, it)| list.iter().map(move |&(bug, by)| (bug, by, Runs::Seeds(it))));
    random
        .chain(
            seeded::DAMAGE
                .iter()
                .map(move |&(bug, by, mode)| (bug, by, Runs::Seeds(Options { has_damage: true, ..of(mode) }))),
        )
        .chain(
            seeded::LARGE
                .iter()
                .map(move |&(bug, by, mode)| (bug, by, Runs::Seeds(Options { has_large_keys: true, ..of(mode) }))),
        )
        .chain(scripted::SCRIPTED.iter().map(|&(bug, by, scene)| (bug, by, Runs::Scene(scene))))
}

/// All bugs, or those whose names, invariants, modes or scenes contain the word in `ONLY`.
fn chosen() -> Vec<(Bug, Invariant, Runs)> {
    let word = std::env::var("ONLY").unwrap_or_default();
    all().filter(|(bug, invariant, runs)| format!("{bug:?} {invariant:?} {}", runs.name()).contains(&word)).collect()
}

/// Plants `bug` and plays a scene, which must violate `invariant`. The error says why it proves nothing.
fn stage(bug: Bug, invariant: Invariant, scene: &str) -> Result<(String, String), String> {
    let breach = |only| scenes::play(scene, Options { only, ..Options::default() })?.breaches.into_iter().next();
    plant(Some(bug));
    let found = breach(Some(invariant));
    plant(None);
    match (found, breach(None)) {
        (_, Some(breach)) => Err(format!("{scene} fails without the bug: {breach}")),
        (Some(breach), None) => Ok(("a scene".to_owned(), breach.what)),
        (None, None) => Err(format!("NOT caught in {scene}")),
    }
}

/// Plants `bug` and looks for a run that violates `invariant`. The error says why there is none.
fn hunt(bug: Bug, invariant: Invariant, options: Options) -> Result<(String, String), String> {
    plant(Some(bug));
    let options = Options { only: Some(invariant), ..options };
    // One in eight of the clusters that reap has a leader.
    let needs_leader = options.mode == Mode::Reaping && invariant == Invariant::Linearizable;
    let known = seeded::KNOWN_SEEDS.iter().filter(|known| (known.0, known.1) == (bug, invariant)).map(|known| known.2);
    let found = known
        .chain((0..SEEDS).map(|n| if needs_leader { n * 8 + 7 } else { n }))
        .find_map(|seed| run(seed, options).breaches.first().map(|breach| (seed, breach.what.clone())));
    plant(None);
    let (seed, what) = found.ok_or_else(|| format!("NOT caught in {SEEDS} seeds"))?;
    check(seed, Options { only: None, ..options })
        .map(|_| (format!("seed {seed} of {}", options.mode.name()), what))
        .map_err(|why| format!("seed {seed} fails without the bug: {why}"))
}

/// Takes bugs from the list until none is left. Returns how many were caught.
fn hunt_all(next: &AtomicUsize) -> usize {
    let mut caught = 0;
    while let Some((bug, invariant, runs)) = chosen().get(next.fetch_add(1, Ordering::Relaxed)) {
        let began = Instant::now();
        let found = match *runs {
            Runs::Scene(scene) => stage(*bug, *invariant, scene),
            Runs::Seeds(options) => hunt(*bug, *invariant, options),
        };
        let (bug, invariant, seconds) = (format!("{bug:?}"), format!("{invariant:?}"), began.elapsed().as_secs_f64());
        caught += usize::from(found.is_ok());
        let line = match found {
            Ok((run, what)) => format!("{run:<23} {}", what.chars().take(90).collect::<String>()),
            Err(why) => why,
        };
        println!("{bug:<24} {invariant:<24} {seconds:>5.1} s  {line}");
    }
    caught
}

fn main() -> ExitCode {
    let unproven: Vec<Invariant> =
        Invariant::VARIANTS.iter().copied().filter(|i| !all().any(|(_, by, _)| by == *i)).collect();
    let unplanted: Vec<Bug> = Bug::VARIANTS.iter().copied().filter(|b| !all().any(|(bug, ..)| bug == *b)).collect();
    if !unproven.is_empty() || !unplanted.is_empty() {
        eprintln!("no bug is planted for {unproven:?}, and no invariant is named for {unplanted:?}");
    }
    let next = AtomicUsize::new(0);
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let caught: usize = std::thread::scope(|scope| {
        let hunters: Vec<_> = (0..threads).map(|_| scope.spawn(|| hunt_all(&next))).collect();
        hunters.into_iter().map(|hunter| hunter.join().unwrap_or(0)).sum()
    });
    println!("caught {caught} of {}", chosen().len());
    let is_proven = caught > 0 && caught == chosen().len() && unproven.is_empty() && unplanted.is_empty();
    if is_proven { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
