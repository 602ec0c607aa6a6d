//! What clients are told of the winner of a key, in a cluster with a leader.

use super::request::{Task, What};
use super::version;
use crate::base::id::{ClusterId, Key};
use crate::data::causality::State;
use crate::data::map::{self, whole};
use crate::data::redis;
use crate::data::winner::live;
use crate::serve::maps;
use crate::shared::effect::{Achieved, Intent, Reply};

/// The answer to a read, which shows what lives at `wall_ms`.
pub(super) fn shown(key: &Key, state: &State, wall_ms: u64, cluster: ClusterId, achieved: Achieved) -> Reply {
    if key.is_map() {
        return Reply::Map { entries: map::led_entries(state, wall_ms), achieved, was_applied: false, by: None };
    }
    if key.is_redis() {
        return Reply::Redis { outcome: redis::Outcome::Read(redis::read(state, true, wall_ms)), achieved, by: None };
    }
    let siblings = live(state, wall_ms);
    Reply::Get { context: version::token_of(&siblings, cluster, key), siblings, achieved, by: None }
}

/// The answer to a write. The token of a put names that put, also if its value was replaced before a retry, because the
/// client has not seen the newer one. A retried update gets the present counts.
pub(super) fn written(task: &Task, state: &State, was_applied: bool, cluster: ClusterId, achieved: Achieved) -> Reply {
    if let What::Put(put, _) = &task.what
        && put.intent == Intent::Update
    {
        // Nothing in the map had expired when the leader decided.
        let entries = maps::update_of(put).map(|update| map::counts(&whole::inner(state), 0, &update));
        return Reply::Map { entries: entries.unwrap_or_default(), achieved, was_applied, by: None };
    }
    if task.key.is_redis() {
        return Reply::Redis { outcome: redis::Outcome::AppliedBefore, achieved, by: None };
    }
    let value = task.what.value();
    let (context, siblings) = (version::to_token(value, cluster, &task.key), u32::from(value.is_some()));
    Reply::Put { context, siblings, achieved, was_applied, by: None }
}
