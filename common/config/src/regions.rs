//! What a cluster declares about the regions with which it shares buckets, and the rules for that which node, operator
//! and command line share. See `docs/regions.md`.
//!
//! Invariant: a declaration ends no sharing that has begun. Only giving a region up does.

use std::collections::{BTreeMap, BTreeSet};

use crate::buckets::BUCKETS_MAX;
use crate::cluster::{ClusterConfig, Mode};
use crate::redis::{Allowance, Databases};

/// The most regions that share one bucket, including this one.
pub const SHARERS_MAX: usize = 5;
/// The most other regions of a cluster.
pub const REGIONS_MAX: usize = 16;
/// The longest name of a region.
pub const NAME_BYTES_MAX: usize = 32;
/// The longest address.
pub const ADDRESS_BYTES_MAX: usize = 255;

/// The name of this region, the other regions, and what it shares with them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Declaration {
    /// What the other regions call this one.
    pub name: String,
    /// The `host:port` of each other region, which leads to the client port of any of its nodes.
    pub addresses: BTreeMap<String, String>,
    /// The other regions of each shared bucket.
    pub buckets: BTreeMap<String, BTreeSet<String>>,
}

/// A rule that a declaration breaks. Nothing was changed. Whoever wrote it should change it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)]
pub enum RegionError {
    #[error("a cluster with a leader cannot share buckets with other regions")]
    WithLeader,
    #[error(
        "{0:?} is no name of a region; it needs 1 to {NAME_BYTES_MAX} small letters, digits and hyphens, with no hyphen at either end"
    )]
    Name(String),
    #[error("{0} is the name of this region; list only the other regions")]
    Itself(String),
    #[error("the address {address:?} of the region {region} is not host:port")]
    Address { region: String, address: String },
    #[error("there are {0} other regions; allowed are at most {REGIONS_MAX}")]
    TooManyRegions(usize),
    #[error("{0} buckets are shared; allowed are at most {BUCKETS_MAX}")]
    TooManyBuckets(usize),
    #[error("the name of a shared bucket has {bytes} bytes; allowed is 1 to {bytes_max}")]
    BucketName { bytes: usize, bytes_max: u32 },
    #[error("the bucket {bucket} names the region {region}, which has no address; declare that region too")]
    Undeclared { bucket: String, region: String },
    #[error("the bucket {0} would be shared by more than {SHARERS_MAX} regions")]
    TooManySharers(String),
    #[error(
        "the Redis database {number} allows {allowance}, which is exact in one region at most, and its bucket {bucket} is shared. Add PerRegion to what it allows, and keep locks in a database that is not shared"
    )]
    NeedsPerRegion { number: u32, bucket: String, allowance: Allowance },
}

impl Declaration {
    /// Errors: the first rule that it breaks.
    pub fn check(&self, cluster: &ClusterConfig) -> Result<(), RegionError> {
        if cluster.mode != Mode::Leaderless {
            return Err(RegionError::WithLeader);
        }
        check_name(&self.name)?;
        self.addresses.iter().try_for_each(|(region, address)| self.check_region(region, address))?;
        if self.addresses.len() > REGIONS_MAX {
            return Err(RegionError::TooManyRegions(self.addresses.len()));
        }
        if self.buckets.len() > BUCKETS_MAX {
            return Err(RegionError::TooManyBuckets(self.buckets.len()));
        }
        let bytes_max = cluster.limits.key_bytes_max;
        self.buckets.iter().try_for_each(|(bucket, regions)| self.check_bucket(bucket, regions, bytes_max))
    }

    /// Errors: a shared database allows commands that could be taken for exact in all regions.
    pub fn check_databases(&self, databases: &Databases) -> Result<(), RegionError> {
        let is_shared = |bucket: &String| self.buckets.get(bucket).is_some_and(|regions| !regions.is_empty());
        for database in databases.iter().filter(|database| is_shared(&database.bucket)) {
            let inexact = database.allow.iter().copied().find(|allowance| allowance.depends_on_order());
            if let Some(allowance) = inexact.filter(|_| !database.allow.contains(&Allowance::PerRegion)) {
                let (number, bucket) = (database.number, database.bucket.clone());
                return Err(RegionError::NeedsPerRegion { number, bucket, allowance });
            }
        }
        Ok(())
    }

    fn check_region(&self, region: &str, address: &str) -> Result<(), RegionError> {
        check_name(region)?;
        if region == self.name {
            return Err(RegionError::Itself(region.to_owned()));
        }
        if !is_address(address) {
            return Err(RegionError::Address { region: region.to_owned(), address: address.to_owned() });
        }
        Ok(())
    }

    fn check_bucket(&self, bucket: &str, regions: &BTreeSet<String>, bytes_max: u32) -> Result<(), RegionError> {
        if !(1..=bytes_max as usize).contains(&bucket.len()) {
            return Err(RegionError::BucketName { bytes: bucket.len(), bytes_max });
        }
        if regions.contains(&self.name) {
            return Err(RegionError::Itself(self.name.clone()));
        }
        if let Some(region) = regions.iter().find(|region| !self.addresses.contains_key(*region)) {
            return Err(RegionError::Undeclared { bucket: bucket.to_owned(), region: region.clone() });
        }
        if regions.len() >= SHARERS_MAX { Err(RegionError::TooManySharers(bucket.to_owned())) } else { Ok(()) }
    }
}

/// Errors: `name` could not be a part of the names of files, Secrets and users.
pub fn check_name(name: &str) -> Result<(), RegionError> {
    let is_plain = name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
    let is_name = is_plain && (1..=NAME_BYTES_MAX).contains(&name.len()) && name.trim_matches('-') == name;
    if is_name { Ok(()) } else { Err(RegionError::Name(name.to_owned())) }
}

fn is_address(address: &str) -> bool {
    let Some((host, port)) = address.rsplit_once(':') else { return false };
    let is_host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(literal) => literal.parse::<std::net::Ipv6Addr>().is_ok(),
        None => !host.is_empty() && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte)),
    };
    is_host && address.len() <= ADDRESS_BYTES_MAX && port.parse::<std::num::NonZeroU16>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::redis::Database;

    fn declared(region: &str, address: &str, sharer: &str) -> Declaration {
        Declaration {
            name: "eu".to_owned(),
            addresses: [(region.to_owned(), address.to_owned())].into(),
            buckets: [("carts".to_owned(), [sharer.to_owned()].into())].into(),
        }
    }

    #[test]
    fn a_region_needs_another_name_and_a_host_with_a_port() {
        let check = |region, address, sharer| declared(region, address, sharer).check(&ClusterConfig::default());
        assert_eq!([check("us", "kv.example.com:7400", "us"), check("us", "[::1]:1", "us")], [Ok(()), Ok(())]);
        for address in ["kv", "kv:", ":1", "kv:0", "http://kv:1", "kv :1", "::1:1"] {
            assert!(matches!(check("us", address, "us"), Err(RegionError::Address { .. })), "{address}");
        }
        assert_eq!(check("eu", "kv:1", "eu"), Err(RegionError::Itself("eu".to_owned())));
        assert_eq!(check("US", "kv:1", "US"), Err(RegionError::Name("US".to_owned())));
        assert!(matches!(check("us", "kv:1", "asia"), Err(RegionError::Undeclared { .. })));
    }

    #[test]
    fn a_shared_database_with_counters_needs_per_region() {
        let check = |bucket: &str, allow: &[Allowance]| {
            let database = Database {
                number: 0,
                bucket: bucket.to_owned(),
                allow: allow.iter().copied().collect(),
                default_expiry_ms: None,
            };
            let databases = Databases::new(vec![database], &ClusterConfig::default());
            databases.is_ok_and(|databases| declared("us", "kv:1", "us").check_databases(&databases).is_ok())
        };
        assert!(!check("carts", &[Allowance::Counters]) && !check("carts", &[Allowance::Scripts]));
        assert!(check("carts", &[Allowance::Counters, Allowance::PerRegion]));
        assert!(check("carts", &[Allowance::ManyKeys]) && check("locks", &[Allowance::Conditions]));
    }
}
