//! What the log needs of a file system: one folder of numbered files. Tests replace it with a simulated disk.

mod folder;
mod pin;
#[cfg(test)]
pub(crate) mod simulated;

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::thread::JoinHandle;

use rustix::io::Errno;

pub use folder::{Folder, open_files_max};

use crate::Error;
use crate::planted::{Bug, planted};

/// The number of a file. 0 is the anchor, and the segments follow it. Then come their summaries, and then the ballast.
pub type FileId = u32;

pub(crate) const ANCHOR: FileId = 0;
/// The number of a summary is this plus that of its segment.
pub(crate) const SUMMARIES: FileId = 1 << 16;
pub(crate) const BALLAST: FileId = 2 << 16;

/// The system writes whole pages, and many disks do too.
pub(crate) const PAGE: u64 = 4_096;
/// A file system with so many free bytes is not full, whatever a write says.
const AMPLE_BYTES: u64 = 64 << 20;

/// How large a file is. Both numbers are 0 if it is absent.
#[derive(Clone, Copy, Debug, Default)]
pub struct Size {
    /// Its length.
    pub length: u64,
    /// How much of that has space on the disk.
    pub reserved: u64,
}

/// Reads that another thread does, so that the same reads need not wait afterwards. The default is done.
#[derive(Debug, Default)]
pub struct Prefetch(Option<JoinHandle<()>>);

impl Prefetch {
    pub(crate) fn is_done(&self) -> bool {
        self.0.as_ref().is_none_or(JoinHandle::is_finished)
    }
}

/// A folder, which promises no more than Linux does:
/// - A crash may lose, reorder or tear each page that was written since the last sync of its file. It may undo each
///   creation and removal since the last [`Disk::sync_names`].
/// - After a failed sync, reads may show what the disk does not have, and no later sync writes it.
/// - On a full disk, every write and allocation may fail, also within space that a file already has.
pub trait Disk: Send + Sync {
    /// The files with their lengths.
    fn list(&self) -> io::Result<Vec<(FileId, u64)>>;
    /// The size of one file.
    fn size(&self, file: FileId) -> io::Result<Size>;
    /// Whether the name of the file still leads to the file that is read and written.
    fn is_named(&self, file: FileId) -> io::Result<bool>;
    /// How many bytes are free. It is `u64::MAX` if the system does not say.
    fn free(&self) -> u64;
    /// Creates the file if it is absent, makes it at least `bytes` long, and reserves the space for that.
    fn allocate(&self, file: FileId, bytes: u64) -> io::Result<()>;
    /// Fills `into` and returns its length, or less at the end of the file.
    fn read(&self, file: FileId, at: u64, into: &mut [u8]) -> io::Result<usize>;
    /// Does the same unless that would mean waiting for the device.
    fn read_cached(&self, file: FileId, at: u64, into: &mut [u8]) -> Option<usize>;
    /// Writes within the file.
    fn write(&self, file: FileId, at: u64, bytes: &[u8]) -> io::Result<()>;
    /// Makes the content and the length of the file durable.
    fn sync(&self, file: FileId) -> io::Result<()>;
    /// Makes all creations and removals durable.
    fn sync_names(&self) -> io::Result<()>;
    /// Removes the file, unless it is absent.
    fn remove(&self, file: FileId) -> io::Result<()>;
    /// Begins to fetch bytes that will soon be read, without waiting for them.
    fn announce(&self, file: FileId, at: u64, bytes: u64);
    /// Brings parts of files into the system's cache, and lets the caller see when they are there.
    fn prefetch(&self, parts: Vec<(FileId, Range<u64>)>) -> Prefetch;
    /// Drops the file from the system's cache. That makes space for live records. It also makes the next use cheaper,
    /// because a small write to a large cached block costs as much as a large one.
    fn forget(&self, file: FileId);
    /// The name of the file for people.
    fn path(&self, file: FileId) -> String;
}

/// Whether a read has failed because of the file, and not because of the process. File systems report a bad sector
/// with the first of these numbers, and their own failed checks with the other two.
fn is_damage(error: &io::Error) -> bool {
    const STRUCTURE_NEEDS_CLEANING: i32 = 117;
    let numbers = [Errno::IO.raw_os_error(), Errno::BADMSG.raw_os_error(), STRUCTURE_NEEDS_CLEANING];
    error.kind() == ErrorKind::NotFound || error.raw_os_error().is_some_and(|number| numbers.contains(&number))
}

impl dyn Disk + '_ {
    /// Names the file in an error of the system.
    pub(crate) fn failed(&self, file: FileId) -> impl Fn(io::Error) -> Error {
        move |error| match error.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Error::Full { path: self.path(file), error },
            _ => Error::Io { path: self.path(file), error },
        }
    }

    /// Does the same for a write or a sync. If the file system has space, it is the device below it that has none, as
    /// in a thin pool. Nothing that the log removes helps then, and each attempt may cost the file system its journal.
    pub(crate) fn failed_to_write(&self, file: FileId) -> impl Fn(io::Error) -> Error {
        move |error| match error.kind() {
            ErrorKind::StorageFull if (AMPLE_BYTES..u64::MAX).contains(&self.free()) => {
                Error::Io { path: self.path(file), error }
            }
            _ => self.failed(file)(error),
        }
    }

    pub(crate) fn damaged(&self, file: FileId, at: u64, what: &'static str) -> Error {
        Error::Damaged { path: self.path(file), at, what }
    }

    /// Up to `bytes` bytes from `at` on.
    pub(crate) fn read_vec(&self, file: FileId, at: u64, bytes: u64) -> Result<Vec<u8>, Error> {
        let mut content = vec![0; bytes as usize];
        let read = self.read(file, at, &mut content).map_err(self.failed(file))?;
        content.truncate(read);
        Ok(content)
    }

    /// Does the same, but an unreadable page has bytes that fail every check.
    pub(crate) fn read_around_damage(&self, file: FileId, at: u64, bytes: u64) -> Result<Vec<u8>, Error> {
        match self.read_vec(file, at, bytes) {
            Err(Error::Io { error, .. }) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            Err(Error::Io { error, .. }) if is_damage(&error) => {}
            outcome => return outcome,
        }
        let mut content = Vec::new();
        while (content.len() as u64) < bytes {
            let from = at + content.len() as u64;
            let length = (PAGE - from % PAGE).min(at + bytes - from);
            let page = match self.read_vec(file, from, length) {
                Err(Error::Io { error, .. }) if is_damage(&error) => vec![u8::MAX; length as usize],
                outcome => outcome?,
            };
            content.extend(&page);
            if (page.len() as u64) < length {
                break;
            }
        }
        Ok(content)
    }

    /// Does the same, but fails if the disk reads nothing at all, which says nothing about the data.
    pub(crate) fn read_unless_outage(&self, file: FileId, at: u64, bytes: u64) -> Result<Vec<u8>, Error> {
        let probe = |is_missing: bool| {
            // The anchor is open, so it stays readable when the whole folder has left its path.
            if is_missing && !self.is_named(ANCHOR).map_err(self.failed(ANCHOR))? {
                return Err(self.failed(ANCHOR)(io::Error::other("it is gone; was its folder moved or unmounted?")));
            }
            self.forget(ANCHOR);
            self.read_vec(ANCHOR, 0, PAGE).or_else(|_| self.read_vec(ANCHOR, PAGE, PAGE))
        };
        self.read_vec(file, at, bytes).or_else(|error| {
            // An outage may end or begin during the read, so the disk must answer before and after it.
            probe(matches!(error, Error::Io { error, .. } if error.kind() == ErrorKind::NotFound))?;
            let content = self.read_around_damage(file, at, bytes)?;
            probe(content.is_empty()).map(|_| content)
        })
    }

    pub(crate) fn write_synced(&self, file: FileId, at: u64, bytes: &[u8]) -> Result<(), Error> {
        self.write(file, at, bytes).and_then(|()| self.sync(file)).map_err(self.failed_to_write(file))
    }

    /// Makes sure that the file has space for `bytes` bytes. Returns false if the disk is full.
    pub(crate) fn reserve(&self, file: FileId, bytes: u64) -> Result<bool, Error> {
        // A full XFS refuses even the space that a file has.
        if self.size(file).map_err(self.failed(file))?.reserved >= bytes && !planted(Bug::ReservesTwice) {
            return Ok(true);
        }
        Ok(unless_full(self.allocate(file, bytes).map_err(self.failed(file)))?.is_some())
    }

    /// Removes a file that is not needed. A full disk may refuse even that, and the next start tries again.
    pub(crate) fn discard(&self, file: FileId) -> Result<(), Error> {
        unless_full(self.remove(file).map_err(self.failed(file))).map(drop)
    }
}

/// `None` if the disk was full.
pub(crate) fn unless_full<T>(outcome: Result<T, Error>) -> Result<Option<T>, Error> {
    match outcome {
        Err(Error::Full { .. }) => Ok(None),
        outcome => outcome.map(Some),
    }
}
