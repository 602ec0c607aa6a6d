//! Imports one key that has values. `map` and `redis` import the other kinds, with the same outcomes.
//! Invariants: the key is read first and gets only the values that it lacks, so an import can be repeated. Without
//! `--overwrite`, no value is replaced.

use std::cmp::Reverse;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use driftkv_client::{Client, GetOptions, KvError, PutOptions};
use driftkv_proto::TTL_MS_MAX;
use driftkv_proto::v1::{ErrorCode, GetReply, Intent, ReadMode};

use crate::error::Failure;
use crate::key::Key;
use crate::transfer::record::Record;

/// The time for one request with its retries.
pub const TIMEOUT: Option<Duration> = Some(Duration::from_secs(15));
/// How much earlier a stored value may expire and still count as the file's. The clock of its node may be behind.
const EXPIRY_SLACK_MS: u64 = 60_000;

/// What happened to one key.
pub enum Outcome {
    /// It has the values of the file now.
    Written,
    /// It had all the values before.
    Unchanged,
    /// It has other values too, which are siblings now.
    Merged,
    /// It is a map, and keeps fields or counters that differ from those of the file.
    Kept {
        /// Whether it got others that it lacked.
        is_written: bool,
    },
    /// It is a Redis key that differs from that of the file, and stays as it is.
    KeptRedis,
    /// All its values have expired.
    Expired,
    /// The cluster does not take it, and would not in another attempt.
    Refused(Failure),
}

/// Gives the key the values of the record.
///
/// Errors: the cluster fails for a reason that is not about this key.
pub async fn write(client: &Client, record: Record, overwrites: bool) -> Result<Outcome, KvError> {
    let Record { key, mut values, .. } = record;
    values.retain(|(_, at_ms)| time_left(*at_ms).is_some());
    if values.is_empty() {
        return Ok(Outcome::Expired);
    }
    // Order: the largest value comes first, so that nothing has been replaced if it is too large.
    values.sort_by_key(|(value, _)| Reverse(value.len()));
    let found = match read(client, &key, TIMEOUT).await {
        Ok(found) => found,
        Err(error) => return refused(error, 0, "values"),
    };
    let mut others: Vec<(u64, &Bytes)> =
        found.siblings.iter().map(|sibling| (end(sibling.expires_at_ms), &sibling.value)).collect();
    // Of equal values, each takes the one that expires first and still lasts long enough.
    others.sort_by_key(|(until, _)| *until);
    let mut missing = values.clone();
    missing.retain(|(value, at_ms)| {
        let stands_in = |(until, other): &(u64, &Bytes)| *other == value && lasts(*until, *at_ms);
        others.iter().position(stands_in).map(|at| others.remove(at)).is_none()
    });
    let replaces = found.siblings.is_empty() || (overwrites && !others.is_empty());
    let (values, mut context, outcome) = match replaces {
        true => (values, found.context.clone(), Outcome::Written),
        false if missing.is_empty() => return Ok(Outcome::Unchanged),
        false if found.by.is_some() => {
            let hint = "A cluster with a leader has no siblings. --overwrite replaces values.";
            return Ok(Outcome::Refused(Failure::conflict("it has another value").hint(hint)));
        }
        false => (missing, Bytes::new(), if others.is_empty() { Outcome::Written } else { Outcome::Merged }),
    };
    for (written, (value, at_ms)) in values.into_iter().enumerate() {
        let client = client.importing().with_ttl(time_left(at_ms).unwrap_or(Duration::from_millis(1)));
        // Only the first put may replace anything. The others must say so, because the last write may win.
        let intent = if replaces && written == 0 { Intent::WithContext } else { Intent::AddSibling };
        let context = std::mem::take(&mut context);
        let options = PutOptions { context, intent, timeout: TIMEOUT, ..PutOptions::default() };
        if let Err(error) = client.put(&key.bucket, key.bytes.clone(), value, options).await {
            return refused(error, written, "values");
        }
    }
    Ok(outcome)
}

/// Whether what is stored with one expiry lasts long enough to stand in for what the file has with another.
pub fn lasts(stored_ms: u64, wanted_ms: u64) -> bool {
    end(stored_ms).saturating_add(EXPIRY_SLACK_MS) >= end(wanted_ms)
}

fn end(expires_at_ms: u64) -> u64 {
    if expires_at_ms == 0 { u64::MAX } else { expires_at_ms }
}

/// The outcome of a key whose request failed after so many of its `parts` were `written`.
pub fn refused(error: KvError, written: usize, parts: &str) -> Result<Outcome, KvError> {
    if error.is_retriable() || error.code == ErrorCode::Unspecified {
        return Err(error);
    }
    let part = if written == 0 { String::new() } else { format!("; only {written} of its {parts} arrived") };
    Ok(Outcome::Refused(Failure::new(Failure::kv(&error).exit, format!("{error}{part}"))))
}

/// The time to live of a value with this expiry; `None` if it is over. A value without one gets none, whatever
/// the default of the cluster is.
pub fn time_left(expires_at_ms: u64) -> Option<Duration> {
    if expires_at_ms == 0 {
        return Some(Duration::ZERO);
    }
    let left = Duration::from_millis(expires_at_ms).checked_sub(now()).filter(|left| !left.is_zero())?;
    Some(left.min(Duration::from_millis(TTL_MS_MAX)))
}

/// The time since 1970.
pub fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Reads the key from a majority.
pub async fn read(client: &Client, key: &Key, timeout: Option<Duration>) -> Result<GetReply, KvError> {
    client.get(&key.bucket, key.bytes.clone(), GetOptions { mode: ReadMode::Monotonic, r: 0, timeout }).await
}
