//! What the page draws.

use serde::Serialize;

use super::Region;

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Snapshot {
    pub now_ms: u64,
    pub cluster: Facts,
    pub sentence: Sentence,
    /// In the natural order of their names.
    pub nodes: Vec<Node>,
    /// Null until a node has shown a layout.
    pub ring: Option<Ring>,
    /// The other regions, in the order of their names.
    pub regions: Vec<Region>,
    /// What applications were refused, and which keys are near a limit.
    pub notices: Vec<Notice>,
    /// The fault plans that are active.
    pub plans: Vec<Plan>,
    /// The load that runs, or the last one.
    pub load: Option<Load>,
    /// One point a second for up to five minutes, the oldest first. Seconds in which nobody watched are missing.
    pub history: Vec<Point>,
    pub bands: Vec<Band>,
    /// The last 200, the oldest first.
    pub events: Vec<Event>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Facts {
    pub name: String,
    /// What the other regions call this one. Null: it has no such name.
    pub region: Option<String>,
    /// Null until a node has shown a layout.
    pub mode: Option<Mode>,
    pub n: Option<u32>,
    /// Null with a leader, and while it is unknown.
    pub r: Option<u32>,
    pub w: Option<u32>,
    pub is_sloppy: Option<bool>,
    pub is_closed: bool,
    /// `default`, and those that the nodes declare. Any other name works too.
    pub buckets: Vec<Bucket>,
    pub allows_faults: bool,
    /// Why faults, the load and `inspect` are not available, and how to get them.
    pub why_no_faults: Option<&'static str>,
    /// The command line that ends all faults.
    pub heal_command: String,
}

#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum Mode {
    Leaderless,
    Leader,
    UnsafeLeader,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Bucket {
    pub name: String,
    pub is_last_write_wins: bool,
    pub r: Option<u32>,
    pub w: Option<u32>,
}

/// `busy` means that the cluster is at work on something that needs nobody's help.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum Level {
    Ok,
    Busy,
    Warning,
    Critical,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Sentence {
    pub level: Level,
    pub text: String,
    pub advice: Option<String>,
    pub command: Option<String>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Notice {
    pub text: String,
    /// Whether an application has failed lately, or soon will.
    pub is_urgent: bool,
}

/// If `isAnswering` is false, the other fields are what the node said last, `ageMs` ago.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Node {
    pub name: String,
    pub zone: String,
    /// 16 hexadecimal digits.
    pub incarnation: Option<String>,
    pub is_member: bool,
    /// As in `driftkv status`: `serving`, `fencing`, `empty` and so on, or `no answer`, `opening`, `stuck`, `refused`.
    /// It is `asked` while the first answer is awaited.
    pub state: String,
    pub is_answering: bool,
    /// The age of its last answer. Null: it has never answered.
    pub age_ms: Option<u64>,
    /// Why it does not answer.
    pub error: Option<String>,
    pub version: Option<String>,
    pub boot: Option<u64>,
    pub keys: Option<u64>,
    pub disk: Option<Disk>,
    /// Null for a release before 0.4.0.
    pub store: Option<Store>,
    /// Copies of partitions that the layout gives it now.
    pub partitions: usize,
    pub duty: Option<Duty>,
    pub leads: bool,
    pub term: Option<u64>,
    /// How old the data of a follower may be.
    pub behind_ms: Option<u64>,
    /// The names of the peers that it does not reach.
    pub unreached: Vec<String>,
    /// The hints that it keeps for others.
    pub hints: Vec<Hints>,
    /// The kinds of the active faults of this node itself, such as `pause`.
    pub faults: Vec<&'static str>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub enum Duty {
    Draining,
    Leaving,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Disk {
    /// An estimate of its records.
    pub bytes_stored: Option<u64>,
    pub bytes_total: u64,
    pub bytes_free: u64,
    pub is_full: bool,
}

/// The log of a node. What was compacted, scrubbed and found counts from the start of its process.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Store {
    pub live_bytes: u64,
    pub garbage_bytes: u64,
    /// What compaction has copied to free `compactedSegments`.
    pub compacted_bytes: u64,
    pub compacted_segments: u64,
    pub scrubbed_bytes: u64,
    /// When the last pass of scrubbing ended, by the node's clock. Null: none has.
    pub last_scrub_ms: Option<u64>,
    /// Damaged records and other damaged places, whether they have healed or not.
    pub damage_found: u64,
    /// The keys that are damaged now.
    pub keys_damaged: u64,
    /// Those of them that cannot heal.
    pub keys_lost: u64,
    /// Old data in the folders `aside-1`, `aside-2` and so on.
    pub aside_bytes: u64,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Hints {
    /// The node that they wait for. Empty: the heirs of a former member.
    pub target: String,
    pub count: u64,
    pub bytes: u64,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Ring {
    pub version: u64,
    /// For each partition its owners, the first primary first, as indices into `nodes`.
    pub owners: Vec<Vec<usize>>,
    /// The partitions whose owners have held different data for a while. Writes on their way do not count.
    pub differing: Vec<u32>,
    /// The partitions that could not be compared, because an owner is silent or builds its hash tree, or because
    /// writes never pause.
    pub not_compared: Vec<u32>,
    /// The copies that move now.
    pub moves: Vec<Move>,
    /// The copies that move, or still have to.
    pub copies_left: u32,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Move {
    pub partition: u32,
    /// An index into `nodes`. Null: the source was lost.
    pub from: Option<usize>,
    pub to: usize,
    pub is_copied: bool,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Plan {
    pub id: String,
    /// All its faults in words.
    pub text: String,
    pub remaining_ms: u64,
    pub faults: Vec<PlannedFault>,
    pub command: String,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PlannedFault {
    /// As in a plan: `partition`, `delay`, `drop`, `pause`, `crash` and so on.
    pub kind: &'static str,
    pub text: String,
    /// The sides of a partition, by the names of their nodes. Empty for other faults.
    pub sides: Vec<Vec<String>>,
    /// The two ends of the links that any other fault of the network affects. Empty for other faults.
    pub ends: Vec<Vec<String>>,
    /// The nodes that a fault of nodes affects.
    pub nodes: Vec<String>,
}

/// Requests and errors count per second, at the nodes that answered. Null means that it was not observed.
/// A second without requests has no percentiles.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Point {
    pub at_ms: u64,
    pub requests: Option<f64>,
    pub errors: Option<f64>,
    pub p50_ms: Option<f64>,
    pub p99_ms: Option<f64>,
    pub hints: Option<u64>,
    pub differing: Option<usize>,
    /// The greatest lag of what goes to another region. It is missing if that was not observed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lag_out_ms: Option<u64>,
    /// The same for what comes from another region.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lag_in_ms: Option<u64>,
}

/// The time in which a fault plan was seen to be active.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Band {
    pub id: String,
    /// The kind of its first fault.
    pub kind: &'static str,
    pub text: String,
    pub from_ms: u64,
    /// Null while it lasts.
    pub to_ms: Option<u64>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Event {
    /// It grows by one with each event.
    pub id: u64,
    pub at_ms: u64,
    pub level: Level,
    pub text: String,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Load {
    pub is_running: bool,
    pub remaining_ms: u64,
    pub rate: u32,
    pub bucket: &'static str,
    /// Writes that were acknowledged.
    pub writes: u64,
    /// Reads that were answered, and began after a write of their key had been acknowledged.
    pub reads: u64,
    /// Those of them that missed such a write.
    pub stale_reads: u64,
    pub errors: u64,
    pub last_error: Option<String>,
    pub command: String,
}
