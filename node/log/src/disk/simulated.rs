//! A disk in memory that does the worst that Linux may:
//! - It loses, reorders and tears what was not synced, by sectors or by whole pages.
//! - It fails from any call on. A failed sync leaves its pages in the cache as if they were written.
//! - It runs full, and may then refuse space that a file has, or every write.
//! - It has pages that cannot be read.
#![allow(clippy::indexing_slicing, clippy::unwrap_used)]

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, mpsc};

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use rustix::io::Errno;

use super::{Disk, FileId, Prefetch, Size};

const SECTOR: usize = 512;
const PAGE: usize = 4_096;

#[derive(Clone, Debug, Default)]
pub(crate) struct File {
    /// What reads see.
    pub(crate) content: Arc<Vec<u8>>,
    /// The offsets of the pages that fail when they are read, until they are written.
    pub(crate) unreadable: BTreeSet<usize>,
    synced_length: usize,
    /// What each page that is not synced held before each write to it.
    earlier: BTreeMap<usize, Vec<Vec<u8>>>,
    /// What the device has of the pages whose sync has failed.
    unwritten: BTreeMap<usize, Vec<u8>>,
}

/// What a full disk refuses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum WhenFull {
    /// Only more space, as ext4 does.
    #[default]
    Growth,
    /// Also the space that a file has, as XFS does.
    Allocations,
    /// Also writes, because it copies on write as btrfs does.
    Writes,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct State {
    pub(crate) files: BTreeMap<FileId, File>,
    /// What each name that is not synced stood for before each change.
    earlier: BTreeMap<FileId, Vec<Option<File>>>,
    /// How many bytes the files may have together.
    pub(crate) capacity: Option<u64>,
    pub(crate) when_full: WhenFull,
    /// The calls so far that could change something.
    pub(crate) calls: u64,
    /// From this call on, all fail.
    pub(crate) fails_at: Option<u64>,
    pub(crate) reads: u64,
    pub(crate) failed_reads: u64,
    pub(crate) read_bytes: u64,
    pub(crate) written_bytes: u64,
    /// Whether every read has to wait.
    pub(crate) is_cold: bool,
    /// While it is cold, each prefetch goes on until its sender is dropped.
    pub(crate) prefetches: Vec<mpsc::Sender<()>>,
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

    fn free(&self) -> u64 {
        self.capacity.map_or(u64::MAX, |capacity| capacity.saturating_sub(self.bytes()))
    }

    /// What is left after a power failure.
    pub(crate) fn lose_power(&mut self, rng: &mut SmallRng) {
        for (id, mut earlier) in std::mem::take(&mut self.earlier) {
            earlier.push(self.files.remove(&id));
            self.files.extend(earlier.swap_remove(rng.random_range(0..earlier.len())).map(|file| (id, file)));
        }
        // A failure that spares almost all sectors is as likely as one that spares few.
        let kept_percent = [0, 50, 90, 100][rng.random_range(0..4)];
        for file in self.files.values_mut() {
            file.write_back_partly(kept_percent, rng);
            file.drop_cache();
            if file.synced_length < file.content.len() && !rng.random_ratio(kept_percent, 100) {
                let length = rng.random_range(file.synced_length..file.content.len());
                Arc::make_mut(&mut file.content).truncate(if rng.random() { length } else { file.synced_length });
            }
            file.synced_length = file.content.len();
        }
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
    /// Decides what the device gets of each page that is not synced. The cache stays as it is.
    fn write_back_partly(&mut self, kept_percent: u32, rng: &mut SmallRng) {
        for (start, earlier) in std::mem::take(&mut self.earlier) {
            let old = &earlier[rng.random_range(0..earlier.len())];
            let mut page = self.content[start..start + old.len()].to_vec();
            match rng.random_range(0..4) {
                _ if rng.random_ratio(kept_percent, 100) => continue,
                0 => page.fill(rng.random_range(0..2) * 0x5a),
                1 => page.copy_from_slice(old),
                _ => page.chunks_mut(SECTOR).zip(old.chunks(SECTOR)).for_each(|(sector, old)| tear(sector, old, rng)),
            }
            self.unwritten.insert(start, page);
        }
    }

    fn drop_cache(&mut self) {
        for (start, page) in std::mem::take(&mut self.unwritten) {
            Arc::make_mut(&mut self.content)[start..start + page.len()].copy_from_slice(&page);
        }
    }
}

fn tear(sector: &mut [u8], old: &[u8], rng: &mut SmallRng) {
    let cut = rng.random_range(0..old.len());
    match rng.random_range(0..8) {
        0 => sector[cut..].copy_from_slice(&old[cut..]),
        1 => rng.fill(&mut sector[cut..]),
        2 | 3 => sector.copy_from_slice(old),
        _ => {}
    }
}

impl Disk for Simulated {
    fn list(&self) -> io::Result<Vec<(FileId, u64)>> {
        Ok(self.state().files.iter().map(|(id, file)| (*id, file.content.len() as u64)).collect())
    }

    fn size(&self, id: FileId) -> io::Result<Size> {
        let length = self.state().files.get(&id).map_or(0, |file| file.content.len() as u64);
        Ok(Size { length, reserved: length })
    }

    fn is_named(&self, id: FileId) -> io::Result<bool> {
        Ok(self.state().files.contains_key(&id))
    }

    fn free(&self) -> u64 {
        self.state().free()
    }

    fn allocate(&self, id: FileId, bytes: u64) -> io::Result<()> {
        let mut state = self.state();
        state.call()?;
        if !state.files.contains_key(&id) {
            state.earlier.entry(id).or_default().push(None);
        }
        let more = bytes.saturating_sub(state.files.entry(id).or_default().content.len() as u64);
        if state.free() < if state.when_full == WhenFull::Allocations { bytes } else { more } {
            return Err(ErrorKind::StorageFull.into());
        }
        if more > 0 {
            Arc::make_mut(&mut state.file(id)?.content).extend(vec![0; more as usize]);
        }
        Ok(())
    }

    fn read(&self, id: FileId, at: u64, into: &mut [u8]) -> io::Result<usize> {
        let (mut state, at) = (self.state(), at as usize);
        let file = state.file(id)?;
        if file.unreadable.range(at / PAGE * PAGE..at + into.len()).next().is_some() {
            state.failed_reads += 1;
            return Err(Errno::IO.into());
        }
        let from = file.content.get(at..).unwrap_or_default();
        let length = from.len().min(into.len());
        into[..length].copy_from_slice(&from[..length]);
        (state.reads, state.read_bytes) = (state.reads + 1, state.read_bytes + length as u64);
        Ok(length)
    }

    fn read_cached(&self, id: FileId, at: u64, into: &mut [u8]) -> Option<usize> {
        let is_cold = self.state().is_cold;
        (!is_cold).then(|| self.read(id, at, into).ok())?
    }

    fn write(&self, id: FileId, at: u64, bytes: &[u8]) -> io::Result<()> {
        let (mut state, at) = (self.state(), at as usize);
        let mut outcome = state.call();
        if state.when_full == WhenFull::Writes && state.free() < bytes.len() as u64 {
            outcome = outcome.and(Err(ErrorKind::StorageFull.into()));
        }
        // A write that fails may have begun.
        let bytes = if outcome.is_ok() { bytes } else { &bytes[..state.calls as usize % 3 * bytes.len() / 3] };
        if bytes.is_empty() {
            return outcome;
        }
        state.written_bytes += bytes.len() as u64;
        let file = state.file(id)?;
        assert!(at + bytes.len() <= file.content.len(), "a write beyond the reserved space");
        let content = Arc::make_mut(&mut file.content);
        for start in (at / PAGE * PAGE..at + bytes.len()).step_by(PAGE) {
            let cached = || content[start..content.len().min(start + PAGE)].to_vec();
            file.earlier.entry(start).or_default().push(file.unwritten.remove(&start).unwrap_or_else(cached));
            file.unreadable.remove(&start);
        }
        content[at..at + bytes.len()].copy_from_slice(bytes);
        outcome
    }

    fn sync(&self, id: FileId) -> io::Result<()> {
        let mut state = self.state();
        let (outcome, mut rng) = (state.call(), SmallRng::seed_from_u64(state.calls ^ state.written_bytes));
        // The other half stands for a process that has ended before its sync.
        let has_reached_the_disk = state.fails_at == Some(state.calls) && rng.random();
        let file = state.file(id)?;
        if outcome.is_ok() {
            (file.synced_length, file.earlier) = (file.content.len(), BTreeMap::new());
        } else if has_reached_the_disk {
            file.write_back_partly(30, &mut rng);
        }
        outcome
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

    fn announce(&self, _: FileId, _: u64, _: u64) {}

    fn prefetch(&self, _: Vec<(FileId, Range<u64>)>) -> Prefetch {
        let mut state = self.state();
        Prefetch(state.is_cold.then(|| {
            let (sender, receiver) = mpsc::channel();
            state.prefetches.push(sender);
            std::thread::spawn(move || receiver.iter().for_each(drop))
        }))
    }

    fn forget(&self, id: FileId) {
        self.state().files.get_mut(&id).into_iter().for_each(File::drop_cache);
    }

    fn path(&self, id: FileId) -> String {
        format!("file {id}")
    }
}
