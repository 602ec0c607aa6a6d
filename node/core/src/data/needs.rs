//! Which stored states an earlier release would destroy. The first such state keeps older members out of the cluster,
//! and older regions out of its bucket (`shared/features`).
//!
//! Invariant: what the requests of the last release write needs nothing, so an upgrade alone leaves the way back open.

use crate::base::feature::Feature;
use crate::base::id::Key;
use crate::data::causality::{Payload, State};
use crate::data::redis;

/// The newest feature that a node must have to hold this state. Every write of a record asks this.
pub(crate) fn feature_needed(key: &Key, state: &State) -> Option<Feature> {
    let of_items = || state.dots().take_while(|_| key.is_redis()).find_map(|(_, payload)| feature_for(key, payload));
    state.is_large().then_some(Feature::LargeKeys).or_else(of_items)
}

/// The same for one of its payloads.
pub(crate) fn feature_for(key: &Key, payload: &Payload) -> Option<Feature> {
    redis::feature_needed(payload.item().filter(|_| key.is_redis())?)
}
