//! The put of a state that has come from another region. A reader merges it into its record, and replicates the result.
//!
//! It is repair, so it passes quotas and the limits of siblings and names. Only a full disk or index refuses it, and
//! never one that only removes.
//! Invariant: a fallback never gets the foreign state alone. It could then hold an old part of a counter that another
//! region has combined, and a remove there would take increments that it never saw.

use bytes::Bytes;

use super::copies::reply_to;
use super::large::Sent;
use super::save::save;
use super::{PutStart, unsent};
use crate::base::planted::{Bug, planted};
use crate::base::store::StoreError;
use crate::data::causality::{Patch, State};
use crate::data::map::ProvisionalClock;
use crate::data::needs::feature_needed;
use crate::serve::coordinator::Role;
use crate::serve::coordinator::checks::check_context;
use crate::serve::replica::{Cause, Patched, Replica, load, load_pages};
use crate::shared::effect::{Failure, Put, Reply, Write};
use crate::shared::message::Purpose;

/// What the other owners get.
pub(super) enum Merged {
    /// The merged state, with its encoding.
    Whole(State, Bytes),
    /// A probe of it, with the reply.
    Paged(Box<(Sent, Reply)>),
}

/// Stores the foreign state in `start`, or applies its full patch.
pub(super) fn merge(replica: &mut Replica, start: &PutStart) -> Result<Result<Merged, Failure>, StoreError> {
    let put = &start.put;
    let (Write::Merge { state: encoded, from }, Role::Primary) = (&put.write, start.role) else {
        return Ok(Err(unsent(put)));
    };
    let (incoming, patch) = match checked(replica, encoded.clone()) {
        Ok(decoded) => decoded,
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
    replica.cause = Cause::Region { from: *from, hash: Patch::hash_behind(encoded) };
    if let Some(patch) = patch {
        return merge_patch(replica, put, &patch);
    }
    let Ok(local) = replica.load_for(&put.key, &incoming)? else { return Ok(Err(unsent(put).blaming_damage(true))) };
    let saved = save(replica, start, local, &incoming, ProvisionalClock::default())?;
    let merged = saved.and_then(|saved| saved.copy.ok_or_else(|| unsent(put)));
    let (state, encoded) = match merged {
        Ok(_) if planted(Bug::ForeignStateAsHint) => (incoming, encoded.clone()),
        Ok(merged) => merged,
        Err(failure) => return Ok(Err(failure)),
    };
    Ok(Ok(Merged::Whole(state, encoded)))
}

/// A sender whose patch is refused sends its whole state next.
fn merge_patch(replica: &mut Replica, put: &Put, patch: &Patch) -> Result<Result<Merged, Failure>, StoreError> {
    if !matches!(replica.apply_patch(&put.key, patch)?, Patched::Applied) {
        return Ok(Err(unsent(put)));
    }
    if let Ok(Some(pages)) = load_pages(replica.store, replica.shared, &put.key)? {
        let reply = reply_to(replica.shared, put, &State::default(), true);
        return Ok(Ok(Merged::Paged(Box::new((Sent::probe(&pages), reply)))));
    }
    let state = load(replica.store, &put.key)?.ok().map(|local| local.record.state).filter(|it| !it.is_empty());
    Ok(state
        .map(|state| (state.encode(), state))
        .map(|(bytes, state)| Merged::Whole(state, bytes))
        .ok_or_else(|| unsent(put)))
}

/// The state in these bytes. Of a patch, that has its top counters and its new items.
fn checked(replica: &Replica, encoded: Bytes) -> Result<(State, Option<Patch>), &'static str> {
    let patch = Patch::is_one(&encoded).then(|| Patch::decode(encoded.clone())).transpose().map_err(|it| it.0)?;
    let mut state =
        patch.as_ref().map_or_else(|| State::decode(encoded), |it| Ok(it.news.clone())).map_err(|it| it.0)?;
    check_context(replica.shared, replica.minting, &state.context())?;
    if state.is_empty() {
        return Err("it is empty");
    }
    patch.iter().for_each(|_| state.mark_large());
    Ok((state, patch))
}

/// Why the other owners should keep `state`. If it is just what another region has sent, they do not send it back.
pub(super) fn purpose(put: &Put, state: &Bytes) -> Purpose {
    match &put.write {
        Write::Merge { state: sent, from } if Patch::hash_behind(sent) == Patch::hash_behind(state) => {
            Purpose::Merge(*from)
        }
        _ => Purpose::Put,
    }
}
