//! The put of a state that has come from another region. A reader merges it into its record, and replicates the result.
//!
//! It is repair, so it passes quotas and the limits of siblings and names. Only a full disk or index refuses it, and
//! never one that only removes.
//! Invariant: a fallback never gets the foreign state alone. It could then hold an old part of a counter that another
//! region has combined, and a remove there would take increments that it never saw.

use bytes::Bytes;

use super::save::save;
use super::{PutStart, unsent};
use crate::base::planted::{Bug, planted};
use crate::base::store::StoreError;
use crate::data::causality::State;
use crate::data::map::ProvisionalClock;
use crate::data::needs::feature_needed;
use crate::data::record::state_hash;
use crate::serve::coordinator::Role;
use crate::serve::coordinator::checks::check_context;
use crate::serve::replica::{Cause, Replica};
use crate::shared::effect::{Failure, Put, Write};
use crate::shared::message::Purpose;

/// Stores the foreign state in `start`, and returns the state to replicate with its encoding.
pub(super) fn merge(replica: &mut Replica, start: &PutStart) -> Result<Result<(State, Bytes), Failure>, StoreError> {
    let put = &start.put;
    let (Write::Merge { state: encoded, from }, Role::Primary) = (&put.write, start.role) else {
        return Ok(Err(unsent(put)));
    };
    let incoming = match checked(replica, encoded.clone()) {
        Ok(incoming) => incoming,
        Err(why) => return Ok(Err(Failure::InvalidArgument(format!("a state is refused: {why}")))),
    };
    // The sender may not have heard yet that a member of this region has gone back.
    let is_too_new = feature_needed(&put.key, &incoming).is_some_and(|it| it.level() > replica.shared.members_level());
    if is_too_new && !planted(Bug::NewerStateMerged) {
        return Ok(Err(Failure::InvalidArgument("a state needs a newer release on all its nodes".to_owned())));
    }
    if let Err(failure) = replica.shared.check_level(feature_needed(&put.key, &incoming))
        && !is_too_new
    {
        return Ok(Err(failure));
    }
    replica.cause = Cause::Region { from: *from, hash: state_hash(encoded) };
    let Ok(local) = replica.load_for(&put.key, &incoming)? else { return Ok(Err(unsent(put).blaming_damage(true))) };
    let saved = save(replica, start, local, &incoming, ProvisionalClock::default())?;
    let merged = saved.and_then(|saved| saved.copy.ok_or_else(|| unsent(put)));
    Ok(merged.map(|merged| if planted(Bug::ForeignStateAsHint) { (incoming, encoded.clone()) } else { merged }))
}

fn checked(replica: &Replica, encoded: Bytes) -> Result<State, &'static str> {
    let state = State::decode(encoded).map_err(|malformed| malformed.0)?;
    check_context(replica.shared, replica.minting, &state.context())?;
    if state.is_empty() { Err("it is empty") } else { Ok(state) }
}

/// Why the other owners should keep `state`. If it is just what another region has sent, they do not send it back.
pub(super) fn purpose(put: &Put, state: &Bytes) -> Purpose {
    match &put.write {
        Write::Merge { state: sent, from } if sent == state => Purpose::Merge(*from),
        _ => Purpose::Put,
    }
}
