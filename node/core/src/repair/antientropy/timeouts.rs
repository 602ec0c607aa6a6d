//! How long a round may take. If an answer comes after its round has expired, the link is slow, and the next round
//! of that partition and peer gets more time.
//!
//! Silence alone changes nothing, because a peer has many reasons not to answer, and few rounds can be open.

use std::collections::BTreeMap;

use super::Exchange;
use crate::base::flow::STRETCH_MAX;
use crate::base::id::{Incarnation, PartitionId};
use crate::base::time::Time;

/// How many expired rounds are remembered.
const EXPIRED_MAX: usize = 256;

type Pair = (PartitionId, Incarnation);

#[derive(Debug, Default)]
pub(super) struct Timeouts {
    /// The time for a round on a fast link.
    least_ms: u64,
    /// The pairs that need more.
    slow: BTreeMap<Pair, u64>,
    expired: BTreeMap<u64, Exchange>,
}

impl Timeouts {
    pub(super) fn new(least_ms: u64) -> Timeouts {
        Timeouts { least_ms, ..Timeouts::default() }
    }

    /// Whether an open round has time left. If not, it is remembered as expired.
    pub(super) fn waits_for(&mut self, round: u64, exchange: Exchange, now: Time) -> bool {
        let timeout_ms = self.slow.get(&(exchange.partition, exchange.peer)).copied().unwrap_or(self.least_ms);
        let has_time = exchange.since.until(now) < timeout_ms;
        if !has_time {
            self.expired.insert(round, exchange);
        }
        if self.expired.len() > EXPIRED_MAX {
            self.expired.pop_first();
        }
        has_time
    }

    /// Learns from an answer. `open`: its round, unless that has ended. `is_last`: no further answer follows.
    /// Returns the pair if its round has expired and should be repeated.
    pub(super) fn on_answer(&mut self, round: u64, open: Option<Exchange>, is_last: bool, now: Time) -> Option<Pair> {
        let Exchange { partition, peer, since } = open.or_else(|| self.expired.remove(&round))?;
        let before_ms = self.slow.remove(&(partition, peer)).filter(|_| !is_last).unwrap_or(0);
        let needed_ms = since.until(now).saturating_mul(3).max(before_ms);
        if needed_ms > self.least_ms {
            self.slow.insert((partition, peer), needed_ms.min(self.least_ms.saturating_mul(STRETCH_MAX)));
        }
        open.is_none().then_some((partition, peer))
    }
}
