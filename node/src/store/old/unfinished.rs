//! Removes what an interrupted first start left of a database. fjall can neither open such files
//! nor finish them, so the node could never start again.
//! Invariant: a database that has had a commit is never removed. Without one, the node has not even
//! told anybody of its first boot.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use super::journal;

/// Removes the files of the database `db`. The caller knows that its journals have no commit.
///
/// Returns false if there are tables. Then there were commits, and nothing is removed.
pub(super) fn remove(db: &Path) -> io::Result<bool> {
    let keyspaces = db.join("keyspaces");
    if has_tables(&keyspaces)? {
        return Ok(false);
    }
    for file in journal::journals(db)?.into_iter().chain([db.join("version"), db.join("lock")]) {
        unless_absent(fs::remove_file(file))?;
    }
    unless_absent(fs::remove_dir_all(keyspaces))?;
    // It may stay if it holds somebody else's files.
    let _ = fs::remove_dir(db);
    Ok(true)
}

/// Whether one of our spaces has a table. The keyspace 0 is fjall's own, and has some from the
/// beginning.
fn has_tables(keyspaces: &Path) -> io::Result<bool> {
    let Some(entries) = unless_absent(fs::read_dir(keyspaces))? else { return Ok(false) };
    for entry in entries {
        let entry = entry?;
        let tables = unless_absent(fs::read_dir(entry.path().join("tables")))?;
        if entry.file_name() != "0" && tables.is_some_and(|mut tables| tables.next().is_some()) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn unless_absent<T>(outcome: io::Result<T>) -> io::Result<Option<T>> {
    match outcome {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        outcome => outcome.map(Some),
    }
}
