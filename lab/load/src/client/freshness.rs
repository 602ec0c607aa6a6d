//! Estimates in bounded memory how many reads are stale while a run goes on. The estimate follows
//! the real-time rule of `driftkv_judge::judges::staleness`, which judges the whole history
//! afterwards.
//!
//! A write is *over* when it is acknowledged or when a read returns it, whichever comes first. A
//! read is stale if a newer write of its key was acknowledged before the read was sent. A write is
//! newer if it was sent after the write of the returned value was over. Only real time counts here,
//! not contexts. Of several siblings, the one that was over last counts. For an empty answer, the
//! last delete counts. A delete may remove every value that was sent before the delete was over.
//!
//! Limits: only the first keys of a run are followed, and only the last writes of each. A read that
//! returns an older value counts as stale only if that is certain. Reads that return values of
//! other runs are not counted.
//! Tables are sharded by key. A lock is held for a lookup, never during a request.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::plan::ValueId;
use driftkv_judge::history::Status;

const SHARDS: usize = 64;
/// The number of keys that a shard follows. All shards together follow 65,536 keys, and each key
/// takes at most about a kilobyte.
const KEYS_MAX: usize = 1 << 10;
/// The number of finished writes to remember for each key.
const WRITES_MAX: usize = 16;

/// What the run knows about its keys. Times are in nanoseconds since the run began.
pub(super) struct Freshness {
    shards: Vec<Mutex<HashMap<u64, Key>>>,
}

/// What was known about a key just before a read was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Before {
    /// The latest send time among the acknowledged writes.
    newest_sent_ns: u64,
}

#[derive(Default)]
struct Key {
    writes: Vec<Write>,
    newest_sent_ns: Option<u64>,
    /// All forgotten writes had ended by this time.
    forgotten_end_ns: u64,
    was_deleted: bool,
}

struct Write {
    id: ValueId,
    is_delete: bool,
    sent_ns: u64,
    /// When the write was acknowledged. `None` if it is still under way or its outcome is unknown.
    end_ns: Option<u64>,
    is_unknown: bool,
    /// The end of the first read that returned this write. The write had taken effect by then, even
    /// if it was acknowledged later.
    first_read_ns: Option<u64>,
}

impl Freshness {
    pub(super) fn new() -> Self {
        Self { shards: (0..SHARDS).map(|_| Mutex::default()).collect() }
    }

    /// Records that a write is about to be sent.
    pub(super) fn writing(&self, key: u64, id: ValueId, is_delete: bool, now_ns: u64) {
        let Some(mut shard) = self.shard(key) else { return };
        if shard.len() >= KEYS_MAX && !shard.contains_key(&key) {
            return;
        }
        let known = shard.entry(key).or_default();
        known.evict(now_ns);
        known.was_deleted |= is_delete;
        known.writes.push(Write {
            id,
            is_delete,
            sent_ns: now_ns,
            end_ns: None,
            is_unknown: false,
            first_read_ns: None,
        });
    }

    /// Records the outcome of a write. `sent_ns` is the time at which it was sent, if it was.
    pub(super) fn wrote(&self, key: u64, id: ValueId, sent_ns: Option<u64>, end_ns: u64, status: Status) {
        let Some(mut shard) = self.shard(key) else { return };
        let Some(known) = shard.get_mut(&key) else { return };
        match (sent_ns, status) {
            (Some(sent_ns), Status::Ok) => {
                known.newest_sent_ns = known.newest_sent_ns.max(Some(sent_ns));
                for write in known.writes.iter_mut().filter(|write| write.id == id) {
                    (write.sent_ns, write.end_ns) = (sent_ns, Some(end_ns));
                }
            }
            (Some(_), Status::Info) => {
                for write in known.writes.iter_mut().filter(|write| write.id == id) {
                    write.is_unknown = true;
                }
            }
            _ => known.writes.retain(|write| write.id != id),
        }
    }

    /// Call this before a read is sent. Returns `None` if the read cannot be stale or the key is
    /// not followed.
    pub(super) fn reading(&self, key: u64) -> Option<Before> {
        let newest_sent_ns = self.shard(key)?.get(&key)?.newest_sent_ns?;
        Some(Before { newest_sent_ns })
    }

    /// Whether a read that returned `values` by `end_ns` is stale. Call this for every read,
    /// because each shows that the writes of its values are over.
    pub(super) fn is_stale(&self, key: u64, before: Option<Before>, values: &[ValueId], end_ns: u64) -> Option<bool> {
        let mut shard = self.shard(key)?;
        let known = shard.get_mut(&key)?;
        let newest_end_ns = match values {
            [] => known.last_delete(end_ns),
            _ => values.iter().map(|id| known.end_of(*id, end_ns)).max().max(known.deletes_over(end_ns)),
        };
        let newest_sent_ns = before?.newest_sent_ns;
        Some(newest_end_ns.is_none_or(|newest_end_ns| newest_sent_ns > newest_end_ns))
    }

    fn shard(&self, key: u64) -> Option<MutexGuard<'_, HashMap<u64, Key>>> {
        let shard = self.shards.get((key % SHARDS as u64) as usize)?;
        Some(shard.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Key {
    /// Forgets the finished write that ended first. Writes under way stay, and their number is
    /// limited by the operations in flight.
    fn evict(&mut self, now_ns: u64) {
        if self.writes.len() < WRITES_MAX {
            return;
        }
        let over = self.writes.iter().enumerate().filter(|(_, write)| write.end_ns.is_some() || write.is_unknown);
        let end = |write: &Write| write.end_ns.or(write.first_read_ns);
        let first = over.min_by_key(|(_, write)| (end(write).unwrap_or(u64::MAX), write.sent_ns));
        if let Some(place) = first.map(|(place, _)| place) {
            let gone = self.writes.swap_remove(place);
            self.forgotten_end_ns = self.forgotten_end_ns.max(end(&gone).unwrap_or(now_ns));
        }
    }

    /// Records that a read which ended at `read_ns` returned the write `id`. Returns the time at
    /// which that write was over.
    fn end_of(&mut self, id: ValueId, read_ns: u64) -> u64 {
        let Some(write) = self.writes.iter_mut().find(|write| write.id == id) else { return self.forgotten_end_ns };
        let first_ns = write.first_read_ns.map_or(read_ns, |first_ns| first_ns.min(read_ns));
        write.first_read_ns = Some(first_ns);
        write.end_ns.map_or(first_ns, |end_ns| end_ns.min(first_ns))
    }

    /// The latest end among the deletes that were sent by `read_ns`, including forgotten ones. `None`
    /// if there were no such deletes.
    fn deletes_over(&self, read_ns: u64) -> Option<u64> {
        self.last_delete(read_ns).max(self.was_deleted.then_some(self.forgotten_end_ns))
    }

    /// The end of the last delete that can explain an empty answer at `read_ns`, or `None` if there
    /// was none.
    fn last_delete(&self, read_ns: u64) -> Option<u64> {
        let deletes = self.writes.iter().filter(|write| write.is_delete && write.sent_ns <= read_ns);
        let last = deletes.map(|write| write.end_ns.unwrap_or(u64::MAX)).max();
        last.or(self.was_deleted.then_some(self.forgotten_end_ns))
    }
}

#[cfg(test)]
mod tests;
