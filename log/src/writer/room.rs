//! Finds the room for a frame. A frame is never split, so the head grows for a large one, and is followed by a
//! *spare* for a small one. A spare is a file whose space is reserved, either new or cleaned.
//!
//! Invariant: no commit takes the last spare. It is kept for cleaning, which gives one back when it is done. So
//! cleaning has its room even if another program fills the disk.

use std::io::ErrorKind;

use rustix::io::Errno;

use super::{PAGE, Writer};
use crate::Error;
use crate::disk::FileId;
use crate::format::{Header, SECTOR, Salt};
use crate::index::FILE_MAX;
use crate::planted::{Bug, planted};
use crate::segments::Segment;
use crate::shared::lock;

/// One spare is for deletes on a full disk, and one for cleaning.
pub(super) const SPARES_MIN: usize = 2;
/// More spares than this go back to the file system.
pub(super) const SPARES_MAX: usize = 4;
const SEGMENT_BYTES_MAX: u64 = 128 << 20;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Spare {
    pub(crate) file: FileId,
    pub(crate) size: u64,
}

impl Writer {
    /// Takes over the files that recovery has found beside the segments.
    pub(crate) fn adopt(&mut self, spares: Vec<Spare>) -> Result<(), Error> {
        self.resize_segments();
        let head = self.segments.head;
        if head.file != 0 {
            // A copy of the folder may have holes in place of the reserved space.
            self.allocate(head.file, head.size)?;
        }
        spares.into_iter().try_for_each(|spare| self.keep_spare(spare))?;
        self.fill_spares(SPARES_MIN)
    }

    /// The room at the end of the head.
    pub(super) fn rest(&self) -> u64 {
        (self.segments.head.size / SECTOR * SECTOR).saturating_sub(self.segments.head.end)
    }

    /// Makes room for a frame of commits.
    pub(super) fn make_room(&mut self, bytes: u64) -> Result<(), Error> {
        // A crash may have interrupted the cleaning that took the last spare.
        if self.spares.is_empty() && !planted(Bug::LastSpareTaken) {
            self.clean_now()?;
        }
        while !self.find_room(bytes, usize::from(!planted(Bug::LastSpareTaken)))? {
            if !self.clean_now()? {
                return Err(self.no_room());
            }
        }
        Ok(())
    }

    fn no_room(&self) -> Error {
        self.shared.disk.failed(self.segments.head.file)(Errno::NOSPC.into())
    }

    /// How many bytes of records fit into the head and the spares.
    pub(super) fn room(&self) -> u64 {
        let header = Header::bytes(self.segments.sealed.len() + 2);
        let spares: u64 = self.spares.iter().map(|spare| spare.size.saturating_sub(header)).sum();
        (self.rest() + spares).saturating_sub(2 * SECTOR)
    }

    /// Returns whether the head has room for so many bytes now. It leaves `kept` spares.
    pub(super) fn find_room(&mut self, bytes: u64, kept: usize) -> Result<bool, Error> {
        let head = self.segments.head;
        if bytes <= self.rest() {
            return Ok(true);
        }
        // The header does not show that a head has grown, so a cut there passes for a torn write. That may cost
        // only the newest frame, so no later one may fit.
        let grown = (head.end + bytes).next_multiple_of(SECTOR);
        if self.rest() > head.size / 8 && self.allocate(head.file, grown)? {
            self.segments.head.size = grown;
            return Ok(true);
        }
        self.fill_spares(SPARES_MIN)?;
        let Some(&spare) = self.spares.get(kept..).and_then(<[Spare]>::last) else { return Ok(false) };
        let size = spare.size.max((Header::bytes(self.segments.all().count()) + bytes).next_multiple_of(PAGE));
        if size > spare.size && !self.allocate(spare.file, size)? {
            return Ok(false);
        }
        self.spares.pop();
        self.begin_segment(Spare { size, ..spare })?;
        self.resize_segments();
        self.fill_spares(SPARES_MIN)?;
        Ok(true)
    }

    /// Seals the head and makes `spare` the next one.
    fn begin_segment(&mut self, Spare { file, size }: Spare) -> Result<(), Error> {
        let (disk, secret, sequence) = (&*self.shared.disk, self.anchor.secret, self.segments.head.sequence + 1);
        let header =
            Header { sequence, commit: self.synced(), size, ledger: self.segments.ledger() }.write(secret, file);
        // Order: the length is durable before the header that states it, and the segment before the anchor that
        // demands it. The anchor is durable before a commit depends on the segment.
        disk.sync(file).map_err(disk.failed(file))?;
        disk.write_synced(file, 0, &header)?;
        if !planted(Bug::NameNotSynced) {
            disk.sync_names().map_err(disk.failed(file))?;
        }
        self.anchor.sequence = sequence;
        self.anchor.save(disk)?;
        let (salt, start) = (Salt::new(secret, sequence), header.len() as u64);
        lock(&self.shared.durable).set_salt(file, salt);
        let head = Segment { file, sequence, salt, size, start, end: start, ..Segment::default() };
        let sealed = std::mem::replace(&mut self.segments.head, head);
        self.segments.sealed.extend((sealed.file != 0).then_some((sealed.file, sealed)));
        self.has_changed = true;
        Ok(())
    }

    /// Segments are a sixteenth of a small log, so that it takes little space, and a thousandth of a huge one, so that
    /// the ledger stays short.
    pub(super) fn resize_segments(&mut self) {
        let (options, total) = (self.options, self.segments.all().map(|segment| segment.size).sum::<u64>());
        let small = (total / 16).next_power_of_two().min(options.segment_bytes);
        let huge = (total / 1_024).next_power_of_two().min(SEGMENT_BYTES_MAX);
        self.segment_bytes = small.max(huge).max(options.segment_bytes_min);
    }

    /// Keeps a file that is no longer part of the log as a spare, or removes it.
    pub(super) fn keep_spare(&mut self, spare: Spare) -> Result<(), Error> {
        let size = spare.size.max(self.segment_bytes);
        let is_needed = self.spares.is_empty() && size <= 2 * self.segment_bytes;
        if is_needed || (self.spares.len() < SPARES_MAX && size <= self.segment_bytes + self.segment_bytes / 8) {
            for size in [size, spare.size] {
                if size >= self.options.segment_bytes_min && self.allocate(spare.file, size)? {
                    self.spares.push(Spare { size, ..spare });
                    return Ok(());
                }
            }
        }
        self.shared.disk.remove(spare.file).map_err(self.shared.disk.failed(spare.file))
    }

    /// Gives back a spare from the time when the log was much larger.
    pub(super) fn shrink_spares(&mut self) -> Result<(), Error> {
        let large = self.spares.iter().position(|spare| spare.size > 2 * self.segment_bytes);
        let Some(spare) = large.filter(|_| self.spares.len() > 1).map(|at| self.spares.remove(at)) else {
            return Ok(());
        };
        self.shared.disk.remove(spare.file).map_err(self.shared.disk.failed(spare.file))
    }

    /// Makes new spares as far as the disk allows.
    pub(super) fn fill_spares(&mut self, count: usize) -> Result<(), Error> {
        while self.spares.len() < count {
            let is_used = |file: &FileId| {
                let is_spare = self.spares.iter().any(|spare| spare.file == *file);
                is_spare || self.segments.sealed.contains_key(file) || self.segments.head.file == *file
            };
            let file = (1..=FILE_MAX).find(|file| !is_used(file)).ok_or_else(|| self.no_room())?;
            if !self.allocate(file, self.segment_bytes)? {
                return self.shared.disk.remove(file).map_err(self.shared.disk.failed(file));
            }
            self.spares.insert(0, Spare { file, size: self.segment_bytes });
        }
        Ok(())
    }

    /// Returns false if the disk is full.
    fn allocate(&self, file: FileId, size: u64) -> Result<bool, Error> {
        let disk = &*self.shared.disk;
        match disk.allocate(file, size) {
            Err(error) if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => Ok(false),
            outcome => outcome.map(|()| true).map_err(disk.failed(file)),
        }
    }
}
