//! Reads a segment from front to back and checks all of it. Recovery, cleaning and scrubbing do that.

use crate::Error;
use crate::disk::{Disk, FileId};
use crate::format::{FRAME_HEADER, Frame, RECORD_HEADER, Record, SECTOR, Salt, fold};

/// How much is read at once.
const CHUNK: u64 = 256 << 10;

pub(crate) enum Step<'a> {
    /// A record at this offset. Its frame may still turn out to be broken.
    Record(u64, Record<'a>),
    /// The end of a frame that is whole.
    Frame(Frame),
}

/// A position in a segment.
pub(crate) struct Walk {
    file: FileId,
    salt: Salt,
    pub(crate) at: u64,
    end: u64,
    /// The frame that `at` is in, where its records end, and the fold of those before `at`.
    frame: Option<(Frame, u64, u64)>,
    /// `at` and the fold before the last record.
    before: (u64, u64),
    buffer: Vec<u8>,
    buffer_at: u64,
}

impl Walk {
    /// Begins at the frame at `start`, and ends at `end`.
    pub(crate) fn new(file: FileId, salt: Salt, start: u64, end: u64) -> Walk {
        Walk { file, salt, at: start, end, frame: None, before: (start, 0), buffer: Vec::new(), buffer_at: 0 }
    }

    pub(crate) fn next(&mut self, disk: &dyn Disk) -> Result<Option<Step<'_>>, Error> {
        let (file, salt) = (self.file, self.salt);
        if self.frame.is_none() && self.at < self.end {
            let at = self.at;
            let frame = self.frame_here(disk)?.ok_or_else(|| disk.damaged(file, at, "no frame begins here"))?;
            self.at += FRAME_HEADER;
            self.frame = Some((frame, self.at + frame.records_bytes, 0));
        }
        let (Some((frame, end, folded)), at) = (self.frame, self.at) else { return Ok(None) };
        if at == end {
            if folded != frame.fold {
                return Err(disk.damaged(file, at, "the records before it are not those of their frame"));
            }
            (self.frame, self.at) = (None, end.next_multiple_of(SECTOR));
            return Ok(Some(Step::Frame(frame)));
        }
        let broken = || disk.damaged(file, at, "a record does not match its checksum");
        self.load(disk, RECORD_HEADER)?;
        let bytes =
            Record::claimed_bytes(self.here()).filter(|bytes| at + bytes <= end.min(self.end)).ok_or_else(broken)?;
        self.load(disk, bytes)?;
        let here = self.buffer.get((at - self.buffer_at) as usize..).unwrap_or_default();
        let (record, sum) = Record::read(salt, at, here).ok_or_else(broken)?;
        (self.frame, self.at, self.before) = (Some((frame, end, fold(folded, sum))), at + bytes, (at, folded));
        Ok(Some(Step::Record(at, record)))
    }

    /// Has the next step return the same record as the last one.
    pub(crate) fn unread(&mut self) {
        self.at = self.before.0;
        self.frame = self.frame.map(|(frame, end, _)| (frame, end, self.before.1));
    }

    /// Goes on to the next sector at which a frame begins, if there is one.
    pub(crate) fn find_frame(&mut self, disk: &dyn Disk) -> Result<bool, Error> {
        while self.at < self.end {
            if self.frame_here(disk)?.is_some() {
                return Ok(true);
            }
            self.at += SECTOR;
        }
        Ok(false)
    }

    fn frame_here(&mut self, disk: &dyn Disk) -> Result<Option<Frame>, Error> {
        self.load(disk, FRAME_HEADER)?;
        Ok(Frame::read(self.salt, self.at, self.here()))
    }

    fn here(&self) -> &[u8] {
        self.buffer.get((self.at - self.buffer_at) as usize..).unwrap_or_default()
    }

    /// Makes [`Walk::here`] at least so long, unless the file ends before.
    fn load(&mut self, disk: &dyn Disk, bytes: u64) -> Result<(), Error> {
        if (self.here().len() as u64) < bytes {
            let left = self.end.saturating_sub(self.at);
            let bytes = bytes.max(CHUNK).min(left);
            if left > bytes {
                disk.announce(self.file, self.at + bytes, (4 * CHUNK).min(left - bytes));
            }
            self.buffer.resize(bytes as usize, 0);
            let read = disk.read(self.file, self.at, &mut self.buffer).map_err(disk.failed(self.file))?;
            self.buffer.truncate(read);
            self.buffer_at = self.at;
        }
        Ok(())
    }
}
