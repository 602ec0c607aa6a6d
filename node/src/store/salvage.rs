//! Reads what is intact in a data directory that may not open. It takes no lock, and opens nothing for writing.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use driftkv_core::causality::State;
use driftkv_core::id::Key;
use driftkv_core::layout::Layout;
use driftkv_core::node::Node;
use driftkv_core::record::Record;
use driftkv_core::store::{Found, RecordId, Store, StoreError};
use driftkv_log::Folder;

use super::disk::{DiskStore, LOG, options};

/// How many entries are taken from the index at once.
const STEP_ENTRIES: usize = 4_096;

/// What a salvage has found besides the keys.
#[derive(Debug)]
pub struct Salvaged {
    /// The newest layout, if it is readable.
    pub layout: Option<Layout>,
    /// The positions of the keys whose newest record is unreadable.
    pub damaged: Vec<u64>,
    /// The files and ranges whose content is unknown. Because of them, a key may be older than it was, or deleted.
    pub gaps: Vec<(String, Range<u64>)>,
}

/// Visits each intact key of the data directory `data`, in the order of the ring.
pub fn read(data: &Path, visit: &mut dyn FnMut(Key, State) -> io::Result<()>) -> Result<Salvaged, StoreError> {
    let failed = |error: &dyn std::fmt::Display| StoreError(format!("{} cannot be salvaged: {error}", data.display()));
    let folder = Arc::new(Folder::read_only(&data.join(LOG)));
    let (log, gaps) = driftkv_log::salvage(folder, options(data)).map_err(|error| failed(&error))?;
    let (store, mut damaged, mut next) = (DiskStore::new(log), Vec::new(), Some(RecordId::default()));
    while let Some(first) = next {
        let entries = store.entries(first, u64::MAX, STEP_ENTRIES + 1);
        next = entries.get(STEP_ENTRIES).map(|entry| entry.id);
        for entry in entries.iter().take(STEP_ENTRIES) {
            let intact = match store.read(entry.id)? {
                Found::Whole((place, record)) => Key::from_storage_key(&place).zip(Record::decode(&place, record).ok()),
                _ => None,
            };
            match intact {
                Some((key, record)) => visit(key, record.state).map_err(|error| failed(&error))?,
                None => damaged.push(entry.id.position),
            }
        }
    }
    let gaps = gaps.into_iter().map(|gap| (gap.file, gap.bytes)).collect();
    Ok(Salvaged { layout: Node::stored_layout(&store).ok().flatten(), damaged, gaps })
}
