//! `spec.region`, `spec.regions` and `spec.buckets[].regions`: the clusters with which this one shares buckets.
//! Invariants:
//! - No field has a default in the CRD, and none reaches the nodes' settings. So a change replaces no pod.
//! - The spec only declares. The layout remembers what is shared, so an entry that goes missing ends nothing.
//!
//! The rules that compare several fields stand at `KVClusterSpec`.

use driftkv_config::redis::Databases;
use driftkv_config::regions::{Declaration, RegionError};
#[cfg(feature = "crd")]
use kube::KubeSchema;
#[cfg(feature = "crd")]
use schemars::{Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use super::{DatabaseSpec, KVClusterSpec};

/// Another region, which is a cluster of its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(feature = "crd", derive(KubeSchema))]
pub struct RegionSpec {
    /// Its name, which is the `spec.region` of that cluster.
    #[cfg_attr(feature = "crd", schemars(length(min = 1, max = 32)), x_kube(validation = name_rule()))]
    pub name: String,
    /// The `host:port` that leads to the client port of any of its nodes, such as kv.us.example.com:7400.
    #[cfg_attr(
        feature = "crd",
        schemars(length(min = 1, max = 255)),
        x_kube(validation = address_rule("self.matches(':([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])$')")),
        x_kube(validation = address_rule("self.startsWith('[') ? self.contains(']:') && !self.contains('.') && isIP(self.substring(1, self.lastIndexOf(':') - 1)) : self.matches('^[-._A-Za-z0-9]+:[0-9]+$')"))
    )]
    pub address: String,
    /// The Secret with the `ca.crt` of that region and the `token` that it gives to this one.
    /// `kubectl driftkv region secret` prints it there. Only a region without security needs none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(min = 1, max = 253)),
        x_kube(validation = Rule::new("self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')")
            .message("the secret of a region must be the name of a Secret (a-z and 0-9, with - and . only in between)"))
    )]
    pub secret: Option<String>,
    /// The numbers of the valid tokens that this cluster gives to that region, at most four. The first token is 1.
    /// A token whose number is removed is revoked. A list that lacks a successor of the newest token changes nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 4), inner(range(min = 1, max = 4294967295u32))),
        x_kube(validation = Rule::new("self.all(number, self.exists_one(other, other == number))")
            .message("the tokens of a region have a number twice"))
    )]
    pub tokens: Vec<u32>,
    /// The id of the cluster to give up for good, as `status.regions` shows it.
    /// If that cluster still answers, both backlogs drain first. The entry then waits for a new, empty cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(min = 32, max = 32)),
        x_kube(validation = Rule::new("self.matches('^[0-9a-f]{32}$')")
            .message("gone must be the cluster id of the region, which has 32 hexadecimal digits"))
    )]
    pub gone: Option<String>,
}

impl RegionSpec {
    /// The cluster id in `gone`. `None`: there is none, or it breaks the rules of a manifest.
    pub fn gone_id(&self) -> Option<[u8; 16]> {
        let is_id = |text: &&str| text.len() == 32 && text.bytes().all(|digit| b"0123456789abcdef".contains(&digit));
        u128::from_str_radix(self.gone.as_deref().filter(is_id)?, 16).ok().map(u128::to_be_bytes)
    }
}

impl KVClusterSpec {
    /// What the spec declares about regions. `None`: it does not name its own region, so it says nothing about them.
    pub fn declaration(&self) -> Option<Declaration> {
        let shared = self.buckets.iter().filter(|bucket| !bucket.regions.is_empty());
        Some(Declaration {
            name: self.region.clone()?,
            addresses: self.regions.iter().map(|region| (region.name.clone(), region.address.clone())).collect(),
            buckets: shared.map(|bucket| (bucket.name.clone(), bucket.regions.iter().cloned().collect())).collect(),
        })
    }

    /// The error if a Redis database of the spec needs `PerRegion`, because its bucket is among the `shared` ones.
    pub fn lacks_per_region(&self, shared: &Declaration) -> Option<RegionError> {
        let databases = Databases::new(self.databases().iter().map(DatabaseSpec::for_rules).collect(), &self.into());
        shared.check_databases(&databases.ok()?).err()
    }

    /// The cluster ids of the regions that the spec gives up.
    pub fn regions_gone(&self) -> Vec<[u8; 16]> {
        self.regions.iter().filter_map(RegionSpec::gone_id).collect()
    }
}

#[cfg(feature = "crd")]
const NAME_RULE: &str = "self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')";
#[cfg(feature = "crd")]
const NAME_MESSAGE: &str = "the name of a region must have only a-z and 0-9, with - only in between";

#[cfg(feature = "crd")]
pub(super) fn name_rule() -> kube::core::Rule {
    kube::core::Rule::new(NAME_RULE).message(NAME_MESSAGE)
}

#[cfg(feature = "crd")]
fn address_rule(rule: &str) -> kube::core::Rule {
    kube::core::Rule::new(rule).message("the address of a region must be HOST:PORT, such as kv.us.example.com:7400")
}

/// The schema of the other regions of a bucket.
#[cfg(feature = "crd")]
pub(super) fn sharers(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array", "maxItems": driftkv_config::regions::SHARERS_MAX - 1, "x-kubernetes-list-type": "set",
        "items": {
            "type": "string", "minLength": 1, "maxLength": driftkv_config::regions::NAME_BYTES_MAX,
            "x-kubernetes-validations": [{"rule": NAME_RULE, "message": NAME_MESSAGE}]
        }
    })
}

/// The rule that a shared database says so if it allows commands whose replies depend on the order of all writes.
#[cfg(feature = "crd")]
pub(super) fn per_region_rule() -> kube::core::Rule {
    let is_exact = "!database.allow.exists(word, word in ['Counters', 'Conditions', 'Scripts'])";
    let is_local = "!self.buckets.exists(bucket, has(bucket.regions) && size(bucket.regions) > 0 && bucket.name == database.bucket)";
    let each = format!("'PerRegion' in database.allow || {is_exact} || {is_local}");
    let is_absent = "!has(self.regions) || !has(self.redis) || !has(self.buckets)";
    kube::core::Rule::new(format!("{is_absent} || self.redis.databases.all(database, {each})"))
        .message("a Redis database whose bucket is shared needs PerRegion besides Counters, Conditions or Scripts, because they are exact in one region at most. Add PerRegion to what it allows, and keep locks in a database that is not shared.")
        .field_path(".redis")
}
