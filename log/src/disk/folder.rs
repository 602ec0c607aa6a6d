//! A folder of the real file system.
//! The system's cache is the log's only cache. Reading ahead is switched off, because reads are either small and
//! random, or large and announced.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread;

use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;

use super::{Disk, FileId};

const ANCHOR: &str = "anchor";
const SEGMENT_SUFFIX: &str = ".segment";
/// How many files stay open. Others are opened for each call.
const OPEN_MAX: usize = 768;
/// For so many reads after one that had to wait, the folder counts as cold.
const COLD_READS: u32 = 4_096;
/// How many lists of reads may wait for the thread that announces them.
const ASIDE_MAX: usize = 8;
/// Other accounts may not read the values.
const MODE: u32 = 0o660;

type Reads = Vec<(Arc<File>, u64, u64)>;

/// The files of a log in a folder that exists.
#[derive(Debug)]
pub struct Folder {
    path: PathBuf,
    open: Mutex<BTreeMap<FileId, Arc<File>>>,
    cold_reads: AtomicU32,
    /// Whether the file system can read without waiting.
    tells_of_waits: AtomicBool,
    /// The way to a thread that begins when it is first needed, and ends with the folder.
    aside: OnceLock<SyncSender<Reads>>,
}

impl Folder {
    /// Touches nothing yet.
    pub fn new(path: &Path) -> Folder {
        let (open, cold_reads, aside) = Default::default();
        Folder { path: path.to_owned(), open, cold_reads, tells_of_waits: AtomicBool::new(true), aside }
    }

    fn place(&self, file: FileId) -> PathBuf {
        self.path.join(name(file))
    }

    fn open(&self) -> MutexGuard<'_, BTreeMap<FileId, Arc<File>>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A file that is written stays open in any case, so that its sync reports every failed write.
    fn file(&self, id: FileId, is_written: bool) -> io::Result<Arc<File>> {
        if let Some(file) = self.open().get(&id) {
            return Ok(Arc::clone(file));
        }
        let file = Arc::new(File::options().read(true).write(true).open(self.place(id))?);
        system::prepare(&file);
        let mut open = self.open();
        if is_written && open.len() >= OPEN_MAX {
            open.pop_last();
        }
        if open.len() < OPEN_MAX {
            open.insert(id, Arc::clone(&file));
        }
        Ok(file)
    }

    /// Reads what the system's cache has, and notes whether that is less than was asked for.
    fn read_cached(&self, file: &File, at: u64, into: &mut [u8]) -> usize {
        if !self.tells_of_waits.load(Ordering::Relaxed) {
            return 0;
        }
        let outcome = system::read_cached(file, at, into);
        match outcome {
            Ok(_) => {
                let left = self.cold_reads.load(Ordering::Relaxed);
                self.cold_reads.store(left.saturating_sub(1), Ordering::Relaxed);
            }
            Err(Errno::AGAIN) => self.cold_reads.store(COLD_READS, Ordering::Relaxed),
            Err(_) => self.tells_of_waits.store(false, Ordering::Relaxed),
        }
        outcome.unwrap_or(0)
    }
}

fn name(file: FileId) -> String {
    if file == 0 { ANCHOR.to_owned() } else { format!("{file:06}{SEGMENT_SUFFIX}") }
}

impl Disk for Folder {
    fn list(&self) -> io::Result<Vec<(FileId, u64)>> {
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            let entry = entry?;
            let found = entry.file_name().to_string_lossy().into_owned();
            let id = found.strip_suffix(SEGMENT_SUFFIX).and_then(|number| number.parse().ok()).unwrap_or(0);
            if name(id) == found {
                files.push((id, fs::metadata(entry.path())?.len()));
            }
        }
        files.sort_unstable();
        Ok(files)
    }

    fn allocate(&self, file: FileId, bytes: u64) -> io::Result<()> {
        let file = File::options().write(true).create(true).truncate(false).mode(MODE).open(self.place(file))?;
        let length = file.metadata()?.len();
        loop {
            match fallocate(&file, FallocateFlags::empty(), 0, bytes.max(length)) {
                Err(Errno::INTR) => {}
                Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL) => {
                    return file.write_all_at(&vec![0; bytes.saturating_sub(length) as usize], length);
                }
                outcome => return Ok(outcome?),
            }
        }
    }

    fn read(&self, file: FileId, at: u64, into: &mut [u8]) -> io::Result<usize> {
        let file = self.file(file, false)?;
        let mut filled = self.read_cached(&file, at, into);
        while let Some(rest) = into.get_mut(filled..).filter(|rest| !rest.is_empty()) {
            match file.read_at(rest, at + filled as u64) {
                Ok(0) => break,
                Ok(read) => filled += read,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(filled)
    }

    fn write(&self, file: FileId, at: u64, bytes: &[u8]) -> io::Result<()> {
        self.file(file, true)?.write_all_at(bytes, at)
    }

    fn sync(&self, file: FileId) -> io::Result<()> {
        self.file(file, true)?.sync_data()
    }

    fn sync_names(&self) -> io::Result<()> {
        File::open(&self.path)?.sync_all()
    }

    fn remove(&self, file: FileId) -> io::Result<()> {
        self.open().remove(&file);
        match fs::remove_file(self.place(file)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            outcome => outcome,
        }
    }

    fn is_cold(&self) -> bool {
        self.cold_reads.load(Ordering::Relaxed) > 0
    }

    fn announce(&self, file: FileId, at: u64, bytes: u64) {
        // The read that follows reports any error.
        if let Ok(file) = self.file(file, false) {
            system::announce(&file, at, bytes);
        }
    }

    fn announce_aside(&self, reads: &[(FileId, u64, u64)]) {
        let aside = self.aside.get_or_init(|| {
            let (sender, lists) = sync_channel::<Reads>(ASIDE_MAX);
            let announce =
                move || lists.iter().flatten().for_each(|(file, at, bytes)| system::announce(&file, at, bytes));
            // Without the thread, scans only take longer.
            let _ = thread::Builder::new().name("driftkv-ahead".to_owned()).spawn(announce);
            sender
        });
        let opened = reads.iter().filter_map(|(file, at, bytes)| Some((self.file(*file, false).ok()?, *at, *bytes)));
        let _ = aside.try_send(opened.collect());
    }

    fn forget(&self, file: FileId) {
        if let Ok(file) = self.file(file, false) {
            system::forget(&file);
        }
    }

    fn path(&self, file: FileId) -> String {
        self.place(file).display().to_string()
    }
}

/// Advice that the system refuses only costs time.
#[cfg(target_os = "linux")]
mod system {
    use std::fs::File;
    use std::io::IoSliceMut;
    use std::num::NonZeroU64;

    use rustix::fs::{Advice, OFlags, fadvise, fcntl_setfl};
    use rustix::io::{Errno, ReadWriteFlags, preadv2};

    pub(super) fn prepare(file: &File) {
        let _ = fadvise(file, 0, None, Advice::Random);
        let _ = fcntl_setfl(file, OFlags::NOATIME);
    }

    pub(super) fn forget(file: &File) {
        let _ = fadvise(file, 0, None, Advice::DontNeed);
    }

    pub(super) fn announce(file: &File, at: u64, bytes: u64) {
        let _ = fadvise(file, at, NonZeroU64::new(bytes.max(1)), Advice::WillNeed);
    }

    pub(super) fn read_cached(file: &File, at: u64, into: &mut [u8]) -> Result<usize, Errno> {
        preadv2(file, &mut [IoSliceMut::new(into)], at, ReadWriteFlags::NOWAIT)
    }
}

/// Other systems take no such advice.
#[cfg(not(target_os = "linux"))]
mod system {
    use std::fs::File;

    use rustix::io::Errno;

    pub(super) fn prepare(_: &File) {}

    pub(super) fn forget(_: &File) {}

    pub(super) fn announce(_: &File, _: u64, _: u64) {}

    pub(super) fn read_cached(_: &File, _: u64, _: &mut [u8]) -> Result<usize, Errno> {
        Err(Errno::NOSYS)
    }
}
