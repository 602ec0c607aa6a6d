//! Values that expire under a leader.
//!
//! Invariant: a majority has a tombstone over an expired value before a strict answer says that it is gone.
//! Otherwise the slower clock of the next leader would show it again.

use super::{Task, What};
use crate::base::id::Key;
use crate::base::store::{Store, StoreError};
use crate::data::causality::{Kind, Payload, State};
use crate::data::map::whole;
use crate::data::winner::winner;
use crate::node::Node;
use crate::shared::effect::Origin;

impl Node {
    /// The tombstone that must cover the winner of `state`, if that has expired. For a map, it is what remains.
    pub(crate) fn tombstone_for(&self, state: &State) -> Option<Payload> {
        let (_, expired) = winner(state).filter(|(_, payload)| payload.is_expired(self.shared.wall_ms()))?;
        let request = expired.request.inverted();
        let remains = whole::buried(expired, request, self.shared.wall_ms());
        Some(remains.unwrap_or(Payload { request, value: None, expires_ms: None, kind: Kind::Plain }))
    }

    /// If this node leads, it reads a key whose value has expired, and so writes the tombstone.
    pub(crate) fn bury(&mut self, store: &mut dyn Store, key: Key) -> Result<(), StoreError> {
        if !self.leads() || self.is_stopping || self.is_overloaded() {
            return Ok(());
        }
        self.lead(store, Task::new(Origin::Own, key, What::Get, self.shared.deadline(self.shared.now(), 0)))
    }
}
