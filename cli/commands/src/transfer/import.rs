//! `driftkv import`: writes the records of an export into a cluster.
//! Invariants: nothing is written before the whole file is checked. A key that the cluster refuses is named, and
//! does not stop the others.
//! Not here: that check (`check`), and what happens to one key (`write`, `map`, `redis`).

mod check;
mod map;
mod redis;
mod write;

use std::io::IsTerminal;
use std::path::Path;

use driftkv_admin::RecordKind;
use driftkv_client::{Client, KvError};
use driftkv_proto::v1::ErrorCode;
use tokio::task::JoinSet;

use super::KEYS_IN_FLIGHT;
use super::progress::Progress;
use super::record::Record;
use super::source::Source;
use crate::args::transfer::ImportArgs;
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::key::Key;
use crate::style::{self, count};
use crate::{context, input, maps, program};
use write::Outcome;

/// How many expired keys an import names. A dry run names all.
const EXPIRED_NAMED_MAX: u64 = 10;
const NOTHING: &str = "Nothing was written.";
const REPEAT: &str = "Other keys may be written too. It is safe to repeat the import with the same file.";

#[derive(Default)]
struct Totals {
    done: u64,
    written: u64,
    unchanged: u64,
    merged: u64,
    /// The maps that keep fields or counters which differ from those of the file.
    kept: u64,
    /// The Redis keys that differ from those of the file, and stay.
    kept_redis: u64,
    expired: u64,
    left_out: u64,
    /// Why the last of them was left out.
    refusal: Option<Failure>,
}

/// Runs the command.
pub async fn run(args: &ImportArgs, endpoints: &Endpoints) -> Result<(), Failure> {
    let client = endpoints.connect()?;
    context::announce(&args.file, "export");
    let is_typed = args.file == Path::new(input::STDIN) && std::io::stdin().is_terminal();
    let progress = Progress::start(!is_typed, None)?;
    progress.leaves(NOTHING);
    progress.set(0.0, "0 keys checked".to_owned());
    let mut source = Source::open(&args.file, args.partial)?;
    let found =
        check::check(&mut source, &client, args, &progress).await.map_err(|failure| failure.and_hint(NOTHING))?;
    source.missing.iter().for_each(|missing| progress.note(&missing.message));
    if args.dry_run {
        drop(progress);
        let expired = if found.expired == 0 { String::new() } else { format!(", {} of them expired", found.expired) };
        return style::print(format!(
            "the file has {}{expired}\ndry run: nothing was written\n",
            count(found.keys, "key")
        ));
    }
    let (mut source, mut totals) = (source.again()?, Totals::default());
    progress.leaves(REPEAT);
    let written = write_all(&mut source, &client, args, found.keys, &progress, &mut totals).await;
    drop(progress);
    written.map_err(|failure| failure.and_hint(&format!("{}. {REPEAT}", totals.describe(found.keys))))?;
    totals.report()
}

/// The next record that the flags choose, as they change it, with its line.
fn next(source: &mut Source, args: &ImportArgs) -> Result<Option<(usize, Record)>, Failure> {
    while let Some((line, mut record)) = source.next()? {
        if args.bucket.as_ref().is_none_or(|bucket| *bucket == record.key.bucket) {
            record.key.bucket = args.into.clone().unwrap_or(record.key.bucket);
            record.expiries().filter(|_| args.no_expiry).for_each(|at_ms| *at_ms = 0);
            return Ok(Some((line, record)));
        }
    }
    Ok(None)
}

/// Writes the `keys` that the check has found.
async fn write_all(
    source: &mut Source,
    client: &Client,
    args: &ImportArgs,
    keys: u64,
    progress: &Progress,
    totals: &mut Totals,
) -> Result<(), Failure> {
    let mut tasks = JoinSet::new();
    loop {
        progress.set(totals.done as f64 / keys.max(1) as f64, totals.describe(keys));
        while tasks.len() < KEYS_IN_FLIGHT
            && let Some((line, record)) = next(source, args)?
        {
            let (client, overwrites) = (client.clone(), args.overwrite);
            tasks.spawn(async move { (line, record.key.clone(), write_key(&client, record, overwrites).await) });
        }
        let Some(ended) = tasks.join_next().await else { break };
        let (line, key, outcome) = ended.map_err(|error| Failure::failed(error.to_string()))?;
        if let Some(why) = totals.add(outcome.map_err(|error| source.at(line, failure(&error)))?) {
            progress.note(&left_out(source, line, &key, &why));
        }
    }
    if totals.done == keys { Ok(()) } else { Err(source.about("the file has changed since it was checked")) }
}

async fn write_key(client: &Client, record: Record, overwrites: bool) -> Result<Outcome, KvError> {
    match record.kind() {
        RecordKind::Value => write::write(client, record, overwrites).await,
        RecordKind::Map => map::write(client, &record.key, record.entries, overwrites).await,
        RecordKind::Redis => redis::write(client, &record, overwrites).await,
    }
}

/// The line that names a key which is not imported.
fn left_out(source: &Source, line: usize, key: &Key, why: &str) -> String {
    source.at(line, Failure::failed(format!("{} is left out: {why}", key.short_name()))).message
}

/// The failure of a request, without advice about flags that `import` lacks.
fn failure(error: &KvError) -> Failure {
    match error.code {
        ErrorCode::QuorumNotReached | ErrorCode::DeadlineExceeded => {
            Failure::kv(error).hint(format!("`{}` shows which nodes are reachable.", program::command("status")))
        }
        _ => maps::failure(error),
    }
}

impl Totals {
    /// Counts a key. Returns why it was left out, if the person should read that.
    fn add(&mut self, outcome: Outcome) -> Option<String> {
        self.done += 1;
        match outcome {
            Outcome::Written => self.written += 1,
            Outcome::Unchanged => self.unchanged += 1,
            Outcome::Merged => self.merged += 1,
            Outcome::Kept { is_written } => {
                self.kept += 1;
                *if is_written { &mut self.written } else { &mut self.unchanged } += 1;
            }
            Outcome::KeptRedis => {
                self.kept_redis += 1;
                self.unchanged += 1;
            }
            Outcome::Expired => {
                self.expired += 1;
                return (self.expired <= EXPIRED_NAMED_MAX).then(|| check::EXPIRED.to_owned());
            }
            Outcome::Refused(refusal) => {
                self.left_out += 1;
                return Some(self.refusal.insert(refusal).message.clone());
            }
        }
        None
    }

    fn describe(&self, keys: u64) -> String {
        format!("{} of {} done", self.done, count(keys, "key"))
    }

    fn report(self) -> Result<(), Failure> {
        let Totals { done, written, unchanged, merged, kept, kept_redis, expired, left_out, refusal } = self;
        style::print(format!("{}: {} written, {unchanged} there before\n", count(done, "key"), written + merged))?;
        if expired > 0 {
            let keys = count(expired, "key");
            style::note(&format!("{keys} had expired; --dry-run names all such keys, and --no-expiry imports them"));
        }
        if merged > 0 {
            let keys = count(merged, "key");
            style::note(&format!("{keys} had other values, which stay as siblings; --overwrite replaces them"));
        }
        if kept > 0 {
            let maps = count(kept, "map");
            style::note(&format!("{maps} had other fields or counts, which stay; --overwrite replaces them"));
        }
        if kept_redis > 0 {
            let keys = count(kept_redis, "Redis key");
            style::note(&format!("{keys} had other content, which stays; --overwrite replaces it"));
        }
        let Some(Failure { exit, hint, .. }) = refusal else { return Ok(()) };
        Err(Failure::new(exit, format!("left out {}, named above; the others are done", count(left_out, "key")))
            .hint(hint))
    }
}
