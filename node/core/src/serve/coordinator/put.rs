//! Coordinates one put: the local write, its replication, and the moment the client may be told.
//! Follows Dynamo (SOSP 2007) 4.5; fallbacks and hints follow 4.6. See `docs/design.md`, Put.
//!
//! Invariant: no success leaves before `w` distinct replicas have the write on disk. Our own copy
//! counts when its commit is synced. A failed put may still become visible later, because replicas
//! keep what they took.
//!
//! - A put with a context, or one that adds a sibling, is written at once. `CreateOnly`,
//!   `OverwriteAll`, updates, retries and puts whose last write wins first read R replicas. So does
//!   a put whose context names many writers that are unknown here, or any if the record has very many.
//! - A delete without a context would delete nothing. It reads too, and is refused if the key has a value.
//! - Each such read asks for the request id. If a replica has applied it, the coordinator writes
//!   nothing new. It replicates the merged state instead, and answers `was_applied`. If the id
//!   belongs to a put of another value, the client gets an error. The read may be repeated (`reads`).
//! - The whole state goes to every other primary. The next live fallback keeps a hint for a primary
//!   that is unreachable or late. If there is no such fallback, the coordinator keeps a surplus
//!   hint, which never counts. In strict mode no hint counts.
//! - A put goes on after its reply until every replica has acknowledged it or was replaced. After
//!   the deadline only a surplus hint can replace one.
//! - The state of another region is merged, and the result is replicated like any other (`merge`).
//!
//! Not here: the checks of quotas and space, and the change of the record (`save`).

mod copies;
mod large;
mod merge;
mod reads;
mod save;

use super::checks::check_put;
use super::{Role, Route, route};
use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::base::time::Time;
use crate::data::applied::{self, AppliedPut, Covered, Earlier, Evidence};
use crate::data::causality::{Actor, Context, State};
use crate::node::Node;
use crate::serve::quorum::Quorum;
use crate::serve::replica::{Local, applied_here, replica};
use crate::shared::Shared;
use crate::shared::effect::{Achieved, Coordinator, Event, Failure, Intent, Origin, Put, Reply};
use crate::shared::message::ForwardDigest;
use crate::shared::outbox::Release;
pub(crate) use copies::PutOp;
use large::Ran;
use merge::Merged;
use reads::Reads;
use save::{Saved, save};

const BLIND_DELETE: &str = "context: it is empty, so this delete would leave the value that the key has; \
    send the context of a get, or INTENT_OVERWRITE_ALL to delete whatever is there";
const HANDOVER: &str = "it waits for the first owner of the key to answer, or for the last one to finish";

/// A put that has been checked, with its deadline and our role in it.
#[derive(Clone, Debug)]
pub(crate) struct PutStart {
    pub(crate) origin: Origin,
    pub(crate) put: Put,
    pub(crate) context: Context,
    pub(crate) role: Role,
    pub(crate) deadline: Time,
    /// Whether enough owners showed what they hold, if they were asked.
    pub(crate) is_read_strict: bool,
    /// The wall clock when it began here. With a later time, an attempt whose read was held up would beat the writes
    /// that have followed its retry.
    began_ms: u64,
    pub(crate) reads: Reads,
    /// The vector of this node's record, if its read has left that out of its fold (`get/large`).
    pub(crate) asked_with: Option<Context>,
    /// The digest of the owner that has forwarded it, if that counts for its read.
    pub(crate) sender_digest: Option<u64>,
    /// The transactions that share its read (`get/join`).
    pub(crate) joined: Vec<PutStart>,
    /// The reply that its write has computed, if any.
    reply: Option<Reply>,
}

impl PutStart {
    pub(super) fn new(shared: &Shared, origin: Origin, put: Put, context: Context, role: Role, deadline: Time) -> Self {
        let (began_ms, reads) = (shared.wall_ms(), Reads::default());
        PutStart {
            origin,
            put,
            context,
            role,
            deadline,
            is_read_strict: true,
            began_ms,
            reads,
            asked_with: None,
            sender_digest: None,
            joined: Vec::new(),
            reply: None,
        }
    }

    /// When it may be answered without a write. A transaction that only reads has seen nothing but its key.
    fn release(&self, store: &dyn Store, shared: &Shared) -> Release {
        match self.put.write.only_reads() && self.role == Role::Primary {
            true => Release::After(shared.read_gate(store, store.id_of(&self.put.key.storage_key()))),
            false => Release::AfterSync,
        }
    }

    /// Whether this is a delete that covers only its context, and has none.
    fn is_blind_delete(&self) -> bool {
        self.put.write.is_delete() && self.put.write.intent() == Some(Intent::WithContext) && self.context.0.is_empty()
    }

    /// The answer to a delete or a transaction that had nothing to do. It rests only on its coordinator, `me`.
    fn reply_without_write(&self, computed: Option<Reply>, me: Incarnation) -> Reply {
        let (primaries, is_strict) = (u32::from(self.role == Role::Primary), self.is_read_strict);
        let achieved = Achieved { primaries, fallbacks: 1 - primaries, is_strict, nodes: vec![me] };
        match computed {
            Some(reply) => reply.with_achieved(achieved),
            None => Reply::Put { context: Default::default(), siblings: 0, achieved, was_applied: false, by: None },
        }
    }
}

impl Node {
    pub(crate) fn start_put(
        &mut self,
        store: &mut dyn Store,
        origin: Origin,
        at: Time,
        mut put: Put,
    ) -> Result<(), StoreError> {
        let context = match check_put(&self.shared, &self.minting, &mut put) {
            Ok(context) => context,
            Err(failure) => {
                self.shared.respond(origin, Release::Now, Err(failure));
                return Ok(());
            }
        };
        let deadline = self.shared.deadline(at, put.timeout_ms);
        if self.shared.leader().is_some() {
            return self.lead.put(&mut replica!(self, store), &mut self.forwards, origin, put, deadline);
        }
        self.route_put(store, (origin, None), put, context, deadline)
    }

    /// Coordinates a checked put, or forwards it.
    pub(super) fn route_put(
        &mut self,
        store: &mut dyn Store,
        (origin, digest): (Origin, Option<ForwardDigest>),
        put: Put,
        context: Context,
        deadline: Time,
    ) -> Result<(), StoreError> {
        // Order: this may find the disk full, which changes the route.
        let space = self.admission.check_put(&mut self.shared, &put);
        let route = match put.write.coordinator() {
            Coordinator::AnyOwner | Coordinator::FirstOwner => {
                self.handover.route(&mut self.shared, &self.admission, origin, &put)
            }
            Coordinator::AnyReplica => route(&self.shared, &self.admission, origin, &put),
        };
        let route = self.handover.prefer_first_owner(store, &self.shared, (origin, &put), route);
        if let Err(failure) = space
            && (matches!(route, Route::Here(_)) || !self.admission.may_pass_on(&self.shared, &put))
        {
            self.shared.respond(origin, Release::Now, Err(failure));
            return Ok(());
        }
        match route {
            Route::Here(role) => {
                let sender_digest = digest.and_then(|it| self.handover.accept_digest(&self.shared, &put.key, it));
                let start = PutStart::new(&self.shared, origin, put, context, role, deadline);
                self.coordinate(store, PutStart { sender_digest, ..start })?
            }
            Route::Forward(_) if matches!(origin, Origin::Forwarded { .. }) && !planted(Bug::ForwardsTwice) => {
                self.shared.respond(origin, Release::Now, Err(Failure::NotResponsible))
            }
            Route::Forward(to) => self.forwards.send_put(store, &mut self.shared, origin, put, to, deadline),
            Route::Later => self.shared.respond(origin, Release::Now, Err(Failure::NotReady(HANDOVER.to_owned()))),
            Route::Nowhere => self.shared.respond(origin, Release::Now, Err(unsent(&put))),
        }
        Ok(())
    }

    /// Reads R replicas first if the put needs to know what they hold. Otherwise mints at once.
    pub(crate) fn coordinate(&mut self, store: &mut dyn Store, mut start: PutStart) -> Result<(), StoreError> {
        if start.put.write.is_repair() {
            match merge::merge(&mut replica!(self, store), &start)? {
                Ok(Merged::Whole(state, encoded)) => {
                    self.replicate(store, start, &state, encoded, Some(Default::default()))?
                }
                Ok(Merged::Paged(copy)) => self.replicate_large(store, start, *copy, Release::AfterSync)?,
                Err(failure) => self.shared.respond(start.origin, Release::Now, Err(failure)),
            }
            return Ok(());
        }
        // A request that is known here is a retry, whatever it says. If it were minted twice, its
        // value could come back after it was covered.
        let is_known = self.minting.recent.contains(start.put.request);
        start.put.is_retry |= is_known;
        let reads = start.put.is_retry || start.is_blind_delete() || start.put.write.replaces_what_it_finds();
        if reads && !(is_known && start.role == Role::Primary) {
            return self.fetch_for_put(store, start);
        }
        // The read waits until a damaged record is healed.
        let Ok(local) = self.read_local(store, &start.put.key)? else { return self.fetch_for_put(store, start) };
        let is_applied =
            !known_attempts(store, &self.shared, &self.covered, &start.put, &local.record.state)?.is_empty();
        start.put.is_retry |= is_applied;
        if is_applied && start.role == Role::Primary {
            return self.put_read(store, start, &State::default(), Evidence { was_applied: true, puts: Vec::new() });
        }
        if reads || is_applied || names_unknown_writers(&self.shared, &start.context, &[&local.record.state]).is_some()
        {
            return self.fetch_for_put(store, start);
        }
        self.save_and_replicate(store, start, &State::default(), local)
    }

    /// Goes on after R replicas showed `seen`, and `evidence` of earlier attempts.
    pub(crate) fn put_read(
        &mut self,
        store: &mut dyn Store,
        mut start: PutStart,
        seen: &State,
        evidence: Evidence,
    ) -> Result<(), StoreError> {
        let asked_with = start.asked_with.take();
        if let Some(vector) = &asked_with {
            let clock = self.reaping.provisional_clock(&self.shared, &start.put.key);
            match large::run(&mut replica!(self, store), &mut start, (vector, clock), (seen, &evidence))? {
                Ran::Copies(copy, release) => return self.replicate_large(store, start, *copy, release),
                Ran::Answered => return Ok(()),
                Ran::ReadsAgain => return self.fetch_for_put(store, start),
                Ran::NeedsWhole => {}
            }
        }
        // Another attempt may have minted here while this one was reading.
        let has_vector =
            |local: &Local| asked_with.as_ref().is_none_or(|vector| local.record.state.context().reaches(vector));
        let Some(local) = self.read_local(store, &start.put.key)?.ok().filter(has_vector) else {
            return self.fetch_for_put(store, start);
        };
        self.put_found(store, start, local, seen, evidence)
    }

    /// Goes on after R owners have shown the same state as `local`, and none has a dedup record of the put.
    pub(super) fn put_agreed(
        &mut self,
        store: &mut dyn Store,
        mut start: PutStart,
        local: Local,
    ) -> Result<(), StoreError> {
        start.reads.begin(self.shared.now(), &local.record.state.context());
        let seen = if start.put.write.needs_merged_state() { State::default() } else { local.record.state.clone() };
        self.put_found(store, PutStart { is_read_strict: true, ..start }, local, &seen, Evidence::default())
    }

    /// Decides what becomes of a put that has read. This node holds `local`.
    fn put_found(
        &mut self,
        store: &mut dyn Store,
        mut start: PutStart,
        local: Local,
        seen: &State,
        mut evidence: Evidence,
    ) -> Result<(), StoreError> {
        if evidence.was_applied || !planted(Bug::DoubledForwardRunsTwice) {
            evidence.puts.extend(known_attempts(store, &self.shared, &self.covered, &start.put, &local.record.state)?);
            evidence.puts.extend(applied::shown_in(seen, start.put.request));
        }
        let (earlier, found) = (evidence.judge(start.put.write.bytes()), [&local.record.state, seen]);
        if matches!(earlier, Earlier::Nothing)
            && start.is_read_strict
            && start.reads.repeat(&self.shared, &start.put, found)
        {
            return self.fetch_for_put(store, start);
        }
        let failure = match earlier {
            Earlier::ThisPut => match self.admission.check_merge(&start.put.key, seen, &local.record.state) {
                Ok(()) => return self.put_again(store, start, local, seen, evidence.puts),
                Err(failure) => failure.with_unknown_outcome(),
            },
            Earlier::AnotherPut => Failure::RequestIdReused,
            // A retry has been applied, but no state that this node can reach would confirm it.
            Earlier::Nothing
                if !start.is_read_strict && self.covered.has_retry(store, &start.put.key, start.put.request)? =>
            {
                unsent(&start.put).with_unknown_outcome()
            }
            // It must not delete the value, because a client that found the key missing sends no context either.
            Earlier::Nothing if start.is_blind_delete() && seen.live_count(self.shared.wall_ms()) > 0 => {
                Failure::InvalidArgument(BLIND_DELETE.to_owned())
            }
            Earlier::Nothing => match names_unknown_writers(&self.shared, &start.context, &[&local.record.state, seen])
            {
                Some(why) => Failure::BadContext(why.to_owned()),
                None => return self.save_and_replicate(store, start, seen, local),
            },
        };
        self.shared.respond(start.origin, Release::AfterSync, Err(failure));
        Ok(())
    }

    /// Completes a put that an earlier attempt has applied. Its value may be covered by now, so the
    /// replicas are also told of the put itself.
    fn put_again(
        &mut self,
        store: &mut dyn Store,
        start: PutStart,
        local: Local,
        seen: &State,
        mut attempts: Vec<AppliedPut>,
    ) -> Result<(), StoreError> {
        self.shared.outbox.observe(Event::RetryRecognised);
        let state = match start.role {
            Role::Primary => replica!(self, store).merge_data(&start.put.key, local, seen)?.record.state,
            Role::Fallback => {
                let mut state = local.record.state;
                state.merge(seen);
                state
            }
        };
        attempts.retain(|put| !state.shows(put.dot));
        attempts.sort_unstable();
        attempts.dedup();
        for put in &attempts {
            self.covered.keep(store, &start.put.key, put);
        }
        let encoded = state.encode();
        self.replicate(store, start, &state, encoded, Some(applied::encode(&attempts)))
    }

    /// Writes the put here and sends its copies. `seen`: what R replicas showed, if they were read.
    /// `local`: what this node holds.
    fn save_and_replicate(
        &mut self,
        store: &mut dyn Store,
        start: PutStart,
        seen: &State,
        local: Local,
    ) -> Result<(), StoreError> {
        if self.shared.now() >= start.deadline {
            let failure = Quorum::new(start.put.w, self.shared.is_sloppy()).failure(true, false);
            self.shared.respond(start.origin, Release::Now, Err(failure));
            return Ok(());
        }
        let provisional_clock = self.reaping.provisional_clock(&self.shared, &start.put.key);
        let answer = match save(&mut replica!(self, store), &start, local, seen, provisional_clock)? {
            Ok(Saved { copy: Some((state, encoded)), reply }) => {
                return self.replicate(store, PutStart { reply, ..start }, &state, encoded, None);
            }
            Ok(Saved { copy: None, reply }) => Ok(start.reply_without_write(reply, self.shared.me())),
            Err(failure) => Err(failure),
        };
        self.shared.respond(start.origin, start.release(store, &self.shared), answer);
        Ok(())
    }
}

/// What this node knows of earlier attempts of `put`. It looks for covered ones only if there
/// may be any, so that most puts cost no read. `state`: what it holds of the key.
fn known_attempts(
    store: &dyn Store,
    shared: &Shared,
    covered: &Covered,
    put: &Put,
    state: &State,
) -> Result<Vec<AppliedPut>, StoreError> {
    if put.is_retry || covered.may_have(&put.key, put.request) {
        return applied_here(store, shared, covered, &put.key, state, put.request);
    }
    Ok(applied::shown_in(state, put.request).collect())
}

/// Why `context` names too much of which no state in `known` shows anything, if so. Anybody can invent
/// writers, and they would stay in the record. Those that are known never count.
fn names_unknown_writers(shared: &Shared, context: &Context, known: &[&State]) -> Option<&'static str> {
    let top = |writer: Actor| known.iter().map(|state| state.top(writer)).max().unwrap_or(0);
    let unknown = context.0.keys().filter(|writer| top(**writer) == 0 || planted(Bug::KnownWritersCounted));
    if unknown.count() > shared.settings.unknown_writers_max {
        return Some("it names many writers that no replica knows");
    }
    // A counter that is ahead adds a writer too, because it ends the epoch that it names.
    let more = context.0.iter().filter(|(writer, counter)| top(**writer) < (**counter).max(1)).count();
    let writers = known.iter().map(|state| state.writer_count()).max().unwrap_or(0);
    (more > 0 && writers + more > shared.settings.writers_max && !planted(Bug::UnknownWritersPileUp))
        .then_some("it names writes that no replica knows, and the key has too many past writers already")
}

fn unsent(put: &Put) -> Failure {
    Failure::QuorumNotReached { needed: put.w, primaries: 0, fallbacks: 0, maybe_applied: false }
}
