//! One run in which regions must make room without all their nodes. Source: docs/design.md, Eviction and Reclaiming.
//!
//! It has the faults, moves, losses and restores of `regions`. A shared and an unshared bucket evict. In every fourth
//! run they have small quotas instead, which expired values fill. A third bucket has neither.
//! The `oracle` judges only what clients are told.

use std::collections::{BTreeMap, BTreeSet};

use driftkv_core::effect::{Get, Intent, Put, ReadMode, Request, Write};
use driftkv_core::id::{Key, RequestId};
use driftkv_core::layout::{CacheOrder, Order, Target};
use driftkv_core::redis::is_evicted;
use driftkv_core::store::Space;
use driftkv_core::time::Time;
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::ambush::chance;
use super::faults::Faults;
use super::regions::{ACT_MS, Operator, WanFaults, unsettled};
use super::shape::Shape;
use super::{Options, Outcome, begin, converge, end};
use crate::invariants::Invariant;
use crate::invariants::redis::model::transaction;
use crate::invariants::values::Broken;
use crate::world::World;
use crate::world::buckets::{BUCKET, UNSHARED};
use oracle::{COUNTER, Change, Oracle};

mod oracle;
pub(super) mod scenes;

/// The target or the quota of each bucket.
const KEYS: u64 = 6;
/// How often a declaration is repeated until it has had its effect.
const AGAIN_MS: u64 = 150;

/// Makes the requests. Most are for the newest keys, and go to the region in which their key began.
#[derive(Default)]
struct Clients {
    evicts: bool,
    keys: Vec<(Key, usize)>,
    token: u64,
    act_at: Time,
    declare_at: Time,
}

/// Runs `seed` to its end, or to the first violation.
pub fn run(seed: u64, options: Options) -> Outcome {
    let (mut shape, evicts) = (Shape::with_regions(seed), seed % 4 != 3);
    shape.tuning.makes_room = true;
    if let Some(tuning) = &mut shape.tuning.regions {
        tuning.keys_max = (!evicts).then_some(2 * KEYS);
        // Through a tiny backlog, a full sync of so many keys would last until the next one, and no run would come to rest.
        if tuning.pending_keys_max < KEYS as usize {
            tuning.full_sync_interval_ms = tuning.full_sync_interval_ms.saturating_mul(4);
        }
    }
    let mut world = begin(seed, shape, options);
    let (mut operator, mut clients) = (Operator::new(&mut world), Clients { evicts, ..Clients::default() });
    let (mut faults, mut wan_faults, mut oracle) =
        (Faults::new(shape), WanFaults::new(shape, false), Oracle::default());
    while world.now < Time(ACT_MS) && world.advance() {
        oracle.hear(&mut world);
        clients.declare(&mut world);
        clients.act(&mut world, &mut oracle);
        operator.act(&mut world);
        oracle.follow_backups(&world);
        faults.disturb(&mut world);
        wan_faults.disturb(&mut world);
    }
    world.recover();
    come_to_rest(&mut world, |world| {
        oracle.hear(world);
        clients.declare(world);
        operator.reconcile(world);
    });
    oracle.judge_end(&mut world);
    let statuses = Vec::from_iter((0..world.count()).filter(|node| world.is_up(*node)).map(|node| world.status(node)));
    let evicted: u64 = statuses.iter().flat_map(|status| &status.caches).map(|cache| cache.evicted).sum();
    let counters = statuses.into_iter().flat_map(|status| status.counters);
    let reclaimed: u64 = counters.filter(|(name, _)| *name == "keys_reclaimed").map(|(_, count)| count).sum();
    let mut outcome = end(world);
    outcome.counts.room = [oracle.judged, oracle.exact, evicted as usize, reclaimed as usize];
    outcome
}

impl Clients {
    /// Declares the caches where they are missing. A bucket that has grown large meanwhile gets its target in steps.
    fn declare(&mut self, world: &mut World) {
        if !self.evicts || world.now < self.declare_at {
            return;
        }
        self.declare_at = world.now.plus(AGAIN_MS);
        for cluster in world.wanted() {
            let (node, keys) = (world.any_member(cluster), KEYS << [0, 0, 0, 1, 2, 4][world.rng.random_range(0..6)]);
            let caches = &world.layout(cluster).caches;
            let is_lower = |bucket: &&str| caches.get(*bucket).is_none_or(|it| !(1..=keys).contains(&it.target.keys));
            let order = targets(&Vec::from_iter([BUCKET, UNSHARED].into_iter().filter(is_lower)), keys);
            if !order.caches.is_empty() {
                world.propose(node, order);
            }
        }
    }

    fn act(&mut self, world: &mut World, oracle: &mut Oracle) {
        if world.now < self.act_at {
            return;
        }
        (self.act_at, self.token) = (world.now.plus(world.rng.random_range(1..24)), self.token + 1);
        let anywhere = *world.wanted().choose(&mut world.rng).expect("a region is left");
        let is_new = self.keys.is_empty() || chance(world, 20);
        if is_new {
            let (bucket, name) = (
                [BUCKET, BUCKET, UNSHARED, UNSHARED, "lasting"][world.rng.random_range(0..5)],
                format!("key{}", self.token),
            );
            let is_plain = !self.evicts && chance(world, 30);
            self.keys
                .push((if is_plain { Key::new(bucket, name) } else { Key::redis(bucket.as_bytes(), name) }, anywhere));
        }
        let back = if is_new { 0 } else { world.rng.random_range(0..self.keys.len().min(5 * KEYS as usize)) };
        let (key, home) = self.keys[self.keys.len() - 1 - back].clone();
        let is_away = !world.clusters[home].is_wanted || (key.bucket_name() == BUCKET && chance(world, 15));
        let node = world.any_member(if is_away { anywhere } else { home });
        let change = (is_new || chance(world, 55)).then(|| self.choose_change(world, is_new || !key.is_redis()));
        if world.is_up(node) {
            world.ask(node, self.token, request(&key, self.token, change));
            oracle.asked(world, node, self.token, key, change);
        }
    }

    fn choose_change(&self, world: &mut World, replaces: bool) -> Change {
        let ttl_ms = (!self.evicts || chance(world, 20)).then(|| [40, 150, 400, 9_000][world.rng.random_range(0..4)]);
        match world.rng.random_range(0..if replaces { 1 } else { 7 }) {
            0 => Change::Replace(ttl_ms),
            1 | 2 => Change::Put(["a", "c"][world.rng.random_range(0..2)]),
            3 => Change::Remove("b"),
            6 => Change::Increment,
            4 if self.evicts || chance(world, 30) => Change::Delete,
            _ => Change::Expire(ttl_ms.unwrap_or(9_000)),
        }
    }
}

/// A read, or a write whose values are its token. A transaction also reads, and so says what it has replaced.
fn request(key: &Key, token: u64, change: Option<Change>) -> Request {
    let (key, id) = (key.clone(), RequestId(token.into()));
    let text = match change {
        None => {
            return Request::Get(Get {
                key,
                mode: ReadMode::Eventual,
                max_age_ms: 0,
                r: 0,
                timeout_ms: 0,
                wanted: Default::default(),
            });
        }
        Some(Change::Replace(ttl_ms)) if !key.is_redis() => {
            let put = Put::new(key, Write::value(Some(token.to_string().into())), id);
            return Request::Put(Put { ttl_ms, ..put }.with_intent(Intent::OverwriteAll));
        }
        Some(Change::Replace(None)) => format!("DEL; HSET a {token} b {token}"),
        Some(Change::Replace(Some(ms))) => format!("DEL; HSET a {token} b {token}; PEXPIRE {ms}"),
        Some(Change::Put(name)) => format!("HSET {name} {token}"),
        Some(Change::Remove(name)) => format!("HDEL {name}"),
        Some(Change::Increment) => format!("HINCRBY {COUNTER} 1"),
        Some(Change::Delete) => "DEL".to_owned(),
        Some(Change::Expire(ms)) => format!("PEXPIRE {ms}"),
    };
    Request::Put(Put::of_transaction(key, &transaction(&format!("HGETALL; {text}")), id))
}

fn targets(buckets: &[&str], keys: u64) -> Order {
    let cache = CacheOrder { target: Target { keys, bytes: 0 }, includes_existing: true };
    Order { caches: buckets.iter().map(|bucket| ((*bucket).to_owned(), cache)).collect(), ..Order::default() }
}

fn keys_at(world: &World, node: usize) -> impl Iterator<Item = Key> {
    world.disk(node).written(Space::Data).keys().filter_map(Key::from_storage_key)
}

/// Lets the run go on until the owners of each key agree, and no cache is above its target.
pub fn come_to_rest(world: &mut World, go_on: impl FnMut(&mut World)) {
    converge::settle_until(world, go_on, |world| {
        let of_links = || world.wanted().into_iter().find_map(|cluster| unsettled(world, cluster));
        converge::unconverged(world, || of_links().or_else(|| excess(world)).or_else(|| difference(world)))
    });
}

fn excess(world: &World) -> Option<Broken> {
    world.members().into_iter().find_map(|node| {
        let layout = world.layout_of(node)?;
        if let Some(key) = keys_at(world, node).find(|key| is_evicted(&world.state(node, key), layout.horizon_of(key)))
        {
            return Some((Invariant::RoomIsMade, format!("n{node} keeps {:?} behind the horizon", key.key())));
        }
        let target_in =
            |cluster, bucket: &str| world.layout(cluster).caches.get(bucket).map_or(u64::MAX, |it| it.target.keys);
        layout.caches.keys().find_map(|bucket| {
            let most = world.wanted().into_iter().map(|cluster| target_in(cluster, bucket)).max()?;
            let count = keys_at(world, node).filter(|key| key.bucket_name() == bucket).count() as u64;
            (count > most).then(|| (Invariant::RoomIsMade, format!("n{node} keeps {count} keys of {bucket}")))
        })
    })
}

fn difference(world: &World) -> Option<Broken> {
    let keys: BTreeSet<Key> = world.members().into_iter().flat_map(|node| keys_at(world, node)).collect();
    keys.iter().find_map(|key| {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for (node, state) in world.stored(key) {
            groups
                .entry((key.bucket_name() != BUCKET).then(|| world.cluster_of(node)))
                .or_default()
                .push((node, state));
        }
        let what = groups.values().find_map(|stored| converge::unconverged_key(world, key, stored, |_, _| false))?;
        Some((Invariant::RegionsConverge, what))
    })
}
