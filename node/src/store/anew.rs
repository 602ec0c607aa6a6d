//! Empties a data directory that can never serve again, so that its node can join as a new member.
//!
//! A file `start-anew` in the directory orders that for the next start. People may create it too.
//! Invariant: the file goes last. So a crash in the middle never leaves half of the old data in use.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use super::dir::{CONTENT, write_whole};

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

/// Has the directory emptied when it is opened next.
pub fn order(path: &Path, old: OldData) -> io::Result<()> {
    write_whole(path, ORDER, if old == OldData::Delete { "delete" } else { "" })
}

/// Whether the directory is emptied when it is opened next.
pub fn is_ordered(path: &Path) -> bool {
    path.join(ORDER).exists()
}

/// Carries out the order, if there is one. The directory must be locked.
pub(super) fn obey(path: &Path) -> io::Result<()> {
    if !is_ordered(path) {
        return Ok(());
    }
    let draft = path.join(DRAFT);
    fs::create_dir_all(&draft)?;
    for name in CONTENT {
        if path.join(name).try_exists()? {
            fs::rename(path.join(name), draft.join(name))?;
        }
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
