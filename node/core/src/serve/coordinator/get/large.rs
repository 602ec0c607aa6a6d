//! How a read takes in answers, and what it does about a key that lies in pages. See `docs/design.md`, Large keys.
//!
//! - The read of a put leaves such a record out of its fold. It asks for what lies beyond the record's vector, and
//!   applies a patch to the record at once.
//! - A get of a range of names folds the slices that the replicas show. If those do not decide it, it reads all again.
//! - A get of a Redis key may end as soon as it finds that the key is large. Its listener then asks the first owner.
//!
//! Invariants: a put runs only on a record that still has every vector with which its read has asked. A fold with a
//! slice is never stored or sent.

use bytes::Bytes;

use super::{FetchOp, Phase, Reader};
use crate::base::id::Incarnation;
use crate::base::store::{Store, StoreError};
use crate::data::applied::{self, AppliedPut};
use crate::data::causality::{Patch, State, state_hash};
use crate::data::map::{self, Entry, NameRange, Slice};
use crate::data::record::is_indexed;
use crate::data::redis::Outcome;
use crate::serve::coordinator::Role;
use crate::serve::replica::{Cause, Loaded, Local, Patched, Replica, load_pages, load_slice};
use crate::shared::Shared;
use crate::shared::effect::{Achieved, Event, Get, Origin, Reply};
use crate::shared::message::{FetchReply, Wanted};
use crate::shared::outbox::Release;

/// How far a fold of slices is right.
#[derive(Debug, Default)]
pub(super) struct Sliced {
    /// The first name at which one of them was cut.
    cut: Option<Bytes>,
}

/// Answers a get that wants no large key, if this node knows that its key is one. Returns whether it has.
pub(super) fn is_refused(store: &dyn Store, shared: &mut Shared, token: u64, get: &Get) -> bool {
    let is_paged = || shared.is_owner(&get.key) && store.is_paged(store.id_of(&get.key.storage_key()));
    (get.wanted == Wanted::Nothing && is_paged()).then(|| answer(shared, token)).is_some()
}

pub(super) fn answer(shared: &mut Shared, token: u64) {
    let reply = Reply::Redis { outcome: Outcome::Large, achieved: Achieved::default(), by: None };
    shared.respond(Origin::Client(token), Release::Now, Ok(reply));
}

impl Reader {
    /// The same reader, which now wants whole states.
    pub(super) fn of_whole(self) -> Reader {
        match self {
            Reader::Client { token, is_monotonic, .. } => Reader::Client { token, is_monotonic, wanted: Wanted::State },
            other => other,
        }
    }
}

impl FetchOp {
    /// Tells its client that the key is large, unless that has its answer.
    pub(super) fn end_as_large(&self, shared: &mut Shared) {
        if let (Reader::Client { token, .. }, Phase::Asking) = (&self.reader, &self.phase) {
            answer(shared, *token);
        }
    }

    /// What stands for this node's record if that stays out of the fold: its hash, and an empty state.
    pub(super) fn own_paged(&mut self, store: &dyn Store, shared: &mut Shared) -> Loaded<Option<Local>> {
        let stand_in = |hash| Local { hash, is_present: true, ..Local::default() };
        if !self.key.has_items() || self.damage.was_met() || !shared.is_owner(&self.key) {
            return Ok(Ok(None));
        }
        Ok(match &mut self.reader {
            Reader::Put(start) if start.role == Role::Primary && !start.put.is_retry => {
                load_pages(store, shared, &self.key)?.map(|pages| {
                    start.asked_with = pages.as_ref().map(|pages| pages.context());
                    pages.map(|pages| stand_in(pages.hash()))
                })
            }
            Reader::Client { wanted: Wanted::Names(range), .. } => {
                load_slice(store, shared, &self.key, range)?.map(|slice| Some(stand_in(self.fold_slice(slice?))))
            }
            _ => Ok(None),
        })
    }

    /// Lets a later question name what the record has gained since, which its receiver may have been sent already.
    pub(super) fn renew_vector(&mut self, store: &dyn Store, shared: &Shared) {
        let Reader::Put(start) = &mut self.reader else { return };
        let (Some(vector), place) = (&mut start.asked_with, self.key.storage_key()) else { return };
        if let Some(paged) = shared.paged.get(&place).filter(|paged| is_indexed(store, &place, paged.pages.hash())) {
            vector.join(&paged.pages.context());
        }
    }

    pub(super) fn wanted(&self) -> Wanted {
        match &self.reader {
            Reader::Client { wanted, .. } => wanted.clone(),
            Reader::Put(start) => start.asked_with.clone().map_or(Wanted::State, Wanted::News),
            Reader::Reclaim(_) => Wanted::State,
        }
    }

    /// Merges what `from` has shown. Returns the hash of its state and the puts that it names, or `None` if the answer
    /// cannot be used.
    pub(super) fn take_in(
        &mut self,
        replica: &mut Replica,
        from: Incarnation,
        reply: &FetchReply,
    ) -> Result<Option<(u64, Vec<AppliedPut>)>, StoreError> {
        let is_open = matches!(self.phase, Phase::Asking | Phase::Answered);
        let hash = match (reply.state.clone(), &mut self.reader) {
            (None, _) => Some(self.known_hash),
            (Some(bytes), Reader::Put(start)) if Patch::is_one(&bytes) && start.asked_with.is_some() => {
                let Some(patch) = Patch::decode(bytes).ok().filter(|_| replica.shared.stores(self.partition)) else {
                    return Ok(None);
                };
                if !matches!(replica.because(Cause::Repair).apply_patch(&self.key, &patch)?, Patched::Applied) {
                    return Ok(None);
                }
                start.asked_with.get_or_insert_default().join(&patch.news.context());
                Some(patch.hash)
            }
            (Some(bytes), Reader::Client { wanted: Wanted::Names(_), .. }) if Slice::is_one(&bytes) => {
                let is_wanted = matches!(self.phase, Phase::Asking);
                Slice::decode(bytes).ok().map(|slice| if is_wanted { self.fold_slice(slice) } else { slice.hash })
            }
            (Some(bytes), _) => State::decode(bytes.clone()).ok().map(|state| {
                if is_open {
                    self.fold.merge(&state);
                }
                self.evidence.puts.extend(self.request.iter().flat_map(|request| applied::shown_in(&state, *request)));
                state_hash(&bytes)
            }),
        };
        let taken = hash.zip(applied::decode(reply.applied.clone()).ok());
        if taken.is_none() {
            replica.shared.outbox.observe(Event::MalformedMessage(from));
        }
        Ok(taken)
    }

    /// Returns the hash of the state of which it is a part.
    fn fold_slice(&mut self, Slice { hash, cut, state }: Slice) -> u64 {
        let cuts = self.sliced.take().and_then(|sliced| sliced.cut).into_iter().chain(cut);
        self.sliced = Some(Sliced { cut: self.range().and_then(|range| cuts.min_by(|a, b| range.order(a, b))) });
        self.fold.merge(&state);
        hash
    }

    fn range(&self) -> Option<&NameRange> {
        if let Reader::Client { wanted: Wanted::Names(range), .. } = &self.reader { Some(range) } else { None }
    }

    /// Whether its fold is right about this entry.
    fn decides(&self, entry: &Entry) -> bool {
        self.range().zip(self.sliced.as_ref()).is_none_or(|(range, Sliced { cut })| {
            range.contains(&entry.name) && cut.as_ref().is_none_or(|cut| range.order(&entry.name, cut).is_le())
        })
    }

    /// Whether it has slices that do not answer its get. A monotonic read could not repair with them, and whatever
    /// cancels a provisional increment may lie outside.
    pub(super) fn lacks_names(&self, wall_ms: u64) -> bool {
        let Some((range, Sliced { cut })) = self.range().zip(self.sliced.as_ref()) else { return false };
        let names = || {
            let mut entries = map::entries(&self.fold, wall_ms);
            entries.dedup_by(|a, b| a.name == b.name);
            entries.iter().filter(|entry| self.decides(entry)).count()
        };
        let needs_agreement = || self.is_monotonic() || map::has_retries(&self.fold);
        (cut.is_some() && names() <= range.limit as usize) || (!self.is_agreed() && needs_agreement())
    }

    /// Whether it is a get that is answered as soon as it has its quorum.
    pub(super) fn answers_without_repair(&self) -> bool {
        matches!(self.reader, Reader::Client { is_monotonic, .. } if !is_monotonic || self.sliced.is_some())
    }

    /// `reply` without the entries about which the fold may be wrong.
    pub(super) fn within_slices(&self, mut reply: Reply) -> Reply {
        if let Reply::Map { entries, .. } = &mut reply {
            entries.retain(|entry| self.decides(entry));
        }
        reply
    }
}
