//! What `status` says about the buckets that evict.

use driftkv_admin::caches::summarize;
use driftkv_proto::v1::{CacheStatus, Layout, StatusReply};
use serde_json::{Value, json};

use crate::style::{bytes, count, duration, word};

/// One line for each.
pub fn remarks(layout: &Layout, known: &[&StatusReply]) -> Vec<String> {
    let stopped = layout.caches.iter().filter(|cache| cache.target.is_none());
    let stopped = stopped.map(|cache| format!("cache {}: no longer evicts", word(cache.bucket.as_bytes())));
    summarize(layout, known).iter().map(line).chain(stopped).collect()
}

fn line(cache: &CacheStatus) -> String {
    let (target, reads) = (cache.target.unwrap_or_default(), cache.hits + cache.misses);
    let parts = [
        (target.keys > 0).then(|| format!("{} of {}", cache.keys, count(target.keys, "key"))),
        (target.bytes > 0).then(|| format!("{} of {}", bytes(cache.bytes), bytes(target.bytes))),
        Some(format!("{} evicted", cache.evicted)),
        (reads > 0).then(|| format!("{} of {} hit", cache.hits, count(reads, "read"))),
        cache.age_ms.map(|ms| format!("keys go after {}", duration(ms))),
        (!cache.problem.is_empty()).then(|| format!("but {}", cache.problem)),
    ];
    format!("cache {}: {}", word(cache.bucket.as_bytes()), Vec::from_iter(parts.into_iter().flatten()).join(", "))
}

/// The caches as one node sees them.
pub fn json(status: &StatusReply) -> Value {
    let one = |it: &CacheStatus| {
        let (target, limit) = (it.target.unwrap_or_default(), |limit: u64| (limit > 0).then_some(limit));
        json!({
            "bucket": it.bucket, "keys": it.keys, "bytes": it.bytes,
            "evictAbove": { "keys": limit(target.keys), "bytes": limit(target.bytes) },
            "evicted": it.evicted, "hits": it.hits, "misses": it.misses, "ageMs": it.age_ms, "problem": it.problem,
        })
    };
    status.caches.iter().map(one).collect()
}
