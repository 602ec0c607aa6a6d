//! Frees the hints whose values no read will show again, while their target is still away.
//! Invariant: a hint goes only if the horizon or this node's own record covers all that it covers.

use bytes::Bytes;

use super::{Hints, SCAN_CHUNK, hint_key, parse, size};
use crate::base::id::{Incarnation, Key};
use crate::base::store::{Space, Store, StoreError, after};
use crate::data::applied::Covered;
use crate::data::causality::State;
use crate::data::record::Record;
use crate::serve::replica::Replica;
use crate::shared::Shared;

/// So many bytes count as a further hint.
const BYTES_PER_HINT: usize = 16 << 10;

impl Hints {
    /// Looks at about `count` hints, and drops the evicted ones. Returns where to go on, unless those were the last.
    pub(crate) fn evict(
        &mut self,
        replica: &mut Replica,
        mut from: Bytes,
        mut count: usize,
    ) -> Result<Option<Bytes>, StoreError> {
        while count > 0 && replica.store.prefetch_scan(Space::Hints, &from, None, SCAN_CHUNK) {
            let pairs = replica.store.scan(Space::Hints, &from, None, SCAN_CHUNK)?;
            let Some((last, _)) = pairs.last() else { return Ok(None) };
            from = after(last);
            for (place, value) in pairs {
                count = count.saturating_sub(1 + value.len() / BYTES_PER_HINT);
                let (target, storage_key) = parse(&place)?;
                if let Some(key) = Key::from_storage_key(&storage_key).filter(|key| replica.shared.horizon_of(key) > 0)
                    && replica.shared.may_evict(&key, &Record::decode(&place, value.clone())?.state)
                    && replica.admission.log.admit(&key, 0).is_ok()
                {
                    replica.admission.wrote(&key, 0);
                    replica.minting.fallback.hand_over(&key);
                    self.remove(replica.store, target, place, &value);
                }
            }
        }
        Ok(Some(from))
    }

    /// Covers in the hints of `key` what `state` covers. An owner must have stored that state, and leaves it to
    /// anti-entropy if it has no value.
    pub(crate) fn reclaim(
        &mut self,
        store: &mut dyn Store,
        shared: &mut Shared,
        covered: &mut Covered,
        key: &Key,
        state: &State,
    ) -> Result<(), StoreError> {
        for (target, hint) in self.each(store, key)? {
            let place = hint_key(target, &key.storage_key());
            if !shared.is_owner(key) || shared.hold.is_some() || state.has_value() || state.clone().merge(&hint) {
                // A hint that would outgrow the budget stays as it is.
                let _ = self.keep(store, &mut shared.outbox, covered, target, key, state)?;
            } else if let Some(value) = store.get(Space::Hints, &place)? {
                self.remove(store, target, place, &value);
            }
        }
        Ok(())
    }

    fn remove(&mut self, store: &mut dyn Store, target: Incarnation, place: Bytes, value: &Bytes) {
        if self.account(target, size(&place, value), 0) {
            self.end_all(|handoff| handoff.target == target);
        }
        store.delete(Space::Hints, place);
    }
}
