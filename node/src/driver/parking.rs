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
        mut arrived: Vec<Input>,
        node: &mut Node,
        store: &mut DiskStore,
    ) -> (Vec<Input>, Headroom) {
        let mut ready = Vec::from_iter(self.writes.drain(..));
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
        let mut sizes = Vec::with_capacity(ready.len() + waited.len() + arrived.len());
        sizes.extend(ready.iter().map(|parked| parked.written_bytes));
        // Inputs are large, so the usual ones stay where they have arrived.
        arrived.splice(..0, ready.into_iter().map(|parked| parked.input).chain(waited));
        self.park_uncached(&mut arrived, &mut sizes, node, store);
        let headroom = self.park_beyond_space(&mut arrived, &sizes, store);
        (arrived, headroom)
    }

    /// Takes out the inputs whose records must be read. `sizes` says about how much the first inputs write, whose
    /// records have been looked at. It gets the sizes of all others that stay.
    fn park_uncached(&mut self, inputs: &mut Vec<Input>, sizes: &mut Vec<u64>, node: &Node, store: &mut DiskStore) {
        let mut orders = Vec::new();
        let must_wait = inputs.extract_if(sizes.len().., |input| {
            let reads = node.reads_of(input, store);
            let (written_bytes, is_loading) = (reads.written_bytes, reads.large.is_some());
            let Some(uncached) = store.fetch_cached(reads).filter(|_| self.reading < READING_MAX) else {
                sizes.push(written_bytes);
                return false;
            };
            self.reading += 1;
            orders.push((written_bytes, is_loading, uncached));
            true
        });
        for (input, (written_bytes, is_loading, uncached)) in Vec::from_iter(must_wait).into_iter().zip(orders) {
            match &mut self.loading {
                Some(waiting) if is_loading => waiting.push(input),
                loading => {
                    *loading = loading.take().or(is_loading.then(Vec::new));
                    self.readers.order(Parked { input, written_bytes, is_loading }, uncached);
                }
            }
        }
    }

    /// Takes out the inputs for which the log has not reserved space yet. `sizes` says about how much each writes.
    fn park_beyond_space(&mut self, inputs: &mut Vec<Input>, sizes: &[u64], store: &DiskStore) -> Headroom {
        let bytes: u64 = sizes.iter().sum();
        // Small commits may take some of the space before the writes that wait get it.
        let headroom = store.headroom_for(bytes + bytes / 4);
        // If the disk has refused more, core refuses the writes that do not fit.
        if let Headroom::Wanted { reserved: mut left } = headroom {
            for (input, &written_bytes) in std::mem::take(inputs).into_iter().zip(sizes) {
                if written_bytes == 0 || (written_bytes <= left && self.writes.is_empty()) {
                    left -= written_bytes;
                    inputs.push(input);
                } else {
                    self.writes.push_back(Parked { input, written_bytes, is_loading: false });
                }
            }
        }
        self.writes_bytes = self.writes.iter().map(|parked| parked.written_bytes).sum();
        headroom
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
