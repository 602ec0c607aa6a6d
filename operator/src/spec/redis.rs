//! `spec.redis`: the databases of the Redis API.
//! Invariant: no field has a default in the CRD, so a cluster without it keeps its pods and ports.
//! The rule that compares a bucket with the cluster's limits stands at `KVClusterSpec`.

use std::collections::BTreeSet;

use driftkv_config::redis::{self, Database};
#[cfg(feature = "crd")]
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

/// The Redis API on port 6379.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(feature = "crd", derive(KubeSchema))]
pub struct RedisSpec {
    /// The databases that clients can select, 1 to 64. Connections begin in database 0.
    /// A new `redis-url` names the first one that its user may write, or else read. It keeps that database.
    #[cfg_attr(
        feature = "crd",
        // The cost of the rule grows with the square of the length, and the API server limits that cost.
        schemars(length(min = 1, max = 64)),
        x_kube(merge_strategy = ListMerge::Map(vec!["number".into()])),
        x_kube(validation = Rule::new("self.all(database, self.exists_one(other, other.bucket == database.bucket))")
            .message("redis.databases has a bucket twice, but each database needs one of its own"))
    )]
    pub databases: Vec<DatabaseSpec>,
    /// Whether the errors for outages, limits and refusals begin with codes such as `UNAVAILABLE`. Otherwise they begin
    /// with `ERR`, which PHP takes for a missing key. Set it unless your programs look for `ERR`.
    /// Nodes before 0.5.0 ignore it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_codes: Option<bool>,
}

/// One database of the Redis API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(feature = "crd", derive(KubeSchema))]
pub struct DatabaseSpec {
    /// What `SELECT` and URLs call it, from 0 to 255.
    #[cfg_attr(feature = "crd", schemars(range(min = 0, max = 255)))]
    pub number: u32,
    /// The bucket that holds its keys, and gives it quorums, rights and a quota.
    #[cfg_attr(
        feature = "crd",
        schemars(length(min = 1, max = 128)),
        x_kube(validation = Rule::new("self.matches('^[^*,;=[:space:][:cntrl:]]+$')")
            .message("the bucket of a database must be a whole name, without spaces or any of * , ; ="))
    )]
    pub bucket: String,
    /// Which commands it serves although they cannot always be exact. Write `[]` for none of them.
    /// `Counters`: increments, whose replies can repeat during faults.
    /// `Conditions`: writes such as `SET NX`, which two callers can win during faults.
    /// `Scripts`: Lua scripts, which have both risks.
    /// `ManyKeys`: writes of several keys, which are not atomic as a whole.
    /// `PerRegion`: the first three in a bucket that is shared, where each region decides alone.
    #[cfg_attr(feature = "crd", schemars(length(max = 32)))]
    pub allow: Vec<Allowance>,
    /// The users whose `redis-url` names this database, although they may use others too. It gives them no rights.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub default_for: Vec<String>,
    /// How long a new key lives if its command gives it no expiry, such as 90s, 1h30m or 7d. It needs release 0.5.0.
    /// Keep rate limits in another database, because some set their window only on a key without an expiry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(min = 1, max = 24)),
        x_kube(validation = expiry_rule(super::DURATION)),
        x_kube(validation = expiry_rule("[1-9]"))
    )]
    pub default_expiry: Option<String>,
}

/// A kind of command that cannot always be exact.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[allow(missing_docs)]
pub enum Allowance {
    Counters,
    Conditions,
    Scripts,
    ManyKeys,
    PerRegion,
}

impl DatabaseSpec {
    /// The names of what it allows. Their order in the spec makes no difference.
    pub fn allowed(&self) -> Vec<&'static str> {
        self.for_rules().allow.into_iter().map(redis::Allowance::name).collect()
    }

    /// The database for the rules that nodes have too. The CRD has stricter ones for its expiry.
    pub(crate) fn for_rules(&self) -> Database {
        let allow: BTreeSet<redis::Allowance> = self.allow.iter().copied().map(Into::into).collect();
        Database { number: self.number, bucket: self.bucket.clone(), allow, default_expiry_ms: None }
    }
}

#[cfg(feature = "crd")]
fn expiry_rule(pattern: &str) -> kube::core::Rule {
    kube::core::Rule::new(format!("self.matches('{pattern}')"))
        .message("the defaultExpiry of a database must be a duration of at least 1s, such as 90s, 1h30m or 7d")
}

impl From<Allowance> for redis::Allowance {
    fn from(allowance: Allowance) -> Self {
        match allowance {
            Allowance::Counters => redis::Allowance::Counters,
            Allowance::Conditions => redis::Allowance::Conditions,
            Allowance::Scripts => redis::Allowance::Scripts,
            Allowance::ManyKeys => redis::Allowance::ManyKeys,
            Allowance::PerRegion => redis::Allowance::PerRegion,
        }
    }
}
