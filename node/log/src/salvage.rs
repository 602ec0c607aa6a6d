//! Reads out what is intact in a log that may not open. It writes nothing.

use std::ops::Range;
use std::sync::Arc;

use crate::anchor::Anchor;
use crate::disk::{ANCHOR, Disk};
use crate::format::SECTOR;
use crate::header::Header;
use crate::index::FILE_MAX;
use crate::recover::{Gaps, list, read};
use crate::{Error, Log, Options};

/// Bytes whose content is unknown. The keys that were written or deleted there may have an older state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The name of the file for people.
    pub file: String,
    /// The range in it. It is empty if the newest segments may be missing, whose names nobody knows.
    pub bytes: Range<u64>,
}

/// Opens the log in `disk` for reading, whatever it lacks. Nothing that is committed to it becomes durable.
/// Also returns its gaps, and whether it was closed in order. If not, erased frames at its end leave no gap.
///
/// Errors: the system refuses to read, or neither the anchor nor an image of it is left.
pub fn salvage(disk: Arc<dyn Disk>, options: Options) -> Result<(Log, Vec<Gap>, bool), Error> {
    let (anchor, mut gaps) = match Anchor::load(&*disk) {
        Ok(Some(anchor)) => (anchor, Vec::new()),
        Err(error @ Error::Newer(_)) => return Err(error),
        // Nothing else says which segment was the newest.
        _ => (find_image(&*disk)?, vec![(ANCHOR, 0..0)]),
    };
    if anchor.is_unfinished {
        return Err(Error::Unfinished);
    }
    let options = Options { checks_all: true, ..options };
    let recovered = read(Arc::clone(&disk), options, &anchor, &mut Gaps::Note(&mut gaps), &|_, _| {})?;
    let gaps = gaps.into_iter().map(|(file, bytes)| Gap { file: disk.path(file), bytes }).collect();
    Ok((Log::new(recovered.shared, anchor.origin), gaps, recovered.unsettled.was_closed))
}

fn find_image(disk: &dyn Disk) -> Result<Anchor, Error> {
    for (&file, &size) in list(disk)?.range(1..=FILE_MAX) {
        for span in Header::spans(size) {
            let Ok(Some(image)) = Anchor::read(&disk.read_around_damage(file, span - SECTOR, SECTOR)?) else {
                continue;
            };
            // A user's value may look like an image, but no header has its secret.
            if Header::read_at(disk, image.secret, file, 0)?.is_some() {
                return Ok(image);
            }
        }
    }
    Err(disk.damaged(ANCHOR, 0, "it is missing or unreadable, and no segment has an image of it"))
}
