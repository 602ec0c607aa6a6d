//! Notices that the path of a folder has come to lead to another one.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

use super::folder::system;

/// The name of the probe's file. It means nothing to the next process.
const PROBE: &str = "probe";

/// The folder that a path must lead to.
#[derive(Debug)]
pub(super) struct Pin {
    /// While it is open, no other folder gets its inode.
    folder: File,
    probe: Option<Mutex<Probe>>,
}

/// FUSE finds even an open folder by its path, so inodes tell nothing there. An open file stays where it is, so what
/// is written to it must be found under its name.
#[derive(Debug)]
struct Probe {
    file: File,
    count: u128,
}

impl Pin {
    pub(super) fn new(path: &Path) -> io::Result<Pin> {
        let folder = File::open(path)?;
        // A full volume has no room for the probe, and must open all the same.
        let probe = is_fuse(&folder).then(|| Probe::new(path).ok()).flatten().map(Mutex::new);
        Ok(Pin { folder, probe })
    }

    /// Errors: `path` leads to another folder. One that leads nowhere passes, because whatever follows fails by itself.
    pub(super) fn check(&self, path: &Path) -> io::Result<()> {
        let Ok(found) = fs::metadata(path) else { return Ok(()) };
        let own = self.folder.metadata()?;
        let is_lost = |probe: &Mutex<Probe>| probe.lock().unwrap_or_else(PoisonError::into_inner).is_lost(path);
        // A snapshot of btrfs has the same inode on another device.
        if (found.dev(), found.ino()) != (own.dev(), own.ino()) || self.probe.as_ref().is_some_and(is_lost) {
            return Err(io::Error::other(
                "its path leads to another folder now; put the original back before the next start",
            ));
        }
        Ok(())
    }
}

impl Probe {
    fn new(folder: &Path) -> io::Result<Probe> {
        let file = File::options().write(true).create(true).truncate(true).open(folder.join(PROBE))?;
        // No copy of an earlier time has a count that is still to come.
        let count = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
        file.write_all_at(&count.to_be_bytes(), 0)?;
        Ok(Probe { file, count })
    }

    /// Whether `folder` certainly lacks this file. A call that fails proves nothing.
    fn is_lost(&mut self, folder: &Path) -> bool {
        self.count += 1;
        let written = self.count.to_be_bytes();
        let is_missed = || match read_uncached(&folder.join(PROBE)) {
            Ok(read) => read != written,
            Err(error) => error.kind() == ErrorKind::NotFound,
        };
        // Some file systems show a write to other readers only after its sync.
        self.write(&written).is_ok() && is_missed() && self.file.sync_data().is_ok() && is_missed()
    }

    /// With a writeback cache, the kernel keeps a write until some descriptor of the file is closed. That costs no sync.
    fn write(&self, bytes: &[u8]) -> io::Result<()> {
        self.file.try_clone()?.write_all_at(bytes, 0)
    }
}

/// The kernel takes both files for the same one, so its cache would show what was written to either.
fn read_uncached(path: &Path) -> io::Result<Vec<u8>> {
    let (mut file, mut read) = (File::open(path)?, Vec::new());
    system::forget(&file);
    file.read_to_end(&mut read).map(|_| read)
}

#[cfg(target_os = "linux")]
fn is_fuse(folder: &File) -> bool {
    rustix::fs::fstatfs(folder).is_ok_and(|found| found.f_type == 0x6573_5546)
}

#[cfg(not(target_os = "linux"))]
fn is_fuse(_: &File) -> bool {
    false
}
