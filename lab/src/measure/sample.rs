//! The outcome of each operation of a history in a compact form. All metrics except those of the
//! judges are computed from it.
//! A read-modify-write is one operation, from the start of its read to the end of its write. Times
//! are nanoseconds since the run began.
//! Invariant: every operation appears exactly once, whatever its outcome. `due_ns` is when it was
//! due, or in a closed loop when it was sent.

use std::collections::HashMap;

use driftkv_judge::history::Status;
use driftkv_judge::history::{Op, Record};
use driftkv_load::plan::Action;

use super::leaders;

/// How an operation ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Ending {
    /// It was answered and done.
    Ok,
    /// A node refused it at once, or reported that it had too few replicas.
    FastReject,
    /// There was no answer in time.
    Timeout,
    /// There was no connection, or it was lost.
    Connection,
    /// It was due, but never sent.
    NotSent,
}

/// One operation.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub(super) kind: Action,
    pub(super) ending: Ending,
    pub(super) status: Status,
    /// A node refused it at once, before it did anything, so it has no meaningful latency. This is
    /// false after a retry, because then the client had to wait.
    pub(super) is_refused: bool,
    /// Whether the quorum was sloppy, if the answer says so.
    pub(super) is_degraded: Option<bool>,
    /// The index of its target.
    pub(super) target: u16,
    pub(super) due_ns: u64,
    pub(super) sent_ns: Option<u64>,
    pub(super) end_ns: u64,
}

impl Sample {
    /// The time from when it was due to its end.
    pub(super) fn response_ns(&self) -> u64 {
        self.end_ns.saturating_sub(self.due_ns)
    }

    /// The time from when it was sent to its end. `None` if it was never sent.
    pub(super) fn service_ns(&self) -> Option<u64> {
        Some(self.end_ns.saturating_sub(self.sent_ns?))
    }

    pub(super) fn is_ok(&self) -> bool {
        self.ending == Ending::Ok
    }
}

/// The operations of a run.
#[derive(Debug, Default)]
pub(super) struct Samples {
    pub(super) all: Vec<Sample>,
    /// The targets of the requests, as the history names them.
    pub(super) targets: Vec<String>,
    /// For each answered read: when it ended, and how many values it returned.
    pub(super) brought: Vec<(u64, u16)>,
    /// Whether the run was an open loop, in which operations have a time at which they are due.
    pub(super) is_open: bool,
    /// When the last operation ended.
    pub(super) end_ns: u64,
    /// How old the answers of followers may be, as they say, in milliseconds.
    pub(super) ages_ms: Vec<u64>,
    /// When leaders answered, by term.
    pub(super) terms: leaders::Terms,
    /// The reads of read-modify-writes whose write has not appeared yet.
    half: HashMap<u64, Sample>,
}

impl Samples {
    pub(super) fn add(&mut self, record: &Record) {
        let sample = self.sample(record);
        self.is_open |= record.intended_ns.is_some();
        self.end_ns = self.end_ns.max(record.recv_ns);
        self.ages_ms.extend(record.age_ms);
        if let Some(term) = record.term {
            leaders::note(&mut self.terms, term, record.recv_ns);
        }
        let is_read = matches!(record.op, Op::Get | Op::RmwGet);
        if is_read && sample.is_ok() && record.entries.is_none() {
            let count = u16::try_from(record.returned.len()).unwrap_or(u16::MAX);
            self.brought.push((record.recv_ns, count));
        }
        match record.op {
            Op::RmwGet if sample.is_ok() => {
                self.half.insert(record.seq, sample);
            }
            Op::RmwPut => {
                let first = self.half.remove(&record.seq).unwrap_or(sample);
                self.all.push(Sample { due_ns: first.due_ns, sent_ns: first.sent_ns, ..sample });
            }
            _ => self.all.push(sample),
        }
    }

    fn sample(&mut self, record: &Record) -> Sample {
        let kind = match record.op {
            Op::Get => Action::Get,
            Op::Put => Action::Put,
            Op::Delete => Action::Delete,
            Op::RmwGet | Op::RmwPut => Action::Rmw,
            Op::Count => Action::Count,
            Op::Add => Action::Add,
            Op::Remove => Action::Remove,
        };
        let error = record.error.as_deref().unwrap_or_default();
        Sample {
            kind,
            ending: ending(record, error),
            status: record.status,
            is_refused: record.status == Status::Fail && REFUSALS.contains(&error) && record.attempts <= 1,
            is_degraded: record.degraded,
            target: self.target(&record.target),
            due_ns: record.intended_ns.or(record.sent_ns).unwrap_or(record.recv_ns),
            sent_ns: record.sent_ns,
            end_ns: record.recv_ns,
        }
    }

    fn target(&mut self, name: &str) -> u16 {
        let place = self.targets.iter().position(|target| target == name).unwrap_or_else(|| {
            self.targets.push(name.to_owned());
            self.targets.len() - 1
        });
        u16::try_from(place).unwrap_or(u16::MAX)
    }
}

/// Errors with which a node says that it did not begin the operation, as
/// `lab/load/src/client/failure.rs` classifies them.
const REFUSALS: [&str; 11] = [
    "overloaded",
    "invalid_argument",
    "too_large",
    "bad_context",
    "too_many_siblings",
    "already_exists",
    "not_ready",
    "not_responsible",
    "shutting_down",
    "conflict",
    "too_old",
];

fn ending(record: &Record, error: &str) -> Ending {
    match error {
        _ if record.status == Status::Ok => Ending::Ok,
        "not_sent" => Ending::NotSent,
        "timeout" | "deadline_exceeded" => Ending::Timeout,
        "quorum_not_reached" => Ending::FastReject,
        _ if REFUSALS.contains(&error) => Ending::FastReject,
        _ => Ending::Connection,
    }
}
