//! The parts of the requests and answers of operators that belong to one protocol each: backups, listings,
//! moves and reaping.

use bytes::Bytes;

use crate::base::id::{Incarnation, Key};
use crate::data::causality::{Payload, State};
use crate::data::map::{self, Entry};
use crate::data::redis;
use crate::data::winner;
use crate::placement::layout::Target;

/// A time in which a node deletes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupHold {
    /// The same on all members.
    pub id: u64,
    /// When it ends, in milliseconds since 1970.
    pub until_ms: u64,
}

/// Asks for the next keys of the ring.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct List {
    /// The first storage key that is wanted; empty at the start.
    pub from: Bytes,
    /// The primaries that must answer; 0 is the cluster's default.
    pub r: u32,
    /// Whether to read only the disk of this node, even if it does not serve.
    pub is_local: bool,
    /// What is wanted.
    pub filter: Filter,
}

/// What a listing wants. By default that is everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    /// The name of the only bucket; `None`: all buckets.
    pub bucket: Option<Bytes>,
    /// What the keys begin with.
    pub prefix: Bytes,
    /// Whether only the keys are wanted.
    pub omits_values: bool,
    /// Whether maps are left out.
    pub omits_maps: bool,
    /// Whether Redis keys are left out.
    pub omits_redis: bool,
    /// Whether all others are.
    pub only_redis: bool,
    /// Whether the caller looks up large keys itself, so that no step reads one whole.
    pub defers_large: bool,
}

impl Filter {
    /// Whether `key` is wanted.
    pub fn takes(&self, key: &Key) -> bool {
        key.key().starts_with(&self.prefix)
            && self.bucket.as_ref().is_none_or(|bucket| *bucket == key.bucket_name())
            && !(self.omits_maps && key.is_map())
            && if key.is_redis() { !self.omits_redis } else { !self.only_redis }
    }
}

/// The result of one step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// The wanted keys that have values and maps that have entries, in the order of the ring. What they hold is
    /// there unless the filter omits it.
    pub keys: Vec<(Key, Option<Shown>)>,
    /// Those of them that are large and were not read. They may show nothing.
    pub deferred: Vec<Key>,
    /// Where the next step begins; `None` at the end of the ring.
    pub next: Option<Bytes>,
}

/// What a read shows of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shown {
    /// The live siblings.
    Values(Vec<Payload>),
    /// The fields and counters of a map.
    Entries(Vec<Entry>),
    /// The value of a Redis key, if it exists.
    Redis(Option<redis::Value>),
}

impl Shown {
    /// What a read at `wall_ms` shows of the `state` of `key`. `is_leader_mode`: whether the cluster has a leader.
    pub fn of(key: &Key, state: &State, is_leader_mode: bool, wall_ms: u64) -> Shown {
        match (key.is_map(), is_leader_mode) {
            _ if key.is_redis() => Shown::Redis(redis::read(state, is_leader_mode, wall_ms).value),
            (false, false) => Shown::Values(state.live(wall_ms)),
            (false, true) => Shown::Values(winner::live(state, wall_ms)),
            (true, false) => Shown::Entries(map::entries(state, wall_ms)),
            (true, true) => Shown::Entries(map::led_entries(state, wall_ms)),
        }
    }

    /// Whether the key is missing for a read.
    pub fn is_empty(&self) -> bool {
        match self {
            Shown::Values(values) => values.is_empty(),
            Shown::Entries(entries) => entries.is_empty(),
            Shown::Redis(value) => value.is_none(),
        }
    }
}

/// How far partitions are from their goal, as one node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MoveStatus {
    /// The copies of partitions in the whole cluster that move, or still have to.
    pub slots_left: u32,
    /// The members that these wait for, and that this node cannot reach.
    pub blocked_by: Vec<Incarnation>,
    /// The partitions that this node has yet to copy under its layout.
    pub copying: u32,
    /// The partitions that it has yet to delete.
    pub sweeping: u32,
    /// What it has copied in this boot.
    pub bytes_copied: u64,
    /// An estimate of the size of its records.
    pub bytes_stored: u64,
}

/// Why a member grants nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blocker {
    /// This node cannot reach it.
    Down,
    /// It can be reached, but does not answer the questions of a round.
    Silent,
    /// It runs a release that does not reap.
    OldRelease,
    /// It holds its data for a backup.
    Hold,
}

/// What waits to be reaped on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReapStatus {
    /// Its keys that are deleted, have expired, or have many dead writers.
    pub keys_waiting: u64,
    /// Whether there may be more than the node counts in memory.
    pub has_more: bool,
    /// The members that block, each with the milliseconds for which this boot has seen that.
    pub blocked_by: Vec<(Incarnation, Blocker, u64)>,
    /// The regions that block the keys of their buckets.
    pub regions: Vec<RegionBlocker>,
    /// The records that this boot has removed.
    pub keys_removed: u64,
    /// The dead writers that it has dropped from keys that live.
    pub writers_dropped: u64,
}

/// A region that cannot agree to reap now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RegionBlocker {
    /// Its name.
    pub name: String,
    /// Whether it answers.
    pub is_reachable: bool,
    /// Some of its members that block there. If it answers and names none, it is catching up or does not say.
    pub members: Vec<String>,
    /// The keys that are due, and wait for it.
    pub keys: u64,
    /// For how long this boot has seen that.
    pub for_ms: u64,
}

/// What a node knows of the releases and clocks of the members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SurveyStatus {
    /// Their lowest protocol level; 0 if it is not known.
    pub level: u32,
    /// The level below which a node would destroy data of this cluster; 0 if there is none.
    pub level_needed: u32,
    /// The names of the members that are refused for that reason.
    pub refused: Vec<String>,
    /// How far the clock of each reachable member is at least ahead, or behind if negative.
    pub clock_offsets_ms: Vec<(String, i64)>,
}

/// A record that a node cannot read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DamagedKey {
    /// The first 64 bits of its position on the ring.
    pub position: u64,
    /// Its key, unless that is unreadable too.
    pub key: Option<Key>,
    /// Whether every other reader has answered, and no good copy is known.
    pub is_lost: bool,
    /// The readers that have not answered.
    pub waits_for: Vec<Incarnation>,
}

/// A bucket that evicts, as one node sees it. Sizes are estimates for the whole cluster, and counts begin with the process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct CacheStatus {
    pub bucket: String,
    pub target: Target,
    pub keys: u64,
    pub bytes: u64,
    /// The keys that this node has dropped.
    pub evicted: u64,
    /// The reads that this node has coordinated.
    pub hits: u64,
    pub misses: u64,
    /// How old the oldest keys can be; `None` before the first eviction.
    pub age_ms: Option<u64>,
    /// Why it may grow beyond its target, and what to do. It is usually empty.
    pub problem: String,
}
