//! The `spec` of a `KVCluster`: everything that a manifest can say about a cluster.
//!
//! With the feature `crd`, the CustomResourceDefinition is generated from these types. Its bounds
//! and CEL rules repeat the rules of `driftkv_config::cluster`, so that the API server refuses at once
//! what a node would refuse later. A test compares the bounds with them.
//!
//! `kubectl explain` prints the doc comments of the fields with their line breaks, so each line
//! ends with a sentence. For an optional enum it prints the comment of the type, not of the field.
//!
//! Invariant: no field has a name of one letter, because YAML 1.1 reads `n` and `y` as booleans.

use driftkv_config::cluster::{self as config, ClusterConfig};
use driftkv_proto::v1;
#[cfg(feature = "crd")]
use k8s_openapi::api::core::v1::ResourceRequirements;
#[cfg(feature = "crd")]
use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

mod backups;
mod buckets;
mod limits;
mod pods;
pub(crate) mod quota;
mod redis;
mod regions;
mod resources;
mod security;
mod storage;
mod templates;

pub use backups::BackupsSpec;
pub(crate) use buckets::NEVER;
pub use buckets::{BucketSpec, Conflicts, EvictAbove};
pub use driftkv_config::buckets::TARGET_REFUSED;
pub use limits::LimitsSpec;
pub use pods::{Effect, Matching, PodsSpec, PullSecret, Toleration};
pub use quota::MaxBytes;
pub use redis::{Allowance, DatabaseSpec, RedisSpec};
pub use regions::RegionSpec;
pub use resources::{Claim, Resources};
pub use security::{SecurityMode, SecuritySpec, UserSpec};
pub use storage::StorageSpec;
#[cfg(feature = "crd")]
pub(crate) use templates::any_fields;
pub use templates::{Optional, Template, Templates};

#[cfg(feature = "crd")]
use crate::crd::KVClusterStatus;

/// `apiVersion` of every manifest.
pub const API_VERSION: &str = "driftkv.io/v1alpha1";
/// `kind` of every manifest.
pub const KIND: &str = "KVCluster";

/// What the cluster should be.
/// Only `replicas` is required.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(
    feature = "crd",
    derive(CustomResource, KubeSchema),
    kube(
        group = "driftkv.io",
        version = "v1alpha1",
        kind = "KVCluster",
        plural = "kvclusters",
        shortname = "kvc",
        namespaced,
        status = "KVClusterStatus",
        derive = "PartialEq",
        validation = Rule::new("self.metadata.name.size() <= 40 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')")
            .message("metadata.name must have at most 40 characters (a-z, 0-9 and -), start with a letter and not end with -, because Services and nodes are named after it"),
        validation = Rule::new("!isQuantity(self.spec.storage.size) || !quantity(self.spec.storage.size).isLessThan(quantity(oldSelf.spec.storage.size)) || (has(oldSelf.status) && (has(oldSelf.status.volumeSize) ? !quantity(self.spec.storage.size).isLessThan(quantity(oldSelf.status.volumeSize)) : oldSelf.status.layoutVersion == 0 && oldSelf.status.observedGeneration > 0))")
            .message("storage.size cannot be less than the volumes have, because volumes cannot shrink")
            .field_path(".spec.storage.size"),
        validation = Rule::new("(self.spec.?templates.?claim.hasValue() == oldSelf.spec.?templates.?claim.hasValue() && (!self.spec.?templates.?claim.hasValue() || self.spec.templates.claim == oldSelf.spec.templates.claim)) || (oldSelf.?status.?phase.orValue('') == 'Degraded' && oldSelf.status.layoutVersion == 0 && oldSelf.status.replicas == 0 && !has(oldSelf.status.volumeSize))")
            .message("templates.claim cannot change, because it would not reach the claims that exist. Only a new cluster that is Degraded and has no pod can correct it.")
            .field_path(".spec.templates"),
        scale(spec_replicas_path = ".spec.replicas", status_replicas_path = ".status.replicas", label_selector_path = ".status.selector"),
        doc = "A cluster of driftkv, a replicated key-value store in the style of Dynamo.",
        printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
        printcolumn(name = "Available", type_ = "string", json_path = ".status.conditions[?(@.type==\"Available\")].status",
            description = "Whether the cluster serves requests with the quorums of its spec."),
        printcolumn(name = "Ready", type_ = "integer", json_path = ".status.readyReplicas",
            description = "The number of nodes that take requests."),
        printcolumn(name = "Updated", type_ = "integer", json_path = ".status.updatedReplicas",
            description = "The number of nodes that run the current spec."),
        printcolumn(name = "Replicas", type_ = "integer", json_path = ".spec.replicas"),
        printcolumn(name = "Layout", type_ = "integer", json_path = ".status.layoutVersion"),
        printcolumn(name = "Why", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason",
            description = "The reason of the condition Ready."),
        printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
    ),
    x_kube(validation = Rule::new("self.replicationFactor <= self.replicas")
        .message(Message::Expression(fewer_nodes_than_copies()))
        .field_path(".replicationFactor")),
    x_kube(validation = Rule::new("self.mode != 'Leader' || self.replicationFactor >= self.replicas")
        .message("replicationFactor must equal replicas if mode is Leader, because every node must own every key")
        .field_path(".replicationFactor")),
    x_kube(validation = Rule::new("self.mode != 'Leader' || self.replicas == oldSelf.replicas")
        .message("replicas cannot change if mode is Leader, because every node owns every key")
        .field_path(".replicas")),
    x_kube(validation = Rule::new("!has(self.restoreFrom) || (has(oldSelf.restoreFrom) && self.restoreFrom == oldSelf.restoreFrom)")
        .message("restoreFrom can only be set when a KVCluster is created. Restore the backup into a new one.")
        .field_path(".restoreFrom")),
    x_kube(validation = Rule::new("!self.unsafeLeadership || (self.mode == 'Leader' && self.allowFaults)")
        .message("unsafeLeadership needs mode: Leader and allowFaults: true, because such a cluster can lose writes")
        .field_path(".unsafeLeadership")),
    x_kube(validation = security::no_direct_mode_change("oldSelf", "self")
        .message("security.mode cannot go to Required at once, because clients without a token would be cut off. Set it to Optional first.")),
    x_kube(validation = security::no_direct_mode_change("self", "oldSelf")
        .message("security.mode is Required, and this change would open the cluster. Keep spec.security, or set its mode to Optional first.")),
    x_kube(validation = Rule::new("self.readQuorum <= self.replicationFactor")
        .message("readQuorum must be at most replicationFactor").field_path(".readQuorum")),
    x_kube(validation = Rule::new("self.writeQuorum <= self.replicationFactor")
        .message("writeQuorum must be at most replicationFactor").field_path(".writeQuorum")),
    x_kube(validation = buckets::each("!has(bucket.readQuorum) || bucket.readQuorum <= self.replicationFactor")
        .message("the readQuorum of a bucket must be at most replicationFactor")),
    x_kube(validation = buckets::each("!has(bucket.writeQuorum) || bucket.writeQuorum <= self.replicationFactor")
        .message("the writeQuorum of a bucket must be at most replicationFactor")),
    x_kube(validation = buckets::each("size(bytes(bucket.name)) <= self.limits.keyBytesMax")
        .message("the name of a bucket must have at most limits.keyBytesMax bytes")),
    x_kube(validation = Rule::new("!has(self.redis) || self.redis.databases.all(database, size(bytes(database.bucket)) <= self.limits.keyBytesMax)")
        .message("the bucket of a database must have at most limits.keyBytesMax bytes").field_path(".redis")),
    x_kube(validation = buckets::each("self.mode != 'Leader' || !(has(bucket.conflicts) || has(bucket.readQuorum) || has(bucket.writeQuorum) || has(bucket.evictAbove))")
        .message("a bucket can only have a defaultTtl and quotas if mode is Leader, because the leader orders all writes and asks a majority")),
    x_kube(validation = Rule::new("!has(self.region) || self.mode != 'Leader'")
        .message("a cluster with a leader cannot share buckets with other regions").field_path(".region")),
    x_kube(validation = Rule::new("has(self.region) || !has(self.regions) || size(self.regions) == 0")
        .message("a cluster that names other regions needs a name of its own, such as eu").field_path(".region")),
    x_kube(validation = Rule::new("!has(self.region) || !has(self.regions) || self.regions.all(other, other.name != self.region)")
        .message("regions has the name of this region, but lists only the other ones").field_path(".regions")),
    x_kube(validation = buckets::each("!has(bucket.regions) || bucket.regions.all(name, has(self.regions) && self.regions.exists(other, other.name == name))")
        .message("each region of a bucket must be another region that spec.regions declares")),
    x_kube(validation = regions::per_region_rule())
)]
pub struct KVClusterSpec {
    /// Who orders the writes.
    /// `Leaderless`: any node takes a write, and concurrent writes become siblings.
    /// `Leader`: one node, which a majority has chosen, takes all writes and decides their order.
    /// It cannot change. The default is `Leaderless`.
    #[serde(default, skip_serializing_if = "Mode::is_leaderless")]
    #[cfg_attr(
        feature = "crd",
        // Rules read this field, so the API server must fill it in. It is not written where it says nothing.
        schemars(extend("default" = "Leaderless")),
        x_kube(validation = Rule::new("self == oldSelf")
            .message("mode cannot change, because the data of both modes differ. Create a new cluster."))
    )]
    pub mode: Mode,
    /// Whether the leader is chosen without a vote, so that a cut network has two leaders and loses writes.
    /// The default is false. It is for experiments only, and needs `mode: Leader` and `allowFaults: true`.
    /// It cannot change.
    #[serde(default, skip_serializing_if = "is_false")]
    #[cfg_attr(
        feature = "crd",
        schemars(extend("default" = false)),
        x_kube(validation = Rule::new("self == oldSelf").message("unsafeLeadership cannot change. Create a new cluster."))
    )]
    pub unsafe_leadership: bool,
    /// The number of nodes, from 1 to 1024.
    /// It can change while the cluster serves, unless the cluster has a leader.
    #[cfg_attr(feature = "crd", schemars(range(min = 1, max = 1024)))]
    pub replicas: u32,
    /// Whether all pods are stopped. The volumes stay, and the cluster wakes with its data.
    /// The default is false. `driftkv up` ignores it.
    #[serde(default, skip_serializing_if = "is_false")]
    pub asleep: bool,
    /// The number of partitions, which are the equal slices of the hash ring.
    /// It is a power of two from 1 to 65536 and cannot change. The default is 256.
    #[serde(default = "defaults::partitions")]
    #[cfg_attr(
        feature = "crd",
        schemars(range(min = 1, max = 65536)),
        x_kube(validation = Rule::new("self in [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, 2048, 4096, 8192, 16384, 32768, 65536]")
            .message("partitions must be a power of two from 1 to 65536")),
        x_kube(validation = Rule::new("self == oldSelf").message("partitions cannot change, because every key would move"))
    )]
    pub partitions: u32,
    /// N, the number of nodes that own a copy of each key.
    /// It is 1 to 7, at most `replicas`, and cannot change. The default is 3.
    /// For fewer nodes, only `driftkv up` lowers this default and those of the quorums.
    #[serde(default = "defaults::replication_factor")]
    #[cfg_attr(
        feature = "crd",
        schemars(range(min = 1, max = 7)),
        x_kube(validation = Rule::new("self == oldSelf").message("replicationFactor cannot change"))
    )]
    pub replication_factor: u32,
    /// R, the number of answers that a get waits for, unless the request asks for another number.
    /// It is at least 1 and at most `replicationFactor`. The default is 2.
    #[serde(default = "defaults::read_quorum")]
    #[cfg_attr(feature = "crd", schemars(range(min = 1, max = 7)))]
    pub read_quorum: u32,
    /// W, the number of nodes that must have a put on disk before it succeeds.
    /// A request may ask for another number.
    /// It is at least 1 and at most `replicationFactor`. The default is 2.
    #[serde(default = "defaults::write_quorum")]
    #[cfg_attr(feature = "crd", schemars(range(min = 1, max = 7)))]
    pub write_quorum: u32,
    /// Whether other nodes may stand in for unreachable owners of a key and count towards a quorum.
    /// The default is true. With false, a request fails if too few owners answer.
    #[serde(default = "defaults::sloppy")]
    pub sloppy: bool,
    /// Whether every get asks all N owners at once, as in the Dynamo paper.
    /// By default most gets ask only R, which costs less.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gets_ask_all: Option<bool>,
    /// How long a value lives if its put does not say, such as 90s, 1h30m or 7d.
    /// By default values never expire. A change applies to later puts only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(length(min = 1, max = 24)), x_kube(validation = duration_rule("defaultTtl", DURATION)), x_kube(validation = duration_rule("defaultTtl", "[1-9]")))]
    pub default_ttl: Option<String>,
    /// How long a deleted or expired key is kept before it is removed. The default is 2m.
    /// It must be longer than clients retry a put, because a later retry writes its value again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(length(min = 1, max = 24)), x_kube(validation = duration_rule("reapAfter", DURATION)), x_kube(validation = duration_rule("reapAfter", "[1-9]")))]
    pub reap_after: Option<String>,
    /// The buckets that have settings of their own, at most 256. Other buckets need no declaration.
    /// A change replaces the pods one by one, and leaves the stored data as it is.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 256)),
        x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))
    )]
    pub buckets: Vec<BucketSpec>,
    /// The name by which other regions know this cluster, such as eu.
    /// It cannot change once another region is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(length(min = 1, max = 32)), x_kube(validation = regions::name_rule()))]
    pub region: Option<String>,
    /// The other regions with which buckets can be shared, at most 16. A change replaces no pod.
    /// Removing an entry ends no sharing. Only its field `gone` does.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 16)),
        x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))
    )]
    pub regions: Vec<RegionSpec>,
    /// The Redis API on port 6379. Without it, that port is closed.
    /// A change replaces the pods one by one, and leaves the stored data as it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub redis: Option<RedisSpec>,
    /// The volume of each node.
    /// It can grow, and it stays when the KVCluster is deleted.
    #[serde(default)]
    pub storage: StorageSpec,
    /// The backup whose VolumeSnapshots a new cluster starts with.
    /// It can only be set when the KVCluster is created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(min = 1, max = 63)),
        x_kube(validation = Rule::new("self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')")
            .message("restoreFrom must be the name of a backup (a-z and 0-9, with - only in between)"))
    )]
    pub restore_from: Option<String>,
    /// Whether the restore goes on although snapshots are missing, or were not taken under one hold.
    /// The default is false. With true, acknowledged writes may be lost.
    #[serde(default, skip_serializing_if = "is_false")]
    pub restore_accepts_loss: bool,
    /// When backups are made, and how many stay.
    /// By default there are only those that a person asks for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backups: Option<BackupsSpec>,
    /// TLS, and users with rights to buckets.
    /// Without it, the cluster is open to anyone who reaches it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub security: Option<SecuritySpec>,
    /// More host names by which callers without a token may send HTTP requests, at most 32.
    /// IP addresses, names without dots and the names of the Services always work.
    /// A change replaces the pods one by one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "crd", schemars(schema_with = "security::http_hosts"))]
    pub http_hosts: Vec<String>,
    /// Limits on the sizes of keys, values and hints, and on the use of the disk.
    #[serde(default)]
    pub limits: LimitsSpec,
    /// Whether experiments may inject faults into this cluster.
    /// The default is false. Leave it off where data matters.
    #[serde(default)]
    pub allow_faults: bool,
    /// The container image of the nodes, such as registry.example/driftkv:1.2.3.
    /// The default is the image that the operator was started with (`--image`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(min = 1, max = 1024)),
        x_kube(validation = Rule::new("self.matches('^[A-Za-z0-9[][^[:space:]]*$')")
            .message("image must be a reference such as registry.example/driftkv:1.2.3, without spaces"))
    )]
    pub image: Option<String>,
    /// The CPU and memory that each node's container requests, and its limits.
    /// By default it has neither.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(with = "Option<ResourceRequirements>"),
        x_kube(validation = Rule::new("!has(self.limits) || self.limits.all(name, isQuantity(string(self.limits[name])) && !string(self.limits[name]).startsWith('-'))")
            .message("resources.limits must contain only amounts of 0 or more, such as 2, 500m or 1Gi")),
        x_kube(validation = Rule::new("!has(self.requests) || self.requests.all(name, isQuantity(string(self.requests[name])) && !string(self.requests[name]).startsWith('-'))")
            .message("resources.requests must contain only amounts of 0 or more, such as 2, 500m or 1Gi")),
        x_kube(validation = Rule::new("!has(self.limits) || self.limits.all(name, name in ['cpu', 'memory', 'ephemeral-storage'] || name.startsWith('hugepages-') || name.contains('/'))")
            .message("resources.limits may name only cpu, memory, ephemeral-storage, hugepages-SIZE and DOMAIN/NAME")),
        x_kube(validation = Rule::new("!has(self.requests) || self.requests.all(name, name in ['cpu', 'memory', 'ephemeral-storage'] || name.startsWith('hugepages-') || name.contains('/'))")
            .message("resources.requests may name only cpu, memory, ephemeral-storage, hugepages-SIZE and DOMAIN/NAME")),
        x_kube(validation = Rule::new("!has(self.limits) || !has(self.requests) || self.requests.all(name, !(name in self.limits) || !isQuantity(string(self.requests[name])) || !isQuantity(string(self.limits[name])) || quantity(string(self.requests[name])).compareTo(quantity(string(self.limits[name]))) <= 0)")
            .message("resources.requests must be at most resources.limits")),
        x_kube(validation = Rule::new("!has(self.claims) || self.claims.size() == 0")
            .message("resources.claims must be empty, because the pods have no resource claims"))
    )]
    pub resources: Option<Resources>,
    /// Where the pods of the nodes may run, their priority, and how their image is pulled.
    /// A change replaces the pods one by one.
    #[serde(default, skip_serializing_if = "PodsSpec::is_default")]
    pub pods: PodsSpec,
    /// Parts of Kubernetes objects, which are merged into those that the operator makes.
    #[serde(default, skip_serializing_if = "Templates::is_default")]
    pub templates: Templates,
    /// The objects that the operator should not make: NetworkPolicy, PodDisruptionBudget or ServiceMonitor.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub omit: Vec<Optional>,
    /// Where the nodes send their traces.
    /// By default they record none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tracing: Option<TracingSpec>,
    /// The zones of a local cluster (`driftkv up`), which its nodes take in turn.
    /// Each name has 1 to 63 characters and stands here once.
    /// On Kubernetes this field has no effect, because the machines there have zones of their own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 1024), inner(length(min = 1, max = 63))),
        x_kube(merge_strategy = ListMerge::Set)
    )]
    pub zones: Vec<String>,
}

/// Who orders the writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub enum Mode {
    /// Any node takes a write.
    #[default]
    Leaderless,
    /// One node takes all writes.
    Leader,
}

impl Mode {
    fn is_leaderless(&self) -> bool {
        *self == Mode::Leaderless
    }
}

impl KVClusterSpec {
    /// N, and how many nodes a read and a write need.
    pub fn quorums(&self) -> [u32; 3] {
        ClusterConfig::from(self).quorums()
    }

    /// Whether nodes should speak TLS and know users.
    pub fn wants_credentials(&self) -> bool {
        self.security.as_ref().is_some_and(|security| security.mode != SecurityMode::Disabled)
    }

    /// The databases of the Redis API. Without any, nodes do not listen for Redis clients.
    pub fn databases(&self) -> &[DatabaseSpec] {
        self.redis.as_ref().map(|redis| redis.databases.as_slice()).unwrap_or_default()
    }

    /// Whether the errors of the Redis API have codes.
    pub fn has_redis_error_codes(&self) -> bool {
        self.redis.as_ref().is_some_and(|redis| redis.error_codes == Some(true))
    }

    /// The mode, as a bootstrap names it.
    pub fn wire_mode(&self) -> v1::Mode {
        match (self.mode, self.unsafe_leadership) {
            (Mode::Leaderless, _) => v1::Mode::Leaderless,
            (Mode::Leader, false) => v1::Mode::Leader,
            (Mode::Leader, true) => v1::Mode::UnsafeLeader,
        }
    }
}

fn is_false(value: &bool) -> bool {
    !value
}

/// Where the nodes send their traces, and which requests they record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(feature = "crd", derive(KubeSchema))]
pub struct TracingSpec {
    /// The OpenTelemetry collector that receives the traces by OTLP over gRPC.
    /// Write `http://HOST:PORT`, such as `http://collector.monitoring:4317`.
    #[cfg_attr(
        feature = "crd",
        schemars(length(min = 1, max = 300)),
        x_kube(validation = Rule::new("self.matches('^http://[A-Za-z0-9]([-.A-Za-z0-9]*[A-Za-z0-9])?:[1-9][0-9]{0,4}$')")
            .message("tracing.otlpEndpoint must be http://HOST:PORT, such as http://collector.monitoring:4317"))
    )]
    pub otlp_endpoint: String,
    /// The share of requests that nodes record although the client did not ask for a trace.
    /// It is 0% to 100%. The default is 1%.
    #[serde(default = "defaults::otlp_sample")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(min = 2, max = 8)),
        x_kube(validation = Rule::new("self.matches('^(100|[0-9]{1,2}([.][0-9]{1,4})?)%$')")
            .message("tracing.otlpSample must be a share from 0% to 100%, such as 1%"))
    )]
    pub otlp_sample: String,
}

/// An expression for the API server. It advises on a cluster that has fewer nodes than copies of
/// each key. The API server refuses expressions that put strings together, because their cost has no
/// limit. So this one chooses among finished messages, of which six suffice: there are at most seven
/// copies.
#[cfg(feature = "crd")]
fn fewer_nodes_than_copies() -> String {
    let why = "replicationFactor must be at most replicas, because each copy of a key needs a node of its own";
    (1..7).rev().fold(format!("'{why}'"), |others, n| {
        format!("self.replicas == {n} ? '{why}. {}' : {others}", advice_for_few_nodes(n))
    })
}

/// Names all fields that a cluster of `n` nodes must set, if it asks for more copies than that.
pub(crate) fn advice_for_few_nodes(n: u32) -> String {
    let majority = n / 2 + 1;
    let works = format!("{{replicas: {n}, replicationFactor: {n}, readQuorum: {majority}, writeQuorum: {majority}}}");
    format!("A new cluster can have: {works}")
}

#[cfg(feature = "crd")]
const DURATION: &str = "^([0-9]{1,4}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,7}s)?$";

#[cfg(feature = "crd")]
fn duration_rule(field: &str, pattern: &str) -> kube::core::Rule {
    let rule = format!("self.matches('{pattern}')");
    kube::core::Rule::new(rule)
        .message(format!("{field} must be a duration of at least 1s, such as 90s, 1h30m or 7d").as_str())
}

mod defaults {
    use super::ClusterConfig;

    pub(super) fn partitions() -> u32 {
        ClusterConfig::default().partitions
    }
    pub(super) fn replication_factor() -> u32 {
        ClusterConfig::default().replication_factor
    }
    pub(super) fn read_quorum() -> u32 {
        ClusterConfig::default().read_quorum
    }
    pub(super) fn write_quorum() -> u32 {
        ClusterConfig::default().write_quorum
    }
    pub(super) fn sloppy() -> bool {
        ClusterConfig::default().sloppy
    }
    pub(super) fn size() -> String {
        "10Gi".to_owned()
    }
    pub(super) fn otlp_sample() -> String {
        "1%".to_owned()
    }
}

impl From<&KVClusterSpec> for ClusterConfig {
    fn from(spec: &KVClusterSpec) -> Self {
        ClusterConfig {
            mode: match spec.wire_mode() {
                v1::Mode::Leaderless => config::Mode::Leaderless,
                v1::Mode::Leader => config::Mode::Leader,
                v1::Mode::UnsafeLeader => config::Mode::UnsafeLeader,
            },
            replicas: spec.replicas,
            partitions: spec.partitions,
            replication_factor: spec.replication_factor,
            read_quorum: spec.read_quorum,
            write_quorum: spec.write_quorum,
            sloppy: spec.sloppy,
            limits: spec.limits.into(),
        }
    }
}
