//! Pushes all tables down to the last level in small merges, so that deletes meet the values that they replace.
//! One merge of everything would need as much free space as there is live data.
//!
//! The engine lets nobody choose tables. So its leveled strategy is given sizes that leave it one choice:
//! 1. A table of deletes is small but spans all keys, so merging it would rewrite the whole next level. The top
//!    level is therefore cut into narrow tables. The strategy merges new tables first only if they are many, so
//!    it gets *probes*: tables with one delete of a random key that nobody has.
//! 2. The size of the top level cannot be chosen freely, so one more probe becomes a level above all others.
//! 3. Each other level in turn is allowed no size at all.
//! 4. What is left above the last level is gathered in one, so that the levels have their usual sizes again.
//!
//! Invariant: tables only move from one level to the next. If the engine chooses otherwise, or the process ends
//! in between, less space is freed, and nothing is lost.

use std::sync::Arc;

use fjall::{AbstractTree, Keyspace};
use lsm_tree::InternalValue;
use lsm_tree::compaction::{CompactionStrategy, Leveled, PullDown};

use crate::store::merges::{TABLES_MERGED, TABLES_UNMERGED};
use crate::store::tidy::{ROOM_MIN, Tables};

const LAST_LEVEL: u8 = 6;
const PROBES: u8 = 64;
/// The key of a probe fills a block, because a table can only end after one.
const PROBE_BYTES: usize = 4_200;
/// A size that no level reaches.
const ENDLESS: f32 = 1e18;

impl Tables {
    /// Pushes the tables of a space down once. `room`: what a merge may write now.
    pub(super) fn push_down(&self, space: &Keyspace, room: &dyn Fn() -> u64) -> fjall::Result<()> {
        let top =
            || size(space, 0) + (1..LAST_LEVEL).map(|level| size(space, level)).find(|size| *size > 0).unwrap_or(0);
        if room() < ROOM_MIN.max(size(space, 0) + size(space, 1)) {
            return Ok(());
        }
        if top() < room() {
            add_probes(space, PROBES)?;
            let narrow = Leveled::default().with_l0_threshold(1).with_table_target_size(top() / TABLES_MERGED + 1);
            self.merge(space, narrow.with_level_ratio_policy(vec![ENDLESS, 1.0]))?;
        }
        add_probes(space, 1)?;
        self.pull_down(space, 0, room())?;
        for level in 2..LAST_LEVEL {
            // The tables that come out must be narrow too, unless they are the last.
            let below =
                || if level + 1 == LAST_LEVEL { self.table_bytes * TABLES_MERGED } else { size(space, level + 1) };
            while self.store.strong_count() > 0
                && size(space, 1) > 0
                && size(space, level) > 0
                && self.merge(space, emptying(level, below().max(1 << 18).min(room()) / TABLES_MERGED + 1))?
            {
            }
        }
        // This makes one large table, which must not take the place of a level that is still well filled.
        let is_rest = |level: &u8| size(space, level + 1) < TABLES_UNMERGED * self.table_bytes;
        (1..LAST_LEVEL - 1).filter(is_rest).try_for_each(|level| self.pull_down(space, level, room()))
    }

    /// Merges a whole level with the next one, if both together have less than `room`.
    fn pull_down(&self, space: &Keyspace, level: u8, room: u64) -> fjall::Result<()> {
        // No new table may appear and overtake these.
        let _no_flush = space.tree.get_flush_lock();
        if size(space, level) > 0 && size(space, level) + size(space, level + 1) < room {
            self.merge(space, PullDown(level, level + 1))?;
        }
        Ok(())
    }

    /// Lets a strategy choose one merge. Returns whether the tables have changed.
    fn merge(&self, space: &Keyspace, strategy: impl CompactionStrategy + 'static) -> fjall::Result<bool> {
        let before = space.tree.current_version().id();
        space.tree.compact(Arc::new(strategy), self.watermark())?;
        self.delete_merged();
        Ok(space.tree.current_version().id() != before)
    }
}

fn size(space: &Keyspace, level: u8) -> u64 {
    space.tree.current_version().level(level.into()).map_or(0, |level| level.size())
}

/// The strategy by which only `level` is too large, if level 1 has a table.
fn emptying(level: u8, table_bytes: u64) -> Leveled {
    let limit = |at: u8| match at {
        1 => (table_bytes * u64::from(u8::MAX)) as f32,
        _ if at == level => 2.0,
        _ => ENDLESS,
    };
    let ratios = (1..=LAST_LEVEL).map(|at| limit(at + 1) / limit(at)).collect();
    Leveled::default().with_l0_threshold(u8::MAX).with_table_target_size(table_bytes).with_level_ratio_policy(ratios)
}

/// Adds new tables that change nothing, spread evenly over all keys.
fn add_probes(space: &Keyspace, count: u8) -> fjall::Result<()> {
    let mut tables = Vec::new();
    for number in 0..count {
        let random = std::iter::repeat_with(rand::random::<u8>).take(PROBE_BYTES);
        let key: Vec<u8> = [number * (u8::MAX / PROBES + 1) + 2].into_iter().chain(random).collect();
        let written = space.tree.flush_to_tables(std::iter::once(Ok(InternalValue::new_tombstone(key, 0))))?;
        tables.extend(written.into_iter().flat_map(|(tables, _)| tables));
    }
    Ok(space.tree.register_tables(&tables, None, None, &[], 0)?)
}
