//! What the page draws of the other regions.

use serde::Serialize;

use super::Level;

/// Another region, as the members that answer see it.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Region {
    pub name: String,
    pub address: String,
    pub state: RegionState,
    pub level: Level,
    /// Null: no member reaches it.
    pub round_trip_ms: Option<u64>,
    /// What is wrong with the link, and what to do. It can quote the other region.
    pub problem: Option<String>,
    /// The members that do not reach it.
    pub unreached_by: Vec<String>,
    pub buckets: Vec<SharedBucket>,
    /// What this region has yet to send there. Null: no member says so, or no bucket is linked.
    pub sending: Option<Backlog>,
    /// What that region has yet to send here. Null: none of its nodes has reported lately, or no bucket is linked.
    pub receiving: Option<Backlog>,
}

/// As in `driftkv region status`. It is `unknown` while no member reports on the region.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum RegionState {
    Unknown,
    Refused,
    Unreachable,
    Linking,
    Filling,
    Behind,
    Current,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SharedBucket {
    pub name: String,
    /// False: it is declared, but not exchanged yet.
    pub is_linked: bool,
}

#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Backlog {
    /// The age of the oldest pending key.
    pub lag_ms: u64,
    /// About how many keys are pending, without those that a full sync has yet to reach.
    pub keys: u64,
    /// About how many partitions are in a full sync.
    pub partitions_syncing: u64,
    /// The members of the sending region that these figures leave out.
    pub nodes_unheard: u32,
}
