//! `driftkv import`: writes the records of an export into a cluster.
//! Invariants: nothing is written before the whole file is checked. Each key is read first and gets only the
//! values that it lacks, so an import can be repeated. Without `--overwrite`, no value is replaced.

use std::collections::HashMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use driftkv_admin::ring;
use driftkv_client::{Client, GetOptions, PutOptions};
use driftkv_proto::error::KvError;
use driftkv_proto::v1::{GetReply, Intent, ReadMode};
use tokio::task::JoinSet;

use super::record::Record;
use super::source::Source;
use crate::args::transfer::ImportArgs;
use crate::context;
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::key::Key;
use crate::style::{self, count};

/// How many keys are written at a time.
const KEYS_IN_FLIGHT: usize = 32;
/// The time for one request with its retries.
const TIMEOUT: Option<Duration> = Some(Duration::from_secs(15));
/// How much earlier a stored value may expire and still count as the file's. The clock of its node may be behind.
const EXPIRY_SLACK_MS: u64 = 60_000;

/// What happened to one key.
enum Outcome {
    Written,
    /// It had all the values before.
    Unchanged,
    /// It has other values too, which are siblings now.
    Merged,
    /// It has another value, and a cluster with a leader has no siblings.
    Refused,
    /// All its values have expired since the export.
    Expired,
}

#[derive(Default)]
struct Tally {
    written: u64,
    unchanged: u64,
    merged: u64,
    refused: u64,
    expired: u64,
    first_refused_line: Option<usize>,
}

/// Runs the command.
pub async fn run(args: &ImportArgs, endpoints: &Endpoints) -> Result<(), Failure> {
    let client = endpoints.connect()?;
    context::announce(&args.file, "export");
    let mut source = Source::open(&args.file)?;
    let keys = check(&mut source, &client).await.map_err(|failure| also(failure, "Nothing was written."))?;
    if args.dry_run {
        return style::print(format!("the file has {}\ndry run: nothing was written\n", count(keys, "key")));
    }
    source.rewind()?;
    let tally = write_all(&mut source, &client, args.overwrite).await;
    let tally =
        tally.map_err(|failure| also(failure, "Other keys may be written. It is safe to repeat the import."))?;
    let Tally { written, unchanged, merged, refused, expired, first_refused_line } = tally;
    style::print(format!("{}: {} written, {unchanged} there before\n", count(keys, "key"), written + merged))?;
    if expired > 0 {
        style::note(&format!("{} had expired since the export", count(expired, "key")));
    }
    if merged > 0 {
        style::note(&format!(
            "{} had other values, which stay as siblings; --overwrite replaces them",
            count(merged, "key")
        ));
    }
    let Some(line) = first_refused_line else { return Ok(()) };
    let why = format!("the key has another value; {} not written for this reason", count(refused, "key"));
    Err(source
        .at(line, Failure::conflict(why).hint("A cluster with a leader has no siblings. --overwrite replaces values.")))
}

/// Reads the whole file, and asks whether the cluster takes such keys. Returns their number.
async fn check(source: &mut Source, client: &Client) -> Result<u64, Failure> {
    let (mut lines, mut with_siblings) = (HashMap::new(), None);
    // The longest key, the shortest one, and one of the longest bucket, each with its measure and its line.
    let mut extremes: [Option<(usize, usize, Key)>; 3] = [None, None, None];
    while let Some((line, Record { key, values })) = source.next()? {
        if let Some(first) = lines.insert(ring::position(&key.bucket, &key.bytes), line) {
            let twice = Failure::usage(format!("{} is in line {first} too", key.short_name()));
            return Err(source.at(line, twice.hint("Import several exports one after the other.")));
        }
        with_siblings = with_siblings.or((values.len() > 1).then_some(line));
        for (known, measure) in
            extremes.iter_mut().zip([key.bytes.len(), usize::MAX - key.bytes.len(), key.bucket.len()])
        {
            if known.as_ref().is_none_or(|(most, ..)| measure > *most) {
                *known = Some((measure, line, key.clone()));
            }
        }
    }
    for (_, line, key) in extremes.into_iter().flatten() {
        let reply = read(client, &key).await.map_err(|error| source.at(line, Failure::kv(&error)))?;
        if let Some(line) = with_siblings.filter(|_| reply.by.is_some()) {
            let failure = Failure::conflict("the key has siblings, but a cluster with a leader keeps one value");
            return Err(source.at(line, failure.hint("Leave one value in each line.")));
        }
    }
    Ok(lines.len() as u64)
}

async fn write_all(source: &mut Source, client: &Client, overwrites: bool) -> Result<Tally, Failure> {
    let (mut tasks, mut tally) = (JoinSet::new(), Tally::default());
    loop {
        while tasks.len() < KEYS_IN_FLIGHT
            && let Some((line, record)) = source.next()?
        {
            let client = client.clone();
            tasks.spawn(async move { (line, write(&client, record, overwrites).await) });
        }
        let Some(ended) = tasks.join_next().await else { return Ok(tally) };
        let (line, outcome) = ended.map_err(|error| Failure::failed(error.to_string()))?;
        match outcome.map_err(|error| source.at(line, Failure::kv(&error).hint("")))? {
            Outcome::Written => tally.written += 1,
            Outcome::Unchanged => tally.unchanged += 1,
            Outcome::Merged => tally.merged += 1,
            Outcome::Expired => tally.expired += 1,
            Outcome::Refused => {
                tally.refused += 1;
                tally.first_refused_line = Some(tally.first_refused_line.map_or(line, |first| first.min(line)));
            }
        }
    }
}

async fn write(client: &Client, Record { key, mut values }: Record, overwrites: bool) -> Result<Outcome, KvError> {
    values.retain(|(_, at_ms)| time_left(*at_ms).is_some());
    if values.is_empty() {
        return Ok(Outcome::Expired);
    }
    let found = read(client, &key).await?;
    let end = |expires_at_ms: u64| if expires_at_ms == 0 { u64::MAX } else { expires_at_ms };
    let mut others: Vec<(u64, &Bytes)> =
        found.siblings.iter().map(|sibling| (end(sibling.expires_at_ms), &sibling.value)).collect();
    // Of equal values, each takes the one that expires first and still lasts long enough.
    others.sort_by_key(|(until, _)| *until);
    let mut missing = values.clone();
    missing.retain(|(value, at_ms)| {
        let stands_in =
            |(until, other): &(u64, &Bytes)| *other == value && until.saturating_add(EXPIRY_SLACK_MS) >= end(*at_ms);
        others.iter().position(stands_in).map(|at| others.remove(at)).is_none()
    });
    let replaces = found.siblings.is_empty() || (overwrites && !others.is_empty());
    let (values, mut context, outcome) = match replaces {
        true => (values, found.context.clone(), Outcome::Written),
        false if missing.is_empty() => return Ok(Outcome::Unchanged),
        false if found.by.is_some() => return Ok(Outcome::Refused),
        false => (missing, Bytes::new(), if others.is_empty() { Outcome::Written } else { Outcome::Merged }),
    };
    for (value, at_ms) in values {
        let client = client.with_ttl(time_left(at_ms).unwrap_or(Duration::from_millis(1)));
        // Only the first put has a context, so the others become its siblings.
        let context = std::mem::take(&mut context);
        let options = PutOptions { context, intent: Intent::WithContext, timeout: TIMEOUT, ..PutOptions::default() };
        client.put(&key.bucket, key.bytes.clone(), value, options).await?;
    }
    Ok(outcome)
}

/// The time to live of a value with this expiry; `None` if it is over. A value without one gets none, whatever
/// the default of the cluster is.
fn time_left(expires_at_ms: u64) -> Option<Duration> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    match expires_at_ms {
        0 => Some(Duration::ZERO),
        _ => Duration::from_millis(expires_at_ms).checked_sub(now).filter(|left| !left.is_zero()),
    }
}

async fn read(client: &Client, key: &Key) -> Result<GetReply, KvError> {
    client.get(&key.bucket, key.bytes.clone(), GetOptions { mode: ReadMode::Monotonic, r: 0, timeout: TIMEOUT }).await
}

fn also(failure: Failure, advice: &str) -> Failure {
    let hint = format!("{}\n{advice}", failure.hint);
    failure.hint(hint.trim_start())
}
