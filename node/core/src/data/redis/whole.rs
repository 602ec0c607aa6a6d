//! A Redis key under a leader. Like a map, it is one value whose bytes are a state with a single writer. That value
//! expires with the key, and a missing key is a tombstone.

use bytes::Bytes;

use super::generation::Generation;
use super::{Snapshot, Type, View};
use crate::base::id::RequestId;
use crate::data::causality::{Item, Part, Payload, State};
use crate::data::map::whole::{enclose, inner};
use crate::data::map::{expiry, items};
use crate::data::winner::winner;

/// What a read at `wall_ms` shows of the winner of `state`.
pub(super) fn read(state: &State, wall_ms: u64) -> Snapshot {
    Snapshot { value: View::of(&inner(state), wall_ms).value, wall_ms, version: version(state, wall_ms) }
}

/// The id of the last write. The tombstone that an expired value is about to get counts already.
pub(crate) fn version(state: &State, wall_ms: u64) -> u128 {
    let id = |payload: &Payload| if payload.is_expired(wall_ms) { payload.request.inverted() } else { payload.request };
    winner(state).map_or(0, |(_, payload)| id(payload).0)
}

/// The payload that holds `key`.
pub(crate) fn wrap(key: &State, request: RequestId, update_hash: u64) -> Payload {
    let until_ms = View::lasts_until_ms(key);
    let kinds = items(key).filter(|(.., item)| matches!(item.part, Part::Field { .. }));
    let new_kind = kinds.filter_map(|(.., item)| Generation::of(&item.name)).find(|it| it.kind.feature().is_some());
    let name = Bytes::from(new_kind.map_or("", |generation| generation.kind.name()));
    enclose((until_ms > 0).then_some((name, key)), request, update_hash, expiry(until_ms))
}

/// The type that such a payload names. It names only those that release 0.4.0 lacks, so no write needs to decode it.
pub(super) fn type_named(item: &Item) -> Option<Type> {
    Type::ALL.into_iter().find(|kind| item.name == kind.name())
}
