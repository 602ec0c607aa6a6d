//! Reads a segment from front to back and checks all of it. Behind damage it can find the next intact record.

use crate::Error;
use crate::disk::{Disk, FileId};
use crate::format::{ALIGNMENT, FRAME_HEADER, Frame, RECORD_HEADER, Record, Salt, fold};
use crate::segments::Segment;

/// How much is read at once.
const CHUNK: u64 = 256 << 10;

/// What a page means that the disk cannot read.
#[derive(Clone, Copy)]
pub(crate) enum Unreadable {
    Damage,
    /// It is damage if the disk reads other pages meanwhile, and otherwise an error.
    DamageUnlessOutage,
    Error,
}

/// Reads a file in large pieces.
pub(crate) struct Window {
    file: FileId,
    end: u64,
    unreadable: Unreadable,
    buffer: Vec<u8>,
    buffer_at: u64,
}

impl Window {
    pub(crate) fn new(file: FileId, end: u64, unreadable: Unreadable) -> Window {
        Window { file, end, unreadable, buffer: Vec::new(), buffer_at: 0 }
    }

    /// At least `bytes` bytes from `at` on, unless the file ends before.
    pub(crate) fn get(&mut self, disk: &dyn Disk, at: u64, bytes: u64) -> Result<&[u8], Error> {
        let left = self.end.saturating_sub(at);
        if at < self.buffer_at || at + bytes.min(left) > self.buffer_at + self.buffer.len() as u64 {
            let (needed, bytes) = (bytes.min(left), bytes.max(CHUNK).min(left));
            if left > bytes {
                disk.announce(self.file, at + bytes, (4 * CHUNK).min(left - bytes));
            }
            // What a cut has taken fails every check, and is not asked for again.
            let padded = |mut read: Vec<u8>, bytes: u64| {
                read.resize(bytes as usize, u8::MAX);
                read
            };
            self.buffer_at = at;
            self.buffer = match self.unreadable {
                Unreadable::Damage => padded(disk.read_around_damage(self.file, at, bytes)?, bytes),
                Unreadable::DamageUnlessOutage => padded(disk.read_unless_outage(self.file, at, bytes)?, bytes),
                // The unreadable page may lie beyond what is needed.
                Unreadable::Error => match disk.read_vec(self.file, at, bytes) {
                    Ok(read) => padded(read, bytes),
                    Err(_) => padded(disk.read_vec(self.file, at, needed)?, needed),
                },
            };
        }
        Ok(self.buffer.get((at - self.buffer_at) as usize..).unwrap_or_default())
    }
}

pub(crate) enum Step<'a> {
    /// A record at this offset. Its frame may still turn out to be broken.
    Record(u64, Record<'a>),
    /// The end of the frame that begins at `start`.
    Frame {
        start: u64,
        frame: Frame,
        /// Whether its records are intact, but not those of one write.
        is_mixed: bool,
        /// Whether only zeros follow it, up to where the next one begins.
        is_padded: bool,
    },
    /// Nothing intact begins at [`Walk::at`]. Only [`Walk::skip_damage`] gets further.
    Broken,
}

#[derive(Clone, Copy)]
enum Position {
    BetweenFrames,
    /// `folded` is the fold of the records so far, unless some were skipped.
    InFrame {
        start: u64,
        frame: Frame,
        end: u64,
        folded: Option<u64>,
    },
    /// The header of this frame is damaged.
    InUnknownFrame,
}

/// A position in a segment.
pub(crate) struct Walk {
    window: Window,
    salt: Salt,
    alignment: u64,
    pub(crate) at: u64,
    position: Position,
}

impl Walk {
    /// Begins at the frame at `start`, and ends at `end`.
    pub(crate) fn new(segment: &Segment, start: u64, end: u64) -> Walk {
        let (window, position) = (Window::new(segment.file, end, Unreadable::Damage), Position::BetweenFrames);
        Walk { window, salt: segment.salt, alignment: segment.alignment, at: start, position }
    }

    /// Makes a failed read an error. In the head, it could otherwise pass for a torn write.
    pub(crate) fn strict(mut self) -> Walk {
        self.window.unreadable = Unreadable::Error;
        self
    }

    pub(crate) fn next(&mut self, disk: &dyn Disk) -> Result<Option<Step<'_>>, Error> {
        if !self.is_in_frame() {
            if self.at >= self.window.end {
                return Ok(None);
            }
            match (self.frame_here(disk)?, self.position) {
                (Some(frame), _) => {
                    let (start, end) = (self.at, self.at + FRAME_HEADER + frame.records_bytes);
                    (self.at, self.position) =
                        (start + FRAME_HEADER, Position::InFrame { start, frame, end, folded: Some(0) });
                }
                (None, Position::BetweenFrames) => return Ok(Some(Step::Broken)),
                (None, _) => {}
            }
        }
        let at = self.at;
        if let Position::InFrame { start, frame, end, folded } = self.position
            && at == end
        {
            (self.at, self.position) = (end.next_multiple_of(self.alignment), Position::BetweenFrames);
            let padding = self.window.get(disk, end, self.at - end)?;
            let is_padded = padding.iter().take((self.at - end) as usize).fold(0, |all, byte| all | byte) == 0;
            let is_mixed = folded.is_some_and(|folded| folded != frame.fold);
            return Ok(Some(Step::Frame { start, frame, is_mixed, is_padded }));
        }
        let limit = self.limit();
        let Some((record, sum)) = record_in(&mut self.window, disk, self.salt, at, limit)? else {
            return Ok(Some(Step::Broken));
        };
        if let Position::InFrame { folded: Some(folded), .. } = &mut self.position {
            *folded = fold(*folded, sum);
        }
        self.at += record.bytes();
        Ok(Some(Step::Record(at, record)))
    }

    /// Whether the header of a frame was read, and its end was not reached yet.
    fn is_in_frame(&self) -> bool {
        matches!(self.position, Position::InFrame { .. })
    }

    /// Goes on to the next intact record or frame, or to the end of this frame or of the segment.
    pub(crate) fn skip_damage(&mut self, disk: &dyn Disk) -> Result<(), Error> {
        let limit = self.limit();
        match &mut self.position {
            Position::InFrame { end, folded, .. } if *end == limit => *folded = None,
            position => *position = Position::InUnknownFrame,
        }
        loop {
            self.at = (self.at + ALIGNMENT).min(limit);
            if self.at == limit
                || (!self.is_in_frame() && self.frame_here(disk)?.is_some())
                || record_in(&mut self.window, disk, self.salt, self.at, limit)?.is_some()
            {
                return Ok(());
            }
        }
    }

    /// Goes on to the next place at which a frame begins, if there is one.
    pub(crate) fn find_frame(&mut self, disk: &dyn Disk) -> Result<bool, Error> {
        while self.at < self.window.end {
            if self.frame_here(disk)?.is_some() {
                return Ok(true);
            }
            self.at += self.alignment;
        }
        Ok(false)
    }

    /// Where the next record must have ended.
    fn limit(&self) -> u64 {
        match self.position {
            Position::InFrame { end, .. } => end.min(self.window.end),
            _ => self.window.end,
        }
    }

    fn frame_here(&mut self, disk: &dyn Disk) -> Result<Option<Frame>, Error> {
        if !self.at.is_multiple_of(self.alignment) {
            return Ok(None);
        }
        Ok(Frame::read(self.salt, self.at, self.window.get(disk, self.at, FRAME_HEADER)?))
    }
}

/// The intact record at `at` that ends by `limit`, with its checksum.
pub(crate) fn record_in<'a>(
    window: &'a mut Window,
    disk: &dyn Disk,
    salt: Salt,
    at: u64,
    limit: u64,
) -> Result<Option<(Record<'a>, u64)>, Error> {
    let claims = Record::claims(window.get(disk, at, RECORD_HEADER)?);
    let Some((_, bytes)) = claims.filter(|(_, bytes)| at + bytes <= limit) else { return Ok(None) };
    Ok(Record::read(salt, at, window.get(disk, at, bytes)?))
}
