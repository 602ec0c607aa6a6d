//! Measures when this machine stands still. Its pods share one disk and a few processors with Kubernetes and with other
//! scenarios, and no store can answer while a sync takes seconds.
//!
//! The probe syncs a file of its own, so a node that merely fails to answer makes no stall.

use std::io::Write;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::{JoinHandle, spawn};
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_millis(100);
/// The retries of a load outlast a stall of this length.
const HARMLESS: Duration = Duration::from_secs(1);

/// Runs until it is finished or dropped.
pub struct StallProbe {
    running: Sender<()>,
    thread: JoinHandle<Duration>,
}

impl StallProbe {
    pub fn start() -> StallProbe {
        let ((running, end), mut file) = (channel(), tempfile::tempfile().unwrap());
        let thread = spawn(move || {
            let (mut last, mut harmful) = (Instant::now(), Duration::ZERO);
            while end.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                file.write_all(b".").and_then(|()| file.sync_data()).unwrap();
                harmful += std::mem::replace(&mut last, Instant::now()).elapsed().saturating_sub(HARMLESS);
            }
            harmful
        });
        StallProbe { running, thread }
    }

    /// By how much all stalls together were longer than harmless ones.
    pub fn finish(self) -> Duration {
        drop(self.running);
        self.thread.join().unwrap()
    }
}
