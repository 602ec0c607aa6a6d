//! Reads the whole file of an import, and asks whether the cluster takes such keys. It writes nothing.
//! Not here: the cluster's limits for values, siblings and maps, which only a write shows.

use std::collections::HashMap;

use driftkv_admin::RecordKind;
use driftkv_client::{Client, KvError};
use driftkv_proto::TTL_MS_MAX;

use super::write::{now, read, time_left};
use crate::args::transfer::ImportArgs;
use crate::error::{Exit, Failure};
use crate::key::Key;
use crate::style::{count, name};
use crate::transfer::progress::Progress;
use crate::transfer::source::Source;

/// Why a key without a live value is left out.
pub const EXPIRED: &str = "it has expired";
/// An expiry below this, which is in March 1973, was meant as seconds or as a time to live.
const EXPIRY_MS_MIN: u64 = 100_000_000_000;
/// How far the clock of the node that wrote an expiry may have been ahead.
const CLOCK_SLACK_MS: u64 = 86_400_000;

/// What an import would write.
pub struct Found {
    /// The number of keys that the flags choose.
    pub keys: u64,
    /// Of these, the keys whose values have all expired.
    pub expired: u64,
}

/// Checks all records that the flags choose.
pub async fn check(
    source: &mut Source,
    client: &Client,
    args: &ImportArgs,
    progress: &Progress,
) -> Result<Found, Failure> {
    let (mut lines, mut with_siblings, mut expired) = (HashMap::new(), None, 0);
    let (mut first_map, mut first_redis) = (None, None);
    // The longest key, the shortest one, and one of the longest bucket, each with its measure and its line.
    let mut extremes: [Option<(usize, usize, Key)>; 3] = [None, None, None];
    while let Some((line, mut record)) = super::next(source, args)? {
        let (key, kind) = (record.key.clone(), record.kind());
        if let Some(first) = lines.insert(key.position(kind), line) {
            let twice = Failure::usage(format!("{} is in line {first} too", key.short_name()));
            let hint = match (&args.into, &args.bucket) {
                (Some(_), None) => "--into puts the keys of all buckets into one. -b chooses one of them.",
                _ => "Import several exports one after the other.",
            };
            return Err(source.at(line, twice.hint(hint)));
        }
        record.expiries().try_for_each(|at_ms| check_expiry(*at_ms, kind)).map_err(|wrong| source.at(line, wrong))?;
        let live = record.expiries().filter(|at_ms| time_left(**at_ms).is_some()).count();
        with_siblings = with_siblings.or((live > 1 && kind == RecordKind::Value).then_some(line));
        first_map = first_map.or_else(|| (kind == RecordKind::Map).then(|| (line, key.clone())));
        first_redis = first_redis.or_else(|| (kind == RecordKind::Redis).then(|| (line, key.clone())));
        expired += u64::from(live == 0);
        if live == 0 && args.dry_run {
            progress.note(&super::left_out(source, line, &key, EXPIRED));
        }
        for (known, measure) in
            extremes.iter_mut().zip([key.bytes.len(), usize::MAX - key.bytes.len(), key.bucket.len()])
        {
            if known.as_ref().is_none_or(|(most, ..)| measure > *most) {
                *known = Some((measure, line, key.clone()));
            }
        }
        progress.set(source.share(), format!("{} checked", count(lines.len() as u64, "key")));
    }
    if lines.is_empty() && !args.allow_empty {
        return Err(nothing_in(source, args));
    }
    let failure = |line, error: KvError| match super::failure(&error) {
        failure if error.is_retriable() => failure,
        failure => source.at(line, failure),
    };
    if let Some((line, key)) = first_map {
        super::map::read(client, &key, None).await.map_err(|error| failure(line, error))?;
    }
    if let Some((line, key)) = first_redis {
        super::redis::read(client, &key, None).await.map_err(|error| failure(line, error))?;
    }
    for (_, line, key) in extremes.into_iter().flatten() {
        let reply = read(client, &key, None).await.map_err(|error| failure(line, error))?;
        if let Some(line) = with_siblings.filter(|_| reply.by.is_some()) {
            let failure = Failure::conflict("the key has siblings, but a cluster with a leader keeps one value");
            return Err(source.at(line, failure.hint("Leave one value in each line.")));
        }
    }
    Ok(Found { keys: lines.len() as u64, expired })
}

fn check_expiry(at_ms: u64, kind: RecordKind) -> Result<(), Failure> {
    let why = match at_ms {
        1..EXPIRY_MS_MIN => "is in the early 1970s; it counts milliseconds since 1970, not seconds",
        // `EXPIREAT` takes any time, so an export may have it.
        _ if kind == RecordKind::Redis => return Ok(()),
        _ if u128::from(at_ms.saturating_sub(TTL_MS_MAX + CLOCK_SLACK_MS)) > now().as_millis() => {
            "is more than a hundred years from now, which is the limit; it counts milliseconds since 1970"
        }
        _ => return Ok(()),
    };
    Err(Failure::usage(format!("`expiresAtMs` {at_ms} {why}"))
        .hint("A value without that field never expires. --no-expiry ignores it in all lines."))
}

fn nothing_in(source: &Source, args: &ImportArgs) -> Failure {
    match &args.bucket {
        Some(bucket) if source.count() > 0 => {
            let why = format!("none of its keys is in the bucket \"{}\"", name(bucket.as_bytes()));
            Failure { exit: Exit::NotFound, ..source.about(&why) }
                .hint("-b chooses a bucket of the file, and --into names the one that gets the keys.")
        }
        _ => source.about("it has no keys, as after an export that failed").hint("--allow-empty accepts that."),
    }
}
