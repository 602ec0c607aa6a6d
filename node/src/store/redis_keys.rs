//! Estimates how many Redis keys a bucket has on this node, for `INFO`.
//!
//! The index counts the records of a bucket, but knows neither their kinds nor their expiries. So the first few are
//! read. Keys are hashed, which makes those a fair sample.

use std::collections::HashMap;

use driftkv_core::id::Key;
use driftkv_core::record::{Record, is_paged};
use driftkv_core::redis;
use driftkv_log::{Entry, Extent, Found, Reader};

use super::buckets::entries;
use super::disk::HAS_VALUE;
use super::ids::record_id;

/// How much of each bucket is read.
const SAMPLE_RECORDS_MAX: u64 = 256;
const SAMPLE_BYTES_MAX: u64 = 4 << 20;

/// The Redis keys of one bucket that have not expired.
#[derive(Clone, Copy, Debug, Default)]
pub struct RedisKeys {
    /// All of them.
    pub count: u64,
    /// Those with an expiry.
    pub expiring: u64,
    /// The average time that these have left.
    pub ttl_ms: u64,
}

#[derive(Default)]
struct Sample {
    records: u64,
    read_bytes: u64,
    read_records: u64,
    /// The time to live of each Redis key among those that were read.
    ttls_ms: Vec<Option<u64>>,
}

/// One estimate for each of `buckets`. `is_led`: whether the cluster has a leader.
pub(super) fn estimate(reader: &Reader, buckets: &[&str], is_led: bool, wall_ms: u64) -> Vec<RedisKeys> {
    let labels = || buckets.iter().map(|bucket| reader.label(bucket.as_bytes()));
    let mut samples: HashMap<u32, Sample> = labels().map(|label| (label, Sample::default())).collect();
    for entry in entries(reader).filter(|entry| entry.flags & HAS_VALUE != 0) {
        let Some(sample) = samples.get_mut(&record_id(entry.id).label) else { continue };
        sample.records += 1;
        if sample.read_records < SAMPLE_RECORDS_MAX && sample.read_bytes < SAMPLE_BYTES_MAX {
            let (expiry, bytes) = read(reader, &entry, is_led, wall_ms).unwrap_or_default();
            (sample.read_records, sample.read_bytes) = (sample.read_records + 1, sample.read_bytes + bytes as u64);
            sample.ttls_ms.extend(expiry.map(|expires_ms| expires_ms.map(|at_ms| at_ms.saturating_sub(wall_ms))));
        }
    }
    labels().map(|label| samples.get(&label).map(Sample::extrapolate).unwrap_or_default()).collect()
}

/// The expiry of the Redis key in this record if there is one, and how many bytes were read. A large key counts as
/// one without an expiry, because only its pages know better.
fn read(reader: &Reader, entry: &Entry, is_led: bool, wall_ms: u64) -> Option<(Option<Option<u64>>, usize)> {
    let Found::Whole((place, record)) = reader.read(entry.id, Extent::Whole).ok()? else { return None };
    let (bytes, is_redis) = (record.len(), Key::from_storage_key(&place).is_some_and(|key| key.is_redis()));
    if !is_redis || is_paged(&record) {
        return Some((is_redis.then_some(None), bytes));
    }
    let value = redis::read(&Record::decode(&place, record).ok()?.state, is_led, wall_ms).value;
    Some((value.map(|value| value.expires_ms), bytes))
}

impl Sample {
    fn extrapolate(&self) -> RedisKeys {
        let whole = |part: usize| part as u64 * self.records / self.read_records.max(1);
        let expiring = self.ttls_ms.iter().flatten().count();
        let ttl_ms = self.ttls_ms.iter().flatten().map(|ttl_ms| ttl_ms / expiring as u64).sum();
        RedisKeys { count: whole(self.ttls_ms.len()), expiring: whole(expiring), ttl_ms }
    }
}
