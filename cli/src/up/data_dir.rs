//! The data directory of `up`: created if absent, and used by one `up` at a time.
//! Invariant: the lock is held as long as the value lives. It ends with the process, however that
//! ends.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};

use crate::error::Failure;

const LOCK: &str = "up.lock";
/// A file with the name of the restore that is under way.
const RESTORING: &str = "restoring";

/// An open, locked data directory.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    _lock: File,
}

impl DataDir {
    /// Opens `path`, and creates it if it is absent.
    pub fn open(path: &Path) -> Result<Self, Failure> {
        fs::create_dir_all(path).map_err(|error| Failure::io(path, &error))?;
        let path = fs::canonicalize(path).map_err(|error| Failure::io(path, &error))?;
        let file = path.join(LOCK);
        let is_strange = !file.exists() && fs::read_dir(&path).is_ok_and(|mut entries| entries.next().is_some());
        if is_strange {
            let message = format!("{}: this directory holds other things than a cluster", path.display());
            return Err(
                Failure::usage(message).hint("Give --data a directory that is empty or absent. Nothing was started.")
            );
        }
        let lock = File::create(&file).map_err(|error| Failure::io(&file, &error))?;
        match lock.try_lock() {
            Ok(()) => {
                // The data must not be committed if this directory is inside a repository.
                let ignore = path.join(".gitignore");
                fs::write(&ignore, "*\n").map_err(|error| Failure::io(&ignore, &error))?;
                Ok(Self { path, _lock: lock })
            }
            Err(TryLockError::WouldBlock) => {
                let message = format!("{}: another `driftkv up` runs on this data directory", path.display());
                Err(Failure::usage(message).hint("Stop that one, or give this one its own --data DIR and --base-port."))
            }
            Err(TryLockError::Error(error)) => Err(Failure::io(&file, &error)),
        }
    }

    /// The name of the restore that is under way. If there is none and one `is_asked`, it begins. A restore that
    /// was refused or interrupted keeps its name, because the nodes have noted it.
    pub fn restore(&self, is_asked: bool) -> Result<Option<String>, Failure> {
        let file = self.path.join(RESTORING);
        let io = |error| Failure::io(&file, &error);
        let mut name = if file.exists() { fs::read_to_string(&file).map_err(io)? } else { String::new() };
        if name.is_empty() && is_asked {
            name = format!("up-{:016x}", rand::random::<u64>());
            fs::write(&file, &name).and_then(|()| File::open(&file)?.sync_all()).map_err(io)?;
        }
        Ok(Some(name).filter(|name| !name.is_empty()))
    }

    /// Notes that no restore is under way any more.
    pub fn end_restore(&self) -> Result<(), Failure> {
        let file = self.path.join(RESTORING);
        if file.exists() { fs::remove_file(&file).map_err(|error| Failure::io(&file, &error)) } else { Ok(()) }
    }

    /// Its absolute path.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::DataDir;

    #[test]
    fn a_data_directory_serves_one_up_at_a_time() {
        let parent = tempfile::tempdir().unwrap();
        let path = parent.path().join("made/if/absent");
        let first = DataDir::open(&path).unwrap();
        let failure = DataDir::open(&path).unwrap_err();
        assert!(failure.message.contains("another `driftkv up`"), "{}", failure.message);
        drop(first);
        DataDir::open(&path).unwrap();
    }

    #[test]
    fn a_directory_with_other_things_in_it_is_left_alone() {
        let parent = tempfile::tempdir().unwrap();
        std::fs::write(parent.path().join("thesis.txt"), "mine").unwrap();
        let failure = DataDir::open(parent.path()).unwrap_err();
        assert!(failure.message.contains("other things"), "{}", failure.message);
        assert_eq!(std::fs::read_dir(parent.path()).unwrap().count(), 1);
    }
}
