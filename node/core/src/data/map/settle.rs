//! Cancels the provisional increments whose amount counts elsewhere. That needs no new dot, so any node
//! may do it at any time, and repair spreads the result. See `docs/design.md`, Retried increments.
//!
//! Invariant: a provisional increment goes only from a state that knows the first attempt, or that has
//! an equal one with a lower dot.

use std::collections::BTreeSet;

use super::{actor_count_of, items};
use crate::base::id::RequestId;
use crate::base::planted::{Bug, planted};
use crate::data::causality::{Dot, Item, Part, Payload, State};

/// The ids of the first attempts that would cancel a provisional increment of `state`.
pub(crate) fn awaited_attempts(state: &State) -> BTreeSet<RequestId> {
    provisionals(state).map(|(_, payload, _)| first_attempt(payload)).collect()
}

/// Covers the provisional increments that are resolved, and returns them. `noted`: first attempts that
/// `state` has covered.
pub(crate) fn settle(state: &mut State, noted: &[RequestId]) -> Vec<(Dot, Payload)> {
    let (cancelled, mut gone) = (cancelled(state, noted), Vec::new());
    if !cancelled.is_empty() {
        state.retain(|dot, payload| {
            gone.extend(cancelled.contains(&dot).then(|| (dot, payload.clone())));
            !cancelled.contains(&dot)
        });
    }
    gone
}

/// The provisional increments that [`settle`] would cover.
pub(super) fn cancelled(state: &State, noted: &[RequestId]) -> BTreeSet<Dot> {
    let mut open = awaited_attempts(state);
    if open.is_empty() {
        return BTreeSet::new();
    }
    let proofs =
        state.dots().filter(|(_, payload)| !planted(Bug::RetryKeepsRequestId) || actor_count_of(payload).is_some());
    let noted = noted.iter().filter(|_| !planted(Bug::DedupRecordsCancelNothing));
    for request in proofs.map(|(_, payload)| &payload.request).chain(noted) {
        open.remove(request);
    }
    let mut kept = BTreeSet::new();
    let resolved = provisionals(state).filter(|(_, payload, item)| {
        let is_twin = !kept.insert((payload.request, &item.name)) && !planted(Bug::TwinProvisionalsStay);
        is_twin || !open.contains(&first_attempt(payload))
    });
    resolved.map(|(dot, _, _)| dot).collect()
}

fn provisionals(state: &State) -> impl Iterator<Item = (Dot, &Payload, &Item)> {
    items(state).filter(|(_, _, item)| matches!(item.part, Part::Provisional { .. }))
}

fn first_attempt(provisional: &Payload) -> RequestId {
    if planted(Bug::RetryKeepsRequestId) { provisional.request } else { provisional.request.inverted() }
}
