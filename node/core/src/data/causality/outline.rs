//! Counts what an encoded state holds, without decoding it. Every record that is written goes through here, so
//! values are passed over, and only per-actor counts take memory.
//!
//! Invariant: a state that is not [worth a look](Outline::may_need_reaping) shows a value or an entry for ever, and is
//! never reapable, with or without a leader.

use bytes::Buf;
use twox_hash::XxHash3_64;

use super::payload::{HAS_EXPIRING_VALUE, HAS_VALUE, IS_ITEM, IS_TIMED};
use crate::data::map;

/// A living key with fewer dead writers, or a map with less garbage, is not marked in the index. Disks store the mark.
pub(crate) const GARBAGE_MARKED: usize = 32;
const ACTOR_BYTES: usize = 20;
const SUM_BYTES: usize = ACTOR_BYTES + 24;

/// The writers of a state, and its dots by their kind.
#[derive(Debug, Default)]
pub(crate) struct Outline {
    writers: usize,
    writers_without_dots: usize,
    dots: usize,
    /// The dots that have a value, of whatever kind.
    values: usize,
    expiring: usize,
    fields: usize,
    provisionals: usize,
    receipts: usize,
    wholes: usize,
    expiry_entries: usize,
    /// The hashes of their names, which sort faster.
    actor_counts: Vec<u64>,
}

impl Outline {
    /// Reads the canonical encoding of a state; `None` if it is empty or malformed.
    pub(crate) fn of(mut bytes: &[u8]) -> Option<Outline> {
        let bytes = &mut bytes;
        bytes.split_off(..1)?;
        let mut outline = Outline { writers: bytes.try_get_u32().ok()? as usize, ..Outline::default() };
        for _ in 0..outline.writers {
            bytes.split_off(..ACTOR_BYTES + 8)?;
            let dots = bytes.try_get_u32().ok()?;
            outline.writers_without_dots += usize::from(dots == 0);
            (0..dots).try_for_each(|_| outline.count_dot(bytes))?;
        }
        bytes.is_empty().then_some(outline)
    }

    /// Whether it has a value, even an expired one.
    pub(crate) fn has_value(&self) -> bool {
        self.values > 0
    }

    pub(crate) fn has_provisionals(&self) -> bool {
        self.provisionals > 0
    }

    /// Whether reaping may find something to drop, now or when a value has expired.
    pub(crate) fn may_need_reaping(mut self, has_items: bool) -> bool {
        if self.values == 0 || self.expiring > 0 {
            return true;
        }
        if !has_items || self.wholes == self.dots {
            // Under a leader, all writers but one are dead.
            return self.values < self.dots || self.writers > GARBAGE_MARKED;
        }
        let living = self.fields + self.actor_counts.len();
        if living != self.values || living + self.receipts + self.expiry_entries.min(1) < self.dots {
            // It has a provisional increment, a baseline, or an expiry entry that may have outlasted its items.
            return true;
        }
        self.actor_counts.sort_unstable();
        self.actor_counts.dedup();
        let useful = self.fields + self.actor_counts.len();
        let garbage = self.receipts + self.writers_without_dots + 2 * (living - useful);
        map::is_wasteful(garbage, useful, GARBAGE_MARKED)
    }

    /// Takes one dot with its payload.
    pub(super) fn count_dot(&mut self, bytes: &mut &[u8]) -> Option<()> {
        // The counter and the request id come first.
        bytes.split_off(..8 + 16)?;
        let bits = bytes.try_get_u8().ok()?;
        self.dots += 1;
        if bits & HAS_EXPIRING_VALUE != 0 {
            bytes.split_off(..8)?;
            self.expiring += 1;
        }
        if bits & (HAS_VALUE | HAS_EXPIRING_VALUE) != 0 {
            counted(bytes)?;
            self.values += 1;
        }
        if bits & IS_TIMED != 0 {
            bytes.split_off(..8)?;
        }
        if bits & IS_ITEM != 0 { self.count_item(bytes) } else { Some(()) }
    }

    /// The numbers of the parts are those that `Item::write` gives them.
    fn count_item(&mut self, bytes: &mut &[u8]) -> Option<()> {
        let name = counted(bytes)?;
        bytes.split_off(..8)?;
        let part = bytes.try_get_u8().ok()?;
        match part {
            0 => self.fields += 1,
            1 => self.actor_counts.push(XxHash3_64::oneshot(name)),
            3 => self.provisionals += 1,
            4 => self.receipts += 1,
            5 => self.wholes += 1,
            6 => {
                self.expiry_entries += 1;
                self.expiring += usize::from(!bytes.starts_with(&u64::MAX.to_be_bytes()));
            }
            _ => {}
        }
        let length = *[8, SUM_BYTES, SUM_BYTES, 16, 0, 0, 17].get(usize::from(part))?;
        bytes.split_off(..length).map(drop)
    }
}

/// Takes a length, and so many bytes.
fn counted<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = bytes.try_get_u32().ok()? as usize;
    bytes.split_off(..length)
}
