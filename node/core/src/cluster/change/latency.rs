//! How long the members take to answer the proposals of this node. Behind slow links or disks, rounds with fixed times
//! would begin anew before their answers arrive, and rivals would outvote each other for ever.

use std::collections::VecDeque;

use crate::base::time::Time;
use crate::placement::chain::Ballot;

/// How long the members may at least take to answer in each of the two phases of a round.
const PHASE_MS: u64 = 500;
/// How long a proposer that was outvoted waits at least before it tries again, and how much longer at most if answers
/// are fast. Two that wait equally long could outvote each other for ever.
const PAUSE_MS: (u64, u64) = (50, 450);
/// A later answer counts as one that took this long, because it is from a member that has hung.
const ANSWER_MS_MAX: u64 = 3_000;
/// So many phases are remembered.
const PHASES_MAX: usize = 8;

/// The answers to the proposals for one version.
#[derive(Debug, Default)]
pub(super) struct Latency {
    /// The newest last. Each has its ballot, the operation of this node's own answer, and its beginning.
    phases: VecDeque<(Ballot, u64, Time)>,
    slowest_ms: u64,
}

impl Latency {
    pub(super) fn begin_phase(&mut self, ballot: Ballot, own_op: u64, now: Time) {
        if self.phases.len() == PHASES_MAX {
            self.phases.pop_front();
        }
        self.phases.push_back((ballot, own_op, now));
    }

    /// A member has answered under `ballot`, whose round may be over.
    pub(super) fn on_answer(&mut self, ballot: Ballot, now: Time) {
        self.measure(|(known, ..)| *known == ballot, now);
    }

    /// The commit of `op` is on disk.
    pub(super) fn on_synced(&mut self, op: u64, now: Time) {
        self.measure(|(_, own_op, _)| *own_op == op, now);
    }

    fn measure(&mut self, is_it: impl Fn(&&(Ballot, u64, Time)) -> bool, now: Time) {
        let took_ms = self.phases.iter().rfind(is_it).map_or(0, |(.., began)| began.until(now));
        self.slowest_ms = self.slowest_ms.max(took_ms.min(ANSWER_MS_MAX));
    }

    /// When the newest phase is given up.
    pub(super) fn phase_end(&self) -> Time {
        self.phases.back().map_or(Time(0), |(.., began)| began.plus(PHASE_MS.max(2 * self.slowest_ms)))
    }

    /// How much longer than usual a change may need.
    pub(super) fn grace_ms(&self) -> u64 {
        8 * self.slowest_ms
    }

    /// How long to wait after being outvoted. That leaves the rival the time for both phases of its round.
    pub(super) fn pause_ms(&self, random: u64) -> u64 {
        PAUSE_MS.0.max(2 * self.slowest_ms) + random % PAUSE_MS.1.max(self.slowest_ms)
    }
}
