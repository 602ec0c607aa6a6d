//! Shows a coordinator what this node holds of a key, and says whether it has applied a put.
//! Invariant: the answer leaves only once all that it shows is synced.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::paged::load_items_of;
use super::{Loaded, applied_here, load_pages, load_slice, stored};
use crate::base::id::{Incarnation, RequestId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::base::time::Time;
use crate::data::applied::{self, Covered};
use crate::data::causality::{Patch, State};
use crate::data::record::{is_indexed, state_hash};
use crate::shared::Shared;
use crate::shared::effect::Event;
use crate::shared::message::{Fetch, FetchReply, Message, Refusal, Wanted};
use crate::shared::outbox::Release;

/// What an answer rests on.
struct Shown {
    /// The state, a full patch or a slice; `None` if the coordinator has all of it.
    news: Option<Bytes>,
    /// The state in which a put is looked for, if one is.
    searched: State,
}

/// Answers `fetch`. `hint`: the merge of this node's hints of the key, unless it is an owner.
/// Returns the entry of a record that is damaged.
pub(crate) fn answer_fetch(
    store: &dyn Store,
    shared: &mut Shared,
    (covered, hint): (&Covered, Option<State>),
    from: Incarnation,
    fetch: &Fetch,
) -> Loaded<()> {
    let (request, as_fallback) = (request_to_find(covered, fetch), hint.is_some());
    let refuse = |shared: &mut Shared, reason| {
        shared.outbox.send(Release::Now, from, Message::FetchRefused { op: fetch.op, reason })
    };
    if !as_fallback && fetch.wanted == Wanted::Nothing && store.is_paged(store.id_of(&fetch.key.storage_key())) {
        refuse(shared, Refusal::Large);
        return Ok(Ok(()));
    }
    let shown = match hint {
        Some(state) => {
            Ok(Shown { news: Some(state.encode()).filter(|it| state_hash(it) != fetch.known_hash), searched: state })
        }
        None => show_record(store, shared, fetch, request.is_some())?,
    };
    let Shown { news, searched } = match shown {
        Ok(shown) => shown,
        Err(entry) => {
            refuse(shared, Refusal::Damaged);
            return Ok(Err(entry));
        }
    };
    // The coordinator searches a whole state itself, but of a large key it gets at most a patch.
    let request = request.or(fetch.request.filter(|_| searched.is_large() && !as_fallback));
    let found = request.map(|request| applied_here(store, shared, covered, &fetch.key, &searched, request));
    let mut applied = found.transpose()?.unwrap_or_default();
    let was_applied = !applied.is_empty();
    if news.is_some() && shared.leader().is_some() {
        applied.extend(covered.newest_of(store, &fetch.key)?);
    }
    let reply = FetchReply { op: fetch.op, state: news, was_applied, as_fallback, applied: applied::encode(&applied) };
    // The store does not say when a hint or a dedup record was written.
    let release = match as_fallback || !applied.is_empty() {
        true => Release::AfterSync,
        false => Release::After(shared.read_gate(store, store.id_of(&fetch.key.storage_key()))),
    };
    shared.outbox.send(release, from, Message::FetchReply(reply));
    Ok(Ok(()))
}

/// Why this node does not answer `fetch`, which has arrived at `at`.
pub(crate) fn fetch_refusal(shared: &Shared, at: Time, fetch: &Fetch) -> Option<Refusal> {
    if shared.not_ready().is_some() {
        Some(Refusal::NotReady)
    } else if shared.is_expired(at, fetch.remaining_ms) {
        Some(Refusal::Expired)
    } else {
        (!shared.is_owner(&fetch.key) && !fetch.as_fallback).then_some(Refusal::NotOwner)
    }
}

/// The put that this node must look for to answer `fetch`, if any.
pub(crate) fn request_to_find(covered: &Covered, fetch: &Fetch) -> Option<RequestId> {
    fetch.request.filter(|request| !fetch.is_first_attempt || covered.may_have(&fetch.key, *request))
}

/// Whether this node must look for the put of `fetch` among the items of a large key with this hash. A coordinator
/// may have caught up past a retry and the write that covered it, and no patch brings back what its vector covers.
fn needs_search(fetch: &Fetch, hash: u64) -> bool {
    hash != fetch.known_hash && fetch.key.kind().is_retriable() && !planted(Bug::LaggingReplicaHidesRetry)
}

fn show_record(store: &dyn Store, shared: &mut Shared, fetch: &Fetch, searches: bool) -> Loaded<Shown> {
    // The index is enough to say that both hold the same.
    if !searches && is_indexed(store, &fetch.key.storage_key(), fetch.known_hash) {
        return Ok(Ok(Shown { news: None, searched: State::default() }));
    }
    if let Wanted::News(vector) | Wanted::Patch(vector) = &fetch.wanted
        && let Ok(Some(pages)) = load_pages(store, shared, &fetch.key)?
    {
        let has_news = matches!(fetch.wanted, Wanted::Patch(_)) || !vector.reaches(&pages.context());
        let news = (has_news && pages.hash() != fetch.known_hash).then(|| Patch::full(&pages, vector).encode());
        news.iter().for_each(|_| shared.outbox.observe(Event::LargeKeyPassed("full_patch")));
        let items = fetch.request.filter(|_| needs_search(fetch, pages.hash()));
        let items = items.map(|request| load_items_of(store, shared, &fetch.key, request)).transpose()?;
        let searched = items.and_then(|loaded| loaded.ok()?).unwrap_or_else(|| pages.slice(BTreeSet::new()));
        return Ok(Ok(Shown { news, searched }));
    }
    if let Wanted::Names(range) = &fetch.wanted
        && let Ok(Some(slice)) = load_slice(store, shared, &fetch.key, range)?
    {
        return Ok(Ok(Shown { news: Some(slice.encode()), searched: State::default() }));
    }
    let (hash, encoded) = match stored(store, &fetch.key)? {
        Ok(stored) => stored.map_or((0, Bytes::new()), |stored| (stored.hash, stored.state)),
        Err(entry) => return Ok(Err(entry)),
    };
    let searched = searches.then(|| State::decode(encoded.clone())).transpose();
    let searched = searched.map_err(|malformed| StoreError(malformed.0.to_owned()))?.unwrap_or_default();
    Ok(Ok(Shown { news: (hash != fetch.known_hash).then_some(encoded), searched }))
}
