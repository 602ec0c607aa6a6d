//! One page of metrics. It has the recorded metrics, and beside them values that are read for each
//! page, mostly from the engine.
//! Invariant: if the engine does not answer, its values are left out. A page never shows old values
//! as if they were current.
//! Not here: HTTP (`api/web`).

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use driftkv_core::effect::{AdminReply, AdminRequest, CacheStatus, Health, IndexStatus, Status};
use driftkv_proto::faults::kinds;
use driftkv_proto::v1::SecurityStatus;
use driftkv_wire::health;
use prometheus_client::encoding::text::{encode_eof, encode_registry};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::{Registry, Unit};

use super::regions;
use super::store::Figures;
use super::values::{counters, family, gauge, seconds};
use crate::driver::Handle;
use crate::fairness::Clients;
use crate::faults::Faults;
use crate::security::Security;
use crate::store::volume::Space;

/// How long the engine may take to answer. This is less than scrapers usually wait.
const ANSWER_MAX: Duration = Duration::from_secs(2);

/// The values at the time of one page.
#[derive(Debug)]
pub struct Snapshot {
    /// Whether the node takes client requests.
    pub is_ready: bool,
    /// How well it can work.
    pub health: Health,
    /// The data directory and its volume, or `None` if the volume is not watched.
    pub disk: Option<(String, Space)>,
    /// The figures of the log.
    pub store: Figures,
    /// The engine's status, or `None` if it did not answer.
    pub status: Option<Box<Status>>,
    /// How many injected faults of each kind affect this node. Kinds without any may be missing.
    pub faults: Vec<(&'static str, u64)>,
    /// How many jobs wait for the engine.
    pub queued: usize,
    /// The size of the largest record.
    pub largest_record_bytes: u64,
    /// The connections of the client port.
    pub clients: Clients,
    /// What a secured node says of its folder, and how many callers it has refused for each reason.
    pub security: Option<(SecurityStatus, Vec<(&'static str, u64)>)>,
}

impl Snapshot {
    /// Reads the current values, for which it asks the engine.
    pub async fn take(handle: &Handle, faults: &Faults, security: Option<&Security>) -> Snapshot {
        let security = security.map(|security| (security.status(), security.refusals()));
        let is_ready = handle.is_ready();
        let asked = tokio::time::timeout(ANSWER_MAX, handle.admin(AdminRequest::Status)).await;
        let status = match asked {
            Ok(Some(AdminReply::Status(status))) => Some(status),
            _ => None,
        };
        let disk = handle.volume().space().map(|(path, space)| (path.display().to_string(), space));
        let store = Figures::of(handle.monitor());
        let (largest_record_bytes, clients) = (handle.monitor().largest_record_bytes().await, handle.clients().clone());
        Snapshot {
            is_ready,
            health: handle.health(),
            disk,
            store,
            status,
            faults: faults.active_kinds(),
            queued: handle.queued(),
            largest_record_bytes,
            clients,
            security,
        }
    }

    fn registry(&self) -> Registry {
        let mut registry = Registry::with_prefix("driftkv");
        registry.register("build", "The program", Info::new([("version", env!("CARGO_PKG_VERSION"))]));
        let help = "1 while this node takes client requests";
        registry.register("ready", help, gauge(u64::from(self.is_ready)));
        let states = Health::ALL.map(|it| (health::to_wire(it).word().to_owned(), u64::from(it == self.health)));
        registry.register("health", "1 for how well this node can work", family("state", states));
        let help = "Requests and messages that wait for the engine";
        registry.register("jobs_queued", help, gauge(self.queued as u64));
        let active = |kind: &str| self.faults.iter().find(|(known, _)| *known == kind).map_or(0, |(_, count)| *count);
        let faults = kinds().map(|kind| (kind.to_owned(), active(kind)));
        registry.register("faults_active", "Injected faults that touch this node", family("kind", faults));
        if let Some((path, space)) = &self.disk {
            register_disk(&mut registry, path, *space);
        }
        self.store.register(&mut registry);
        let help = "The largest value or map on this node, with its siblings and its history";
        registry.register_with_unit("largest_record", help, Unit::Bytes, gauge(self.largest_record_bytes));
        register_clients(&mut registry, &self.clients);
        if let Some((status, refusals)) = &self.security {
            register_security(&mut registry, status, refusals);
        }
        if let Some(status) = &self.status {
            register_status(&mut registry, status);
            register_index(&mut registry, status.index);
            register_damage(&mut registry, status);
            register_quotas(&mut registry, status);
            register_caches(&mut registry, &status.caches);
            register_large_keys(&mut registry, status);
            register_moves(&mut registry, status);
            register_reaping(&mut registry, status);
            register_survey(&mut registry, status);
            regions::register(&mut registry, status);
        }
        registry
    }
}

fn register_disk(registry: &mut Registry, path: &str, space: Space) {
    let full = [(path.to_owned(), u64::from(space.is_full))];
    registry.register("disk_full", "1 while this node refuses puts for want of space", family("path", full));
    let sizes = [("total", space.total), ("free", space.free), ("reserved", space.needed)];
    let sizes = sizes.map(|(state, bytes)| (state.to_owned(), bytes));
    let help = "The volume with the data directory";
    registry.register_with_unit("disk", help, Unit::Bytes, family("state", sizes));
}

fn register_security(registry: &mut Registry, status: &SecurityStatus, refused: &[(&str, u64)]) {
    let refusals = counters("reason", refused);
    registry.register("refusals", "Callers that were refused for want of TLS, a token or a right", refusals);
    let end = gauge(status.certificate_ends_ms / 1_000);
    registry.register_with_unit("certificate_end_timestamp", "When the node's certificate ends", Unit::Seconds, end);
    let (help, end) = ("When the external certificate ends; 0: there is none", gauge(status.external_ends_ms / 1_000));
    registry.register_with_unit("external_certificate_end_timestamp", help, Unit::Seconds, end);
    let help = "1 while some of the security folder is not in use, or the certificate is not valid";
    registry.register("security_problem", help, gauge(u64::from(!status.problem.is_empty())));
}

fn register_clients(registry: &mut Registry, clients: &Clients) {
    let status = clients.status();
    let counts = [("open", status.users.iter().map(|user| user.connections).sum()), ("limit", status.connections_max)];
    let counts = counts.map(|(state, count)| (state.to_owned(), count));
    registry.register("client_connections", "Connections of the client port", family("state", counts));
    let help = "Connections that the client port has refused or closed";
    registry.register("client_connections_dropped", help, counters("reason", &clients.dropped()));
    let unread = gauge(status.users.iter().map(|user| user.unread_bytes).sum());
    registry.register_with_unit("unread_replies", "Replies that clients have not taken yet", Unit::Bytes, unread);
}

/// Metrics need no token, so they name neither users nor buckets.
fn register_quotas(registry: &mut Registry, status: &Status) {
    let limits = status.quotas.iter().flat_map(|it| [(it.keys, it.quota.keys_max), (it.bytes, it.quota.bytes_max)]);
    let fullest = Gauge::<f64, AtomicU64>::default();
    fullest.set(limits.filter_map(|(used, max)| Some(used as f64 / max?.max(1) as f64)).fold(0.0, f64::max));
    registry.register("quota_used_ratio", "How much of the fullest quota of a bucket or user is used", fullest);
}

/// Like the quotas, these have no names.
fn register_caches(registry: &mut Registry, caches: &[CacheStatus]) {
    let sum = |count: fn(&CacheStatus) -> u64| caches.iter().map(count).sum::<u64>();
    let (fullest, age) = (Gauge::<f64, AtomicU64>::default(), Gauge::<f64, AtomicU64>::default());
    fullest.set(caches.iter().map(|it| it.target.fill(it.keys, it.bytes)).fold(0.0, f64::max));
    age.set(caches.iter().filter_map(|it| it.age_ms).min().unwrap_or(0) as f64 / 1_000.0);
    registry.register("cache_used_ratio", "The size of the fullest cache against its target", fullest);
    registry.register_with_unit(
        "cache_eviction_age",
        "The lowest age at which keys now go; 0: none has",
        Unit::Seconds,
        age,
    );
    registry.register("cache_evicted_keys", "Keys that this node has evicted", ConstCounter::new(sum(|it| it.evicted)));
    let reads = counters("result", &[("hit", sum(|it| it.hits)), ("miss", sum(|it| it.misses))]);
    registry.register("cache_reads", "Reads in caches that this node has coordinated", reads);
}

fn register_large_keys(registry: &mut Registry, status: &Status) {
    let near = |limit: &str| (limit.to_owned(), status.large_keys.iter().filter(|it| it.limit == limit).count() as u64);
    let help = "Maps and Redis keys that have passed three quarters of a limit";
    registry.register(
        "keys_near_limit",
        help,
        family("limit", ["namesMax", "valueBytesMax", "stateBytesMax"].map(near)),
    );
    let help = "The memory of the large keys that are in use";
    registry.register_with_unit("large_key_cache", help, Unit::Bytes, gauge(status.large_cache_bytes));
}

fn register_index(registry: &mut Registry, index: IndexStatus) {
    registry.register(
        "index_full",
        "1 while this node refuses new keys for want of memory",
        gauge(index.is_full.into()),
    );
    let sizes = [("used", index.bytes), ("limit", index.bytes_max)].map(|(state, bytes)| (state.to_owned(), bytes));
    registry.register_with_unit("index", "The memory in which keys are found", Unit::Bytes, family("state", sizes));
}

fn register_status(registry: &mut Registry, status: &Status) {
    let owed = |part: fn(u64, u64) -> u64| {
        let of = |peer: &driftkv_core::effect::PeerStatus| {
            let held = status.hints.iter().find(|(target, _, _)| *target == peer.incarnation);
            let (hints, bytes) = held.map_or((0, 0), |(_, hints, bytes)| (*hints, *bytes));
            (peer.name.clone(), part(hints, bytes))
        };
        family("target", status.peers.iter().filter(|peer| !peer.name.is_empty()).map(of))
    };
    registry.register("hints_owed", "Hints this node holds for another", owed(|hints, _| hints));
    let help = "Hints this node holds for another, with their keys";
    registry.register_with_unit("hints_owed", help, Unit::Bytes, owed(|_, bytes| bytes));
    let reachable = status.peers.iter().filter(|peer| peer.is_reachable).count() as u64;
    let away = status.peers.len() as u64 - reachable;
    let peers = [("reachable", reachable), ("unreachable", away)].map(|(state, count)| (state.to_owned(), count));
    registry.register("peers", "Other nodes, as requests are routed", family("state", peers));
    let (owned, built) = (status.partitions_owned.into(), status.partitions_built.into());
    let partitions = [("owned", owned), ("built", built), ("dirty", status.partitions_dirty.into())]
        .map(|(state, count)| (state.to_owned(), count));
    let help =
        "Partitions this node owns, those whose hash tree is built, and those likely to differ from another owner's";
    registry.register("partitions", help, family("state", partitions));
    registry.register("keys", "Keys in the built hash trees", gauge(status.keys));
    let help = "Client operations under way on this node";
    registry.register("operations_in_flight", help, gauge(status.in_flight));
    if let Some(leader) = status.leader {
        let leads = [(if leader.is_unsafe { "unsafe" } else { "voted" }.to_owned(), u64::from(status.leads))];
        registry.register("leads", "1 while this node leads the cluster", family("leadership", leads));
        registry.register("leader_term", "Term of the leader that this node knows", gauge(leader.term));
        let help = "For how long this node may have missed acknowledged writes";
        let age = Gauge::<f64, AtomicU64>::default();
        age.set(status.age_ms.map_or(f64::INFINITY, |age_ms| age_ms as f64 / 1_000.0));
        registry.register_with_unit("data_lag", help, Unit::Seconds, age);
    }
    registry.register("layout_version", "Version of the layout; 0: none", gauge(status.layout_version));
    registry.register("boots", "Starts of this data directory", gauge(status.boot.into()));
}

fn register_damage(registry: &mut Registry, status: &Status) {
    let keys = [("healing", status.keys_damaged.saturating_sub(status.keys_lost)), ("lost", status.keys_lost)];
    let keys = family("state", keys.map(|(state, count)| (state.to_owned(), count)));
    registry.register("damaged_keys", "Keys whose record on this node is damaged", keys);
}

fn register_moves(registry: &mut Registry, status: &Status) {
    let moves = &status.moves;
    let help = "Copies of partitions in the cluster that move, or still have to";
    registry.register("moves_left", help, gauge(moves.slots_left.into()));
    let named = status.peers.iter().filter(|peer| !peer.name.is_empty());
    let blocks = named.map(|peer| (peer.name.clone(), u64::from(moves.blocked_by.contains(&peer.incarnation))));
    registry.register(
        "moves_blocked",
        "1 while moves wait for a member that cannot be reached",
        family("target", blocks),
    );
    let help = "What this node has copied of partitions that move to it";
    registry.register_with_unit("moved", help, Unit::Bytes, ConstCounter::new(moves.bytes_copied));
    registry.register(
        "backup_hold",
        "1 while a backup keeps this node from deleting",
        gauge(status.hold.is_some().into()),
    );
}

fn register_reaping(registry: &mut Registry, Status { reaping, peers, .. }: &Status) {
    registry.register(
        "reap_waiting_keys",
        "Deleted or expired keys that wait to be removed from this node",
        gauge(reaping.keys_waiting),
    );
    let blocks = peers.iter().filter(|peer| !peer.name.is_empty()).map(|peer| {
        let blocks = reaping.blocked_by.iter().any(|(member, ..)| *member == peer.incarnation);
        (peer.name.clone(), u64::from(blocks && reaping.keys_waiting > 0))
    });
    registry.register("reap_blocked", "1 while these keys wait for a member", family("target", blocks));
    registry.register("reaped_keys", "Keys that this node has removed", ConstCounter::new(reaping.keys_removed));
    registry.register(
        "reaped_writers",
        "Dead writers that it has dropped from keys that live",
        ConstCounter::new(reaping.writers_dropped),
    );
}

fn register_survey(registry: &mut Registry, Status { survey, .. }: &Status) {
    let levels = [("lowest", survey.level), ("needed", survey.level_needed)];
    let levels = family("state", levels.map(|(state, level)| (state.to_owned(), level.into())));
    registry.register("protocol_level", "The lowest level of the members, and the one that the data needs", levels);
    let offsets = seconds("target", survey.clock_offsets_ms.iter().map(|(name, ms)| (name, *ms as f64)));
    registry.register_with_unit(
        "clock_offset",
        "How far a member's clock is ahead of this node's",
        Unit::Seconds,
        offsets,
    );
}

impl super::Metrics {
    /// The page as OpenMetrics text.
    ///
    /// Errors: none in practice, because it is written to memory.
    pub fn page(&self, now: &Snapshot) -> Result<String, std::fmt::Error> {
        let mut text = String::new();
        encode_registry(&mut text, &self.0.registry)?;
        encode_registry(&mut text, &now.registry())?;
        encode_eof(&mut text)?;
        Ok(text)
    }
}
