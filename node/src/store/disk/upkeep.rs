//! What the engine thread does for the free space of its store. The work itself runs on another thread.

use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use driftkv_core::store::{Space, Store, StoreError};
use fjall::AbstractTree;

use super::{DiskStore, Engine};
use crate::store::merges;
use crate::store::reclaim::{FILLER_BYTES, Step};
use crate::store::tidy::Tables;

/// The key of the values that fill up a journal. Each is deleted in the next commit.
const FILLER: &[u8] = b"\0filler";

impl DiskStore {
    /// How much space the next merges of tables need before the old tables can be deleted.
    pub fn merge_bytes(&self) -> u64 {
        let Engine { meta, data, hints, .. } = &self.engine;
        let bytes = [meta, data, hints].map(|space| {
            let tables = space.tree.current_version();
            merges::next(&tables.iter_levels().map(|level| level.size()).collect::<Vec<u64>>(), self.table_bytes)
        });
        bytes.into_iter().fold(0, u64::saturating_add)
    }

    /// Deletes merged tables, and merges the others, unless that is still under way.
    pub fn tidy(&mut self) {
        let tables = self.tables();
        // Order: delete first, because a merge may wait for this space.
        tables.delete_merged();
        if self.tidying.is_due() && !self.reclaiming.wants_turn() {
            self.tidying.start(move || tables.tidy());
        }
    }

    /// Goes on to free the space of what was deleted. Call it a few times a second, between two batches.
    ///
    /// Errors: the store failed.
    pub fn reclaim(&mut self, now: Instant, is_full: bool) -> Result<(), StoreError> {
        let Some(step) = self.reclaiming.next(now, is_full.then_some(self.last), self.tidying.is_due()) else {
            return Ok(());
        };
        let tables = self.tables();
        match step {
            Step::Rewrite => self.tidying.start(move || tables.reclaim(is_full)),
            Step::Measure => self.reclaiming.plan_filling(tables.spaces.iter().map(fjall::Keyspace::disk_space).sum()),
            Step::Fill => {
                self.put(Space::Meta, Bytes::from_static(FILLER), vec![0; FILLER_BYTES].into());
                self.commit()?;
                self.delete(Space::Meta, Bytes::from_static(FILLER));
            }
        }
        Ok(())
    }

    fn tables(&self) -> Tables {
        let Engine { db, meta, data, hints } = self.engine.clone();
        let (table_bytes, store, choosing) = (self.table_bytes, Arc::downgrade(&self.life), Arc::clone(&self.choosing));
        Tables { db, spaces: [meta, data, hints], table_bytes, store, choosing }
    }
}
