//! The settings of the bucket in runs with maps. Each node has its own, and gets others when it restarts, as if a
//! rollout never ended.

use driftkv_core::buckets::{Bucket, Buckets, Conflicts};
use driftkv_core::config::Mode;
use driftkv_core::effect::{Request, Write};
use driftkv_core::feature::Feature;
use driftkv_core::quota::Quota;
use rand::RngExt;

use super::World;

/// The bucket of nearly all keys, and the one that regions share.
pub const BUCKET: &str = "b";
/// The second bucket of the runs that make room.
pub const UNSHARED: &str = "u";

/// What differs in runs with maps.
#[derive(Clone, Copy, Debug)]
pub struct MapTuning {
    /// How long a key must be unchanged before it is reaped, if the run reaps.
    pub reap_after_ms: u64,
    /// How much a round must be able to remove from a key that lives.
    pub dead_writers_max: usize,
    /// The default time to live that some nodes give the bucket; 0 if none does.
    pub ttl_ms: u64,
    /// The same for all nodes and buckets.
    pub cluster_ttl_ms: u64,
    /// The smallest write quorum that a node gives the bucket.
    pub write_quorum_min: u32,
    /// How much the bucket may hold.
    pub quota: Quota,
    /// Whether the keys are Redis keys.
    pub serves_redis: bool,
    /// Whether the run has no faults. Every message then arrives once and in time, and all quorums are the usual ones.
    pub is_calm: bool,
}

/// What a request comes to under the settings of the node that it is sent to.
#[derive(Clone, Copy, Debug)]
pub struct Terms {
    /// How many replicas it reads.
    pub r: u32,
    /// How many it writes.
    pub w: u32,
    /// How long its values live; 0 is for ever.
    pub ttl_ms: u64,
    /// Whether the last write wins.
    pub is_timed: bool,
}

impl World {
    /// The settings with which a node starts next. In the scripts for maps, the last write wins everywhere.
    pub(super) fn choose_bucket(&mut self, node: usize) -> Bucket {
        let conflicts = self.clusters[self.cluster_of(node)].region.conflicts;
        let mut bucket = Bucket { name: BUCKET.to_owned(), conflicts, ..Bucket::default() };
        let Some(tuning) = self.tuning.maps else { return bucket };
        bucket.quota = tuning.quota;
        bucket.default_ttl_ms =
            [None, Some(0), Some(tuning.ttl_ms)][self.rng.random_range(0..3)].filter(|_| !self.tuning.is_scripted);
        if self.config(node).mode != Mode::Leaderless {
            return bucket;
        }
        if self.tuning.is_scripted || self.rng.random_range(0..4) > 0 {
            bucket.conflicts = Conflicts::LastWriteWins;
        }
        if !self.tuning.is_scripted && !tuning.is_calm && self.rng.random_range(0..2) == 0 {
            bucket.read_quorum = Some(self.rng.random_range(1..3));
            bucket.write_quorum = Some(self.rng.random_range(tuning.write_quorum_min..4));
        }
        bucket
    }

    pub(super) fn buckets(&self, node: usize) -> Buckets {
        let mut buckets = vec![self.machines[node].bucket.clone()];
        if let Some(keys_max) = self.tuning.regions.and_then(|tuning| tuning.keys_max) {
            buckets.push(Bucket { name: UNSHARED.to_owned(), ..Bucket::default() });
            buckets.iter_mut().for_each(|bucket| bucket.quota.keys_max = Some(keys_max));
        }
        Buckets::new(buckets, &self.config(node)).expect("valid settings")
    }

    /// The request comes first, then the bucket, then the cluster.
    pub fn terms(&self, node: usize, request: &Request) -> Terms {
        let bucket = &self.machines[node].bucket;
        let (r, w, ttl_ms, is_update) = match request {
            Request::Get(get) => (get.r, 0, None, false),
            Request::Put(put) => (put.r, put.w, put.ttl_ms, matches!(put.write, Write::Update(_))),
        };
        let of_cluster = self.tuning.maps.map_or(0, |tuning| tuning.cluster_ttl_ms);
        let knows_times =
            self.machines.iter().all(|machine| machine.level.is_none_or(|level| level >= Feature::Maps.level()));
        Terms {
            r: if r > 0 { r } else { bucket.read_quorum.unwrap_or(self.config(node).read_quorum) },
            w: if w > 0 { w } else { bucket.write_quorum.unwrap_or(self.config(node).write_quorum) },
            ttl_ms: ttl_ms.or(bucket.default_ttl_ms).unwrap_or(of_cluster),
            is_timed: bucket.conflicts == Conflicts::LastWriteWins && knows_times && !is_update,
        }
    }
}
