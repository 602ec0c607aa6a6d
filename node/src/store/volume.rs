//! Watches the free space of the volume that holds the data directory.
//! A thread of its own asks the system every second, and at once if the engine wants to know. So
//! nothing that a request waits for depends on the answer, which a broken disk may never give.
//! Not here: what a node with a full disk refuses, which core decides (`node/core/src/serve/admission.rs`).

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::{self, Thread};
use std::time::Duration;

use rustix::fs::statvfs;

/// The time between two looks, unless the engine wants one sooner.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// By default, this much stays free on a large volume.
const LIMIT_MAX: u64 = 1 << 30;
/// By default, one part in this many stays free on a small volume.
const LIMIT_SHARE: u64 = 10;
/// With fewer free inodes than this, a volume is full, because compaction and other programs
/// need some for new files.
const INODES_MIN: u64 = 256;

/// The volume as the node sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Space {
    /// The size of the volume in bytes.
    pub total: u64,
    /// How many bytes of it are free for this process.
    pub free: u64,
    /// How many bytes should stay free.
    pub limit: u64,
    /// With less free than this, the node refuses puts. It is the limit, or more while puts are
    /// refused.
    pub needed: u64,
    /// Whether the node refuses puts.
    pub is_full: bool,
}

/// What is known of the volume. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Volume(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    /// The data directory, once the volume is watched.
    path: OnceLock<PathBuf>,
    watcher: OnceLock<Thread>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    space: Space,
    /// Whether the engine has not seen the last look yet.
    is_new: bool,
    /// The most bytes that count as free, while the disk refuses the log more space.
    cap: Option<u64>,
}

impl State {
    fn capped(&self) -> Space {
        Space { free: self.space.free.min(self.cap.unwrap_or(u64::MAX)), ..self.space }
    }
}

/// The size and the free bytes of the volume with `path`. Without inodes for new files, no byte counts
/// as free.
///
/// Errors: the system does not say, or says that the volume has no size. Some network file systems
/// do that.
pub fn size(path: &Path) -> std::io::Result<(u64, u64)> {
    let found = statvfs(path)?;
    let total = found.f_blocks.saturating_mul(found.f_frsize);
    if total == 0 {
        return Err(std::io::Error::other("the file system does not report its size"));
    }
    let free = if lacks_inodes(found.f_files, found.f_favail) { 0 } else { found.f_bavail };
    Ok((total, free.saturating_mul(found.f_frsize)))
}

/// The size of a file, or of all files below a folder. It follows no link.
pub(super) fn bytes_in(path: &Path) -> u64 {
    match path.symlink_metadata() {
        Ok(found) if found.is_dir() => {
            std::fs::read_dir(path).into_iter().flatten().flatten().map(|entry| bytes_in(&entry.path())).sum()
        }
        found => found.map_or(0, |found| found.len()),
    }
}

/// How many bytes of a volume of `total` bytes stay free, unless the operator has `asked` for another number.
pub(super) fn limit_of(total: u64, asked: Option<u64>) -> u64 {
    asked.unwrap_or_else(|| (total / LIMIT_SHARE).min(LIMIT_MAX))
}

/// Whether too few of a volume's inodes are free. Some file systems have no fixed number, and say 0.
fn lacks_inodes(total: u64, free: u64) -> bool {
    free < INODES_MIN.min(total / LIMIT_SHARE)
}

impl Volume {
    /// Begins to watch the volume with the data directory `path`. `limit`: how many bytes must stay
    /// free. With `None`, it is a tenth of the volume and at most 1 GiB.
    ///
    /// Errors: the system does not report the space, or cannot start another thread. Then nothing is
    /// watched, and no put is refused.
    pub fn watch(&self, path: &Path, limit: Option<u64>) -> std::io::Result<()> {
        self.look(path, limit)?;
        let Space { total, limit: reserved, .. } = self.state().space;
        if reserved >= total {
            tracing::warn!(total, reserved, "--disk-bytes-reserved exceeds the volume, so this node takes no puts");
        }
        let (volume, data) = (self.clone(), path.to_owned());
        let life = move || {
            // The other clones belong to the node. When they are gone, it has ended.
            while Arc::strong_count(&volume.0) > 1 {
                thread::park_timeout(LOOK_INTERVAL);
                // A look that fails leaves the last one in force. The next write of the engine shows
                // whether the disk still works.
                let _ = volume.look(&data, limit);
            }
        };
        let watcher = thread::Builder::new().name("driftkv-volume".to_owned()).spawn(life)?;
        let _ = self.0.watcher.set(watcher.thread().clone());
        let _ = self.0.path.set(path.to_owned());
        Ok(())
    }

    fn look(&self, path: &Path, limit: Option<u64>) -> std::io::Result<()> {
        let (total, free) = size(path)?;
        let limit = limit_of(total, limit);
        let mut state = self.state();
        let needed = if state.space.is_full { state.space.needed } else { limit };
        state.space = Space { total, free, limit, needed, ..state.space };
        state.is_new = true;
        Ok(())
    }

    /// The data directory and its volume, or `None` if it is not watched.
    pub fn space(&self) -> Option<(&Path, Space)> {
        Some((self.0.path.get()?, self.state().capped()))
    }

    /// Whether the node refuses puts.
    pub fn is_full(&self) -> bool {
        self.state().space.is_full
    }

    /// The result of the last look, if this was not asked before.
    pub fn take_update(&self) -> Option<Space> {
        let mut state = self.state();
        std::mem::take(&mut state.is_new).then_some(state.capped())
    }

    /// Notes how many bytes were free when the disk refused the log more space, or `None` if it does not refuse. The
    /// last look may be a second old, and no look sees a quota.
    pub fn cap(&self, free: Option<u64>) {
        let mut state = self.state();
        state.is_new |= free.is_some_and(|free| free < state.capped().free);
        state.cap = free;
    }

    /// Has the next look done at once.
    pub fn look_soon(&self) {
        if let Some(watcher) = self.0.watcher.get() {
            watcher.unpark();
        }
    }

    /// Notes what core made of the last look. While puts are refused, `needed` only grows. People see
    /// it in messages, which should not change all the time.
    pub fn judged(&self, is_full: bool, needed: u64) {
        let mut state = self.state();
        let reported = if state.space.is_full && is_full { state.space.needed } else { 0 };
        (state.space.is_full, state.space.needed) = (is_full, needed.max(reported));
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::path::Path;
    use std::time::{Duration, Instant};

    use super::{LIMIT_MAX, Volume, lacks_inodes, size};

    #[test]
    fn a_tenth_and_at_most_a_gibibyte_stays_free_unless_another_limit_is_set() {
        let here = std::env::temp_dir();
        let (total, _) = size(&here).unwrap();
        for (asked, expected) in [(None, (total / 10).min(LIMIT_MAX)), (Some(7), 7)] {
            let volume = Volume::default();
            assert_eq!(volume.space(), None, "nothing is watched yet");
            volume.watch(&here, asked).unwrap();
            let (path, space) = volume.space().unwrap();
            assert_eq!((path, space.limit, space.needed), (here.as_path(), expected, expected));
            assert!(space.free <= space.total && !space.is_full);
        }
    }

    #[test]
    fn a_measurement_is_reported_once_and_the_next_one_comes_when_it_is_wanted() {
        let volume = Volume::default();
        volume.watch(&std::env::temp_dir(), None).unwrap();
        assert!(volume.take_update().is_some());
        volume.judged(true, 9);
        let deadline = Instant::now() + Duration::from_secs(30);
        volume.look_soon();
        let space = loop {
            if let Some(space) = volume.take_update() {
                break space;
            }
            assert!(Instant::now() < deadline, "there was no other look");
            std::thread::yield_now();
        };
        assert_eq!((space.is_full, space.needed), (true, 9), "a look does not judge");
    }

    #[test]
    fn what_a_full_disk_needs_is_reported_without_ups_and_downs() {
        let volume = Volume::default();
        let needed = |is_full, needed| {
            volume.judged(is_full, needed);
            volume.state().space.needed
        };
        assert_eq!([needed(false, 5), needed(true, 9), needed(true, 7), needed(true, 11)], [5, 9, 9, 11]);
        assert_eq!([needed(false, 5), needed(true, 6)], [5, 6]);
    }

    #[test]
    fn a_volume_without_inodes_for_new_files_is_full() {
        assert!(lacks_inodes(1_000_000, 255) && !lacks_inodes(1_000_000, 256));
        assert!(lacks_inodes(120, 11) && !lacks_inodes(120, 12), "a small volume has fewer files");
        assert!(!lacks_inodes(0, 0), "this file system has no fixed number");
    }

    #[test]
    fn a_path_that_is_not_there_is_an_error() {
        assert!(Volume::default().watch(Path::new("/nowhere/at/all"), None).is_err());
    }
}
