//! A value, a map and a Redis key of one name are three records. If a command finds nothing, this names one that would.
//! Invariant: a look is short and small. If it fails, as at a node without maps, nothing is said.

use driftkv_client::{Client, GetOptions, KvError, TIMEOUT_DEFAULT};
use driftkv_proto::v1::{Entry, ErrorCode};

use super::entry;
use super::part::Part;
use crate::key::Key;
use crate::program;

/// The largest reply to a look.
const LOOK_BYTES_MAX: u32 = 64 << 10;

/// The advice for the command `verb`, which found no value. It is empty if the key has no other record either.
pub async fn instead_of_value(client: &Client, key: &Key, verb: &str, options: &GetOptions) -> String {
    match entries(client, key, options).await {
        Ok(entries) if !entries.is_empty() => advice(key, noun(&entries), verb),
        Err(error) if error.code == ErrorCode::ReplyTooLarge => advice(key, "map", verb),
        Ok(_) => of_redis_key(client, key, options).await,
        Err(_) => String::new(),
    }
}

/// The advice for a command `verb` of a map, which found only the entries `rest` that it is not about.
pub async fn instead_of_entries(
    client: &Client,
    key: &Key,
    rest: &[Entry],
    verb: &str,
    options: &GetOptions,
) -> String {
    if !rest.is_empty() {
        return advice(key, noun(rest), verb);
    }
    match has_value(client, key, options).await {
        Some(true) => format!("The key has a value: {}", program::command(&format!("{verb} {}", key.words()))),
        Some(false) => of_redis_key(client, key, options).await,
        None => String::new(),
    }
}

/// The advice to read the Redis key of this name. It is empty if there is none.
async fn of_redis_key(client: &Client, key: &Key, options: &GetOptions) -> String {
    let exists = match client.limited(LOOK_BYTES_MAX).get_redis(&key.bucket, key.bytes.clone(), short(options)).await {
        Ok(reply) => !reply.entries.is_empty(),
        Err(error) => error.code == ErrorCode::ReplyTooLarge,
    };
    let command = program::command(&format!("redis get {}", key.words()));
    if exists { format!("There is a Redis key of this name: {command}") } else { String::new() }
}

/// Looks whether the key has a value. `None`: the look has failed.
pub async fn has_value(client: &Client, key: &Key, options: &GetOptions) -> Option<bool> {
    match client.limited(LOOK_BYTES_MAX).get(&key.bucket, key.bytes.clone(), short(options)).await {
        Ok(reply) => Some(!reply.siblings.is_empty()),
        Err(error) => (error.code == ErrorCode::ReplyTooLarge).then_some(true),
    }
}

/// Looks at the map of the key.
pub async fn entries(client: &Client, key: &Key, options: &GetOptions) -> Result<Vec<Entry>, KvError> {
    Ok(client.limited(LOOK_BYTES_MAX).get_map(&key.bucket, key.bytes.clone(), short(options)).await?.entries)
}

/// A look gets a tenth of the time of its command.
fn short(options: &GetOptions) -> GetOptions {
    GetOptions { timeout: Some(options.timeout.unwrap_or(TIMEOUT_DEFAULT) / 10), ..options.clone() }
}

/// The command that shows all of these entries.
fn noun(entries: &[Entry]) -> &'static str {
    match entries {
        [only] if Part::Counter.has(only) => "counter",
        _ if entries.iter().all(|member| entry::value(member).is_some_and(|value| value.is_empty())) => "set",
        _ => "map",
    }
}

fn advice(key: &Key, noun: &str, verb: &str) -> String {
    format!("The key has a {noun}: {}", program::command(&format!("{noun} {verb} {}", key.words())))
}
