//! What `driftkv status` says about the commands that the Redis API has refused, and about keys that are near a limit.
//! Libraries often hide such an error, and then a rate limit lets everything pass. So each line names the setting.

use std::collections::BTreeMap;

use driftkv_admin::applications::{self, Notice};
use driftkv_proto::v1::{LargeKey, RedisErrors, RedisRefusals, StatusReply};
use serde_json::{Value, json};

use crate::style::{Paint, count};

/// One line for each database and allowance, for all nodes together.
pub fn refusals(known: &[&StatusReply]) -> Vec<String> {
    let mut sums = BTreeMap::<(u32, &str), u64>::new();
    for refusals in known.iter().flat_map(|status| &status.redis_refusals).filter(|it| it.count > 0) {
        let sum = sums.entry((refusals.database, &refusals.allowance)).or_default();
        *sum = sum.saturating_add(refusals.count);
    }
    let line = |((database, allowance), sum)| {
        format!(
            "Redis database {database} has refused {}; to serve such commands, add {allowance} to its `allow` in \
             spec.redis.databases",
            count(sum, "command")
        )
    };
    sums.into_iter().map(line).collect()
}

/// What one node has refused since its start.
pub fn refusals_json(status: &StatusReply) -> Value {
    let one = |it: &RedisRefusals| json!({ "database": it.database, "allowance": it.allowance, "count": it.count });
    status.redis_refusals.iter().map(one).collect()
}

/// The lines that the dashboard shows too.
pub fn notices(paint: Paint, known: &[&StatusReply], width: usize) -> String {
    let line = |Notice { text, is_urgent }| {
        let line = super::wrapped(&text, width);
        if is_urgent { format!("{}\n", paint.yellow(&line)) } else { line + "\n" }
    };
    applications::notices(known).into_iter().map(line).collect()
}

/// All that one node has refused, by name.
pub fn errors_json(status: &StatusReply) -> Value {
    let one = |it: &RedisErrors| json!({ "reason": it.reason().label(), "name": it.name, "count": it.count, "ageMs": it.age_ms });
    status.redis_errors.iter().map(one).collect()
}

/// The pops that one node has run in buckets that other regions share.
pub fn shared_pops_json(status: &StatusReply) -> Value {
    status.shared_pops.iter().map(|it| json!({ "bucket": it.bucket, "count": it.count })).collect()
}

/// The keys of one node that are near a limit.
pub fn large_keys_json(status: &StatusReply) -> Value {
    let one = |it: &LargeKey| {
        json!({
            "bucket": it.bucket, "key": String::from_utf8_lossy(&it.key), "isRedis": it.is_redis,
            "limit": it.limit, "used": it.used, "max": it.max,
        })
    };
    status.large_keys.iter().map(one).collect()
}
