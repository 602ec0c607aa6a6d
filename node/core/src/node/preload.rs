//! Lets another thread decode and index a large key for an input, so that no other input waits for that.
//!
//! Invariant: a result counts only if the store still has that very state. Without one, the input does the work itself.

use super::Node;
use crate::base::id::Key;
use crate::base::store::{Found, PagedRecord, RecordId, Store};
use crate::data::applied::ShownRequests;
use crate::data::causality::{Pages, Patch};
use crate::data::record::{PagedHead, is_indexed, read_pages};
use crate::shared::Shared;
use crate::shared::effect::{Input, Request};
use crate::shared::forwarded::decode_forwarded_put;
use crate::shared::message::{Fetch, Message, Wanted};
use crate::shared::paged::{Index, Paged};

/// The work that is to be done for a large key.
#[derive(Clone, Debug)]
pub struct Preload {
    /// Its record.
    pub id: RecordId,
    key: Key,
    page_bytes: usize,
    /// Set if only the index is missing.
    cached: Option<Pages>,
    /// The wall clock and the horizon, if an index of names is wanted.
    index_at: Option<(u64, u64)>,
    wants_requests: bool,
}

/// Its result.
#[derive(Debug)]
pub struct Preloaded {
    key: Key,
    pages: Pages,
    index: Option<Index>,
    was_read: bool,
}

/// What an input needs of a key that lies in pages.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    Nothing,
    Pages,
    /// An index of its requests.
    Requests,
    Index,
    /// The assembled record.
    Whole,
}

impl Preload {
    /// The work that is left for an input with this need of `key`, if there is any.
    pub(super) fn of(store: &dyn Store, shared: &Shared, key: Key, need: Need) -> Option<Preload> {
        let (place, at) = (key.storage_key(), (shared.wall_ms_for(&key), shared.horizon_of(&key)));
        let cached = shared.paged.get(&place).filter(|paged| is_indexed(store, &place, paged.pages.hash()));
        let has_index = cached.and_then(|paged| paged.index.as_ref()).is_some_and(|index| index.holds(at.0, at.1));
        let index_at = (need == Need::Index && !has_index).then_some(at);
        let wants_requests = need == Need::Requests && cached.is_none_or(|paged| paged.index.is_none());
        (need != Need::Nothing && (cached.is_none() || index_at.is_some() || wants_requests)).then(|| Preload {
            id: store.id_of(&place),
            key,
            page_bytes: shared.page_bytes(),
            cached: cached.map(|paged| paged.pages.clone()),
            index_at,
            wants_requests,
        })
    }

    /// Does the work. `read` gets the record with its pages. Returns `None` if those are damaged or changing.
    pub fn run(self, read: impl FnOnce() -> Option<PagedRecord>) -> Option<Preloaded> {
        let was_read = self.cached.is_none();
        let pages = self.cached.or_else(|| Some(read_pages(read()?, self.page_bytes).ok()?.1))?;
        let index = self.index_at.map(|(wall_ms, horizon)| Index::of(&self.key, &pages, wall_ms, horizon));
        let index = index.or_else(|| self.wants_requests.then(|| Index::Requests(ShownRequests::of(&pages))));
        Some(Preloaded { key: self.key, pages, index, was_read })
    }
}

impl Node {
    /// Keeps a large key that another thread has loaded.
    pub fn keep_preloaded(&mut self, store: &dyn Store, preloaded: Preloaded) {
        preloaded.keep(store, &mut self.shared);
    }
}

impl Preloaded {
    fn keep(self, store: &dyn Store, shared: &mut Shared) {
        let place = self.key.storage_key();
        // The epoch may have changed without the hash, so it is read again.
        let Ok(Found::Whole(record)) = store.paged(store.id_of(&place), false) else { return };
        let Some(head) = PagedHead::read(&record).ok().filter(|head| head.hash == self.pages.hash()) else { return };
        let cached = shared.paged.take(&place).filter(|paged| paged.pages.hash() == head.hash);
        shared.note_passes(self.was_read, self.index.is_some());
        // The cached pages may be cut differently from those that an earlier read has found.
        let paged = match cached {
            Some(cached) if cached.index.is_some() && matches!(self.index, Some(Index::Requests(_))) => cached,
            Some(cached) => Paged { index: self.index.or(cached.index), ..cached },
            None if self.was_read => Paged { own_epoch: head.own_epoch, pages: self.pages, index: self.index },
            None => return,
        };
        shared.keep_paged(place, paged);
    }
}

/// The one key that `input` is about, and what it needs of that if it lies in pages. `is_first`: whether this node is
/// the first owner of a key.
pub(super) fn need_of(input: &Input, is_first: impl Fn(&Key) -> bool) -> Option<(Key, Need)> {
    let for_read = |wanted: &Wanted| match wanted {
        Wanted::State => Need::Whole,
        Wanted::Nothing => Need::Nothing,
        Wanted::News(_) | Wanted::Patch(_) => Need::Pages,
        Wanted::Names(_) => Need::Index,
    };
    // Patches wait for that index too. Otherwise those of a busy map would always outdate it before it is finished.
    let for_replica = |key: &Key| if key.kind().is_retriable() { Need::Requests } else { Need::Pages };
    match input {
        Input::Client { request: Request::Get(get), .. } => Some((get.key.clone(), for_read(&get.wanted))),
        Input::Client { request: Request::Put(put), .. } => {
            Some((put.key.clone(), if is_first(&put.key) { Need::Index } else { Need::Nothing }))
        }
        Input::Peer { envelope, .. } => match &envelope.message {
            Message::Fetch(Fetch { key, wanted: Wanted::News(_), .. }) => Some((key.clone(), for_replica(key))),
            Message::Fetch(fetch) => Some((fetch.key.clone(), for_read(&fetch.wanted))),
            Message::Replicate(copy) if Patch::is_one(&copy.state) => Some((copy.key.clone(), for_replica(&copy.key))),
            Message::Forward { put, .. } => {
                let put = decode_forwarded_put(put.clone()).ok()?;
                Some((put.key, if put.write.is_repair() { Need::Pages } else { Need::Index }))
            }
            _ => None,
        },
        _ => None,
    }
}
