//! `INFO`, with the fields that clients, redis_exporter and `valkey-cli --stat` read.
//!
//! The keys are those of the whole cluster, estimated from this node's share. All other figures are this node's own.
//! Invariants: many clients send it when they connect, so it needs no other node and waits only briefly for the disk.
//! A user sees only the databases that it may read.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use driftkv_core::config::Mode;
use driftkv_core::effect::{AdminReply, AdminRequest, CacheStatus};
use driftkv_core::redis::Frame;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;

use super::RedisApi;
use super::server_commands::REDIS_VERSION;
use super::session::Session;
use crate::config::unix_ms;
use crate::store::redis_keys::RedisKeys;

const SECTIONS: [&str; 8] =
    ["Server", "Clients", "Memory", "Persistence", "Stats", "Replication", "Cluster", "Keyspace"];
/// An estimate is used again for so many times as long as it took, and at most for a minute.
const REUSE_FACTOR: u32 = 50;
const REUSE_MAX: Duration = Duration::from_secs(60);
/// If a new estimate takes longer than this, the last one is shown.
const ESTIMATE_TIMEOUT: Duration = Duration::from_secs(1);

/// How long the figures of the caches are used again.
const CACHES_REUSE: Duration = Duration::from_millis(100);

/// What the Redis port has counted since the node's start.
#[derive(Debug, Default)]
pub(super) struct Statistics {
    pub(super) connections: Gauge,
    pub(super) commands: Counter,
    pub(super) hits: Counter,
    pub(super) misses: Counter,
    pub(super) input_bytes: Counter,
    pub(super) output_bytes: Counter,
    /// The last estimate for each database.
    keys: Mutex<Vec<RedisKeys>>,
    /// When the engine was last asked for its caches, and its last answer.
    caches: tokio::sync::Mutex<(Option<Instant>, Vec<CacheStatus>)>,
    /// When the next estimate is due. It is locked while one is made.
    next_estimate: Arc<tokio::sync::Mutex<Option<Instant>>>,
}

impl Session {
    pub(super) async fn info(&self, wanted: &[Bytes]) -> Frame {
        let is_named = |name: &str| wanted.iter().any(|word| word.eq_ignore_ascii_case(name.as_bytes()));
        let is_all = wanted.is_empty() || ["all", "default", "everything"].into_iter().any(is_named);
        if is_all || is_named("Keyspace") {
            let _ = tokio::time::timeout(ESTIMATE_TIMEOUT, estimate_keys(Arc::clone(&self.api))).await;
        }
        let cache = if is_all || is_named("Memory") || is_named("Stats") { self.cache().await } else { None };
        let section = |name| {
            let lines: String =
                self.fields(name, cache.as_ref()).split_whitespace().flat_map(|field| [field, "\r\n"]).collect();
            format!("# {name}\r\n{lines}")
        };
        let shown: Vec<String> = SECTIONS.into_iter().filter(|name| is_all || is_named(name)).map(section).collect();
        Frame::Verbatim(shown.join("\r\n").into())
    }

    /// The bucket of the selected database, if it evicts.
    pub(super) async fn cache(&self) -> Option<CacheStatus> {
        let store = self.store().ok().filter(|store| store.pass.may_read(&store.database.bucket))?;
        let (asked_at, caches) = &mut *self.api.statistics.caches.lock().await;
        if asked_at.is_none_or(|at| at.elapsed() >= CACHES_REUSE) {
            let asked = tokio::time::timeout(ESTIMATE_TIMEOUT, self.api.kv.handle.admin(AdminRequest::Status)).await;
            if let Ok(Some(AdminReply::Status(status))) = asked {
                *caches = status.caches;
            }
            *asked_at = Some(Instant::now());
        }
        caches.iter().find(|cache| cache.bucket == store.database.bucket).cloned()
    }

    /// The fields of a section, with spaces between them.
    fn fields(&self, section: &str, cache: Option<&CacheStatus>) -> String {
        let (api, counted) = (&self.api, &self.api.statistics);
        match section {
            "Server" => format!(
                "redis_version:{REDIS_VERSION} redis_mode:standalone driftkv_version:{} process_id:{} tcp_port:{} \
                 uptime_in_seconds:{}",
                env!("CARGO_PKG_VERSION"),
                std::process::id(),
                api.port,
                api.began.elapsed().as_secs()
            ),
            "Clients" => format!(
                "connected_clients:{} blocked_clients:{} pubsub_clients:{}",
                counted.connections.get(),
                api.lines.blocked.get(),
                api.kv.handle.metrics().pubsub().subscribers.get()
            ),
            "Memory" => {
                let bytes = cache.map_or_else(|| api.kv.handle.monitor().stats().live_bytes, |cache| cache.bytes);
                let ((most, policy), more) = (memory_limit(cache), cache.map(cache_fields).unwrap_or_default());
                let mib = bytes as f64 / f64::from(1 << 20);
                format!(
                    "used_memory:{bytes} used_memory_human:{mib:.2}M maxmemory:{most} maxmemory_policy:{policy} {more}"
                )
            }
            "Persistence" => "loading:0 aof_enabled:1 rdb_bgsave_in_progress:0 aof_rewrite_in_progress:0".to_owned(),
            "Stats" => format!(
                "total_connections_received:{} total_commands_processed:{} total_net_input_bytes:{} \
                 total_net_output_bytes:{} keyspace_hits:{} keyspace_misses:{} evicted_keys:{} {}",
                api.last_client_id.load(Ordering::Relaxed),
                counted.commands.get(),
                counted.input_bytes.get(),
                counted.output_bytes.get(),
                counted.hits.get(),
                counted.misses.get(),
                cache.map_or(0, |cache| cache.evicted),
                self.pubsub_fields()
            ),
            "Replication" => "role:master connected_slaves:0".to_owned(),
            "Cluster" => "cluster_enabled:0".to_owned(),
            _ => self.keyspace(),
        }
    }

    fn keyspace(&self) -> String {
        let (keys, mut fields) =
            (self.api.statistics.keys.lock().unwrap_or_else(PoisonError::into_inner), String::new());
        for (database, RedisKeys { count, expiring, ttl_ms }) in self.api.databases.iter().zip(keys.iter()) {
            if *count > 0 && self.store_of(database).is_ok_and(|store| store.pass.may_read(&database.bucket)) {
                fields += &format!("db{}:keys={count},expires={expiring},avg_ttl={ttl_ms} ", database.number);
            }
        }
        fields
    }
}

/// `maxmemory` and its policy. Symfony's tags refuse one that begins with `allkeys-`, because eviction would break them.
pub(super) fn memory_limit(cache: Option<&CacheStatus>) -> (u64, &'static str) {
    cache.map_or((0, "noeviction"), |cache| (cache.target.bytes, "allkeys-fifo"))
}

fn cache_fields(CacheStatus { keys, target, hits, misses, age_ms, .. }: &CacheStatus) -> String {
    let (most, age) = (target.keys, age_ms.unwrap_or(0) / 1_000);
    format!(
        "cache_keys:{keys} cache_maxkeys:{most} cache_hits:{hits} cache_misses:{misses} cache_eviction_age_seconds:{age}"
    )
}

/// Makes a new estimate if one is due. That goes on when its caller stops waiting.
async fn estimate_keys(api: Arc<RedisApi>) {
    let mut due = Arc::clone(&api.statistics.next_estimate).lock_owned().await;
    if due.is_some_and(|at| Instant::now() < at) {
        return;
    }
    let estimate = move || {
        let status = tokio::runtime::Handle::current().block_on(api.kv.handle.admin(AdminRequest::Status));
        let Some(AdminReply::Status(status)) = status else { return };
        let (began, cluster) = (Instant::now(), &api.kv.cluster);
        let buckets: Vec<&str> = api.databases.iter().map(|database| database.bucket.as_str()).collect();
        let own = api.kv.handle.monitor().redis_keys(&buckets, cluster.mode != Mode::Leaderless, unix_ms());
        let whole = |part: u64| (part * u64::from(cluster.partitions)).checked_div(status.partitions_owned.into());
        let all = |own: RedisKeys| Some(RedisKeys { count: whole(own.count)?, expiring: whole(own.expiring)?, ..own });
        *api.statistics.keys.lock().unwrap_or_else(PoisonError::into_inner) = own.into_iter().map_while(all).collect();
        *due = Some(Instant::now() + REUSE_MAX.min(began.elapsed() * REUSE_FACTOR));
    };
    drop(tokio::task::spawn_blocking(estimate).await);
}
