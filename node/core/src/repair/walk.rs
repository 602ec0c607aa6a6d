//! Reads chosen records once around the ring, in steps that never wait for the disk. Damaged ones are left out.

use std::ops::RangeInclusive;

use bytes::Bytes;

use crate::base::id::Key;
use crate::base::store::{Entry, Found, RecordId, Store, StoreError};
use crate::data::causality::State;
use crate::data::index::visit;
use crate::data::record::Record;

/// The time between two steps.
pub(super) const STEP_MS: u64 = 5;
/// A read costs as much as passing over so many entries, and one more for so many bytes.
const READ_COST: usize = 64;
const BYTES_PER_COST: usize = 256;

#[derive(Debug)]
pub(super) struct Walk {
    /// The positions that are left, the next ones last.
    ranges: Vec<RangeInclusive<u64>>,
    /// The records of the running step, while they are fetched.
    unread: Vec<RecordId>,
}

impl Walk {
    pub(super) fn from(position: u64) -> Walk {
        let before = position.checked_sub(1).map(|last| 0..=last);
        Walk { ranges: before.into_iter().chain([position..=u64::MAX]).collect(), unread: Vec::new() }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.ranges.is_empty() && self.unread.is_empty()
    }

    /// Returns up to about `count` further records, each with its key and its state.
    pub(super) fn step(
        &mut self,
        store: &dyn Store,
        count: usize,
        mut is_wanted: impl FnMut(&Entry) -> bool,
    ) -> Result<Vec<(Key, State, Bytes)>, StoreError> {
        if let Some(range) = self.ranges.pop_if(|_| self.unread.is_empty()) {
            let (mut cost, last) = (0, *range.end());
            let next = visit(store, range, |entry| {
                if !entry.is_damaged && is_wanted(&entry) {
                    self.unread.push(entry.id);
                    cost += READ_COST + entry.bytes as usize / BYTES_PER_COST;
                }
                cost += 1;
                cost < count * READ_COST
            });
            self.ranges.extend(next.map(|next| next..=last));
        }
        let mut records = Vec::new();
        if store.prefetch(&self.unread) {
            for id in self.unread.drain(..) {
                let Found::Whole((place, record)) = store.read(id)? else { continue };
                let state = Record::decode(&place, record.clone())?.state;
                records.extend(Key::from_storage_key(&place).map(|key| (key, state, record)));
            }
        }
        Ok(records)
    }
}
