//! Imports one map.
//! Invariant: the map is read first and gets only the fields and counters that it lacks, so an import can be
//! repeated. With `--overwrite`, those that differ are changed too. Other names always stay.
//!
//! That read may miss an increment of an import that was interrupted, or that runs at the same time. So the nodes
//! are told that these are imports. They then count each counter once, and let the map be as large as a merge may.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use driftkv_client::{Client, GetOptions, KvError, MapUpdate, PutOptions};
use driftkv_proto::v1::{Entry, ErrorCode, Imported, MapReply, ReadMode, imported};

use super::write::{Outcome, TIMEOUT, lasts, refused, time_left};
use crate::key::Key;
use crate::maps::entry;

/// The most changes that a node takes in one update.
const CHANGES_MAX: usize = 1_000;
/// An update ends with the entry that takes it beyond this size.
const BYTES_MAX: usize = 512 << 10;
const OLD_NODES: &str =
    "the nodes run a release before 0.4.0; upgrade them, or import with the driftkv of their release";

/// The map that is written.
struct Target<'a> {
    client: &'a Client,
    key: &'a Key,
    /// How many entries have arrived.
    written: usize,
}

/// Gives the map the entries of a record.
///
/// Errors: the cluster fails for a reason that is not about this key.
pub async fn write(client: &Client, key: &Key, mut entries: Vec<Entry>, overwrites: bool) -> Result<Outcome, KvError> {
    entries.retain(|entry| time_left(entry.expires_at_ms).is_some());
    if entries.is_empty() {
        return Ok(Outcome::Expired);
    }
    let mut target = Target { client, key, written: 0 };
    let outcome = target.fill(&entries, overwrites).await;
    outcome.or_else(|error| refused(error, target.written, "fields and counters"))
}

/// Reads the map from a majority.
pub async fn read(client: &Client, key: &Key, timeout: Option<Duration>) -> Result<MapReply, KvError> {
    client.get_map(&key.bucket, key.bytes.clone(), GetOptions { mode: ReadMode::Monotonic, r: 0, timeout }).await
}

impl Target<'_> {
    async fn fill(&mut self, entries: &[Entry], overwrites: bool) -> Result<Outcome, KvError> {
        let found = read(self.client, self.key, TIMEOUT).await?.entries;
        let found: HashMap<_, _> = found.iter().map(|it| ((&it.name, entry::kind(it)), it)).collect();
        let mut has_kept = false;
        let mut needed = Vec::new();
        for wanted in entries {
            match found.get(&(&wanted.name, entry::kind(wanted))) {
                Some(there) if there.what == wanted.what && lasts(there.expires_at_ms, wanted.expires_at_ms) => {}
                Some(_) if !overwrites => has_kept = true,
                _ => needed.push(wanted),
            }
        }
        for group in groups(needed) {
            self.send_all(&group, overwrites).await?;
        }
        Ok(match (has_kept, self.written > 0) {
            (true, is_written) => Outcome::Kept { is_written },
            (false, true) => Outcome::Written,
            (false, false) => Outcome::Unchanged,
        })
    }

    /// Writes one group in as few updates as the cluster takes.
    async fn send_all(&mut self, mut entries: &[&Entry], overwrites: bool) -> Result<(), KvError> {
        let mut changes_max = CHANGES_MAX;
        while !entries.is_empty() {
            let sizes = entries.iter().map(|it| it.name.len() + entry::value(it).map_or(0, |value| value.len()));
            let starts = sizes.scan(0, |sum, bytes| Some(std::mem::replace(sum, *sum + bytes)));
            let (batch, rest) =
                entries.split_at(starts.take_while(|start| *start < BYTES_MAX).take(changes_max).count());
            match self.send(batch, overwrites).await {
                Ok(()) => (entries, self.written) = (rest, self.written + batch.len()),
                // One update may have only as many bytes as one value.
                Err(error) if batch.len() > 1 && is_too_large_at_once(&error) => changes_max = batch.len() / 2,
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Writes entries of one kind, of which the last one expires last.
    async fn send(&self, entries: &[&Entry], overwrites: bool) -> Result<(), KvError> {
        let changes = entries.iter().fold(MapUpdate::new(), |all, it| {
            let what =
                entry::value(it).cloned().map(imported::What::Value).or(entry::count(it).map(imported::What::Count));
            all.import(it.name.clone(), Imported { what, overwrites })
        });
        let ttl = entries.last().and_then(|last| time_left(last.expires_at_ms)).unwrap_or(Duration::from_millis(1));
        let options = PutOptions { timeout: TIMEOUT, ..PutOptions::default() };
        let outcome =
            self.client.with_ttl(ttl).update_map(&self.key.bucket, self.key.bytes.clone(), changes, options).await;
        outcome.map(drop).map_err(|error| match error.message.contains("nothing that this version knows") {
            true => KvError { message: OLD_NODES.to_owned(), ..error },
            false => error,
        })
    }
}

fn is_too_large_at_once(error: &KvError) -> bool {
    error.code == ErrorCode::TooLarge && error.message.contains("the map") && error.message.contains(" bytes")
}

/// The entries that can share an update, in the order of their expiries. An update has one time to live, so they
/// expire within one second. It names each name once, so they are of one kind.
fn groups(entries: Vec<&Entry>) -> Vec<Vec<&Entry>> {
    let mut groups: BTreeMap<_, Vec<&Entry>> = BTreeMap::new();
    for it in entries {
        groups.entry((entry::kind(it), it.expires_at_ms.div_ceil(1_000))).or_default().push(it);
    }
    groups.values_mut().for_each(|group| group.sort_by_key(|it| (it.expires_at_ms, &it.name)));
    groups.into_values().collect()
}
