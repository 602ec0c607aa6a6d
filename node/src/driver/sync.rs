//! The sync thread. Each time it is asked, it makes everything durable that is committed so far.
//! In between, it looks after the log.
//! Invariants: at most one sync runs at a time. A failed sync ends the process, because a second
//! attempt may seem to succeed although data is lost. Only on a full disk is its frame written again.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{self as std_mpsc, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use driftkv_core::id::CommitNo;
use driftkv_core::message::Message;
use driftkv_core::store::StoreError;
use tokio::sync::mpsc;

use super::{Liveness, STUCK_AFTER};
use crate::faults::Faults;
use crate::metrics::Metrics;
use crate::store::disk::Syncer;
use crate::store::monitor::Monitor;
use crate::store::volume::Volume;

/// The engine's end of the sync thread.
pub(super) struct Sync {
    /// It is `None` once the thread is told to end.
    asks: Option<std_mpsc::SyncSender<()>>,
    done: mpsc::Receiver<CommitNo>,
    is_running: bool,
    liveness: Liveness,
}

impl Sync {
    /// Starts the thread, which records in `liveness` when it works. `faults` may delay a sync or make
    /// it fail. An injected delay is no work.
    ///
    /// Errors: the system cannot start another thread.
    pub(super) fn start(
        mut syncer: Syncer,
        faults: Faults,
        metrics: Metrics,
        liveness: Liveness,
        volume: Volume,
        monitor: Monitor,
    ) -> std::io::Result<Sync> {
        let (asks, asked) = std_mpsc::sync_channel::<()>(1);
        let (finished, done) = mpsc::channel(1);
        let sync = Sync { asks: Some(asks), done, is_running: false, liveness: liveness.clone() };
        let life = move || -> Result<(), StoreError> {
            let mut pause = Duration::ZERO;
            loop {
                let wake = asked.recv_timeout(pause);
                liveness.work();
                match wake {
                    Ok(()) => {
                        let began = Instant::now();
                        faults.before_sync()?;
                        let commit = syncer.sync_held(
                            || {
                                liveness.rest();
                                faults.hold_sync();
                                liveness.work();
                            },
                            || {
                                // Replies wait for this commit, so clients must go to other nodes.
                                liveness.set_blocked(began.elapsed() > STUCK_AFTER);
                                liveness.work();
                            },
                        )?;
                        liveness.set_blocked(false);
                        metrics.synced(syncer.last(), began.elapsed());
                        let _ = finished.blocking_send(commit);
                    }
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => return syncer.close().map(|()| liveness.rest()),
                }
                pause = syncer.upkeep(volume.space().map_or(0, |(_, space)| space.needed), &monitor)?;
                liveness.rest();
            }
        };
        let guarded = move || match catch_unwind(AssertUnwindSafe(life)) {
            Ok(outcome) => outcome.unwrap_or_else(|error| die(&error)),
            Err(_) => die(&"the sync thread panicked"),
        };
        thread::Builder::new().name("driftkv-sync".to_owned()).spawn(guarded)?;
        Ok(sync)
    }

    /// Waits until the thread has closed the log and ended.
    pub(super) async fn close(&mut self) {
        self.asks = None;
        while self.done.recv().await.is_some() {}
    }

    /// Asks for a sync, unless one is running. The engine asks again when that one ends and more is
    /// committed.
    pub(super) fn ask(&mut self) {
        if !self.is_running {
            self.is_running = self.asks.as_ref().is_some_and(|asks| asks.try_send(()).is_ok());
        }
    }

    /// Whether a peer's message must stay unanswered, because the running sync is stuck. Peers avoid a node only while it
    /// answers none of these requests. One answer to a probe would bring their puts back here.
    pub(super) fn must_ignore(&self, message: &Message) -> bool {
        use Message::{FenceAsk, Fetch, FetchBatch, Forward, Replicate};
        let is_request =
            matches!(message, FenceAsk { .. } | Forward { .. } | Replicate(_) | Fetch(_) | FetchBatch { .. });
        is_request && self.is_running && self.liveness.is_stuck()
    }

    /// Waits for the running sync and returns the newest durable commit. Waits forever if no sync
    /// runs. It is cancel safe.
    pub(super) async fn done(&mut self) -> CommitNo {
        match self.done.recv().await {
            Some(commit) => {
                self.is_running = false;
                commit
            }
            None => std::future::pending().await,
        }
    }
}

/// Ends the process without destructors, because a second sync may seem to succeed.
pub(super) fn die(error: &dyn std::fmt::Display) -> ! {
    tracing::error!(%error, "the store failed; this process ends at once and acknowledges nothing more");
    std::process::abort()
}
