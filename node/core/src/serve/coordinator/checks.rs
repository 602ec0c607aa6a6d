//! Refuses the keys and puts that are not valid, before they cost a disk access.

use crate::base::config::{Limits, TTL_MS_MAX};
use crate::base::feature::Feature;
use crate::base::id::Key;
use crate::data::causality::Context;
use crate::data::minting::{COUNTER_MAX, Minting};
use crate::serve::kinds;
use crate::shared::Shared;
use crate::shared::effect::{Failure, Intent, Put};

/// Refuses a key that is empty or too long.
pub fn check_key(limits: Limits, key: &Key) -> Result<(), Failure> {
    if key.key().is_empty() {
        return Err(Failure::InvalidArgument("the key is empty; it needs at least one byte".to_owned()));
    }
    let bytes_max = u64::from(limits.key_bytes_max);
    for (what, part) in [("the key", key.key()), ("the bucket", &key.bucket_name())] {
        if part.len() as u64 > bytes_max {
            return Err(Failure::TooLarge { what: what.to_owned(), bytes: part.len() as u64, bytes_max });
        }
    }
    Ok(())
}

/// Fills in the defaults of `put`, and returns its context.
pub(super) fn check_put(shared: &Shared, minting: &Minting, put: &mut Put) -> Result<Context, Failure> {
    check_key(shared.settings.cluster.limits, &put.key)?;
    kinds::check_put(shared, put)?;
    if put.write.is_repair() {
        put.w = shared.quorum_of("w", put.w, shared.settings.cluster.write_quorum)?;
        return Ok(Context::default());
    }
    check_cache(shared, put)?;
    // A member of an earlier release could not read the forward.
    if !put.user.is_empty() && shared.member_without(Feature::UserQuotas).is_some() {
        put.user.clear();
    }
    put.ttl_ms = Some(ttl_of(shared, put)?);
    put.r = shared.quorum_of("r", put.r, shared.settings.cluster.read_quorum)?;
    put.w = shared.quorum_of("w", put.w, shared.settings.cluster.write_quorum)?;
    if shared.leader().is_some() {
        if matches!(put.write.intent(), Some(Intent::AddSibling | Intent::Import)) {
            let why = "intent: with a leader, a key has one value, and no other can stand beside it; put with a context, or overwrite";
            return Err(Failure::InvalidArgument(why.to_owned()));
        }
        // The tokens of leaders are of another kind (`lead`).
        return Ok(Context::default());
    }
    let context = shared.read_token(&put.key, |cluster| Context::from_token(put.write.context(), cluster, &put.key));
    let context = context.map_err(|e| Failure::BadContext(e.0.to_owned()))?;
    check_context(shared, minting, &context).map_err(|why| Failure::BadContext(why.to_owned()))?;
    Ok(context)
}

/// Refuses what a cache could never evict.
fn check_cache(shared: &Shared, put: &Put) -> Result<(), Failure> {
    match shared.layout.as_ref().and_then(|layout| layout.cache_of(&put.key)) {
        Some((bucket, cache)) if cache.target.is_set() && !put.key.is_redis() && put.write.bytes_added().is_some() => {
            let why =
                format!("the bucket {bucket} evicts, so it takes only Redis keys; use another one for values and maps");
            Err(Failure::InvalidArgument(why))
        }
        _ => Ok(()),
    }
}

/// The time to live of a put, with the default of its bucket or the cluster in place of none.
fn ttl_of(shared: &Shared, put: &Put) -> Result<u64, Failure> {
    let settings = &shared.settings;
    let of_bucket = || settings.buckets.get(&put.key.bucket_name())?.default_ttl_ms;
    let ttl_ms = put.ttl_ms.or_else(of_bucket).unwrap_or(settings.default_ttl_ms);
    if ttl_ms == 0 || put.write.is_delete() {
        return Ok(0);
    }
    if ttl_ms > TTL_MS_MAX {
        return Err(Failure::InvalidArgument(format!(
            "ttl_ms: it is {ttl_ms}; allowed is at most {TTL_MS_MAX}, a hundred years"
        )));
    }
    match shared.member_without(Feature::Expiry) {
        None => Ok(ttl_ms),
        // A default that comes with an upgrade must not stop all puts until the last node has it.
        Some(_) if put.ttl_ms.is_none() => Ok(0),
        Some(old) => Err(Failure::InvalidArgument(format!(
            "ttl_ms: {old} runs a release whose values cannot expire; upgrade all nodes first"
        ))),
    }
}

/// Refuses a context that covers writes which were never made. Anybody can compute the checksum
/// of a token, and such a context would hide the writes that are made next. How many writers it
/// may name depends on what replicas know, so the coordinator checks that later. A writer need not be a
/// member: it may have left, or have joined in a version that this node has not heard of.
pub(super) fn check_context(shared: &Shared, minting: &Minting, context: &Context) -> Result<(), &'static str> {
    for (actor, top) in &context.0 {
        if actor.incarnation == shared.me() && minting.is_coming(actor.epoch) {
            return Err("it covers writes of this node that were never made");
        }
        if *top > COUNTER_MAX {
            return Err("it covers more writes than can have been made");
        }
    }
    Ok(())
}
