//! A map under a leader. It is one value, whose bytes are the state of a map with a single writer. So the leader
//! replicates it and recognises retries as with any value, and needs no provisional increments. An
//! empty map is a tombstone.
//!
//! The value expires with its first item. The leader then writes it again without that item, as it
//! writes a tombstone over an expired value.

use bytes::Bytes;

use super::is_expiry;
use super::{Author, Entry, Refusal, Update, entries, expiry, part_of, payload};
use crate::base::config::Limits;
use crate::base::id::{Incarnation, RequestId};
use crate::data::causality::{Actor, Epoch, Item, Part, Payload, State};
use crate::data::winner::winner;

/// The only writer inside such a map.
pub(crate) const LEADER: Actor = Actor { incarnation: Incarnation(0), epoch: Epoch { boot: 0, number: 0 } };

/// What a read shows of a map in a cluster with a leader.
pub fn led_entries(state: &State, wall_ms: u64) -> Vec<Entry> {
    entries(&inner(state), wall_ms)
}

/// The map that the winner of `state` holds.
pub(crate) fn inner(state: &State) -> State {
    winner(state).map(|(_, payload)| unwrap(payload)).unwrap_or_default()
}

/// The size of that map without its receipt, which even the remove of an absent name may add.
pub(crate) fn content_bytes(state: &State) -> usize {
    let mut map = inner(state);
    map.retain(|_, payload| part_of(payload) != Some(Part::Receipt));
    map.size()
}

/// What replaces the winner of `state` for this update.
pub(crate) fn updated(state: &State, update: &Update, author: Author, limits: &Limits) -> Result<Payload, Refusal> {
    let applied = super::apply(&inner(state), update, Author { is_retry: false, ..author }, limits)?;
    Ok(wrap(applied.state, author.request, author.update_hash, author.wall_ms))
}

/// What replaces `expired`, if that holds a map. Nothing remains of a Redis key.
pub(crate) fn after_expiry(expired: &Payload, request: RequestId, wall_ms: u64) -> Option<Payload> {
    let map = Some(unwrap(expired)).filter(|map| !map.dots().any(|(_, payload)| is_expiry(payload)));
    Some(wrap(map.unwrap_or_default(), request, expired.item()?.update_hash, wall_ms))
}

fn unwrap(payload: &Payload) -> State {
    let bytes = payload.value.clone().filter(|_| part_of(payload) == Some(Part::Whole));
    bytes.and_then(|bytes| State::decode(bytes).ok()).unwrap_or_default()
}

fn wrap(mut map: State, request: RequestId, update_hash: u64, wall_ms: u64) -> Payload {
    map.retain(|_, payload| payload.lives(wall_ms));
    let first_end_ms = map.dots().map(|(_, payload)| payload.lives_until()).min();
    enclose(first_end_ms.map(|_| (Bytes::new(), &map)), request, update_hash, first_end_ms.and_then(expiry))
}

/// The one value that holds a state under a name, or a tombstone without them.
pub(crate) fn enclose(
    held: Option<(Bytes, &State)>,
    request: RequestId,
    update_hash: u64,
    expires_ms: Option<u64>,
) -> Payload {
    let part = if held.is_some() { Part::Whole } else { Part::Receipt };
    let (name, value) = held.map(|(name, state)| (name, state.encode())).unwrap_or_default();
    payload(request, Item { name, update_hash, part }, value, expires_ms)
}
