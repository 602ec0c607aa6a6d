//! The liveness check. The node that has a job falls sick and stays so, while all nodes have their default timers.
//! The seeds go through all pairs of a job and a sickness in turn.
//!
//! - Another node must take over: within ten seconds if clients or regions wait, and otherwise within a minute.
//! - A node that is merely slow must keep its job, and a job must move at most once.
//!
//! Source: docs/design.md, Health. Not here: how each job is exercised and observed (`jobs`).

use std::fmt;

use driftkv_core::effect::Health;
use rand::RngExt;
use strum::VariantArray;

use super::faults::any_cut;
use super::{Options, Outcome};
use crate::invariants::Invariant::{JobsAreTakenOver, JobsStay};
use crate::world::World;
use jobs::{Job, Trial};

mod jobs;
pub(super) mod scenes;

/// How long the job is observed before its node falls sick.
const CALM_MS: u64 = 1_000;
/// How long it is observed afterwards, unless it has not been done by then.
const SICK_MS: u64 = 20_000;
/// A relapsing node is sick for so long, and then well for half as long.
const EPISODE_MS: u64 = 6_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, VariantArray)]
enum Sickness {
    Full,
    CutOff,
    Stalled,
    Silent,
    /// It has one of the four above again and again.
    Relapsing,
    /// Its syncs end, but too late for the writes that wait for two of them.
    TooSlowDisk,
    SlowDisk,
    SlowLinks,
}

/// The longest takeover of each job under each lasting sickness, in milliseconds. `None` was not tried.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Takeovers([[Option<u64>; Sickness::LASTING.len()]; Job::VARIANTS.len()]);

/// Runs the pair that `seed` stands for.
pub fn run(seed: u64, options: Options) -> Outcome {
    let (job, sickness) = pairs().nth(seed as usize % pairs().count()).expect("the index is below the count");
    let mut trial = Trial::new(seed, job, options);
    let (victim, calm_ms) = (trial.victim, CALM_MS + trial.stage.world.rng.random_range(0..1_000));
    trial.observe(calm_ms);
    trial.stage.world.note(|| format!("{job:?} is the job of n{victim}, which is now {sickness:?}"));
    trial.begin();
    if sickness == Sickness::Relapsing {
        relapse(&mut trial);
    } else {
        sickness.begin(&mut trial.stage.world, victim);
        trial.asks_victim = sickness == Sickness::Full;
        trial.observe(SICK_MS);
        let (health, due) = (trial.stage.world.health(victim), sickness.health());
        let invariant = if sickness.is_slowness() { JobsStay } else { JobsAreTakenOver };
        trial.stage.expect(
            invariant,
            due.contains(&health),
            &format!("n{victim} calls itself {due:?}, and not {health:?}"),
        );
    }
    let takeover_ms = trial.takeover_ms();
    let (limit_ms, holders) = (job.limit_ms(), std::mem::take(&mut trial.holders));
    let what = format!("{job:?} goes on within {limit_ms} ms of {sickness:?}, and that takes {takeover_ms} ms");
    trial.stage.expect(JobsAreTakenOver, takeover_ms <= limit_ms || sickness.is_slowness(), &what);
    // Slow links may fail requests, because even a probe then misses the timeout of replicas.
    let has_failed = sickness == Sickness::SlowDisk && trial.has_unknown_outcomes;
    trial.stage.expect(JobsStay, !has_failed, &format!("{job:?} is only slower under {sickness:?}"));
    let moves_max = usize::from(!sickness.is_slowness());
    let what = format!("{job:?} moves at most {moves_max} times under {sickness:?}, and its nodes are {holders:?}");
    trial.stage.expect(JobsStay, holders.len() <= moves_max + 1, &what);
    let mut outcome = trial.stage.end();
    if let Some(longest) = outcome.counts.takeovers.0[job as usize].get_mut(sickness as usize) {
        *longest = Some(takeover_ms);
    }
    outcome
}

/// A job that needs its very node is tried only with those sicknesses that must not stop it. No disk is too
/// slow for a job without a timeout.
fn pairs() -> impl Iterator<Item = (Job, Sickness)> {
    let all = Job::VARIANTS.iter().flat_map(|job| Sickness::VARIANTS.iter().map(|sickness| (*job, *sickness)));
    let all = all.filter(|(job, sickness)| job.is_awaited() || *sickness != Sickness::TooSlowDisk);
    all.filter(|(job, sickness)| job.can_move() || *sickness == Sickness::Full)
}

fn relapse(trial: &mut Trial) {
    let sickness = Sickness::LASTING[trial.stage.world.rng.random_range(0..Sickness::LASTING.len())];
    for _ in 0..3 {
        sickness.begin(&mut trial.stage.world, trial.victim);
        trial.observe(EPISODE_MS);
        trial.stage.world.recover();
        trial.observe(EPISODE_MS / 2);
    }
}

impl Sickness {
    const LASTING: [Sickness; 4] = [Sickness::Full, Sickness::CutOff, Sickness::Stalled, Sickness::Silent];

    fn is_slowness(self) -> bool {
        matches!(self, Sickness::SlowDisk | Sickness::SlowLinks)
    }

    fn begin(self, world: &mut World, node: usize) {
        // Each answer of a slow node misses the timeout of replicas.
        let (cut, delay_ms) = (any_cut(world), world.rng.random_range(550..900));
        match self {
            Sickness::Full => world.leave_space(node, 0),
            Sickness::CutOff => world.isolate(node, cut),
            Sickness::Stalled => world.stall_disk(node),
            Sickness::Silent => world.pause(node),
            Sickness::SlowDisk => world.slow_disk(node, 2 * delay_ms - 400),
            Sickness::TooSlowDisk => world.slow_disk(node, 4 * delay_ms + 400),
            Sickness::SlowLinks => world.lag(node, delay_ms, |_| true),
            Sickness::Relapsing => unreachable!("each episode has one of the other sicknesses"),
        }
    }

    /// What the node may report. A silent one cannot.
    fn health(self) -> &'static [Health] {
        match self {
            Sickness::Full => &[Health::DiskFull],
            Sickness::CutOff => &[Health::CutOff],
            Sickness::Stalled => &[Health::Stalled],
            Sickness::TooSlowDisk => &[Health::Stalled, Health::Recovering],
            Sickness::Silent | Sickness::Relapsing | Sickness::SlowDisk | Sickness::SlowLinks => &[Health::Working],
        }
    }
}

impl Takeovers {
    /// Keeps the longer of each two times.
    pub fn add(&mut self, other: Takeovers) {
        self.0.iter_mut().flatten().zip(other.0.iter().flatten()).for_each(|(ms, other)| *ms = *other.max(ms));
    }

    /// Whether all pairs with a lasting sickness were tried.
    pub fn is_complete(&self) -> bool {
        pairs().all(|(job, sickness)| self.0[job as usize].get(sickness as usize) != Some(&None))
    }
}

impl fmt::Display for Takeovers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let heads = Sickness::LASTING.map(|sickness| format!("{:>9}", format!("{sickness:?}")));
        write!(f, "The longest time until each job goes on, in seconds:\n{:16}{}", "", heads.concat())?;
        for (job, times) in Job::VARIANTS.iter().zip(self.0) {
            let cells = times.map(|ms| ms.map_or(format!("{:>9}", "-"), |ms| format!("{:>9.1}", ms as f64 / 1e3)));
            write!(f, "\n{:16}{}", format!("{job:?}"), cells.concat())?;
        }
        Ok(())
    }
}
