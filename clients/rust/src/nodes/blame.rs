//! Whether a failed attempt is held against its node, which all calls of the client then avoid.
//!
//! Invariant: the short deadline of one caller never makes a healthy node count as failed.

use std::time::Duration;

use crate::v1::ErrorCode;
use crate::{Code, KvError};

const FAIR_TIME_MAX: Duration = Duration::from_secs(1);

/// Who is at fault for a failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Blame {
    Nobody,
    Node,
    /// The node may only have had too little time.
    Unclear,
}

impl Blame {
    /// Judges an attempt that had `time`, and has failed after `elapsed`.
    pub(super) fn of(error: &KvError, time: Duration, elapsed: Duration, fair_time: Duration) -> Self {
        if !speaks_against_the_node(error) {
            return Self::Nobody;
        }
        // A failure that comes early is not for lack of time.
        if time >= fair_time || elapsed < time / 2 { Self::Node } else { Self::Unclear }
    }
}

/// The time that a node deserves from a client with this timeout.
pub(super) fn fair_time(timeout: Duration) -> Duration {
    // A first attempt gets half of what is left, which is a little less than half of the timeout.
    (timeout / 2).min(FAIR_TIME_MAX) * 19 / 20
}

/// An owner that is overloaded or full has to take the next requests anyway, and an old one has the other calls.
pub(super) fn speaks_against_the_node(error: &KvError) -> bool {
    error.is_retriable()
        && error.grpc != Code::Unimplemented
        && !matches!(error.code, ErrorCode::Overloaded | ErrorCode::DiskFull | ErrorCode::TooOld)
}

#[cfg(test)]
mod tests {
    use super::{Blame, Code, Duration, ErrorCode, KvError, fair_time};
    use crate::v1;

    fn blame(error: &KvError, time_ms: u64, elapsed_ms: u64, timeout_ms: u64) -> Blame {
        let ms = Duration::from_millis;
        Blame::of(error, ms(time_ms), ms(elapsed_ms), fair_time(ms(timeout_ms)))
    }

    fn refusal(code: ErrorCode) -> KvError {
        KvError::from(v1::Error { code: code.into(), ..v1::Error::default() })
    }

    #[test]
    fn a_node_that_runs_out_of_time_has_failed_only_if_that_time_was_fair() {
        for error in [KvError::silence("n0", Duration::ZERO, false), refusal(ErrorCode::DeadlineExceeded)] {
            assert_eq!(blame(&error, 500, 500, 5_000), Blame::Unclear);
            assert_eq!(blame(&error, 1_000, 1_000, 60_000), Blame::Node);
            assert_eq!(blame(&error, 499, 499, 1_000), Blame::Node);
        }
    }

    #[test]
    fn a_quick_failure_counts_whatever_the_deadline_but_a_busy_or_old_node_is_not_avoided() {
        assert_eq!(blame(&refusal(ErrorCode::ShuttingDown), 50, 1, 5_000), Blame::Node);
        assert_eq!(blame(&refusal(ErrorCode::Overloaded), 2_500, 1, 5_000), Blame::Nobody);
        let old = KvError { grpc: Code::Unimplemented, ..refusal(ErrorCode::NotReady) };
        assert_eq!(blame(&old, 2_500, 1, 5_000), Blame::Nobody);
    }
}
