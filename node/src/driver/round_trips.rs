//! Measures how long other nodes take to answer the questions that serve a client's request.
//! Invariant: the memory is bounded. A question that gets no answer is forgotten when its link is
//! lost, or when too many newer ones wait.
//! Not here: deadlines and the choice of another replica, which core decides.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use driftkv_core::id::Incarnation;
use driftkv_core::message::{Message, Purpose};

/// How many questions are remembered. This is several for each operation that may be in flight.
const ROUND_TRIPS_MAX: usize = 65_536;

/// The questions without an answer, by operation and node. Operations are numbered in order, so the
/// first entry is the oldest.
#[derive(Debug, Default)]
pub(super) struct RoundTrips(BTreeMap<(u64, Incarnation), RoundTrip>);

#[derive(Debug)]
struct RoundTrip {
    since: Instant,
    is_fresh_put: bool,
}

/// An answer that has arrived.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Answered {
    /// The time since the question left the engine.
    pub(super) took: Duration,
    /// Whether the answer says that an owner has a fresh put on its disk.
    pub(super) is_fresh_put: bool,
}

impl RoundTrips {
    /// Takes note that `message` leaves for `to`.
    pub(super) fn sent(&mut self, to: Incarnation, message: &Message, now: Instant) {
        let (op, is_fresh_put) = match message {
            Message::Fetch(fetch) => (fetch.op, false),
            Message::Forward { op, .. } | Message::FetchBatch { op, .. } => (*op, false),
            Message::Replicate(replicate) if replicate.purpose == Purpose::Put => {
                (replicate.op, replicate.hint_for.is_none())
            }
            Message::Replicate(replicate) if replicate.purpose == Purpose::Repair => (replicate.op, false),
            _ => return,
        };
        if op != 0 {
            self.0.insert((op, to), RoundTrip { since: now, is_fresh_put });
            if self.0.len() > ROUND_TRIPS_MAX {
                self.0.pop_first();
            }
        }
    }

    /// Matches a message from `from` with its question. Returns `None` if it answers no question
    /// that waits, or if it refuses one.
    pub(super) fn answered(&mut self, from: Incarnation, message: &Message, now: Instant) -> Option<Answered> {
        let (op, is_refusal) = match message {
            Message::ReplicateAck { op, .. }
            | Message::ForwardReply { op, .. }
            | Message::FetchBatchReply { op, .. } => (*op, false),
            Message::FetchReply(reply) => (reply.op, false),
            Message::ReplicateRefused { op, .. } | Message::FetchRefused { op, .. } => (*op, true),
            _ => return None,
        };
        let RoundTrip { since, is_fresh_put } = self.0.remove(&(op, from))?;
        let took = now.saturating_duration_since(since);
        (!is_refusal).then_some(Answered { took, is_fresh_put })
    }

    /// Forgets the questions to `peer`, because the link to it is gone.
    pub(super) fn lost(&mut self, peer: Incarnation) {
        self.0.retain(|(_, to), _| *to != peer);
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use driftkv_core::id::Incarnation;
    use driftkv_core::message::{Message, Refusal};

    use super::{Answered, ROUND_TRIPS_MAX, RoundTrips};

    const A: Incarnation = Incarnation(1);
    const B: Incarnation = Incarnation(2);

    fn forward(op: u64) -> Message {
        Message::Forward { op, put: bytes::Bytes::new(), remaining_ms: 1, receiver: 0, digest: None }
    }

    fn reply(op: u64) -> Message {
        Message::ForwardReply { op, outcome: bytes::Bytes::new(), at: Default::default() }
    }

    #[test]
    fn an_answer_is_timed_once_and_from_the_node_that_was_asked() {
        let (mut round_trips, begin) = (RoundTrips::default(), Instant::now());
        let later = begin + Duration::from_millis(30);
        round_trips.sent(A, &forward(7), begin);
        assert_eq!(round_trips.answered(B, &reply(7), later), None);
        let answered = Answered { took: Duration::from_millis(30), is_fresh_put: false };
        assert_eq!(round_trips.answered(A, &reply(7), later), Some(answered));
        assert_eq!(round_trips.answered(A, &reply(7), later), None);
    }

    #[test]
    fn refusals_and_lost_links_are_forgotten_and_no_more_are_kept_than_allowed() {
        let (mut round_trips, now) = (RoundTrips::default(), Instant::now());
        round_trips.sent(A, &forward(1), now);
        let refusal = Message::FetchRefused { op: 1, reason: Refusal::Expired };
        assert_eq!((round_trips.answered(A, &refusal, now), round_trips.0.len()), (None, 0));
        round_trips.sent(A, &forward(2), now);
        round_trips.sent(B, &forward(2), now);
        round_trips.lost(A);
        assert_eq!(round_trips.0.len(), 1);
        for op in 3..ROUND_TRIPS_MAX as u64 + 10 {
            round_trips.sent(B, &forward(op), now);
        }
        assert_eq!(round_trips.0.len(), ROUND_TRIPS_MAX);
        assert_eq!(round_trips.answered(B, &reply(2), now), None, "the oldest was forgotten");
    }
}
