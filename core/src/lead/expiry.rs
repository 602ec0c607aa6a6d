//! Values that expire under a leader.
//!
//! Invariant: a majority has a tombstone over an expired value before a strict answer says that it is gone.
//! Otherwise the slower clock of the next leader would show it again.

use super::{Task, What, winner};
use crate::causality::{Payload, State};
use crate::effect::Origin;
use crate::id::{Key, RequestId};
use crate::node::Node;
use crate::store::{Store, StoreError};

/// What a read shows of a state: the winner, if it lives at `wall_ms`.
pub(crate) fn live(state: &State, wall_ms: u64) -> Vec<Payload> {
    winner(state).map(|(_, payload)| payload.clone()).filter(|payload| payload.lives(wall_ms)).into_iter().collect()
}

impl Node {
    /// The tombstone that must cover the winner of `state`, if that has expired.
    pub(crate) fn tombstone_for(&self, state: &State) -> Option<Payload> {
        let (_, expired) = winner(state).filter(|(_, payload)| payload.is_expired(self.wall_ms()))?;
        Some(Payload { request: RequestId(!expired.request.0), value: None, expires_ms: None })
    }

    /// If this node leads, it reads a key whose value has expired, and so writes the tombstone.
    pub(crate) fn bury(&mut self, store: &mut dyn Store, key: Key) -> Result<(), StoreError> {
        if !self.leads() || self.is_stopping || self.is_overloaded() {
            return Ok(());
        }
        self.lead(store, Task::new(Origin::Own, key, What::Get, self.deadline(self.now(), 0)))
    }
}
