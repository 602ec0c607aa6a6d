//! The write of a value or a tombstone: which writes it replaces, and which time it has if the last write wins.
//!
//! The sibling cap counts all write events of the key, tombstones too, because they are stored and sent as well. It
//! refuses only puts that cover none of them, and never an overwrite.

use super::{Attempt, Change};
use crate::base::feature::Feature;
use crate::base::planted::{Bug, planted};
use crate::data::causality::{Context, Kind, Payload, State};
use crate::serve::admission::Basis;
use crate::serve::cost::{Cost, SpaceFor};
use crate::serve::quotas::Growth;
use crate::serve::replica::Replica;
use crate::shared::Shared;
use crate::shared::effect::{Failure, Intent, Put, ValueWrite};

/// Refuses a value that is too large, and leaves out what a member of an earlier release could not read.
pub(super) fn check(shared: &Shared, write: &mut ValueWrite) -> Result<(), Failure> {
    let bytes = write.value.as_ref().map_or(0, |value| value.len() as u64);
    let bytes_max = u64::from(shared.settings.cluster.limits.value_bytes_max);
    if bytes > bytes_max {
        return Err(Failure::TooLarge { what: "the value".to_owned(), bytes, bytes_max });
    }
    // A setting that comes with an upgrade must not stop all puts until the last node has it.
    if write.is_timed && shared.member_without(Feature::LastWriteWins).is_some() {
        write.is_timed = false;
        write.intent = if write.intent == Intent::CreateOnly { Intent::CreateOnly } else { Intent::OverwriteAll };
    }
    if write.intent == Intent::Import && shared.member_without(Feature::Imports).is_some() {
        write.intent = Intent::AddSibling;
    }
    Ok(())
}

/// The whole cost, which the request alone says.
pub(super) fn cost(replica: &Replica, put: &Put, basis: Basis) -> Cost {
    let growth = replica.quotas.measure(put, || Growth::of_value(replica.shared, put, basis));
    Cost { growth, space: Some(SpaceFor::Write) }
}

pub(super) fn compute(shared: &Shared, attempt: Attempt, write: &ValueWrite, basis: Basis) -> Result<Change, Failure> {
    let (cover, mut payload) = (cover(shared, write, basis)?, payload(shared, attempt.put, write));
    if write.is_timed {
        let replaced = basis.seen.dots().chain(basis.held.dots()).filter(|(dot, _)| cover.covers(*dot));
        payload.kind = Kind::Timed(shared.hybrid_clock(attempt.began_ms).after(replaced.map(|(_, payload)| payload)));
    }
    Ok(Change::Value { cover, payload })
}

/// What a checked put writes if it is minted now.
pub(super) fn payload(shared: &Shared, put: &Put, write: &ValueWrite) -> Payload {
    let expires_ms = put.expires_ms(shared.wall_ms());
    Payload { request: put.request, value: write.value.clone(), expires_ms, kind: Kind::Plain }
}

/// The writes that `write` replaces.
fn cover(shared: &Shared, write: &ValueWrite, Basis { context, held, seen }: Basis) -> Result<Context, Failure> {
    let wall_ms = shared.wall_ms();
    let live = || held.live_count(wall_ms).max(seen.live_count(wall_ms)) as u32;
    let mut cover = match write.intent {
        Intent::WithContext => context.clone(),
        Intent::AddSibling | Intent::Import => Context::default(),
        Intent::CreateOnly if live() > 0 => return Err(Failure::AlreadyExists { siblings: live() }),
        Intent::CreateOnly | Intent::OverwriteAll => seen.context(),
    };
    // What has arrived here since the read goes too, or the concurrent puts of a busy key would fill the cap.
    if write.is_timed && !planted(Bug::PutDoesNotRead) {
        [seen, held].iter().for_each(|state| cover.join(&state.context()));
    }
    // Values that nobody sees any more must not fill the cap.
    cover.join(&held.expired(wall_ms));
    // At the cap, an overwrite takes this record as its newest read, and so is never refused.
    if write.intent == Intent::OverwriteAll && check_siblings(shared, write.intent, &cover, held).is_err() {
        cover.join(&held.context());
    }
    check_siblings(shared, write.intent, &cover, held).map(|()| cover)
}

fn check_siblings(shared: &Shared, intent: Intent, cover: &Context, held: &State) -> Result<(), Failure> {
    let (limits, siblings) = (shared.settings.cluster.limits, held.dots().count() as u32);
    let siblings_max = if intent == Intent::Import { limits.for_imports() } else { limits }.siblings_max;
    let fits = siblings < siblings_max || held.dots().any(|(dot, _)| cover.covers(dot));
    if fits { Ok(()) } else { Err(Failure::TooManySiblings { siblings, siblings_max }) }
}
