//! How far the opening of the store is, for those who wait for it on other threads.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

/// What the opening does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// It builds the index from the log, as at every start.
    Reading,
    /// It finds out what the conversion of older data needs.
    Measuring,
    /// It writes that data to a log.
    Copying,
    /// It compares the log with that data.
    Comparing,
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Phase::Reading => "reading the log",
            Phase::Measuring => "converting the data: measuring",
            Phase::Copying => "converting the data: copying",
            Phase::Comparing => "converting the data: comparing",
        })
    }
}

/// Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Progress(Arc<Mutex<Option<(Phase, u8)>>>);

impl Progress {
    /// The phase and its percent, once there is one.
    pub fn get(&self) -> Option<(Phase, u8)> {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn set(&self, phase: Phase, done: u64, total: u64) {
        let percent = (done.saturating_mul(100) / total.max(1)).min(100) as u8;
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some((phase, percent));
    }
}
