//! The buckets that evict, as operators and other regions see them.

use driftkv_core::causality::Timestamp;
use driftkv_core::effect::CacheStatus;
use driftkv_core::layout::{Cache, CacheOrder, Target};
use driftkv_proto::v1;

pub(crate) fn declared((bucket, cache): (&String, &Cache)) -> v1::Cache {
    v1::Cache {
        bucket: bucket.clone(),
        target: target(cache.target),
        horizon_ms: Timestamp::from_stored(cache.horizon).ms,
    }
}

pub(crate) fn order(edit: v1::CacheEdit) -> (String, CacheOrder) {
    let v1::CacheTarget { keys, bytes } = edit.target.unwrap_or_default();
    (edit.bucket, CacheOrder { target: Target { keys, bytes }, includes_existing: edit.include_existing })
}

pub(crate) fn status(status: &CacheStatus) -> v1::CacheStatus {
    let CacheStatus { bucket, keys, bytes, evicted, hits, misses, age_ms, problem, .. } = status.clone();
    v1::CacheStatus { bucket, target: target(status.target), keys, bytes, evicted, hits, misses, age_ms, problem }
}

pub(crate) fn greeted_to_wire((bucket, Cache { target, declared_in, horizon }): (String, Cache)) -> v1::GreetedCache {
    v1::GreetedCache { bucket, target_keys: target.keys, target_bytes: target.bytes, declared_in, horizon }
}

pub(crate) fn greeted_from_wire(m: v1::GreetedCache) -> (String, Cache) {
    let target = Target { keys: m.target_keys, bytes: m.target_bytes };
    (m.bucket, Cache { target, declared_in: m.declared_in, horizon: m.horizon })
}

fn target(target: Target) -> Option<v1::CacheTarget> {
    target.is_set().then_some(v1::CacheTarget { keys: target.keys, bytes: target.bytes })
}
