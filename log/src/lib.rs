//! An ordered map on disk, with atomic and numbered commits. It is a log with an index in memory, as in
//! Bitcask (Sheehy and Smith, 2010), whose files are used again. `docs/formats.md` describes the files.
//!
//! [`open`] returns two halves for two threads. The [`Log`] reads and commits, and the [`Writer`] makes
//! commits durable, cleans and checks.
//!
//! Invariants:
//! - After a crash, the map is that of some commit from the last synced one on.
//! - Nothing that fails its checksum is returned. Damage passes for a torn write only if no later frame is left.
//! - At most one frame is not durable at any time.
//!
//! Reading order: `format`, `index`, `log`, `writer`, `recover`, `writer/clean`.

mod anchor;
mod convert;
mod disk;
mod format;
mod index;
mod log;
mod planted;
mod recover;
mod segments;
mod shared;
mod walk;
mod writer;

use bytes::Bytes;

pub use convert::{Converted, Pass, Visit, convert, discard, is_in_force};
pub use disk::{Disk, FileId, Folder};
pub use format::stored_bytes;
pub use index::BYTES_PER_KEY;
pub use log::Log;
pub use recover::open;
pub use writer::{Writer, Written};

/// One of the maps in a log. Each has its own keys.
///
/// The index knows eight bytes of each key. Scans are quick if few keys share them.
#[derive(Clone, Copy, Debug)]
pub struct Shelf {
    /// Whether the first eight bytes of a key name one of a few groups. The index then knows the next eight too.
    pub is_grouped: bool,
    /// Takes a number from a value, which [`Log::tag`] returns without a read.
    pub tag: fn(&[u8]) -> u64,
}

/// How a log is opened.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The shelves, which calls name by their place in this list. It must be the same at every start.
    pub shelves: &'static [Shelf],
    /// The size of the segments of an empty log. It is a multiple of 4,096.
    pub segment_bytes_min: u64,
    /// The size up to which segments grow with the log. Only a log of more than a thousand has larger ones.
    pub segment_bytes: u64,
    /// A random number. A new log keeps it, so that nobody can choose keys or values that confuse it.
    pub secret: u128,
}

/// A put, or a delete if it has no value.
#[derive(Clone, Debug)]
struct Change {
    shelf: u8,
    key: Bytes,
    value: Option<Bytes>,
}

/// Why a log cannot go on. After any of these, both halves must be dropped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file system returned an error.
    #[error("{path}: {error}")]
    Io {
        /// The file or folder.
        path: String,
        /// The system's error.
        error: std::io::Error,
    },
    /// A file holds something that no crash can explain. Nothing was changed.
    #[error("{path} is damaged at byte {at} ({what})")]
    Damaged {
        /// The file.
        path: String,
        /// Where the damage was noticed.
        at: u64,
        /// What is wrong there.
        what: &'static str,
    },
    /// The log has a format that this program does not know. Nothing was changed.
    #[error("the data has format {0}, which a newer release has written")]
    Newer(u32),
    /// The folder holds a conversion that has not ended. [`convert`] begins it anew.
    #[error("the log is an unfinished conversion")]
    Unfinished,
    /// More was committed between two syncs than a frame holds.
    #[error("{0} bytes are too many for one sync")]
    TooLarge(u64),
    /// The data to convert cannot be read, or its copy differs from it.
    #[error("{0}")]
    Conversion(String),
}

#[cfg(test)]
mod tests;
