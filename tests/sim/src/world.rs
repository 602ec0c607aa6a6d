//! The simulated cluster: its machines, disks and network, and the queue of events.
//! Invariant: one seeded generator makes all random choices, and events are ordered by time and
//! number. So the same seed gives the same run.
//! Not here: the effect of each event (`events`), faults (`faults`), clients and the phases of a
//! run (`run`).

use std::collections::BTreeMap;

use bytes::Bytes;
use driftkv_core::causality::State;
use driftkv_core::config::{ClusterConfig, Mode};
use driftkv_core::effect::{AdminRequest, DamagedKey, Failure, Input, Reply};
use driftkv_core::id::{ClusterId, CommitNo, Incarnation, Key, RequestId};
use driftkv_core::layout::{Layout, Member};
use driftkv_core::node::Settings;
use driftkv_core::record::Record;
use driftkv_core::store::Space;
use driftkv_core::time::Time;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::invariants::Judge;
use crate::trace::Trace;

pub mod backups;
pub mod buckets;
pub mod copies;
mod damage;
pub mod disk;
mod events;
pub mod faults;
pub mod machine;
mod members;
pub mod network;
mod planted;
mod slow_links;
pub mod watchers;
use buckets::MapTuning;
use machine::Machine;
use network::Network;
use slow_links::SlowLinks;
use watchers::Watchers;

/// The id of the cluster in every simulated run.
pub const CLUSTER: ClusterId = ClusterId(77);
/// The number of partitions of the ring.
pub const PARTITIONS: u32 = 8;

/// The most machines of a run, including those that are gone.
pub const MACHINES_MAX: usize = 28;
/// With so many dead writers, a key that lives is reaped.
pub const DEAD_WRITERS_MAX: usize = 2;
/// No context makes a record grow beyond so many writers. Honest clients never get there.
pub const WRITERS_MAX: usize = 256;
/// The token of the bootstraps, which must succeed.
const BOOTSTRAP: u64 = 0;

/// Gets ask only R owners if the seed leaves one of these remainders of 31, and otherwise all. The seeds that
/// scenarios and planted bugs name lose their meaning if their side changes.
const ASKING_FEW: [u64; 16] = [0, 1, 2, 4, 5, 6, 9, 10, 11, 12, 15, 16, 17, 24, 27, 29];

/// The time between two ticks of a node, in milliseconds.
const TICK_MS: u64 = 10;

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
}

/// An event that will happen at a certain time.
enum Due {
    Arrive { from: usize, to: usize, boots: (u32, u32), bytes: Bytes },
    Step { node: usize },
    Synced { node: usize, boot: u32, commit: CommitNo },
    Tick { node: usize },
    Watchers,
}

/// The simulated cluster.
pub struct World {
    /// The simulated time in milliseconds.
    pub now: Time,
    /// The source of all randomness in the run.
    pub rng: SmallRng,
    /// The answers to clients that have not been taken yet, with their tokens.
    pub replies: Vec<(u64, Result<Reply, Failure>)>,
    /// The damaged keys that nodes have listed for operators, and that have not been taken yet.
    pub damage_lists: Vec<(usize, Vec<DamagedKey>)>,
    /// The key of each put that was sent.
    pub requests: BTreeMap<RequestId, Key>,
    /// The clients that watch keys, if the run has any.
    pub watchers: Watchers,
    /// The trace of the run.
    pub trace: Trace,
    /// Observes every event and checks the invariants.
    pub judge: Judge,
    seed: u64,
    network: Network,
    slow_links: SlowLinks,
    machines: Vec<Machine>,
    config: ClusterConfig,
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

/// The layout of the cluster, with all nodes spread over three zones.
pub fn layout(config: ClusterConfig) -> Layout {
    let members = (0..config.replicas as usize).map(member).collect();
    let layout = Layout::first(CLUSTER, PARTITIONS, config.replication_factor, members).expect("a valid layout");
    layout.in_mode(config.mode).expect("with a leader, all members own all keys")
}

impl World {
    /// Creates a cluster, starts its nodes and sends each the bootstrap.
    pub fn new(seed: u64, config: ClusterConfig, tuning: Tuning, mut judge: Judge, trace: Trace) -> World {
        judge.is_reaping = tuning.reaps;
        if let Some(maps) = tuning.maps.filter(|_| config.mode == Mode::Leaderless) {
            if maps.serves_redis {
                judge.watch_redis();
            } else {
                judge.watch_values(if tuning.reaps { maps.reap_after_ms } else { u64::MAX });
            }
        }
        let layout = judge.facts.layout.clone();
        let mut world = World {
            now: Time(1),
            rng: SmallRng::seed_from_u64(seed),
            replies: Vec::new(),
            damage_lists: Vec::new(),
            requests: BTreeMap::new(),
            watchers: Watchers::default(),
            trace,
            judge,
            seed,
            network: Network::default(),
            slow_links: SlowLinks::new(tuning.bandwidth),
            machines: (0..config.replicas as usize)
                .map(|node| Machine { is_old: node < tuning.old_nodes, ..Machine::default() })
                .collect(),
            config,
            tuning,
            due: BTreeMap::new(),
            next: 0,
        };
        for node in 0..world.count() {
            world.start(node);
            let request = AdminRequest::Bootstrap(layout.clone());
            world.input(node, Input::Admin { token: BOOTSTRAP, request });
        }
        world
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
        self.machines[node].node.as_ref().is_some_and(driftkv_core::node::Node::is_serving)
    }

    /// Whether no request is under way on any node.
    pub fn is_idle(&self) -> bool {
        self.machines.iter().filter_map(|m| m.node.as_ref()).all(driftkv_core::node::Node::is_idle)
    }

    fn after(&mut self, ms: u64, due: Due) {
        self.next += 1;
        self.due.insert((self.now.plus(ms), self.next), due);
    }

    fn settings(&self, node: usize) -> Settings {
        let mut settings = Settings::new(incarnation(node), self.config);
        settings.seed = self.seed ^ node as u64 ^ u64::from(self.machines[node].boot) << 32;
        settings.replica_timeout_ms = 120;
        settings.gets_ask_all = !ASKING_FEW.contains(&(self.seed % 31));
        // Some requests live long enough to wait for the next leader.
        let is_patient = self.config.mode != Mode::Leaderless && self.seed.is_multiple_of(2);
        settings.timeout_ms = if is_patient { 3_000 } else { 600 };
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
            settings.reap_keys_max = if self.seed.is_multiple_of(7) { 4 } else { 1_000 };
        }
        if let Some(maps) = self.tuning.maps {
            (settings.probe_interval_ms, settings.serves_redis) = (100, maps.serves_redis);
            (settings.buckets, settings.default_ttl_ms) = (self.buckets(node), maps.cluster_ttl_ms);
            if self.tuning.reaps {
                (settings.reap_after_ms, settings.dead_writers_max) = (maps.reap_after_ms, maps.dead_writers_max);
            }
        }
        settings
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

    /// The state of `key` on each of its owners, as (node, state).
    pub fn stored(&self, key: &Key) -> Vec<(usize, State)> {
        let owners = self.judge.facts.layout.owners_of(key.partition(PARTITIONS)).map(|m| index(m.incarnation));
        let place = key.storage_key();
        let state = |node: usize| {
            let bytes = self.disk(node).written(Space::Data).get(&place).cloned();
            (node, bytes.map(|b| Record::decode(&place, b).expect("a whole record").state).unwrap_or_default())
        };
        owners.map(state).collect()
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
