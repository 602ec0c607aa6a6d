//! Which puts the newest write of a key has covered. A retry of one of them must be recognised, although its
//! value is gone.
//!
//! The leader sends this list with each write. If the write stays unfinished, few members have the list. So it
//! travels with the state from then on: by repair, and to the next leader, which gives it to a majority.
//!
//! Invariant: whoever holds a write remembers what it has covered, for as long as dedup records last (`applied`).

use super::Lead;
use super::version::Expected;
use crate::base::id::Key;
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::data::applied::{AppliedPut, Covered};
use crate::data::causality::State;
use crate::data::winner::winner;
use crate::serve::replica::{Local, Replica};
use crate::shared::Shared;
use crate::shared::effect::{Intent, Put};

impl Lead {
    /// Whether a put that is not marked as a retry may have been applied all the same. If another boot or leader did
    /// that, only a majority knows. A put that expects the present value was not, because values never return.
    pub(super) fn may_follow_its_retry(&self, replica: &Replica, put: &Put, expected: Expected, state: &State) -> bool {
        let is_shown = winner(state).is_some_and(|(_, payload)| payload.request == put.request);
        if is_shown || replica.minting.recent.contains(put.request) || replica.covered.may_have(&put.key, put.request) {
            return true;
        }
        let term = replica.shared.leader().map_or(0, |leader| leader.term);
        let are_dedup_records_left =
            self.term_since.until(replica.shared.now()) < replica.shared.settings.dedup_retention_ms;
        !matches!((put.write.intent(), expected), (Some(Intent::WithContext), Expected::Value(Some(_))))
            && are_dedup_records_left
            && state.writers().any(|(writer, _)| !replica.minting.is_of(writer, term))
            && !planted(Bug::LeaderTrustsItsDedupRecords)
    }
}

/// Whether no attempt of a refused put was applied, or ever will be. That is certain if the put expects a
/// value that is remembered as replaced. That value never returns, and if this put had replaced it, the
/// put would be remembered too. A key that was missing, however, may be missing again when a late attempt
/// arrives.
pub(super) fn is_outdated(
    store: &dyn Store,
    shared: &Shared,
    covered: &Covered,
    put: &Put,
    expected: Expected,
    local: &Local,
) -> Result<bool, StoreError> {
    let (Some(Intent::WithContext), Expected::Value(Some(value))) = (put.write.intent(), expected) else {
        return Ok(false);
    };
    let is_voted = shared.leader().is_some_and(|leader| !leader.is_unsafe);
    Ok(is_voted && covered.find_in(store, &put.key, &local.record.state, value)?.is_some())
}

/// Remembers what the members have told of covered puts, together with the states that they have shown.
/// Returns all of it, for the next write.
pub(super) fn adopt_covered(
    store: &mut dyn Store,
    covered: &mut Covered,
    key: &Key,
    local: &Local,
    mut puts: Vec<AppliedPut>,
) -> Result<Vec<AppliedPut>, StoreError> {
    puts.extend(covered.newest_of(store, key)?);
    puts.sort_unstable();
    puts.dedup_by_key(|put| put.request);
    puts.retain(|put| local.record.state.knows(put.dot));
    covered.keep_newest(store, key, &puts);
    Ok(puts)
}
