//! What the log needs of a file system: one folder of numbered files. Tests replace it with a simulated disk.

mod folder;
#[cfg(test)]
pub(crate) mod simulated;

use std::io;

pub use folder::Folder;

use crate::Error;

/// The number of a file. 0 is the anchor, and all others are segments.
pub type FileId = u32;

/// A folder. A crash may lose, reorder or tear each sector that was written since the last sync of its file. It
/// may undo each creation and removal since the last [`Disk::sync_names`].
pub trait Disk: Send + Sync {
    /// The files with their lengths.
    fn list(&self) -> io::Result<Vec<(FileId, u64)>>;
    /// Creates the file if it is absent, makes it at least `bytes` long, and reserves the space for that.
    fn allocate(&self, file: FileId, bytes: u64) -> io::Result<()>;
    /// Fills `into` and returns its length, or less at the end of the file.
    fn read(&self, file: FileId, at: u64, into: &mut [u8]) -> io::Result<usize>;
    /// Writes within the file.
    fn write(&self, file: FileId, at: u64, bytes: &[u8]) -> io::Result<()>;
    /// Makes the content and the length of the file durable.
    fn sync(&self, file: FileId) -> io::Result<()>;
    /// Makes all creations and removals durable.
    fn sync_names(&self) -> io::Result<()>;
    /// Removes the file, unless it is absent.
    fn remove(&self, file: FileId) -> io::Result<()>;
    /// Whether a recent read had to wait for the device. Only then is it worth announcing small reads.
    fn is_cold(&self) -> bool;
    /// Begins to fetch bytes that will soon be read, without waiting for them.
    fn announce(&self, file: FileId, at: u64, bytes: u64);
    /// Does the same for each file, offset and length on another thread, unless that is busy. On a fast device,
    /// asking for a page costs more processor time than using it.
    fn announce_aside(&self, reads: &[(FileId, u64, u64)]);
    /// Drops the file from the system's cache. That makes room for live records. It also makes the next use cheaper,
    /// because a small write to a large cached block costs as much as a large one.
    fn forget(&self, file: FileId);
    /// The name of the file for people.
    fn path(&self, file: FileId) -> String;
}

impl dyn Disk + '_ {
    /// Names the file in an error of the system.
    pub(crate) fn failed(&self, file: FileId) -> impl Fn(io::Error) -> Error {
        move |error| Error::Io { path: self.path(file), error }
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

    pub(crate) fn write_synced(&self, file: FileId, at: u64, bytes: &[u8]) -> Result<(), Error> {
        self.write(file, at, bytes).and_then(|()| self.sync(file)).map_err(self.failed(file))
    }
}
