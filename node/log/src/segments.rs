//! The segments of a log, with how much of each is still needed. From that follows which one to compact.
//!
//! A deletion marker is needed as long as an older segment may have a value that it hides. So one old segment that
//! stays full would keep all deletion markers for ever. When they become too many, the oldest segment is therefore
//! compacted in any case.

use std::collections::BTreeMap;

use crate::anchor::Anchor;
use crate::disk::{FileId, PAGE};
use crate::format::{DELETION_MARKER_BYTES, Salt};
use crate::header::Header;
use crate::index::{Item, Kind, Place};
use crate::planted::{Bug, planted};

/// Shares are counted in so many parts.
pub(crate) const WHOLE: u64 = 1_024;
/// With space on the disk, so much of a log may be garbage. The log then has 1.75 times its live bytes.
const GARBAGE_USUAL: u64 = WHOLE * 3 / 7;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Segment {
    pub(crate) file: FileId,
    pub(crate) sequence: u64,
    pub(crate) salt: Salt,
    /// Its frames begin at multiples of this.
    pub(crate) alignment: u64,
    /// The length of the file.
    pub(crate) size: u64,
    /// Where its first frame begins, and where its last one ends.
    pub(crate) start: u64,
    pub(crate) end: u64,
    /// The bytes of the records that the index points to.
    pub(crate) live: u64,
    /// The size of its largest record.
    pub(crate) largest: u64,
    /// The bytes of its deletion markers, and the highest of their horizons.
    pub(crate) marker_bytes: u64,
    pub(crate) horizon: u64,
    pub(crate) has_summary: bool,
    pub(crate) is_damaged: bool,
    /// Whether damage has taken deletion markers from both the segment and its summary.
    pub(crate) has_lost_markers: bool,
}

impl Segment {
    /// A segment without frames, whose header has a ledger of so many entries.
    pub(crate) fn new(anchor: &Anchor, file: FileId, sequence: u64, size: u64, entries: usize) -> Segment {
        let (salt, alignment) = (Salt::new(anchor.secret, sequence), anchor.alignment(sequence));
        let start = Header::frames_start(entries, alignment);
        Segment { file, sequence, salt, alignment, size, start, end: start, ..Segment::default() }
    }

    /// Notes an item. What is live is counted elsewhere.
    pub(crate) fn count(&mut self, item: &Item) {
        self.largest = self.largest.max(item.place.bytes());
        if item.kind == Kind::DeletionMarker {
            (self.marker_bytes, self.horizon) = (self.marker_bytes + DELETION_MARKER_BYTES, self.horizon.max(item.tag));
        }
    }

    /// Whether its deletion markers may hide something, if the log begins with the sequence number `oldest`.
    pub(crate) fn needs_markers(&self, oldest: u64) -> bool {
        oldest <= self.horizon && oldest < self.sequence
    }

    /// The most bytes that compaction must copy.
    pub(crate) fn needed(&self, oldest: u64) -> u64 {
        self.live + if self.needs_markers(oldest) { self.marker_bytes } else { 0 }
    }

    /// Whether compaction gains more than the frames that it writes cost. Otherwise it would never end.
    pub(crate) fn is_worth_compacting(&self, oldest: u64, need: Need) -> bool {
        // Compaction leaves some space unused too, if the next record is large.
        let used = if self.end < self.size / 2 { self.size } else { self.end }.saturating_sub(self.start);
        let needed = self.needed(oldest);
        let (pages, share) = if need == Need::Now && !planted(Bug::SmallGainsIgnored) { (3, 256) } else { (4, 32) };
        used.saturating_sub(needed) >= pages * PAGE + needed / share
    }

    pub(crate) fn fits(&self, oldest: u64, free_space: FreeSpace) -> bool {
        self.needed(oldest) <= free_space.total && self.largest.min(self.live) <= free_space.frame
    }
}

/// How badly space is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    /// With 0, the log only must not grow too large for its live records. With [`WHOLE`], the disk is almost full.
    Pressure(u64),
    /// The space for commits is running out, so every gain is worth its work.
    Now,
}

/// How many bytes of records fit into the space that the log has reserved.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FreeSpace {
    pub(crate) total: u64,
    /// How many fit into one frame.
    pub(crate) frame: u64,
}

impl FreeSpace {
    pub(crate) const ENDLESS: FreeSpace = FreeSpace { total: u64::MAX, frame: u64::MAX };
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

    pub(crate) fn get_mut(&mut self, file: FileId) -> Option<&mut Segment> {
        if file == self.head.file { Some(&mut self.head) } else { self.sealed.get_mut(&file) }
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Segment> {
        self.sealed.values().chain([&self.head]).filter(|segment| segment.file != 0)
    }

    /// The lowest sequence number of a segment other than `file`.
    pub(crate) fn oldest_but(&self, file: FileId) -> u64 {
        self.all().filter(|segment| segment.file != file).map(|segment| segment.sequence).min().unwrap_or(0)
    }

    /// Whether compaction has fallen behind. `slack` is the size of a segment.
    pub(crate) fn is_overgrown(&self, slack: u64) -> bool {
        let (size, live) = self.all().fold((0, 0), |(size, live), segment| (size + segment.size, live + segment.live));
        size > 2 * live + 4 * slack
    }

    /// The segment to compact next, if any. `slack` is the size of a segment.
    pub(crate) fn victim(&self, need: Need, free_space: FreeSpace, slack: u64) -> Option<Segment> {
        let oldest = self.oldest_but(0);
        let sum = |of: &dyn Fn(&Segment) -> u64| self.all().map(of).sum::<u64>();
        let (size, live) = (sum(&|segment| segment.size), sum(&|segment| segment.live));
        // A deletion marker that is lost cannot be copied, so all that it may hide must go first.
        let must_wait = |segment: &Segment| segment.has_lost_markers && segment.needs_markers(oldest);
        let possible = self.sealed.values().filter(|segment| segment.fits(oldest, free_space) && !must_wait(segment));
        let damaged = possible.clone().find(|segment| segment.is_damaged && need != Need::Now);
        let share = |segment: &Segment| segment.needed(oldest) * WHOLE / segment.size.max(1);
        let worthwhile = possible.clone().filter(|segment| segment.is_worth_compacting(oldest, need));
        let best = worthwhile.min_by_key(|segment| (share(segment), segment.sequence));
        let almost_empty = best.filter(|segment| share(segment) < WHOLE / 8);
        let has_many_markers = sum(&|segment| segment.needed(oldest) - segment.live) > live / 4 + slack;
        let is_oldest_due = (has_many_markers || self.all().any(must_wait)) && need != Need::Now;
        let for_markers = possible.clone().find(|segment| is_oldest_due && segment.sequence == oldest);
        let is_wanted = |segment: &&Segment| match need {
            Need::Now => true,
            _ if size.saturating_sub(2 * slack) > live * WHOLE / (WHOLE - GARBAGE_USUAL) => true,
            Need::Pressure(0) => false,
            Need::Pressure(pressure) => share(segment) + GARBAGE_USUAL * (WHOLE - pressure) / WHOLE <= WHOLE,
        };
        damaged.or(almost_empty).or(for_markers).or(best.filter(is_wanted)).copied()
    }
}
