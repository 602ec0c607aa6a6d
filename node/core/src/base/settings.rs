//! What the driver sets for one node. Each protocol takes from here what concerns it.
//! Not here: what all nodes of a cluster share (`config`).

use crate::base::buckets::Buckets;
use crate::base::config::ClusterConfig;
use crate::base::feature::LEVEL;
use crate::base::id::Incarnation;
use crate::base::script::Interpreter;

/// The settings a node starts with. Times are in milliseconds.
#[derive(Clone, Debug)]
#[allow(missing_docs)]
pub struct Settings {
    pub incarnation: Incarnation,
    /// The incarnations that the data directory had before it was restored from backups.
    pub restored_from: Vec<Incarnation>,
    pub cluster: ClusterConfig,
    /// The protocol level of this node. Only the simulator lowers it.
    pub level: u32,
    /// Seeds the generator and names this boot to the rollback fence. Each start needs another
    /// random number.
    pub seed: u64,
    pub timeout_ms: u32,
    pub timeout_ms_max: u32,
    /// How long an operation waits for a replica before it asks another node as well.
    pub replica_timeout_ms: u64,
    /// Whether every get asks all N owners at once, as in the Dynamo paper. Otherwise most ask only R.
    pub gets_ask_all: bool,
    pub probe_interval_ms: u64,
    /// A disk that ends no sync for so long is stalled.
    pub stall_ms: u64,
    /// How long a node that was sick must be well before it gets its jobs back.
    pub recovery_ms: u64,
    /// How long a member that leaves goes on serving after it has handed over everything.
    pub drain_delay_ms: u64,
    pub hint_interval_ms: u64,
    pub tree_interval_ms: u64,
    pub verify_interval_ms: u64,
    /// How often a node reports its progress while partitions move.
    pub move_interval_ms: u64,
    /// A move is given up when its joiner has been away for so long. Until then the slot counts for no write.
    pub joiner_timeout_ms: u64,
    /// About how many bytes of a partition are copied or deleted in one step.
    pub part_bytes: u32,
    pub in_flight_max: u32,
    /// Whether the driver divides these among its users, and refuses what goes beyond them.
    pub has_shares: bool,
    /// How long a node remembers the request id of a put whose value was covered.
    pub dedup_retention_ms: u64,
    /// After so many more covered puts, it may forget an id sooner.
    pub dedup_retention_puts: u32,
    /// The most writers that a context may name although none of R replicas knows them.
    pub unknown_writers_max: usize,
    /// No context makes a record grow beyond so many writers.
    pub writers_max: usize,
    /// How long a value lives whose put does not say; 0 is for ever.
    pub default_ttl_ms: u64,
    /// The buckets that have settings of their own.
    pub buckets: Buckets,
    /// Whether the cluster has databases for Redis clients.
    pub serves_redis: bool,
    /// Runs their scripts.
    pub interpreter: Option<Interpreter>,
    /// How long a key must be unchanged before it is reaped. Until then, retries of its puts are recognised.
    pub reap_after_ms: u64,
    /// The least time between two offers of keys to reap.
    pub reap_interval_ms: u64,
    /// A key that lives is reaped once it has so many dead writers.
    pub dead_writers_max: usize,
    /// How many keys to reap a node keeps in memory. It finds the others on its disk later.
    pub reap_keys_max: usize,
    /// A map or a Redis key whose state is larger lies in pages, each of a sixteenth of this.
    pub large_state_bytes: usize,
    /// How much memory the large keys may take that are in use. The one that was used last stays in any case.
    pub large_cache_bytes: usize,
    /// The time between two horizons of a cache, unless it is far above its target.
    pub horizon_interval_ms: u64,
    /// Whether expired values are reclaimed when room is short. Only the simulator turns that off.
    pub reclaims: bool,
    /// How often a node greets other regions, and asks what has become of its pending keys. The timeouts between regions
    /// are multiples of it.
    pub region_interval_ms: u64,
    /// How many keys may be pending for one region. Further changes are found by full syncs.
    pub pending_keys_max: usize,
    /// How often all shared keys are compared with the other regions.
    pub full_sync_interval_ms: u64,
    /// The wall clock when the driver's time is 0, in milliseconds since 1970. Values expire and holds end by it.
    pub wall_at_zero_ms: u64,
    /// Whether the node reports which operation serves which request
    /// ([`crate::effect::Effect::Runs`]).
    pub is_traced: bool,
}

impl Settings {
    /// The default settings for a data directory.
    pub fn new(incarnation: Incarnation, cluster: ClusterConfig) -> Self {
        Settings {
            incarnation,
            cluster,
            level: LEVEL,
            restored_from: Vec::new(),
            seed: incarnation.0,
            timeout_ms: 5_000,
            timeout_ms_max: 60_000,
            replica_timeout_ms: 500,
            gets_ask_all: false,
            probe_interval_ms: 250,
            stall_ms: 3_000,
            recovery_ms: 30_000,
            drain_delay_ms: 0,
            hint_interval_ms: 1_000,
            tree_interval_ms: 50,
            verify_interval_ms: 600_000,
            move_interval_ms: 100,
            joiner_timeout_ms: 60_000,
            part_bytes: 512 << 10,
            in_flight_max: 4_096,
            has_shares: false,
            dedup_retention_ms: 3_600_000,
            dedup_retention_puts: 1 << 20,
            unknown_writers_max: 4_096,
            writers_max: 8_192,
            default_ttl_ms: 0,
            buckets: Buckets::default(),
            serves_redis: false,
            interpreter: None,
            reap_after_ms: 120_000,
            reap_interval_ms: 100,
            dead_writers_max: 32,
            reap_keys_max: 1 << 19,
            large_state_bytes: 32 << 10,
            large_cache_bytes: 256 << 20,
            horizon_interval_ms: 60_000,
            reclaims: true,
            region_interval_ms: 1_000,
            pending_keys_max: 1 << 20,
            full_sync_interval_ms: 7 * 86_400_000,
            wall_at_zero_ms: 0,
            is_traced: false,
        }
    }
}
