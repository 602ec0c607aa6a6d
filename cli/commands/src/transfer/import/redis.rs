//! Imports one key of the Redis API.
//! Invariants: a key that fits into one request is written as a whole, so a reader never sees a part of it. A larger one
//! goes in parts, and an import that was interrupted goes on with the next. Without `--overwrite`, any other key that
//! exists stays as it is, also if it has appeared since it was read.

use std::ops::Range;
use std::time::Duration;

use driftkv_client::{Client, GetOptions, KvError, PutOptions};
use driftkv_proto::v1::entry::What;
use driftkv_proto::v1::{Entry, ErrorCode, MapReply, ReadMode, RedisImport};

use super::write::{Outcome, TIMEOUT, lasts, refused, time_left};
use crate::error::{Exit, Failure};
use crate::key::Key;
use crate::transfer::record::Record;

/// About how large a part is, and what an entry takes besides its name and its value.
const PART_BYTES: usize = 1 << 20;
const ENTRY_BYTES: usize = 24;
/// Every cluster takes a request of so many parts.
const PARTS_IN_A_REQUEST: usize = 3;

/// Gives the Redis key the content of the record.
///
/// Errors: the cluster fails for a reason that is not about this key.
pub async fn write(client: &Client, record: &Record, overwrites: bool) -> Result<Outcome, KvError> {
    if time_left(expiry_ms(&record.entries)).is_none() {
        return Ok(Outcome::Expired);
    }
    let mut written = 0;
    fill(client, record, overwrites, &mut written).await.or_else(|error| refused(error, written, "entries"))
}

/// Reads the key from a majority.
pub async fn read(client: &Client, key: &Key, timeout: Option<Duration>) -> Result<MapReply, KvError> {
    client.get_redis(&key.bucket, key.bytes.clone(), GetOptions { mode: ReadMode::Monotonic, r: 0, timeout }).await
}

/// `written` counts the entries of the record that the key has.
async fn fill(client: &Client, record: &Record, overwrites: bool, written: &mut usize) -> Result<Outcome, KvError> {
    let (all, mut ends) = (record.entries.len(), part_ends(&record.entries));
    let found = read(client, &record.key, TIMEOUT).await?;
    let is_large = ends.len() > PARTS_IN_A_REQUEST;
    if stands_in(&found, record, all) {
        return Ok(Outcome::Unchanged);
    } else if is_large && ends.contains(&found.entries.len()) && stands_in(&found, record, found.entries.len()) {
        *written = found.entries.len();
        ends.retain(|end| *end > *written);
    } else if !found.entries.is_empty() && !overwrites {
        return Ok(Outcome::KeptRedis);
    } else {
        match send(client, record, 0..all, overwrites).await {
            Err(error) if is_large && error.code == ErrorCode::TooLarge => {}
            sent => return sent.map(|is_there| if is_there { Outcome::Written } else { Outcome::KeptRedis }),
        }
    }
    for end in ends {
        match send(client, record, *written..end, overwrites && *written == 0).await? {
            true => *written = end,
            false if *written == 0 => return Ok(Outcome::KeptRedis),
            false => {
                let why = format!(
                    "only {written} of its entries arrived, because something else has changed the key. \
                     They stay, so stop its writers and import again with --overwrite"
                );
                return Ok(Outcome::Refused(Failure::new(Exit::Failed, why)));
            }
        }
    }
    Ok(Outcome::Written)
}

/// Sends these entries of the record, and returns whether the key has them then.
async fn send(client: &Client, record: &Record, part: Range<usize>, overwrites: bool) -> Result<bool, KvError> {
    let Record { key, entries, redis_type, .. } = record;
    let import = RedisImport {
        r#type: (*redis_type).into(),
        entries: entries.get(part.clone()).unwrap_or_default().to_vec(),
        expires_at_ms: expiry_ms(entries),
        overwrites,
        offset: part.start as u32,
    };
    let options = PutOptions { timeout: TIMEOUT, ..PutOptions::default() };
    let reply = client.import_redis(&key.bucket, key.bytes.clone(), import, options).await?;
    // The key that was kept may be that of our own earlier attempt.
    Ok(!reply.was_kept || stands_in(&read(client, key, TIMEOUT).await?, record, part.end))
}

/// How many entries the first part has, how many the first two have, and so on.
fn part_ends(entries: &[Entry]) -> Vec<usize> {
    let (mut ends, mut bytes) = (Vec::new(), 0);
    for (index, entry) in entries.iter().enumerate() {
        let value_bytes = if let Some(What::Value(value)) = &entry.what { value.len() } else { 0 };
        let size = ENTRY_BYTES + entry.name.len() + value_bytes;
        if bytes > 0 && bytes + size > PART_BYTES {
            ends.push(index);
            bytes = 0;
        }
        bytes += size;
    }
    ends.push(entries.len());
    ends
}

/// Whether the stored key has just the first `count` entries of the record, and lasts long enough. Both have one order.
fn stands_in(found: &MapReply, record: &Record, count: usize) -> bool {
    let content = |entry: &Entry| (entry.name.clone(), entry.what.clone());
    found.redis_type() == record.redis_type
        && found.entries.iter().map(content).eq(record.entries.iter().take(count).map(content))
        && lasts(expiry_ms(&found.entries), expiry_ms(&record.entries))
}

/// Each entry has the expiry of its key.
fn expiry_ms(entries: &[Entry]) -> u64 {
    entries.first().map_or(0, |entry| entry.expires_at_ms)
}
