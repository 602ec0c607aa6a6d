//! Decides whether a put must read once more before it replaces what it has found.
//!
//! While an attempt reads, its retry may succeed elsewhere, and a later write may follow. The answers can then show
//! that write and nothing of the retry. A read that begins after this node has learnt of the write does find the retry.
//! Invariant: a put reads at most three times, so that the puts of a busy key end.

use crate::base::planted::{Bug, planted};
use crate::base::time::Time;
use crate::data::causality::{Context, State};
use crate::serve::kinds;
use crate::shared::Shared;
use crate::shared::effect::Put;

/// The reads of one put.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reads {
    /// What this node knew of the key when the last read began.
    known: Context,
    began: Time,
    repeats: u32,
}

impl Reads {
    /// A read begins, while this node has seen `local`.
    pub(crate) fn begin(&mut self, now: Time, local: &Context) {
        self.known.join(local);
        self.began = now;
    }

    /// Returns whether the read must be repeated, because `put` would replace something in `found` that is new since
    /// the read began. On a busy key every read finds something new, so only a slow second read leads to a third.
    pub(super) fn repeat(&mut self, shared: &Shared, put: &Put, found: [&State; 2]) -> bool {
        let is_slow = self.began.until(shared.now()) >= shared.settings.replica_timeout_ms;
        let may_repeat = self.repeats == 0 || (self.repeats == 1 && is_slow);
        let unseen = found.into_iter().flat_map(State::dots).filter(|(dot, _)| !self.known.covers(*dot));
        if !may_repeat
            || !kinds::replaces_any(&put.write, unseen.map(|(_, payload)| payload))
            || planted(Bug::NewValuesReplacedUnread)
        {
            return false;
        }
        found.into_iter().for_each(|state| self.known.join(&state.context()));
        self.repeats += 1;
        true
    }
}
