//! Tells a sweep which records of a cache it need not read, because the index has no times.
//!
//! The ring is cut into about as many slots as the cache has keys, and each slot has the oldest birth in it. That takes
//! four bytes a slot, and saves most reads. It is only in memory, so the first sweep after a start reads all records.
//!
//! Invariant: between sweeps, no record was born before the time of its slot.

use std::collections::BTreeMap;

use crate::data::causality::Timestamp;

/// Slots come in pages, so that the partitions of other nodes take no memory.
const PAGE_SLOTS: u64 = 1_024;
/// With this unit, a slot can tell the times of eight years apart. Beyond those, sweeps read all records.
const UNIT_MS: u64 = 64;

#[derive(Debug, Default)]
pub(crate) struct OldestBirths {
    slots: u64,
    /// The times count from here.
    base_ms: u64,
    pages: BTreeMap<u64, Vec<u32>>,
    /// The slot that the sweep has reached, and whether that is due. It must read all of its records or none.
    open: Option<(u64, bool)>,
}

impl OldestBirths {
    /// A sweep begins. All is forgotten if the size of the cache has changed much.
    pub(crate) fn begin_sweep(&mut self, keys: u64, horizon: u64) {
        self.open = None;
        if !(self.slots / 2..self.slots.saturating_mul(2)).contains(&keys) {
            let base_ms = Timestamp::from_stored(horizon).ms;
            *self = OldestBirths { slots: keys.max(1), base_ms, ..OldestBirths::default() };
        }
    }

    /// Whether the sweep must read the record at `position`. If so, it must [`note`](Self::note) one that stays.
    pub(crate) fn take_if_due(&mut self, position: u64, horizon: u64) -> bool {
        let (slot, limit) = (self.slot_at(position), self.time_of(horizon));
        let page = self.pages.entry(slot / PAGE_SLOTS).or_insert_with(|| vec![0; PAGE_SLOTS as usize]);
        if let Some(oldest) = page.get_mut((slot % PAGE_SLOTS) as usize)
            && self.open.is_none_or(|(open, _)| open != slot)
        {
            self.open = Some((slot, *oldest <= limit));
            if *oldest <= limit {
                *oldest = u32::MAX;
            }
        }
        self.open == Some((slot, true))
    }

    /// The record at `position` has this newest birth.
    pub(crate) fn note(&mut self, position: u64, born: u64) {
        let (slot, time) = (self.slot_at(position), self.time_of(born));
        let page = self.pages.get_mut(&(slot / PAGE_SLOTS));
        if let Some(oldest) = page.and_then(|page| page.get_mut((slot % PAGE_SLOTS) as usize)) {
            *oldest = time.min(*oldest);
        }
    }

    fn slot_at(&self, position: u64) -> u64 {
        ((u128::from(position) * u128::from(self.slots)) >> 64) as u64
    }

    fn time_of(&self, stored: u64) -> u32 {
        u32::try_from(Timestamp::from_stored(stored).ms.saturating_sub(self.base_ms) / UNIT_MS).unwrap_or(u32::MAX)
    }
}

#[cfg(test)]
mod tests {
    use twox_hash::XxHash3_64;

    use super::*;

    #[test]
    fn sweeps_find_all_old_records_and_read_few_others() {
        let (mut births, mut records) = (OldestBirths::default(), BTreeMap::new());
        let born = |number: u64| Timestamp::stored_after(0, 10 * number);
        for number in 1..40_000_u64 {
            let position = XxHash3_64::oneshot(&number.to_be_bytes());
            records.insert(position, born(number));
            births.note(position, born(number));
            if records.len() < 8_000 {
                continue;
            }
            let (horizon, mut reads) = (born(number - 6_999), 0);
            births.begin_sweep(8_000, horizon);
            records.retain(|position, born| {
                let is_read = births.take_if_due(*position, horizon);
                reads += u32::from(is_read);
                if is_read && *born >= horizon {
                    births.note(*position, *born);
                }
                !is_read || *born >= horizon
            });
            assert_eq!(records.len(), 7_000);
            assert!(number == 8_000 || reads < 2_500, "{reads} reads for 1,000 evictions");
        }
    }
}
