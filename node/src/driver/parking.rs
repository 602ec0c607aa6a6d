//! Sets inputs aside that would make all others wait for the disk: one whose records are not in the cache, until they
//! are read, and one that writes more than the log has reserved, until the log has tried to reserve that too.
//!
//! Inputs thus overtake each other. Core expects that of the network, and clients are promised no order.
//! Invariant: no input is dropped, and none is parked twice for its records.

use std::collections::VecDeque;
use std::io;

use driftkv_core::effect::Input;
use driftkv_core::node::Node;

use super::readers::Readers;
use crate::store::disk::{DiskStore, Headroom};
use crate::store::uncached::Read;

/// How many inputs may wait for their records. The engine reads for further ones itself, which slows all senders.
const READING_MAX: usize = 4_096;

/// An input, and about the most that it writes.
struct Parked {
    input: Input,
    written_bytes: u64,
    /// Whether a large key is being loaded for it.
    is_loading: bool,
}

/// The inputs that wait.
pub(super) struct Parking {
    readers: Readers<Parked>,
    /// How many are with the readers, or in `read`.
    reading: usize,
    /// Whether one of them is the tick that follows a prefetch.
    is_prefetching: bool,
    /// The result for which the engine has woken.
    read: Option<(Parked, Read)>,
    /// Set while a large key is being loaded. That takes much memory, so these inputs wait with theirs. They count as
    /// reading.
    loading: Option<Vec<Input>>,
    /// Those that wait for space, in the order of their arrival.
    writes: VecDeque<Parked>,
    writes_bytes: u64,
}

impl Parking {
    /// Errors: the system cannot start another thread.
    pub(super) fn start(store: &DiskStore) -> io::Result<Parking> {
        let readers = Readers::start(&store.reader())?;
        let (loading, writes) = Default::default();
        Ok(Parking { readers, reading: 0, is_prefetching: false, read: None, loading, writes, writes_bytes: 0 })
    }

    /// Returns the inputs for the next batch, of those that have just arrived and those that have waited, and the
    /// space that the log has for them.
    pub(super) fn admit(
        &mut self,
        arrived: Vec<Input>,
        node: &mut Node,
        store: &mut DiskStore,
    ) -> (Vec<Input>, Headroom) {
        let mut ready: Vec<Parked> = Vec::with_capacity(self.writes.len() + arrived.len());
        ready.extend(self.writes.drain(..));
        let mut waited = Vec::new();
        for (parked, Read { fetched, large }) in self.read.take().into_iter().chain(self.readers.ready()) {
            self.reading -= 1;
            self.is_prefetching &= !matches!(parked.input, Input::Tick);
            store.keep(fetched);
            large.into_iter().for_each(|large| node.keep_preloaded(store, *large));
            waited.extend(self.loading.take_if(|_| parked.is_loading).into_iter().flatten());
            ready.push(parked);
        }
        self.reading -= waited.len();
        for input in waited.into_iter().chain(arrived) {
            let reads = node.reads_of(&input, store);
            let parked = Parked { input, written_bytes: reads.written_bytes, is_loading: reads.large.is_some() };
            let Some(uncached) = store.fetch_cached(reads).filter(|_| self.reading < READING_MAX) else {
                ready.push(parked);
                continue;
            };
            self.reading += 1;
            match &mut self.loading {
                Some(waiting) if parked.is_loading => waiting.push(parked.input),
                loading => {
                    *loading = loading.take().or(parked.is_loading.then(Vec::new));
                    self.readers.order(parked, uncached);
                }
            }
        }
        self.within_space(ready, store)
    }

    fn within_space(&mut self, ready: Vec<Parked>, store: &DiskStore) -> (Vec<Input>, Headroom) {
        let bytes: u64 = ready.iter().map(|parked| parked.written_bytes).sum();
        // Small commits may take some of the space before the writes that wait get it.
        let headroom = store.headroom_for(bytes + bytes / 4);
        // If the disk has refused more, core refuses the writes that do not fit.
        let mut left = if let Headroom::Wanted { reserved } = headroom { reserved } else { u64::MAX };
        // Inputs are large, and collecting them this way reuses the buffer.
        let inputs = Vec::from_iter(ready.into_iter().filter_map(|parked| {
            if parked.written_bytes == 0 || (parked.written_bytes <= left && self.writes.is_empty()) {
                left -= parked.written_bytes;
                return Some(parked.input);
            }
            self.writes.push_back(parked);
            None
        }));
        self.writes_bytes = self.writes.iter().map(|parked| parked.written_bytes).sum();
        (inputs, headroom)
    }

    /// Has the records read that the last batch has asked for. If such a read is under way, its tick asks again.
    pub(super) fn prefetch(&mut self, store: &mut DiskStore) {
        if let Some(missed) = store.take_missed().filter(|_| !self.is_prefetching) {
            (self.reading, self.is_prefetching) = (self.reading + 1, true);
            self.readers.order(Parked { input: Input::Tick, written_bytes: 0, is_loading: false }, missed);
        }
    }

    /// Waits until the records of an input are read. It is cancel safe.
    pub(super) async fn read(&mut self) {
        if self.read.is_none() {
            self.read = Some(self.readers.next().await);
        }
    }

    /// Whether writes wait for the next sync, which reserves their space.
    pub(super) fn waits_for_space(&self) -> bool {
        !self.writes.is_empty()
    }

    /// The size of those writes.
    pub(super) fn unwritten_bytes(&self) -> usize {
        usize::try_from(self.writes_bytes).unwrap_or(usize::MAX)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.reading == usize::from(self.is_prefetching) && self.writes.is_empty()
    }
}

#[cfg(test)]
mod tests;
