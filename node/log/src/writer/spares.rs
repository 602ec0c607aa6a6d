//! Finds the space for a frame. A frame is never split, so the head grows for a large one, and is followed by a
//! *spare* for a small one. A spare is a file whose space is reserved, either new or compacted.
//!
//! Invariant: no commit takes the last spare. It is kept for compaction, which gives one back when it is done. So
//! compaction has its space even if another program fills the disk.
//!
//! Some file systems need new space for every write. For those there is *ballast*: files that only take up space,
//! and are removed one by one when a commit finds the disk full. A log of format 3 has none, so a spare
//! becomes ballast.

use rustix::io::Errno;

use super::Writer;
use crate::Error;
use crate::disk::{BALLAST, FileId, PAGE};
use crate::format::FRAME_HEADER;
use crate::header::Header;
use crate::index::FILE_MAX;
use crate::planted::{Bug, planted};
use crate::recover::Files;
use crate::segments::FreeSpace;
use crate::shared::lock;

/// One spare is for deletes on a full disk, and one for compaction.
pub(super) const SPARES_MIN: usize = 2;
/// More spares than this go back to the file system.
pub(super) const SPARES_MAX: usize = 4;
const SEGMENT_BYTES_MAX: u64 = 128 << 20;
/// So many files of ballast have the size of one segment.
const BALLAST_FILES: usize = 4;

#[derive(Clone, Copy, Debug)]
pub(super) struct Spare {
    pub(super) file: FileId,
    pub(super) size: u64,
}

/// The space that the log has besides its segments.
#[derive(Debug, Default)]
pub(super) struct Space {
    /// The last one is used first.
    pub(super) spares: Vec<Spare>,
    /// The size of each file of ballast, which is 0 if it is absent.
    ballast: [u64; BALLAST_FILES],
    /// The size of new segments.
    pub(super) segment_bytes: u64,
    /// A file that is no part of the log, but must not be touched yet, or 0.
    pub(super) held: FileId,
    /// Whether the disk has refused a write within reserved space, and has not had space for the ballast since.
    pub(super) is_starved: bool,
    /// Whether the disk has refused the space for the commit that the log expects.
    is_wanting: bool,
    /// Whether the next segment has failed to begin, but may pass for the head at a start.
    pub(super) is_head_abandoned: bool,
}

impl Space {
    pub(super) fn new(segment_bytes: u64) -> Space {
        Space { segment_bytes, ..Space::default() }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.spares.iter().map(|spare| spare.size).chain(self.ballast).sum()
    }

    /// The next file to remove for a write that finds no space.
    fn take_ballast(&mut self) -> Option<FileId> {
        if let Some((file, size)) = (BALLAST..).zip(&mut self.ballast).find(|(_, size)| **size > 0) {
            *size = 0;
            return Some(file);
        }
        // A spare is worth nothing where its space takes no writes. The last one may already have a header.
        (self.is_starved && self.spares.len() > 1).then(|| self.spares.remove(0).file)
    }

    pub(super) fn count_ballast(&mut self, files: &Files) {
        for (file, size) in (BALLAST..).zip(&mut self.ballast) {
            *size = files.get(&file).copied().unwrap_or(*size);
        }
    }
}

impl Writer {
    /// The space at the end of the head.
    pub(super) fn rest(&self) -> u64 {
        let head = self.segments.head;
        let size = if self.space.is_head_abandoned { 0 } else { head.size - head.size % head.alignment.max(1) };
        size.saturating_sub(head.end)
    }

    /// Where the frames of the next few segments begin.
    fn next_start(&self) -> u64 {
        Header::frames_start(self.segments.sealed.len() + SPARES_MAX, PAGE)
    }

    fn capacity(&self, spare: &Spare) -> u64 {
        (spare.size / PAGE * PAGE).saturating_sub(self.next_start())
    }

    /// What compaction can copy into the head and the spares.
    pub(super) fn free_space(&self) -> FreeSpace {
        let parts = || self.space.spares.iter().map(|spare| self.capacity(spare)).chain([self.rest()]);
        let frame = self.space.spares.last().map_or(0, |spare| self.capacity(spare)).max(self.rest());
        // Frames are padded, and may have a filler.
        let total = parts().map(|bytes| bytes.saturating_sub(PAGE + bytes / 256)).sum::<u64>();
        FreeSpace { total: total.saturating_sub(PAGE), frame: frame.saturating_sub(FRAME_HEADER) }
    }

    /// The size of the largest frame of commits for which space is reserved.
    pub(super) fn reserved(&self) -> u64 {
        match self.space.spares.as_slice() {
            [] => 0,
            [_] => self.rest(),
            [.., next] => self.capacity(next).max(self.rest()),
        }
    }

    /// The free bytes of the disk. None count if it has refused a spare for which it claims to have ample space, as it
    /// does under a quota.
    pub(super) fn usable_bytes(&self) -> u64 {
        let free = self.shared.disk.free();
        if self.space.spares.len() < SPARES_MIN && free >= 2 * self.space.segment_bytes { 0 } else { free }
    }

    pub(super) fn publish_space(&self) {
        let Space { spares, is_starved, is_wanting, .. } = &self.space;
        let is_short = *is_starved || *is_wanting || spares.len() < SPARES_MIN;
        let (reserved, short_at) = match is_short {
            true if *is_starved => (0, Some(0)),
            _ => (self.reserved(), is_short.then(|| self.usable_bytes())),
        };
        let mut reservation = lock(&self.shared.reservation);
        (reservation.reserved, reservation.short_at) = (reserved, short_at);
    }

    /// Lets the next spare grow for the commit that the log expects.
    pub(super) fn reserve_wanted(&mut self) -> Result<(), Error> {
        let wanted = lock(&self.shared.reservation).wanted;
        self.space.is_wanting = wanted > self.reserved() && self.spare_for(wanted, 1)?.is_none();
        Ok(())
    }

    /// Runs `work`, and again after each file that it gives back because the disk is full.
    pub(super) fn with_ballast(&mut self, mut work: impl FnMut(&mut Writer) -> Result<(), Error>) -> Result<(), Error> {
        loop {
            let outcome = work(self);
            let is_full = matches!(outcome, Err(Error::Full { .. })) && !planted(Bug::BallastKept);
            let Some(file) = is_full.then(|| self.space.take_ballast()).flatten() else { return outcome };
            let disk = &*self.shared.disk;
            // JSON logs show the target, so it keeps the name that users know.
            tracing::warn!(
                target: "driftkv_log::writer::room",
                file = disk.path(file),
                "the disk is full, so this reserve is given back"
            );
            disk.discard(file)?;
            // The space may be free only when the removal is durable. The next write shows any error.
            let _ = disk.sync_names();
            if file < BALLAST {
                // Another program may take what this write leaves, and the next start needs some space too.
                self.fill_ballast(BALLAST_FILES - 1)?;
            }
            self.draft.clear();
        }
    }

    /// Makes space for a frame of commits.
    pub(super) fn make_space(&mut self, bytes: u64) -> Result<(), Error> {
        // A crash may have interrupted the compaction that took the last spare.
        if self.space.spares.is_empty() && !planted(Bug::LastSpareTaken) {
            self.compact_now()?;
        }
        while !self.find_space(bytes, usize::from(!planted(Bug::LastSpareTaken)))? {
            if !self.compact_now()? {
                return self.extend_head(bytes);
            }
        }
        Ok(())
    }

    /// Makes space for one frame on a disk that has none for a whole segment.
    fn extend_head(&mut self, bytes: u64) -> Result<(), Error> {
        let (disk, head) = (&*self.shared.disk, self.segments.head);
        let grown = (head.end + bytes).next_multiple_of(head.alignment.max(1));
        if head.file == 0 || self.space.is_head_abandoned || !disk.reserve(head.file, grown)? {
            return Err(self.no_space());
        }
        // The head may have grown before, and a cut there must not pass for a torn write.
        self.anchor.end = head.end;
        self.anchor.save(disk)?;
        self.segments.head.size = grown;
        Ok(())
    }

    pub(super) fn no_space(&self) -> Error {
        self.shared.disk.failed(self.segments.head.file)(Errno::NOSPC.into())
    }

    /// Returns whether the head has space for so many bytes now. It leaves `kept` spares.
    pub(super) fn find_space(&mut self, bytes: u64, kept: usize) -> Result<bool, Error> {
        let head = self.segments.head;
        if bytes <= self.rest() {
            return Ok(true);
        }
        // The header does not show that a head has grown, so a cut there passes for a torn write. That may cost
        // only the newest frame, so no later one may fit.
        let grown = (head.end + bytes).next_multiple_of(head.alignment.max(1));
        if self.rest() > head.size / 8 && self.shared.disk.reserve(head.file, grown)? {
            self.segments.head.size = grown;
            return Ok(true);
        }
        self.roll(bytes, kept)
    }

    /// Begins a segment with space for so many bytes, and returns whether that was possible. It leaves `kept` spares.
    pub(super) fn roll(&mut self, bytes: u64, kept: usize) -> Result<bool, Error> {
        let Some(size) = self.spare_for(bytes, kept)? else { return Ok(false) };
        self.begin_segment(self.segments.head.end, size)?;
        self.fill_spares(SPARES_MIN)?;
        Ok(true)
    }

    /// Makes the last spare large enough for a frame of so many bytes, and returns its size. It leaves `kept` spares.
    pub(super) fn spare_for(&mut self, bytes: u64, kept: usize) -> Result<Option<u64>, Error> {
        self.fill_spares(SPARES_MIN)?;
        let (disk, needed) = (&*self.shared.disk, (self.next_start() + bytes).next_multiple_of(PAGE));
        let Some(spare) = self.space.spares.get_mut(kept..).and_then(<[Spare]>::last_mut) else { return Ok(None) };
        if !disk.is_named(spare.file).map_err(disk.failed(spare.file))? {
            disk.discard(spare.file)?;
        }
        let length = disk.size(spare.file).map_err(disk.failed(spare.file))?.length;
        if length < spare.size.max(needed) && !disk.reserve(spare.file, spare.size.max(needed))? {
            return Ok(None);
        }
        spare.size = spare.size.max(needed);
        Ok(Some(spare.size))
    }

    /// Segments are a sixteenth of a small log, so that it takes little space, and a thousandth of a huge one, so that
    /// the ledger stays short.
    pub(super) fn resize_segments(&mut self) {
        let (options, total) = (self.options, self.segments.all().map(|segment| segment.size).sum::<u64>());
        let small = (total / 16).next_power_of_two().min(options.segment_bytes);
        let huge = (total / 1_024).next_power_of_two().min(SEGMENT_BYTES_MAX);
        self.space.segment_bytes = small.max(huge).max(options.segment_bytes_min);
    }

    /// Keeps a file that is no longer part of the log as a spare, or removes it.
    pub(super) fn keep_spare(&mut self, spare: Spare) -> Result<(), Error> {
        let (disk, Space { spares, segment_bytes, .. }) = (&*self.shared.disk, &mut self.space);
        let size = spare.size.max(*segment_bytes);
        // The space of a file that is removed may go to another program.
        let is_needed = spares.len() < SPARES_MIN && (size <= 2 * *segment_bytes || disk.free() < size);
        if is_needed || (spares.len() < SPARES_MAX && size <= *segment_bytes + *segment_bytes / 8) {
            for size in [size, spare.size] {
                if size >= self.options.segment_bytes_min && disk.reserve(spare.file, size)? {
                    // The last spare may have grown for the next commit.
                    spares.insert(0, Spare { size, ..spare });
                    return Ok(());
                }
            }
        }
        disk.discard(spare.file)
    }

    /// Gives back a spare that is too large, and replaces the spares and the ballast that a full disk has used up.
    pub(super) fn review_space(&mut self) -> Result<(), Error> {
        let (wanted, segment_bytes) = (lock(&self.shared.reservation).wanted, self.space.segment_bytes);
        let large = self.space.spares.iter().position(|spare| spare.size > 2 * segment_bytes.max(wanted));
        if let Some(at) = large.filter(|_| self.space.spares.len() > 1 && self.shared.disk.free() > segment_bytes) {
            self.shared.disk.discard(self.space.spares.remove(at).file)?;
        }
        self.fill_spares(SPARES_MIN)?;
        self.reserve_wanted()?;
        // A disk that has only the space of the ballast left must not lose it again at once.
        if self.shared.disk.free() >= 2 * segment_bytes && self.fill_ballast(BALLAST_FILES)? {
            self.space.is_starved = false;
        }
        Ok(())
    }

    /// Gives so many files of ballast their size, and returns whether the disk has allowed that.
    fn fill_ballast(&mut self, count: usize) -> Result<bool, Error> {
        let (disk, share) = (&*self.shared.disk, self.space.segment_bytes / BALLAST_FILES as u64);
        for (file, size) in (BALLAST..).zip(&mut self.space.ballast).take(count).filter(|(_, size)| **size != share) {
            if std::mem::take(size) > share {
                disk.discard(file)?;
            }
            if !disk.reserve(file, share)? {
                return disk.discard(file).map(|()| false);
            }
            *size = share;
        }
        Ok(true)
    }

    /// Makes new spares as far as the disk allows.
    pub(super) fn fill_spares(&mut self, count: usize) -> Result<(), Error> {
        // A starved disk needs its last bytes for writes, and spares would not give it any.
        while self.space.spares.len() < count && (!self.space.is_starved || self.space.spares.is_empty()) {
            let (disk, Space { spares, held, segment_bytes, .. }) = (&*self.shared.disk, &self.space);
            let is_used = |file: &FileId| {
                let is_spare = spares.iter().any(|spare| spare.file == *file) || file == held;
                is_spare || self.segments.sealed.contains_key(file) || self.segments.head.file == *file
            };
            let file = (1..=FILE_MAX).find(|file| !is_used(file)).ok_or_else(|| self.no_space())?;
            if !disk.reserve(file, *segment_bytes)? {
                return disk.discard(file);
            }
            self.space.spares.insert(0, Spare { file, size: self.space.segment_bytes });
        }
        Ok(())
    }
}
