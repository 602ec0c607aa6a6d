//! What the two halves of a log share.
//! Invariant: a place is read while the lock of the index is held. The writer takes that lock before it reuses a file.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use crate::disk::{Disk, FileId};
use crate::format::{Body, Record, Salt};
use crate::index::{Index, Namer, Place};
use crate::{Change, Error};

/// A commit on its way to the disk.
#[derive(Debug)]
pub(crate) struct Commit {
    pub(crate) number: u64,
    pub(crate) changes: Vec<Change>,
    /// The size of its keys and values.
    pub(crate) bytes: usize,
}

/// What is durable.
#[derive(Debug, Default)]
pub(crate) struct Durable {
    pub(crate) index: Index,
    /// The salt of each file.
    salts: Vec<Salt>,
}

pub(crate) struct Shared {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) namer: Namer,
    pub(crate) durable: Mutex<Durable>,
    /// The commits that the writer has not taken yet.
    pub(crate) queue: Mutex<Vec<Arc<Commit>>>,
    /// The newest commit that the index has.
    pub(crate) synced: AtomicU64,
}

/// A panic on either thread ends the use of the log, so nothing is gained by reporting it twice.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Durable {
    pub(crate) fn set_salt(&mut self, file: FileId, salt: Salt) {
        self.salts.resize(self.salts.len().max(file as usize + 1), Salt::default());
        self.salts.iter_mut().skip(file as usize).take(1).for_each(|old| *old = salt);
    }

    /// The key and the value at `place`.
    pub(crate) fn read(&self, disk: &dyn Disk, place: Place) -> Result<(Bytes, Bytes), Error> {
        let (file, offset) = (place.file(), place.offset());
        let bytes = Bytes::from(disk.read_vec(file, offset, place.bytes())?);
        match self.salts.get(file as usize).and_then(|salt| Record::read(*salt, offset, &bytes)) {
            Some((Record { key, body: Body::Value(value), .. }, _)) => {
                Ok((bytes.slice_ref(key), bytes.slice_ref(value)))
            }
            _ => Err(disk.damaged(file, offset, "a record does not match its checksum")),
        }
    }
}
