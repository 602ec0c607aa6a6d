//! Checks that a store still has what it acknowledged. It reads every key that runs have written,
//! and accounts for every acknowledged write.
//!
//! Reading order:
//! - `writes`: what the histories say was written.
//! - `final_read`: what is there now.
//! - `judge`: what is missing.
//! - `maps`: all three for counters and members.
//! - `coverage`: the same question about a single replica.
//!
//! Invariants:
//! - A write is not called lost if a majority of its owners shows it before `Reading::settle` is
//!   over. A sloppy quorum may keep a write where reads miss it until it is handed over (Dynamo,
//!   SOSP 2007, 4.6).
//! - A write is not called lost if a write that has no line in these histories may have replaced
//!   it. Such a write comes from another run, or from a load client that was killed.
//!
//! Not here: whether the reads during the run were consistent.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use driftkv_client::Connector;
use driftkv_proto::error::KvError;
use driftkv_proto::v1::ReadMode;
use serde::Serialize;

use driftkv_judge::history::{FinalRead, ReadError};
use driftkv_judge::run_verdict::MapRun;

mod coverage;
mod final_read;
mod judge;
mod maps;
mod writes;

pub use coverage::Coverage;
pub(crate) use final_read::name;

/// The result of the check. Values are named `RUN/ID`. Of each kind of trouble at most
/// [`SHOWN_MAX`] are listed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct WriteAudit {
    /// The number of runs.
    pub runs: usize,
    /// How many of them have a history without an end. Their load client was killed, so their last
    /// writes have no line.
    pub unfinished_runs: usize,
    /// The number of keys that the runs have written. All of them were read.
    pub keys: usize,
    /// The number of acknowledged writes, including deletes.
    pub acknowledged: u64,
    /// The number of writes without a known outcome. They may be there or not.
    pub unknown: u64,
    /// The number of live values that these runs wrote.
    pub values: u64,
    /// The number of live values that others wrote.
    pub foreign: u64,
    /// How many acknowledged writes are neither there nor replaced by a write that had seen them.
    pub lost_count: u64,
    /// The lost writes.
    pub lost: Vec<Place>,
    /// How many acknowledged writes are missing but may have been replaced. Either their key has a
    /// value or a delete that none of these histories contains, or a run is unfinished.
    pub unjudged_count: u64,
    /// How many acknowledged writes were missing at first and appeared later. They were never lost,
    /// but some reads missed them.
    pub late_count: u64,
    /// When the last of them appeared, in milliseconds after the first reading. 0 if there was
    /// none.
    pub late_ms: u64,
    /// How many values are there that must not be: refused, damaged, replaced, or written by
    /// nobody.
    pub wrong_count: u64,
    /// The wrong values.
    pub wrong: Vec<Place>,
    /// What the maps of the runs held when they were last read.
    #[serde(skip)]
    pub maps: FinalRead,
    /// The values that the keys in `lost` held when they were last read.
    #[serde(skip)]
    pub instead: BTreeMap<String, Vec<String>>,
    /// The values that each key held when it was last read, in the order of their names.
    #[serde(skip)]
    pub held: BTreeMap<String, Vec<String>>,
    /// Some lost changes of maps, each as its key and its line in the history.
    #[serde(skip)]
    pub lost_changes: Vec<(String, u64)>,
}

/// A value of a key, and what is wrong with it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Place {
    /// The key, in the bucket of its run.
    pub key: String,
    /// `RUN/ID`, or a name in a map.
    pub value_id: String,
    /// What is wrong with it.
    pub why: String,
}

/// How many lost and how many wrong values are listed.
pub const SHOWN_MAX: usize = 20;

/// How the keys are read.
#[derive(Clone, Debug)]
pub struct Reading {
    /// How the nodes are reached.
    pub connector: Connector,
    /// The addresses of the nodes' client ports.
    pub endpoints: Vec<String>,
    /// The number of replicas that must answer. 0 means the default of the cluster.
    pub r: u32,
    /// Time limit for each key, over all attempts.
    pub timeout: Duration,
    /// How long a missing write may take to appear. With zero, each key is read once.
    pub settle: Duration,
}

/// The names of the live values of each key.
#[derive(Debug, Default)]
struct Found {
    there: BTreeMap<String, Vec<String>>,
    /// The values that earlier readings found. A value that was wrong once stays wrong.
    before: BTreeMap<String, Vec<String>>,
}

impl Found {
    /// Adds the result of a later reading.
    fn add(&mut self, read: BTreeMap<String, Vec<String>>) {
        for (key, names) in read {
            let Some(old) = self.there.insert(key.clone(), names) else { continue };
            self.before.entry(key).or_default().extend(old);
        }
    }
}

/// Pause between two readings of the keys with missing writes.
const PAUSE: Duration = Duration::from_millis(200);

/// Why there is no verdict.
#[derive(Debug, thiserror::Error)]
pub enum CheckError {
    /// A history cannot be read.
    #[error(transparent)]
    History(#[from] ReadError),
    /// The runs wrote to different buckets.
    #[error("{}: its keys are in bucket {bucket}, those of the other runs in {other}", .path.display())]
    Buckets {
        /// The run that differs.
        path: PathBuf,
        /// The bucket of this run.
        bucket: String,
        /// The bucket of the other runs.
        other: String,
    },
    /// A key cannot be read, so nothing is known about it.
    #[error("{key}: {error}")]
    Unreadable {
        /// The key.
        key: String,
        /// Why it cannot be read.
        error: KvError,
    },
    /// An endpoint is not an address. Nothing was read.
    #[error(transparent)]
    Endpoint(KvError),
    /// A task of the check panicked.
    #[error("the check failed: {0}")]
    Broken(String),
}

/// Reads every key that the runs in these directories have written, and judges what is there. Keys
/// with missing writes are read again from a majority of their owners, until nothing is missing or
/// `Reading::settle` is over. An error means that there is no verdict.
pub async fn acknowledged(runs: &[PathBuf], reading: &Reading) -> Result<WriteAudit, CheckError> {
    audit(runs, reading, None).await
}

/// Like [`acknowledged`], where the endpoints are those of one of several regions that took the writes. A remove
/// need not have seen the changes that another region acknowledged before it.
pub async fn in_region(runs: &[PathBuf], reading: &Reading) -> Result<WriteAudit, CheckError> {
    audit(runs, reading, Some(&reading.endpoints)).await
}

async fn audit(runs: &[PathBuf], reading: &Reading, region: Option<&[String]>) -> Result<WriteAudit, CheckError> {
    let written = writes::read(runs)?;
    let keys: Vec<String> = written.keys.keys().cloned().collect();
    let mut found = Found::default();
    found.add(final_read::all(&written, keys, reading, ReadMode::Eventual).await?);
    let (since, mut late_ms) = (Instant::now(), 0);
    let (verdict, mut missing) = judge::judge(&written, written.keys.keys(), &found);
    let (at_first, mut lost_count) = (verdict.lost_count + verdict.unjudged_count, verdict.lost_count);
    while !missing.is_empty() && since.elapsed() < reading.settle {
        tokio::time::sleep(PAUSE).await;
        found.add(final_read::all(&written, missing.clone(), reading, ReadMode::Monotonic).await?);
        let (again, still) = judge::judge(&written, missing.iter(), &found);
        if again.lost_count < lost_count {
            late_ms = u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX);
        }
        (lost_count, missing) = (again.lost_count, still);
    }
    let (verdict, _) = judge::judge(&written, written.keys.keys(), &found);
    let late_count = at_first.saturating_sub(verdict.lost_count + verdict.unjudged_count);
    let mut held = found.there;
    for values in held.values_mut() {
        values.retain(|name| name != final_read::DELETED);
        values.sort_unstable();
    }
    let values_of = |place: &Place| (place.key.clone(), held.get(&place.key).cloned().unwrap_or_default());
    let instead = verdict.lost.iter().map(values_of).collect();
    let mut audit = WriteAudit { late_count, late_ms, instead, held, unfinished_runs: written.unfinished, ..verdict };
    for run in runs {
        if let Some(run) = MapRun::read(run, region)? {
            maps::add(&mut audit, &run, reading).await?;
        }
    }
    Ok(audit)
}
