//! Decides which writes the log of this node still takes when its volume has no space at all. Then it has only the
//! space that it has reserved before, and a delete needs some of that too.
//!
//! Invariant: a margin stays for the node's own state, such as its boots, votes and marks.

use crate::base::id::Key;
use crate::shared::effect::Failure;

const MARGIN_BYTES: u64 = 64 << 10;
/// What a write takes besides its key and its state: the headers, and the dedup record of what it covers.
pub(crate) const WRITE_BYTES: usize = 256;

/// How many bytes the log takes for certain; `None` while the volume has space.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogAdmission(Option<u64>);

impl LogAdmission {
    /// Notes how many bytes the log takes now; `u64::MAX` is no limit.
    pub(crate) fn look(&mut self, bytes: u64) {
        self.0 = (bytes < u64::MAX).then_some(bytes);
    }

    pub(crate) fn is_limited(&self) -> bool {
        self.0.is_some()
    }

    /// Whether so many bytes fit.
    pub(crate) fn takes(&self, bytes: usize) -> bool {
        self.0.is_none_or(|left| left >= MARGIN_BYTES.saturating_add(bytes as u64))
    }

    /// Refuses a write of `key` if a state of this size does not fit.
    pub(crate) fn admit(&self, key: &Key, state_bytes: usize) -> Result<(), Failure> {
        let bytes = cost(key, state_bytes);
        match self.0.filter(|_| !self.takes(bytes)) {
            Some(bytes_free) => Err(Failure::DiskFull { bytes_free, bytes_reserved: MARGIN_BYTES + bytes as u64 }),
            None => Ok(()),
        }
    }

    /// Deducts a write of `key`, or the removal of its record.
    pub(crate) fn wrote(&mut self, key: &Key, state_bytes: usize) {
        self.0 = self.0.map(|left| left.saturating_sub(cost(key, state_bytes) as u64));
    }
}

fn cost(key: &Key, state_bytes: usize) -> usize {
    WRITE_BYTES + key.bucket().len() + key.key().len() + state_bytes
}
