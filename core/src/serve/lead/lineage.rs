//! Which puts the newest write of a key has covered. A retry of one of them must be recognised, although its
//! value is gone.
//!
//! The leader sends this list with each write. If the write stays unfinished, few members have the list. So it
//! travels with the state from then on: by repair, and to the next leader, which gives it to a majority.
//!
//! Invariant: whoever holds a write remembers what it has covered, for as long as notes last (`applied`).

use super::version::Expected;
use crate::base::id::Key;
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::data::applied::AppliedPut;
use crate::data::causality::State;
use crate::data::winner::winner;
use crate::node::Node;
use crate::serve::replica::Local;
use crate::shared::effect::{Intent, Put};

impl Node {
    /// Whether a put that is not marked as a retry may have been applied all the same. If another boot or leader did
    /// that, only a majority knows. A put that expects the present value was not, because values never return.
    pub(super) fn may_follow_its_retry(&self, put: &Put, expected: Expected, state: &State) -> bool {
        let is_shown = winner(state).is_some_and(|(_, payload)| payload.request == put.request);
        if is_shown || self.minting.recent.contains(put.request) || self.covered.may_have(&put.key, put.request) {
            return true;
        }
        let term = self.shared.leader().map_or(0, |leader| leader.term);
        let are_notes_left = self.lead.term_since.until(self.shared.now()) < self.shared.settings.retry_memory_ms;
        !matches!((put.intent, expected), (Intent::WithContext, Expected::Value(Some(_))))
            && are_notes_left
            && state.writers().any(|(writer, _)| !self.minting.is_of(writer, term))
            && !planted(Bug::LeaderTrustsItsNotes)
    }

    /// Whether no attempt of a refused put was applied, or ever will be. That is certain if the put expects a
    /// value that is remembered as replaced. That value never returns, and if this put had replaced it, the
    /// put would be remembered too. A key that was missing, however, may be missing again when a late attempt
    /// arrives.
    pub(super) fn is_outdated(
        &self,
        store: &dyn Store,
        put: &Put,
        expected: Expected,
        local: &Local,
    ) -> Result<bool, StoreError> {
        let (Intent::WithContext, Expected::Value(Some(value))) = (put.intent, expected) else { return Ok(false) };
        let is_voted = self.shared.leader().is_some_and(|leader| !leader.is_unsafe);
        Ok(is_voted && self.covered.find_in(store, &put.key, &local.record.state, value)?.is_some())
    }

    /// Remembers what the members have told of covered puts, together with the states that they have shown.
    /// Returns all of it, for the next write.
    pub(super) fn adopt_covered(
        &mut self,
        store: &mut dyn Store,
        key: &Key,
        local: &Local,
        mut covered: Vec<AppliedPut>,
    ) -> Result<Vec<AppliedPut>, StoreError> {
        covered.extend(self.covered.newest_of(store, key)?);
        covered.sort_unstable();
        covered.dedup_by_key(|put| put.request);
        covered.retain(|put| local.record.state.knows(put.dot));
        self.covered.keep_newest(store, key, &covered);
        Ok(covered)
    }
}
