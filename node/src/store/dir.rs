//! A node's data directory: its lock, and the incarnation that belongs to the data.
//! A new directory gets a random incarnation, which is synced before anything else is written
//! (`docs/design.md`, Identity and the rollback fence).
//! Invariants: only one process uses a directory at a time. A directory is refused if it has data
//! without an incarnation, or if its database is gone. Otherwise one incarnation could mint the
//! same dots twice.

use std::fs::{self, File, TryLockError};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use driftkv_core::id::Incarnation;
use rustix::fs::{CWD, RenameFlags, renameat_with};

use super::files::{DB, INCARNATION, LOG, WRITTEN, make, write_whole};
use super::{LOST, identity};

/// The process that uses the directory holds a lock on this. It is a file at first, and is replaced by a folder
/// when the directory gets a log.
const LOCK: &str = "LOCK";
/// A file in that folder, because some tools do not copy an empty one. It is locked too, because network file
/// systems keep the lock of a folder on one machine.
const FORMAT: &str = "format-3";
/// How long to wait for the lock. `driftkv` takes it for a moment to see whether a node runs.
const LOCK_TIMEOUT: Duration = Duration::from_millis(250);

/// Why the directory cannot be used. Nothing in it was changed.
#[derive(Debug, thiserror::Error)]
pub enum DirError {
    /// The file system returned an error.
    #[error("data directory {path}: {error}")]
    Io {
        /// The path that was opened.
        path: PathBuf,
        /// The system's error.
        error: std::io::Error,
    },
    /// Another process uses the directory.
    #[error("data directory {0} is locked: another process is using it; stop that one or choose another directory")]
    Locked(PathBuf),
    /// The incarnation file has something else than an incarnation.
    #[error(
        "{0} is damaged: it should have 16 hexadecimal digits. Put back a copy of the file, which never changes. If there is none: {LOST}"
    )]
    Damaged(PathBuf),
    /// There is a database, but nothing says which incarnation it belongs to.
    #[error(
        "data directory {0} has a database but no file `incarnation`. Put back a copy of the file, which never changes. If there is none: {LOST}"
    )]
    NoIncarnation(PathBuf),
    /// The directory has a `db` or a `log`, but no node has ever opened it.
    #[error(
        "data directory {0} holds a `{1}` that no node has made. Choose another directory. If it is a node's database, put back the file `incarnation`"
    )]
    Foreign(PathBuf, &'static str),
}

/// An open, locked data directory.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    incarnation: Incarnation,
    _locks: Vec<File>,
    /// The locks of the folder and its file, if this process has put them in place of the first file.
    folder_locks: OnceLock<[File; 2]>,
}

impl DataDir {
    /// Opens `path`. If it is empty or absent, it is created with a fresh incarnation.
    pub fn open(path: &Path) -> Result<DataDir, DirError> {
        let io = |error| DirError::Io { path: path.to_owned(), error };
        let has = |name: &str| path.join(name).exists();
        if ![LOCK, INCARNATION, WRITTEN].into_iter().any(has)
            && !super::anew::is_requested(path)
            && let Some(name) = [DB, LOG].into_iter().find(|name| has(name))
        {
            return Err(DirError::Foreign(path.to_owned(), name));
        }
        make(path).map_err(io)?;
        let refused = |error| match error {
            TryLockError::WouldBlock => DirError::Locked(path.to_owned()),
            TryLockError::Error(error) => io(error),
        };
        let mut locks = vec![take(&path.join(LOCK)).map_err(refused)?];
        if is_shut(path) {
            locks.push(take(&path.join(LOCK).join(FORMAT)).map_err(refused)?);
        }
        super::anew::empty_if_requested(path).map_err(io)?;
        identity::repair_files(path);
        let copied = identity::of_copy(path, INCARNATION).as_deref().and_then(parse);
        let incarnation = copied.map_or_else(|| read_or_create(path), Ok)?;
        Ok(DataDir { path: path.to_owned(), incarnation, _locks: locks, folder_locks: OnceLock::new() })
    }

    /// Turns `LOCK` into a folder, which the releases of formats 1 and 2 cannot open. They then end before they touch
    /// anything. They must fail this early, because with `--start-anew` they answer any later error by putting the
    /// data aside.
    pub(super) fn shut_out_earlier_releases(&self) -> std::io::Result<()> {
        let (lock, draft) = (self.path.join(LOCK), self.path.join("LOCK.new"));
        if !lock.is_dir() {
            // An interrupted start may have left the folder, which will do.
            let _ = fs::remove_file(&draft);
            make(&draft)?;
            let file = File::create(draft.join(FORMAT))?;
            file.sync_all()?;
            file.try_lock()?;
            let folder = File::open(&draft)?;
            folder.sync_all()?;
            folder.try_lock()?;
            let _ = self.folder_locks.set([folder, file]);
            if renameat_with(CWD, &draft, CWD, &lock, RenameFlags::EXCHANGE).is_err() {
                // If another process makes the file in between, the renaming fails.
                fs::remove_file(&lock).and_then(|()| fs::rename(&draft, &lock))?;
            }
        }
        let _ = fs::remove_file(&draft);
        File::open(&self.path)?.sync_all()
    }

    /// The path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Whether the database has ever had a durable commit.
    ///
    /// Errors: the directory cannot be read.
    pub fn is_written(&self) -> std::io::Result<bool> {
        self.path.join(WRITTEN).try_exists()
    }

    /// The incarnation that the data belonged to when the directory was opened. A restore gives it another.
    pub fn incarnation(&self) -> Incarnation {
        self.incarnation
    }
}

/// The incarnation in the file, or a fresh one if the directory `path` has no data.
fn read_or_create(path: &Path) -> Result<Incarnation, DirError> {
    let (file, io) = (path.join(INCARNATION), |error| DirError::Io { path: path.to_owned(), error });
    match fs::read_to_string(&file) {
        Ok(text) => parse(&text).ok_or(DirError::Damaged(file)),
        Err(error) if error.kind() == std::io::ErrorKind::InvalidData => Err(DirError::Damaged(file)),
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(io(error)),
        // A path that we may not read is not the same as an absent one.
        Err(_) if path.join(DB).try_exists().map_err(io)? || path.join(LOG).try_exists().map_err(io)? => {
            Err(DirError::NoIncarnation(path.to_owned()))
        }
        Err(_) => create(path).map_err(io),
    }
}

/// Whether earlier releases are shut out of the directory `path`.
pub(super) fn is_shut(path: &Path) -> bool {
    path.join(LOCK).is_dir()
}

/// Takes shared locks on those lock files that exist in `path`, so that no node starts there. It creates nothing.
/// `None` if a node uses the directory.
pub(super) fn share(path: &Path) -> Option<Vec<File>> {
    let locks = [path.join(LOCK), path.join(LOCK).join(FORMAT)].into_iter().flat_map(File::open);
    locks.map(|lock| (!matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock))).then_some(lock)).collect()
}

/// Locks the file or the folder `path`.
fn take(path: &Path) -> Result<File, TryLockError> {
    let until = Instant::now() + LOCK_TIMEOUT;
    loop {
        let lock = if path.is_dir() { File::open(path) } else { File::create(path) }.map_err(TryLockError::Error)?;
        // Its last owner may have replaced the file since it was opened.
        let is_current = || Some(lock.metadata().ok()?.ino() == fs::metadata(path).ok()?.ino());
        match lock.try_lock() {
            Ok(()) if is_current() == Some(true) => return Ok(lock),
            Err(TryLockError::Error(error)) => return Err(TryLockError::Error(error)),
            _ if Instant::now() < until => std::thread::sleep(LOCK_TIMEOUT / 10),
            _ => return Err(TryLockError::WouldBlock),
        }
    }
}

/// Records durably that the database in `path` has a commit.
pub(super) fn mark_written(path: &Path) -> std::io::Result<()> {
    File::create(path.join(WRITTEN))?.sync_all()?;
    File::open(path)?.sync_all()
}

pub(super) fn parse(text: &str) -> Option<Incarnation> {
    let digits = text.trim_end();
    (digits.len() == 16).then(|| u64::from_str_radix(digits, 16).ok())?.filter(|n| *n != 0).map(Incarnation)
}

/// An incarnation that no directory has had.
pub(super) fn fresh() -> Incarnation {
    Incarnation(rand::random::<u64>().max(1))
}

/// Writes a fresh incarnation.
fn create(path: &Path) -> std::io::Result<Incarnation> {
    let incarnation = fresh();
    write_whole(path, INCARNATION, &incarnation.to_string())?;
    Ok(incarnation)
}
