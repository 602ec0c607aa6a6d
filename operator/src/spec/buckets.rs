//! `spec.buckets`: the buckets whose settings differ from those of the cluster.
//! Invariant: no field has a default in the CRD, so the API server adds nothing that an older node would refuse.
//! The rules that compare a bucket with its cluster stand at `KVClusterSpec`.

use driftkv_config::buckets::{self, Bucket};
use driftkv_proto::v1::{CacheEdit, CacheTarget, Layout};
#[cfg(feature = "crd")]
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::{KVClusterSpec, MaxBytes};

/// The `defaultTtl` of a bucket whose values do not expire.
pub const NEVER: &str = "never";

/// The settings of one bucket.
/// A request comes first, then its bucket, then the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(feature = "crd", derive(KubeSchema))]
pub struct BucketSpec {
    /// The whole name of the bucket, of at most 128 characters.
    #[cfg_attr(
        feature = "crd",
        schemars(length(min = 1, max = 128)),
        x_kube(validation = Rule::new("self.matches('^[^*,;=[:space:][:cntrl:]]+$')")
            .message("the name of a bucket must be a whole name, without spaces or any of * , ; ="))
    )]
    pub name: String,
    /// What becomes of concurrent puts to one key. The default is `Siblings`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conflicts: Option<Conflicts>,
    /// How long a value, a field or a counter lives if its write does not say, such as 90s, 1h30m or 7d.
    /// With `never`, they do not expire although the cluster has a `defaultTtl`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(min = 1, max = 24)),
        x_kube(validation = ttl_rule(super::DURATION)),
        x_kube(validation = ttl_rule("[1-9]"))
    )]
    pub default_ttl: Option<String>,
    /// R for this bucket, at most `replicationFactor`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(range(min = 1, max = 7)))]
    pub read_quorum: Option<u32>,
    /// W for this bucket, at most `replicationFactor`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(range(min = 1, max = 7)))]
    pub write_quorum: Option<u32>,
    /// How many keys and maps it may hold. Without it, there is no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(range(min = 1, max = 1_000_000_000_000_000u64)))]
    pub max_keys: Option<u64>,
    /// The same for the size of their records, such as 500Mi or 10G. Each key counts once, however many copies it has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(schema_with = "super::quota::schema"))]
    pub max_bytes: Option<MaxBytes>,
    /// The other regions with which it is shared, at most four. Each of them must list all the others.
    /// A change replaces no pod. Sharing that has begun ends only when a region is given up.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "crd", schemars(schema_with = "super::regions::sharers"))]
    pub regions: Vec<String>,
    /// Makes it a cache. Above this size, the Redis keys that were created first are deleted, also those without an expiry.
    /// A change replaces no pod. Its first use ends the way back to release 0.4.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        x_kube(validation = Rule::new("has(self.keys) || has(self.bytes)").message("evictAbove needs keys, bytes or both"))
    )]
    pub evict_above: Option<EvictAbove>,
}

/// The target of a cache. Each key counts once, however many copies it has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(feature = "crd", derive(KubeSchema))]
pub struct EvictAbove {
    /// How many keys it keeps. Deleted and expired ones count until they are reaped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(range(min = 1, max = 1_000_000_000_000_000u64)))]
    pub keys: Option<u64>,
    /// The same for the size of their records, such as 500Mi or 10G.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(schema_with = "super::quota::schema"))]
    pub bytes: Option<MaxBytes>,
    /// Allows eviction to begin although the bucket holds keys. It counts only for the first target of a bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub include_existing: Option<bool>,
}

/// What becomes of concurrent puts to one key.
/// `Siblings`: a get returns all of them, and the application merges them. This is the default.
/// `LastWriteWins`: a put replaces what is there, and a get returns only the newest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[allow(missing_docs)]
pub enum Conflicts {
    Siblings,
    LastWriteWins,
}

impl KVClusterSpec {
    /// What gives `layout` the caches of this spec. Those that stop come first.
    ///
    /// `is_first`: whether the cluster was created with this spec. Its clients may then have been faster than the order.
    pub fn cache_edits(&self, layout: &Layout, is_first: bool) -> Vec<CacheEdit> {
        let wanted = || self.buckets.iter().filter_map(|bucket| Some((&bucket.name, bucket.evict_above.as_ref()?)));
        let unwanted = layout.caches.iter().filter(|cache| wanted().all(|(name, _)| *name != cache.bucket));
        let stops = unwanted.map(|cache| CacheEdit { bucket: cache.bucket.clone(), ..CacheEdit::default() });
        let targets = wanted().map(|(name, EvictAbove { keys, bytes, include_existing })| CacheEdit {
            bucket: name.clone(),
            target: Some(CacheTarget {
                keys: keys.unwrap_or(0),
                bytes: bytes.as_ref().and_then(MaxBytes::bytes).unwrap_or(0),
            }),
            // The consent holds once, so that an old manifest cannot start eviction again.
            include_existing: (is_first || *include_existing == Some(true))
                && layout.caches.iter().all(|it| it.bucket != *name),
        });
        let held = |bucket: &str| layout.caches.iter().find(|cache| cache.bucket == bucket)?.target;
        stops.chain(targets).filter(|edit| edit.target != held(&edit.bucket)).collect()
    }
}

impl BucketSpec {
    /// The settings that differ from the cluster's, by the names that a node has for them.
    pub fn node_settings(&self) -> impl Iterator<Item = (&'static str, String)> {
        let conflicts = self.conflicts.filter(|conflicts| *conflicts == Conflicts::LastWriteWins);
        let settings = [
            ("conflicts", conflicts.map(|_| "last-write-wins".to_owned())),
            ("default-ttl", self.default_ttl.clone()),
            ("read-quorum", self.read_quorum.map(|r| r.to_string())),
            ("write-quorum", self.write_quorum.map(|w| w.to_string())),
            ("max-keys", self.max_keys.map(|keys| keys.to_string())),
            ("max-bytes", self.max_bytes.as_ref().and_then(MaxBytes::bytes).map(|bytes| bytes.to_string())),
        ];
        settings.into_iter().filter_map(|(name, value)| Some((name, value?)))
    }

    /// The bucket for the rules of core. It has no time to live and no quota, for which the CRD has stricter rules.
    pub(crate) fn for_rules(&self) -> Bucket {
        Bucket {
            name: self.name.clone(),
            conflicts: match self.conflicts {
                Some(Conflicts::LastWriteWins) => buckets::Conflicts::LastWriteWins,
                Some(Conflicts::Siblings) | None => buckets::Conflicts::Siblings,
            },
            default_ttl_ms: None,
            read_quorum: self.read_quorum,
            write_quorum: self.write_quorum,
            quota: Default::default(),
        }
    }
}

#[cfg(feature = "crd")]
fn ttl_rule(pattern: &str) -> kube::core::Rule {
    kube::core::Rule::new(format!("self.matches('^{NEVER}$|{pattern}')"))
        .message("the defaultTtl of a bucket must be never, or a duration of at least 1s, such as 90s, 1h30m or 7d")
}

/// The rule of a spec that `claim` holds for each `bucket`.
#[cfg(feature = "crd")]
pub(super) fn each(claim: &str) -> kube::core::Rule {
    kube::core::Rule::new(format!("!has(self.buckets) || self.buckets.all(bucket, {claim})")).field_path(".buckets")
}
