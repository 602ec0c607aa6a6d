//! Imports one key of the Redis API.
//! Invariants: the key is written as a whole, so a reader never sees a part of it. Without `--overwrite`, a key that
//! exists stays as it is, also if it has appeared since it was read.

use std::time::Duration;

use driftkv_client::{Client, GetOptions, KvError, PutOptions};
use driftkv_proto::v1::{Entry, MapReply, ReadMode, RedisImport};

use super::write::{Outcome, TIMEOUT, lasts, refused, time_left};
use crate::key::Key;
use crate::transfer::record::Record;

/// Gives the Redis key the content of the record.
///
/// Errors: the cluster fails for a reason that is not about this key.
pub async fn write(client: &Client, record: &Record, overwrites: bool) -> Result<Outcome, KvError> {
    if time_left(expiry_ms(&record.entries)).is_none() {
        return Ok(Outcome::Expired);
    }
    fill(client, record, overwrites).await.or_else(|error| refused(error, 0, "entries"))
}

/// Reads the key from a majority.
pub async fn read(client: &Client, key: &Key, timeout: Option<Duration>) -> Result<MapReply, KvError> {
    client.get_redis(&key.bucket, key.bytes.clone(), GetOptions { mode: ReadMode::Monotonic, r: 0, timeout }).await
}

async fn fill(client: &Client, record: &Record, overwrites: bool) -> Result<Outcome, KvError> {
    let Record { key, entries, redis_type, .. } = record;
    let found = read(client, key, TIMEOUT).await?;
    if stands_in(&found, record) {
        return Ok(Outcome::Unchanged);
    }
    if !found.entries.is_empty() && !overwrites {
        return Ok(Outcome::KeptRedis);
    }
    let import = RedisImport {
        r#type: (*redis_type).into(),
        entries: entries.clone(),
        expires_at_ms: expiry_ms(entries),
        overwrites,
    };
    let options = PutOptions { timeout: TIMEOUT, ..PutOptions::default() };
    let reply = client.import_redis(&key.bucket, key.bytes.clone(), import, options).await?;
    // The key that was kept may be that of our own earlier attempt.
    let is_there = !reply.was_kept || stands_in(&read(client, key, TIMEOUT).await?, record);
    Ok(if is_there { Outcome::Written } else { Outcome::KeptRedis })
}

/// Whether the stored key has the content of the record, and lasts long enough. Both are sorted by name.
fn stands_in(found: &MapReply, record: &Record) -> bool {
    let content = |entry: &Entry| (entry.name.clone(), entry.what.clone());
    found.redis_type() == record.redis_type
        && found.entries.iter().map(content).eq(record.entries.iter().map(content))
        && lasts(expiry_ms(&found.entries), expiry_ms(&record.entries))
}

/// Each entry has the expiry of its key.
fn expiry_ms(entries: &[Entry]) -> u64 {
    entries.first().map_or(0, |entry| entry.expires_at_ms)
}
