//! The names of the files in a data directory, and how files and folders are made so that they survive a crash.

use std::fs::{self, DirBuilder, File};
use std::io::Write;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

/// The folder of the log in the data directory.
pub(super) const LOG: &str = "log";
/// The folder of the database in the data directory.
pub(super) const DB: &str = "db";
/// The old data has this name while it is deleted.
pub(super) const CONVERTED: &str = "db.converted";
/// A file with the incarnations that the data had before its restores, and the name of the last restore.
pub(super) const DONE: &str = "restored";
/// A file with the incarnation that is on trial, and the name of its restore.
pub(super) const BEGUN: &str = "restoring";
pub(super) const INCARNATION: &str = "incarnation";
/// A file that exists once the first commit is durable. With it, an empty `log` means lost data and
/// not a new node.
pub(super) const WRITTEN: &str = "written";
/// Everything that belongs to one incarnation.
pub(super) const CONTENT: [&str; 7] = [LOG, DB, CONVERTED, WRITTEN, DONE, BEGUN, INCARNATION];
/// Other accounts may not read the values. The group may, as backups and Kubernetes' `fsGroup` need.
const MODE: u32 = 0o750;

/// Makes the directory `path` and its parents, unless they exist. A power failure must not take away
/// their names, and with them all that was acknowledged.
pub(super) fn make(path: &Path) -> std::io::Result<()> {
    let is_absent = |path: &&Path| !path.as_os_str().is_empty() && !path.exists();
    let absent: Vec<&Path> = path.ancestors().take_while(is_absent).collect();
    DirBuilder::new().recursive(true).mode(MODE).create(path)?;
    // A parent that we may write but not read cannot be synced.
    let mut parents = absent.into_iter().filter_map(|made| File::open(made.join("..")).ok());
    parents.try_for_each(|parent| parent.sync_all())
}

/// Writes one line to the file `name` in the directory `path`.
///
/// Order: write, sync, rename, sync the directory. After a crash, the file is either as before or whole.
pub(super) fn write_whole(path: &Path, name: &str, line: &str) -> std::io::Result<()> {
    let draft = path.join(format!("{name}.new"));
    let mut file = File::create(&draft)?;
    writeln!(file, "{line}")?;
    file.sync_all()?;
    fs::rename(&draft, path.join(name))?;
    File::open(path)?.sync_all()
}
