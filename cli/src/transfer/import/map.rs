//! Imports one map.
//! Invariant: the map is read first and gets only the fields and counters that it lacks, so an import can be
//! repeated. With `--overwrite`, those that differ are changed too. Other names always stay.
//!
//! That read may miss an increment of an import that was interrupted, or that runs at the same time. So the request
//! id of increments is made from what they add, and they are sent as retries. The nodes then count them once.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use bytes::Bytes;
use driftkv_admin::ring;
use driftkv_client::{Client, GetOptions, KvError, MapUpdate, PutOptions};
use driftkv_proto::v1::{Entry, MapReply, ReadMode};

use super::write::{Outcome, TIMEOUT, lasts, refused, time_left};
use crate::key::Key;
use crate::maps::entry;

/// The most changes that a node takes in one update.
const CHANGES_MAX: usize = 1_000;
/// The largest amount that a node adds or subtracts.
const AMOUNT_MAX: u64 = 1 << 53;

/// An entry of the file that the map should get.
struct Need<'a> {
    entry: &'a Entry,
    /// The count that the map has.
    before: i64,
    /// Whether its counter must be removed first, because no increment makes it like that of the file.
    begins_anew: bool,
}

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
        for batch in batches(entries) {
            let mut needs = Vec::new();
            for wanted in batch {
                match found.get(&(&wanted.name, entry::kind(wanted))) {
                    None => needs.push(Need { entry: wanted, before: 0, begins_anew: false }),
                    Some(there) if there.what == wanted.what && lasts(there.expires_at_ms, wanted.expires_at_ms) => {}
                    Some(there) if overwrites => {
                        needs.push(Need::over(wanted, there, found.contains_key(&(&wanted.name, "field"))));
                    }
                    Some(_) => has_kept = true,
                }
            }
            self.send(&needs).await?;
        }
        Ok(match (has_kept, self.written > 0) {
            (true, is_written) => Outcome::Kept { is_written },
            (false, true) => Outcome::Written,
            (false, false) => Outcome::Unchanged,
        })
    }

    /// Writes entries of one kind, of which the last one expires last.
    async fn send(&mut self, needs: &[Need<'_>]) -> Result<(), KvError> {
        let Some(last) = needs.last().map(|need| need.entry) else { return Ok(()) };
        let old: Vec<_> = needs.iter().filter(|need| need.begins_anew).map(|need| need.entry.name.clone()).collect();
        if !old.is_empty() {
            self.update(old.into_iter().fold(MapUpdate::new(), MapUpdate::remove), 0, None).await?;
        }
        let counted: Vec<&Need> = needs.iter().filter(|need| need.amount() != 0).collect();
        if !counted.is_empty() {
            self.count(&counted, last.expires_at_ms).await?;
        }
        // A counter gets 0. That creates one whose count is 0, and lets reaping tidy up after the retries of others.
        let changes = needs.iter().fold(MapUpdate::new(), |all, Need { entry, .. }| match entry::value(entry) {
            Some(value) => all.put(entry.name.clone(), value.clone()),
            None => all.add(entry.name.clone(), 0),
        });
        self.update(changes, last.expires_at_ms, None).await?;
        self.written += needs.len();
        Ok(())
    }

    async fn count(&self, needs: &[&Need<'_>], expires_at_ms: u64) -> Result<(), KvError> {
        let changes = needs.iter().fold(MapUpdate::new(), |all, need| all.add(need.entry.name.clone(), need.amount()));
        let mut id = first_id(self.key, needs);
        loop {
            let reply = self.update(changes.clone(), expires_at_ms, Some(id)).await?;
            // If the nodes know the id and the counts are as they were read, an earlier import has used it, and its
            // increments were removed or undone since. Every import goes on with the same next id.
            if !reply.was_applied || needs.iter().any(|need| reply.count(&need.entry.name) != need.before) {
                return Ok(());
            }
            id = id.wrapping_add(1);
        }
    }

    async fn update(&self, changes: MapUpdate, expires_at_ms: u64, id: Option<u128>) -> Result<MapReply, KvError> {
        let client = self.client.with_ttl(time_left(expires_at_ms).unwrap_or(Duration::from_millis(1)));
        let request_id = id.map(|id| Bytes::copy_from_slice(&id.to_be_bytes()));
        let options = PutOptions { request_id, is_retry: id.is_some(), timeout: TIMEOUT, ..PutOptions::default() };
        let outcome = client.update_map(&self.key.bucket, self.key.bytes.clone(), changes, options).await;
        // The client takes any refusal of a retry for uncertain, but this one is only marked as such.
        outcome.map_err(|error| KvError { maybe_applied: error.maybe_applied && error.is_retriable(), ..error })
    }
}

impl<'a> Need<'a> {
    /// Replaces what is `there`. A remove would take the field of a counter's name too, so it is left out beside one.
    fn over(entry: &'a Entry, there: &Entry, has_field: bool) -> Need<'a> {
        let (count, before) = (entry::count(entry).unwrap_or(0), entry::count(there).unwrap_or(0));
        let is_out_of_reach = count.abs_diff(before) > AMOUNT_MAX || !lasts(there.expires_at_ms, entry.expires_at_ms);
        let begins_anew = is_out_of_reach && !has_field && count.unsigned_abs() <= AMOUNT_MAX;
        Need { entry, before: if begins_anew { 0 } else { before }, begins_anew }
    }

    /// What its counter lacks. It is 0 for a field.
    fn amount(&self) -> i64 {
        entry::count(self.entry).map_or(0, |count| count.saturating_sub(self.before))
    }
}

/// The entries that can share an update, in the order of their expiries. An update has one time to live, so they
/// expire within one second. It names each name once, so they are of one kind.
fn batches(entries: &[Entry]) -> Vec<Vec<&Entry>> {
    let mut groups: BTreeMap<_, Vec<&Entry>> = BTreeMap::new();
    for it in entries {
        groups.entry((entry::kind(it), it.expires_at_ms.div_ceil(1_000))).or_default().push(it);
    }
    groups.values_mut().for_each(|group| group.sort_by_key(|it| (it.expires_at_ms, &it.name)));
    groups.values().flat_map(|group| group.chunks(CHANGES_MAX)).map(<[_]>::to_vec).collect()
}

/// A hash of the key and of these increments.
fn first_id(key: &Key, needs: &[&Need<'_>]) -> u128 {
    needs.iter().fold(ring::map_position(&key.bucket, &key.bytes), |hash, need| {
        let parts =
            [&hash.to_be_bytes()[..], &need.before.to_be_bytes(), &need.amount().to_be_bytes(), &need.entry.name];
        ring::position("", &parts.concat())
    })
}
