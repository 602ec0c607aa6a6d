//! Reads a key whose values have expired here, and then has them covered on all its reachable replicas.
//!
//! Invariant: the read hears a majority of the owners and all that are reachable, so only a cut can hide a longer expiry.
//! Not here: which keys need this (`repair/reclaim`), and what is left of them (`serve/expired`).

use bytes::Bytes;

use super::{Read, Reader};
use crate::base::id::Key;
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::data::causality::State;
use crate::node::Node;
use crate::serve::expired;
use crate::serve::replica::replica;
use crate::shared::Shared;
use crate::shared::message::{Message, Purpose, Replicate};
use crate::shared::outbox::Release;

impl Node {
    pub(crate) fn start_reclaim(&mut self, store: &mut dyn Store, key: Key, expired_ms: u64) -> Result<(), StoreError> {
        let owners = self.shared.primaries(self.shared.partition_of(&key));
        let reachable = owners.into_iter().filter(|owner| self.shared.reaches_disk(*owner)).count() as u32;
        let needed =
            if planted(Bug::ReclaimsWithoutRead) { 1 } else { reachable.max(self.shared.majority_of_owners()) };
        let deadline = self.shared.deadline(self.shared.now(), 0);
        self.fetch(store, Read::new(Reader::Reclaim(expired_ms), key, needed, deadline))
    }

    pub(crate) fn reclaims_under_way(&self) -> usize {
        self.fetches.values().filter(|op| matches!(op.reader, Reader::Reclaim(_))).count()
    }

    pub(super) fn reclaim(
        &mut self,
        store: &mut dyn Store,
        key: &Key,
        fold: &State,
        expired_ms: u64,
    ) -> Result<(), StoreError> {
        let Some(state) = expired::cover(&mut replica!(self, store), key, fold, expired_ms)? else { return Ok(()) };
        send(&mut self.shared, key, &state.encode());
        self.hints.reclaim(store, &mut self.shared, &mut self.covered, key, &state)
    }
}

/// Sends the state to the other owners, and to the fallbacks that may hold hints. Anti-entropy makes up for a loss.
fn send(shared: &mut Shared, key: &Key, state: &Bytes) {
    let (partition, me) = (shared.partition_of(key), shared.me());
    let (mut nodes, absent): (Vec<_>, Vec<_>) = shared.named(partition).into_iter().partition(|it| shared.reaches(*it));
    nodes.extend(shared.fallbacks(partition).into_iter().filter(|it| shared.reaches(*it)).take(absent.len()));
    for node in nodes.into_iter().filter(|node| *node != me) {
        let (key, state, purpose) = (key.clone(), state.clone(), Purpose::Reclaim);
        let replicate =
            Replicate { op: 0, key, state, hint_for: None, remaining_ms: 0, purpose, applied: Bytes::new() };
        shared.outbox.send(Release::AfterSync, node, Message::Replicate(replicate));
    }
}
