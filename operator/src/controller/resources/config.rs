//! The configuration file of the nodes, in a ConfigMap.
//! Invariant: the name of a ConfigMap contains a hash of its content, and the ConfigMap never
//! changes. So a pod that restarts during a rollout keeps its old settings until it is its turn.

use std::collections::BTreeMap;

use driftkv_config::cluster::{ClusterConfig, Mode};
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

use super::super::names::Names;
use super::{Shape, folder, hash};
use crate::spec::{BucketSpec, DatabaseSpec, KVClusterSpec, LimitsSpec};

/// The key in the ConfigMap, which is also the name of the file.
pub(super) const FILE: &str = "node.yaml";

/// The settings that all nodes share. What differs between nodes is in their environment.
pub fn config_text(spec: &KVClusterSpec) -> String {
    text(spec, Shape::of(spec))
}

fn text(spec: &KVClusterSpec, shape: Shape) -> String {
    let LimitsSpec {
        key_bytes_max,
        value_bytes_max,
        siblings_max,
        names_max,
        state_bytes_max,
        hint_bytes_max,
        disk_bytes_reserved,
    } = spec.limits;
    let settings = [
        ("replicas", shape.founders.to_string()),
        ("partitions", spec.partitions.to_string()),
        ("replication-factor", spec.replication_factor.to_string()),
        ("read-quorum", spec.read_quorum.to_string()),
        ("write-quorum", spec.write_quorum.to_string()),
        ("sloppy", spec.sloppy.to_string()),
        ("key-bytes-max", key_bytes_max.to_string()),
        ("value-bytes-max", value_bytes_max.to_string()),
        ("siblings-max", siblings_max.to_string()),
        ("hint-bytes-max", hint_bytes_max.to_string()),
        ("allow-faults", spec.allow_faults.to_string()),
        ("log-format", "json".to_owned()),
    ];
    // These lines appear only if the spec asks for them. Any change of the content changes the name of
    // the ConfigMap, which replaces every pod.
    let disk = disk_bytes_reserved.map(|bytes| ("disk-bytes-reserved", bytes.to_string()));
    let names = names_max.map(|max| ("names-max", max.to_string()));
    let mode = ClusterConfig::from(spec).mode;
    let mode = (mode != Mode::Leaderless).then(|| ("mode", mode.name().to_owned()));
    let tracing = spec.tracing.iter();
    let tracing =
        tracing.flat_map(|to| [("otlp-endpoint", to.otlp_endpoint.clone()), ("otlp-sample", to.otlp_sample.clone())]);
    settings
        .into_iter()
        .chain(disk)
        .chain(mode)
        .chain((spec.gets_ask_all == Some(true)).then(|| ("gets-ask-all", true.to_string())))
        .chain(spec.default_ttl.clone().map(|ttl| ("default-ttl", ttl)))
        .chain(spec.reap_after.clone().map(|time| ("reap-after", time)))
        .chain(names)
        .chain(state_bytes_max.map(|max| ("state-bytes-max", max.to_string())))
        .chain(buckets(&spec.buckets).map(|list| ("buckets", list)))
        // An older image refuses this key, which stops the rollout. It would ignore a variable, and never listen.
        .chain(databases(spec.databases()).map(|list| ("redis-databases", list)))
        .chain(tracing)
        // An older image refuses this key. It would ignore a variable, and run unsecured.
        .chain(shape.has_folder.then(|| ("security-dir", folder::DIRECTORY.to_owned())))
        .map(|(key, value)| format!("{key}: {value}\n"))
        .collect()
}

/// The list of the buckets that differ from the cluster, if there are any. Their order in the spec replaces no pod.
fn buckets(buckets: &[BucketSpec]) -> Option<String> {
    let entry = |bucket: &BucketSpec| {
        let settings: String = bucket.node_settings().map(|(name, value)| format!(", {name}: {value}")).collect();
        (!settings.is_empty()).then(|| format!("{{name: {}{settings}}}", quoted(&bucket.name)))
    };
    let mut entries: Vec<String> = buckets.iter().filter_map(entry).collect();
    entries.sort();
    (!entries.is_empty()).then(|| format!("[{}]", entries.join(", ")))
}

/// The list of the Redis databases, if there are any. Their order in the spec replaces no pod.
fn databases(databases: &[DatabaseSpec]) -> Option<String> {
    let entry = |database: &DatabaseSpec| {
        let expiry: String = database.default_expiry.iter().map(|time| format!(", default-expiry: {time}")).collect();
        format!("{} allow: [{}]{expiry}}}", start_of_entry(database), database.allowed().join(", "))
    };
    let mut entries: Vec<String> = databases.iter().map(entry).collect();
    entries.sort();
    (!entries.is_empty()).then(|| format!("[{}]", entries.join(", ")))
}

fn start_of_entry(database: &DatabaseSpec) -> String {
    format!("{{number: {}, bucket: {},", database.number, quoted(&database.bucket))
}

/// Whether nodes with this ConfigMap have `database`, with its bucket.
pub fn has_database(map: &Value, database: &DatabaseSpec) -> bool {
    text_of(map).contains(&start_of_entry(database))
}

/// Whether nodes with this ConfigMap acknowledge the writes of some bucket with one copy.
pub fn has_write_quorum_of_one(map: &Value) -> bool {
    text_of(map).split([',', '}', '\n']).any(|setting| setting.trim() == "write-quorum: 1")
}

fn text_of(map: &Value) -> &str {
    map.get("data").and_then(|data| data.get(FILE)?.as_str()).unwrap_or_default()
}

/// `text` for YAML, which gives a meaning to some characters beyond ASCII too.
fn quoted(text: &str) -> String {
    let escaped = |letter: char| match letter {
        '"' | '\\' => format!("\\{letter}"),
        ' '..='~' => letter.to_string(),
        _ => format!("\\U{:08x}", u32::from(letter)),
    };
    format!("\"{}\"", text.chars().map(escaped).collect::<String>())
}

/// `NAME-config-HASH`, for a cluster of this shape.
pub fn config_name(spec: &KVClusterSpec, names: &Names, shape: Shape) -> String {
    format!("{}-config-{:.8}", names.cluster, hash(text(spec, shape).as_bytes()))
}

/// The ConfigMap with the settings.
pub(super) fn map(spec: &KVClusterSpec, names: &Names, shape: Shape) -> ConfigMap {
    let (name, text) = (config_name(spec, names, shape), text(spec, shape));
    ConfigMap {
        metadata: ObjectMeta { name: Some(name), ..ObjectMeta::default() },
        immutable: Some(true),
        data: Some(BTreeMap::from([(FILE.to_owned(), text)])),
        ..ConfigMap::default()
    }
}
