//! The clients whose watches core holds.
//! Invariant: a watch keeps its place in its user's share until core has let go of it.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use driftkv_core::effect::{Failure, Watched};
use tokio::sync::oneshot;

use crate::fairness::Lease;
use crate::metrics::Metrics;

/// How often the watches are searched for those whose clients have gone.
const SWEEP_INTERVAL: Duration = Duration::from_millis(500);

/// One client that waits.
#[derive(Debug)]
pub struct Watcher {
    pub(super) to: oneshot::Sender<Result<Watched, Failure>>,
    pub(super) _place: Option<Lease>,
}

pub(super) struct Watchers {
    waiting: HashMap<u64, Watcher>,
    swept_at: Instant,
    metrics: Metrics,
}

impl Watchers {
    pub(super) fn new(metrics: Metrics) -> Watchers {
        Watchers { waiting: HashMap::new(), swept_at: Instant::now(), metrics }
    }

    pub(super) fn add(&mut self, token: u64, watcher: Watcher) {
        self.waiting.insert(token, watcher);
        self.metrics.watches(self.waiting.len());
    }

    pub(super) fn answer(&mut self, token: u64, outcome: Result<Watched, Failure>) {
        let Some(watcher) = self.waiting.remove(&token) else { return };
        self.metrics.watches(self.waiting.len());
        self.metrics.watch_ended(Some(outcome.as_ref()));
        drop(watcher.to.send(outcome));
    }

    /// Takes out the watches whose clients have gone, if it is time to look.
    pub(super) fn take_abandoned(&mut self, now: Instant) -> Vec<u64> {
        if now < self.swept_at + SWEEP_INTERVAL {
            return Vec::new();
        }
        self.swept_at = now;
        let abandoned = self.waiting.extract_if(|_, watcher| watcher.to.is_closed());
        let tokens: Vec<u64> = abandoned.map(|(token, _)| token).collect();
        tokens.iter().for_each(|_| self.metrics.watch_ended(None));
        self.metrics.watches(self.waiting.len());
        tokens
    }
}
