//! The attempts of one request: which node is next, how long it may take, and what is reported in the end.
//!
//! Invariants: no attempt begins after the deadline. The `maybe_applied` of an error speaks for all
//! attempts. An attempt without an answer never hides what a node has said before.
//! Not here: sending, and the order of the nodes and the pauses (`retry`).

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tonic::Code;

use super::retry::{Route, half};
use crate::error::KvError;
use crate::v1::ErrorCode;

/// No further attempt begins with less time than this.
pub(super) const ATTEMPT_LEAST: Duration = Duration::from_millis(5);
/// A longer limit counts as this one, so that no deadline overflows the clock.
pub(super) const LIMIT_MAX: Duration = Duration::from_secs(365 * 86_400);

/// The rules for retries, for a caller who sends each attempt itself.
#[derive(Debug)]
pub struct Attempts {
    write: Write,
    began: Instant,
    deadline: Instant,
    refusal_timeout: Option<Duration>,
    route: Route,
    /// The error that says most so far.
    clearest: Option<KvError>,
}

impl Attempts {
    /// The attempts of a read that may take `limit` and may go to `node_count` nodes.
    pub fn of_read(limit: Duration, node_count: usize) -> Self {
        let (began, route) = (Instant::now(), Route::new(0, node_count));
        Self {
            write: Write::No,
            began,
            deadline: began + limit.min(LIMIT_MAX),
            refusal_timeout: None,
            route,
            clearest: None,
        }
    }

    /// The same for a write. `is_retry` says that it was sent before, with an unknown outcome.
    pub fn of_write(limit: Duration, node_count: usize, is_retry: bool) -> Self {
        Self { write: Write::new(is_retry), ..Self::of_read(limit, node_count) }
    }

    pub(super) fn beginning_at(self, first: usize) -> Self {
        Self { route: Route::new(first, self.route.count()), ..self }
    }

    /// After this time, only silent nodes get the rest of the limit.
    pub(super) fn with_refusal_timeout(self, refusal_timeout: Option<Duration>) -> Self {
        Self { refusal_timeout, ..self }
    }

    /// Notes that the request may now go to `node_count` nodes, of which the new ones come last.
    /// While `may_grow` is true, an attempt leaves time for another node even if none is known.
    pub fn grow(&mut self, node_count: usize, may_grow: bool) {
        self.route.grow(node_count, may_grow);
    }

    /// The node to ask now.
    pub fn index(&self) -> usize {
        self.route.index()
    }

    /// How long all further attempts may take together.
    pub fn time_left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// How long the attempt may take that begins now.
    pub fn timeout(&self) -> Duration {
        self.route.attempt_timeout(self.time_left())
    }

    /// How long that attempt should wait on a connection that answers nothing. It leaves time for a new
    /// connection, also if there is only one node.
    pub fn patience(&self) -> Duration {
        half(self.time_left())
    }

    /// Moves the deadline back by `time`, which the request has spent waiting behind others.
    pub fn extend(&mut self, time: Duration) {
        self.deadline += time.min(LIMIT_MAX);
    }

    /// Whether that attempt must say `is_retry`.
    pub fn is_retry(&self) -> bool {
        self.write.is_outcome_unknown()
    }

    pub(super) fn is_write(&self) -> bool {
        self.write.is_write()
    }

    /// Notes a failed attempt, and waits until the next one may begin.
    ///
    /// Errors: there is no next one. The error is then that of the whole request.
    pub async fn after_failure(&mut self, error: KvError) -> Result<(), KvError> {
        let error = self.with_maybe_applied(error);
        if !error.is_retriable() {
            return Err(error);
        }
        let pause = self.route.after_failure(error.is_silence(), rand::random());
        // If every node is too old for a read or lacks the call, waiting hardly helps.
        let is_hopeless = error.code == ErrorCode::TooOld
            || error.grpc == Code::Unimplemented
            || (!error.is_silence() && self.refusal_timeout.is_some_and(|time| self.began.elapsed() >= time));
        let error = match self.clearest.take() {
            Some(earlier) if clarity(&earlier) > clarity(&error) => {
                KvError { maybe_applied: error.maybe_applied, ..earlier }
            }
            _ => error,
        };
        if (is_hopeless && self.route.has_asked_all()) || Instant::now() + pause + ATTEMPT_LEAST >= self.deadline {
            return Err(error);
        }
        sleep(pause).await;
        // The pause may have taken longer.
        if Instant::now() + ATTEMPT_LEAST >= self.deadline {
            return Err(error);
        }
        self.clearest = Some(error);
        Ok(())
    }

    pub(super) fn with_maybe_applied(&mut self, error: KvError) -> KvError {
        self.write.after_failure(error)
    }
}

/// The answer of a node says more than a failed connection, and that says more than silence.
pub(super) fn clarity(error: &KvError) -> u8 {
    u8::from(!error.is_silence()) + u8::from(error.code != ErrorCode::Unspecified)
}

/// Whether a request writes, and if so, whether an earlier attempt may have been applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Write {
    No,
    Certain,
    /// The caller says that the request was sent before.
    Repeated,
    /// An attempt of this call has an unknown outcome.
    OutcomeUnknown,
}

impl Write {
    fn new(is_retry: bool) -> Self {
        if is_retry { Self::Repeated } else { Self::Certain }
    }

    fn is_write(self) -> bool {
        self != Self::No
    }

    fn is_outcome_unknown(self) -> bool {
        matches!(self, Self::Repeated | Self::OutcomeUnknown)
    }

    /// Remembers whether this attempt may have been applied, and returns its error with the `maybe_applied`
    /// of all attempts.
    fn after_failure(&mut self, error: KvError) -> KvError {
        if error.maybe_applied && self.is_write() {
            *self = Self::OutcomeUnknown;
        }
        // What was sent before was then another put, so this one was certainly not applied.
        let is_another = error.code == ErrorCode::RequestIdReused && *self == Self::Repeated;
        KvError { maybe_applied: self.is_outcome_unknown() && !is_another, ..error }
    }
}
