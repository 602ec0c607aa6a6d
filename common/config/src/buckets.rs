//! The settings that buckets have of their own, and the rules for them that node, operator and command line share.
//! A request's own choice comes first, then its bucket's, then the cluster's.
//!
//! Invariant: a setting decides what a request writes, and never what a state means. So nodes need not agree on them.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::cluster::{ClusterConfig, Mode, TTL_MS_MAX};
use crate::quota::Quota;

/// The most buckets that can be declared. Any other bucket works too, with the cluster's settings.
pub const BUCKETS_MAX: usize = 256;
/// How a node begins the refusal of a cache's target that looks like a slip. Only a person may repeat such an order,
/// because it would pass as soon as the bucket happens to be empty.
pub const TARGET_REFUSED: &str = "this target is refused";

/// What becomes of concurrent puts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Conflicts {
    /// Reads show all of them.
    #[default]
    Siblings,
    /// Reads show the newest.
    LastWriteWins,
}

/// The settings of one bucket. `None` leaves a setting to the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bucket {
    /// The name that requests use.
    pub name: String,
    /// What becomes of concurrent puts.
    pub conflicts: Conflicts,
    /// How long a value lives whose request does not say; 0 is for ever.
    pub default_ttl_ms: Option<u64>,
    /// R.
    pub read_quorum: Option<u32>,
    /// W.
    pub write_quorum: Option<u32>,
    /// How much it may hold.
    pub quota: Quota,
}

/// The declared buckets of a cluster. Clones share them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Buckets(Arc<BTreeMap<Vec<u8>, Bucket>>);

/// One rule that a declaration breaks. Nothing was changed. Whoever wrote it should change it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("buckets[{index}].{field} {problem}")]
pub struct BucketError {
    /// The place of the bucket in the list.
    pub index: usize,
    /// The setting, as a manifest names it.
    pub field: &'static str,
    /// What is wrong with it.
    pub problem: BucketProblem,
}

/// What is wrong with a setting of a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)]
pub enum BucketProblem {
    #[error("is one too many; at most {BUCKETS_MAX} buckets can be declared, and others need no declaration")]
    TooMany,
    #[error("has {bytes} bytes; allowed is 1 to {bytes_max}")]
    NameLength { bytes: usize, bytes_max: u32 },
    #[error("is that of an earlier bucket; declare each bucket once")]
    Twice,
    #[error("is {value}; allowed is 1 to the replication factor, which is {replication_factor}")]
    Quorum { value: u32, replication_factor: u32 },
    #[error("is too long; allowed is at most a hundred years")]
    TtlTooLong,
    #[error("is 0; allowed is 1 or more, and without it there is no limit")]
    QuotaZero,
    #[error(
        "has no meaning with a leader, which orders all writes; a bucket then has only a default time to live and a quota"
    )]
    WithLeader,
}

impl Buckets {
    /// Errors: all rules that the declarations break, in their order.
    pub fn new(declared: Vec<Bucket>, cluster: &ClusterConfig) -> Result<Buckets, Vec<BucketError>> {
        let (mut by_name, mut errors) = (BTreeMap::new(), Vec::new());
        for (index, bucket) in declared.into_iter().enumerate() {
            let mut problems = bucket.problems(cluster);
            problems.extend((index == BUCKETS_MAX).then_some(("name", BucketProblem::TooMany)));
            if by_name.insert(bucket.name.clone().into_bytes(), bucket).is_some() {
                problems.push(("name", BucketProblem::Twice));
            }
            errors.extend(problems.into_iter().map(|(field, problem)| BucketError { index, field, problem }));
        }
        if errors.is_empty() { Ok(Buckets(Arc::new(by_name))) } else { Err(errors) }
    }

    /// The bucket of this name, if it is declared.
    pub fn get(&self, name: &[u8]) -> Option<&Bucket> {
        self.0.get(name)
    }

    /// All of them, in the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = &Bucket> {
        self.0.values()
    }
}

impl Bucket {
    fn problems(&self, cluster: &ClusterConfig) -> Vec<(&'static str, BucketProblem)> {
        let (bytes, bytes_max) = (self.name.len(), cluster.limits.key_bytes_max);
        let (is_leader_mode, replication_factor) = (cluster.mode != Mode::Leaderless, cluster.replication_factor);
        let mut problems = Vec::new();
        if !(1..=bytes_max as usize).contains(&bytes) {
            problems.push(("name", BucketProblem::NameLength { bytes, bytes_max }));
        }
        if is_leader_mode && self.conflicts == Conflicts::LastWriteWins {
            problems.push(("conflicts", BucketProblem::WithLeader));
        }
        if self.default_ttl_ms.is_some_and(|ttl_ms| ttl_ms > TTL_MS_MAX) {
            problems.push(("defaultTtl", BucketProblem::TtlTooLong));
        }
        for (field, limit) in [("maxKeys", self.quota.keys_max), ("maxBytes", self.quota.bytes_max)] {
            problems.extend((limit == Some(0)).then_some((field, BucketProblem::QuotaZero)));
        }
        for (field, quorum) in [("readQuorum", self.read_quorum), ("writeQuorum", self.write_quorum)] {
            match quorum {
                Some(_) if is_leader_mode => problems.push((field, BucketProblem::WithLeader)),
                Some(value) if !(1..=replication_factor).contains(&value) => {
                    problems.push((field, BucketProblem::Quorum { value, replication_factor }));
                }
                _ => {}
            }
        }
        problems
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(name: &str) -> Bucket {
        Bucket { name: name.to_owned(), ..Bucket::default() }
    }

    fn problems(declared: Vec<Bucket>, mode: Mode) -> Vec<String> {
        let errors = Buckets::new(declared, &ClusterConfig { mode, ..ClusterConfig::default() }).err();
        errors.unwrap_or_default().iter().map(ToString::to_string).collect()
    }

    #[test]
    fn each_problem_names_its_bucket_and_its_field() {
        let declared = vec![named("a"), Bucket { read_quorum: Some(4), ..named("b") }, named("a"), named("")];
        assert_eq!(
            problems(declared, Mode::Leaderless),
            [
                "buckets[1].readQuorum is 4; allowed is 1 to the replication factor, which is 3",
                "buckets[2].name is that of an earlier bucket; declare each bucket once",
                "buckets[3].name has 0 bytes; allowed is 1 to 1024",
            ]
        );
    }

    #[test]
    fn the_limit_itself_is_allowed() {
        let count =
            |count: usize| problems((0..count).map(|n| named(&n.to_string())).collect(), Mode::Leaderless).len();
        assert_eq!([BUCKETS_MAX, BUCKETS_MAX + 1, 1_000].map(count), [0, 1, 1]);
    }

    #[test]
    fn with_a_leader_a_bucket_has_only_a_time_to_live() {
        let lasting = Bucket { default_ttl_ms: Some(1), ..named("a") };
        assert!(problems(vec![lasting.clone()], Mode::Leader).is_empty());
        let all =
            Bucket { conflicts: Conflicts::LastWriteWins, read_quorum: Some(1), write_quorum: Some(1), ..lasting };
        assert_eq!([Mode::Leader, Mode::Leaderless].map(|mode| problems(vec![all.clone()], mode).len()), [3, 0]);
    }
}
