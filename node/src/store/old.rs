//! Reads the data of formats 1 and 2, which is a database of fjall. This is all that fjall is still used for.
//! Invariants: what is read is an unbroken prefix of the commits. Damaged files cause an error and never a panic,
//! although fjall itself may panic on them. `journal` checks the journals first.

mod journal;
#[cfg(test)]
pub(super) mod tests;
mod unfinished;

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use bytes::Bytes;
use driftkv_core::Regrouper;
use driftkv_core::layout::Layout;
use driftkv_core::store::{Space, StoreError};
use driftkv_log::Error;
use fjall::{CompressionType, Database, Keyspace, KeyspaceCreateOptions};

use super::dir::DataDir;
use super::disk::{gone, unopened, unseen};
use super::files::DB;

/// Its value is the range of commits in the newest fjall batch of a space. Each batch wrote it to the space `Meta`
/// and to every other space that it changed. So we notice a space whose tables are ahead of a damaged journal.
const LAST_COMMIT: &[u8] = b"\0last_commit";
/// Values under this key only filled up a journal.
const FILLER: &[u8] = b"\0filler";
const SPACES: [(Space, &str); 3] = [(Space::Meta, "meta"), (Space::Data, "data"), (Space::Hints, "hints")];
/// Everything is read once and in order, so a cache is of little use.
const CACHE_BYTES: u64 = 8 << 20;

/// The commits in one fjall batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct CommitRange {
    first: u64,
    last: u64,
}

impl CommitRange {
    fn decode(bytes: &[u8]) -> Option<CommitRange> {
        let both = u128::from_be_bytes(bytes.try_into().ok()?);
        Some(CommitRange { first: (both >> 64) as u64, last: both as u64 })
    }
}

/// An open database that has had a commit.
pub(super) struct Old {
    spaces: Vec<(Space, Keyspace)>,
    commit: u64,
    _db: Database,
}

/// Whether the folder `db` has anything of a database.
pub(super) fn exists(db: &Path) -> io::Result<bool> {
    Ok(db.join("keyspaces").try_exists()? || db.join("version").try_exists()? || !journal::journals(db)?.is_empty())
}

/// Runs a request to fjall and turns a panic into an error. fjall panics on damaged files, and if it
/// cannot start a thread.
fn guarded<T>(ask: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
    catch_unwind(AssertUnwindSafe(ask)).unwrap_or_else(|panic| {
        let why = panic.downcast_ref::<String>().map_or("see above", String::as_str);
        Err(failed(format!("the database engine panicked: {why}")))
    })
}

fn failed(error: impl std::fmt::Display) -> Error {
    Error::Conversion(error.to_string())
}

impl Old {
    /// Opens the database in `dir`. If its first start was never completed, removes it and returns `None`.
    ///
    /// Errors: it cannot be opened, is damaged, or is empty although the node has written to it.
    pub(super) fn open(dir: &DataDir) -> Result<Option<Old>, StoreError> {
        let path = dir.path().join(DB);
        let unseen = unseen(&path);
        let is_written = dir.is_written().map_err(&unseen)?;
        // Order: check this before fjall opens, because fjall creates the files that are missing.
        if is_written && !path.join("keyspaces").try_exists().map_err(&unseen)? {
            return Err(gone(&path));
        }
        let has_commit = journal::check(&path)?.is_some();
        if !is_written && !has_commit && unfinished::remove(&path).map_err(&unseen)? {
            return Ok(None);
        }
        let old = guarded(|| Old::open_engine(&path)).map_err(|error| unopened(&path, error))?;
        if old.commit == 0 { Err(gone(&path)) } else { Ok(Some(old)) }
    }

    fn open_engine(path: &Path) -> Result<Old, Error> {
        let builder = Database::builder(path).worker_threads(1).cache_size(CACHE_BYTES);
        let db = builder.journal_compression(CompressionType::None).open().map_err(failed)?;
        let (mut spaces, mut commits) = (Vec::new(), Vec::new());
        for (space, name) in SPACES {
            let keyspace = db.keyspace(name, KeyspaceCreateOptions::default).map_err(failed)?;
            let range = keyspace.get(LAST_COMMIT).map_err(failed)?.map(|bytes| CommitRange::decode(&bytes));
            commits.push(range.map_or(Some(0), |range| Some(range?.last)).ok_or(failed("damaged commit number"))?);
            spaces.push((space, keyspace));
        }
        // A crash cannot cause this, because fjall syncs its journal before it writes tables.
        let (commit, ahead) = (commits.first().copied().unwrap_or(0), commits.into_iter().max().unwrap_or(0));
        if ahead > commit {
            return Err(failed(format!("its journals end at commit {commit}, but tables hold commit {ahead}")));
        }
        Ok(Old { spaces, commit, _db: db })
    }

    /// The number of the last commit.
    pub(super) fn commit(&self) -> u64 {
        self.commit
    }

    pub(super) fn layout(&self) -> Option<Layout> {
        let (_, meta) = self.spaces.first()?;
        Layout::decode(guarded(|| meta.get("layout").map_err(failed)).ok()??.into()).ok()
    }

    /// Visits every key with its value, as format 3 has them.
    pub(super) fn each(&self, visit: &mut dyn FnMut(Space, Bytes, Bytes) -> Result<(), Error>) -> Result<(), Error> {
        guarded(|| {
            let mut regrouper = Regrouper::default();
            for (space, keyspace) in &self.spaces {
                for pair in keyspace.iter() {
                    let (key, value) = pair.into_inner().map_err(failed)?;
                    let pair = match (space, (Bytes::from(key), Bytes::from(value))) {
                        (_, (key, _)) if key == LAST_COMMIT => None,
                        (Space::Meta, (key, _)) if key == FILLER => None,
                        (Space::Meta, pair) => regrouper.convert(pair).map_err(|error| failed(error.0))?,
                        (_, pair) => Some(pair),
                    };
                    pair.into_iter().try_for_each(|(key, value)| visit(*space, key, value))?;
                }
                regrouper.rest().into_iter().try_for_each(|(key, value)| visit(Space::Meta, key, value))?;
            }
            Ok(())
        })
    }
}
