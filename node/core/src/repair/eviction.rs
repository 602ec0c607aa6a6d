//! Keeps each cache near its target. See `docs/design.md`, Eviction.
//!
//! 1. A node that finds a cache above its target samples the births of its records.
//! 2. It proposes the horizon that leaves seven eighths of the target. A majority of the members is enough for that.
//! 3. Each node that adopts a horizon sweeps its records and hints, and drops those that lie behind it.
//!
//! Invariant: reads go by the horizon, so it does not matter to them how far a sweep has come.
//! Not here: why a node may drop a record alone (`data/redis/horizon`).

use std::collections::BTreeMap;

use bytes::Bytes;

use super::hints::Hints;
use super::walk::{STEP_MS, Walk};
use crate::base::id::Key;
use crate::base::planted::{Bug, planted};
use crate::base::store::{Entry, StoreError};
use crate::base::time::Time;
use crate::data::causality::Timestamp;
use crate::data::record::Record;
use crate::data::redis::newest_birth;
use crate::placement::layout::{Layout, Target};
use crate::serve::quotas::{Quotas, is_owned};
use crate::serve::replica::Replica;
use crate::shared::Shared;
use crate::shared::effect::CacheStatus;

const SAMPLE_RECORDS: usize = 1_000;
/// The part of its target that a horizon leaves of a cache.
const FILL_LEFT: f64 = 0.875;
/// Above this part, a cache waits only for a sixtieth of the interval between two horizons.
const FILL_URGENT: f64 = 1.125;
const URGENT_SPEED: u64 = 60;
/// A cache should be allowed to grow so far.
const FILL_USUAL_MAX: f64 = 1.5;
/// The fewest and the most records of a step. It grows with the excess, so that no writer outruns it.
const STEP_RECORDS: (f64, f64) = (32.0, 1_024.0);

/// This node's work on all caches.
#[derive(Debug, Default)]
pub(crate) struct Eviction {
    caches: BTreeMap<String, Progress>,
    /// Where the sweep of the hints goes on, if one is running.
    hints_from: Option<Bytes>,
    /// Whether a horizon has come since that sweep began.
    are_hints_due: bool,
    step_at: Time,
    /// The caches take steps in turn.
    turn: usize,
    /// When the greetings of other regions are looked at next.
    follow_at: Time,
}

#[derive(Debug, Default)]
struct Progress {
    /// The horizon of the last sweep.
    horizon: u64,
    /// When that has come, or a higher one was proposed.
    raised_at: Option<Time>,
    /// When the last sweep began.
    swept_at: Time,
    task: Option<Task>,
}

#[derive(Debug)]
enum Task {
    BeginSweep,
    Sweep(Walk),
    /// It has the birth and the size of each record so far.
    Sample(Walk, Vec<(Option<u64>, u64)>),
    Propose(u64),
}

impl Eviction {
    pub(crate) fn wake(&self, shared: &Shared) -> Option<Time> {
        let has_work = self.hints_from.is_some() || self.caches.values().any(|cache| cache.task.is_some());
        (has_work && shared.not_ready().is_none() && shared.hold.is_none()).then_some(self.step_at)
    }

    /// Takes a step if it is time.
    pub(crate) fn tick(&mut self, replica: &mut Replica, hints: &mut Hints) -> Result<(), StoreError> {
        if replica.shared.caches.is_empty() || replica.shared.now() < self.step_at || replica.shared.hold.is_some() {
            return Ok(());
        }
        self.step_at = replica.shared.now().plus(STEP_MS);
        let excess = self.plan(replica.shared, replica.quotas) - 1.0;
        let count = (excess * STEP_RECORDS.1).clamp(STEP_RECORDS.0, STEP_RECORDS.1) as usize;
        if self.hints_from.is_none() && std::mem::take(&mut self.are_hints_due) {
            self.hints_from = Some(Bytes::new());
        }
        if let Some(from) = self.hints_from.take() {
            self.hints_from = hints.evict(replica, from, count)?;
        }
        self.turn = (self.turn + 1) % self.caches.values().filter(|cache| cache.task.is_some()).count().max(1);
        match self.caches.iter_mut().filter(|(_, cache)| cache.task.is_some()).nth(self.turn) {
            Some((bucket, cache)) => cache.step(replica, bucket, count),
            None => Ok(()),
        }
    }

    /// Begins the tasks that are due. Returns how many times the fullest cache fills its target.
    fn plan(&mut self, shared: &Shared, quotas: &Quotas) -> f64 {
        let (now, mut fullest) = (shared.now(), 0.0);
        let Some(layout) = &shared.layout else { return fullest };
        for (bucket, declared) in &layout.caches {
            let (cache, (keys, bytes)) =
                (self.caches.entry(bucket.clone()).or_default(), quotas.size_of_cache(shared, bucket));
            let fill = layout.fill_of(bucket, keys, bytes);
            let interval_ms = shared.settings.horizon_interval_ms / if fill > FILL_URGENT { URGENT_SPEED } else { 1 };
            // A sweep that began anew with each horizon might never reach the end of the ring.
            if declared.horizon > cache.horizon && !matches!(cache.task, Some(Task::Sweep(_))) {
                (cache.horizon, cache.raised_at, cache.task) = (declared.horizon, Some(now), Some(Task::BeginSweep));
                self.are_hints_due = !planted(Bug::EvictedHintsStay);
            } else if fill <= 1.0 {
                cache.task.take_if(|task| matches!(task, Task::Sample(..) | Task::Propose(_)));
                if shared.caches.get(bucket).is_some_and(|it| it.needs_sweep)
                    && cache.swept_at.until(now) >= interval_ms
                {
                    cache.task.get_or_insert(Task::BeginSweep);
                }
            } else if cache.task.is_none() && cache.raised_at.is_none_or(|at| at.until(now) >= interval_ms) {
                cache.task = Some(Task::Sample(Walk::from(shared.mixed(now.0)), Vec::new()));
            }
            fullest = fill.max(fullest);
        }
        fullest
    }

    /// The next layout, if a sample has found a horizon, or another region has news.
    pub(crate) fn take_proposal(&mut self, shared: &Shared, quotas: &Quotas) -> Option<Layout> {
        let (layout, now) = (shared.layout.as_ref().filter(|_| shared.hold.is_none())?, shared.now());
        let (mut horizons, mut news) = (Vec::new(), Vec::new());
        // The layout may have got another horizon or target since the last step.
        if self.caches.values().any(|cache| matches!(cache.task, Some(Task::Propose(_)))) {
            self.plan(shared, quotas);
        }
        for (bucket, cache) in &mut self.caches {
            if let Some(Task::Propose(horizon)) = cache.task {
                cache.task = None;
                horizons.push((bucket, horizon));
            }
        }
        if now >= self.follow_at {
            // Members that all proposed at once would outvote each other.
            self.follow_at = now.plus(shared.mixed(now.0) % shared.settings.region_interval_ms.max(1));
            for greeting in shared.links.of.values().filter_map(|link| link.greeting.as_deref()) {
                news.extend(layout.news_in(greeting).map(|(bucket, cache)| (greeting.identity.id, bucket, *cache)));
            }
        }
        let mut next = (!horizons.is_empty() || !news.is_empty()).then(|| layout.successor(shared.wall_ms()))??;
        horizons.into_iter().for_each(|(bucket, horizon)| next.raise_horizon(bucket, horizon));
        news.into_iter().for_each(|(region, bucket, cache)| next.follow_partner(region, bucket, cache));
        (next.level <= shared.members_level()).then_some(next)
    }
}

impl Progress {
    fn step(&mut self, replica: &mut Replica, bucket: &str, count: usize) -> Result<(), StoreError> {
        let label = replica.store.label(Key::redis(bucket.as_bytes(), "").bucket());
        match &mut self.task {
            Some(Task::BeginSweep) => {
                let (keys, _) = replica.quotas.size_of_cache(replica.shared, bucket);
                self.swept_at = replica.shared.now();
                let activity = replica.shared.caches.entry(bucket.to_owned()).or_default();
                activity.needs_sweep = false;
                activity.births.begin_sweep(keys, self.horizon);
                // All nodes begin at the same place, so that their hash trees differ only briefly.
                self.task = Some(Task::Sweep(Walk::from(0)));
            }
            Some(Task::Sweep(walk)) => {
                sweep(replica, walk, (bucket, label), count)?;
                if walk.has_ended() {
                    self.task = None;
                }
            }
            Some(Task::Sample(walk, sample)) => {
                let is_wanted = |entry: &Entry| entry.id.label == label && is_owned(replica.shared, entry);
                for (key, state, record) in walk.step(replica.store, count, is_wanted)? {
                    let born = newest_birth(&state).filter(|_| key.is_redis() && key.bucket_name() == bucket);
                    sample.push((born, (key.key().len() + record.len()) as u64));
                }
                if walk.has_ended() || sample.len() >= SAMPLE_RECORDS {
                    let fill_of =
                        |keys, bytes| replica.shared.layout.as_ref().map_or(0.0, |it| it.fill_of(bucket, keys, bytes));
                    let horizon = choose_horizon(sample, replica.quotas.size_of_cache(replica.shared, bucket), fill_of);
                    // Otherwise the excess is evicted already, and the last sweep has had to leave it.
                    self.task = Some(if horizon > self.horizon { Task::Propose(horizon) } else { Task::BeginSweep });
                    self.raised_at = Some(replica.shared.now());
                }
            }
            Some(Task::Propose(_)) | None => {}
        }
        Ok(())
    }
}

/// Reads about `count` further records that may lie behind the horizon, and drops those that do.
fn sweep(replica: &mut Replica, walk: &mut Walk, (bucket, label): (&str, u32), count: usize) -> Result<(), StoreError> {
    let horizon = replica.shared.horizon_of(&Key::redis(bucket.as_bytes(), ""));
    let births = &mut replica.shared.caches.entry(bucket.to_owned()).or_default().births;
    let is_wanted = |entry: &Entry| entry.id.label == label && births.take_if_due(entry.id.position, horizon);
    for (key, state, record) in walk.step(replica.store, count, is_wanted)? {
        let is_due = replica.shared.may_evict(&key, &state) || planted(Bug::EvictsAnyRecord);
        if is_due
            && replica.shared.stores(replica.shared.partition_of(&key))
            && replica.admission.log.admit(&key, 0).is_ok()
        {
            replica.evict(&key, Record::hash_of(&record), &state);
        } else {
            replica.shared.note_birth(&key, &state);
        }
    }
    Ok(())
}

/// The lowest horizon that leaves [`FILL_LEFT`] of a cache of this size, if all its records are like the sample.
/// Records without a birth cannot go, so they take no room from the others.
fn choose_horizon(
    sample: &mut [(Option<u64>, u64)],
    (keys, bytes): (u64, u64),
    fill_of: impl Fn(u64, u64) -> f64,
) -> u64 {
    sample.sort_unstable();
    let (sampled_keys, sampled_bytes) = (sample.len() as u64, sample.iter().map(|(_, size)| size).sum::<u64>());
    let scaled = |whole: u64, part: u64, of: u64| (u128::from(whole) * u128::from(part) / u128::from(of.max(1))) as u64;
    let (mut kept_keys, mut kept_bytes) = (0, 0);
    // The keys of one batch may have one birth, and can then only go together.
    for group in sample.chunk_by(|a, b| a.0 == b.0).rev() {
        let Some((Some(born), _)) = group.first() else { break };
        kept_keys += group.len() as u64;
        kept_bytes += group.iter().map(|(_, size)| size).sum::<u64>();
        // One rare large value must not pass for most of the cache. A further horizon can always take more.
        let bytes = scaled(bytes, kept_bytes, sampled_bytes).min(scaled(bytes, kept_keys, sampled_keys));
        let fill = fill_of(scaled(keys, kept_keys, sampled_keys), bytes);
        if fill > FILL_LEFT {
            return if group.len() > 1 && fill < 1.0 { *born } else { born.saturating_add(1) };
        }
    }
    0
}

/// What this node reports of the buckets that evict.
pub(crate) fn status(shared: &Shared, quotas: &Quotas) -> Vec<CacheStatus> {
    let Some(layout) = &shared.layout else { return Vec::new() };
    let one = |(bucket, target): (&String, Target)| {
        let (key, (keys, bytes)) = (Key::redis(bucket.as_bytes(), ""), quotas.size_of_cache(shared, bucket));
        let (evicted, hits, misses) =
            shared.caches.get(bucket).map_or((0, 0, 0), |it| (it.evicted, it.hits, it.misses));
        let horizon = shared.horizon_of(&key);
        let is_larger = |theirs: Target| !theirs.is_set() || theirs.fill(keys, bytes) < target.fill(keys, bytes);
        let problem =
            layout.partner_targets(bucket).find(|(_, theirs)| is_larger(*theirs)).map(|(region, theirs)| match theirs
                .is_set()
            {
                true => format!("the larger target of the region {region} holds; give all regions the same"),
                false => format!("nothing is evicted until the region {region} has declared a target too"),
            });
        let quota = shared.settings.buckets.get(bucket.as_bytes()).map(|it| it.quota).unwrap_or_default();
        let quota = Target { keys: quota.keys_max.unwrap_or(0), bytes: quota.bytes_max.unwrap_or(0) };
        let tight = "its quota may refuse writes first; remove that, or raise it to twice the target";
        let problem =
            problem.or((quota.fill(keys, bytes) * FILL_USUAL_MAX > target.fill(keys, bytes)).then(|| tight.to_owned()));
        CacheStatus {
            bucket: bucket.clone(),
            target,
            keys,
            bytes,
            evicted,
            hits,
            misses,
            age_ms: (horizon > 0)
                .then(|| shared.write_time_ms(&key).saturating_sub(Timestamp::from_stored(horizon).ms)),
            problem: problem.unwrap_or_default(),
        }
    };
    layout.targets().map(one).collect()
}

#[cfg(test)]
mod tests {
    use super::{Target, choose_horizon};

    #[test]
    fn a_horizon_leaves_seven_eighths_of_the_tighter_limit() {
        let horizon = |keys, bytes, record: fn(u64) -> (Option<u64>, u64)| {
            let fill_of = |used_keys, used_bytes| Target { keys, bytes }.fill(used_keys, used_bytes);
            choose_horizon(&mut Vec::from_iter((0..100).map(record)), (1_000, 20_000), fill_of)
        };
        for (keys, bytes, expected) in [(800, 0, 30), (0, 8_000, 65), (800, 8_000, 65), (2_000, 0, 0)] {
            assert_eq!(horizon(keys, bytes, |born| (Some(born), 20)), expected);
        }
        assert_eq!(
            horizon(0, 16_000, |born| (Some(born), if born < 50 { 30 } else { 10 })),
            20,
            "the old ones are larger"
        );
        assert_eq!(horizon(0, 16_000, |born| (Some(born), if born == 99 { 1 << 20 } else { 10 })), 30, "one is huge");
        assert_eq!(horizon(800, 0, |born| ((born < 50).then_some(born), 20)), 0, "half have no birth");
        assert_eq!(horizon(800, 0, |born| (Some(born / 25), 20)), 1, "a batch stays if it fits the target");
    }
}
