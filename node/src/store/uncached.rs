//! Reads that may wait for the disk, and that another thread therefore does for the engine.

use driftkv_core::id::Key;
use driftkv_core::node::{Preload, Preloaded, Wanted};
use driftkv_core::record::Record;
use driftkv_log::{Extent, Fetched, Found, Id, Reader};

use super::ids::log_id;
use super::pages;

/// What one input needs from the disk.
#[derive(Debug)]
pub struct Uncached {
    pub(super) ids: Vec<(Id, Extent)>,
    pub(super) if_wanted: Option<Wanted>,
    /// The large key that is to be decoded.
    pub large: Option<Box<Preload>>,
    /// Whether no request for a key waits for it.
    pub is_scan: bool,
}

/// What that thread has found.
#[derive(Debug)]
pub struct Read {
    /// The records.
    pub fetched: Fetched,
    /// The large key.
    pub large: Option<Box<Preloaded>>,
}

impl Uncached {
    /// Blocks until all of it is read.
    pub fn read(mut self, reader: &Reader) -> Read {
        let load = |preload: Box<Preload>| {
            let head = log_id(preload.id);
            preload.run(|| pages::read_durable(reader, head)).map(Box::new)
        };
        Read { large: self.large.take().and_then(load), fetched: self.fetch(reader) }
    }

    fn fetch(self, reader: &Reader) -> Fetched {
        let mut fetched = reader.fetch(&self.ids);
        let Some(Wanted { records, filter, bytes_max }) = self.if_wanted else { return fetched };
        let (mut whole, mut bytes) = (Vec::new(), 0);
        for id in records.into_iter().map(log_id) {
            if bytes < bytes_max
                && let Ok(Found::Whole((key, start))) = reader.read_with(id, Extent::Start, &fetched)
                && Key::from_storage_key(&key).is_some_and(|key| filter.takes(&key))
                && !(filter.omits_values && Record::head(&key, &start).metadata.is_some())
            {
                bytes += reader.entries(id, id, 1).iter().map(|entry| entry.bytes).sum::<u64>();
                whole.push((id, Extent::Whole));
            }
        }
        fetched.add(reader.fetch(&whole));
        fetched
    }
}
