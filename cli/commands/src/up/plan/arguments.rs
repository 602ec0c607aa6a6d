//! Turns the spec of a manifest into the flags of a node, as the operator turns it into a file.
//! Invariant: a setting that older nodes lack becomes a flag only if the manifest has it.

use std::ffi::OsString;

use driftkv_operator::spec::{DatabaseSpec, KVClusterSpec};
use driftkv_proto::v1::Mode;

use super::NodePlan;
use crate::leader;

/// The command line of one node that listens for clients at `listen`, and for Redis clients at `listen_redis`. See
/// `driftkv-node --help`.
pub fn arguments(spec: &KVClusterSpec, node: &NodePlan, listen: &str, listen_redis: Option<String>) -> Vec<OsString> {
    let mut arguments: Vec<OsString> = Vec::new();
    let mut flag = |name: &str, value: &dyn AsRef<std::ffi::OsStr>| {
        arguments.push(name.into());
        arguments.push(value.as_ref().into());
    };
    flag("--name", &node.name);
    if !node.zone.is_empty() {
        flag("--zone", &node.zone);
    }
    if spec.wire_mode() != Mode::Leaderless {
        flag("--mode", &leader::mode(spec.wire_mode()));
    }
    flag("--data", &node.data);
    flag("--listen-client", &listen);
    flag("--listen-peer", &node.peer());
    flag("--listen-admin", &node.admin());
    flag("--listen-metrics", &node.metrics());
    listen_redis.iter().for_each(|address| flag("--listen-redis", address));
    spec.databases().iter().for_each(|database| flag("--redis-database", &declaration(database)));
    for (name, value) in [
        ("--replicas", u64::from(spec.replicas)),
        ("--partitions", spec.partitions.into()),
        ("--replication-factor", spec.replication_factor.into()),
        ("--read-quorum", spec.read_quorum.into()),
        ("--write-quorum", spec.write_quorum.into()),
        ("--key-bytes-max", spec.limits.key_bytes_max.into()),
        ("--value-bytes-max", spec.limits.value_bytes_max.into()),
        ("--siblings-max", spec.limits.siblings_max.into()),
        ("--hint-bytes-max", spec.limits.hint_bytes_max),
    ] {
        flag(name, &value.to_string());
    }
    if let Some(bytes) = spec.limits.disk_bytes_reserved {
        flag("--disk-bytes-reserved", &bytes.to_string());
    }
    for (name, max) in [("--names-max", spec.limits.names_max), ("--state-bytes-max", spec.limits.state_bytes_max)] {
        max.iter().for_each(|max| flag(name, &max.to_string()));
    }
    for (name, duration) in [("--default-ttl", &spec.default_ttl), ("--reap-after", &spec.reap_after)] {
        duration.iter().for_each(|duration| flag(name, duration));
    }
    if !spec.http_hosts.is_empty() {
        flag("--http-hosts", &spec.http_hosts.join(","));
    }
    flag("--sloppy", &spec.sloppy.to_string());
    for bucket in &spec.buckets {
        let settings: String = bucket.node_settings().map(|(name, value)| format!(",{name}={value}")).collect();
        // It is one word, because the name may begin with a hyphen.
        arguments.push(format!("--bucket={}{settings}", bucket.name).into());
    }
    if spec.gets_ask_all == Some(true) {
        arguments.push("--gets-ask-all".into());
    }
    if spec.has_redis_error_codes() {
        arguments.push("--redis-error-codes".into());
    }
    if spec.allow_faults {
        arguments.push("--allow-faults".into());
    }
    arguments
}

fn declaration(database: &DatabaseSpec) -> String {
    let allow = if database.allow.is_empty() { "none".to_owned() } else { database.allowed().join("+") };
    let expiry: String = database.default_expiry.iter().map(|time| format!(",default-expiry={time}")).collect();
    format!("{},bucket={},allow={allow}{expiry}", database.number, database.bucket)
}
