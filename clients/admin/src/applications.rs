//! What applications have been refused, and which of their keys will soon be too large. Libraries often hide such
//! errors, so `driftkv status` and the dashboard both show them.
//! Invariant: the text of a notice has no character that a terminal obeys, and its length is bounded.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use driftkv_config::cluster::{LARGE_STATE_BYTES_CEILING, NAMES_CEILING};
use driftkv_proto::v1::{LargeKey, RedisErrorReason as Reason, StatusReply};
use driftkv_user_io::shell::{one_line, quoted};

/// How many names and keys are shown, and how much of a key.
const NAMES_MAX: usize = 12;
const KEYS_MAX: usize = 5;
const KEY_BYTES_MAX: usize = 64;
/// For so long, a refusal counts as going on.
const RECENT_MS: u64 = 15 * 60_000;

const REASONS: [(Reason, &str); 5] = [
    (Reason::Unsupported, "Redis clients have used what driftkv lacks"),
    (Reason::Limit, "Redis commands have exceeded limits"),
    (Reason::Allowance, "Redis commands have lacked an allowance"),
    (Reason::Unknown, "Redis clients have sent words that are no commands"),
    (Reason::Probe, "Redis clients have probed for commands, which is usually harmless"),
];

/// One thing to report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// A sentence without its full stop.
    pub text: String,
    /// Whether an application has failed lately, or soon will.
    pub is_urgent: bool,
}

/// The notices for all these nodes together.
pub fn notices(nodes: &[&StatusReply]) -> Vec<Notice> {
    let refusals = REASONS.into_iter().filter_map(|(reason, title)| refusals(nodes, reason, title));
    refusals.chain(shared_pops(nodes)).chain(large_keys(nodes)).chain(error_codes(nodes)).collect()
}

fn refusals(nodes: &[&StatusReply], reason: Reason, title: &str) -> Option<Notice> {
    let mut sums = BTreeMap::<&str, (bool, u64)>::new();
    for errors in nodes.iter().flat_map(|node| &node.redis_errors).filter(|errors| errors.reason() == reason) {
        let (is_recent, sum) = sums.entry(&errors.name).or_default();
        (*is_recent, *sum) = (*is_recent || errors.age_ms < RECENT_MS, sum.saturating_add(errors.count));
    }
    let mut sums = Vec::from_iter(sums);
    sums.sort_by_key(|(_, rank)| Reverse(*rank));
    let &(_, (is_recent, first_sum)) = sums.first()?;
    let mut names: Vec<String> =
        sums.iter().take(NAMES_MAX).map(|(name, (_, sum))| format!("{name} ({sum})")).collect();
    names.extend((sums.len() > NAMES_MAX).then(|| format!("and {} more", sums.len() - NAMES_MAX)));
    let names = if reason == Reason::Unknown { first_sum.to_string() } else { one_line(&names.join(", ")) };
    let when = if is_recent { "" } else { "; none in the last 15 minutes" };
    let is_urgent = is_recent && !matches!(reason, Reason::Probe | Reason::Unknown);
    Some(Notice { text: format!("{title}: {names}{when}"), is_urgent })
}

fn shared_pops(nodes: &[&StatusReply]) -> impl Iterator<Item = Notice> {
    let mut sums = BTreeMap::<String, u64>::new();
    for pops in nodes.iter().flat_map(|node| &node.shared_pops) {
        let sum = sums.entry(quoted(pops.bucket.as_bytes())).or_default();
        *sum = sum.saturating_add(pops.count);
    }
    sums.into_iter().map(|(bucket, sum)| {
        let text = format!(
            "Redis clients have popped from the bucket {bucket} ({sum}), which other regions share, so each region can \
             pop the same element; keep queues in a database that is not shared"
        );
        Notice { text, is_urgent: true }
    })
}

fn large_keys(nodes: &[&StatusReply]) -> Vec<Notice> {
    let mut keys: Vec<&LargeKey> = nodes.iter().flat_map(|node| &node.large_keys).collect();
    keys.sort_by_key(|key| Reverse(key.used.saturating_mul(1_000) / key.max.max(1)));
    let mut seen = BTreeSet::new();
    keys.retain(|key| seen.insert((&key.bucket, &key.key, key.is_redis)));
    let more = (keys.len() > KEYS_MAX).then(|| format!("more keys are near a limit, at least {} in all", keys.len()));
    keys.into_iter().take(KEYS_MAX).map(large_key).chain(more).map(|text| Notice { text, is_urgent: true }).collect()
}

fn large_key(LargeKey { bucket, key, is_redis, limit, used, max }: &LargeKey) -> String {
    let short = |name: &[u8]| match name.split_at_checked(KEY_BYTES_MAX) {
        Some((start, [_, ..])) => quoted(start) + "...",
        _ => quoted(name),
    };
    let (kind, names) = if *is_redis { ("Redis key", "fields or members") } else { ("map", "names") };
    let unit = if limit == "namesMax" { names } else { "bytes" };
    let (key, bucket, limit) = (short(key), short(bucket.as_bytes()), one_line(limit));
    let ceilings = [("namesMax", NAMES_CEILING), ("stateBytesMax", LARGE_STATE_BYTES_CEILING)];
    let is_highest = ceilings.iter().any(|(name, ceiling)| *name == limit && *max >= u64::from(*ceiling));
    let raise = if is_highest { String::new() } else { format!(", or raise limits.{limit}") };
    format!("the {kind} {key} in the bucket {bucket} has {used} of at most {max} {unit}; split it{raise}")
}

/// Nodes report the setting only if they know it and have a Redis database.
fn error_codes(nodes: &[&StatusReply]) -> Option<Notice> {
    let text = "Redis errors begin with ERR, which PHP takes for a missing key; set spec.redis.errorCodes, or start the \
                nodes with --redis-error-codes";
    let is_off = nodes.iter().any(|node| node.settings.get("--redis-error-codes").is_some_and(|it| it == "false"));
    is_off.then(|| Notice { text: text.to_owned(), is_urgent: false })
}

#[cfg(test)]
mod tests {
    use driftkv_proto::v1::RedisErrors;

    use super::*;

    fn of_two(node: &StatusReply) -> Vec<(String, bool)> {
        notices(&[node, node]).into_iter().map(|notice| (notice.text, notice.is_urgent)).collect()
    }

    #[test]
    fn refusals_add_up_and_only_recent_ones_are_urgent() {
        let errors = |reason: Reason, name: &str, count, age_ms| RedisErrors {
            reason: reason.into(),
            name: name.to_owned(),
            count,
            age_ms,
        };
        let redis_errors = vec![
            errors(Reason::Unsupported, "LPUSH", 50, RECENT_MS),
            errors(Reason::Unsupported, "ZADD", 1, 0),
            errors(Reason::Limit, "namesMax", 2, RECENT_MS),
            errors(Reason::Probe, "SLOWLOG", 3, 0),
        ];
        let wanted = [
            ("Redis clients have used what driftkv lacks: ZADD (2), LPUSH (100)", true),
            ("Redis commands have exceeded limits: namesMax (4); none in the last 15 minutes", false),
            ("Redis clients have probed for commands, which is usually harmless: SLOWLOG (6)", false),
        ];
        let wanted = wanted.map(|(text, is_urgent)| (text.to_owned(), is_urgent));
        assert_eq!(of_two(&StatusReply { redis_errors, ..StatusReply::default() }), wanted);
    }

    #[test]
    fn a_large_key_is_named_once_and_as_text() {
        let (bucket, key, limit) = ("b".to_owned(), "\x1b[2J".into(), "namesMax".to_owned());
        let large_keys = vec![LargeKey { bucket, key, is_redis: false, limit, used: 8, max: 10 }];
        let text = r"the map $'\033[2J' in the bucket b has 8 of at most 10 names; split it, or raise limits.namesMax";
        assert_eq!(of_two(&StatusReply { large_keys, ..StatusReply::default() }), [(text.to_owned(), true)]);
    }
}
