//! What a client is told of the fold of its read.

use bytes::Bytes;

use crate::base::id::Key;
use crate::base::planted::{Bug, planted};
use crate::data::causality::State;
use crate::data::redis::{Outcome, without_evicted};
use crate::serve::kinds;
use crate::shared::Shared;
use crate::shared::effect::{Achieved, Reply};

pub(super) fn shown(shared: &mut Shared, key: &Key, fold: &State, achieved: Achieved) -> Reply {
    let wall_ms = shared.wall_ms_for(key);
    if let Some(reply) = kinds::reply_to_get(key, &without_evicted(fold, shared.horizon_of(key)), false, wall_ms) {
        if let (Reply::Redis { outcome: Outcome::Read(read), .. }, Some(cache)) = (&reply, shared.cache_activity(key)) {
            cache.hits += u64::from(read.value.is_some());
            cache.misses += u64::from(read.value.is_none());
        }
        return reply.with_achieved(achieved);
    }
    let mut siblings = fold.live(wall_ms);
    let hides = || shared.settings.buckets.get(key.bucket()).is_some_and(|b| b.conflicts != Default::default());
    if planted(Bug::ReadGoesBySetting) && !hides() {
        siblings = fold.dots().map(|(_, payload)| payload.clone()).filter(|p| p.lives(wall_ms)).collect();
    }
    let context = fold.context();
    let context = if context.0.is_empty() { Bytes::new() } else { context.to_token(shared.cluster_id(), key) };
    Reply::Get { siblings, context, achieved, by: None }
}
