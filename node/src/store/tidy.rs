//! Merges tables and deletes the merged ones while the disk is full. The storage engine does both only
//! when it writes new tables. While puts are refused it hardly ever does, so the space would never
//! become free.

use std::sync::{Arc, Mutex, Weak};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use fjall::compaction::Leveled;
use fjall::{AbstractTree, Database, Keyspace, LsmError};

use super::merges::{self, GROWTH, TABLES_MERGED, TABLES_UNMERGED};
use super::shares::JOURNAL_BYTES;
use super::volume;

/// With less room than this, no merge is begun.
pub(super) const ROOM_MIN: u64 = 2 << 20;
/// The least time from one start of the work to the next.
const INTERVAL: Duration = Duration::from_millis(200);

/// What is tidied.
pub(super) struct Tables {
    pub(super) db: Database,
    pub(super) spaces: [Keyspace; 3],
    /// The size of a merged table.
    pub(super) table_bytes: u64,
    /// The work ends early once the owner of this is gone.
    pub(super) store: Weak<()>,
    /// Held by a scan while it chooses its tables.
    pub(super) choosing: Arc<Mutex<()>>,
}

/// The work on a thread of its own, if there is any, and when it was last started.
#[derive(Default)]
pub(super) struct Tidying {
    work: Option<JoinHandle<()>>,
    started: Option<Instant>,
}

impl Tidying {
    /// Whether the last work has ended, and there may be something to do again.
    pub(super) fn is_due(&self) -> bool {
        let is_over = self.work.as_ref().is_none_or(JoinHandle::is_finished);
        is_over && self.started.is_none_or(|started| started.elapsed() >= INTERVAL)
    }

    /// Starts to tidy up. If the system cannot start a thread, nothing happens.
    pub(super) fn start(&mut self, work: impl FnOnce() + Send + 'static) {
        self.started = Some(Instant::now());
        self.work = thread::Builder::new().name("driftkv-tidy".to_owned()).spawn(work).ok();
    }
}

impl Drop for Tidying {
    /// Waits for the thread, because nobody can open the database again before it is gone.
    fn drop(&mut self) {
        if let Some(work) = self.work.take() {
            let _ = work.join();
        }
    }
}

impl Tables {
    /// What is older than this sequence number may go. A scan takes its number first and its tables after that,
    /// so none may be between the two.
    pub(super) fn watermark(&self) -> u64 {
        let _no_scan = self.choosing.lock();
        self.db.visible_seqno()
    }

    /// What one merge may write. A volume that cannot hold two journals has no tables, and must get none.
    pub(super) fn room(&self) -> u64 {
        let [meta, ..] = &self.spaces;
        volume::size(meta.path()).map_or(0, |(total, free)| if total < 2 * JOURNAL_BYTES { 0 } else { free / 2 })
    }

    /// Deletes the tables that were merged. Every read asks for the newest ones, so nobody misses them.
    pub(super) fn delete_merged(&self) {
        let watermark = self.watermark();
        for space in &self.spaces {
            let deleted = space.tree.get_version_history_lock().maintenance(space.path(), watermark);
            if let Err(error) = deleted {
                tracing::warn!(%error, "merged tables cannot be deleted");
            }
        }
    }

    /// Merges the tables as the engine would.
    pub(super) fn tidy(&self) {
        self.spaces.iter().for_each(|space| self.merge_all(space));
    }

    fn merge_all(&self, space: &Keyspace) {
        let mut last = None;
        while self.store.strong_count() > 0 {
            // A merge makes another version of the list of tables.
            let version = space.tree.current_version().id();
            if last.replace(version) == Some(version) {
                return;
            }
            if let Err(error) = self.merge_once(space) {
                tracing::warn!(%error, "tables cannot be merged");
                return;
            }
            self.delete_merged();
        }
    }

    fn merge_once(&self, space: &Keyspace) -> Result<(), LsmError> {
        // A merge that does not fit would wait for ever, and keep the space that it has taken.
        let levels: Vec<u64> = space.tree.current_version().iter_levels().map(|level| level.size()).collect();
        let room = self.room();
        if room < ROOM_MIN || merges::next(&levels, self.table_bytes) > room / 2 * 3 {
            return Ok(());
        }
        // The engine waits until there are a few new tables. Here, one is enough. The size of a table also limits
        // that of a merge. The lower levels have the same sizes as usual.
        let table_bytes = self.table_bytes.min(room / TABLES_MERGED);
        let second = (self.table_bytes * TABLES_UNMERGED * GROWTH) as f32 / table_bytes as f32;
        let strategy = Leveled::default()
            .with_l0_threshold(1)
            .with_table_target_size(table_bytes)
            .with_level_ratio_policy(vec![second, GROWTH as f32]);
        space.tree.compact(Arc::new(strategy), self.watermark())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::sync::Arc;

    use fjall::{Database, KeyspaceCreateOptions};

    use super::{Tables, Tidying};

    #[test]
    fn tables_that_were_replaced_are_gone_without_another_write() {
        let dir = tempfile::tempdir().unwrap();
        let db = Database::builder(dir.path()).open().unwrap();
        let spaces = ["a", "b", "c"].map(|name| db.keyspace(name, KeyspaceCreateOptions::default).unwrap());
        let [space, ..] = &spaces;
        for n in 0..3_u8 {
            space.insert("key", vec![n; 1 << 20]).unwrap();
            space.rotate_memtable_and_wait().unwrap();
        }
        let store = Arc::new(());
        let mut tidying = Tidying::default();
        assert!(tidying.is_due());
        let (spaces, store) = (spaces.clone(), Arc::downgrade(&store));
        let tables = Tables { choosing: Default::default(), db: db.clone(), spaces, table_bytes: 1 << 20, store };
        tidying.start(move || tables.tidy());
        drop(tidying);
        assert_eq!(space.table_count(), 1);
        assert_eq!(std::fs::read_dir(space.path().join("tables")).unwrap().count(), 1);
        assert_eq!(space.get("key").unwrap().unwrap().to_vec(), vec![2; 1 << 20]);
    }
}
