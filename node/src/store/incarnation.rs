//! Keeps a second copy of the file `incarnation`, and repairs each of the two from the other.
//!
//! Only the copy has a checksum, because earlier releases and scripts read the file. It lies in the folder of the log,
//! so that it never outlives the data.
//! Invariants: a copy that is whole is right, so it changes before the file does. There is none while release 0.3.0,
//! which would change the file alone, can still open the directory.

use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::{fs, io};

use driftkv_core::id::Incarnation;
use twox_hash::XxHash3_64;

use super::dir::{INCARNATION, parse, write_whole};
use super::disk::LOG;

/// A restore may end on another thread than the one that scrubs.
static WRITING: Mutex<()> = Mutex::new(());

fn line_of_copy(incarnation: Incarnation) -> String {
    format!("{incarnation} {:016x}", XxHash3_64::oneshot(&incarnation.0.to_be_bytes()))
}

fn of_file(data: &Path) -> Option<Incarnation> {
    parse(&fs::read_to_string(data.join(INCARNATION)).ok()?)
}

/// The incarnation in the copy, if that is whole.
fn of_copy(data: &Path) -> Option<Incarnation> {
    let line = fs::read_to_string(data.join(LOG).join(INCARNATION)).ok()?;
    parse(line.split(' ').next()?).filter(|incarnation| line.trim_end() == line_of_copy(*incarnation))
}

/// Gives the data directory `data` another incarnation.
pub(super) fn change(data: &Path, incarnation: Incarnation) -> io::Result<()> {
    let _alone = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
    if data.join(LOG).join(INCARNATION).try_exists()? {
        write_whole(&data.join(LOG), INCARNATION, &line_of_copy(incarnation))?;
    }
    write_whole(data, INCARNATION, &incarnation.to_string())
}

/// Writes the copy, unless it is whole. If that fails, as on a full disk, the next call tries again.
pub(super) fn repair_copy(data: &Path) {
    let _alone = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
    let Some(incarnation) = of_copy(data).is_none().then(|| of_file(data)).flatten() else { return };
    let file = data.join(LOG).join(INCARNATION);
    if file.exists() {
        tracing::warn!(?file, "the copy of the incarnation is damaged, so it is written again");
    }
    let _ = write_whole(&data.join(LOG), INCARNATION, &line_of_copy(incarnation));
}

/// Writes the file again if it differs from a whole copy, and returns the incarnation of that copy. If the write
/// fails, the next call tries again.
pub(super) fn repair_file(data: &Path) -> Option<Incarnation> {
    let _alone = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
    let incarnation = of_copy(data)?;
    if of_file(data) != Some(incarnation) {
        tracing::warn!(file = ?data.join(INCARNATION), "this file is missing or damaged, so it is written again");
        let _ = write_whole(data, INCARNATION, &incarnation.to_string());
    }
    Some(incarnation)
}
