//! The settings of a cluster, and the rules for them that node, operator and command line share.
//! Quorums follow Dynamo (SOSP 2007) 4.5: N replicas of a key, R answers to a get, W commits for a
//! put.
//!
//! Invariant: a configuration that `validate` accepts limits every message and all memory. R + W >
//! N is no rule but a choice.
//! Not here: how a manifest is written (`operator/src/manifest.rs`).

/// The largest N. More replicas of a key make every put dearer and help nobody.
pub const REPLICATION_FACTOR_MAX: u32 = 7;
/// The most nodes in a cluster.
pub const REPLICAS_MAX: u32 = 1024;
/// The most partitions: the top 16 bits of the ring position.
pub const PARTITIONS_MAX: u32 = 65_536;
/// The largest `key_bytes_max`. With it, bucket, key and what is put before them stay below the
/// 65,535 bytes that a key of the store may have.
pub const KEY_BYTES_CEILING: u32 = 30 << 10;
/// The largest `value_bytes_max`.
pub const VALUE_BYTES_CEILING: u32 = 16 << 20;
/// The most names that a user can allow.
pub const NAMES_CEILING: u32 = 250_000;
/// The largest `names_max`. Each write of a key that cannot become large sends and writes all of it.
const SMALL_NAMES_CEILING: u32 = 10_000;
/// The largest `state_bytes_max`. Such a state still fits into one message when it must travel whole.
pub const LARGE_STATE_BYTES_CEILING: u32 = 48 << 20;
/// The longest time to live: a hundred years.
pub const TTL_MS_MAX: u64 = 36_500 * 86_400_000;
/// The largest `hint_bytes_max`: 1 PiB.
pub const HINT_BYTES_CEILING: u64 = 1 << 50;
/// The most bytes of a volume that a node may be told to keep free: 1 PiB.
pub const DISK_BYTES_RESERVED_CEILING: u64 = 1 << 50;
/// The most bytes that the siblings of one key may add up to. A replica holds a whole state in
/// memory to merge it.
pub const STATE_BYTES_CEILING: u64 = 1 << 30;

/// How large a key, a value, a map, the siblings of a key and the hints for a node may grow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The longest key and the longest bucket name, in bytes.
    pub key_bytes_max: u32,
    /// The longest value, in bytes.
    pub value_bytes_max: u32,
    /// The most siblings of a key. A put that would add one more is refused.
    pub siblings_max: u32,
    /// The most bytes of hints that one node keeps for another.
    pub hint_bytes_max: u64,
    /// The most names of a map or a Redis key that cannot become large. A write that would add one more is refused.
    pub names_max: u32,
    /// The same for one that can. A user sets both at once.
    pub members_max: u32,
    /// The most bytes that the state of such a key takes.
    pub state_bytes_max: u32,
}

impl Limits {
    /// These limits with the `names_max` that a user has set, if any.
    pub fn with_names_max(self, names_max: Option<u32>) -> Limits {
        names_max.map_or(self, |max| Limits { names_max: max.min(SMALL_NAMES_CEILING), members_max: max, ..self })
    }

    /// The `names_max` that a user has set, if any.
    pub fn given_names_max(self) -> Option<u32> {
        let usual = Limits::default();
        ((self.names_max, self.members_max) != (usual.names_max, usual.members_max)).then_some(self.members_max)
    }

    /// How far an import may let a key grow. An export can exceed the limits, because each side of a cut may have
    /// reached them.
    pub fn for_imports(self) -> Limits {
        const FACTOR: u32 = 8;
        let values_max = (STATE_BYTES_CEILING / u64::from(self.value_bytes_max.max(1))) as u32;
        Limits {
            siblings_max: self.siblings_max.saturating_mul(FACTOR).min(values_max),
            names_max: self.names_max.saturating_mul(FACTOR),
            members_max: self.members_max.saturating_mul(FACTOR),
            state_bytes_max: self.state_bytes_max.saturating_add(self.state_bytes_max / 4),
            value_bytes_max: self.value_bytes_max.saturating_mul(FACTOR.min(values_max)),
            ..self
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            key_bytes_max: 1024,
            value_bytes_max: 1 << 20,
            siblings_max: 100,
            hint_bytes_max: 256 << 20,
            names_max: 1_000,
            members_max: NAMES_CEILING,
            state_bytes_max: LARGE_STATE_BYTES_CEILING,
        }
    }
}

/// Who orders the writes of a cluster. It is fixed for the cluster's life.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mode {
    /// Nobody. Any node takes a write, and concurrent writes become siblings.
    #[default]
    Leaderless,
    /// A leader, which a majority of the nodes has chosen.
    Leader,
    /// A leader that nobody has voted for, so that a partition of the network makes two of them. This is
    /// for experiments only.
    UnsafeLeader,
}

impl Mode {
    /// The word for people and for flags.
    pub fn name(self) -> &'static str {
        match self {
            Mode::Leaderless => "leaderless",
            Mode::Leader => "leader",
            Mode::UnsafeLeader => "unsafe-leader",
        }
    }
}

/// The settings of one cluster. `mode`, `partitions` and `replication_factor` are fixed for its life.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterConfig {
    /// Who orders the writes.
    pub mode: Mode,
    /// The number of nodes.
    pub replicas: u32,
    /// Q, the number of partitions of the ring: a power of two.
    pub partitions: u32,
    /// N, the number of owners of each key.
    pub replication_factor: u32,
    /// R, the number of answers that a get waits for, unless it asks for another.
    pub read_quorum: u32,
    /// W, the number of replicas that must have a put on disk, unless it asks for another.
    pub write_quorum: u32,
    /// Whether fallbacks may count towards a quorum.
    pub sloppy: bool,
    /// Limits on sizes.
    pub limits: Limits,
}

impl Default for ClusterConfig {
    fn default() -> Self {
        ClusterConfig {
            mode: Mode::Leaderless,
            replicas: 3,
            partitions: 256,
            replication_factor: 3,
            read_quorum: 2,
            write_quorum: 2,
            sloppy: true,
            limits: Limits::default(),
        }
    }
}

/// A setting that has a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs)]
pub enum Field {
    Replicas,
    Partitions,
    ReplicationFactor,
    ReadQuorum,
    WriteQuorum,
    KeyBytesMax,
    ValueBytesMax,
    SiblingsMax,
    HintBytesMax,
    NamesMax,
    StateBytesMax,
}

impl Field {
    /// The name of the setting in code.
    pub fn name(self) -> &'static str {
        match self {
            Field::Replicas => "replicas",
            Field::Partitions => "partitions",
            Field::ReplicationFactor => "replication_factor",
            Field::ReadQuorum => "read_quorum",
            Field::WriteQuorum => "write_quorum",
            Field::KeyBytesMax => "limits.key_bytes_max",
            Field::ValueBytesMax => "limits.value_bytes_max",
            Field::SiblingsMax => "limits.siblings_max",
            Field::HintBytesMax => "limits.hint_bytes_max",
            Field::NamesMax => "limits.names_max",
            Field::StateBytesMax => "limits.state_bytes_max",
        }
    }

    /// The name of the setting in a manifest.
    pub fn manifest_name(self) -> &'static str {
        match self {
            Field::Replicas => "replicas",
            Field::Partitions => "partitions",
            Field::ReplicationFactor => "replicationFactor",
            Field::ReadQuorum => "readQuorum",
            Field::WriteQuorum => "writeQuorum",
            Field::KeyBytesMax => "limits.keyBytesMax",
            Field::ValueBytesMax => "limits.valueBytesMax",
            Field::SiblingsMax => "limits.siblingsMax",
            Field::HintBytesMax => "limits.hintBytesMax",
            Field::NamesMax => "limits.namesMax",
            Field::StateBytesMax => "limits.stateBytesMax",
        }
    }
}

/// One rule that a configuration breaks. Nothing was changed. Whoever wrote the configuration
/// should change it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigError {
    /// The value is below `min` or above `max`.
    OutOfRange {
        /// The setting.
        field: Field,
        /// Its value.
        value: u64,
        /// The smallest value allowed.
        min: u64,
        /// The largest value allowed.
        max: u64,
    },
    /// The value must be 1, 2, 4, 8 …
    NotPowerOfTwo {
        /// The setting.
        field: Field,
        /// Its value.
        value: u64,
    },
    /// The value must not exceed that of another setting.
    Exceeds {
        /// The setting.
        field: Field,
        /// Its value.
        value: u64,
        /// The setting that limits it.
        bound: Field,
        /// The value of that setting.
        bound_value: u64,
    },
    /// A cluster with a leader has nodes that do not own every key.
    NotAllOwners {
        /// The number of nodes.
        replicas: u64,
        /// N, the number of owners of each key.
        replication_factor: u64,
    },
    /// All siblings of one key together could outgrow memory.
    StateTooLarge {
        /// How many siblings are allowed.
        siblings_max: u64,
        /// How many bytes each may have.
        value_bytes_max: u64,
        /// The most that the product of the two may be.
        bytes_max: u64,
    },
}

impl ConfigError {
    /// The setting to change.
    pub fn field(&self) -> Field {
        match *self {
            ConfigError::OutOfRange { field, .. }
            | ConfigError::NotPowerOfTwo { field, .. }
            | ConfigError::Exceeds { field, .. } => field,
            ConfigError::NotAllOwners { .. } => Field::ReplicationFactor,
            ConfigError::StateTooLarge { .. } => Field::SiblingsMax,
        }
    }

    /// The whole sentence. `name` spells the settings: [`Field::name`] or [`Field::manifest_name`].
    pub fn describe(&self, name: fn(Field) -> &'static str) -> String {
        match *self {
            ConfigError::OutOfRange { field, value, min, max } => {
                format!("{} is {value}; allowed is {min} to {max}", name(field))
            }
            ConfigError::NotPowerOfTwo { field, value } => {
                format!("{} is {value}; allowed is a power of two (1, 2, 4, …, {PARTITIONS_MAX})", name(field))
            }
            ConfigError::Exceeds { field, value, bound, bound_value } => {
                format!("{} is {value}; allowed is at most {}, which is {bound_value}", name(field), name(bound))
            }
            ConfigError::NotAllOwners { replicas, replication_factor } => format!(
                "{} is {replication_factor}; with a leader, it must be as many as {}, which is {replicas}",
                name(Field::ReplicationFactor),
                name(Field::Replicas),
            ),
            ConfigError::StateTooLarge { siblings_max, value_bytes_max, bytes_max } => format!(
                "{} is {siblings_max} and {} is {value_bytes_max}: one key could grow to {} bytes; allowed is {bytes_max}",
                name(Field::SiblingsMax),
                name(Field::ValueBytesMax),
                siblings_max.saturating_mul(value_bytes_max),
            ),
        }
    }
}

impl std::fmt::Display for ConfigError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.describe(Field::name))
    }
}

impl std::error::Error for ConfigError {}

impl ClusterConfig {
    /// Checks every rule.
    /// Errors: all rules that are broken, in the order of the fields.
    pub fn validate(&self) -> Result<(), Vec<ConfigError>> {
        let mut errors = Vec::new();
        self.check_ranges(&mut errors);
        self.check_relations(&mut errors);
        errors.sort_by_key(ConfigError::field);
        if errors.is_empty() { Ok(()) } else { Err(errors) }
    }

    /// N, and how many nodes a read and a write need. A leader asks a majority, whatever R and W say.
    pub fn quorums(&self) -> [u32; 3] {
        let n = self.replication_factor;
        match self.mode {
            Mode::Leaderless => [n, self.read_quorum, self.write_quorum],
            Mode::Leader => [n, n / 2 + 1, n / 2 + 1],
            Mode::UnsafeLeader => [n, 1, 1],
        }
    }

    fn check_ranges(&self, errors: &mut Vec<ConfigError>) {
        let limits = &self.limits;
        let ranges = [
            (Field::Replicas, self.replicas.into(), REPLICAS_MAX.into()),
            (Field::Partitions, self.partitions.into(), PARTITIONS_MAX.into()),
            (Field::ReplicationFactor, self.replication_factor.into(), REPLICATION_FACTOR_MAX.into()),
            (Field::ReadQuorum, self.read_quorum.into(), REPLICATION_FACTOR_MAX.into()),
            (Field::WriteQuorum, self.write_quorum.into(), REPLICATION_FACTOR_MAX.into()),
            (Field::KeyBytesMax, limits.key_bytes_max.into(), KEY_BYTES_CEILING.into()),
            (Field::ValueBytesMax, limits.value_bytes_max.into(), VALUE_BYTES_CEILING.into()),
            (Field::SiblingsMax, limits.siblings_max.into(), u32::MAX.into()),
            (Field::HintBytesMax, limits.hint_bytes_max, HINT_BYTES_CEILING),
            (Field::NamesMax, limits.members_max.into(), NAMES_CEILING.into()),
            (Field::StateBytesMax, limits.state_bytes_max.into(), LARGE_STATE_BYTES_CEILING.into()),
        ];
        for (field, value, max) in ranges {
            if !(1..=max).contains(&value) {
                errors.push(ConfigError::OutOfRange { field, value, min: 1, max });
            }
        }
        if self.partitions > 0 && !self.partitions.is_power_of_two() {
            errors.push(ConfigError::NotPowerOfTwo { field: Field::Partitions, value: self.partitions.into() });
        }
    }

    fn check_relations(&self, errors: &mut Vec<ConfigError>) {
        let factor = (Field::ReplicationFactor, self.replication_factor);
        for ((field, value), (bound, bound_value)) in [
            (factor, (Field::Replicas, self.replicas)),
            ((Field::ReadQuorum, self.read_quorum), factor),
            ((Field::WriteQuorum, self.write_quorum), factor),
        ] {
            // A value that is out of range needs no second error.
            let is_reported = errors.iter().any(|error| error.field() == field);
            if value > bound_value && !is_reported {
                let (value, bound_value) = (value.into(), bound_value.into());
                errors.push(ConfigError::Exceeds { field, value, bound, bound_value });
            }
        }
        let is_reported = errors.iter().any(|error| error.field() == Field::ReplicationFactor);
        if self.mode != Mode::Leaderless && self.replicas != self.replication_factor && !is_reported {
            let (replicas, replication_factor) = (self.replicas.into(), self.replication_factor.into());
            errors.push(ConfigError::NotAllOwners { replicas, replication_factor });
        }
        let siblings_max = u64::from(self.limits.siblings_max);
        let value_bytes_max = u64::from(self.limits.value_bytes_max);
        if siblings_max.saturating_mul(value_bytes_max) > STATE_BYTES_CEILING {
            let bytes_max = STATE_BYTES_CEILING;
            errors.push(ConfigError::StateTooLarge { siblings_max, value_bytes_max, bytes_max });
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]
    use super::{ClusterConfig, ConfigError, Field, Limits, Mode};

    fn problems(change: impl FnOnce(&mut ClusterConfig)) -> Vec<String> {
        let mut config = ClusterConfig { replicas: 5, ..ClusterConfig::default() };
        change(&mut config);
        config.validate().err().unwrap_or_default().iter().map(ToString::to_string).collect()
    }

    #[test]
    fn the_default_is_valid() {
        assert_eq!(ClusterConfig::default().validate(), Ok(()));
    }

    #[test]
    fn every_bound_itself_is_allowed() {
        assert!(problems(|c| c.partitions = 65_536).is_empty());
        assert!(problems(|c| c.partitions = 1).is_empty());
        assert!(problems(|c| c.replicas = 1024).is_empty());
        assert!(problems(|c| c.limits.value_bytes_max = 10 << 20).is_empty());
        let single = ClusterConfig {
            replicas: 1,
            replication_factor: 1,
            read_quorum: 1,
            write_quorum: 1,
            ..ClusterConfig::default()
        };
        assert_eq!(single.validate(), Ok(()));
    }

    #[test]
    fn a_quorum_larger_than_the_replication_factor_names_both() {
        assert_eq!(
            problems(|c| c.read_quorum = 4),
            ["read_quorum is 4; allowed is at most replication_factor, which is 3"]
        );
        assert_eq!(
            problems(|c| c.replication_factor = 6),
            ["replication_factor is 6; allowed is at most replicas, which is 5"]
        );
    }

    #[test]
    fn with_a_leader_every_node_owns_every_key() {
        assert_eq!(
            problems(|c| c.mode = Mode::Leader),
            ["replication_factor is 3; with a leader, it must be as many as replicas, which is 5"]
        );
        assert!(problems(|c| (c.mode, c.replication_factor) = (Mode::Leader, 5)).is_empty());
    }

    #[test]
    fn all_problems_are_listed_at_once_in_field_order() {
        let all = problems(|c| {
            c.partitions = 100;
            c.write_quorum = 0;
            c.limits = Limits {
                key_bytes_max: 30_721,
                value_bytes_max: 17 << 20,
                siblings_max: 0,
                hint_bytes_max: 0,
                names_max: 0,
                members_max: 0,
                ..Limits::default()
            };
        });
        assert_eq!(all.len(), 7, "{all:?}");
        assert_eq!(all[0], "partitions is 100; allowed is a power of two (1, 2, 4, …, 65536)");
        assert_eq!(all[1], "write_quorum is 0; allowed is 1 to 7");
        assert_eq!(all[3], "limits.value_bytes_max is 17825792; allowed is 1 to 16777216");
    }

    #[test]
    fn siblings_of_one_key_must_fit_in_a_gibibyte() {
        let all = problems(|c| c.limits.value_bytes_max = 16 << 20);
        assert_eq!(all.len(), 1);
        assert!(all[0].contains("1677721600 bytes; allowed is 1073741824"), "{}", all[0]);
    }

    #[test]
    fn a_problem_can_be_reported_in_the_names_of_a_manifest() {
        let error = ConfigError::OutOfRange { field: Field::KeyBytesMax, value: 0, min: 1, max: 9 };
        assert_eq!(error.describe(Field::manifest_name), "limits.keyBytesMax is 0; allowed is 1 to 9");
    }
}
