//! A disk in memory that does the worst that a real one may. It loses, reorders and tears what was not synced, fails
//! from any call on, and runs full.
#![allow(clippy::indexing_slicing, clippy::unwrap_used)]

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, MutexGuard};

use rand::RngExt;
use rand::rngs::SmallRng;

use super::{Disk, FileId};

const SECTOR: usize = 512;

#[derive(Clone, Debug, Default)]
pub(crate) struct File {
    /// What reads see.
    pub(crate) content: Arc<Vec<u8>>,
    synced_length: usize,
    /// What each sector that is not synced held before each write to it.
    earlier: BTreeMap<usize, Vec<Vec<u8>>>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct State {
    pub(crate) files: BTreeMap<FileId, File>,
    /// What each name that is not synced stood for before each change.
    earlier: BTreeMap<FileId, Vec<Option<File>>>,
    /// How many bytes the files may have together.
    pub(crate) capacity: Option<u64>,
    /// The calls so far that could change something.
    pub(crate) calls: u64,
    /// From this call on, all fail.
    pub(crate) fails_at: Option<u64>,
    pub(crate) reads: u64,
    pub(crate) announced: u64,
    pub(crate) written_bytes: u64,
    pub(crate) is_cold: bool,
}

/// A copy of its state is a snapshot.
#[derive(Debug, Default)]
pub(crate) struct Simulated(Mutex<State>);

impl Simulated {
    pub(crate) fn with(state: State) -> Arc<Simulated> {
        Arc::new(Simulated(Mutex::new(state)))
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }
}

impl State {
    pub(crate) fn bytes(&self) -> u64 {
        self.files.values().map(|file| file.content.len() as u64).sum()
    }

    /// What is left after a power failure.
    pub(crate) fn lose_power(&mut self, rng: &mut SmallRng) {
        for (id, mut earlier) in std::mem::take(&mut self.earlier) {
            earlier.push(self.files.remove(&id));
            self.files.extend(earlier.swap_remove(rng.random_range(0..earlier.len())).map(|file| (id, file)));
        }
        // A failure that spares almost all sectors is as likely as one that spares few.
        let kept_percent = [0, 50, 90, 100][rng.random_range(0..4)];
        self.files.values_mut().for_each(|file| file.lose_power(kept_percent, rng));
    }

    fn call(&mut self) -> io::Result<()> {
        self.calls += 1;
        if self.fails_at.is_some_and(|at| self.calls >= at) { Err(io::Error::other("simulated")) } else { Ok(()) }
    }

    fn file(&mut self, id: FileId) -> io::Result<&mut File> {
        self.files.get_mut(&id).ok_or_else(|| ErrorKind::NotFound.into())
    }
}

impl File {
    fn lose_power(&mut self, kept_percent: u32, rng: &mut SmallRng) {
        for (start, earlier) in std::mem::take(&mut self.earlier) {
            let (old, content) = (&earlier[rng.random_range(0..earlier.len())], Arc::make_mut(&mut self.content));
            let (sector, cut) = (&mut content[start..start + old.len()], rng.random_range(0..old.len()));
            match rng.random_range(0..8) {
                _ if rng.random_ratio(kept_percent, 100) => {}
                0 => sector[cut..].copy_from_slice(&old[cut..]),
                1 => rng.fill(&mut sector[cut..]),
                _ => sector.copy_from_slice(old),
            }
        }
        if self.synced_length < self.content.len() && !rng.random_ratio(kept_percent, 100) {
            let length = rng.random_range(self.synced_length..self.content.len());
            Arc::make_mut(&mut self.content).truncate(if rng.random() { length } else { self.synced_length });
        }
        self.synced_length = self.content.len();
    }
}

impl Disk for Simulated {
    fn list(&self) -> io::Result<Vec<(FileId, u64)>> {
        Ok(self.state().files.iter().map(|(id, file)| (*id, file.content.len() as u64)).collect())
    }

    fn allocate(&self, id: FileId, bytes: u64) -> io::Result<()> {
        let mut state = self.state();
        state.call()?;
        if !state.files.contains_key(&id) {
            state.earlier.entry(id).or_default().push(None);
        }
        let more = bytes.saturating_sub(state.files.entry(id).or_default().content.len() as u64);
        if more > 0 {
            if state.capacity.is_some_and(|capacity| state.bytes() + more > capacity) {
                return Err(ErrorKind::StorageFull.into());
            }
            Arc::make_mut(&mut state.file(id)?.content).extend(vec![0; more as usize]);
        }
        Ok(())
    }

    fn read(&self, id: FileId, at: u64, into: &mut [u8]) -> io::Result<usize> {
        let mut state = self.state();
        state.reads += 1;
        let from = state.file(id)?.content.get(at as usize..).unwrap_or_default();
        let length = from.len().min(into.len());
        into[..length].copy_from_slice(&from[..length]);
        Ok(length)
    }

    fn write(&self, id: FileId, at: u64, bytes: &[u8]) -> io::Result<()> {
        let (mut state, at) = (self.state(), at as usize);
        let outcome = state.call();
        // A write that fails may have begun.
        let bytes = if outcome.is_ok() { bytes } else { &bytes[..state.calls as usize % 3 * bytes.len() / 3] };
        state.written_bytes += bytes.len() as u64;
        let file = state.file(id)?;
        assert!(at + bytes.len() <= file.content.len(), "a write beyond the reserved space");
        let content = Arc::make_mut(&mut file.content);
        for start in (at / SECTOR * SECTOR..at + bytes.len()).step_by(SECTOR) {
            file.earlier.entry(start).or_default().push(content[start..content.len().min(start + SECTOR)].to_vec());
        }
        content[at..at + bytes.len()].copy_from_slice(bytes);
        outcome
    }

    fn sync(&self, id: FileId) -> io::Result<()> {
        let mut state = self.state();
        state.call()?;
        let file = state.file(id)?;
        (file.synced_length, file.earlier) = (file.content.len(), BTreeMap::new());
        Ok(())
    }

    fn sync_names(&self) -> io::Result<()> {
        let mut state = self.state();
        state.call()?;
        state.earlier.clear();
        Ok(())
    }

    fn remove(&self, id: FileId) -> io::Result<()> {
        let mut state = self.state();
        state.call()?;
        let removed = state.files.remove(&id);
        state.earlier.entry(id).or_default().push(removed);
        Ok(())
    }

    fn is_cold(&self) -> bool {
        self.state().is_cold
    }

    fn announce(&self, _: FileId, _: u64, _: u64) {
        self.state().announced += 1;
    }

    fn announce_aside(&self, reads: &[(FileId, u64, u64)]) {
        self.state().announced += reads.len() as u64;
    }

    fn forget(&self, _: FileId) {}

    fn path(&self, id: FileId) -> String {
        format!("file {id}")
    }
}
