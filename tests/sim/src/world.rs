//! One or more simulated clusters: their machines, disks and network, and the queue of events.
//! Invariant: one seeded generator makes all random choices, and events are ordered by time and
//! number. So the same seed gives the same run.
//! Not here: the effect of each event (`events`), faults (`faults`), clients and the phases of a
//! run (`run`).

use std::collections::BTreeMap;

use bytes::Bytes;
use driftkv_core::causality::State;
use driftkv_core::config::{ClusterConfig, Mode};
use driftkv_core::effect::{DamagedKey, Failure, Health, Input, Reply};
use driftkv_core::id::{CommitNo, Incarnation, Key, RequestId};
use driftkv_core::layout::Member;
use driftkv_core::message::Message;
use driftkv_core::node::{Node, Settings};
use driftkv_core::record::Record;
use driftkv_core::store::Space;
use driftkv_core::time::Time;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::invariants::Invariant;
use crate::invariants::patches_equal_merges::Patches;
use crate::invariants::regions::Oracle;
use crate::trace::Trace;

pub mod backups;
pub mod buckets;
pub mod clusters;
pub mod copies;
mod damage;
pub mod disk;
mod events;
pub mod faults;
pub mod machine;
mod members;
pub mod network;
mod planted;
pub mod regions;
mod slow_links;
mod timers;
pub mod wan;
pub mod watchers;
use buckets::MapTuning;
use clusters::Cluster;
use machine::Machine;
use network::{Network, Recorded};
use regions::RegionTuning;
use slow_links::SlowLinks;
use wan::{Crossing, Wan};
use watchers::Watchers;

/// The number of partitions of the ring.
pub const PARTITIONS: u32 = 8;

/// The most machines of a run, including those that are gone.
pub const MACHINES_MAX: usize = 28;
/// With so many dead writers, a key that lives is reaped.
pub const DEAD_WRITERS_MAX: usize = 2;
/// No context makes a record grow beyond so many writers. Honest clients never get there.
pub const WRITERS_MAX: usize = 256;
/// How long a node that was sick waits for its jobs, unless it has the default timers.
pub const RECOVERY_MS: u64 = 1_000;
/// How many bytes of each disk are kept for deletes.
pub const RESERVE: u64 = 1_000;
/// The token of the bootstraps, which must succeed.
const BOOTSTRAP: u64 = 0;

/// Clients and faults act after each event. So many milliseconds pass at most without one, also while all nodes sleep.
const TURN_MS: u64 = 4;

/// The speed of disks and of anti-entropy, a limit that real clusters hardly ever meet, and old releases.
#[derive(Clone, Copy, Debug)]
pub struct Tuning {
    /// The upper limit for the duration of a sync, in milliseconds.
    pub sync_ms: u64,
    /// The time between two rounds of anti-entropy on a node, in milliseconds.
    pub tree_interval_ms: u64,
    /// The most writers that a context may name although no replica knows them.
    pub unknown_writers_max: usize,
    /// How many nodes start with a release that cannot change the layout. They are upgraded in restarts.
    pub old_nodes: usize,
    /// Whether keys are reaped within a run. Clients then delete more, and put values that expire.
    pub reaps: bool,
    /// How many bytes a second each background stream carries, if that is limited.
    pub bandwidth: Option<u64>,
    /// What differs if the run has maps.
    pub maps: Option<MapTuning>,
    /// What differs if the run has regions.
    pub regions: Option<RegionTuning>,
    /// Whether a script decides everything. No message is then lost, late or doubled by chance.
    pub is_scripted: bool,
    /// Whether nodes wait as long as real ones. Otherwise their timers are shortened, so that more happens in a run.
    pub has_default_timers: bool,
    /// Whether nodes evict and reclaim. Values then go without a write, so `run/room` takes the place of the oracles.
    pub makes_room: bool,
}

/// An event that will happen at a certain time.
enum Due {
    Arrive { from: usize, to: usize, boots: (u32, u32), bytes: Bytes },
    Step { node: usize },
    Synced { node: usize, boot: u32, commit: CommitNo },
    Cross(Crossing),
    Timer { node: usize },
    Turn,
    Watchers,
}

/// All clusters of a run.
pub struct World {
    /// The simulated time in milliseconds.
    pub now: Time,
    /// The source of all randomness in the run.
    pub rng: SmallRng,
    /// The answers to clients that have not been taken yet, with their tokens.
    pub replies: Vec<(u64, Result<Reply, Failure>)>,
    /// The keys that listings have shown.
    pub listed: Vec<Key>,
    /// The damaged keys that nodes have listed for operators, and that have not been taken yet.
    pub damage_lists: Vec<(usize, Vec<DamagedKey>)>,
    /// The key of each put that was sent.
    pub requests: BTreeMap<RequestId, Key>,
    /// The clients that watch keys, if the run has any.
    pub watchers: Watchers,
    /// The trace of the run.
    pub trace: Trace,
    /// The clusters, in the order of their creation.
    pub clusters: Vec<Cluster>,
    /// All that lies between them.
    pub wan: Wan,
    /// Checks the invariants that span several regions.
    pub oracle: Oracle,
    /// How the waits for other regions have ended, with their tokens.
    pub waits: Vec<(u64, Result<(), Failure>)>,
    /// The messages that have passed the test of [`World::record`].
    pub recorded: Vec<Recorded>,
    /// Set if nearly every map and Redis key is to become large.
    pub patches: Option<Patches>,
    is_recorded: fn(&Message) -> bool,
    only: Option<Invariant>,
    seed: u64,
    network: Network,
    slow_links: SlowLinks,
    machines: Vec<Machine>,
    tuning: Tuning,
    due: BTreeMap<(Time, u64), Due>,
    next: u64,
}

/// The incarnation of the node with this index.
pub fn incarnation(node: usize) -> Incarnation {
    Incarnation(node as u64 + 1)
}

/// The index of the node with this incarnation.
pub fn index(incarnation: Incarnation) -> usize {
    incarnation.0 as usize - 1
}

/// Whether this incarnation belongs to a node. Reaping makes up others for the per-actor counts that it combines.
pub fn is_node(incarnation: Incarnation) -> bool {
    (1..=MACHINES_MAX as u64).contains(&incarnation.0)
}

/// The entry of the node with this index in a layout.
pub fn member(i: usize) -> Member {
    Member {
        incarnation: incarnation(i),
        name: format!("n{i}"),
        zone: format!("z{}", i % 3),
        capacity: 1,
        client_address: format!("c{i}:1"),
        peer_address: format!("p{i}:1"),
        admin_address: format!("a{i}:1"),
    }
}

impl World {
    /// A world without clusters. It checks all invariants, or only one if `only` names it.
    pub fn new(seed: u64, tuning: Tuning, only: Option<Invariant>, trace: Trace) -> World {
        let mut world = World {
            now: Time(1),
            rng: SmallRng::seed_from_u64(seed),
            replies: Vec::new(),
            listed: Vec::new(),
            damage_lists: Vec::new(),
            requests: BTreeMap::new(),
            watchers: Watchers::default(),
            trace,
            clusters: Vec::new(),
            wan: Wan::default(),
            oracle: Oracle::new(only),
            waits: Vec::new(),
            recorded: Vec::new(),
            patches: None,
            is_recorded: |_| false,
            only,
            seed,
            network: Network::default(),
            slow_links: SlowLinks::new(tuning.bandwidth),
            machines: Vec::new(),
            tuning,
            due: BTreeMap::new(),
            next: 0,
        };
        world.after(TURN_MS, Due::Turn);
        world
    }

    /// Adds a line to the trace.
    pub fn note(&mut self, line: impl FnOnce() -> String) {
        self.trace.note(self.now, line);
    }

    /// What the clock of a node shows.
    pub fn clock(&self, node: usize) -> Time {
        self.machines[node].clock.read(self.now)
    }

    /// The number of nodes.
    pub fn count(&self) -> usize {
        self.machines.len()
    }

    /// Whether the node is running.
    pub fn is_up(&self, node: usize) -> bool {
        self.machines[node].node.is_some()
    }

    /// Whether the node takes the requests of clients.
    pub fn is_serving(&self, node: usize) -> bool {
        self.machines[node].node.as_ref().is_some_and(Node::is_serving)
    }

    /// What a running node says of its health.
    pub fn health(&self, node: usize) -> Health {
        self.machines[node].node.as_ref().expect("the node runs").health()
    }

    /// Whether a node that runs wants its clients to go elsewhere.
    pub fn should_drain(&self, node: usize) -> bool {
        self.machines[node].node.as_ref().is_some_and(Node::should_drain)
    }

    /// Whether no request is under way on any node of a wanted cluster.
    pub fn is_idle(&self) -> bool {
        self.present().into_iter().filter_map(|node| self.machines[node].node.as_ref()).all(Node::is_idle)
    }

    fn after(&mut self, ms: u64, due: Due) {
        self.next += 1;
        self.due.insert((self.now.plus(ms), self.next), due);
    }

    fn settings(&self, node: usize) -> Settings {
        let config = self.config(node);
        let mut settings = Settings::new(incarnation(node), config);
        settings.seed = self.seed ^ (node as u64) << 48 ^ u64::from(self.machines[node].boot) << 32;
        settings.level = self.machines[node].level.unwrap_or(settings.level);
        settings.replica_timeout_ms = 120;
        settings.gets_ask_all = self.seed % 31 % 2 == 1;
        // Some requests live long enough to wait for the next leader.
        let is_patient = config.mode != Mode::Leaderless && self.seed.is_multiple_of(2);
        settings.timeout_ms = if is_patient { 3_000 } else { 600 };
        settings.interpreter = Some(|script, _, call| Ok(call(script.arguments.clone())));
        (settings.stall_ms, settings.recovery_ms) = (720, RECOVERY_MS);
        settings.drain_delay_ms = if self.tuning.is_scripted { 300 } else { 0 };
        if self.patches.is_some() && config.mode == Mode::Leaderless {
            // A second name passes the old limit. With the lower threshold, one item is enough for pages after that.
            settings.cluster.limits.names_max = 1;
            settings.large_state_bytes = [100, 100, 250][self.seed as usize % 3];
            settings.large_cache_bytes = [1, 1 << 20, 1 << 20, 1 << 20, 1 << 20][self.seed as usize % 5];
        }
        settings.hint_interval_ms = 200;
        settings.probe_interval_ms = 60;
        settings.tree_interval_ms = self.tuning.tree_interval_ms;
        settings.verify_interval_ms = 700;
        // A part has one record, so that copies of a few keys take several steps.
        (settings.move_interval_ms, settings.joiner_timeout_ms, settings.part_bytes) = (40, 400, 1);
        settings.unknown_writers_max = self.tuning.unknown_writers_max;
        settings.writers_max = WRITERS_MAX;
        settings.restored_from = self.machines[node].restored_from.iter().copied().map(incarnation).collect();
        settings.reap_after_ms = u64::MAX / 4;
        if self.tuning.reaps {
            (settings.reap_after_ms, settings.reap_interval_ms, settings.dead_writers_max) = (10, 20, DEAD_WRITERS_MAX);
            // Some nodes have to find most keys on their disks.
            settings.reap_keys_max =
                if self.seed.is_multiple_of(7) && !(self.has_regions() && self.tuning.is_scripted) { 4 } else { 1_000 };
        }
        if let Some(maps) = self.tuning.maps {
            (settings.probe_interval_ms, settings.serves_redis) = (100, maps.serves_redis);
            (settings.buckets, settings.default_ttl_ms) = (self.buckets(node), maps.cluster_ttl_ms);
            if self.tuning.reaps {
                (settings.reap_after_ms, settings.dead_writers_max) = (maps.reap_after_ms, maps.dead_writers_max);
            }
        }
        if let Some(regions) = self.tuning.regions {
            (settings.probe_interval_ms, settings.region_interval_ms, settings.reap_interval_ms) = (200, 150, 30);
            (settings.buckets, settings.serves_redis) = (self.buckets(node), true);
            (settings.reap_after_ms, settings.pending_keys_max) = (regions.reap_after_ms, regions.pending_keys_max);
            settings.full_sync_interval_ms = regions.full_sync_interval_ms;
        }
        (settings.reclaims, settings.horizon_interval_ms) = (self.tuning.makes_room, 3_000);
        if self.tuning.has_default_timers {
            let Settings { seed, buckets, serves_redis, default_ttl_ms, reap_after_ms, dead_writers_max, .. } =
                settings;
            let usual = Settings { reclaims: false, ..Settings::new(incarnation(node), config) };
            return Settings { seed, buckets, serves_redis, default_ttl_ms, reap_after_ms, dead_writers_max, ..usual };
        }
        settings
    }

    fn config(&self, node: usize) -> ClusterConfig {
        self.judge_of(node).facts.config
    }

    fn input(&mut self, node: usize, input: Input) {
        if self.is_up(node) {
            self.machines[node].inbox.push(input);
            self.wake(node);
        }
    }

    fn wake(&mut self, node: usize) {
        let machine = &mut self.machines[node];
        if !machine.has_step && !machine.is_paused {
            machine.has_step = true;
            let delay = self.rng.random_range(0..3);
            self.after(delay, Due::Step { node });
        }
    }

    /// The state of `key` on each of its owners in all wanted clusters, as (node, state).
    pub fn stored(&self, key: &Key) -> Vec<(usize, State)> {
        let owners = self.wanted().into_iter().flat_map(|cluster| self.owners(cluster, key));
        owners.map(|node| (node, self.state(node, key))).collect()
    }

    /// The owners of a key in one cluster, in the order of their row.
    pub fn owners(&self, cluster: usize, key: &Key) -> Vec<usize> {
        self.layout(cluster).owners_of(key.partition(PARTITIONS)).map(|owner| index(owner.incarnation)).collect()
    }

    /// The state of `key` in the record of a node.
    pub fn state(&self, node: usize, key: &Key) -> State {
        let place = key.storage_key();
        let bytes = self.disk(node).written(Space::Data).get(&place).cloned();
        bytes.map(|bytes| Record::decode(&place, bytes).expect("a whole record").state).unwrap_or_default()
    }

    /// The hints that all members hold, as (holder, target, bytes).
    pub fn hints(&self) -> Vec<(usize, usize, usize)> {
        let held = |(node, machine): (usize, &Machine)| {
            let hints = machine.disk.written(Space::Hints);
            let one = move |(key, value): (&Bytes, &Bytes)| (node, hint_target(key), value.len());
            hints.iter().map(one).collect::<Vec<_>>()
        };
        self.members().into_iter().map(|node| (node, &self.machines[node])).flat_map(held).collect()
    }
}

/// The node that a hint is held for. The key of a hint begins with the incarnation of its target.
pub fn hint_target(key: &[u8]) -> usize {
    let target = key.first_chunk::<8>().copied().expect("a hint's key begins with its target");
    index(Incarnation(u64::from_be_bytes(target)))
}
