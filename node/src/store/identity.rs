//! Keeps a second copy of the files that say who a node is and was, and repairs each of the two from the other.
//!
//! Only the copy has a checksum, because earlier releases and scripts read the file. It lies in the folder of the log,
//! so that it never outlives the data.
//! Invariants: a copy that is whole is right, so it changes before the file does. There is none while release 0.3.0,
//! which would change the file alone, can still open the directory.

use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::{fs, io};

use twox_hash::XxHash3_64;

use super::files::{DONE, INCARNATION, LOG, write_whole};

const FILES: [&str; 2] = [INCARNATION, DONE];

/// A restore may end on another thread than the one that scrubs.
static WRITING: Mutex<()> = Mutex::new(());

fn with_checksum(line: &str) -> String {
    format!("{line} {:016x}", XxHash3_64::oneshot(line.as_bytes()))
}

fn of_file(folder: &Path, name: &str) -> Option<String> {
    Some(fs::read_to_string(folder.join(name)).ok()?.trim_end_matches('\n').to_owned())
}

/// The line in the copy, if that is whole.
pub(super) fn of_copy(data: &Path, name: &str) -> Option<String> {
    let copy = of_file(&data.join(LOG), name)?;
    copy.rsplit_once(' ').map(|(line, _)| line.to_owned()).filter(|line| copy == with_checksum(line))
}

/// Gives the file `name` of the data directory `data` another line.
pub(super) fn change(data: &Path, name: &str, line: &str) -> io::Result<()> {
    let _alone = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
    let log = data.join(LOG);
    if log.join(INCARNATION).try_exists()? || log.join(DONE).try_exists()? {
        write_whole(&log, name, &with_checksum(line))?;
    }
    write_whole(data, name, line)
}

/// Writes the copies that are not whole. If that fails, as on a full disk, the next call tries again.
pub(super) fn repair_copies(data: &Path) {
    let _alone = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
    for name in FILES.into_iter().filter(|name| of_copy(data, name).is_none()) {
        let Some(line) = of_file(data, name) else { continue };
        let file = data.join(LOG).join(name);
        if file.exists() {
            tracing::warn!(?file, "this copy is damaged, so it is written again");
        }
        let _ = write_whole(&data.join(LOG), name, &with_checksum(&line));
    }
}

/// Writes the files again that differ from a whole copy. If that fails, the next call tries again.
pub(super) fn repair_files(data: &Path) {
    let _alone = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
    for name in FILES {
        if let Some(line) = of_copy(data, name).filter(|line| of_file(data, name).as_ref() != Some(line)) {
            tracing::warn!(file = ?data.join(name), "this file is missing or damaged, so it is written again");
            let _ = write_whole(data, name, &line);
        }
    }
}
