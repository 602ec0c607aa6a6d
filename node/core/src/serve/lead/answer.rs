//! What clients are told of the winner of a key, in a cluster with a leader.

use super::request::{Task, What};
use super::version;
use crate::base::id::{ClusterId, Key};
use crate::data::causality::State;
use crate::data::winner::live;
use crate::serve::kinds;
use crate::shared::Shared;
use crate::shared::effect::{Achieved, Reply};

/// The answer to a read, which shows what lives at `wall_ms`.
pub(super) fn shown(key: &Key, state: &State, wall_ms: u64, cluster: ClusterId, achieved: Achieved) -> Reply {
    if let Some(reply) = kinds::reply_to_get(key, state, true, wall_ms) {
        return reply.with_achieved(achieved);
    }
    let siblings = live(state, wall_ms);
    Reply::Get { context: version::token_of(&siblings, cluster, key), siblings, achieved, by: None }
}

/// The answer to a write. The token of a put names that put, also if its value was replaced before a retry, because the
/// client has not seen the newer one.
pub(super) fn written(shared: &Shared, task: &Task, state: &State, was_applied: bool, achieved: Achieved) -> Reply {
    if let What::Put(put, _) = &task.what
        && let Some(reply) = kinds::reply_to_put(shared, put, state, was_applied)
    {
        return reply.with_achieved(achieved);
    }
    let value = task.what.value();
    let (context, siblings) = (version::to_token(value, shared.cluster_id(), &task.key), u32::from(value.is_some()));
    Reply::Put { context, siblings, achieved, was_applied, by: None }
}
