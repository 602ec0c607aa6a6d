//! An ordered map on disk, with atomic and numbered commits. It is a log with an index in memory, as in
//! Bitcask (Sheehy and Smith, 2010), whose files are used again. `docs/formats.md` describes the files.
//!
//! [`open`] returns two halves for two threads. The [`Log`] reads and commits, and the [`Writer`] makes
//! commits durable, compacts and scrubs. Other threads can look on through a [`Reader`].
//!
//! Invariants:
//! - After a crash, the map is that of some commit from the last synced one on.
//! - Nothing that fails its checksum is returned. Damage passes for a torn write only if no later frame is left.
//! - A damaged record never gives way to an older one. If the log cannot tell what it has lost, it does not open.
//! - At most one frame is not durable at any time, and no write touches a page with a durable frame.
//!
//! Reading order: `format`, `header`, `index`, `log`, `writer`, `summary`, `recover`, `writer/compact`.
//!
//! # Life of a record on disk
//! 1. `log` keeps a write in memory until it is durable.
//! 2. `writer` appends all waiting commits as one frame, syncs it, and enters it in the `index`. From then on, any
//!    thread can read it (`reader`).
//! 3. When its segment is full, `writer/seal` begins the next one, and lists the entries in a `summary`.
//!    `writer/mirrors` moves the mirror copies out of it.
//! 4. When the segment is mostly garbage, `writer/compact` copies the record, and `writer/spares` reuses the file.
//! 5. At a start, `recover` builds the index from the summaries, and `writer/settle` makes durable what it has found.
//!
//! # Life of a damaged record
//! 1. A read notices it (`reader`), or scrubbing does (`writer/scrub`). `survey` learns from the summary whose it was.
//! 2. Compaction removes the segment. For a live record, it does what [`OnDamage`] says. If the damage is to be
//!    reported, it writes a record that says "damaged", and reads return [`Found::Damaged`].
//! 3. If the log does not open, `salvage` reads out what is intact.

mod anchor;
mod convert;
mod disk;
mod format;
mod header;
mod index;
mod log;
mod planted;
mod reader;
mod recover;
mod salvage;
mod segments;
mod shared;
mod summary;
mod survey;
mod walk;
mod writer;

use bytes::Bytes;

pub use convert::{Converted, Pass, Visit, convert, discard, is_in_force};
pub use disk::{Disk, FileId, Folder, Prefetch, Size, open_files_max};
pub use format::stored_bytes;
pub use index::{BYTES_PER_KEY, Id};
pub use log::{Headroom, Log};
pub use reader::{Extent, Fetched, Reader, START_BYTES};
pub use recover::open;
pub use salvage::{Gap, salvage};
pub use writer::{Writer, Written};

/// One of the maps in a log. Each has its own keys. What its functions return is stored, so they must not change.
///
/// The index knows eight bytes of each key. Scans are quick if few keys share them.
#[derive(Clone, Copy, Debug)]
pub struct Keyspace {
    /// Whether the first eight bytes of a key name one of a few groups. The index then knows the next eight too.
    pub is_grouped: bool,
    /// Takes a tag and two bits of flags from a key and its value. An [`Entry`] has them without a read.
    pub describe: fn(&[u8], &[u8]) -> (u64, u8),
    /// Takes a part of a key, whose hash becomes the upper half of [`Id::print`].
    pub labelled: Option<Part>,
    /// What damage means for the records of a group.
    pub on_damage: fn(u64) -> OnDamage,
}

/// Takes a part of a key.
pub type Part = fn(&[u8]) -> &[u8];

/// What the log does about a damaged record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnDamage {
    /// Reads say so until the key is written or deleted.
    Report,
    /// The key counts as deleted.
    Forget,
    /// Each record is stored twice, and the other copy is used. The loss of both is an error.
    UseMirror,
}

/// How a log is opened.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Up to four keyspaces, which calls name by their place in this list. It must be the same at every start.
    pub keyspaces: &'static [Keyspace],
    /// The size of the segments of an empty log. It is a multiple of 4,096.
    pub segment_bytes_min: u64,
    /// The size up to which segments grow with the log. Only a log of more than a thousand has larger ones.
    pub segment_bytes: u64,
    /// A new random number at each start. A new log keeps it, so that nobody can choose keys or values that confuse it.
    pub secret: u128,
    /// Whether to read every segment.
    pub checks_all: bool,
    /// Whether to refuse the log if that finds a damaged record that it must report.
    pub refuses_damage: bool,
}

/// A key and its value.
pub type Pair = (Bytes, Bytes);

/// What the index knows of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its name.
    pub id: Id,
    /// The tag from [`Keyspace::describe`].
    pub tag: u64,
    /// The flags from there.
    pub flags: u8,
    /// The size of its record. That of a very large one is a little too high.
    pub bytes: u64,
    /// Whether damage was noticed.
    pub is_damaged: bool,
}

/// The result of a read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found<T> {
    /// There is no such key.
    Absent,
    /// The record is as it was written.
    Whole(T),
    /// The record is damaged, and its group has [`OnDamage::Report`].
    Damaged(Entry),
}

/// The figures of a log. From `compacted_bytes` on, they count since it was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// The records that the index points to.
    pub live_bytes: u64,
    /// The rest of the segments, without the space in the head.
    pub garbage_bytes: u64,
    /// The space in the head, the spares and the ballast.
    pub spare_bytes: u64,
    /// How many segments there are.
    pub segments: u64,
    /// What compaction has copied.
    pub compacted_bytes: u64,
    /// The segments that it has freed.
    pub compacted_segments: u64,
    /// What scrubbing has checked.
    pub scrubbed_bytes: u64,
    /// The passes that it has finished.
    pub scrub_passes: u64,
    /// Damaged records with [`OnDamage::Report`].
    pub damaged_live: u64,
    /// Damaged records that were overwritten or deleted, and damaged deletion markers.
    pub damaged_dead: u64,
    /// Damaged headers, summaries, anchors and mirror copies.
    pub damaged_metadata: u64,
    /// Damaged records with [`OnDamage::Forget`], for each keyspace.
    pub forgotten: [u64; 4],
}

/// A put, or a delete if it has no pair.
#[derive(Clone, Debug)]
struct Change {
    id: Id,
    pair: Option<Pair>,
    tag: u64,
    flags: u8,
}

/// Why a log cannot go on. After any of these but [`Error::Full`], both halves must be dropped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The disk has no space. Nothing is lost, and the call may be repeated.
    #[error("{path}: {error}")]
    Full {
        /// The file or folder.
        path: String,
        /// The system's error.
        error: std::io::Error,
    },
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
