//! Paces the keys of one call with many keys. The connections to all nodes may share one slow link, so the call has
//! one limit for the bytes of its requests. That limit follows what the link carries in a short time.
//!
//! Invariant: keys get their turns in order, so a large one is not passed for ever.
//! Not here: replies, which the node limits and whose parts count as answers (`attempt`).

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use crate::KvError;
use crate::v1::ErrorCode;

/// The limit begins at the least. A request that is larger travels alone.
const LIMIT_BYTES_LEAST: usize = 256 << 10;
const LIMIT_BYTES_MOST: usize = 4 << 20;
/// The longest that a key may take and still raise the limit.
const QUICK_MAX: Duration = Duration::from_millis(500);

/// What the keys of one call share.
#[derive(Debug)]
pub(crate) struct Batch {
    quick: Duration,
    state: Mutex<State>,
    /// It is held by the one key that waits for `room`.
    queue: tokio::sync::Mutex<()>,
    room: Notify,
}

/// The part of one key in its batch.
#[derive(Debug)]
pub(crate) struct Turn {
    batch: Arc<Batch>,
    began: Instant,
    /// The room that it still takes.
    bytes: AtomicUsize,
}

#[derive(Debug)]
struct State {
    progress: Instant,
    bytes: usize,
    limit_bytes: usize,
}

impl Batch {
    pub(crate) fn begin(timeout: Duration) -> Arc<Self> {
        let state = Mutex::new(State { progress: Instant::now(), bytes: 0, limit_bytes: LIMIT_BYTES_LEAST });
        let quick = (timeout / 8).min(QUICK_MAX);
        Arc::new(Self { quick, state, queue: tokio::sync::Mutex::new(()), room: Notify::new() })
    }

    /// Waits until a request of so many bytes may be sent.
    pub(crate) async fn turn(self: &Arc<Self>, bytes: usize) -> Arc<Turn> {
        let _first = self.queue.lock().await;
        while !self.try_enter(bytes) {
            self.room.notified().await;
        }
        Arc::new(Turn { batch: Arc::clone(self), began: Instant::now(), bytes: AtomicUsize::new(bytes) })
    }

    fn try_enter(&self, bytes: usize) -> bool {
        let mut state = self.state();
        let has_room = state.bytes == 0 || state.bytes + bytes <= state.limit_bytes;
        if has_room {
            state.bytes += bytes;
        }
        has_room
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Turn {
    /// When a key of the batch last got its result, or else when the batch began.
    pub(crate) fn progress(&self) -> Instant {
        self.batch.state().progress
    }

    /// Notes a failed attempt. If a node has answered, the link works, and this key must not hold up the others.
    pub(crate) fn note_failure(&self, error: &KvError) {
        if error.code != ErrorCode::Unspecified {
            self.leave();
        }
    }

    /// Notes the result of the key. A quick success raises the limit by its bytes, and a slow one lowers it.
    pub(crate) fn end(&self, error: Option<&KvError>) {
        let bytes = self.leave();
        let mut state = self.batch.state();
        if !error.is_some_and(KvError::is_retriable) {
            state.progress = Instant::now();
        }
        if error.is_none() {
            let is_quick = self.began.elapsed() <= self.batch.quick;
            let limit = if is_quick { state.limit_bytes + bytes } else { state.limit_bytes.saturating_sub(bytes) };
            state.limit_bytes = limit.clamp(LIMIT_BYTES_LEAST, LIMIT_BYTES_MOST);
        }
    }

    /// Frees the room of the key, and returns how much it still had.
    fn leave(&self) -> usize {
        let bytes = self.bytes.swap(0, Ordering::Relaxed);
        self.batch.state().bytes -= bytes;
        self.batch.room.notify_one();
        bytes
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::{Batch, Duration, ErrorCode, KvError, LIMIT_BYTES_LEAST, LIMIT_BYTES_MOST};
    use crate::v1;

    const TIMEOUT: Duration = Duration::from_secs(5);
    const MIB: usize = 1 << 20;

    #[tokio::test(start_paused = true)]
    async fn quick_keys_raise_the_limit_and_slow_ones_lower_it() {
        let (batch, mut limits) = (Batch::begin(TIMEOUT), Vec::new());
        for (bytes, time_ms) in [(MIB, 600), (MIB, 400), (5 * MIB, 400), (MIB, 600)] {
            let turn = batch.turn(bytes).await;
            sleep(Duration::from_millis(time_ms)).await;
            turn.end(None);
            limits.push(batch.state().limit_bytes);
        }
        assert_eq!(limits, [LIMIT_BYTES_LEAST, LIMIT_BYTES_LEAST + MIB, LIMIT_BYTES_MOST, LIMIT_BYTES_MOST - MIB]);
    }

    #[tokio::test]
    async fn a_key_that_a_node_refuses_makes_room_and_one_without_an_answer_keeps_it() {
        let batch = Batch::begin(TIMEOUT);
        let turn = batch.turn(MIB).await;
        turn.note_failure(&KvError::silence("n0", TIMEOUT, true));
        assert!(!batch.try_enter(MIB));
        let refusal = KvError::from(v1::Error { code: ErrorCode::Overloaded.into(), ..v1::Error::default() });
        turn.note_failure(&refusal);
        assert!(batch.try_enter(MIB));
        turn.end(Some(&refusal));
        assert!(!batch.try_enter(MIB));
    }
}
