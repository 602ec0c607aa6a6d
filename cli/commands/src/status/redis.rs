//! What `driftkv status` says about the commands that the Redis API has refused.
//! Libraries often hide such an error, and then a rate limit lets everything pass. So each line names the setting.

use std::collections::BTreeMap;

use driftkv_proto::v1::{RedisRefusals, StatusReply};
use serde_json::{Value, json};

use crate::style::count;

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
