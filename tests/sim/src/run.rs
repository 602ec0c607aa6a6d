//! One run of a seed. First, clients and faults act. Then everything heals, the run waits for
//! convergence, and the result is judged.
//! The seed decides everything: the cluster (`shape`), the requests of the clients (`clients`), the
//! changes of the layout (`operators`) and of the members (`churn`), and the faults (`faults`).
//! Some runs then go on, lose more disks, or are restored from a backup (`sequel`).
//! In others, disks are copied (`stale_copies`). Runs with `maps`, `redis` keys and `regions` have their own course.
//! All these can have damaged records too (`damage`), and clients that watch (`world/watchers`).
//! Runs with a lasting `sickness` check liveness.

use driftkv_core::id::Key;
use driftkv_core::time::Time;

use crate::invariants::redis::RedisCounts;
use crate::invariants::regions::RegionCounts;
use crate::invariants::values::ValueCounts;
use crate::invariants::{Breach, Invariant, Judge};
use crate::trace::Trace;
use crate::world::World;
use crate::world::clusters::Region;
use crate::world::watchers::WATCHERS;

mod ambush;
mod backup;
mod churn;
mod clients;
mod converge;
pub mod costs;
mod damage;
mod faults;
mod forger;
mod history;
mod hunt;
mod led;
mod linearizable;
mod losses;
mod maps;
mod operators;
mod redis;
mod regions;
mod room;
pub mod scenes;
mod sequel;
mod shape;
mod sickness;
mod stage;
mod stale_copies;
use churn::Churn;
use clients::Clients;
use damage::Damage;
use faults::Faults;
pub(crate) use forger::FORGED;
use forger::Forger;
use hunt::Hunt;
use led::Led;
use operators::Operators;
use sequel::Cast;
use shape::Shape;
pub use sickness::Takeovers;
use stale_copies::StaleCopies;

const SAFETY_MS: u64 = 4_000;

/// The kinds of clusters that a seed can stand for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, strum::VariantArray)]
pub enum Mode {
    /// Without a leader, and with the same members all the time.
    #[default]
    Leaderless,
    /// With a leader.
    Leader,
    /// With members that come, go and lose their disks.
    Members,
    /// With deleted keys and expired values that are reaped, mostly while members change.
    Reaping,
    /// With copies of disks that run beside their originals, or are put back unnoticed.
    Copies,
    /// With maps, last write wins and settings of buckets, and with limits, restores and the faults above.
    Maps,
    /// With Redis keys under the same faults, and in rollouts without any.
    Redis,
    /// With two or three regions that share a bucket.
    Regions,
    /// With one node that stays sick, and whose jobs others must take over.
    Sickness,
    /// With regions whose buckets evict, or whose expired values fill a quota.
    Room,
}

impl Mode {
    /// Those with random faults, to which damage and watches can be added.
    pub const RANDOM: [Mode; 8] = [
        Mode::Leaderless,
        Mode::Leader,
        Mode::Members,
        Mode::Reaping,
        Mode::Copies,
        Mode::Maps,
        Mode::Redis,
        Mode::Regions,
    ];

    /// The value of `MODE` that chooses it.
    pub fn name(self) -> &'static str {
        match self {
            Mode::Leaderless => "leaderless",
            Mode::Leader => "leader",
            Mode::Members => "members",
            Mode::Reaping => "reaping",
            Mode::Copies => "copies",
            Mode::Maps => "maps",
            Mode::Redis => "redis",
            Mode::Regions => "regions",
            Mode::Sickness => "sickness",
            Mode::Room => "room",
        }
    }
}

/// The kind of a run, and the options for observing it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// Keeps a trace line for each event.
    pub is_traced: bool,
    /// Checks only this invariant.
    pub only: Option<Invariant>,
    /// The kind of cluster.
    pub mode: Mode,
    /// Whether records, hints and dedup records are damaged.
    pub has_damage: bool,
    /// Whether further clients watch keys.
    pub has_watches: bool,
    /// Whether maps and Redis keys become large with their second name.
    pub has_large_keys: bool,
}

/// The numbers of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Puts that were sent. A retried put counts once.
    pub puts: usize,
    /// Puts that were acknowledged.
    pub acknowledged: usize,
    /// Gets that were answered.
    pub gets: usize,
    /// Covered values that came back because a retry through another coordinator wrote them again.
    /// This is allowed.
    pub returned_by_retry: usize,
    /// Changes of the layout that reached a disk.
    pub layouts: usize,
    /// Members that left by plan, that were lost, and of these the ones whose disk was rolled back.
    pub gone: [usize; 3],
    /// Records that were reaped, and records that lost dead writers and stayed.
    pub reaped: [usize; 2],
    /// Clusters that were restored from a backup.
    pub restored: usize,
    /// What happened to maps.
    pub values: ValueCounts,
    /// What happened to Redis keys.
    pub redis: RedisCounts,
    /// What happened between regions.
    pub regions: RegionCounts,
    /// Records that were damaged, healed from one copy, merged and given up, and lost hints and groups
    /// of dedup records.
    pub damage: [usize; 6],
    /// Watches that have reported a change, and that have reported none.
    pub watches: [usize; 2],
    /// Patches that were applied, and full patches that were made.
    pub patches: [usize; 2],
    /// Replies that were judged, those that had to be exact, and records that were evicted and reclaimed.
    pub room: [usize; 4],
    /// How long the jobs of sick nodes have waited.
    pub takeovers: Takeovers,
}

impl Counts {
    /// Adds the numbers of another run.
    pub fn add(&mut self, mut other: Counts) {
        self.regions.all().zip(other.regions.all()).for_each(|(sum, more)| *sum += *more);
        self.takeovers.add(other.takeovers);
        self.puts += other.puts;
        self.acknowledged += other.acknowledged;
        self.gets += other.gets;
        self.returned_by_retry += other.returned_by_retry;
        self.layouts += other.layouts;
        self.restored += other.restored;
        self.values.add(other.values);
        self.redis.add(other.redis);
        self.room.iter_mut().zip(other.room).for_each(|(sum, more)| *sum += more);
        self.damage.iter_mut().zip(other.damage).for_each(|(sum, more)| *sum += more);
        self.patches.iter_mut().zip(other.patches).for_each(|(sum, more)| *sum += more);
        self.watches.iter_mut().zip(other.watches).for_each(|(sum, more)| *sum += more);
        self.reaped.iter_mut().zip(other.reaped).for_each(|(sum, more)| *sum += more);
        self.gone.iter_mut().zip(other.gone).for_each(|(sum, more)| *sum += more);
    }
}

/// The result of a run.
pub struct Outcome {
    /// All violations of invariants. Empty if every invariant held.
    pub breaches: Vec<Breach>,
    /// The trace, with one line per event. Empty if it was not wanted.
    pub trace: Vec<String>,
    /// The numbers of the run.
    pub counts: Counts,
}

/// The `n`-th key of every run.
pub fn key(n: u32) -> Key {
    Key::new("b", format!("k{n}"))
}

/// Runs `seed`. The error says what is wrong, including a panic, and how to replay the run.
pub fn check(seed: u64, options: Options) -> Result<Counts, String> {
    let outcome = std::panic::catch_unwind(|| run(seed, options));
    let why = match outcome {
        Ok(outcome) => match outcome.breaches.first() {
            None => return Ok(outcome.counts),
            Some(breach) => format!("breaks {breach}"),
        },
        Err(_) => "panics".to_owned(),
    };
    let (mode, damage) = (options.mode.name(), if options.has_damage { " DAMAGE=1" } else { "" });
    let watches = if options.has_watches { " WATCHES=1" } else { "" };
    let large = if options.has_large_keys { " LARGE=1" } else { "" };
    Err(format!(
        "seed {seed} {why}\n  replay it with: make sim SEED={seed} TRACE=1 MODE={mode}{damage}{watches}{large}"
    ))
}

/// Runs `seed` to its end, or to the first violation.
pub fn run(seed: u64, options: Options) -> Outcome {
    let shape = match options.mode {
        Mode::Leaderless => Shape::of(seed),
        Mode::Leader => Shape::led(seed),
        Mode::Members => Shape::moving(seed),
        Mode::Reaping => Shape::reaping(seed),
        Mode::Copies => Shape::with_stale_copies(seed),
        Mode::Maps => return maps::run(seed, options),
        Mode::Redis => return redis::run(seed, options),
        Mode::Regions => return regions::run(seed, options),
        Mode::Sickness => return sickness::run(seed, options),
        Mode::Room => return room::run(seed, options),
    };
    let shape = if shape.hides_rollback { shape } else { shape.with_hardships(seed) };
    if shape.is_leader_mode {
        return run_led(seed, shape, options);
    }
    let mut world = begin(seed, shape, options);
    start_watchers(&mut world, shape, options);
    let (mut clients, mut forger) = (Clients::new(shape), Forger::new(shape));
    let (mut faults, mut operators) = (Faults::new(shape), Operators::new(shape));
    let (mut churn, mut stale_copies) = (Churn::new(shape), StaleCopies::new(shape));
    let mut damage = Damage::new(seed, shape, options.has_damage);
    while world.now < Time(SAFETY_MS) && world.advance() {
        clients.hear(&mut world);
        clients.act(&mut world);
        forger.act(&mut world);
        churn.act(&mut world);
        stale_copies.act(&mut world);
        damage.act(&mut world);
        operators.act(&mut world);
        if !stale_copies.needs_calm() {
            faults.disturb(&mut world);
        }
    }
    if let Some(node) = world.facts().set_back {
        world.recover();
        stale_copies::judge_without(&mut world, node, shape.keys, |world| clients.only_hear(world));
    } else if world.is_sound() {
        world.recover();
        converge::converge(&mut world, shape.keys, |world| {
            clients.only_hear(world);
            churn.repair(world);
            damage.repair(world);
        });
        Cast { shape, clients: &mut clients, faults: &mut faults, churn: &mut churn }.play(&mut world);
        world.judge_watchers();
        for what in clients.history.broken() {
            world.breach(Invariant::PromisesAreKept, what);
        }
    }
    let mut outcome = end(world);
    outcome.counts.gets = clients.gets_answered;
    outcome
}

/// The same for a cluster with a leader.
fn run_led(seed: u64, shape: Shape, options: Options) -> Outcome {
    let mut world = begin(seed, shape, options);
    start_watchers(&mut world, shape, options);
    let (mut clients, mut faults, mut operators) = (Led::new(shape), Faults::new(shape), Operators::new(shape));
    let mut hunt = shape.hunts_leaders.then(Hunt::new);
    let (mut churn, mut stale_copies) = (Churn::new(shape), StaleCopies::new(shape));
    let mut damage = Damage::new(seed, shape, options.has_damage);
    while world.now < Time(SAFETY_MS) && world.advance() {
        clients.hear(&mut world, true);
        clients.act(&mut world);
        churn.act(&mut world);
        stale_copies.act(&mut world);
        damage.act(&mut world);
        match &mut hunt {
            Some(hunt) => hunt.disturb(&mut world),
            None => {
                operators.act(&mut world);
                faults.disturb(&mut world);
            }
        }
    }
    if world.is_sound() {
        world.recover();
        converge::settle(&mut world, shape.keys, |world| {
            clients.hear(world, false);
            churn.repair(world);
            damage.repair(world);
        });
        Cast { shape, clients: &mut clients, faults: &mut faults, churn: &mut churn }.play(&mut world);
        world.judge_watchers();
        clients.judge(&mut world);
    }
    let mut outcome = end(world);
    outcome.counts.acknowledged = clients.answered;
    outcome
}

/// A world with the one cluster of this shape. Runs with regions add their clusters themselves.
fn begin(seed: u64, shape: Shape, options: Options) -> World {
    let mut world = World::new(seed, shape.tuning, options.only, Trace::new(options.is_traced));
    world.patches = options.has_large_keys.then(Default::default);
    if !world.has_regions() {
        world.add_cluster(shape.config, Region::default());
    }
    world
}

fn start_watchers(world: &mut World, shape: Shape, options: Options) {
    if options.has_watches {
        world.start_watchers(WATCHERS, &(0..shape.keys).map(key).collect::<Vec<_>>());
    }
}

fn end(world: World) -> Outcome {
    let patches = world.patches.as_ref().map(|patches| patches.counts).unwrap_or_default();
    let mut counts = Counts { watches: world.watchers.counts, patches, ..Counts::default() };
    if world.has_regions() {
        counts.regions = RegionCounts { watches: world.watchers.counts[0], ..world.oracle.counts };
    }
    world.clusters.iter().for_each(|cluster| counts.add(counts_of(&cluster.judge)));
    // All judges know all puts.
    counts.puts = world.facts().sent.len();
    Outcome { breaches: world.breaches().cloned().collect(), trace: world.trace.lines(), counts }
}

fn counts_of(judge: &Judge) -> Counts {
    let facts = &judge.facts;
    let left = facts.layout.former.iter().filter(|former| !former.is_lost).count();
    Counts {
        acknowledged: facts.sent.values().filter(|sent| sent.is_acknowledged).count(),
        returned_by_retry: facts.returned_by_retry,
        layouts: judge.layouts_changed(),
        gone: [left, facts.lost.iter().count() + facts.also_lost.len(), facts.rolled_back.is_some().into()],
        reaped: judge.reaps.counts,
        restored: judge.was_restored().into(),
        values: judge.values.as_ref().map(|values| values.counts).unwrap_or_default(),
        redis: judge.redis.as_ref().map(|redis| redis.counts).unwrap_or_default(),
        damage: judge.damage.counts,
        ..Counts::default()
    }
}
