//! How much a bucket or a user may store.
//! Not here: counting and refusing (`node/core/src/serve/quotas.rs`).

/// The limits for the whole cluster, in which each key counts once. `None` is no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quota {
    /// The keys and maps that have a value.
    pub keys_max: Option<u64>,
    /// The size of their records.
    pub bytes_max: Option<u64>,
}

/// The quota of one user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserQuota {
    /// The name that its puts carry.
    pub name: String,
    /// The buckets that count. Each is a name, or the beginning of names followed by `*`.
    pub patterns: Vec<String>,
    /// The limits for all of them together.
    pub quota: Quota,
}

/// How much of a quota is used, if the rest of the ring is like the partitions of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct QuotaUsage {
    pub name: String,
    /// Whether it is a user's. Otherwise it is a bucket's.
    pub is_user: bool,
    pub quota: Quota,
    pub keys: u64,
    pub bytes: u64,
}
