//! Empties a data directory that can never serve again, so that its node can join as a new member.
//!
//! A file `start-anew` in the directory orders that for the next start. People may create it too.
//! Invariant: the file goes last. So a crash in the middle never leaves half of the old data in use.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use driftkv_core::store::StoreError;
use rustix::io::Errno;

use super::files::{CONTENT, make, write_whole};
use crate::security::SECURED_MARKER;

const ORDER: &str = "start-anew";
/// Here the old content is gathered.
const DRAFT: &str = "aside.new";

/// What happens to the old content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OldData {
    /// It moves to a folder `aside-1`, `aside-2` and so on, which is a data directory itself.
    Keep,
    /// It is deleted, because the node has handed over everything.
    Delete,
}

/// Whether an error of opening shows that the data is damaged. An error of the system, such as too many
/// open files, no permission, no space or a failed read, says nothing about the data. A missing file does.
///
/// The old storage engine hands on such errors in many forms, some only as a panic. All of them print the
/// system's number, in one of the two ways of the standard library.
pub fn is_damage(StoreError(message): &StoreError) -> bool {
    let is_missing = |rest: &str| {
        let number = rest.split(|c: char| !c.is_ascii_digit()).next().and_then(|digits| digits.parse().ok());
        [Errno::NOENT, Errno::NOTDIR, Errno::ISDIR].iter().any(|errno| Some(errno.raw_os_error()) == number)
    };
    let mut numbers = ["(os error ", "Os { code: "].into_iter().flat_map(|mark| message.split(mark).skip(1));
    let passing = ["FjallError: Locked", "FjallError: Poisoned", "OutOfMemory", "out of memory", "a newer release"];
    numbers.all(is_missing) && !passing.iter().any(|word| message.contains(word))
}

/// Has the directory emptied when it is opened next.
pub fn order(path: &Path, old: OldData) -> io::Result<()> {
    write_whole(path, ORDER, if old == OldData::Delete { "delete" } else { "" })
}

/// Whether the directory is emptied when it is opened next.
pub fn is_requested(path: &Path) -> bool {
    path.join(ORDER).exists()
}

/// Puts the old data aside or deletes it, if that was requested. The directory must be locked.
pub(super) fn empty_if_requested(path: &Path) -> io::Result<()> {
    if !is_requested(path) {
        return Ok(());
    }
    let draft = path.join(DRAFT);
    make(&draft)?;
    for name in CONTENT {
        if path.join(name).try_exists()? {
            fs::rename(path.join(name), draft.join(name))?;
        }
    }
    if path.join(SECURED_MARKER).exists() {
        File::create(draft.join(SECURED_MARKER))?;
    }
    File::open(&draft)?.sync_all()?;
    if fs::read(path.join(ORDER))?.trim_ascii() == b"delete" {
        fs::remove_dir_all(&draft)?;
    } else if let Some(aside) = (1..u32::MAX).map(|n| path.join(format!("aside-{n}"))).find(|aside| !aside.exists()) {
        fs::rename(&draft, &aside)?;
        tracing::warn!(?aside, "starting with an empty data directory; delete the old data when you no longer need it");
    }
    File::open(path)?.sync_all()?;
    fs::remove_file(path.join(ORDER))?;
    File::open(path)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::{Errno, StoreError, io, is_damage};

    #[test]
    fn only_a_missing_file_among_the_errors_of_the_system_is_damage() {
        let judged = |errno: Errno| {
            let error = || io::Error::from(errno);
            let of_log = driftkv_log::Error::Io { path: "log/anchor".to_owned(), error: error() };
            [error().to_string(), fjall::Error::Io(error()).to_string(), of_log.to_string()]
                .map(|message| is_damage(&StoreError(message)))
        };
        for errno in [Errno::MFILE, Errno::NFILE, Errno::ACCESS, Errno::NOSPC, Errno::ROFS, Errno::AGAIN, Errno::IO] {
            assert_eq!(judged(errno), [false; 3], "{errno}");
        }
        assert_eq!(judged(Errno::NOENT), [true; 3]);
        let of_engine = [fjall::Error::Locked, fjall::Error::Poisoned, fjall::Error::InvalidTrailer];
        assert_eq!(of_engine.map(|error| is_damage(&StoreError(error.to_string()))), [false, false, true]);
        assert!(!is_damage(&StoreError(driftkv_log::Error::Newer(4).to_string())));
    }
}
