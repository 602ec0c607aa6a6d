//! Reads and writes the records that lie in pages, without a pass over all their items wherever that is possible.
//!
//! Invariant: such a write has the same effects as [`Replica::save`], and applying a patch as [`Replica::merge_data`].

use std::collections::BTreeSet;

use super::{Content, Loaded, Replica, load};
use crate::base::feature::Feature;
use crate::base::id::{Key, RequestId};
use crate::base::store::{Found, PageChanges, Store, StoreError};
use crate::data::applied::ShownRequests;
use crate::data::causality::{Actor, Context, Edited, Pages, Patch, State};
use crate::data::map::{NameRange, Slice};
use crate::data::record::{Encoded, PagedHead, Record, assemble, is_indexed, read_pages};
use crate::shared::Shared;
use crate::shared::effect::Event;
use crate::shared::message::Refusal;
use crate::shared::paged::{Index, Paged};

/// What has become of a patch.
#[derive(Debug)]
pub(crate) enum Patched {
    /// The record now has all that its sender had.
    Applied,
    /// It does not fit the record, which has this hash and this vector.
    Unfit(u64, Context),
    Refused(Refusal),
}

/// Takes the record of `key` out of the cache or off the disk, if it lies in pages. The caller keeps it again.
pub(crate) fn take_paged(store: &dyn Store, shared: &mut Shared, key: &Key) -> Loaded<Option<Paged>> {
    let place = key.has_items().then(|| key.storage_key());
    let Some((id, place)) = place.map(|place| (store.id_of(&place), place)).filter(|(id, _)| store.is_paged(*id))
    else {
        return Ok(Ok(None));
    };
    if let Some(paged) = shared.paged.take(&place).filter(|paged| is_indexed(store, &place, paged.pages.hash())) {
        return Ok(Ok(Some(paged)));
    }
    Ok(match store.paged(id, true)? {
        Found::Whole(record) if record.key == place => {
            shared.note_passes(true, false);
            let (own_epoch, pages) = read_pages(record, shared.page_bytes())?;
            Ok(Some(Paged { own_epoch, pages, index: None }))
        }
        Found::Whole(_) | Found::Absent => Ok(None),
        Found::Damaged(entry) => Err(entry),
    })
}

/// The state of `key`, if it lies in pages.
pub(crate) fn load_pages(store: &dyn Store, shared: &mut Shared, key: &Key) -> Loaded<Option<Pages>> {
    Ok(take_paged(store, shared, key)?.map(|paged| {
        let pages = paged.as_ref().map(|paged| paged.pages.clone());
        paged.into_iter().for_each(|paged| shared.keep_paged(key.storage_key(), paged));
        pages
    }))
}

/// The slice of `key` with the items of `request` and of its retry, if it lies in pages. That takes linear time only if
/// there are any.
pub(super) fn load_items_of(
    store: &dyn Store,
    shared: &mut Shared,
    key: &Key,
    request: RequestId,
) -> Loaded<Option<State>> {
    Ok(take_paged(store, shared, key)?.map(|paged| {
        let mut paged = paged?;
        shared.note_passes(false, paged.index.is_none());
        let index = paged.index.get_or_insert_with(|| Index::Requests(ShownRequests::of(&paged.pages)));
        let mut dots = BTreeSet::new();
        if index.may_show(request) {
            shared.outbox.observe(Event::LargeKeyPassed("search"));
            let ids = [request, request.inverted()];
            dots.extend(paged.pages.items().filter(|(_, item)| ids.contains(&item.request)).map(|(dot, _)| dot));
        }
        let slice = paged.pages.slice(dots);
        shared.keep_paged(key.storage_key(), paged);
        Some(slice)
    }))
}

/// What the map `key` has in `range`, if it lies in pages.
pub(crate) fn load_slice(
    store: &dyn Store,
    shared: &mut Shared,
    key: &Key,
    range: &NameRange,
) -> Loaded<Option<Slice>> {
    Ok(take_paged(store, shared, key)?.map(|paged| {
        let mut paged = paged?;
        let index = shared.take_index(key, &mut paged);
        let slice = match &index {
            Index::Map(index) => Some(index.slice(&paged.pages, range, shared.wall_ms())),
            Index::Redis(_) | Index::Requests(_) => None,
        };
        shared.keep_paged(key.storage_key(), Paged { index: Some(index), ..paged });
        slice
    }))
}

impl Replica<'_> {
    /// Stores a whole large state in pages if it is worth that, and returns whether it has.
    pub(super) fn save_in_pages(&mut self, key: &Key, old_hash: u64, record: &Record, encoded: &Encoded) -> bool {
        let was_paged = self.store.is_paged(self.store.id_of(&key.storage_key()));
        if !key.has_items() || !self.shared.is_worth_pages(encoded.state.len(), was_paged) {
            return false;
        }
        // Pages that cannot be read are all replaced. An error of the disk comes again with the commit.
        let old = take_paged(self.store, self.shared, key).ok().and_then(|loaded| loaded.ok()?);
        let (is_anew, page_bytes) = (old.is_none(), self.shared.page_bytes());
        let mut pages = old.map_or_else(|| Pages::new(page_bytes), |old| old.pages);
        let mut changes = pages.replace(&record.state, encoded.hash, page_bytes).changes;
        changes.is_anew |= is_anew;
        self.shared.outbox.observe(Event::LargeKeyPassed("rewrite"));
        self.save_pages(key, old_hash, Paged { own_epoch: record.own_epoch, pages, index: None }, changes);
        true
    }

    /// Stores a record that `edited` has changed, and whose index has yet to follow. One that has become small leaves its
    /// pages.
    pub(crate) fn save_edited(&mut self, key: &Key, old_hash: u64, paged: Paged, edited: Edited) {
        let Paged { own_epoch, pages, index } = paged;
        if self.shared.is_worth_pages(pages.size(), true) {
            let index = index.and_then(|index| index.follow(&pages, &edited, self.shared.wall_ms_for(key)));
            self.save_pages(key, old_hash, Paged { own_epoch, pages, index }, edited.changes);
        } else {
            self.save(key, old_hash, &Record { own_epoch, state: pages.state() });
        }
    }

    /// Stores the head of `paged` and its changed pages, in place of a record with the hash `old_hash`.
    fn save_pages(&mut self, key: &Key, old_hash: u64, paged: Paged, changes: PageChanges) {
        let (place, pages) = (key.storage_key(), &paged.pages);
        let head = PagedHead::encode(&place, paged.own_epoch, pages);
        self.tell_observers(key, &place, Content::Paged(pages), (old_hash, pages.hash()));
        self.shared.learned.need(&key.bucket_name(), Feature::LargeKeys.level());
        self.admission.wrote(key, head.len() + changes.size());
        self.shared.note_paged_size(key, pages);
        // The expiry entries have the births of their generations.
        self.shared.note_birth(key, &pages.slice(BTreeSet::new()));
        self.quotas.count(self.store, self.shared, key, -1);
        self.store.put_paged(place.clone(), head.clone(), changes, &|| assemble(&head, &pages.stored()));
        self.quotas.count(self.store, self.shared, key, 1);
        self.shared.keep_paged(place, paged);
    }

    /// Applies a patch to the record of `key`, which need not lie in pages, or exist.
    pub(crate) fn apply_patch(&mut self, key: &Key, patch: &Patch) -> Result<Patched, StoreError> {
        let (old, was_paged) = match self.pages_for_patch(key)? {
            Ok(found) => found,
            Err(entry) => {
                self.prioritize_healing(entry.id);
                return Ok(Patched::Refused(Refusal::Damaged));
            }
        };
        if !patch.fits(&old) {
            return Ok(Patched::Unfit(old.hash(), old.context()));
        }
        let mut pages = old.clone();
        let edited = patch.apply(&mut pages);
        let outline = pages.slice(BTreeSet::new());
        if was_paged && pages.hash() == old.hash() {
            self.note_region_behind(key, old.hash(), false);
            return Ok(Patched::Applied);
        }
        let settles = edited.added.iter().any(|(_, payload)| pages.may_settle(payload));
        if settles || !was_paged || self.shared.may_evict(key, &outline) {
            return self.merge_whole(key, &pages.state(), Some(patch.hash));
        }
        let (bytes, adds_value) = (edited.changes.size(), edited.added.iter().any(|(_, item)| item.value.is_some()));
        if (adds_value && !self.admission.takes_copy(bytes)) || self.admission.log.admit(key, bytes).is_err() {
            return Ok(Patched::Refused(Refusal::HintsFull));
        }
        let (own_epoch, index) =
            self.shared.paged.take(&key.storage_key()).map_or((None, None), |it| (it.own_epoch, it.index));
        // A patch that knows more of our own events shows a gap in our history of the key.
        let own = |epoch| Actor { incarnation: self.shared.me(), epoch };
        let own_epoch = own_epoch.filter(|epoch| pages.top(own(*epoch)) == old.top(own(*epoch)));
        self.covered.remember(self.store, key, edited.covered(), &outline);
        let new = pages.hash();
        self.shared.outbox.observe(Event::Patched { old: old.hash(), sent: patch.hash, new });
        self.save_edited(key, old.hash(), Paged { own_epoch, pages, index }, edited);
        self.note_region_behind(key, new, true);
        Ok(Patched::Applied)
    }

    /// Merges a whole state, if there is space for it. If a patch has made it, `patched_from` is the sender's hash.
    pub(crate) fn merge_whole(
        &mut self,
        key: &Key,
        state: &State,
        patched_from: Option<u64>,
    ) -> Result<Patched, StoreError> {
        let Ok(local) = self.load_for(key, state)? else { return Ok(Patched::Refused(Refusal::Damaged)) };
        if !self.admission.takes_repair(key, state, &local.record.state) {
            let is_new = !local.is_present && !self.admission.index.takes_new(state);
            return Ok(Patched::Refused(if is_new { Refusal::IndexFull } else { Refusal::HintsFull }));
        }
        if let Some(sent) = patched_from {
            self.shared.outbox.observe(Event::Patched { old: local.hash, sent, new: state.hash() });
        }
        self.merge_data(key, local, state)?;
        Ok(Patched::Applied)
    }

    /// The state of `key` as pages, and whether it is stored so.
    fn pages_for_patch(&mut self, key: &Key) -> Loaded<(Pages, bool)> {
        let local = match load_pages(self.store, self.shared, key)? {
            Ok(Some(pages)) => return Ok(Ok((pages, true))),
            Ok(None) => load(self.store, key)?,
            Err(entry) => Err(entry),
        };
        Ok(local.map(|local| {
            let (mut state, mut pages) = (local.record.state, Pages::new(self.shared.page_bytes()));
            state.mark_large();
            pages.replace(&state, state.hash(), self.shared.page_bytes());
            (pages, false)
        }))
    }
}
