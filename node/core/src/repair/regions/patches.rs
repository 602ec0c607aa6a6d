//! Lets a large key cross to a region as a full patch against the vector that the region has last confirmed, and at most
//! once in an interval. See `docs/design.md`, Large keys.
//!
//! Invariant: nothing here is needed for safety. A key that is unknown here, or whose patch is refused, crosses whole.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::base::id::Key;
use crate::base::store::{Found, RecordId, Store, StoreError};
use crate::base::time::Time;
use crate::data::causality::{Context, Patch};
use crate::data::record::Stored;
use crate::serve::replica::load_pages;
use crate::shared::Shared;
use crate::shared::effect::Event;

/// Of so many keys the vectors are kept. The one that was sent longest ago goes first.
const KEYS_MAX: usize = 4_096;

/// The large keys that have lately crossed to one region.
#[derive(Debug, Default)]
pub(super) struct Patches(BTreeMap<RecordId, Crossed>);

#[derive(Debug)]
struct Crossed {
    sent_at: Time,
    /// The vector of the state that was sent then, and of the last one that was confirmed.
    sent: Context,
    confirmed: Option<Context>,
}

/// A record as it crosses.
pub(super) struct Outgoing {
    pub(super) place: Bytes,
    pub(super) hash: u64,
    /// Its state or a patch.
    pub(super) bytes: Bytes,
}

impl Patches {
    /// Whether the record `id` has crossed too lately to cross again.
    pub(super) fn is_too_soon(&self, shared: &Shared, id: RecordId) -> bool {
        self.0.get(&id).is_some_and(|it| it.sent_at.until(shared.now()) < shared.settings.region_interval_ms)
    }

    /// Whether it would cross as a patch.
    pub(super) fn has_base(&self, id: RecordId) -> bool {
        self.0.get(&id).is_some_and(|it| it.confirmed.is_some())
    }

    /// Reads the record `id` in order to send it. Returns `None` if it is absent or damaged.
    pub(super) fn read(
        &mut self,
        store: &dyn Store,
        shared: &mut Shared,
        id: RecordId,
    ) -> Result<Option<Outgoing>, StoreError> {
        let confirmed = self.0.remove(&id).and_then(|it| it.confirmed);
        if store.is_paged(id)
            && let Found::Whole(head) = store.paged(id, false)?
            && let Some(key) = Key::from_storage_key(&head.key)
            && let Ok(Some(pages)) = load_pages(store, shared, &key)?
        {
            let patch = confirmed.as_ref().map(|vector| Patch::full(&pages, vector).encode());
            self.keep(id, Crossed { sent_at: shared.now(), sent: pages.context(), confirmed });
            if let Some(bytes) = patch {
                shared.outbox.observe(Event::LargeKeyPassed("full_patch"));
                return Ok(Some(Outgoing { place: head.key, hash: pages.hash(), bytes }));
            }
        }
        let Found::Whole((place, record)) = store.read(id)? else { return Ok(None) };
        let Stored { hash, state, .. } = Stored::read(&place, record)?;
        Ok(Some(Outgoing { place, hash, bytes: state }))
    }

    /// The region has stored what was last sent of `id`.
    pub(super) fn confirm(&mut self, id: RecordId) {
        self.0.entry(id).and_modify(|it| it.confirmed = Some(it.sent.clone()));
    }

    /// The region has refused it. Returns whether that was a patch, so that the whole state is worth a try.
    pub(super) fn refuse(&mut self, id: RecordId) -> bool {
        self.0.get_mut(&id).and_then(|it| it.confirmed.take()).is_some()
    }

    fn keep(&mut self, id: RecordId, crossed: Crossed) {
        let oldest = || self.0.iter().min_by_key(|(_, it)| it.sent_at).map(|(id, _)| *id);
        if let Some(oldest) = (self.0.len() >= KEYS_MAX).then(oldest).flatten() {
            self.0.remove(&oldest);
        }
        self.0.insert(id, crossed);
    }
}
