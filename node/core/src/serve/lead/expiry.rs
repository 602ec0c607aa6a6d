//! Values that expire under a leader.
//!
//! Invariant: a majority has a tombstone over an expired value before a strict answer says that it is gone.
//! Otherwise the slower clock of the next leader would show it again.

use super::{Lead, Task, What};
use crate::base::id::Key;
use crate::base::store::StoreError;
use crate::data::causality::{Kind, Payload, State};
use crate::data::map::whole;
use crate::data::winner::winner;
use crate::serve::replica::Replica;
use crate::shared::Shared;
use crate::shared::effect::{Failure, Origin};

impl Lead {
    /// If this node leads, it reads a key whose value has expired, and so writes the tombstone.
    pub(crate) fn expire(&mut self, replica: &mut Replica, key: Key) -> Result<(), StoreError> {
        if !self.leads(replica.shared) || replica.shared.is_stopping {
            return Ok(());
        }
        self.take_task(
            replica,
            Task::new(Origin::Own, key, What::Get, replica.shared.deadline(replica.shared.now(), 0)),
        )
    }
}

/// The tombstone that must cover the winner of `state`, if that has expired. For a map, it is what remains.
pub(crate) fn tombstone_for(shared: &Shared, state: &State) -> Option<Payload> {
    let (_, expired) = winner(state).filter(|(_, payload)| payload.is_expired(shared.wall_ms()))?;
    let request = expired.request.inverted();
    let remains = whole::after_expiry(expired, request, shared.wall_ms());
    Some(remains.unwrap_or(Payload { request, value: None, expires_ms: None, kind: Kind::Plain }))
}

/// Refuses a request if the log has no space for what the leader must write before it answers: the changes in `fold`,
/// and the tombstone of an expired winner or the winner of an earlier term once more.
pub(super) fn check_write_back(replica: &Replica, task: &Task, local: &State, fold: &State) -> Result<(), Failure> {
    if !replica.admission.log.is_limited() {
        return Ok(());
    }
    let (term, mut merged) = (replica.shared.leader().map_or(0, |leader| leader.term), local.clone());
    let has_changes = merged.merge(fold);
    let is_earlier = winner(&merged).is_some_and(|(dot, _)| !replica.minting.is_of(dot.actor, term));
    let writes = [has_changes, is_earlier, tombstone_for(replica.shared, &merged).is_some()]
        .into_iter()
        .filter(|is| *is)
        .count();
    let checked = if writes > 0 { replica.admission.log.admit(&task.key, writes * merged.size()) } else { Ok(()) };
    let is_retry = matches!(&task.what, What::Put(put, _) if put.is_retry);
    checked.map_err(|failure| if is_retry { failure.with_unknown_outcome() } else { failure })
}
