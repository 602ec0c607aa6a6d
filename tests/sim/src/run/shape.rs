//! The shape of a run, which its seed decides: the number of nodes and keys, sloppy or strict
//! quorums, and limits.
//! Some runs have small limits, so that refusals and full hint budgets occur too.

use driftkv_core::config::{ClusterConfig, Limits, Mode};
use driftkv_core::quota::Quota;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::sequel::Act;
use crate::world::buckets::MapTuning;
use crate::world::regions::RegionTuning;
use crate::world::{PARTITIONS, Tuning};

/// The parameters of a run.
#[derive(Clone, Copy, Debug)]
pub struct Shape {
    /// The number of nodes, the quorums and the limits.
    pub config: ClusterConfig,
    /// The number of keys that the clients share.
    pub keys: u32,
    /// The number of clients.
    pub clients: usize,
    /// Whether requests may name quorums of their own, from 1 to N.
    pub has_own_quorums: bool,
    /// Whether clients are impatient. Such clients retry while the first attempt may still be under
    /// way.
    pub is_impatient: bool,
    /// The longest time between two faults, in milliseconds.
    pub calm_ms: u64,
    /// The speed of disks and of anti-entropy, a limit, and old releases. Slow disks make a crash lose
    /// more, and slow anti-entropy lets differences last longer.
    pub tuning: Tuning,
    /// Whether operators change the layout.
    pub changes_layout: bool,
    /// Whether members come, go and are lost, so that partitions move.
    pub changes_members: bool,
    /// Whether the cluster has a leader.
    pub is_leader_mode: bool,
    /// Whether faults chase the leader, instead of coming at random.
    pub hunts_leaders: bool,
    /// Whether a lost node is removed without a replacement whenever enough members are left.
    pub is_thrifty: bool,
    /// Whether a client invents writers.
    pub has_forger: bool,
    /// What happens after the cluster has come to rest for the first time.
    pub sequel: &'static [Act],
    /// Whether copies of disks run beside their originals.
    pub starts_copies: bool,
    /// Whether a disk is rolled back while no node that could tell is up.
    pub hides_rollback: bool,
}

impl Shape {
    /// The shape that belongs to this seed in clusters with a leader.
    pub fn led(seed: u64) -> Shape {
        let mut shape = Shape::of(seed);
        let replicas = if seed.is_multiple_of(3) { 5 } else { 3 };
        shape.config.limits = Limits { key_bytes_max: 16, value_bytes_max: 64, ..Limits::default() };
        shape.config.mode = Mode::Leader;
        (shape.config.replicas, shape.config.replication_factor, shape.config.sloppy) = (replicas, replicas, false);
        (shape.keys, shape.tuning.old_nodes, shape.is_leader_mode) = (shape.keys.min(2), 0, true);
        shape.hunts_leaders = seed % 4 == 1;
        shape
    }

    /// The shape that belongs to this seed in clusters whose members change. Some of them have a leader.
    pub fn moving(seed: u64) -> Shape {
        let mut shape = if seed % 8 == 7 { Shape::led(seed) } else { Shape::of(seed) };
        (shape.changes_members, shape.changes_layout, shape.tuning.old_nodes) = (true, false, 0);
        // A lost disk may have been the only one to know a writer.
        shape.tuning.unknown_writers_max = 4_096;
        // Fast anti-entropy would repair what a move has missed before anybody could notice.
        shape.tuning.tree_interval_ms = shape.tuning.tree_interval_ms.max(100);
        // So would the next write of the same key, and a third copy that nobody counted.
        shape.keys *= if seed.is_multiple_of(2) { 8 } else { 1 };
        if seed.is_multiple_of(4) {
            (shape.config.read_quorum, shape.config.write_quorum) = (1, 3);
        }
        (shape.is_thrifty, shape.sequel) = (seed % 5 == 3, Act::all_of(seed));
        shape
    }

    /// The shape that belongs to this seed in clusters that reap within a run. In a third of them the members
    /// stay, because nothing is reaped while they change.
    pub fn reaping(seed: u64) -> Shape {
        let mut shape = Shape::moving(seed);
        (shape.tuning.reaps, shape.changes_members) = (true, seed % 3 != 1);
        shape.hunts_leaders = seed % 16 == 7;
        // A round needs three syncs in a row, and keys that nobody touches meanwhile.
        shape.tuning.sync_ms = shape.tuning.sync_ms.min(40);
        shape.keys = if shape.is_leader_mode { 4 } else { shape.keys.clamp(4, 12) };
        shape
    }

    /// The same shape, but for some seeds with slow links or a client that invents writers.
    pub fn with_hardships(mut self, seed: u64) -> Shape {
        if seed % 17 == 16 {
            self.tuning.bandwidth = Some(150_000 + seed / 17 % 4 * 100_000);
            self.keys = self.keys.min(8);
        }
        // Stand-ins forget a record with each handoff, so only owners can keep to a limit.
        if seed % 7 == 5 && !(self.config.sloppy || self.is_leader_mode || self.changes_members || self.tuning.reaps) {
            (self.has_forger, self.tuning.unknown_writers_max) = (true, 4_096);
        }
        self
    }

    /// The shape that belongs to this seed in clusters whose disks are copied. In half of them a rollback is
    /// missed. These have no leader and no changes of the layout, which do not survive that (docs/design.md).
    pub fn with_stale_copies(seed: u64) -> Shape {
        let mut shape = match seed % 6 {
            1 => Shape::led(seed / 6),
            3 => Shape::moving(seed / 6),
            _ => Shape::of(seed),
        };
        shape.starts_copies = true;
        if seed.is_multiple_of(2) {
            // A write with W=1 may be lost with one disk, which may also be the only one to know a writer.
            (shape.hides_rollback, shape.changes_layout, shape.has_own_quorums) = (true, false, false);
            shape.tuning.unknown_writers_max = 4_096;
        }
        shape
    }

    /// The shape that belongs to this seed in clusters with maps. One in eight has a leader. They are small, because
    /// the rules of counters need very many seeds.
    pub fn with_maps(seed: u64) -> Shape {
        let mut rng = SmallRng::seed_from_u64(seed ^ 0x3a95);
        let mut shape = if seed % 8 == 7 { Shape::led(seed) } else { Shape::of(seed) };
        let mut pick = |choices: [u64; 4]| choices[rng.random_range(0..4)];
        shape.config.limits = Limits { hint_bytes_max: pick([600, 1 << 20, 1 << 20, 1 << 20]), ..Limits::default() };
        if !shape.is_leader_mode {
            shape.config.replicas = pick([3, 4, 4, 5]) as u32;
        }
        (shape.keys, shape.changes_layout) = (pick([1, 1, 1, 2]) as u32, false);
        (shape.changes_members, shape.is_thrifty) = (pick([0, 0, 0, 1]) == 1, seed % 5 == 3);
        shape.has_own_quorums = !shape.is_leader_mode && pick([0, 0, 1, u64::from(!shape.changes_members)]) == 1;
        shape.calm_ms = pick([80, 200, 200, 500]);
        // The dedup records that a move brings settle a map only when it is due to be reaped.
        let reaps =
            pick([0, u64::from(!shape.is_leader_mode), 1, 1]) == 1 || (shape.changes_members && !shape.is_leader_mode);
        let maps = MapTuning {
            reap_after_ms: pick([20, 60, 250, 700]),
            dead_writers_max: pick([1, 1, 1, 2]) as usize,
            ttl_ms: pick([0, 0, 0, 500]),
            cluster_ttl_ms: pick([0, 0, 0, 900]),
            // A write with W=1 may be lost with one disk.
            write_quorum_min: if shape.has_own_quorums { 1 } else { 2 },
            quota: Quota { keys_max: None, bytes_max: (seed % 13 == 5).then_some(900) },
            serves_redis: false,
            is_calm: false,
        };
        let (sync_ms, tree_interval_ms) = (pick([4, 4, 12, 40]), pick([40, 80, 80, 160]));
        let (unknown_writers_max, maps) = (4_096, Some(maps));
        shape.tuning =
            Tuning { sync_ms, tree_interval_ms, unknown_writers_max, old_nodes: 0, reaps, maps, ..shape.tuning };
        if seed % 13 == 4 {
            shape.config.limits = Limits { siblings_max: 3, ..shape.config.limits.with_names_max(Some(2)) };
        }
        shape.starts_copies = seed % 9 == 2;
        shape.sequel = if seed % 11 == 2 && !shape.is_leader_mode { &[Act::Restore] } else { &[] };
        shape
    }

    /// The shape that belongs to this seed in clusters with Redis keys. One in eight has a leader, and one in eight has
    /// no faults.
    pub fn with_redis(seed: u64) -> Shape {
        let mut shape = Shape { starts_copies: false, sequel: &[], ..Shape::with_maps(seed) };
        let is_calm = seed % 8 == 3;
        shape.tuning.maps = shape.tuning.maps.map(|maps| MapTuning { serves_redis: true, is_calm, ..maps });
        shape.hunts_leaders = seed % 32 == 7;
        if is_calm {
            // Slow disks and full hint budgets are faults too.
            (shape.changes_members, shape.tuning.sync_ms) = (false, shape.tuning.sync_ms.min(12));
            shape.config.limits = Limits::default();
        }
        shape
    }

    /// The shape that belongs to this seed in runs with regions. Their operator chooses the size of each cluster.
    pub fn with_regions(seed: u64) -> Shape {
        let (mut rng, usual) = (SmallRng::seed_from_u64(seed ^ 0x4e61), Shape::of(seed));
        let mut pick = |choices: [u64; 4]| choices[rng.random_range(0..4)];
        let regions = RegionTuning {
            delay_ms: pick([2, 10, 20, 40]),
            reap_after_ms: pick([10, 10, 60, 300]),
            pending_keys_max: pick([2, 4, 1_000, 1_000]) as usize,
            keys_max: None,
            full_sync_interval_ms: pick([2_500, u64::MAX, u64::MAX, u64::MAX]),
        };
        let tuning = Tuning {
            sync_ms: pick([3, 3, 8, 25]),
            tree_interval_ms: 300,
            unknown_writers_max: 4_096,
            old_nodes: 0,
            reaps: true,
            regions: Some(regions),
            ..usual.tuning
        };
        let (calm_ms, starts_copies) = (pick([150, 400, 400, 1_200]), seed % 9 == 2);
        Shape { tuning, calm_ms, starts_copies, changes_members: true, has_own_quorums: false, ..usual }
    }

    /// Whether the keys are Redis keys.
    pub fn serves_redis(&self) -> bool {
        self.tuning.maps.is_some_and(|maps| maps.serves_redis)
    }

    /// Whether the run has no faults.
    pub fn is_calm(&self) -> bool {
        self.tuning.maps.is_some_and(|maps| maps.is_calm)
    }

    /// The shape that belongs to this seed.
    pub fn of(seed: u64) -> Shape {
        let mut rng = SmallRng::seed_from_u64(seed ^ 0x5ea1);
        let mut limits = Limits { key_bytes_max: 16, value_bytes_max: 64, ..Limits::default() };
        if rng.random_range(0..6) == 0 {
            limits.siblings_max = rng.random_range(1..5);
        }
        if rng.random_range(0..5) == 0 {
            limits.hint_bytes_max = rng.random_range(80..400);
        }
        let config = ClusterConfig {
            replicas: rng.random_range(3..6),
            partitions: PARTITIONS,
            sloppy: rng.random_range(0..5) > 0,
            limits,
            ..ClusterConfig::default()
        };
        let (keys, clients) = (rng.random_range(1..5), rng.random_range(3..6));
        let has_own_quorums = rng.random_range(0..3) == 0;
        // If reads and writes always share an owner, few writers are unknown to those that a put
        // asks.
        let unknown_writers_max = if config.sloppy || has_own_quorums { 4_096 } else { 2 };
        Shape {
            config,
            keys,
            clients,
            has_own_quorums,
            is_impatient: rng.random_range(0..3) == 0,
            calm_ms: if rng.random_range(0..3) == 0 { 80 } else { 300 },
            tuning: Tuning {
                sync_ms: if rng.random_range(0..3) == 0 { 150 } else { 25 },
                tree_interval_ms: if rng.random_range(0..3) == 0 { 300 } else { 20 },
                unknown_writers_max,
                reaps: false,
                bandwidth: None,
                maps: None,
                regions: None,
                is_scripted: false,
                has_default_timers: false,
                makes_room: false,
                old_nodes: if rng.random_range(0..6) == 0 { rng.random_range(1..3) } else { 0 },
            },
            is_leader_mode: false,
            hunts_leaders: false,
            is_thrifty: false,
            has_forger: false,
            sequel: &[],
            starts_copies: false,
            hides_rollback: false,
            changes_members: false,
            changes_layout: rng.random_range(0..3) == 0,
        }
    }
}
