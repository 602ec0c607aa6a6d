//! Ends the process if its disk does not answer, so that it is started again.
//! Invariant: only seconds in which this thread itself ran are counted. So a process that was
//! stopped for a while, or a machine that slept, is not taken for a store that stands still.

use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread;
use std::time::Duration;

use driftkv_core::store::StoreError;

use super::Liveness;
use super::sync::die;

const TICK: Duration = Duration::from_secs(1);
/// After this many seconds without progress, the process ends.
const END_AFTER: u32 = 120;

/// Keeps the watchdog alive. Dropping it ends the thread.
pub(crate) struct Watchdog {
    _life: SyncSender<()>,
}

impl Watchdog {
    /// Watches the engine's loop and the sync thread, which share one store.
    ///
    /// Errors: the system cannot start another thread.
    pub(crate) fn start(engine: Liveness, syncing: Liveness) -> std::io::Result<Watchdog> {
        let (life, ended) = sync_channel(0);
        let loops = [Watched::new("a step of the engine", engine), Watched::new("a sync of the disk", syncing)];
        thread::Builder::new().name("driftkv-watchdog".to_owned()).spawn(move || watch(loops, &ended))?;
        Ok(Watchdog { _life: life })
    }
}

fn watch(mut loops: [Watched; 2], ended: &Receiver<()>) {
    while let Err(RecvTimeoutError::Timeout) = ended.recv_timeout(TICK) {
        for watched in &mut loops {
            let seconds = watched.tick();
            if seconds >= END_AFTER {
                die(&stalled(watched.what, seconds));
            }
        }
    }
}

fn stalled(what: &str, seconds: u32) -> StoreError {
    StoreError(format!("{what} has made no progress for {seconds} s: the disk does not answer"))
}

/// A loop, and for how long it has done the same piece of work.
struct Watched {
    what: &'static str,
    liveness: Liveness,
    work: Option<u64>,
    seconds: u32,
}

impl Watched {
    fn new(what: &'static str, liveness: Liveness) -> Watched {
        Watched { what, liveness, work: None, seconds: 0 }
    }

    /// Counts one more second. Returns how many have passed since the current work began.
    fn tick(&mut self) -> u32 {
        let work = self.liveness.work_under_way();
        self.seconds = if work.is_some() && work == self.work { self.seconds.saturating_add(1) } else { 0 };
        self.work = work;
        self.seconds
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::{Liveness, Watched};

    /// Begins another piece of work. Two of them differ by their time in milliseconds.
    fn work_again(liveness: &Liveness) {
        let (before, deadline) = (liveness.work_under_way(), Instant::now() + Duration::from_secs(30));
        while liveness.work_under_way() == before && Instant::now() < deadline {
            liveness.work();
        }
    }

    #[test]
    fn only_work_that_does_not_end_is_counted() {
        let liveness = Liveness::default();
        let mut watched = Watched::new("it", liveness.clone());
        let mut ticks = |count: u32| (0..count).map(|_| watched.tick()).collect::<Vec<_>>();
        assert_eq!(ticks(3), [0, 0, 0], "it waits");
        liveness.work();
        assert_eq!(ticks(3), [0, 1, 2]);
        work_again(&liveness);
        assert_eq!(ticks(2), [0, 1], "another piece of work is progress");
        liveness.rest();
        assert_eq!(ticks(2), [0, 0]);
    }
}
