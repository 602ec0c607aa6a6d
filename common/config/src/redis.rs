//! The databases of the Redis API, and the rules for them that node, operator and command line share.
//!
//! Invariant: nothing that can be inexact is allowed by default, because libraries hide the errors of a wrong guess.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use crate::cluster::{ClusterConfig, TTL_MS_MAX};

/// The highest number of a database.
pub const NUMBER_MAX: u32 = 255;

/// A kind of command that cannot always be exact. It is refused unless its database allows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Allowance {
    /// Increments. During faults, their replies can repeat.
    Counters,
    /// Writes with a condition, or that return the old value. During faults, two callers can win.
    Conditions,
    /// Lua scripts, which have both risks.
    Scripts,
    /// Writes of several keys. Each key is atomic, but the whole is not.
    ManyKeys,
    /// Counters, conditions and scripts in a database that is shared with other regions. Each region decides alone, so
    /// both can give out the same number or the same lock.
    PerRegion,
}

/// One database that `SELECT` can choose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Database {
    /// What `SELECT` and URLs call it.
    pub number: u32,
    /// The bucket that holds its keys, and gives it quorums, rights and a quota.
    pub bucket: String,
    /// What it allows besides the commands that are always served.
    pub allow: BTreeSet<Allowance>,
    /// How long a new key lives that gets no expiry from its command.
    pub default_expiry_ms: Option<u64>,
}

/// The declared databases of a cluster. Without any, nodes do not listen for Redis clients. Clones share them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Databases(Arc<BTreeMap<u32, Database>>);

/// One rule that a declaration breaks. Nothing was changed. Whoever wrote it should change it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("redis.databases[{index}].{field} {problem}")]
pub struct DatabaseError {
    /// The place of the database in the list.
    pub index: usize,
    /// The setting, as a manifest names it.
    pub field: &'static str,
    /// What is wrong with it.
    pub problem: DatabaseProblem,
}

/// What is wrong with a setting of a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)]
pub enum DatabaseProblem {
    #[error("is {0}; allowed is 0 to {NUMBER_MAX}")]
    Number(u32),
    #[error("has {bytes} bytes; allowed is 1 to {bytes_max}")]
    BucketLength { bytes: usize, bytes_max: u32 },
    #[error("is that of an earlier database; each database needs a number and a bucket of its own")]
    Twice,
    #[error("must be above 0 and at most a hundred years; without it, keys do not expire")]
    Expiry,
}

/// A word that names no allowance.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is no allowance; there are Counters, Conditions, Scripts, ManyKeys and PerRegion")]
pub struct UnknownAllowance(pub String);

impl Allowance {
    /// All of them.
    pub const ALL: [Allowance; 5] =
        [Allowance::Counters, Allowance::Conditions, Allowance::Scripts, Allowance::ManyKeys, Allowance::PerRegion];

    /// Its name in manifests, flags, errors and metrics.
    pub fn name(self) -> &'static str {
        match self {
            Allowance::Counters => "Counters",
            Allowance::Conditions => "Conditions",
            Allowance::Scripts => "Scripts",
            Allowance::ManyKeys => "ManyKeys",
            Allowance::PerRegion => "PerRegion",
        }
    }

    /// Whether the replies of these commands depend on the order of all writes of their key.
    pub fn depends_on_order(self) -> bool {
        matches!(self, Allowance::Counters | Allowance::Conditions | Allowance::Scripts)
    }

    /// Whether a leader makes these commands exact, so that they need no allowance.
    pub fn is_given_by_leader(self) -> bool {
        matches!(self, Allowance::Counters | Allowance::Conditions)
    }
}

impl fmt::Display for Allowance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Allowance {
    type Err = UnknownAllowance;

    /// It may also be spelt as flags are, as in `many-keys`.
    fn from_str(word: &str) -> Result<Allowance, UnknownAllowance> {
        let is_it = |allowance: &Allowance| allowance.name().eq_ignore_ascii_case(&word.replace('-', ""));
        Allowance::ALL.into_iter().find(is_it).ok_or_else(|| UnknownAllowance(word.to_owned()))
    }
}

impl Databases {
    /// Errors: all rules that the declarations break, in their order.
    pub fn new(declared: Vec<Database>, cluster: &ClusterConfig) -> Result<Databases, Vec<DatabaseError>> {
        let (mut by_number, mut buckets, mut errors) = (BTreeMap::new(), BTreeSet::new(), Vec::new());
        for (index, database) in declared.into_iter().enumerate() {
            let (number, bytes, bytes_max) = (database.number, database.bucket.len(), cluster.limits.key_bytes_max);
            let length = DatabaseProblem::BucketLength { bytes, bytes_max };
            let rules = [
                (number > NUMBER_MAX, "number", DatabaseProblem::Number(number)),
                (!(1..=bytes_max as usize).contains(&bytes), "bucket", length),
                (!buckets.insert(database.bucket.clone()), "bucket", DatabaseProblem::Twice),
                (
                    database.default_expiry_ms.is_some_and(|ms| !(1..=TTL_MS_MAX).contains(&ms)),
                    "defaultExpiry",
                    DatabaseProblem::Expiry,
                ),
                (by_number.insert(number, database).is_some(), "number", DatabaseProblem::Twice),
            ];
            let broken = rules.into_iter().filter(|(is_broken, ..)| *is_broken);
            errors.extend(broken.map(|(_, field, problem)| DatabaseError { index, field, problem }));
        }
        if errors.is_empty() { Ok(Databases(Arc::new(by_number))) } else { Err(errors) }
    }

    /// The database of this number, if it is declared.
    pub fn get(&self, number: u32) -> Option<&Database> {
        self.0.get(&number)
    }

    /// All of them, in the order of their numbers.
    pub fn iter(&self) -> impl Iterator<Item = &Database> {
        self.0.values()
    }

    /// Whether the cluster does without the Redis API.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_broken_rule_is_reported_with_its_place() {
        let database = |number, bucket: &str| Database {
            number,
            bucket: bucket.to_owned(),
            allow: BTreeSet::new(),
            default_expiry_ms: None,
        };
        let declared = vec![database(0, "a"), database(0, "b"), database(256, "a"), database(2, "")];
        let errors = Databases::new(declared, &ClusterConfig::default()).err().unwrap_or_default();
        let places: Vec<_> = errors.iter().map(|error| (error.index, error.field)).collect();
        assert_eq!(places, [(1, "number"), (2, "number"), (2, "bucket"), (3, "bucket")]);
    }

    #[test]
    fn allowances_are_read_in_the_spelling_of_manifests_and_of_flags() {
        assert_eq!(["ManyKeys", "many-keys"].map(str::parse), [Ok(Allowance::ManyKeys), Ok(Allowance::ManyKeys)]);
        assert!("Lists".parse::<Allowance>().is_err());
    }
}
