//! What the wall clocks of the other members have shown, so that one wrong clock deletes nothing.
//! Not here: asking for them (`cluster/survey`).

use super::Shared;
use crate::base::id::Key;
use crate::base::planted::{Bug, planted};
use crate::base::time::Time;

/// A clock that differs less from the others counts as right. Their answers may have taken as long.
const TOLERANCE_MS: u64 = 5_000;

/// A member has shown `wall_ms` in an answer that arrived `at` this time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClockReading {
    pub(crate) wall_ms: u64,
    pub(crate) at: Time,
}

impl Shared {
    /// This node's wall clock, or the median of all if that is far from it. Of two clocks, the slower one counts.
    pub(crate) fn agreed_wall_ms(&self) -> u64 {
        let (own, others) = (self.wall_ms(), self.clocks.values());
        let mut all: Vec<u64> =
            others.map(|it| it.wall_ms.saturating_add(it.at.until(self.now()))).chain([own]).collect();
        all.sort_unstable();
        let median = all.get((all.len() - 1) / 2).copied().filter(|_| !planted(Bug::BirthByOwnClock));
        median.filter(|median| median.abs_diff(own) > TOLERANCE_MS).unwrap_or(own)
    }

    /// The latest time that this node and a majority of the owners of `key` have seen pass.
    pub(crate) fn passed_for_owners_ms(&self, key: &Key) -> u64 {
        let own = self.wall_ms();
        let shown = |owner| match owner == self.me() || planted(Bug::ReclaimsByOneClock) {
            true => own,
            false => self.clocks.get(&owner).map_or(0, |reading| reading.wall_ms),
        };
        let mut all: Vec<u64> = self.primaries(self.partition_of(key)).into_iter().map(shown).collect();
        all.sort_unstable();
        all.iter().rev().nth(self.settings.cluster.replication_factor as usize / 2).map_or(0, |ms| own.min(*ms))
    }
}
