//! Hands each step of a request to its kind of data: a `value`, a `map` or a `redis` key.
//!
//! A kind checks a write, computes its new state, states its cost, and makes the reply. Invariant: it stores nothing,
//! and judges neither quotas nor space. `coordinator/put/save` does that, and under a leader `lead/task/write`.
//! Not here: the rules of maps and of Redis commands (`data`).

mod map;
mod redis;
mod value;

use bytes::Bytes;

use super::admission::Basis;
use super::cost::{Cost, SpaceFor};
use super::replica::Replica;
use crate::base::data_kind::DataKind;
use crate::base::id::Key;
use crate::base::planted::{Bug, planted};
use crate::data::causality::{Actor, Context, Pages, Payload, State};
use crate::data::map::ProvisionalClock;
use crate::data::record::Record;
use crate::shared::Shared;
use crate::shared::effect::{Achieved, Event, Failure, Put, Reply, Write};
use crate::shared::paged::Index;

/// A put at the moment at which its coordinator writes it.
#[derive(Clone, Copy)]
pub(super) struct Attempt<'a> {
    pub(super) put: &'a Put,
    pub(super) is_fallback: bool,
    /// The wall clock before its read.
    pub(super) began_ms: u64,
    pub(super) provisional_clock: ProvisionalClock,
}

/// The result of a write that is not saved yet. `T` is a [`Change`], or the one value that a leader writes.
pub(super) struct Computed<T> {
    /// `None` if the key stays as it is.
    pub(super) change: Option<T>,
    /// What it takes beyond the cost of its request.
    pub(super) cost: Cost,
    /// The reply, unless it follows from the saved state.
    pub(super) reply: Option<Reply>,
}

/// How a record changes in a cluster without a leader.
pub(super) enum Change {
    /// It gets one new write, which replaces all that `cover` covers.
    Value { cover: Context, payload: Payload },
    /// It gets this state, whose new items are by `actor`. The events are reported when it is saved.
    Items { state: State, actor: Actor, events: Vec<Event> },
}

/// The slice of a large state before and after a write, and the events to report when that is saved.
pub(super) struct Slices {
    pub(super) before: State,
    pub(super) after: State,
    /// Whether the write also covers all that lies outside.
    pub(super) covers_rest: bool,
    pub(super) events: Vec<Event>,
}

impl<T> Computed<T> {
    /// A result without a cost or a reply of its own.
    pub(super) fn of(change: Option<T>) -> Computed<T> {
        Computed { change, cost: Cost::default(), reply: None }
    }
}

/// Refuses to read a key whose kind a member does not know.
pub(super) fn check_get(shared: &Shared, key: &Key) -> Result<(), Failure> {
    match key.kind() {
        DataKind::Redis => redis::check_members(shared),
        DataKind::Value | DataKind::Map => Ok(()),
    }
}

/// Refuses a write that no state would take, and adapts it to members of earlier releases.
pub(super) fn check_put(shared: &Shared, put: &mut Put) -> Result<(), Failure> {
    let why = match (put.key.kind(), &mut put.write) {
        (DataKind::Value, Write::Value(write)) => return value::check(shared, write),
        (DataKind::Map, Write::Update(update)) => return map::check(shared, update),
        (DataKind::Redis, Write::Transaction(transaction)) => return redis::check(shared, &put.key, transaction),
        (_, Write::Merge { .. }) => return Ok(()),
        (DataKind::Map, Write::Value(_)) if planted(Bug::ContextCoversItems) => return Ok(()),
        // The context of a value could cover increments.
        (DataKind::Map, _) | (_, Write::Update(_)) => "intent: maps take only updates, and values take none",
        (DataKind::Redis, _) | (_, Write::Transaction(_)) => {
            "intent: only Redis keys take transactions, and nothing else"
        }
    };
    Err(Failure::InvalidArgument(why.to_owned()))
}

/// Whether `write` would replace one of the writes that its read has `found`, which may have followed its own retry.
pub(super) fn replaces_any<'a>(write: &Write, found: impl Iterator<Item = &'a Payload>) -> bool {
    let mut found = found.peekable();
    match write {
        _ if !write.replaces_what_it_finds() || found.peek().is_none() => false,
        Write::Value(_) => true,
        Write::Update(update) => map::replaces_any(update, found),
        // These have no retries.
        Write::Transaction(_) | Write::Merge { .. } => false,
    }
}

/// What `put` is known to cost before it is computed. A transaction may turn out to write nothing.
pub(super) fn cost_of_request(replica: &Replica, put: &Put, basis: Basis) -> Cost {
    match &put.write {
        Write::Value(_) => value::cost(replica, put, basis),
        Write::Update(_) => Cost::of_space(SpaceFor::Write),
        Write::Transaction(_) => Cost::of_space(SpaceFor::Read),
        Write::Merge { .. } => Cost::of_space(SpaceFor::Repair),
    }
}

/// Computes a write on a coordinator's `record`, whose state is the one that `basis` holds.
pub(super) fn compute(
    replica: &mut Replica,
    attempt: Attempt,
    record: &Record,
    basis: Basis,
) -> Result<Computed<Change>, Failure> {
    match &attempt.put.write {
        Write::Value(write) => value::compute(replica.shared, attempt, write, basis).map(Some).map(Computed::of),
        Write::Update(update) => map::compute(replica, attempt, update, record),
        Write::Transaction(transaction) => redis::compute(replica, attempt.put, transaction, record),
        // The foreign state takes the place of a read, so the record has it already.
        Write::Merge { .. } => Ok(Computed::of(None)),
    }
}

/// Computes a write by `actor` on a key that lies in pages. Returns `None` if it needs the whole state.
pub(super) fn compute_on_slice(
    replica: &mut Replica,
    attempt: Attempt,
    (pages, index): (&Pages, &mut Index),
    actor: Actor,
) -> Result<Option<Computed<Slices>>, Failure> {
    match (&attempt.put.write, index) {
        (Write::Update(update), Index::Map(index)) => {
            map::compute_on_slice(replica, attempt, update, (pages, index), actor)
        }
        (Write::Transaction(transaction), Index::Redis(index)) => {
            redis::compute_on_slice(replica, attempt.put, transaction, (pages, index), actor)
        }
        _ => Ok(None),
    }
}

/// Computes what a leader writes over the winner of `held`.
pub(super) fn compute_at_leader(replica: &mut Replica, put: &Put, held: &State) -> Result<Computed<Payload>, Failure> {
    match &put.write {
        Write::Value(write) => Ok(Computed::of(Some(value::payload(replica.shared, put, write)))),
        Write::Update(update) => map::compute_at_leader(replica, put, update, held),
        Write::Transaction(transaction) => redis::compute_at_leader(replica, put, transaction, held),
        Write::Merge { .. } => Err(Failure::InvalidArgument("a cluster with a leader has no regions".to_owned())),
    }
}

/// Whether the `state` that `put` has just left may go to other nodes before it is synced here.
pub(super) fn may_send_unsynced(put: &Put, state: &State) -> bool {
    match put.key.kind() {
        DataKind::Value => true,
        DataKind::Map => map::may_send_unsynced(state),
        // A transaction that has changed nothing sends only earlier writes.
        DataKind::Redis => state.dots().any(|(_, payload)| payload.request == put.request),
    }
}

/// The reply to `put` once `state` has it. Returns `None` for a value, whose context token depends on the mode.
pub(super) fn reply_to_put(shared: &Shared, put: &Put, state: &State, was_applied: bool) -> Option<Reply> {
    match &put.write {
        Write::Value(_) => None,
        Write::Update(update) => Some(map::reply_to_update(shared, update, state, was_applied)),
        Write::Transaction(_) => Some(redis::reply_to_retry()),
        Write::Merge { .. } => Some(Reply::Put {
            context: Bytes::new(),
            siblings: 0,
            achieved: Achieved::default(),
            was_applied,
            by: None,
        }),
    }
}

/// The reply to a get that finds `state` at `wall_ms`. It is `None` for a value, too.
pub(super) fn reply_to_get(key: &Key, state: &State, is_leader_mode: bool, wall_ms: u64) -> Option<Reply> {
    match key.kind() {
        DataKind::Value => None,
        DataKind::Map => Some(map::reply_to_get(state, is_leader_mode, wall_ms)),
        DataKind::Redis => Some(redis::reply_to_get(state, is_leader_mode, wall_ms)),
    }
}

/// Corrects the reply of a leader of an older release, which takes a map for a key without a value. No map exists then.
pub(super) fn correct_forwarded_reply(key: &Key, reply: Reply) -> Reply {
    match reply {
        Reply::Get { achieved, by, .. } if key.is_map() => {
            Reply::Map { entries: Vec::new(), achieved, was_applied: false, by }
        }
        reply => reply,
    }
}
