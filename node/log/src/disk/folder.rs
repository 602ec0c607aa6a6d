//! A folder of the real file system.
//! The system's cache is the log's only cache. Reading ahead is switched off, because reads are either small and
//! random, or large and announced.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use rustix::fs::{FallocateFlags, fallocate, statvfs};
use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};

use super::pin::Pin;
use super::{ANCHOR, BALLAST, Disk, FileId, Prefetch, SUMMARIES, Size};

/// Where the system cannot read without waiting, a read that takes longer than this counts as one that has waited.
const SLOW_READ: Duration = Duration::from_millis(1);
/// The next so many reads are then expected to wait too.
const COLD_READS: u32 = 256;
/// How much a prefetch reads at once.
const PREFETCH_BYTES: usize = 256 << 10;
/// Other accounts may not read the values.
const MODE: u32 = 0o660;

/// How many files a log keeps open under this process's limit. Others are opened for each call.
pub fn open_files_max() -> u64 {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    (limit / 2).min(768 + limit / 16).min(4_096)
}

/// The files of a log in a folder that exists.
#[derive(Debug)]
pub struct Folder {
    path: PathBuf,
    pin: Option<Pin>,
    is_writable: bool,
    open: Mutex<BTreeMap<FileId, Arc<File>>>,
    open_max: usize,
    /// Whether the file system can read without waiting.
    reports_waits: AtomicBool,
    cold_reads: AtomicU32,
    prepared: Once,
}

impl Folder {
    /// Touches nothing yet.
    pub fn new(path: &Path) -> Folder {
        Folder {
            path: path.to_owned(),
            pin: None,
            is_writable: true,
            open: Mutex::default(),
            open_max: open_files_max() as usize,
            reports_waits: AtomicBool::new(true),
            cold_reads: AtomicU32::new(0),
            prepared: Once::new(),
        }
    }

    /// A folder whose files are opened for reading only.
    pub fn read_only(path: &Path) -> Folder {
        Folder { is_writable: false, ..Folder::new(path) }
    }

    /// Refuses from now on any other folder that takes the path. A log would otherwise go on in a copy of itself, and
    /// have some of its files in each.
    ///
    /// Errors: the folder cannot be opened.
    pub fn pinned(self) -> io::Result<Folder> {
        Ok(Folder { pin: Some(Pin::new(&self.path)?), ..self })
    }

    /// The path of the folder, unless it leads to another one.
    fn folder(&self) -> io::Result<&Path> {
        self.pin.iter().try_for_each(|pin| pin.check(&self.path))?;
        Ok(&self.path)
    }

    fn place(&self, file: FileId) -> io::Result<PathBuf> {
        Ok(self.folder()?.join(name(file)))
    }

    fn open(&self) -> MutexGuard<'_, BTreeMap<FileId, Arc<File>>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A file that is written stays open in any case, so that its sync reports every failed write.
    fn file(&self, id: FileId, is_written: bool) -> io::Result<Arc<File>> {
        // The lock is held throughout. Otherwise a file could be kept that another thread has just removed.
        let mut open = self.open();
        if let Some(file) = open.get(&id) {
            return Ok(Arc::clone(file));
        }
        let file = Arc::new(File::options().read(true).write(self.is_writable).open(self.place(id)?)?);
        system::prepare(&file);
        if is_written && open.len() >= self.open_max {
            open.pop_last();
        }
        if is_written || (id < SUMMARIES && open.len() < self.open_max) {
            open.insert(id, Arc::clone(&file));
        }
        Ok(file)
    }

    fn kept(&self, id: FileId) -> Option<Arc<File>> {
        self.open().get(&id).cloned()
    }

    /// What the name of the file leads to.
    fn named(&self, id: FileId) -> io::Result<Option<Metadata>> {
        match fs::metadata(self.place(id)?) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            outcome => outcome.map(Some),
        }
    }
}

fn name(file: FileId) -> String {
    match file {
        ANCHOR => "anchor".to_owned(),
        BALLAST.. => format!("{}.ballast", file - BALLAST),
        SUMMARIES.. => format!("{:06}.summary", file - SUMMARIES),
        _ => format!("{file:06}.segment"),
    }
}

impl Disk for Folder {
    fn list(&self) -> io::Result<Vec<(FileId, u64)>> {
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            let entry = entry?;
            let found = entry.file_name().to_string_lossy().into_owned();
            let number: u16 = found.split('.').next().and_then(|number| number.parse().ok()).unwrap_or(0);
            let ids = [0, SUMMARIES, BALLAST].map(|first| first + FileId::from(number));
            if let Some(id) = ids.into_iter().find(|id| name(*id) == found) {
                files.push((id, fs::metadata(entry.path())?.len()));
            }
        }
        files.sort_unstable();
        Ok(files)
    }

    fn size(&self, file: FileId) -> io::Result<Size> {
        let found = self.kept(file).map_or_else(|| self.named(file), |kept| kept.metadata().map(Some))?;
        let size = |found: Metadata| Size { length: found.len(), reserved: found.len().min(found.blocks() * 512) };
        Ok(found.map(size).unwrap_or_default())
    }

    fn is_named(&self, file: FileId) -> io::Result<bool> {
        let Some(named) = self.named(file)? else { return Ok(false) };
        self.kept(file).map_or(Ok(true), |kept| Ok(kept.metadata()?.ino() == named.ino()))
    }

    fn free(&self) -> u64 {
        let found = statvfs(&self.path).ok().filter(|found| found.f_blocks > 0);
        found.map_or(u64::MAX, |found| found.f_bavail.saturating_mul(found.f_frsize))
    }

    fn allocate(&self, id: FileId, bytes: u64) -> io::Result<()> {
        if !self.is_writable {
            return Err(ErrorKind::ReadOnlyFilesystem.into());
        }
        self.prepared.call_once(|| system::overwrite_in_place(&self.path));
        let create = || File::options().write(true).create(true).truncate(false).mode(MODE).open(self.place(id)?);
        let file = self.kept(id).map_or_else(|| create().map(Arc::new), Ok)?;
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
        let (file, began, mut filled) = (self.file(file, false)?, Instant::now(), 0);
        while let Some(rest) = into.get_mut(filled..).filter(|rest| !rest.is_empty()) {
            match file.read_at(rest, at + filled as u64) {
                Ok(0) => break,
                Ok(read) => filled += read,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        let left = self.cold_reads.load(Ordering::Relaxed).saturating_sub(1);
        self.cold_reads.store(if began.elapsed() > SLOW_READ { COLD_READS } else { left }, Ordering::Relaxed);
        Ok(filled)
    }

    fn read_cached(&self, id: FileId, at: u64, into: &mut [u8]) -> Option<usize> {
        if self.reports_waits.load(Ordering::Relaxed) {
            let file = self.file(id, false).ok()?;
            match system::read_cached(&file, at, into) {
                Ok(read) if read == into.len() => return Some(read),
                Ok(read) => return (at + read as u64 >= file.metadata().ok()?.len()).then_some(read),
                Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL | Errno::PERM) => {
                    self.reports_waits.store(false, Ordering::Relaxed);
                }
                Err(_) => return None,
            }
        }
        (self.cold_reads.load(Ordering::Relaxed) == 0).then(|| self.read(id, at, into).ok())?
    }

    fn write(&self, file: FileId, at: u64, bytes: &[u8]) -> io::Result<()> {
        self.file(file, true)?.write_all_at(bytes, at)
    }

    fn sync(&self, id: FileId) -> io::Result<()> {
        let file = self.file(id, true)?;
        if id >= SUMMARIES {
            self.open().remove(&id);
        }
        file.sync_data()
    }

    fn sync_names(&self) -> io::Result<()> {
        File::open(self.folder()?)?.sync_all()
    }

    fn remove(&self, file: FileId) -> io::Result<()> {
        let outcome = fs::remove_file(self.place(file)?);
        // Closing frees the space, which takes too long to do it under the lock.
        let kept = self.open().remove(&file);
        drop(kept);
        outcome.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
    }

    fn announce(&self, file: FileId, at: u64, bytes: u64) {
        // The read that follows reports any error.
        if let Ok(file) = self.file(file, false) {
            system::announce(&file, at, bytes);
        }
    }

    fn prefetch(&self, parts: Vec<(FileId, Range<u64>)>) -> Prefetch {
        let folder = self.path.clone();
        // The reads that follow report any error, and do the work if there is no thread.
        let read = move || {
            let mut buffer = vec![0; PREFETCH_BYTES];
            for (id, range) in parts {
                let Ok(file) = File::open(folder.join(name(id))) else { continue };
                system::prepare(&file);
                let end = file.metadata().map_or(0, |found| found.len().min(range.end));
                (range.start..end).step_by(PREFETCH_BYTES).for_each(|at| drop(file.read_at(&mut buffer, at)));
            }
        };
        Prefetch(thread::Builder::new().name("driftkv-fetch".to_owned()).spawn(read).ok())
    }

    fn forget(&self, file: FileId) {
        if let Ok(file) = self.file(file, false) {
            system::forget(&file);
        }
    }

    fn path(&self, file: FileId) -> String {
        self.path.join(name(file)).display().to_string()
    }
}

/// Advice that the system refuses only costs time.
#[cfg(target_os = "linux")]
pub(super) mod system {
    use std::fs::File;
    use std::io::IoSliceMut;
    use std::num::NonZeroU64;
    use std::path::Path;

    use rustix::fs::{Advice, IFlags, OFlags, fadvise, fcntl_setfl, ioctl_getflags, ioctl_setflags};
    use rustix::io::{Errno, ReadWriteFlags, preadv2};

    pub(super) fn prepare(file: &File) {
        let _ = fadvise(file, 0, None, Advice::Random);
        let _ = fcntl_setfl(file, OFlags::NOATIME);
    }

    /// Asks btrfs not to copy on write in the files that `folder` gets from now on. Their space then stays reserved.
    pub(super) fn overwrite_in_place(folder: &Path) {
        if let Ok(folder) = File::open(folder)
            && let Ok(flags) = ioctl_getflags(&folder)
            && !flags.contains(IFlags::NOCOW)
        {
            let _ = ioctl_setflags(&folder, flags | IFlags::NOCOW);
        }
    }

    pub(in crate::disk) fn forget(file: &File) {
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
pub(super) mod system {
    use std::fs::File;
    use std::path::Path;

    use rustix::io::Errno;

    pub(super) fn prepare(_: &File) {}

    pub(super) fn overwrite_in_place(_: &Path) {}

    pub(in crate::disk) fn forget(_: &File) {}

    pub(super) fn announce(_: &File, _: u64, _: u64) {}

    pub(super) fn read_cached(_: &File, _: u64, _: &mut [u8]) -> Result<usize, Errno> {
        Err(Errno::NOSYS)
    }
}
