//! Finds out how much of the tables is garbage, and rewrites them without it.
//! Invariant: no merge is begun that is expected to write more than half of the free space.

use std::thread;
use std::time::Duration;

use fjall::{AbstractTree, Keyspace};

use crate::store::tidy::Tables;

/// Tables are rewritten from this share of garbage on, in percent: usually, and on a full disk.
const GARBAGE_PERCENT: (u64, u64) = (20, 3);
/// Less garbage than this is never worth it.
const GARBAGE_BYTES_MIN: u64 = 64 << 10;
/// Up to this size, all tables are merged at once if there is room. No other merge runs meanwhile.
const AT_ONCE_BYTES_MAX: u64 = 1 << 30;
/// How often the tables are pushed down at most.
const PASSES: usize = 4;
/// How many entries and bytes of a space are read to estimate its garbage, if its tables are not more.
const SAMPLE_ENTRIES: u64 = 4_096;
const SAMPLE_BYTES: u64 = 32 << 20;
/// The engine does not tell when it has written a table.
const POLL: Duration = Duration::from_millis(10);

impl Tables {
    /// Frees what it can of the space of deleted and replaced records.
    pub(in crate::store) fn reclaim(&self, is_full: bool) {
        let percent = if is_full { GARBAGE_PERCENT.1 } else { GARBAGE_PERCENT.0 };
        let rewrite = |space| self.rewrite(space, percent, &|| self.room());
        // Garbage that only overwrites have made is left to the engine while there is space.
        let mut chosen = self.spaces.iter().filter(|space| is_full || space.tree.tombstone_count() > 0);
        if let Err(error) = self.flush().and_then(|()| chosen.try_for_each(rewrite)) {
            tracing::warn!(%error, "the space of deleted records cannot be freed");
        }
    }

    /// Has the newest writes become tables, and waits for that. The engine then deletes old journals.
    pub(in crate::store) fn flush(&self) -> fjall::Result<()> {
        for space in &self.spaces {
            // The engine would never write again if this failed.
            if space.tree.active_memtable().size() + (1 << 20) < self.room() {
                space.rotate_memtable()?;
            }
            while space.tree.sealed_memtable_count() > 0 && self.store.strong_count() > 0 {
                thread::sleep(POLL);
            }
        }
        self.delete_merged();
        Ok(())
    }

    /// Rewrites the tables of a space while `percent` of them are garbage. `room`: what a merge may write now.
    pub(in crate::store) fn rewrite(
        &self,
        space: &Keyspace,
        percent: u64,
        room: &dyn Fn() -> u64,
    ) -> fjall::Result<()> {
        let before = space.disk_space();
        for _ in (0..PASSES).take_while(|_| self.store.strong_count() > 0) {
            let (size, garbage) = (space.disk_space(), garbage(space)?);
            // The sample can miss a whole partition that has moved away, but its deletes show.
            let deletes = space.tree.tombstone_count() * 100 / (space.approximate_len() as u64).max(1);
            if garbage.max(size / 100 * deletes) < (size / 100 * percent).max(GARBAGE_BYTES_MIN) {
                break;
            }
            if size <= AT_ONCE_BYTES_MAX && size.saturating_sub(garbage) + size / 16 + (1 << 20) < room() {
                space.tree.major_compact(self.table_bytes / 4, self.watermark())?;
                self.delete_merged();
                break;
            }
            self.push_down(space, room)?;
        }
        let after = space.disk_space();
        if after < before {
            tracing::info!(space = &**space.name(), before, after, "tables were rewritten without deleted records");
        }
        Ok(())
    }
}

/// Estimates how many bytes of the tables no read can see. Keys lie in the order of their hashes, so the last
/// entries of a table are a fair sample of it.
fn garbage(space: &Keyspace) -> fjall::Result<u64> {
    let (version, mut garbage) = (space.tree.current_version(), 0);
    let tables = version.table_count().max(1) as u64;
    for table in version.iter_tables() {
        let (mut all, mut dead) = (0, 0);
        for entry in table.iter().rev().take(SAMPLE_ENTRIES.div_ceil(tables) as usize) {
            let entry = entry?;
            let newest = space.tree.get_internal_entry(&entry.key.user_key, u64::MAX)?;
            let bytes = (entry.key.user_key.len() + entry.value.len()) as u64;
            all += bytes;
            dead += if newest.is_some_and(|newest| newest.key.seqno == entry.key.seqno && !entry.is_tombstone()) {
                0
            } else {
                bytes
            };
            if all > SAMPLE_BYTES / tables {
                break;
            }
        }
        garbage += table.metadata.file_size.saturating_mul(dead) / all.max(1);
    }
    Ok(garbage)
}
