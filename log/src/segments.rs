//! The segments of a log, with how much of each is still needed. From that follows which one to clean.
//!
//! A grave is needed as long as an older segment may have a value that it hides. So one old segment that stays full
//! would keep all graves for ever. When they become too many, the oldest segment is therefore cleaned in any case.

use std::collections::BTreeMap;

use crate::disk::FileId;
use crate::format::{SECTOR, Salt, Sealed};
use crate::index::Place;
use crate::walk::Walk;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Segment {
    pub(crate) file: FileId,
    pub(crate) sequence: u64,
    pub(crate) salt: Salt,
    /// The length of the file.
    pub(crate) size: u64,
    /// Where its first frame begins, and where its last one ends.
    pub(crate) start: u64,
    pub(crate) end: u64,
    /// The bytes of the records that the index points to.
    pub(crate) live: u64,
    /// The bytes of its graves, and the highest of their horizons.
    pub(crate) graves: u64,
    pub(crate) horizon: u64,
}

impl Segment {
    pub(crate) fn walk(&self) -> Walk {
        Walk::new(self.file, self.salt, self.start, self.end)
    }

    pub(crate) fn add_grave(&mut self, bytes: u64, horizon: u64) {
        (self.graves, self.horizon) = (self.graves + bytes, self.horizon.max(horizon));
    }

    /// The most bytes that cleaning must copy, if the log begins with the sequence number `oldest`.
    fn needed(&self, oldest: u64) -> u64 {
        self.live + if oldest <= self.horizon && oldest < self.sequence { self.graves } else { 0 }
    }

    /// Whether cleaning gains more than the frames that it writes cost. Otherwise it would never end.
    fn is_worth_cleaning(&self, oldest: u64) -> bool {
        (self.end - self.start).saturating_sub(self.needed(oldest)) >= self.size / 32 + 4 * SECTOR
    }
}

/// How badly space is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    /// The log only must not grow too large for its live records.
    Usual,
    /// The disk is almost full, so every gain is worth its work.
    Tight,
    /// A commit waits for room.
    Now,
}

/// The head and the sealed segments. A log that has just been created has none.
#[derive(Debug, Default)]
pub(crate) struct Segments {
    pub(crate) head: Segment,
    pub(crate) sealed: BTreeMap<FileId, Segment>,
}

impl Segments {
    pub(crate) fn of(&mut self, place: Place) -> &mut Segment {
        self.sealed.get_mut(&place.file()).unwrap_or(&mut self.head)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Segment> {
        self.sealed.values().chain([&self.head]).filter(|segment| segment.file != 0)
    }

    /// The ledger for the segment that follows the head.
    pub(crate) fn ledger(&self) -> Vec<Sealed> {
        self.all().map(|segment| Sealed { sequence: segment.sequence, end: segment.end, file: segment.file }).collect()
    }

    /// The lowest sequence number of a segment other than `file`.
    pub(crate) fn oldest_but(&self, file: FileId) -> u64 {
        self.all().filter(|segment| segment.file != file).map(|segment| segment.sequence).min().unwrap_or(0)
    }

    /// The segment to clean next, if any. Its needed bytes are at most `room`. `slack` is the size of a segment.
    pub(crate) fn victim(&self, need: Need, room: u64, slack: u64) -> Option<Segment> {
        let oldest = self.oldest_but(0);
        let sum = |of: &dyn Fn(&Segment) -> u64| self.all().map(of).sum::<u64>();
        let (size, live) = (sum(&|segment| segment.size), sum(&|segment| segment.live));
        let is_wanted = need != Need::Usual || size > live + live / 4 * 3 + 2 * slack;
        let has_many_graves = sum(&|segment| segment.needed(oldest) - segment.live) > live / 4 + slack;
        let possible = self.sealed.values().filter(|segment| segment.needed(oldest) <= room);
        let share = |segment: &&Segment| (segment.needed(oldest) * 1_024 / segment.size.max(1), segment.sequence);
        let best = possible.clone().filter(|segment| segment.is_worth_cleaning(oldest)).min_by_key(share);
        let almost_empty = best.filter(|segment| share(segment).0 < 1_024 / 8);
        let first = possible.clone().find(|segment| segment.sequence == oldest);
        let for_graves = first.filter(|_| has_many_graves && need != Need::Now);
        almost_empty.or(for_graves).or(best.filter(|_| is_wanted)).copied()
    }
}
