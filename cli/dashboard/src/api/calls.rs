//! What the calls other than `snapshot` take and give.

use driftkv_admin::buckets::{BucketSize, Size};
use driftkv_admin::inspect::Inspection;
use driftkv_json::{MapRead, Read, RedisRead, Written};
use serde::{Deserialize, Serialize};

#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Nothing {}

/// A key. It has `key` if it is text, or else `keyBase64`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Subject {
    #[serde(default)]
    pub bucket: String,
    pub key: Option<String>,
    pub key_base64: Option<String>,
    #[serde(default)]
    pub is_map: bool,
    #[serde(default)]
    pub is_redis: bool,
}

/// Where a key lives. It is computed from the layout, so it needs no `allowFaults`.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Placement {
    /// From 0 to 1, around the ring.
    pub position: f64,
    pub partition: u32,
    pub owners: Vec<String>,
    /// The nearest first.
    pub fallbacks: Vec<String>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Inspected {
    pub command: String,
    /// What `driftkv inspect -o json` prints.
    pub inspection: Inspection,
}

/// What `driftkv buckets` prints. The figures are those of one copy.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BucketSizes {
    pub command: String,
    /// The 100 with the most bytes, the largest first.
    pub buckets: Vec<BucketSize>,
    /// All other buckets together.
    pub other: Size,
    pub total: Size,
    /// Why the figures are an estimate. Empty: they are none.
    pub reasons: Vec<String>,
    pub caches: Vec<CacheFigures>,
}

/// A bucket that evicts. Its counts begin with the starts of the nodes.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CacheFigures {
    pub name: String,
    pub used: Size,
    /// 0 is no limit.
    pub target: Size,
    pub evicted: u64,
    pub hits: u64,
    pub misses: u64,
    /// After how many milliseconds keys now go, once some have.
    pub age: Option<u64>,
    /// Why it may grow beyond its target; usually empty.
    pub problem: String,
}

/// One attempt through one node. To resolve siblings, put a value with the context of the get that showed them.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Request {
    pub op: Op,
    pub node: String,
    #[serde(default)]
    pub bucket: String,
    pub key: Option<String>,
    pub key_base64: Option<String>,
    /// For `put` and `mapPut`.
    pub value: Option<String>,
    pub value_base64: Option<String>,
    /// For `mapPut`, `mapAdd` and `mapRemove`. A lone counter has none.
    pub name: Option<String>,
    pub name_base64: Option<String>,
    /// For `mapAdd`. The default is 1.
    pub amount: Option<i64>,
    /// For `put` and `delete`. A delete without one deletes all that R replicas show.
    pub context: Option<String>,
    /// For `put`.
    pub intent: Option<Intent>,
    /// For `get`, `mapGet` and `redisGet`.
    pub mode: Option<ReadMode>,
    pub r: Option<u32>,
    pub w: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum Op {
    Get,
    Put,
    Delete,
    MapGet,
    MapPut,
    MapAdd,
    MapRemove,
    MapDelete,
    RedisGet,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum Intent {
    WithContext,
    AddSibling,
    CreateOnly,
    OverwriteAll,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum ReadMode {
    Eventual,
    Monotonic,
    Linearizable,
}

/// It has one of `read`, `written`, `map` and `redis`. They are what the command prints with `-o json`.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Answer {
    pub command: String,
    pub took_ms: f64,
    /// The nodes that took part. Empty if the node runs a release that does not name them.
    pub nodes: Vec<Participant>,
    pub read: Option<Read>,
    pub written: Option<Written>,
    pub map: Option<MapRead>,
    pub redis: Option<RedisRead>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Participant {
    pub name: String,
    /// False: it stood in for an owner.
    pub is_owner: bool,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Disturbance {
    pub fault: Fault,
    /// From 1 to 3,600.
    pub seconds: u32,
    /// Only a person may set it.
    #[serde(default)]
    pub allow_quorum_loss: bool,
}

/// One of the two names in `between` may be `*`, which means all other nodes.
#[derive(Debug, Deserialize)]
#[serde(tag = "kind", rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum Fault {
    Cut { sides: Vec<Vec<String>> },
    Delay { between: Vec<String>, ms: u32 },
    Drop { between: Vec<String>, percent: f64 },
    Pause { node: String },
    Crash { node: String },
    RegionCut { region: String },
    RegionDelay { region: String, ms: u32 },
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Preview {
    pub text: String,
    pub command: String,
    /// The nodes that it disturbs, together with the active plans.
    pub disturbed: Vec<String>,
    /// Why it needs `allowQuorumLoss`, whether or not that is given. Null: it does not.
    pub quorum_loss: Option<String>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Applied {
    pub id: String,
    pub text: String,
    pub command: String,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Heal {
    /// Missing: all plans.
    pub id: Option<String>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Healed {
    pub command: String,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LoadOrder {
    /// From 1 to 600.
    pub seconds: u32,
    /// Requests a second, from 1 to 200. The default is 50.
    pub rate: Option<u32>,
    pub r: Option<u32>,
    pub w: Option<u32>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LoadPreview {
    pub command: String,
}
