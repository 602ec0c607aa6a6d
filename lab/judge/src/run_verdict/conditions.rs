//! How a run asked, according to its history.

use serde::Serialize;

use super::promises::Quorums;
use crate::history::{Intent, Op, Record, Status};

/// What all requests of a run have in common.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Conditions {
    /// How reads were made: `eventual` or `monotonic`.
    pub read_mode: String,
    /// Replicas of a key; the largest number in the history.
    pub n: Option<u32>,
    /// Replicas that a read waited for; the smallest number in the history.
    pub r: Option<u32>,
    /// Replicas that had an acknowledged write on disk; the smallest number in the history.
    pub w: Option<u32>,
    /// Answers of sloppy quorums, in which other nodes stood in for owners.
    pub sloppy_answers: u64,
    /// Retried writes. One of them may be applied again after a delete that had seen it.
    pub retried_writes: u64,
    /// Requests for which the history lacks N, R or W.
    pub untold: u64,
}

impl Conditions {
    /// Includes the request in `line`, and notes its quorum.
    pub(super) fn add(&mut self, line: u64, record: &Record, quorums: &mut Quorums) {
        if record.sent_ns.is_none() || record.status == Status::Fail {
            return;
        }
        let is_sloppy = record.degraded == Some(true);
        self.sloppy_answers += u64::from(is_sloppy);
        let is_read = matches!(record.op, Op::Get | Op::RmwGet);
        let (quorum, asked) = if is_read { (&mut self.r, record.r) } else { (&mut self.w, record.w) };
        *quorum = quorum.iter().copied().chain(asked).min();
        quorums.note(line, !is_read, asked, is_sloppy);
        if record.op == Op::Remove {
            quorums.note_remove(record.r);
        }
        if record.ctx_in.as_ref().is_some_and(|context| context.intent == Intent::OverwriteAll) {
            quorums.note_overwrite(record.r);
        }
        self.retried_writes += u64::from(!is_read && record.attempts > 1);
        self.n = self.n.max(record.n);
        self.untold += u64::from(record.n.is_none() || asked.is_none());
    }
}
