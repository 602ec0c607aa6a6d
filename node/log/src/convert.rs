//! Makes a log from data that is stored in another way. It copies the data, opens the copy as after a restart, and
//! compares it with the data.
//!
//! Invariant: until [`Converted::finish`], the anchor marks the log as unfinished, and nobody can open it. So after a
//! crash there is either no log or the whole one.

use std::sync::Arc;

use bytes::Bytes;

use crate::anchor::Anchor;
use crate::disk::{ANCHOR, Disk};
use crate::index::KeyIndexer;
use crate::planted::{Bug, planted};
use crate::recover::{list, load_anchor, recover};
use crate::{Error, Found, Options, Writer, stored_bytes};

/// How many bytes go into one frame.
const FRAME_BYTES: u64 = 512 << 10;

/// Why the data is asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pass {
    /// It is written to the log.
    Copy,
    /// It is compared with the log.
    Compare,
}

/// Takes a keyspace, a key and its value.
pub type Visit<'a> = &'a mut dyn FnMut(u8, Bytes, Bytes) -> Result<(), Error>;

/// A log that equals its source, and is not in force yet.
pub struct Converted(Writer);

/// Writes a log whose last commit is `commit`, which is not 0. `source` visits each key once, for each [`Pass`].
///
/// `disk` must be empty or hold an unfinished conversion, which is removed.
pub fn convert(
    disk: &Arc<dyn Disk>,
    options: Options,
    commit: u64,
    source: &mut dyn FnMut(Pass, Visit) -> Result<(), Error>,
) -> Result<Converted, Error> {
    let anchor = begin(&**disk, options, commit)?;
    let (_, mut writer) = recover(Arc::clone(disk), options, anchor, &|_, _| {})?;
    let (indexer, mut changes, mut bytes) = (KeyIndexer::new(options.keyspaces, anchor.secret), Vec::new(), 0);
    source(Pass::Copy, &mut |keyspace, key, value| {
        bytes += stored_bytes(key.len(), value.len());
        changes.push(indexer.put(keyspace, (key, value)));
        if bytes >= FRAME_BYTES.min(options.segment_bytes / 8) {
            bytes = 0;
            writer.write(std::mem::take(&mut changes).iter(), commit, || {})?;
        }
        Ok(())
    })?;
    writer.write(changes.iter(), commit, || {})?;
    writer.close()?;
    let anchor = load_anchor(&**disk)?.ok_or_else(|| disk.damaged(ANCHOR, 0, "it has vanished"))?;
    let (log, writer) = recover(Arc::clone(disk), options, anchor, &|_, _| {})?;
    let (mut keys, mut equal) = (0, 0);
    source(Pass::Compare, &mut |keyspace, key, value| {
        keys += 1;
        equal += u64::from(log.get(keyspace, &key)? == Found::Whole(value));
        Ok(())
    })?;
    if (equal, log.keys(), log.last_commit()) != (keys, keys, commit) && !planted(Bug::ComparisonSkipped) {
        let found = log.keys();
        return Err(Error::Conversion(format!(
            "the data has {keys} keys, its copy has {found}, and {equal} are equal"
        )));
    }
    Ok(Converted(writer))
}

fn begin(disk: &dyn Disk, options: Options, commit: u64) -> Result<Anchor, Error> {
    assert!(commit > 0, "data without a commit needs no conversion");
    discard(disk)?;
    Anchor::create(disk, options.secret, commit)
}

/// Whether `disk` holds a log that can be opened, as opposed to nothing or an unfinished conversion.
pub fn is_in_force(disk: &dyn Disk) -> Result<bool, Error> {
    Ok(load_anchor(disk)?.is_some_and(|anchor| !anchor.is_unfinished))
}

/// Removes an unfinished conversion. It refuses to remove a log that is in force.
pub fn discard(disk: &dyn Disk) -> Result<(), Error> {
    if is_in_force(disk)? {
        return Err(Error::Conversion(format!("{} belongs to a log that is in use", disk.path(ANCHOR))));
    }
    // Order: the anchor goes last, because segments without one are damage.
    for files in [list(disk)?.into_keys().filter(|file| *file != ANCHOR).collect(), vec![ANCHOR]] {
        files.into_iter().try_for_each(|file| disk.remove(file).map_err(disk.failed(file)))?;
        disk.sync_names().map_err(disk.failed(ANCHOR))?;
    }
    Ok(())
}

impl Converted {
    /// Puts the log in force. From then on, the source may go.
    pub fn finish(self) -> Result<(), Error> {
        self.0.finish_conversion()
    }
}
