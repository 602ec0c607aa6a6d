//! Reads what is intact in a data directory that may not open. It opens nothing for writing.

use std::fs::File;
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

use super::dir::share;
use super::disk::{DiskStore, options};
use super::files::LOG;

/// How many entries are taken from the index at once.
const STEP_ENTRIES: usize = 4_096;

/// A data directory that is open for reading. No node can start on it meanwhile.
pub struct Source {
    store: DiskStore,
    /// The files and ranges whose content is unknown. Because of them, a key may be older than it was, or deleted.
    pub gaps: Vec<(String, Range<u64>)>,
    /// Whether its node stopped cleanly.
    pub was_closed: bool,
    _locks: Vec<File>,
}

impl Source {
    /// Checks all segments of the data directory `data`.
    pub fn open(data: &Path) -> Result<Source, StoreError> {
        let failed =
            |error: &dyn std::fmt::Display| StoreError(format!("{} cannot be salvaged: {error}", data.display()));
        if !data.join(LOG).is_dir() && data.join("data").join(LOG).is_dir() {
            return Err(failed(&format_args!("the data directory is {}; name that", data.join("data").display())));
        }
        let locks = share(data).ok_or_else(|| failed(&"a node is using it; stop that first"))?;
        let folder = Arc::new(Folder::read_only(&data.join(LOG)));
        let (log, gaps, was_closed) = driftkv_log::salvage(folder, options(data)).map_err(|error| failed(&error))?;
        let gaps = gaps.into_iter().map(|gap| (gap.file, gap.bytes)).collect();
        Ok(Source { store: DiskStore::new(log), gaps, was_closed, _locks: locks })
    }

    /// The newest layout, if it is readable.
    pub fn layout(&self) -> Option<Layout> {
        Node::stored_layout(&self.store).ok().flatten()
    }

    /// Visits each intact key in the order of the ring. Returns the positions of those whose newest record is damaged.
    pub fn read<E: From<StoreError>>(&self, mut visit: impl FnMut(Key, State) -> Result<(), E>) -> Result<Vec<u64>, E> {
        let (mut damaged, mut next) = (Vec::new(), Some(RecordId::default()));
        while let Some(first) = next {
            let entries = self.store.entries(first, u64::MAX, STEP_ENTRIES + 1);
            next = entries.get(STEP_ENTRIES).map(|entry| entry.id);
            for entry in entries.iter().take(STEP_ENTRIES) {
                let intact = match self.store.read(entry.id)? {
                    Found::Whole((place, record)) => {
                        Key::from_storage_key(&place).zip(Record::decode(&place, record).ok())
                    }
                    _ => None,
                };
                match intact {
                    Some((key, record)) => visit(key, record.state)?,
                    None => damaged.push(entry.id.position),
                }
            }
        }
        Ok(damaged)
    }
}
