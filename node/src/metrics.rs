//! The counters and histograms that a node records while it works, for `/metrics`.
//! `docs/metrics.md` describes each of them.
//! The engine, the sync thread and `Handle` record them. Core only emits events. Names follow
//! Prometheus: the prefix `driftkv_`, base units, and `_total` for counters. Every label has a
//! limited set of values.
//! Invariants: recording never fails and never waits for a reader. The labels that every request
//! needs are looked up once, at the start.
//! Not here: values that are read only when a page is asked for, such as the hints owed
//! (`metrics/scrape`), and the HTTP port (`api/web`).

use std::sync::Arc;
use std::time::Duration;

use driftkv_core::effect::{Event, Failure, Reply, Request, Watched};
use driftkv_proto::v1::RequestStatus;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};

use crate::metrics::requests::Requests;
use crate::store::disk::Written;

pub mod pubsub;
mod redis;
mod redis_errors;
mod regions;
mod requests;
pub mod scrape;
pub mod store;
#[cfg(test)]
mod tests;
mod values;

/// From 50 microseconds to 10 seconds.
const SECONDS: [f64; 17] = [
    0.000_05, 0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0,
];
/// Up to the default limit for siblings.
const SIBLINGS: [f64; 9] = [0.0, 1.0, 2.0, 3.0, 5.0, 10.0, 20.0, 50.0, 100.0];
/// Up to more records than one sync ever writes under load.
const RECORDS: [f64; 13] = [1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0, 1_024.0, 4_096.0, 16_384.0];

type Labels<const N: usize> = [(&'static str, &'static str); N];

/// The stages in which a request spends its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// From its arrival until the engine takes it up.
    Queue,
    /// From a question to another node, which serves a client's request, until the answer.
    Peers,
    /// One batch that is stepped against the store and committed in memory.
    Store,
    /// One sync of the disk.
    Sync,
}

impl Stage {
    const ALL: [Stage; 4] = [Stage::Queue, Stage::Peers, Stage::Store, Stage::Sync];

    fn name(self) -> &'static str {
        match self {
            Stage::Queue => "queue",
            Stage::Peers => "peers",
            Stage::Store => "store",
            Stage::Sync => "sync",
        }
    }
}

/// The kind of a client's request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// A read.
    Get,
    /// A write of a value.
    Put,
    /// A write of a tombstone.
    Delete,
    /// A read of a map.
    GetMap,
    /// A change of a map.
    Update,
    /// A read of a Redis key.
    RedisRead,
    /// A transaction that can change one.
    RedisWrite,
}

impl Operation {
    const ALL: [Operation; 7] = [
        Operation::Get,
        Operation::Put,
        Operation::Delete,
        Operation::GetMap,
        Operation::Update,
        Operation::RedisRead,
        Operation::RedisWrite,
    ];

    /// The kind of `request`.
    pub fn from_request(request: &Request) -> Operation {
        match request {
            Request::Get(get) if get.key.is_redis() => Operation::RedisRead,
            Request::Put(put) if put.write.only_reads() => Operation::RedisRead,
            Request::Put(put) if put.key.is_redis() => Operation::RedisWrite,
            Request::Get(get) if get.key.is_map() => Operation::GetMap,
            Request::Get(_) => Operation::Get,
            Request::Put(put) if put.key.is_map() => Operation::Update,
            Request::Put(put) if !put.write.is_delete() => Operation::Put,
            Request::Put(_) => Operation::Delete,
        }
    }

    /// The name in labels.
    pub fn name(self) -> &'static str {
        match self {
            Operation::Get => "get",
            Operation::Put => "put",
            Operation::Delete => "delete",
            Operation::GetMap => "get_map",
            Operation::Update => "update",
            Operation::RedisRead => "redis_read",
            Operation::RedisWrite => "redis_write",
        }
    }
}

/// Everything that the node records. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Metrics(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    registry: Registry,
    stages: [Histogram; 4],
    operations: [OperationMetrics; 7],
    outcomes: Family<Labels<3>, Counter>,
    siblings: Histogram,
    lag: Histogram,
    repairs: Family<Labels<1>, Counter>,
    large_key_passes: Family<Labels<1>, Counter>,
    stale_reads: Counter,
    hints: Family<Labels<1>, Counter>,
    resolved: Family<Labels<1>, Counter>,
    events: Family<Labels<1>, Counter>,
    peer_messages: Counter,
    syncs: Counter,
    records: Counter,
    bytes: Counter,
    batch: Histogram,
    spans_dropped: Counter,
    watches: Gauge,
    watches_ended: Family<Labels<1>, Counter>,
    requests: Requests,
    redis: redis::RedisRefusals,
    redis_errors: redis_errors::RedisErrors,
    pubsub: pubsub::PubSubMetrics,
}

/// The metrics of one kind of operation.
#[derive(Debug)]
struct OperationMetrics {
    took: Histogram,
    strict: Counter,
    sloppy: Counter,
}

impl Default for Inner {
    fn default() -> Self {
        let mut registry = Registry::with_prefix("driftkv");
        let seconds = || Histogram::new(SECONDS);
        let stages = Family::<Labels<1>, Histogram, _>::new_with_constructor(seconds);
        let durations = Family::<Labels<1>, Histogram, _>::new_with_constructor(seconds);
        let outcomes = Family::<Labels<3>, Counter>::default();
        let operation = |operation: Operation| {
            let reached = |quorum| outcomes.get_or_create_owned(&outcome(operation, quorum, "ok"));
            let took = durations.get_or_create_owned(&[("operation", operation.name())]);
            OperationMetrics { took, strict: reached("strict"), sloppy: reached("sloppy") }
        };
        let inner = Inner {
            stages: Stage::ALL.map(|stage| stages.get_or_create_owned(&[("stage", stage.name())])),
            operations: Operation::ALL.map(operation),
            siblings: Histogram::new(SIBLINGS),
            lag: seconds(),
            repairs: at_zero("kind", &["read_repair", "anti_entropy", "handoff"]),
            large_key_passes: at_zero("work", &["load", "index", "search", "rewrite", "full_patch", "whole_copy"]),
            stale_reads: Counter::default(),
            hints: at_zero("result", &["stored", "delivered", "refused", "dropped"]),
            resolved: at_zero("result", &["healed", "merged", "given_up"]),
            events: Family::default(),
            peer_messages: Counter::default(),
            syncs: Counter::default(),
            records: Counter::default(),
            bytes: Counter::default(),
            batch: Histogram::new(RECORDS),
            spans_dropped: Counter::default(),
            watches: Gauge::default(),
            watches_ended: at_zero("result", &["changed", "unchanged", "cancelled"]),
            requests: Requests::default(),
            redis: Default::default(),
            redis_errors: Default::default(),
            pubsub: Default::default(),
            registry: Registry::default(),
            outcomes: outcomes.clone(),
        };
        let help = "Time of one stage of the work";
        registry.register_with_unit("stage_duration", help, Unit::Seconds, stages);
        let help = "Time from a client's request to its answer";
        registry.register_with_unit("operation_duration", help, Unit::Seconds, durations);
        registry.register("operations", "Client requests answered, by the quorum reached and the result", outcomes);
        registry.register("siblings", "Live siblings in the answer to a get", inner.siblings.clone());
        let help = "Time from sending a fresh put to a replica until it has acknowledged it";
        registry.register_with_unit("replication_lag", help, Unit::Seconds, inner.lag.clone());
        registry.register("repairs", "States sent to a node that lacked them", inner.repairs.clone());
        let help = "Work that has taken a pass over all of a large key";
        registry.register("large_key_passes", help, inner.large_key_passes.clone());
        let help = "Gets that found a replica behind and repaired it";
        registry.register("stale_reads_repaired", help, inner.stale_reads.clone());
        registry.register("hints", "What became of hints", inner.hints.clone());
        registry.register("damage_resolved", "What became of damaged live records", inner.resolved.clone());
        registry.register("events", "Other things that happened in the protocols", inner.events.clone());
        registry.register("peer_messages", "Messages sent to other members", inner.peer_messages.clone());
        registry.register("syncs", "Syncs of the disk that had something to write", inner.syncs.clone());
        registry.register("synced_records", "Keys written or deleted by syncs", inner.records.clone());
        let help = "Keys and values written by syncs";
        registry.register_with_unit("synced", help, Unit::Bytes, inner.bytes.clone());
        registry.register("sync_batch_records", "Records made durable by one sync", inner.batch.clone());
        let help = "Spans that did not reach the collector";
        registry.register("trace_spans_dropped", help, inner.spans_dropped.clone());
        registry.register("watches", "Watches that wait at this node", inner.watches.clone());
        registry.register("watches_ended", "Watches that have ended or were refused", inner.watches_ended.clone());
        let help = "Redis commands that their database does not allow";
        registry.register("redis_refusals", help, inner.redis.family.clone());
        let help = "Redis commands that were refused, by the name of the command or the limit";
        registry.register("redis_errors", help, inner.redis_errors.family.clone());
        inner.pubsub.register(&mut registry);
        Inner { registry, ..inner }
    }
}

/// A family whose members exist from the start, so that a rate is known before the first event.
fn at_zero(label: &'static str, values: &[&'static str]) -> Family<Labels<1>, Counter> {
    let family = Family::default();
    for value in values {
        drop(family.get_or_create(&[(label, *value)]));
    }
    family
}

fn outcome(operation: Operation, quorum: &'static str, result: &'static str) -> Labels<3> {
    [("operation", operation.name()), ("quorum", quorum), ("result", result)]
}

impl Metrics {
    /// Counts a message to another member.
    pub fn sent_to_peer(&self) {
        self.0.peer_messages.inc();
    }

    /// Records that one stage took this long.
    pub fn stage(&self, stage: Stage, took: Duration) {
        if let Some(histogram) = self.0.stages.get(stage as usize) {
            histogram.observe(took.as_secs_f64());
        }
    }

    /// Records that a client's request was answered `took` after it arrived.
    pub fn answered(&self, operation: Operation, took: Duration, outcome: &Result<Reply, Failure>) {
        let Some(metrics) = self.0.operations.get(operation as usize) else { return };
        metrics.took.observe(took.as_secs_f64());
        self.0.requests.took(took);
        match outcome {
            Ok(reply) => {
                self.0.requests.succeeded();
                if reply.achieved().is_strict {
                    metrics.strict.inc()
                } else {
                    metrics.sloppy.inc()
                };
                if let Reply::Get { siblings, .. } = reply {
                    self.0.siblings.observe(siblings.len() as f64);
                }
            }
            Err(failure) => self.refused(operation, failure),
        }
    }

    /// Records that a client's request failed, or was refused before the engine saw it.
    pub fn refused(&self, operation: Operation, failure: &Failure) {
        if operation != Operation::RedisWrite || !is_handover(failure) {
            self.failed(operation, failure);
        }
    }

    /// Records that the Redis API has sent a write again and again, and now gives up.
    pub fn gave_up(&self, failure: &Failure) {
        if is_handover(failure) {
            self.failed(Operation::RedisWrite, failure);
        }
    }

    fn failed(&self, operation: Operation, failure: &Failure) {
        self.0.outcomes.get_or_create(&outcome(operation, "none", result(failure))).inc();
        self.0.requests.failed();
    }

    /// Records how many watches wait.
    pub fn watches(&self, count: usize) {
        self.0.watches.set(count as i64);
    }

    /// Records how a watch has ended. It has no outcome if its client has gone. Watches are meant to last, so they
    /// count for no duration.
    pub fn watch_ended(&self, outcome: Option<Result<&Watched, &Failure>>) {
        let result = match outcome {
            Some(Ok(watched)) if watched.is_changed => "changed",
            Some(Ok(_)) => "unchanged",
            Some(Err(failure)) => result(failure),
            None => "cancelled",
        };
        self.0.watches_ended.get_or_create(&[("result", result)]).inc();
    }

    /// All refusals of the Redis API, by name.
    pub fn redis_errors(&self) -> &redis_errors::RedisErrors {
        &self.0.redis_errors
    }

    /// Those for want of an allowance, by database.
    pub fn redis(&self) -> &redis::RedisRefusals {
        &self.0.redis
    }

    /// The metrics of Redis pub/sub.
    pub fn pubsub(&self) -> &pubsub::PubSubMetrics {
        &self.0.pubsub
    }

    /// The requests of all kinds, for `Status`.
    pub fn requests(&self) -> RequestStatus {
        self.0.requests.status()
    }

    /// Records how many more spans did not reach the collector.
    pub fn spans_dropped(&self, count: u64) {
        self.0.spans_dropped.inc_by(count);
    }

    /// Records that a replica acknowledged a fresh put after `lag`.
    pub fn replicated(&self, lag: Duration) {
        self.0.lag.observe(lag.as_secs_f64());
    }

    /// Records an event that core observed.
    pub fn event(&self, event: &Event) {
        let count = |family: &Family<Labels<1>, Counter>, label, value| {
            family.get_or_create(&[(label, value)]).inc();
        };
        match event {
            Event::ReadRepair(_) => count(&self.0.repairs, "kind", "read_repair"),
            Event::AntiEntropyPush(_) => count(&self.0.repairs, "kind", "anti_entropy"),
            Event::HintDelivered(_) => {
                count(&self.0.repairs, "kind", "handoff");
                count(&self.0.hints, "result", "delivered");
            }
            Event::HintStored(_) => count(&self.0.hints, "result", "stored"),
            Event::HintRefused(_) => count(&self.0.hints, "result", "refused"),
            Event::HintDropped(_) => count(&self.0.hints, "result", "dropped"),
            Event::RecordHealed => count(&self.0.resolved, "result", "healed"),
            Event::RecordMerged(_) => count(&self.0.resolved, "result", "merged"),
            Event::RecordGivenUp(_) => count(&self.0.resolved, "result", "given_up"),
            Event::LargeKeyPassed(work) => count(&self.0.large_key_passes, "work", work),
            Event::StaleRead => drop(self.0.stale_reads.inc()),
            other => count(&self.0.events, "event", other.counter()),
        }
    }

    /// Records a sync that took this long. A sync that had nothing to write is not counted.
    pub fn synced(&self, written: Written, took: Duration) {
        if written.records > 0 {
            self.stage(Stage::Sync, took);
            self.0.syncs.inc();
            self.0.records.inc_by(written.records);
            self.0.bytes.inc_by(written.bytes);
            self.0.batch.observe(written.records as f64);
        }
    }

    /// How many syncs there were, and what they made durable.
    pub fn syncs(&self) -> (u64, Written) {
        (self.0.syncs.get(), Written { records: self.0.records.get(), bytes: self.0.bytes.get() })
    }
}

/// Whether a Redis write may have been refused only because its first owner changes. Its client does not hear of that.
fn is_handover(failure: &Failure) -> bool {
    matches!(failure, Failure::NotReady(_) | Failure::NotResponsible | Failure::ShuttingDown { maybe_applied: false })
}

fn result(failure: &Failure) -> &'static str {
    match failure {
        Failure::QuorumNotReached { .. } => "quorum_not_reached",
        Failure::DeadlineExceeded { .. } | Failure::RegionSilent(_) => "deadline_exceeded",
        Failure::Overloaded { .. } => "overloaded",
        Failure::InvalidArgument(_) => "invalid_argument",
        Failure::TooLarge { .. } | Failure::TooManyNames { .. } => "too_large",
        Failure::BadContext(_) => "bad_context",
        Failure::TooManySiblings { .. } => "too_many_siblings",
        Failure::AlreadyExists { .. } => "already_exists",
        Failure::NotReady(_) => "not_ready",
        Failure::NotResponsible => "not_responsible",
        Failure::ShuttingDown { .. } => "shutting_down",
        Failure::DiskFull { .. } => "disk_full",
        Failure::IndexFull { .. } => "index_full",
        Failure::QuotaExceeded(_) => "quota_exceeded",
        Failure::OverShare(_) => "over_share",
        Failure::Damaged { .. } => "damaged",
        Failure::RequestIdReused => "request_id_reused",
        Failure::Conflict => "conflict",
        Failure::TooOld { .. } => "too_old",
        Failure::InDoubt(cause) => result(cause),
    }
}
