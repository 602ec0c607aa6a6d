//! Runs a transaction or an update on a key that lies in pages, and says what its replicas get. See `docs/design.md`, Large keys.
//!
//! Invariant: whatever is unusual is left to the path of whole states, which is right for any key and only slower.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use super::PutStart;
use crate::base::store::StoreError;
use crate::data::applied::Evidence;
use crate::data::causality::{Actor, Context, Edited, Pages, Patch, State, state_hash};
use crate::data::map::ProvisionalClock;
use crate::data::record::Record;
use crate::serve::admission::Basis;
use crate::serve::kinds::{self, Attempt, Computed, Slices};
use crate::serve::quorum::Quorum;
use crate::serve::replica::{Cause, Replica, applied_here, take_paged};
use crate::shared::Shared;
use crate::shared::effect::{Event, Failure, Put, Reply};
use crate::shared::outbox::Release;
use crate::shared::paged::{Index, Paged};

/// What the replicas of a put get.
#[derive(Clone, Debug)]
pub(super) struct Sent {
    /// The encoded state, or a short patch or a probe of it.
    pub(super) bytes: Bytes,
    /// The state, if those bytes are a patch.
    pages: Option<Pages>,
}

/// What a node gets in the place of a patch, if it could not use that.
#[derive(Debug)]
pub(super) struct WholeCopy {
    pub(super) bytes: Bytes,
    pub(super) hash: u64,
    sign: Arc<()>,
}

/// What has become of a put.
pub(super) enum Ran {
    /// Its replicas must get this before its client gets the reply.
    Copies(Box<(Sent, Reply)>, Release),
    Answered,
    /// It would replace something that is newer than its read (`reads`).
    ReadsAgain,
    NeedsWhole,
}

impl Sent {
    pub(super) fn whole(bytes: Bytes) -> Sent {
        Sent { bytes, pages: None }
    }

    /// A probe if the encoded `state` is that of a record which lies in pages here, and otherwise all of it.
    pub(super) fn of(shared: &Shared, put: &Put, state: &State, encoded: Bytes) -> Sent {
        let paged = state.is_large().then(|| shared.paged.get(&put.key.storage_key())).flatten();
        let Some(Paged { pages, .. }) = paged.filter(|paged| paged.pages.hash() == state_hash(&encoded)) else {
            return Sent::whole(encoded);
        };
        let ids = [put.request, put.request.inverted()];
        let own = state.dots().find(|(_, payload)| !put.write.is_repair() && ids.contains(&payload.request));
        let probe = Patch::probe(pages.hash(), &pages.context());
        let probe = own.into_iter().fold(probe, |probe, (dot, payload)| probe.naming(dot, payload.clone()));
        Sent { bytes: probe.encode(), pages: Some(pages.clone()) }
    }

    pub(super) fn probe(pages: &Pages) -> Sent {
        Sent { bytes: Patch::probe(pages.hash(), &pages.context()).encode(), pages: Some(pages.clone()) }
    }

    /// The encoding of the whole state, with the sign under which its memory counts; `None` if there is no room for it.
    pub(super) fn whole_copy(&self, shared: &mut Shared) -> Option<WholeCopy> {
        let bytes = shared.paged.has_room_for_puts().then(|| self.state().encode())?;
        let copy = WholeCopy { hash: state_hash(&bytes), bytes, sign: Arc::default() };
        shared.paged.note_held(&copy.sign, copy.bytes.len());
        shared.outbox.observe(Event::LargeKeyPassed("whole_copy"));
        Some(copy)
    }

    pub(super) fn is_patch(&self) -> bool {
        self.pages.is_some()
    }

    /// The whole state, which takes linear time.
    pub(super) fn state(&self) -> State {
        self.pages.as_ref().map_or_else(|| State::decode(self.bytes.clone()).unwrap_or_default(), Pages::state)
    }
}

/// Runs the put in `start` on the pages of its key. Its read has `asked_with` this vector, and has found the rest.
pub(super) fn run(
    replica: &mut Replica,
    start: &mut PutStart,
    (asked_with, provisional_clock): (&Context, ProvisionalClock),
    (seen, evidence): (&State, &Evidence),
) -> Result<Ran, StoreError> {
    let (key, request) = (&start.put.key, start.put.request);
    // After a stall many puts are late at once, and none of them may take the whole state only to fail.
    if replica.shared.now() >= start.deadline {
        let failure = Quorum::new(start.put.w, replica.shared.is_sloppy()).failure(true, false);
        let is_applied = evidence.was_applied || !evidence.puts.is_empty();
        return Ok(answer(replica, start, Err(if is_applied { failure.with_unknown_outcome() } else { failure })));
    }
    let Ok(Some(mut paged)) = take_paged(replica.store, replica.shared, key)? else { return Ok(Ran::NeedsWhole) };
    let (vector, outline) = (paged.pages.context(), paged.pages.slice(BTreeSet::new()));
    let is_usual = replica.shared.is_owner(key)
        && vector.reaches(asked_with)
        && vector.reaches(&seen.context())
        && !evidence.was_applied
        && evidence.puts.is_empty()
        && (!replica.covered.may_have(key, request)
            || applied_here(replica.store, replica.shared, replica.covered, key, &outline, request)?.is_empty());
    let mut index = if is_usual { Some(replica.shared.take_index(key, &mut paged)) } else { paged.index.take() };
    let written = match index.as_mut().filter(|index| is_usual && !index.may_show(request)) {
        Some(index) => {
            let actor = replica.minting.actor_for(key, &Record { own_epoch: paged.own_epoch, state: outline }, false);
            write(replica, start, (&paged.pages, index), (actor, provisional_clock))
        }
        None => Err(Ran::NeedsWhole),
    };
    paged.index = index;
    Ok(match written {
        Ok(written) => save(replica, &start.put, paged, written),
        Err(ran) => {
            replica.shared.keep_paged(start.put.key.storage_key(), paged);
            ran
        }
    })
}

/// A write that is admitted, and not saved yet.
struct Written {
    actor: Actor,
    slices: Slices,
    pages: Pages,
    patch: Patch,
    edited: Edited,
    reply: Reply,
}

/// Computes the put in `start`. Errors: there is nothing to save.
fn write(
    replica: &mut Replica,
    start: &mut PutStart,
    (pages, index): (&Pages, &mut Index),
    (actor, provisional_clock): (Actor, ProvisionalClock),
) -> Result<Written, Ran> {
    let attempt = Attempt { put: &start.put, is_fallback: false, began_ms: start.began_ms, provisional_clock };
    let (slices, reply, cost) = match kinds::compute_on_slice(replica, attempt, (pages, index), actor) {
        Ok(Some(Computed { change: Some(slices), reply: Some(reply), cost })) => (slices, reply, cost),
        Ok(Some(Computed { reply: Some(reply), .. })) if start.put.write.only_reads() => {
            return Err(answer(replica, start, Ok(reply)));
        }
        // Otherwise a repeated pop could find nothing while only one disk has the first.
        Ok(Some(Computed { reply: Some(reply), .. })) => {
            return Err(Ran::Copies(Box::new((Sent::probe(pages), reply)), Release::AfterSync));
        }
        Ok(_) => return Err(Ran::NeedsWhole),
        Err(failure) => return Err(answer(replica, start, Err(failure))),
    };
    let nothing = State::default();
    if start.is_read_strict && start.reads.repeat(replica.shared, &start.put, [&slices.before, &nothing]) {
        return Err(Ran::ReadsAgain);
    }
    if !replica.shared.paged.has_room_for_puts() {
        let why = "the writes of large keys that are under way take too much memory; try again".to_owned();
        return Err(answer(replica, start, Err(Failure::NotReady(why))));
    }
    let mut pages = pages.clone();
    let (patch, edited) = match slices.covers_rest {
        true => Patch::of_replacement(&mut pages, &slices.after),
        false => Patch::of_write(&mut pages, &slices.before, &slices.after),
    };
    let basis = Basis { context: &start.context, held: &slices.before, seen: &nothing };
    let admitted = cost.admit(replica, &start.put, basis);
    match admitted.and_then(|_| replica.admission.log.admit(&start.put.key, edited.changes.size())) {
        Ok(()) => Ok(Written { actor, slices, pages, patch, edited, reply }),
        Err(failure) => Err(answer(replica, start, Err(failure))),
    }
}

/// Stores a write in place of the record `old`.
fn save(replica: &mut Replica, put: &Put, old: Paged, written: Written) -> Ran {
    let Written { actor, slices, pages, patch, edited, reply } = written;
    let (key, old_hash, own_epoch) = (&put.key, old.pages.hash(), Some(actor.epoch));
    let fresh_epoch = (old.own_epoch != own_epoch).then_some(Event::FreshEpoch);
    fresh_epoch.into_iter().chain(slices.events).for_each(|event| replica.shared.outbox.observe(event));
    replica.minting.recent.insert(put.request);
    replica.covered.remember(replica.store, key, edited.covered(), &slices.after);
    // A crash would otherwise lose the dedup record of an increment that lives on in a sum.
    let release = if key.kind().has_provisionals() && pages.has_counters() { Release::AfterSync } else { Release::Now };
    let copy = Sent { bytes: patch.encode(), pages: Some(pages.clone()) };
    replica.because(Cause::Client).save_edited(key, old_hash, Paged { own_epoch, pages, index: old.index }, edited);
    Ran::Copies(Box::new((copy, reply)), release)
}

fn answer(Replica { store, shared, .. }: &mut Replica, start: &PutStart, outcome: Result<Reply, Failure>) -> Ran {
    let outcome = outcome.map(|reply| start.reply_without_write(Some(reply), shared.me()));
    shared.respond(start.origin, start.release(&**store, shared), outcome);
    Ran::Answered
}
