//! One attempt of a request: it gets a connection, and waits for as long as something moves.
//!
//! Invariants: a single call never waits longer than `Attempts` allows. A key of a batch waits while its batch has
//! results or its connection has answers, because its own reply may queue behind those.
//! Not here: whether a failure is held against the node (`blame`).

use std::convert::Infallible;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

use super::{Node, RequestInfo};
use crate::{Attempts, Connection, KvError};

/// A shorter silence says too little to cost all callers a new connection, unless the client's own timeout is short.
const SILENCE_MIN: Duration = Duration::from_millis(200);
/// An attempt that could wait only so much longer sends no probe.
const PROBE_GAIN_MIN: Duration = Duration::from_millis(10);
/// A request of this size may take long to send, and no answer can pass it meanwhile.
const UPLOAD_BYTES_LEAST: usize = 64 << 10;

/// What an attempt is sent with.
pub(crate) struct Attempt {
    pub(crate) connection: Connection,
    /// The time that the node has for it.
    pub(crate) timeout: Duration,
    pub(crate) is_retry: bool,
}

/// How long an attempt that has been sent may wait.
#[derive(Clone, Copy, Debug)]
struct Limits {
    began: Instant,
    /// How long it waits while nothing moves.
    patience: Duration,
    /// How long it waits on a connection that is known to be alive. Only a key of a batch may wait longer.
    time: Duration,
    is_in_batch: bool,
}

/// Makes the next one of `attempts` at `node`.
pub(super) async fn make<T, Call>(
    node: &Node,
    info: &RequestInfo,
    attempts: &Attempts,
    fair_time: Duration,
    call: &impl Fn(Attempt) -> Call,
) -> Result<T, KvError>
where
    Call: Future<Output = Result<T, KvError>>,
{
    let link = if info.batch.is_some() { &node.batches } else { &node.calls };
    let connection = link.connection(attempts.timeout()).await?;
    let (began, timeout, patience) = (Instant::now(), attempts.timeout(), attempts.patience());
    // The node keeps to its timeout, so only the link can need more. A batch allows that.
    let is_in_batch = info.batch.is_some();
    let time = if is_in_batch { attempts.time_left() } else { timeout };
    let (limits, is_alive) = (Limits { began, patience, time, is_in_batch }, AtomicBool::new(false));
    let end = || {
        let moved_at = connection.heard_at().max(info.batch.as_ref().map(|turn| turn.progress()));
        limits.end(moved_at, is_alive.load(Ordering::Relaxed))
    };
    let probes = async {
        if info.payload_bytes >= UPLOAD_BYTES_LEAST && time > patience + PROBE_GAIN_MIN {
            drop(connection.check_health().await);
            is_alive.store(true, Ordering::Relaxed);
        } else if timeout > patience + PROBE_GAIN_MIN {
            probe(&connection, patience).await;
        }
        std::future::pending::<Infallible>().await
    };
    let attempt = Attempt { connection: connection.clone(), timeout, is_retry: attempts.is_retry() };
    let outcome = tokio::select! {
        // Order: the probe of a large request leaves first, or it would queue behind that request.
        biased;
        never = probes => match never {},
        outcome = until(end, call(attempt)) => outcome,
    };
    let outcome = outcome.unwrap_or_else(|| Err(KvError::silence(&node.address, began.elapsed(), info.is_write)));
    if outcome.as_ref().is_err_and(KvError::is_silence) && patience >= SILENCE_MIN.min(fair_time) {
        connection.retire_if_silent_for(patience);
    }
    outcome
}

/// Tells a slow node from a silent connection. Two answers to checks of health give the attempt all of its time.
async fn probe(connection: &Connection, patience: Duration) {
    for _ in 0..2 {
        sleep(patience / 2).await;
        drop(connection.check_health().await);
    }
}

/// Waits for `future` until `end`, which may move back meanwhile.
async fn until<T>(end: impl Fn() -> Instant, future: impl Future<Output = T>) -> Option<T> {
    let mut future = pin!(future);
    loop {
        let deadline = end();
        if let Ok(output) = timeout_at(deadline, future.as_mut()).await {
            return Some(output);
        }
        if end() <= deadline {
            return None;
        }
    }
}

impl Limits {
    /// When the attempt is given up, if something last moved at `moved_at`. `is_alive` says that a probe ahead of
    /// the request was answered.
    fn end(&self, moved_at: Option<Instant>, is_alive: bool) -> Instant {
        let full = self.began + self.time;
        let end = moved_at.unwrap_or(self.began).max(self.began) + self.patience;
        let end = if is_alive { end.max(full) } else { end };
        if self.is_in_batch { end } else { end.min(full) }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::time::sleep;

    use super::{Duration, Instant, Limits, until};

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn answers_on_the_connection_prolong_a_single_call_to_its_time_and_a_key_of_a_batch_beyond() {
        let origin = Instant::now();
        let at = |seconds: u32| origin + SECOND * seconds;
        let single = Limits { began: at(10), patience: SECOND * 2, time: SECOND * 4, is_in_batch: false };
        let ends = [None, Some(at(9)), Some(at(11)), Some(at(13))].map(|moved_at| single.end(moved_at, false));
        assert_eq!(ends, [12, 12, 13, 14].map(at));
        assert_eq!(Limits { is_in_batch: true, ..single }.end(Some(at(60)), false), at(62));
    }

    #[test]
    fn an_answer_ahead_of_an_upload_gives_it_the_whole_time() {
        let began = Instant::now();
        let at = |seconds: u32| began + SECOND * seconds;
        let single = Limits { began, patience: SECOND * 2, time: SECOND * 4, is_in_batch: false };
        let moves = [Some(at(0)), Some(at(3))];
        assert_eq!(moves.map(|moved_at| single.end(moved_at, true)), [4, 4].map(at));
        let in_batch = Limits { is_in_batch: true, ..single };
        assert_eq!(moves.map(|moved_at| in_batch.end(moved_at, true)), [4, 5].map(at));
    }

    #[tokio::test(start_paused = true)]
    async fn a_wait_ends_only_when_progress_stops() {
        for (moving_seconds, expected) in [(9, Some(())), (5, None)] {
            let progress = Cell::new(Instant::now());
            let reply = async {
                for second in 0..10 {
                    sleep(SECOND).await;
                    if second < moving_seconds {
                        progress.set(Instant::now());
                    }
                }
            };
            assert_eq!(until(|| progress.get() + SECOND * 2, reply).await, expected);
        }
    }
}
