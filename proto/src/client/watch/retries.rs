//! Which failures end a poll, and how long its attempts may take. The time is an argument, so tests need no clock.
//!
//! Invariants: time that a node may have spent waiting for a change does not count towards the timeout. Each failure
//! leads to the next node, because a bookmark is valid at all of them.

use std::time::Duration;

use tokio::time::Instant;
use tonic::Code;

use crate::client::attempts::{ATTEMPT_LEAST, LIMIT_MAX, clarity};
use crate::client::retry::{half, pause};
use crate::error::KvError;
use crate::v1::ErrorCode;

/// A call that breaks after more than this may have been cut by a proxy, just for being long.
const CUT_LEAST: Duration = Duration::from_secs(2);

/// How long a poll goes on after failures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Persistence {
    /// It ends with its first attempt.
    Once,
    /// It is retried like a get.
    Call,
    /// It belongs to a watcher that has had no reply yet, and is retried for a timeout.
    Start,
    /// It belongs to a watcher that has had a reply.
    Forever,
}

/// A failed attempt.
#[derive(Debug)]
pub(super) struct Failure {
    pub(super) error: KvError,
    /// How much of the wait it has used. `None` if it had no connection.
    pub(super) waited: Option<Duration>,
    /// How long the call lasted. `None` if it was never sent, or this side gave it up.
    pub(super) ended_after: Option<Duration>,
}

/// The attempts of one poll.
#[derive(Debug)]
pub(super) struct Retries {
    persistence: Persistence,
    timeout: Duration,
    deadline: Instant,
    failure_count: u32,
    /// How many of the failures said that the node lacks the call or has only old data.
    hopeless_count: usize,
    /// Since when every node that was reached has refused the token or has lacked the call.
    refused_since: Option<Instant>,
    /// How long the last call lasted that a proxy may have cut.
    cut_after: Option<Duration>,
    /// The error that says most so far.
    clearest: Option<KvError>,
}

impl Failure {
    /// How long the call lasted, if a proxy may have cut it. That says nothing about the node.
    pub(super) fn cut_after(&self) -> Option<Duration> {
        self.ended_after.filter(|time| *time > CUT_LEAST && self.error.code == ErrorCode::Unspecified)
    }
}

impl Retries {
    pub(super) fn new(persistence: Persistence, timeout: Duration, now: Instant) -> Self {
        let timeout = timeout.min(LIMIT_MAX);
        Self {
            persistence,
            timeout,
            deadline: now + timeout,
            failure_count: 0,
            hopeless_count: 0,
            refused_since: None,
            cut_after: None,
            clearest: None,
        }
    }

    /// The node to ask now.
    pub(super) fn index(&self, node_count: usize) -> usize {
        self.failure_count as usize % node_count.max(1)
    }

    pub(super) fn has_failed(&self) -> bool {
        self.failure_count > 0
    }

    /// How long the next call lets the node wait. Some changes show only at the end of a wait, such as a delete that
    /// was reaped, so one wait must end before a proxy cuts it.
    pub(super) fn wait(&self, wanted: Duration) -> Duration {
        // A single poll asks only for the rest of its wait, which ends by itself.
        let cut_after = self.cut_after.filter(|_| self.persistence != Persistence::Call);
        cut_after.map_or(wanted, |time| wanted.min(time / 2))
    }

    /// How long an attempt that begins `now` may take beyond its wait, if no other attempt could do better.
    pub(super) fn time(&self, now: Instant) -> Duration {
        match self.persistence {
            Persistence::Once | Persistence::Forever => self.timeout,
            Persistence::Call | Persistence::Start => self.deadline.saturating_duration_since(now),
        }
    }

    /// The part of that time which leaves enough for another node or a new connection.
    pub(super) fn patience(&self, now: Instant) -> Duration {
        match self.persistence {
            Persistence::Once | Persistence::Forever => self.timeout,
            Persistence::Call | Persistence::Start => half(self.time(now)),
        }
    }

    /// Notes a failed attempt, and returns the pause before the next one.
    ///
    /// Errors: there is no next one. The error is then that of the whole poll.
    pub(super) fn after_failure(
        &mut self,
        failure: Failure,
        node_count: usize,
        now: Instant,
    ) -> Result<Duration, KvError> {
        self.failure_count = self.failure_count.saturating_add(1);
        self.deadline += failure.waited.unwrap_or_default();
        self.cut_after = failure.cut_after().or(self.cut_after);
        let is_final = match self.persistence {
            Persistence::Once => true,
            Persistence::Call => self.ends_call(&failure.error, node_count),
            Persistence::Start | Persistence::Forever => self.ends_watcher(&failure, now),
        };
        if is_final {
            return Err(failure.error);
        }
        let earlier = self.clearest.take().filter(|earlier| clarity(earlier) > clarity(&failure.error));
        let error = earlier.unwrap_or(failure.error);
        let pause = pause(self.failure_count, rand::random());
        if self.persistence != Persistence::Forever && now + pause + ATTEMPT_LEAST >= self.deadline {
            return Err(error);
        }
        self.clearest = Some(error);
        Ok(pause)
    }

    fn ends_call(&mut self, error: &KvError, node_count: usize) -> bool {
        self.hopeless_count += usize::from(error.grpc == Code::Unimplemented || error.code == ErrorCode::TooOld);
        !error.is_retriable()
            || (self.hopeless_count >= node_count && self.hopeless_count == self.failure_count as usize)
    }

    fn ends_watcher(&mut self, failure: &Failure, now: Instant) -> bool {
        // A call that has waited so long was accepted at first.
        if failure.waited.is_some_and(|waited| waited >= self.timeout) {
            self.refused_since = None;
        }
        // Envoy answers so while it has no route, and the nodes behind it have shown that they can watch.
        if self.persistence == Persistence::Forever && failure.error.grpc == Code::Unimplemented {
            return false;
        }
        // Nodes and clients learn of a new token at different times, and an upgrade reaches one node after another.
        if matches!(failure.error.grpc, Code::Unauthenticated | Code::Unimplemented) {
            let since = *self.refused_since.get_or_insert(now);
            return now.saturating_duration_since(since) >= self.timeout;
        }
        if failure.waited.is_some() {
            self.refused_since = None;
        }
        !failure.error.is_retriable()
    }
}

#[cfg(test)]
mod tests {
    use super::{Code, Duration, ErrorCode, Failure, Instant, KvError, Persistence, Retries};
    use crate::client::watch::without_watches;
    use crate::v1;

    const TIMEOUT: Duration = Duration::from_secs(5);

    fn refused(code: ErrorCode) -> Failure {
        let error = KvError::from(v1::Error { code: code.into(), ..v1::Error::default() });
        Failure { error, waited: Some(Duration::ZERO), ended_after: Some(Duration::ZERO) }
    }

    fn too_old() -> Failure {
        Failure { error: without_watches("n0"), waited: Some(Duration::ZERO), ended_after: None }
    }

    fn down() -> Failure {
        let error = KvError::no_answer(Code::Unavailable, "connection refused", false);
        Failure { error, waited: None, ended_after: None }
    }

    fn after(seconds: u64, failure: Failure) -> Failure {
        let time = Some(Duration::from_secs(seconds));
        Failure { waited: time, ended_after: time, ..failure }
    }

    /// The second and the code of the failure that ends a poll of two nodes, if one does.
    fn end(persistence: Persistence, failures: impl IntoIterator<Item = (u64, Failure)>) -> Option<(u64, Code)> {
        let began = Instant::now();
        let mut retries = Retries::new(persistence, TIMEOUT, began);
        failures.into_iter().find_map(|(second, failure)| {
            let error = retries.after_failure(failure, 2, began + Duration::from_secs(second)).err()?;
            Some((second, error.grpc))
        })
    }

    #[test]
    fn only_the_first_state_must_come_within_the_timeout() {
        let outage = || (0..1_000).map(|second| (second, down()));
        assert_eq!(end(Persistence::Start, outage()), Some((5, Code::Unavailable)));
        assert_eq!(end(Persistence::Forever, outage()), None);
        let denied = refused(ErrorCode::PermissionDenied);
        assert_eq!(end(Persistence::Forever, [(0, denied)]), Some((0, Code::PermissionDenied)));
    }

    #[test]
    fn a_refused_token_and_old_nodes_end_a_watcher_only_when_they_have_lasted() {
        let token = || refused(ErrorCode::Unauthenticated);
        let lasting = [(20, token()), (22, down()), (24, token()), (25, token())];
        assert_eq!(end(Persistence::Forever, lasting), Some((25, Code::Unauthenticated)));
        let passing = [(20, token()), (40, refused(ErrorCode::ShuttingDown)), (41, token()), (45, too_old())];
        assert_eq!(end(Persistence::Forever, passing), None);
        let old = [(0, too_old()), (1, too_old()), (5, down())];
        assert_eq!(end(Persistence::Start, old), Some((5, Code::Unimplemented)));
    }

    #[test]
    fn a_watcher_that_has_had_a_reply_outlasts_a_proxy_without_a_route() {
        assert_eq!(end(Persistence::Forever, (0..1_000).map(|second| (second, too_old()))), None);
    }

    #[test]
    fn refusals_with_a_long_wait_between_them_have_not_lasted() {
        let token = || refused(ErrorCode::Unauthenticated);
        let revoked_later = [(0, token()), (20, after(20, token())), (24, token()), (25, token())];
        assert_eq!(end(Persistence::Forever, revoked_later), Some((25, Code::Unauthenticated)));
    }

    #[test]
    fn a_single_poll_ends_when_every_node_lacks_the_call() {
        assert_eq!(end(Persistence::Call, [(0, too_old()), (1, too_old())]), Some((1, Code::Unimplemented)));
        assert_eq!(end(Persistence::Call, [(0, too_old()), (1, down()), (2, too_old())]), None);
    }

    #[test]
    fn only_a_long_call_that_breaks_counts_as_cut() {
        assert_eq!(after(15, down()).cut_after(), Some(Duration::from_secs(15)));
        assert_eq!(after(2, down()).cut_after(), None);
        assert_eq!(after(15, refused(ErrorCode::ShuttingDown)).cut_after(), None);
    }

    #[test]
    fn after_a_cut_a_watcher_waits_half_that_time_at_whichever_node_takes_the_call() {
        let (now, wanted) = (Instant::now(), Duration::from_secs(30));
        for (persistence, expected) in [(Persistence::Forever, [30, 8, 8, 3]), (Persistence::Call, [30; 4])] {
            let mut retries = Retries::new(persistence, TIMEOUT, now);
            let waits = [down(), after(16, down()), down(), after(6, down())].map(|failure| {
                assert!(retries.after_failure(failure, 2, now).is_ok());
                retries.wait(wanted).as_secs()
            });
            assert_eq!(waits, expected);
        }
    }

    #[test]
    fn the_first_state_has_the_whole_timeout_and_half_of_it_on_a_silent_connection() {
        let now = Instant::now();
        let retries = Retries::new(Persistence::Start, TIMEOUT, now);
        assert_eq!((retries.time(now), retries.patience(now)), (TIMEOUT, TIMEOUT / 2));
    }

    #[test]
    fn the_wait_does_not_count_towards_the_timeout() {
        let stopped = Failure { waited: Some(Duration::from_secs(20)), ..refused(ErrorCode::ShuttingDown) };
        assert_eq!(end(Persistence::Call, [(20, stopped), (24, down()), (25, down())]), Some((25, Code::Unavailable)));
    }
}
